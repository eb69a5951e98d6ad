#include "proto/validate.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/json_text.h"
#include "base/wire.h"
#include "proto/check.h"
#include "proto/member.h"
#include "proto/schema.h"
#include "proto/value.h"

enum { KEY_BYTES_MAX = 40, PATH_BYTES_MAX = 200, TEXT_BYTES_MAX = 400 };

_Thread_local struct validate_patterns validate_patterns;

struct report {
    const struct validate_scope *scope; /* NULL = everything */
    struct chassis_buf *bad_request;
    struct chassis_buf text;
    unsigned n, n_in_text;
    bool full; /* a violation did not fit */
};

static void check_message(struct report *r, const struct chassis_message_rules *rules,
                          const ProtobufCMessage *message, const struct place *outer);

/* ---- violations ---- */

static size_t whole_characters(const uint8_t *text, size_t len, size_t max)
{
    while (max < len && max != 0 && (text[max] & 0xc0) == 0x80) {
        max--;
    }
    return max < len ? max : len;
}

static void print_place(const struct place *at, struct chassis_buf *out)
{
    static const ProtobufCFieldDescriptor key_field = {.type = PROTOBUF_C_TYPE_INT64};
    if (at->outer != NULL) {
        print_place(at->outer, out);
    }
    chassis_buf_printf(out, "%s%s", out->len != 0 && at->name[0] != '\0' ? "." : "", at->name);
    if (at->index != SIZE_MAX) {
        chassis_buf_printf(out, "[%zu]", at->index);
    } else if (at->key != NULL && at->key->kind == VALUE_TEXT) {
        struct chassis_view key = chassis_view_str(at->key->is.text);
        size_t len = whole_characters(key.data, key.len, KEY_BYTES_MAX);
        chassis_buf_append_byte(out, '[');
        text_print_string(chassis_view(key.data, len), out);
        chassis_buf_append_str(out, len < key.len ? "...]" : "]");
    } else if (at->key != NULL) {
        chassis_buf_append_byte(out, '[');
        value_print(at->key, &key_field, out);
        chassis_buf_append_byte(out, ']');
    }
}

static void add_to_text(struct report *r, struct chassis_view path, const char *description)
{
    bool fits = r->text.len + path.len + strlen(description) <= TEXT_BYTES_MAX;
    if (r->n == 0 || (fits && r->n_in_text == r->n)) {
        chassis_buf_printf(&r->text, "%s%.*s%s%s", r->n != 0 ? "; " : "", CHASSIS_VIEW_ARG(path),
                           path.len != 0 ? ": " : "", description);
        r->n_in_text++;
    }
}

static void violate(struct report *r, const struct place *at, const char *reason,
                    const char *description)
{
    if (r->scope != NULL && !r->scope->has(r->scope, at)) {
        return;
    }
    struct chassis_buf path = {0}, said = {0}, one = {0};
    print_place(at, &path);
    path.len = whole_characters(path.data, path.len, PATH_BYTES_MAX);
    chassis_buf_printf(&said, "%s%s", at->is_key ? "the key " : "", description);
    wire_append_bytes(&one, 1, chassis_buf_view(&path));
    wire_append_bytes(&one, 2, chassis_buf_view(&said));
    wire_append_bytes(&one, 3, chassis_view_str(reason));
    r->full = r->full || r->n == VALIDATE_VIOLATIONS_MAX ||
              (r->n != 0 && r->bad_request->len + one.len > VALIDATE_DETAIL_BYTES_MAX);
    if (!r->full) {
        wire_append_bytes(r->bad_request, 1, chassis_buf_view(&one));
        add_to_text(r, chassis_buf_view(&path), (const char *)said.data);
        r->n++;
    }
    chassis_buf_fini(&path);
    chassis_buf_fini(&said);
    chassis_buf_fini(&one);
}

/* "is 0, at least 1 is needed", "has 3 items, at most 2 are allowed", "must be a UUID" */
static void violate_rule(struct report *r, const struct place *at, const struct chassis_rule *rule,
                         const ProtobufCFieldDescriptor *field, const struct value *measured)
{
    static const char *const units[] = {[CHASSIS_MEASURE_CHARACTERS] = "character",
                                        [CHASSIS_MEASURE_BYTES] = "byte",
                                        [CHASSIS_MEASURE_ITEMS] = "item"};
    struct chassis_buf text = {0};
    if (rule->measure != CHASSIS_MEASURE_VALUE) {
        chassis_buf_printf(&text, "has %llu %s%s, ", (unsigned long long)measured->is.bits,
                           units[rule->measure], measured->is.bits != 1 ? "s" : "");
    } else if (measured->kind != VALUE_TEXT && measured->kind != VALUE_TIME) {
        chassis_buf_append_str(&text, "is ");
        value_print(measured, field, &text);
        chassis_buf_append_str(&text, ", ");
    }
    bool unchecked = rule->kind == CHASSIS_RULE_PATTERN && validate_patterns.gave_up;
    chassis_buf_append_str(&text, unchecked
                                      ? "is too long or complex to be checked against its pattern"
                                      : rule->wanted);
    violate(r, at, rule->reason, (const char *)text.data);
    chassis_buf_fini(&text);
}

/* ---- the walk ---- */

static void check_value(struct report *r, const struct chassis_value_rules *rules,
                        const ProtobufCFieldDescriptor *field, const void *member,
                        const struct place *at)
{
    if (rules->skip_zero && member_is_zero(field, member)) {
        return;
    }
    struct value value = rules->n_rules != 0 ? value_at(field, member) : (struct value){0};
    for (size_t i = 0; i < rules->n_rules; i++) {
        const struct chassis_rule *rule = &rules->rules[i];
        struct value measured = value_measure(value, rule->measure);
        bool kept = value_keeps(&measured, field, rule);
        if (rule->or_next) {
            i++;
            kept = kept || value_keeps(&measured, field, &rules->rules[i]);
        }
        if (!kept) {
            violate_rule(r, at, rule, field, &measured);
        }
    }
    if (rules->message != NULL) {
        check_message(r, rules->message, *(const ProtobufCMessage *const *)member, at);
    }
}

static struct value key_of(const void *item)
{
    const ProtobufCMessage *entry = *(const ProtobufCMessage *const *)item;
    const ProtobufCFieldDescriptor *key = &entry->descriptor->fields[0];
    return value_at(key, at_offset(entry, key->offset));
}

/* Of the items of a list, or the keys of a map. */
static size_t count_distinct(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                             bool map)
{
    size_t n = member_count(message, field);
    if (n < 2) {
        return n;
    }
    struct value *values = chassis_base_alloc(n * sizeof *values);
    for (size_t i = 0; i < n; i++) {
        const void *item = member_item(message, field, i);
        values[i] = map ? key_of(item) : value_at(field, item);
    }
    n = value_count_distinct(values, n);
    free(values);
    return n;
}

/* A handler sees every entry, also one whose key comes again. So each is checked. */
static void check_entry(struct report *r, const struct chassis_field_rules *rules, const void *item,
                        struct place at)
{
    const ProtobufCMessage *entry = *(const ProtobufCMessage *const *)item;
    const ProtobufCFieldDescriptor *fields = entry->descriptor->fields;
    const void *member = at_offset(entry, fields[1].offset);
    ProtobufCMessage *empty = NULL;
    struct value key = key_of(item);
    at.key = &key;
    at.is_key = true;
    check_value(r, &rules->keys, &fields[0], at_offset(entry, fields[0].offset), &at);
    at.is_key = false;
    if (fields[1].type == PROTOBUF_C_TYPE_MESSAGE && !member_is_set(entry, &fields[1])) {
        const ProtobufCMessageDescriptor *type = fields[1].descriptor;
        empty = chassis_base_alloc(type->sizeof_message);
        protobuf_c_message_init(type, empty);
        member = &empty;
    }
    check_value(r, &rules->items, &fields[1], member, &at);
    free(empty);
}

static void check_list(struct report *r, const struct chassis_field_rules *rules,
                       const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                       struct place at)
{
    bool map = schema_map_entry(message->descriptor, field) != NULL;
    size_t n = member_count(message, field);
    size_t size = map && rules->field.n_rules != 0 ? count_distinct(message, field, true) : n;
    struct value measured = {VALUE_UNSIGNED, {.bits = size}};
    for (size_t i = 0; i < rules->field.n_rules; i++) {
        const struct chassis_rule *rule = &rules->field.rules[i];
        if (rule->kind != CHASSIS_RULE_UNIQUE && !value_keeps(&measured, field, rule)) {
            violate_rule(r, &at, rule, field, &measured);
        } else if (rule->kind == CHASSIS_RULE_UNIQUE && count_distinct(message, field, map) != n) {
            violate(r, &at, rule->reason, rule->wanted);
        }
    }
    for (size_t i = 0; i < n && !r->full; i++) {
        if (map) {
            check_entry(r, rules, member_item(message, field, i), at);
        } else {
            at.index = i;
            check_value(r, &rules->items, field, member_item(message, field, i), &at);
        }
    }
}

static const ProtobufCFieldDescriptor *field_of(const ProtobufCMessage *message, uint32_t number)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(message->descriptor, number);
    CHASSIS_ASSERT(field != NULL);
    return field;
}

static void check_field(struct report *r, const struct chassis_field_rules *rules,
                        const ProtobufCMessage *message, const struct place *outer)
{
    const ProtobufCFieldDescriptor *field = field_of(message, rules->number);
    struct place at = {.outer = outer, .name = field->name, .index = SIZE_MAX};
    bool list = field->label == PROTOBUF_C_LABEL_REPEATED, set = member_is_set(message, field);
    if (!set && rules->field.required) {
        violate(r, &at, "REQUIRED", "is required");
    } else if (list && (set || !rules->field.skip_zero)) {
        check_list(r, rules, message, field, at);
    } else if (!list && (set || !schema_has_presence(field))) {
        check_value(r, &rules->field, field, at_offset(message, field->offset), &at);
    }
}

static void check_oneof(struct report *r, const struct chassis_oneof_rule *rule,
                        const ProtobufCMessage *message, const struct place *outer)
{
    size_t n_set = 0;
    for (size_t i = 0; i < rule->n_numbers; i++) {
        n_set += member_is_set(message, field_of(message, rule->numbers[i]));
    }
    if (n_set == 1 || (n_set == 0 && !rule->required)) {
        return;
    }
    struct chassis_buf text = {0};
    chassis_buf_append_str(&text, n_set == 0 ? "one of " : "only one of ");
    for (size_t i = 0; i < rule->n_numbers; i++) {
        chassis_buf_printf(&text, "%s%s", i != 0 ? ", " : "",
                           field_of(message, rule->numbers[i])->name);
    }
    chassis_buf_append_str(&text, n_set == 0 ? " is required" : " may be set");
    violate(r, &(struct place){.outer = outer, .name = rule->name, .index = SIZE_MAX},
            rule->name[0] != '\0' ? "REQUIRED" : "MESSAGE_ONEOF", (const char *)text.data);
    chassis_buf_fini(&text);
}

/* The decoder has limited the depth. */
static void check_message(struct report *r, const struct chassis_message_rules *rules,
                          const ProtobufCMessage *message, const struct place *outer)
{
    for (size_t i = 0; i < rules->n_oneofs; i++) {
        check_oneof(r, &rules->oneofs[i], message, outer);
    }
    for (size_t i = 0; i < rules->n_fields && !r->full; i++) {
        check_field(r, &rules->fields[i], message, outer);
    }
}

const char *validate_find_unchecked(const struct chassis_message_rules *rules)
{
    return rules->n_oneofs == 1 && rules->oneofs[0].n_numbers == 0 ? rules->oneofs[0].name : NULL;
}

int validate_message(const struct chassis_message_rules *rules, const void *message,
                     const struct validate_scope *scope, struct chassis_buf *bad_request,
                     struct chassis_error *err)
{
    const char *unchecked = validate_find_unchecked(rules);
    if (unchecked != NULL) {
        return chassis_error_set(err, CHASSIS_UNIMPLEMENTED, "%s", unchecked);
    }
    struct report r = {.scope = scope, .bad_request = bad_request};
    validate_patterns.extra_steps = 0;
    check_message(&r, rules, message, NULL);
    if (r.n == 0) {
        return 0;
    }
    if (r.full || r.n != r.n_in_text) {
        chassis_buf_printf(&r.text, "; and %s%u more", r.full ? "at least " : "",
                           r.n - r.n_in_text + r.full);
    }
    r.text.len = whole_characters(r.text.data, r.text.len, CHASSIS_ERROR_TEXT_MAX - 1);
    chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%.*s", CHASSIS_VIEW_ARG(r.text));
    chassis_buf_fini(&r.text);
    return CHASSIS_INVALID_ARGUMENT;
}

int chassis_validate(const struct chassis_message_rules *rules, const void *message,
                     struct chassis_error *err)
{
    struct chassis_buf bad_request = {0};
    int rc = chassis_message_check(message, err);
    rc = rc == 0 ? validate_message(rules, message, NULL, &bad_request, err) : rc;
    chassis_buf_fini(&bad_request);
    return rc;
}
