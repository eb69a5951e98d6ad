/* The guard checks the calls of one server against the access rules (access/rules.h).
 *
 *     if (access_require(call, ACCESS_CONSUME_STREAMS, name)) { … }
 *
 * While the rules are off every check passes. Operators and peers pass always. In a dry run a check
 * passes and its denial is remembered, unless the method's class would have refused the caller.
 *
 * Invariants: what a stream was allowed is checked again when the rules change or its token expires.
 * If that fails, it is cancelled and ends with the reason. A stream that was checked while the rules
 * were off ends with UNAVAILABLE when they are switched on.
 * Threads: the one that has the call. After access_is_on has said true there, any.
 */
#ifndef CHASSIS_RPC_GUARD_H
#define CHASSIS_RPC_GUARD_H

#include <chassis/call.h>

#include "access/rules.h"

struct chassis_server;

/* ---- for handlers ---- */

/* False: nothing needs to be checked, since the rules are off. */
bool access_is_on(struct chassis_call *call);
/* 0, CHASSIS_PERMISSION_DENIED, CHASSIS_UNAUTHENTICATED (a token that does not hold) or
 * CHASSIS_UNAVAILABLE (the rules are not known yet). Consuming a stream of Blueprint's changes also
 * needs the rights on all that they show. */
int access_check(struct chassis_call *call, const struct access_need *need,
                 struct chassis_error *err);
/* The same for one name. False: the call has been ended with the reason. */
bool access_require(struct chassis_call *call, enum access_right right, struct chassis_view name);
/* Before the checks of a unary call that waits long: it is treated as a stream. It needs on_cancel. */
void access_lasts(struct chassis_call *call);

/* While the rules are off: the stream ends when they are switched on, even that of an operator. */
void access_end_when_on(struct chassis_call *call);

/* Before a list or watch is filtered. A stream then ends with UNAVAILABLE when the caller's
 * permissions with this right change. Fails if the caller's token does not hold, or the rules are not
 * known. */
int access_begin_filter(struct chassis_call *call, enum access_right right,
                        struct chassis_error *err);
/* Whether the caller may see one item. Only a dry run remembers the denial, unless `remember`. */
bool access_shows(struct chassis_call *call, const struct access_need *need, bool remember);
/* Whether a check would pass. Nothing is remembered. */
bool access_passes(struct chassis_call *call, const struct access_need *need);
/* Whether one of the caller's roles has it. Neither a dry run nor the caller's class counts. False while
 * the rules are off. */
bool access_is_granted(struct chassis_call *call, const struct access_need *need);

/* For a call with the token of a process of `service`: whether it comes from that service, as far as
 * the rules can tell. Every service that the process has called has its token too. */
bool access_is_holder(struct chassis_call *call, struct chassis_view service);

/* ACCESS_OPERATOR also for callers of class operator or peer. Bindings count unless the rules are off.
 * The guard does not end a stream that has asked when the role goes: it must ask again. */
enum access_builtin access_builtin_role(struct chassis_call *call);
/* The caller's names, also while the rules are off. The first is the one that denials show. */
struct access_caller access_caller_of(struct chassis_call *call);
/* An operator or a peer by the configuration, whatever the rules say. */
bool access_is_exempt(struct chassis_call *call);
struct chassis_server *access_server_of(const struct chassis_call *call);

/* ---- for the service; any thread ---- */

/* Before the server starts. `name` is the service's, for the right `call`. The methods of `paths` check
 * rights by themselves: callers below their class may reach them, and `call` is not asked for. The
 * list ends with NULL. A caller without a name reaches them if `anyone` has one of `rights`, which are
 * bits as in struct access_need. All is borrowed. */
void access_guard_set_name(struct chassis_server *server, const char *name);
void access_guard_set_methods(struct chassis_server *server, const char *const *paths,
                              unsigned rights);
/* The issuer whose tokens the server's `verify_user` accepts, and the claim with a user's groups. */
void access_guard_set_issuer(struct chassis_server *server, const char *issuer, const char *groups);
const char *access_guard_issuer(const struct chassis_server *server); /* NULL: none */

/* Takes the rules. NULL: they are on but not known, so only operators are served. */
void access_guard_set_rules(struct chassis_server *server, struct access_rules *rules);
enum access_mode access_guard_mode(const struct chassis_server *server);
/* See ACCESS_STRICT_ROLE. Also true in a dry run of strict rules, and while the rules are not known. */
bool access_guard_is_strict(struct chassis_server *server);
/* For what knows no callers, as DNS. */
bool access_guard_shows_anyone(struct chassis_server *server, const struct access_need *need);
/* The names of Blueprint's change streams, each followed by a NUL. */
void access_guard_change_streams(struct chassis_server *server, struct chassis_buf *out);
/* Before the server starts. `has_changes` knows the streams that have dead letters of Blueprint's
 * changes although their names do not show it. It runs under the guard's lock, on the loop or where
 * the right `consume` is checked. */
typedef bool access_has_changes_fn(void *data, const struct access_rules *rules,
                                   struct chassis_view stream);
void access_guard_set_origins(struct chassis_server *server, access_has_changes_fn *has_changes,
                              void *data);
/* While the rules are not off. 1: consuming the stream needs the rights on Blueprint's changes. 0: it
 * does not. CHASSIS_UNAVAILABLE: the rules are not known. */
int access_guard_has_changes(struct chassis_server *server, struct chassis_view stream,
                             struct chassis_error *err);

enum { ACCESS_TICK_MS = 500, ACCESS_REPORT_MAX = 64 };
/* While the rules are not off, every ACCESS_TICK_MS: ends streams whose token has expired. */
void access_guard_tick(struct chassis_server *server);
/* From now on the denial of a call to this service has the caller's token, as a proof. */
void access_guard_prove_denials(struct chassis_server *server);
/* Whether this is the token of the caller `name`, which begins with "token:". */
bool access_guard_is_token_of(struct chassis_server *server, const char *token, const char *name);
/* Appends new denials as a draft.access.v1.ReportDenialsRequest. Nothing if there are none. */
void access_guard_take_denials(struct chassis_server *server, struct chassis_buf *out);

#endif
