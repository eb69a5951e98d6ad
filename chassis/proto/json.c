/* The public JSON functions of <chassis/message.h>. */
#include "base/default_arena.h"
#include "proto/check.h"
#include "proto/json_parse.h"

int chassis_to_json(const void *message, struct chassis_buf *out, struct chassis_error *err)
{
    int rc = chassis_message_check(message, err);
    rc = rc == 0 ? chassis_json_print(message, NULL, out, err) : rc;
    if (rc != 0 && out->data != NULL) {
        out->data[out->len] = '\0';
    }
    return rc;
}

int chassis_from_json(const void *descriptor, struct chassis_view json,
                      enum chassis_json_unknown unknown, struct chassis_arena *arena,
                      void **ret_message, struct chassis_error *err)
{
    CHASSIS_TRY(arena_use_default(&arena, err));
    ProtobufCMessage *message;
    int rc = chassis_json_parse(descriptor, parse_without_bom(json), NULL,
                                unknown == CHASSIS_JSON_IGNORE_UNKNOWN, arena, &message, err);
    if (rc == 0) {
        *ret_message = message;
    }
    return rc;
}
