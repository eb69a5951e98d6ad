/* Messages (protobuf-c structs) as bytes and as JSON, for what a service stores or sends on.
 *
 *     chassis_encode(name, &buf);
 *     CHASSIS_TRY(crud_Name_decode(view, arena, &name, err));
 *     CHASSIS_TRY(chassis_to_json(name, &buf, err));
 *     CHASSIS_TRY(crud_Name_from_json(view, arena, &name, err));
 *
 * Invariants: no input makes decode crash or allocate more than the arena's limit; strings that come
 * out are valid UTF-8 without NUL.
 * Threads: any. Ownership: what is decoded lives in the arena.
 */
#ifndef CHASSIS_MESSAGE_H
#define CHASSIS_MESSAGE_H

#include <chassis/arena.h>
#include <chassis/buf.h>
#include <chassis/error.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Appends to `out`. */
void chassis_encode(const void *message, struct chassis_buf *out);
/* `descriptor` is the type's ProtobufCMessageDescriptor. CHASSIS_MALFORMED or CHASSIS_TOO_LARGE with
 * a text that names the field. */
int chassis_decode(const void *descriptor, struct chassis_view encoded, struct chassis_arena *arena,
                   void **ret_message, struct chassis_error *err);
/* A deep copy. NULL for NULL, or if the arena's limit is reached. */
void *chassis_message_copy(const void *message, struct chassis_arena *arena);

/* Appends protobuf's standard JSON to `out`, or the form of the option (draft.api.message_json).
 * CHASSIS_MALFORMED for a message that has no JSON form, such as one with a string that is not UTF-8;
 * `out` is then as it was. */
int chassis_to_json(const void *message, struct chassis_buf *out, struct chassis_error *err);

/* What to do with a field or an enum name that the contract does not have. */
enum chassis_json_unknown {
    CHASSIS_JSON_REFUSE_UNKNOWN, /* as …__from_json does */
    CHASSIS_JSON_IGNORE_UNKNOWN,
};
/* CHASSIS_MALFORMED or CHASSIS_TOO_LARGE with a text that names the place and the field. */
int chassis_from_json(const void *descriptor, struct chassis_view json,
                      enum chassis_json_unknown unknown, struct chassis_arena *arena,
                      void **ret_message, struct chassis_error *err);

#ifdef __cplusplus
}
#endif

#endif
