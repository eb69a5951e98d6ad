/* The execution of an operation as messages, and parts of requests as records.
 *
 * Invariants: request and definition have been loaded. Ownership: all is in the operation's arena.
 */
#ifndef DRACO_RPC_CONVERT_H
#define DRACO_RPC_CONVERT_H

#include "draco/objects/objects.h"
#include "draco/rpc/op.h"

/* Both are without accessors, keys and signatures. */
EXT(Execution) *draco_execution_message(struct draco_op *op);
EXT(Job) *draco_job_message(struct draco_op *op);
EXT(Service) **draco_services_message(struct draco_op *op);
/* Those of `objects` that are in `set`. */
EXT(Object) **draco_objects_message(struct draco_op *op, struct record_list objects, uint64_t set,
                                    size_t *ret_n);
struct draco_objects_home draco_home(struct draco_op *op);

char *draco_string(struct chassis_arena *arena, struct chassis_view text);
/* NULL for 0. */
Google__Protobuf__Timestamp *draco_time_message(struct chassis_arena *arena, uint64_t ms);

/* The set of the objects with these names. CHASSIS_INVALID_ARGUMENT names the unknown ones. */
int draco_object_set(struct record_list objects, char *const *names, size_t n, uint64_t *ret_set,
                     struct chassis_error *err);
/* False unless `text` is empty or one JSON value within the limit. The operation has ended then. */
bool draco_op_json(struct draco_op *op, const char *field, const char *text);
/* draco_objects_check for outputs of `attempt`, or for inputs if it is 0. `done` gets the operation. */
void draco_op_check_objects(struct draco_op *op, uint32_t attempt, uint64_t set,
                            draco_objects_done_fn done);

#endif
