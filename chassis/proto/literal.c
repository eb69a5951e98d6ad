/* Literals of messages: the defaults and the presence of their fields, and their lifetime.
 *
 * A literal names only some fields, and C makes the others zero. An initialiser that overrode the
 * defaults would make the compiler warn, so they are filled in here, by the descriptor. */
#include <stdatomic.h>
#include <string.h>
#include <strings.h>

#include <chassis/short_names.h>

#include "base/scope.h"
#include "log/mistake.h"
#include "proto/check.h"
#include "proto/copy.h"
#include "proto/member.h"

/* ---- defaults and presence ---- */

/* Unlike member_is_zero, this takes "" for a value, and follows no pointer. */
static bool has_value(const ProtobufCFieldDescriptor *field, const void *member)
{
    static const char zeros[sizeof(ProtobufCBinaryData)];
    return memcmp(member, zeros, member_size(field)) != 0;
}

static bool is_number(const ProtobufCFieldDescriptor *field)
{
    return field->type != PROTOBUF_C_TYPE_STRING && field->type != PROTOBUF_C_TYPE_BYTES &&
           field->type != PROTOBUF_C_TYPE_MESSAGE;
}

static bool is_alone_in_oneof(const ProtobufCMessageDescriptor *type,
                              const ProtobufCFieldDescriptor *field)
{
    for (const ProtobufCFieldDescriptor *f = type->fields; f < type->fields + type->n_fields; f++) {
        if (f != field && f->offset == field->offset) {
            return false;
        }
    }
    return true;
}

static bool has_other_type_in_oneof(const ProtobufCMessageDescriptor *type,
                                    const ProtobufCFieldDescriptor *field)
{
    for (const ProtobufCFieldDescriptor *f = type->fields; f < type->fields + type->n_fields; f++) {
        if (f->offset == field->offset && f->type != field->type) {
            return true;
        }
    }
    return false;
}

/* Marks a field as set that has a value, but not its case or flag. */
static __attribute__((noinline)) void mark_as_set(ProtobufCMessage *message,
                                                  const ProtobufCFieldDescriptor *field)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    void *quantifier = (char *)message + field->quantifier_offset;
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0) {
        *(protobuf_c_boolean *)quantifier = 1;
    } else if (is_alone_in_oneof(type, field)) {
        *(uint32_t *)quantifier = field->id;
    } else {
        log_mistake("a literal has a field of a oneof, which is not sent: use CHASSIS_SET",
                    "message", type->name);
        return;
    }
    if (is_number(field)) {
        log_mistake("a literal has an optional number, which is not sent if it is zero: use "
                    "CHASSIS_SET, or also set "
                    "its case or has_ flag",
                    "message", type->name);
    }
}

static void complete_field(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    void *member = (char *)message + field->offset;
    bool in_oneof = (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
    if (!in_oneof && field->type == PROTOBUF_C_TYPE_STRING) {
        const void **text = member;
        *text = *text != NULL ? *text : field->default_value;
        return;
    }
    bool has_flag = field->label == PROTOBUF_C_LABEL_OPTIONAL && field->quantifier_offset != 0;
    if (!(in_oneof || has_flag) ||
        *(const uint32_t *)at_offset(message, field->quantifier_offset) != 0) {
        return;
    }
    if (has_value(field, member)) {
        mark_as_set(message, field);
    } else if (!in_oneof && field->default_value != NULL) {
        memcpy(member, field->default_value, member_size(field));
    }
}

void *chassis_complete_(ProtobufCMessage *message)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    for (const ProtobufCFieldDescriptor *f = type->fields; f < type->fields + type->n_fields; f++) {
        if (f->label != PROTOBUF_C_LABEL_REPEATED) {
            complete_field(message, f);
        }
    }
    return message;
}

/* Whether protobuf-c calls the field's member `name`: in lower case, and with a '_' after a keyword. */
static bool is_named(const ProtobufCFieldDescriptor *field, const char *name, bool exactly)
{
    size_t len = strlen(field->name);
    return strncasecmp(field->name, name, len) == 0 &&
           name[len + (exactly ? 0 : strspn(name + len, "_"))] == '\0';
}

static const ProtobufCFieldDescriptor *find_field(const ProtobufCMessage *message,
                                                  const void *member, const char *name)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    const ProtobufCFieldDescriptor *found = NULL;
    for (const ProtobufCFieldDescriptor *f = type->fields; f < type->fields + type->n_fields; f++) {
        if (at_offset(message, f->offset) != member) {
            continue;
        }
        if (is_named(f, name, true)) {
            return f;
        }
        found = is_named(f, name, false) || is_alone_in_oneof(type, f) ? f : found;
    }
    return found;
}

void chassis_mark_set_(ProtobufCMessage *message, const void *member, const char *name)
{
    const ProtobufCFieldDescriptor *field =
        message->descriptor != NULL ? find_field(message, member, name) : NULL;
    if (field == NULL || field->label == PROTOBUF_C_LABEL_REPEATED) {
        CHASSIS_PANIC("CHASSIS_SET needs an initialised message, and a field that is no list: '%s'",
                      name);
    }
    // cppcheck-suppress nullPointerRedundantCheck ; a panic does not return
    if (field->quantifier_offset == 0) {
        return;
    }
    bool is_null = !is_number(field) && field->type != PROTOBUF_C_TYPE_BYTES &&
                   *(const void *const *)member == NULL;
    uint32_t set = (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0 ? field->id : 1;
    *(uint32_t *)((char *)message + field->quantifier_offset) = is_null ? 0 : set;
    if (!is_number(field) && has_other_type_in_oneof(message->descriptor, field)) {
        scope_watch(SCOPE_WATCHES_ONEOFS);
    }
}

/* ---- lifetime ---- */

static __attribute__((cold)) void note_full_scope(void)
{
    static atomic_flag noted = ATOMIC_FLAG_INIT;
    scope_current->keeps = false;
    scope_current->is_full = true;
    if (!atomic_flag_test_and_set(&noted)) {
        chassis_log_info(chassis_log_module(LOG_MISTAKE_MODULE),
                         "a handler has made 1 MiB of literals and queries: its further ones may "
                         "end with their blocks");
    }
}

/* NULL if the scope keeps nothing, or nothing more. */
static void *alloc_within_bound(size_t len)
{
    struct chassis_arena *arena = scope_get_arena();
    void *room = arena != NULL ? chassis_arena_alloc(arena, len) : NULL;
    if (room == NULL && arena != NULL) {
        note_full_scope();
    }
    return room;
}

/* The copies of one variable are used in turn. That is safe, because a variable has ended when
 * another has its address. */
static void *alloc_in_turn(const void *variable, size_t len, bool is_literal)
{
    struct scope_origin *origin = len != 0 ? scope_get_origin(variable, len) : NULL;
    if (origin == NULL) {
        return NULL;
    }
    origin->is_literal = is_literal;
    return scope_take_copy(origin);
}

static bool is_scope_full(void)
{
    const struct scope *scope = scope_current;
    return scope != NULL && scope->arena.limit != 0 && scope->is_full;
}

/* The arena of a full scope, for the first literals that this code makes there. They last until
 * the answer is sent. */
static struct chassis_arena *get_spare_arena(const void *code)
{
    struct scope_origin *origin = is_scope_full() ? scope_get_origin(code, 0) : NULL;
    return origin != NULL && origin->uses++ < SCOPE_ORIGIN_COPIES ? &scope_current->arena : NULL;
}

/* AddressSanitizer may keep local variables on a stack of its own. */
__attribute__((weak)) void *asan_get_fake_stack(void) __asm__("__asan_get_current_fake_stack");
__attribute__((weak)) void *
asan_find_in_fake_stack(void *stack, const void *address, void **begin,
                        void **end) __asm__("__asan_addr_is_in_fake_stack");

bool chassis_is_local_(void *object)
{
    return dead_stack_below(object).size != 0 ||
           (asan_get_fake_stack != NULL &&
            asan_find_in_fake_stack(asan_get_fake_stack(), object, NULL, NULL) != NULL);
}

void *chassis_outlive_(const void *data, size_t len)
{
    void *copy = alloc_within_bound(len);
    if (copy == NULL) {
        copy = alloc_in_turn(data, len, false);
    }
    return copy != NULL ? memcpy(copy, data, len) : (void *)(uintptr_t)data;
}

__attribute__((noinline)) void *chassis_literal_(ProtobufCMessage *message)
{
    size_t len = message->descriptor->sizeof_message;
    chassis_complete_(message);
    void *copy = alloc_within_bound(len);
    if (copy == NULL) {
        struct chassis_arena *spare = get_spare_arena(__builtin_return_address(0));
        copy = spare != NULL     ? chassis_arena_alloc(spare, len)
               : is_scope_full() ? alloc_in_turn(message, len, true)
                                 : NULL;
    } else if (message_dead_hook != NULL) {
        scope_note_literal(copy);
    }
    return copy != NULL ? memcpy(copy, message, len) : message;
}

TAKES_DEAD_STACK void *chassis_outlive_deeply_(const ProtobufCMessage *message)
{
    struct chassis_arena *arena = scope_get_arena();
    void *copy = arena != NULL ? message_copy(message, DEAD_STACK(), arena) : NULL;
    if (copy != NULL) {
        if (message_dead_hook != NULL) {
            scope_note_literal(copy);
        }
        return copy;
    }
    if (arena != NULL) {
        note_full_scope();
    }
    arena = get_spare_arena(__builtin_return_address(0));
    return arena != NULL ? message_copy(message, DEAD_STACK(), arena) : NULL;
}
