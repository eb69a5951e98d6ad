/* The rules of service_discovery: nonces, tokens, heartbeats and expiry.
 *
 * Heartbeats are not replicated; only changes are commands. A node sends the pid of each process
 * that reports to it to the leader, which notes the time on its monotonic clock.
 *
 * Threads: validation and tokens on any thread; the rest on the loop.
 * Ownership: requests are the caller's memory until their callback. */
#ifndef BP_SERVICE_DISCOVERY_CONTROLLER_H
#define BP_SERVICE_DISCOVERY_CONTROLLER_H

#include <chassis/log.h>

#include "config/keys.h"
#include "key_ids.h"
#include "auth/auth.h"
#include "expiry.h"
#include "lookup.h"
#include "os/os.h"
#include "silent.h"
#include "watch.h"

/* The actor of what Blueprint finds by itself, such as an expiry. */
#define BP_SD_OWN_ACTOR "blueprint"

#define BP_SD_KEYS(KEY)                                                                            \
    KEY(ttl_ms, DURATION, "blueprint.registry.ttl", "15s",                                         \
        "Silence after which a process expires.", .min = 100, .max = 86400000)                     \
    KEY(interval_ms, DURATION, "blueprint.registry.interval", "0",                                 \
        "Time between the reports that processes are asked for, at most half of "                  \
        "blueprint.registry.ttl; 0 = a third of it, 5s at most.",                                  \
        .min = 0, .max = 3600000)                                                                  \
    KEY(first_report_ms, DURATION, "blueprint.registry.first-report", "2m",                        \
        "Time to the first report, after which a process is removed.", .min = 100,                 \
        .max = 86400000)                                                                           \
    KEY(forget_ms, DURATION, "blueprint.registry.forget", "10m",                                   \
        "Time an expired process is still listed.", .min = 100, .max = INT64_MAX)                  \
    KEY(token_ms, DURATION, "blueprint.registry.token-life", "24h",                                \
        "Life of a process's token; one that has lived half of it is renewed.", .min = 1000,       \
        .max = 31536000000)                                                                        \
    KEY(legacy_nonce, STRING, "blueprint.registry.legacy-nonce", NULL,                             \
        "Constant nonce of original clients that is accepted again and again; empty = none.")

struct bp_sd_options {
    struct chassis_consensus *consensus;
    struct chassis_executor *loop;
    struct chassis_clock *clock;        /* NULL = the machine's */
    const struct chassis_auth_key *key; /* signs tokens */
    struct keyring *keyring;            /* of the cluster; NULL = none */
    CONFIG_FIELDS(BP_SD_KEYS)
};
extern const struct chassis_config_key bp_sd_config[]; /* fills the options */

/* Who sent a report. */
struct bp_sd_sender {
    const char *ip; /* "" = unknown */
    bool local;     /* on this machine, and behind no proxy */
};

struct bp_sd {
    /* Validates the health check of a report, and sets `probed_by`. If the check is ignored,
     * `ret_warning` says why. Any thread. NULL = there are no checks. */
    int (*admit)(void *data, struct bp_sd_details *details, const struct bp_sd_sender *sender,
                 const char **ret_warning, struct chassis_error *err);
    void *admit_data;
    struct bp_sd_options options;
    struct chassis_logger *log;
    struct bp_expiry expiry;
    struct bp_silent silent;
    struct bp_lookup lookup;
    struct bp_key_ids key_ids;
    uint8_t public_key[CHASSIS_AUTH_PUBLIC_KEY_LEN];
    bool leader, stopping;
    struct chassis_timer scan_timer, key_timer, secret_timer, lookup_timer;
    unsigned removals;   /* proposals under way */
    uint64_t scan_at_ns; /* when the next scan is due */
    struct chassis_proposal key_proposal;
    bool key_published, key_proposing;
};

/* CHASSIS_CONFIG if the options contradict each other. */
int bp_sd_check_options(const struct bp_sd_options *options, struct chassis_error *err);
void bp_sd_start(struct bp_sd *sd, const struct bp_sd_options *options);
void bp_sd_stop(struct bp_sd *sd);
void bp_sd_leadership(struct bp_sd *sd, bool leader);
/* The leader's answer from memory; see chassis_state_machine_ops.ask. */
int bp_sd_ask(struct bp_sd *sd, struct chassis_view question, struct chassis_buf *ret_answer);
/* Tells the leader that a process has reported. `done` runs on the loop; the status of `ask` is 0
 * if the leader has noted it. The answer is empty. */
void bp_sd_heartbeat(struct bp_sd *sd, struct chassis_view pid, struct chassis_ask *ask,
                     void (*done)(struct chassis_ask *ask));

/* INVALID_ARGUMENT naming the limit. */
int bp_sd_check_register(const struct bp_sd *sd, struct bp_sd_register *reg,
                         struct chassis_error *err);
bool bp_sd_is_legacy_nonce(const struct bp_sd *sd, struct chassis_view nonce);
int bp_sd_check_pid(struct chassis_view pid, struct chassis_error *err);
int bp_sd_check_details(const struct bp_sd_details *details, struct chassis_error *err);

int bp_sd_token_make(struct bp_sd *sd, struct chassis_view pid, struct chassis_view name,
                     uint64_t incarnation, bool expires, char ret_token[CHASSIS_AUTH_TOKEN_MAX],
                     struct chassis_error *err);
/* Verifies a token with the key it names, from this node's store. CHASSIS_UNAUTHENTICATED gives the
 * reason. CHASSIS_NOT_FOUND: this node does not have the key (yet). */
int bp_sd_token_check(struct bp_sd *sd, const char *token, struct chassis_auth_claims *ret_claims,
                      struct chassis_error *err);
/* The same, and the token must be that of process `pid`, without an audience. */
int bp_sd_authenticate(struct bp_sd *sd, const char *token, struct chassis_view pid,
                       struct chassis_auth_claims *ret_claims, struct chassis_error *err);
/* Makes a copy of a process's token that is for `audience` alone. */
int bp_sd_exchange_token(struct bp_sd *sd, const char *token, const char *audience,
                         char ret_token[CHASSIS_AUTH_TOKEN_MAX], struct chassis_error *err);
/* True if less than half of the token's lifetime is left, or its key is being replaced. */
bool bp_sd_token_aging(struct bp_sd *sd, const struct chassis_auth_claims *claims);

#endif
