/* The rows of a service's options: which one holds for a method.
 *
 * Threads: any.
 */
#ifndef CHASSIS_RPC_METHOD_OPTIONS_H
#define CHASSIS_RPC_METHOD_OPTIONS_H

#include <chassis/buf.h>
#include <chassis/service.h>

/* The options in force for `method`, with those that it inherits. Returns `ret_row`, or NULL if no
 * row holds. */
const struct chassis_method_options *rpc_options_of(const struct chassis_service *service,
                                                    const char *method,
                                                    struct chassis_method_options *ret_row);
/* Appends the methods that their rows make public without saying so, although the row "*" is
 * guarded: as "a.v1.S/Dump", with commas between them. */
void rpc_options_unguarded(const struct chassis_service *service, struct chassis_buf *out);

#endif
