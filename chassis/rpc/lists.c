/* CHASSIS_APPEND, and the copies that …_new makes in the answer arena.
 *
 * A repeated field has no capacity, and its array may belong to anybody. So the call has a table of the
 * arrays that were made here. Only those grow in place, and any other is copied first. */
#include <chassis/short_names.h>

#include "base/assert.h"
#include "proto/member.h"
#include "rpc/call_impl.h"
#include "rpc/functions.h"

enum { SHORT_ITEMS = 8 }; /* copying so few costs less than the table */

struct list {
    struct chassis_table_link link;
    size_t n, capacity;
    _Alignas(max_align_t) char items[];
};

struct chassis_call *(*rpc_spare_call_hook)(void);

static struct chassis_call *require_call(const char *what)
{
    struct chassis_call *call = chassis_current();
    if (call == NULL && rpc_spare_call_hook != NULL) {
        call = rpc_spare_call_hook();
    }
    if (call == NULL) {
        CHASSIS_PANIC("%s needs the answer arena of a call, and this thread has no call", what);
    }
    return call;
}

void *chassis_keep_(const void *message)
{
    return chassis_message_copy(message,
                                chassis_call_answer_arena(require_call("a message's _new")));
}

static uint32_t hash_address(const void *items)
{
    return (uint32_t)(((uint64_t)(uintptr_t)items * UINT64_C(0x9e3779b97f4a7c15)) >> 32);
}

static char *copy_items(char *to, const void *items, size_t bytes)
{
    return bytes != 0 ? memcpy(to, items, bytes) : to;
}

/* Returns an array that begins with these `n` items, and whose next item is the caller's. */
static char *make_room(struct chassis_call *call, const void *items, size_t n, size_t size)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    if (n < SHORT_ITEMS) {
        return copy_items(chassis_arena_alloc(arena, (n + 1) * size), items, n * size);
    }
    struct list *list = chassis_table_chain(&call->lists, hash_address(items));
    while (list != NULL && list->items != items) {
        list = list->link.next;
    }
    /* Its count differs if a copy of the message has grown it. */
    if (list == NULL || list->n != n || n == list->capacity) {
        list = chassis_arena_alloc(arena, sizeof *list + 2 * n * size);
        list->capacity = 2 * n;
        copy_items(list->items, items, n * size);
        chassis_table_add(&call->lists, &list->link, hash_address(list->items));
    }
    list->n = n + 1;
    return list->items;
}

/* Replaces what the item points to by a copy. A NULL stays, for the check of the answer to name it. */
static void copy_content(ProtobufCType type, void *item, struct chassis_arena *arena)
{
    void **pointer = item;
    ProtobufCBinaryData *bytes = item;
    if (type == PROTOBUF_C_TYPE_MESSAGE) {
        *pointer = chassis_message_copy(*pointer, arena);
    } else if (type == PROTOBUF_C_TYPE_STRING && *pointer != NULL) {
        *pointer = chassis_arena_strdup(arena, *pointer);
    } else if (type == PROTOBUF_C_TYPE_BYTES && bytes->data != NULL) {
        bytes->data = (uint8_t *)chassis_arena_strndup(arena, bytes->data, bytes->len);
    }
}

void chassis_append_(ProtobufCMessage *message, const void *member, const void *item)
{
    struct chassis_call *call = require_call("CHASSIS_APPEND");
    const ProtobufCMessageDescriptor *type = message->descriptor;
    if (type == NULL) {
        CHASSIS_PANIC("CHASSIS_APPEND needs a message that is initialised, as a literal is");
    }
    // cppcheck-suppress nullPointerRedundantCheck ; a panic does not return
    const ProtobufCFieldDescriptor *field = type->fields;
    while (at_offset(message, field->offset) != member) {
        field++;
        CHASSIS_ASSERT(field < type->fields + type->n_fields);
    }
    void **items = (void **)((char *)message + field->offset);
    size_t *n = (size_t *)((char *)message + field->quantifier_offset), size = member_size(field);
    char *array = make_room(call, *items, *n, size);
    void *place = memcpy(array + *n * size, item, size);
    copy_content(field->type, place, chassis_call_answer_arena(call));
    *items = array;
    ++*n;
}
