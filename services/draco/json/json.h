/* Messages of the contract in the JSON of the REST routes. It differs from the JSON of RPCs:
 * empty values are printed, fields that hold JSON are embedded, and all numbers are numbers.
 *
 * Threads: any. Ownership: what is parsed lives in the arena.
 */
#ifndef DRACO_JSON_JSON_H
#define DRACO_JSON_JSON_H

#include "proto/message.h"

/* Append a whole message. */
void draco_json_print(const void *message, struct chassis_buf *out);
/* Append some members to an object that is open: "id name detailUrl=url". The last is the field
 * `url` under another name. NULL: all. */
void draco_json_members(const void *message, const char *names, struct chassis_buf *out);
/* Append `"name":` as the next member, and `text` as its value unless that is NULL. */
void draco_json_member(const char *name, const char *text, struct chassis_buf *out);
/* The field is a text that holds JSON. */
bool draco_json_embedded(const ProtobufCFieldDescriptor *field);

/* Unknown members are ignored, names may have any case, and null is an absent value.
 * A ReportRequest takes "responseData" for "resultData". CHASSIS_MALFORMED, CHASSIS_TOO_LARGE. */
int draco_json_parse(const ProtobufCMessageDescriptor *type, struct chassis_view json,
                     struct chassis_arena *arena, void *ret_message, struct chassis_error *err);
/* The same. It tells `ignored` of each member that has no effect, and of the reason. */
struct draco_json_listener {
    void (*ignored)(void *data, struct chassis_view name, const char *why);
    void *data;
};
int draco_json_parse_with(const struct draco_json_listener *listener,
                          const ProtobufCMessageDescriptor *type, struct chassis_view json,
                          struct chassis_arena *arena, void *ret_message,
                          struct chassis_error *err);

#endif
