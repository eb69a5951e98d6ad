/* JSON for somebody else's API, without a contract. See docs/reference/contracts.md.
 *
 *     struct chassis_json *body = chassis_json_new(arena);
 *     chassis_json_add_int(body, "amount", cents);
 *     chassis_json_add_text(chassis_json_add_object(body, "metadata"), "order", id);
 *     rc = chassis_json_finish(body, &request.body, &err);
 *
 * Invariants: the text is always well-formed. Members keep the order in which they were added. Adding
 * never fails: chassis_json_finish reports the first mistake.
 * Threads: one at a time. Ownership: names and values are copied into the arena.
 */
#ifndef CHASSIS_JSON_H
#define CHASSIS_JSON_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/arena.h>
#include <chassis/buf.h>
#include <chassis/error.h>

#ifdef __cplusplus
extern "C" {
#endif

/* An object or an array. The functions accept NULL, which stands for a full arena. */
struct chassis_json;

/* An empty object, or an empty array. */
struct chassis_json *chassis_json_new(struct chassis_arena *arena);
struct chassis_json *chassis_json_new_array(struct chassis_arena *arena);

/* Each adds a member to an object. With `name` NULL it adds an item to an array. A `text` or
 * `message` that is NULL becomes null. A message is a protobuf-c struct, as in chassis_to_json. */
void chassis_json_add_text(struct chassis_json *to, const char *name, const char *text);
void chassis_json_add_int(struct chassis_json *to, const char *name, int64_t number);
void chassis_json_add_double(struct chassis_json *to, const char *name, double number);
void chassis_json_add_bool(struct chassis_json *to, const char *name, bool truth);
void chassis_json_add_message(struct chassis_json *to, const char *name, const void *message);
/* These return the new object or array, which may be filled at any time. */
struct chassis_json *chassis_json_add_object(struct chassis_json *to, const char *name);
struct chassis_json *chassis_json_add_array(struct chassis_json *to, const char *name);

/* The text, in the arena and with a NUL behind it.
 * CHASSIS_INVALID_ARGUMENT: a text that is not UTF-8, a number that is not finite, a member without a
 * name, an item with one, or more than 64 levels. CHASSIS_RESOURCE_EXHAUSTED: the arena is full. */
int chassis_json_finish(const struct chassis_json *json, struct chassis_view *ret_text,
                        struct chassis_error *err);

#ifdef __cplusplus
}
#endif

#endif
