/* An operator names the person for whom it calls:
 *
 *     draft-actor: ann@laptop        UTF-8, percent-encoded
 *
 * The name becomes the call's actor in histories and logs. It gives no rights and takes none. The
 * header of any other caller is ignored, and so is a name that is not valid.
 * Threads: any.
 */
#ifndef CHASSIS_RPC_ACTOR_H
#define CHASSIS_RPC_ACTOR_H

#include <chassis/buf.h>

#define CHASSIS_ACTOR_HEADER "draft-actor"
/* With AddRoute: the name of the service that declares its own route, in the same encoding. */
#define CHASSIS_DECLARED_BY_HEADER "draft-declared-by"
/* With "all", such a declaration also keeps the guards that the service itself has set. */
#define CHASSIS_KEEP_GUARDS_HEADER "draft-keep-guards"
/* With Finalize, likewise: how the program has failed. The history has it after this prefix. */
#define CHASSIS_FAILURE_HEADER "draft-failure"
#define CHASSIS_FAILURE_PREFIX "failed: "
enum { CHASSIS_ACTOR_BYTES_MAX = 128 };

/* Not empty, not too long, UTF-8, and without control characters. */
bool rpc_actor_valid(struct chassis_view name);
/* Appends the header's value. */
void rpc_actor_encode(const char *name, struct chassis_buf *out);
bool rpc_actor_decode(const char *header, char ret_name[CHASSIS_ACTOR_BYTES_MAX + 1]);

#endif
