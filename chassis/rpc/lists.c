/* CHASSIS_APPEND, CHASSIS_BLOCK_ARENA, and the copies that …_new makes in the answer arena.
 *
 * A repeated field has no capacity, and its array may belong to anybody. So the call has a table of the
 * arrays that were made here. Only those grow in place, and any other is copied first. */
#include <stdlib.h>

#include <chassis/short_names.h>

#include "base/assert.h"
#include "proto/check.h"
#include "proto/copy.h"
#include "proto/member.h"
#include "rpc/block_arena.h"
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

struct chassis_block_arena_ *chassis_begin_block_(void)
{
    struct chassis_block_arena_ *block = chassis_base_alloc(sizeof *block);
    block->outer = rpc_innermost_block;
    block->call = require_call("CHASSIS_BLOCK_ARENA");
    block->lists = (struct chassis_table){0};
    scope_begin_block(&block->memory);
    return rpc_innermost_block = block;
}

void chassis_end_block_(struct chassis_block_arena_ **ended)
{
    struct chassis_block_arena_ *block = *ended;
    CHASSIS_ASSERT(block == rpc_innermost_block);
    rpc_innermost_block = block->outer;
    chassis_table_fini(&block->lists, NULL);
    scope_end_block(&block->memory);
    free(block);
}

TAKES_DEAD_STACK void *chassis_keep_(const void *message)
{
    return message_copy(message, DEAD_STACK(),
                        chassis_call_answer_arena(require_call("a message's _new")));
}

char *chassis_keep_text_(const char *text, size_t len)
{
    return chassis_arena_strndup(chassis_call_answer_arena(require_call("chassis_answer_text")),
                                 text, len);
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
    struct chassis_block_arena_ *block = rpc_find_block(call);
    struct chassis_table *lists = block != NULL ? &block->lists : &call->lists;
    struct list *list = chassis_table_chain(lists, hash_address(items));
    while (list != NULL && list->items != items) {
        list = list->link.next;
    }
    /* Its count differs if a copy of the message has grown it. */
    if (list == NULL || list->n != n || n == list->capacity) {
        list = chassis_arena_alloc(arena, sizeof *list + 2 * n * size);
        list->capacity = 2 * n;
        copy_items(list->items, items, n * size);
        chassis_table_add(lists, &list->link, hash_address(list->items));
    }
    list->n = n + 1;
    return list->items;
}

TAKES_DEAD_STACK void chassis_append_(ProtobufCMessage *message, const void *member,
                                      const void *item)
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
    struct dead_stack dead = DEAD_STACK();
    if (*n != 0 && (*items == NULL || dead_stack_has(dead, *items))) {
        if (*items != NULL && dead_stack_get_cause() != NULL) { /* it may come alive again */
            message_log_dead_field(type, field);
            *items = NULL;
        }
        return; /* the check of the message names that list */
    }
    char *array = make_room(call, *items, *n, size);
    void *place = memcpy(array + *n * size, item, size);
    (void)message_copy_value(type, field, place, dead, chassis_call_answer_arena(call));
    *items = array;
    ++*n;
}
