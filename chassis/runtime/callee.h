/* A service that the platform calls on a user's behalf, such as a hook or the target of a reaction.
 * It never gets the token of this process, with which it would have the platform's rights. It gets
 * one that has it as the audience, from Blueprint's ExchangeToken.
 *
 * Threads: one thread at a time, but not the completion-queue thread. */
#ifndef CHASSIS_RUNTIME_CALLEE_H
#define CHASSIS_RUNTIME_CALLEE_H

#include <chassis/client.h>

struct callee;

/* `target` is a name or an address. `audience` is the name of the service, or else its address.
 * Callbacks run on `executor`. The caller frees the callee, at the latest in a closer. */
int callee_new(struct chassis *c, const char *target, const char *audience,
               struct chassis_executor *executor, struct callee **ret_callee,
               struct chassis_error *err);
/* Calls under way end with CHASSIS_CANCELLED. NULL is fine. */
void callee_free(struct callee *callee);
/* Calls made with it directly do not wait for a token. */
struct chassis_client *callee_get_client(struct callee *callee);
/* Takes the token from a callee before it is freed, or gives that token to a new callee of the same
 * audience. The new one uses it until Blueprint answers. */
void callee_swap_token(struct callee *callee, struct chassis_buf *token);
/* As chassis_client_call. It may first wait up to 3 s for a token. If none comes, the call is made
 * with the former token or without one, and a refusal becomes CHASSIS_UNAVAILABLE.
 * Of the options, only `timeout_ms` and one item of `metadata` may be set. */
void callee_call(struct callee *callee, const struct chassis_method *method, const void *request,
                 const struct chassis_call_options *options, chassis_reply_cb done, void *data);

#endif
