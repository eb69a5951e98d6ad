/* What publishers send, validated and turned into commands. Defaults and new ids are filled in.
 *
 * The error is CHASSIS_INVALID_ARGUMENT and names every mistake. `err` starts zeroed.
 * Threads: any. Ownership: a command points into the message and the arena, which has no limit.
 */
#ifndef DRACO_RPC_VALIDATE_H
#define DRACO_RPC_VALIDATE_H

#include "draco/catalog/model.h"
#include "extension/proto.h"

/* Sets `extension` and `versions` of the command. */
int draco_validate_extension(struct chassis_arena *arena, const EXT(Extension) *message,
                             struct draco_publish *command, struct chassis_error *err);
/* Sets `versions`. */
int draco_validate_version(struct chassis_arena *arena, const EXT(Version) *message,
                           struct draco_publish *command, struct chassis_error *err);
/* Sets `holder`. The message is an Object, Profile or Service, as the command's path says. */
int draco_validate_part(struct chassis_arena *arena, const void *message,
                        struct draco_add_part *command, struct chassis_error *err);

#endif
