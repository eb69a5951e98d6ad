/* The public JSON functions of <chassis/message.h>. */
#include "base/default_arena.h"
#include "proto/check.h"
#include "proto/json_parse.h"
#include "proto/json_print.h"

static int print_live(const void *message, struct dead_stack dead, int other_code,
                      struct chassis_buf *out, struct chassis_error *err)
{
    int rc = message_check_live(message, dead, other_code, err);
    if (rc == 0) {
        rc = chassis_json_print(message, NULL, out, err);
    }
    if (rc != 0 && out->data != NULL) {
        out->data[out->len] = '\0';
    }
    return rc;
}

int json_print_outgoing(const void *message, struct dead_stack dead, struct chassis_buf *out,
                        struct chassis_error *err)
{
    return print_live(message, dead, CHASSIS_INTERNAL, out, err);
}

TAKES_DEAD_STACK int chassis_to_json(const void *message, struct chassis_buf *out,
                                     struct chassis_error *err)
{
    return print_live(message, DEAD_STACK(), CHASSIS_MALFORMED, out, err);
}

/* Adds a type and those of its fields, at any depth. */
static void add_reachable_types(struct chassis_type_registry *types,
                                const ProtobufCMessageDescriptor *type)
{
    if (chassis_type_registry_find(types, chassis_view_str(type->name)) != NULL) {
        return;
    }
    chassis_type_registry_add(types, type);
    for (unsigned i = 0; i < type->n_fields; i++) {
        if (type->fields[i].type == PROTOBUF_C_TYPE_MESSAGE) {
            add_reachable_types(types, type->fields[i].descriptor);
        }
    }
}

int chassis_from_json(const void *descriptor, struct chassis_view json,
                      enum chassis_json_unknown unknown, struct chassis_arena *arena,
                      void **ret_message, struct chassis_error *err)
{
    CHASSIS_TRY(arena_use_default(&arena, err));
    ProtobufCMessage *message;
    unsigned style = unknown == CHASSIS_JSON_IGNORE_UNKNOWN;
    json = parse_without_bom(json);
    int rc = chassis_json_parse(descriptor, json, NULL, style, arena, &message, err);
    if (rc == CHASSIS_NOT_FOUND) { /* the type of an Any; few texts need the registry */
        struct chassis_type_registry *types = chassis_type_registry_new();
        add_reachable_types(types, descriptor);
        if (err != NULL) {
            chassis_error_clear(err);
        }
        rc = chassis_json_parse(descriptor, json, types, style, arena, &message, err);
        chassis_type_registry_free(types);
    }
    if (rc == 0) {
        *ret_message = message;
    }
    return rc;
}
