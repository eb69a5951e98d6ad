/* Push subscriptions. This module is the only member of a consumer group with a push URL. It posts
 * each event to that URL (CloudEvents HTTP binding, binary or structured mode).
 *
 *     2xx                    acknowledged
 *     429, 503               Retry-After pauses the whole group; without it, retried as below
 *     410                    the endpoint is gone: nothing more is sent until the group is updated
 *     415                    a dead letter
 *     anything else, none    retried after the group's backoff, by default 1 s, 2 s … 60 s;
 *                            a dead letter after deliveries_max (a 429 does not count)
 *
 * The endpoint must first give permission (CloudEvents webhooks, abuse protection). The handshake
 * is OPTIONS with WebHook-Request-Origin, answered with WebHook-Allowed-Origin. It is repeated
 * after every start and when the group's URL or rate changes. A refusal is retried with backoff.
 *
 * Invariants: nothing is posted without permission, or above the allowed rate. A group has at most
 * `concurrency` pending requests. A request ends within its event's ack_wait, so it never overlaps
 * its own retry. Redirects are not followed.
 * Threads: the loop. Ownership: configurations are copied.
 */
#ifndef CAT_PUSH_PUSH_H
#define CAT_PUSH_PUSH_H

#include "config/keys.h"
#include "catalyst/groups/groups.h"

struct cat_push;

#define CAT_PUSH_KEYS(KEY)                                                                         \
    KEY(origin, STRING, "catalyst.push.origin", NULL,                                              \
        "Name of this broker to push URLs (WebHook-Request-Origin), the same on all its nodes;"    \
        " empty = the host's name.")                                                               \
    KEY(unvalidated_hosts, LIST, "catalyst.push.unvalidated-hosts", NULL,                          \
        "Hosts of push URLs (host or host:port) that are posted to without asking for their "      \
        "permission; * = all, which lets whoever makes groups aim this broker at strangers.")

struct cat_push_options {
    struct chassis_executor *loop;
    struct chassis_logger *log;
    /* The text of a secret by name; may be NULL. */
    int (*secret)(void *data, const char *name, struct chassis_buf *ret_secret,
                  struct chassis_error *err);
    void *secret_data;
    /* Whether access rules are enforced; gets `secret_data` too. May be NULL. */
    bool (*has_rules)(void *data);
    const char *ca; /* file of authorities beside the system's; may be NULL; borrowed */
    CONFIG_FIELDS(CAT_PUSH_KEYS) /* borrowed */
};
extern const struct chassis_config_key cat_push_keys[];

/* Validates catalyst.push.origin. */
int cat_push_check_origin(const char *origin, struct chassis_error *err);
struct cat_push *cat_push_new(const struct cat_push_options *options);
/* For cat_groups_options.push; `data` is the cat_push. */
void cat_push_group(void *data, struct chassis_view stream, struct chassis_view name,
                    const struct cat_group_config *config);
/* Call once the consumer groups are open. Starts the push groups found so far. */
void cat_push_start(struct cat_push *push, struct cat_groups *groups);
/* Aborts pending requests and runs `closed` when all have ended. Call it before closing the
 * consumer groups, and cat_push_free afterwards. */
void cat_push_close(struct cat_push *push, void (*closed)(void *data), void *data);
void cat_push_free(struct cat_push *push);

#endif
