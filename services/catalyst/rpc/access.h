/* The access rules for streams. Each function passes while the rules are off.
 *
 * Threads: the loop.
 */
#ifndef CAT_RPC_ACCESS_H
#define CAT_RPC_ACCESS_H

#include "catalyst/rpc/rpc.h"
#include "rpc/access/guard.h"

/* Before the server starts: names the methods that check rights. */
void cat_access_start(struct chassis_server *server, struct cat_service *service);
/* Whether the rules are enforced. */
bool cat_has_rules(void *chassis);
bool cat_has_strict_rules(void *chassis);

int cat_check_consume(struct chassis_call *call, struct chassis_view stream,
                      struct chassis_error *err);
/* What a group's configuration needs beyond the right to make the group. */
int cat_check_group(struct chassis_call *call, const struct cat_group_config *config,
                    struct chassis_error *err);
/* Whether a group of `stream` may choose `dead` for its dead letters, whoever asks. */
int cat_check_dead_letters(void *server, struct chassis_view stream, struct chassis_view dead,
                           struct chassis_error *err);
int cat_check_stream(struct chassis_call *call, const struct cat_stream_config *config,
                     struct chassis_error *err);

/* These end the call if they return false. */
bool cat_may_consume(struct chassis_call *call, struct chassis_view stream);
/* Any right on a stream shows its configuration, its figures and its groups. */
bool cat_may_look(struct chassis_call *call, struct chassis_view stream);
bool cat_may_list(struct chassis_call *call);

/* Whether cat_may_look would pass. */
bool cat_could_look(struct chassis_call *call, struct chassis_view stream);
/* Whether the caller may see the path and query of webhooks: it may change them. */
bool cat_shows_urls(struct chassis_call *call);
/* Whether a list has what belongs to this stream. */
bool cat_shows(struct chassis_call *call, struct chassis_view stream);

#endif
