/* Where a consumer starts, in every form that a client can use: message, text and query.
 * The fields of the message Start are the list of kinds, so a new one needs nothing here.
 *
 * Errors are CHASSIS_INVALID_ARGUMENT. Threads: any.
 */
#ifndef CAT_RPC_START_H
#define CAT_RPC_START_H

#include "catalyst/rpc/convert.h"

/* NULL = new. */
int cat_start_of(const EV(Start) * start, struct cat_start *ret_start, struct chassis_error *err);
EV(Start) * cat_start_message(struct chassis_arena *arena, const struct cat_start *start);

/* The attributes `start` and `startsequence` of a Consume template. */
int cat_start_of_text(const char *text, struct cat_start *ret_start, struct chassis_error *err);
int cat_start_of_sequence(uint64_t sequence, struct cat_start *ret_start,
                          struct chassis_error *err);

/* The header Last-Event-ID of an HTTP request, or else its parameter `start`. */
int cat_start_of_query(struct chassis_call *call, struct cat_start *ret_start,
                       struct chassis_error *err);

#endif
