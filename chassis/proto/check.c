#include "proto/check.h"

#include <stdio.h>
#include <string.h>

#include "base/arena_checks.h"
#include "base/utf8.h"
#include "log/mistake.h"
#include "proto/member.h"

enum { DEPTH_MAX = 512 }; /* more than any decoder takes */

/* What is wrong, and where. The path is put together on the way back up. */
struct flaw {
    struct dead_stack dead;
    bool is_outgoing, takes_any_text;
    const char *what;
    char path[256];
};

static const char is_local[] =
    "points to a local variable of a function that has returned: copy it into the answer arena";
static const char has_no_items[] = "has a count, but no items";
static const char has_no_type[] = "was not set up with the __INIT of its type";
static const char is_not_text[] = "is not valid UTF-8";
const char message_dead_text[] = "\xff";
void (*message_dead_hook)(const char *text);

static const char *describe_death(void)
{
    const char *cause = dead_stack_get_cause();
    return cause != NULL ? cause : is_local;
}

void message_log_dead_field(const ProtobufCMessageDescriptor *type,
                            const ProtobufCFieldDescriptor *field)
{
    char name[256], text[400];
    snprintf(name, sizeof name, "%s.%s", type->name, field->name);
    const char *cause = dead_stack_get_cause();
    snprintf(text, sizeof text, "a field %s, so its message is not sent",
             cause != NULL ? cause : "points to a local variable of a function that has returned");
    log_mistake(text, "field", name);
    if (message_dead_hook != NULL) {
        snprintf(text, sizeof text, "field '%s' %s", name, describe_death());
        message_dead_hook(text);
    }
}

int message_refuse_dead_bytes(const char *function, struct chassis_error *err)
{
    char text[400];
    snprintf(text, sizeof text, "the data of %s %s", function, describe_death());
    log_mistake(text, "function", function);
    if (message_dead_hook != NULL) {
        message_dead_hook(text);
    }
    return chassis_error_set(err, CHASSIS_INTERNAL, "%s", text);
}

static bool check_message(const ProtobufCMessage *message, unsigned depth, struct flaw *flaw);

static bool found(struct flaw *flaw, const char *what)
{
    flaw->what = what;
    flaw->path[0] = '\0';
    return false;
}

/* `index` is SIZE_MAX outside of a list. A path that is too long loses its end. */
static __attribute__((cold, noinline)) bool found_in(struct flaw *flaw,
                                                     const ProtobufCMessage *message,
                                                     const ProtobufCFieldDescriptor *field,
                                                     size_t index)
{
    char inner[sizeof flaw->path], place[24] = "";
    if (flaw->what == is_local && flaw->path[0] == '\0') {
        message_log_dead_field(message->descriptor, field);
    }
    memcpy(inner, flaw->path, sizeof inner);
    if (index != SIZE_MAX) {
        snprintf(place, sizeof place, "[%zu]", index);
    }
    snprintf(flaw->path, sizeof flaw->path, "%.60s%s%s%.168s", field->name, place,
             inner[0] != '\0' ? "." : "", inner);
    return false;
}

/* `member` points to a string, bytes or message of the struct. NULL means unset unless `needed`. */
static inline bool check_value(ProtobufCType type, const void *member, bool needed, unsigned depth,
                               struct flaw *flaw)
{
    if (type == PROTOBUF_C_TYPE_BYTES) {
        const ProtobufCBinaryData *bytes = member;
        return bytes->len == 0 ||
               ((bytes->data != NULL || found(flaw, "has a length, but no data")) &&
                (!dead_stack_has(flaw->dead, bytes->data) || found(flaw, is_local)));
    }
    const void *value = *(const void *const *)member;
    if (value == NULL) {
        return !needed || found(flaw, "is NULL");
    }
    if (dead_stack_has(flaw->dead, value)) {
        return found(flaw, is_local);
    }
    if (type == PROTOBUF_C_TYPE_MESSAGE) {
        return dead_stack_has(flaw->dead, ((const ProtobufCMessage *)value)->descriptor)
                   ? found(flaw, is_local)
                   : check_message(value, depth + 1, flaw);
    }
    return value == protobuf_c_empty_string ||
           (value != message_dead_text &&
            (flaw->takes_any_text || chassis_utf8_valid(chassis_view_str(value)))) ||
           found(flaw, value == message_dead_text ? is_local : is_not_text);
}

static bool has_pointer(ProtobufCType type)
{
    return type == PROTOBUF_C_TYPE_STRING || type == PROTOBUF_C_TYPE_BYTES ||
           type == PROTOBUF_C_TYPE_MESSAGE;
}

/* AddressSanitizer sees no read of this library or of protobuf-c, but it does see this call. */
static __attribute__((cold, noinline)) void show_list_to_sanitizer(const void *items)
{
    const void *volatile end = memchr(items, 0, sizeof(uint32_t));
    (void)end;
}

static inline __attribute__((always_inline)) bool check_field(const ProtobufCMessage *message,
                                                              const ProtobufCFieldDescriptor *field,
                                                              unsigned depth, struct flaw *flaw)
{
    const void *member = (const char *)message + field->offset;
    const void *quantifier = (const char *)message + field->quantifier_offset;
    bool bytes = field->type == PROTOBUF_C_TYPE_BYTES;
    bool points = has_pointer(field->type);
    if (field->label != PROTOBUF_C_LABEL_REPEATED) {
        bool oneof = (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
        bool unset = oneof ? *(const uint32_t *)quantifier != field->id
                           : bytes && field->label == PROTOBUF_C_LABEL_OPTIONAL &&
                                 !*(const protobuf_c_boolean *)quantifier;
        return unset || check_value(field->type, member, false, depth, flaw) ||
               found_in(flaw, message, field, SIZE_MAX);
    }
    size_t n = *(const size_t *)quantifier;
    const char *items = *(const void *const *)member;
    if (n != 0 && (items == NULL || dead_stack_has(flaw->dead, items))) {
        found(flaw, items == NULL ? has_no_items : is_local);
        return found_in(flaw, message, field, SIZE_MAX);
    }
    if (n != 0 && arena_has_sanitizer()) {
        show_list_to_sanitizer(items);
    }
    size_t size = bytes ? sizeof(ProtobufCBinaryData) : sizeof(void *);
    for (size_t i = 0; points && i < n; i++) {
        if (!check_value(field->type, items + i * size, true, depth, flaw)) {
            return found_in(flaw, message, field, i);
        }
    }
    return true;
}

static bool check_message(const ProtobufCMessage *message, unsigned depth, struct flaw *flaw)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    if (type == NULL) {
        return found(flaw, has_no_type);
    }
    if (depth > DEPTH_MAX) {
        return found(flaw, "is nested without end");
    }
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        if (field->quantifier_offset != 0 && flaw->is_outgoing &&
            member_may_be_dropped(message, field)) {
            message_warn_if_dropped(message, field);
        }
        bool is_number = !has_pointer(field->type) && field->label != PROTOBUF_C_LABEL_REPEATED;
        if (!is_number && !check_field(message, field, depth, flaw)) {
            return false;
        }
    }
    return true;
}

static int check_whole(const ProtobufCMessage *message, struct flaw *flaw, int other_code,
                       struct chassis_error *err)
{
    if (message == NULL) {
        found(flaw, "is NULL");
    } else if (dead_stack_has(flaw->dead, message)) {
        found(flaw, is_local);
    } else if (check_message(message, 1, flaw)) {
        return 0;
    }
    int code = flaw->what == is_local      ? CHASSIS_INTERNAL
               : flaw->what == is_not_text ? CHASSIS_MALFORMED
                                           : other_code;
    /* A copy has no items in the place of dead ones, and no type in that of a dead message. */
    bool may_be_copy = flaw->what == has_no_items || flaw->what == has_no_type;
    if (flaw->what == is_local || (may_be_copy && dead_stack_get_cause() != NULL)) {
        flaw->what = describe_death();
    }
    return flaw->path[0] != '\0'
               ? chassis_error_set(err, code, "field '%s' %s", flaw->path, flaw->what)
               : chassis_error_set(err, code, "the message %s", flaw->what);
}

int chassis_message_check(const ProtobufCMessage *message, struct chassis_error *err)
{
    struct flaw flaw; /* without an initialiser, which would fill its path */
    flaw.dead = (struct dead_stack){0};
    flaw.is_outgoing = flaw.takes_any_text = false;
    return check_whole(message, &flaw, CHASSIS_MALFORMED, err);
}

int message_check_live(const ProtobufCMessage *message, struct dead_stack dead, int other_code,
                       struct chassis_error *err)
{
    struct flaw flaw;
    flaw.dead = dead;
    flaw.is_outgoing = true;
    flaw.takes_any_text = false;
    return check_whole(message, &flaw, other_code, err);
}

int message_check_not_dead(const ProtobufCMessage *message, struct dead_stack dead,
                           struct chassis_error *err)
{
    struct flaw flaw;
    flaw.dead = dead;
    flaw.is_outgoing = false;
    flaw.takes_any_text = true;
    return check_whole(message, &flaw, CHASSIS_MALFORMED, err) == CHASSIS_INTERNAL
               ? CHASSIS_INTERNAL
               : 0;
}
