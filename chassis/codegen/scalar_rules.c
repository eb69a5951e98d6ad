/* The rules of buf.validate for one type, such as string.min_len: which are checked, their operands,
 * and the words for a violation. */
#include "contract.h"

#include <ctype.h>
#include <inttypes.h>

#include "base/array.h"
#include "base/json_text.h"
#include "base/view.h"
#include "proto/pattern.h"

enum { WANTED_BYTES_MAX = 120 }; /* of the operands in a violation's words */

#define ROW(group, name, kind, measure, before, after)                                             \
    {                                                                                              \
        group, name, CHASSIS_RULE_##kind, CHASSIS_MEASURE_##measure, before, after                 \
    }
/* `before` and `after` surround the operands. A rule without `after` is a switch. */
static const struct row {
    const char *group, *name; /* group NULL = of every group that has this name */
    enum chassis_rule_kind kind;
    enum chassis_rule_measure measure;
    const char *before, *after;
} rows[] = {
    ROW(NULL, "const", IN, VALUE, "", " is needed"),
    ROW(NULL, "in", IN, VALUE, "one of ", " is needed"),
    ROW(NULL, "not_in", NOT_IN, VALUE, "none of ", " is allowed"),
    ROW(NULL, "gt", GT, VALUE, "more than ", " is needed"),
    ROW(NULL, "gte", GTE, VALUE, "at least ", " is needed"),
    ROW(NULL, "lt", LT, VALUE, "less than ", " is needed"),
    ROW(NULL, "lte", LTE, VALUE, "at most ", " is allowed"),
    ROW(NULL, "finite", FINITE, VALUE, "a finite number is needed", NULL),
    ROW(NULL, "prefix", PREFIX, VALUE, "must begin with ", ""),
    ROW(NULL, "suffix", SUFFIX, VALUE, "must end with ", ""),
    ROW(NULL, "contains", CONTAINS, VALUE, "must contain ", ""),
    ROW(NULL, "pattern", PATTERN, VALUE, "must match ", ""),
    ROW("enum", "defined_only", DEFINED, VALUE, "a defined value is needed", NULL),
    ROW("string", "not_contains", NOT_CONTAINS, VALUE, "must not contain ", ""),
    ROW("string", "len", IN, CHARACTERS, "exactly ", " is needed"),
    ROW("string", "min_len", GTE, CHARACTERS, "at least ", " is needed"),
    ROW("string", "max_len", LTE, CHARACTERS, "at most ", " is allowed"),
    ROW("string", "len_bytes", IN, BYTES, "exactly ", " is needed"),
    ROW("string", "min_bytes", GTE, BYTES, "at least ", " is needed"),
    ROW("string", "max_bytes", LTE, BYTES, "at most ", " is allowed"),
    ROW("string", "email", EMAIL, VALUE, "must be an e-mail address", NULL),
    ROW("string", "hostname", HOSTNAME, VALUE, "must be a host name", NULL),
    ROW("string", "ip", IP, VALUE, "must be an IP address", NULL),
    ROW("string", "ipv4", IPV4, VALUE, "must be an IPv4 address", NULL),
    ROW("string", "ipv6", IPV6, VALUE, "must be an IPv6 address", NULL),
    ROW("string", "address", ADDRESS, VALUE, "must be a host name or an IP address", NULL),
    ROW("string", "uuid", UUID, VALUE, "must be a UUID", NULL),
    ROW("string", "tuuid", TUUID, VALUE, "must be a UUID without hyphens", NULL),
    ROW("bytes", "len", IN, BYTES, "exactly ", " is needed"),
    ROW("bytes", "min_len", GTE, BYTES, "at least ", " is needed"),
    ROW("bytes", "max_len", LTE, BYTES, "at most ", " is allowed"),
    ROW("repeated", "min_items", GTE, ITEMS, "at least ", " is needed"),
    ROW("repeated", "max_items", LTE, ITEMS, "at most ", " is allowed"),
    ROW("repeated", "unique", UNIQUE, VALUE, "must not hold an item twice", NULL),
    ROW("map", "min_pairs", GTE, ITEMS, "at least ", " is needed"),
    ROW("map", "max_pairs", LTE, ITEMS, "at most ", " is allowed"),
};

static const struct {
    const char *group;
    enum value_kind kind;
} scalars[] = {
    [FIELD_TYPE(DOUBLE)] = {"double", VALUE_REAL},
    [FIELD_TYPE(FLOAT)] = {"float", VALUE_REAL},
    [FIELD_TYPE(INT64)] = {"int64", VALUE_SIGNED},
    [FIELD_TYPE(UINT64)] = {"uint64", VALUE_UNSIGNED},
    [FIELD_TYPE(INT32)] = {"int32", VALUE_SIGNED},
    [FIELD_TYPE(FIXED64)] = {"fixed64", VALUE_UNSIGNED},
    [FIELD_TYPE(FIXED32)] = {"fixed32", VALUE_UNSIGNED},
    [FIELD_TYPE(BOOL)] = {"bool", VALUE_BOOL},
    [FIELD_TYPE(STRING)] = {"string", VALUE_TEXT},
    [FIELD_TYPE(MESSAGE)] = {NULL, VALUE_TIME},
    [FIELD_TYPE(BYTES)] = {"bytes", VALUE_TEXT},
    [FIELD_TYPE(UINT32)] = {"uint32", VALUE_UNSIGNED},
    [FIELD_TYPE(ENUM)] = {"enum", VALUE_SIGNED},
    [FIELD_TYPE(SFIXED32)] = {"sfixed32", VALUE_SIGNED},
    [FIELD_TYPE(SFIXED64)] = {"sfixed64", VALUE_SIGNED},
    [FIELD_TYPE(SINT32)] = {"sint32", VALUE_SIGNED},
    [FIELD_TYPE(SINT64)] = {"sint64", VALUE_SIGNED},
};

const char *codegen_rules_name(const struct codegen *g, const field_proto *field)
{
    field = codegen_unwrap(g, field);
    if (field->type != FIELD_TYPE(MESSAGE)) {
        return scalars[field->type].group;
    }
    return strcmp(field->type_name, ".google.protobuf.Duration") == 0    ? "duration"
           : strcmp(field->type_name, ".google.protobuf.Timestamp") == 0 ? "timestamp"
                                                                         : NULL;
}

void codegen_note_unchecked(struct codegen *g, const char *group, const char *name)
{
    const char *rule = chassis_arena_printf(&g->arena, "the rule '%s%s%s'", group,
                                            group[0] != '\0' ? "." : "", name);
    if (g->unchecked == NULL) {
        g->unchecked = rule;
    } else if (strstr(g->unchecked, rule) == NULL) {
        g->unchecked = chassis_arena_printf(&g->arena, "%s or %s", g->unchecked, rule);
    }
}

/* ---- operands; each function also appends the JSON ---- */

static struct chassis_rule_value time_of(const struct option_field *given, struct chassis_buf *json)
{
    int64_t parts[3] = {0};
    struct chassis_reader reader = chassis_reader(given->wire.bytes);
    for (struct wire_field wire; wire_read(&reader, &wire) && wire.number <= 2;) {
        parts[wire.number] = (int64_t)wire.value;
    }
    bool duration = strcmp(given->field->type_name, ".google.protobuf.Duration") == 0;
    if (!(duration ? text_print_duration : text_print_timestamp)(parts[1], parts[2], json)) {
        chassis_buf_printf(json, "\"%" PRId64 "s\"", parts[1]);
    }
    int64_t carry = parts[2] / 1000000000 - (parts[2] % 1000000000 < 0); /* as in proto/value.c */
    return (struct chassis_rule_value){(uint64_t)parts[1] + (uint64_t)carry,
                                       (int32_t)(parts[2] - carry * 1000000000), NULL};
}

static struct chassis_rule_value real_of(const struct option_field *given, struct chassis_buf *json)
{
    struct chassis_rule_value value = {.bits = given->wire.value};
    double real;
    if (given->field->type == FIELD_TYPE(FLOAT)) {
        uint32_t bits = (uint32_t)value.bits;
        float small;
        memcpy(&small, &bits, sizeof small);
        text_print_float(small, json);
        real = (double)small;
        memcpy(&value.bits, &real, sizeof real);
    } else {
        memcpy(&real, &value.bits, sizeof real);
        text_print_double(real, json);
    }
    return value;
}

static struct chassis_rule_value operand_of(const struct option_field *given, bool quote_wide,
                                            struct chassis_buf *json)
{
    Google__Protobuf__FieldDescriptorProto__Type type = given->field->type;
    struct chassis_view bytes = given->wire.bytes;
    uint64_t bits = given->wire.value;
    enum value_kind kind = scalars[type].kind;
    if (kind == VALUE_TIME || kind == VALUE_REAL) {
        return kind == VALUE_TIME ? time_of(given, json) : real_of(given, json);
    }
    if (kind == VALUE_TEXT) {
        (type == FIELD_TYPE(STRING) ? text_print_string : text_print_base64)(bytes, json);
        return (struct chassis_rule_value){bytes.len, 0, (const char *)bytes.data};
    }
    if (type == FIELD_TYPE(SINT32) || type == FIELD_TYPE(SINT64)) {
        bits = (uint64_t)wire_zigzag_decode(bits);
    } else if (type == FIELD_TYPE(SFIXED32)) {
        bits = (uint64_t)(int32_t)bits;
    }
    const char *quote = quote_wide && strstr(scalars[type].group, "64") != NULL ? "\"" : "";
    chassis_buf_append_str(json, quote);
    value_print(&(struct value){kind, {.bits = bits}}, NULL, json);
    chassis_buf_append_str(json, quote);
    return (struct chassis_rule_value){.bits = bits};
}

static const char *json_of(struct codegen *g, const struct option_field *given, size_t n,
                           bool quote_wide, struct chassis_rule_value *ret_operands)
{
    struct chassis_buf json = {0};
    for (size_t i = 0; i < n; i++) {
        chassis_buf_append_str(&json, i != 0 ? "," : "");
        ret_operands[i] = operand_of(&given[i], quote_wide, &json);
    }
    return (const char *)chassis_arena_take(&g->arena, &json).data;
}

/* ---- rules ---- */

static const char *wanted_of(struct codegen *g, const struct row *row,
                             const struct option_field *given, size_t n)
{
    struct chassis_buf text = {0};
    chassis_buf_append_str(&text, row->before);
    for (size_t i = 0; i < n; i++) {
        size_t before = text.len;
        chassis_buf_append_str(&text, i != 0 ? ", " : "");
        if (row->kind == CHASSIS_RULE_PATTERN) { /* escaped, it would be another expression */
            chassis_buf_printf(&text, "\"%.*s\"", CHASSIS_VIEW_ARG(given[i].wire.bytes));
        } else {
            operand_of(&given[i], false, &text);
        }
        if (text.len > WANTED_BYTES_MAX) {
            text.len = before;
            chassis_buf_append_str(&text, i != 0 ? ", ..." : "the text in the contract");
            break;
        }
    }
    bool plural = row->measure != CHASSIS_MEASURE_VALUE && given->wire.value != 1;
    chassis_buf_printf(&text, "%s%s", plural ? " are" : "", row->after + (plural ? 3 : 0));
    return (const char *)chassis_arena_take(&g->arena, &text).data;
}

static const struct row *row_of(const char *group, const struct option_field *given)
{
    for (size_t i = 0; given->field != NULL && i < ARRAY_LEN(rows); i++) {
        if (strcmp(rows[i].name, given->name) == 0 &&
            (rows[i].group == NULL || strcmp(rows[i].group, group) == 0)) {
            return &rows[i];
        }
    }
    return NULL;
}

static int add_pattern(struct codegen *g, const char *group, struct chassis_view source,
                       struct chassis_rule *rule, struct chassis_error *err)
{
    rule->pattern = chassis_arena_zalloc(&g->arena, sizeof *rule->pattern);
    rule->pattern->matches = pattern_matches_once;
    rule->pattern->source = chassis_arena_text(&g->arena, source);
    if (strlen(rule->pattern->source) != source.len) {
        chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "write a NUL as \\x00");
    } else if (pattern_check(rule->pattern->source, err) == 0) {
        return 0;
    }
    return chassis_error_wrap(err, "the rule '%s.pattern' has no regular expression", group);
}

int codegen_add_rule(struct codegen *g, const char *group, const struct option_field *given,
                     size_t n, struct value_rules *to, struct chassis_error *err)
{
    struct chassis_rule_value *operands = chassis_arena_zalloc(&g->arena, n * sizeof *operands);
    if (strcmp(given->name, "example") == 0) {
        to->examples = strcmp(group, "enum") != 0 ? json_of(g, given, n, true, operands) : NULL;
        return 0;
    }
    const struct row *row = row_of(group, given);
    if (row == NULL) {
        codegen_note_unchecked(g, group, given->name);
        return 0;
    }
    if (row->after == NULL && given->wire.value == 0) {
        return 0; /* switched off */
    }
    char *reason = chassis_arena_printf(&g->arena, "%s_%s", group, given->name);
    for (char *p = reason; *p != '\0'; p++) {
        *p = (char)toupper((unsigned char)*p);
    }
    struct rule rule = {
        {.kind = row->kind, .measure = row->measure, .reason = reason, .wanted = row->before}, ""};
    if (row->after != NULL) {
        rule.json = json_of(g, given, n, row->measure == CHASSIS_MEASURE_VALUE, operands);
        rule.is.operands = operands;
        rule.is.n_operands = n;
        rule.is.wanted = wanted_of(g, row, given, n);
    }
    if (row->after != NULL && row->measure == CHASSIS_MEASURE_VALUE) {
        to->kind = scalars[given->field->type].kind;
    }
    if (row->kind == CHASSIS_RULE_PATTERN &&
        add_pattern(g, group, given->wire.bytes, &rule.is, err) != 0) {
        return err->code;
    }
    to->rules[to->n_rules++] = rule;
    return 0;
}

/* The upper bound comes first, as its number is lower. */
void codegen_join_bounds(struct codegen *g, struct value_rules *rules)
{
    for (size_t i = 1; i < rules->n_rules; i++) {
        struct chassis_rule *upper = &rules->rules[i - 1].is, *lower = &rules->rules[i].is;
        if (upper->measure == CHASSIS_MEASURE_VALUE &&
            (upper->kind == CHASSIS_RULE_LT || upper->kind == CHASSIS_RULE_LTE) &&
            (lower->kind == CHASSIS_RULE_GT || lower->kind == CHASSIS_RULE_GTE) &&
            value_compare(rules->kind, upper->operands, lower->operands) == -1) {
            upper->or_next = true;
            upper->wanted = chassis_arena_printf(
                &g->arena, "%.*s or %s", (int)(strstr(upper->wanted, " is ") - upper->wanted),
                upper->wanted, lower->wanted);
            upper->reason = chassis_arena_printf(&g->arena, "%s%s_EXCLUSIVE", lower->reason,
                                                 strrchr(upper->reason, '_'));
        }
    }
}
