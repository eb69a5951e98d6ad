/* Messages as JSON Schema 2020-12, in the form that the chassis prints them in. */
#include "contract.h"

#include "base/array.h"
#include "base/json_text.h"
#include "base/view.h"
#include "proto/openapi.h"
#include "proto/schema.h"

#define INTEGER(format) "\"type\":\"integer\",\"format\":\"" format "\""
#define WIDE(format)    "\"type\":\"string\",\"format\":\"" format "\""
static const char *const scalars[] = {
    [FIELD_TYPE(DOUBLE)] = "\"type\":\"number\",\"format\":\"double\"",
    [FIELD_TYPE(FLOAT)] = "\"type\":\"number\",\"format\":\"float\"",
    [FIELD_TYPE(INT32)] = INTEGER("int32"),
    [FIELD_TYPE(SINT32)] = INTEGER("int32"),
    [FIELD_TYPE(SFIXED32)] = INTEGER("int32"),
    [FIELD_TYPE(UINT32)] = INTEGER("uint32"),
    [FIELD_TYPE(FIXED32)] = INTEGER("uint32"),
    [FIELD_TYPE(INT64)] = WIDE("int64"),
    [FIELD_TYPE(SINT64)] = WIDE("int64"),
    [FIELD_TYPE(SFIXED64)] = WIDE("int64"),
    [FIELD_TYPE(UINT64)] = WIDE("uint64"),
    [FIELD_TYPE(FIXED64)] = WIDE("uint64"),
    [FIELD_TYPE(BOOL)] = "\"type\":\"boolean\"",
    [FIELD_TYPE(STRING)] = "\"type\":\"string\"",
    [FIELD_TYPE(BYTES)] = "\"type\":\"string\",\"contentEncoding\":\"base64\"",
};

/* Types with a JSON form of their own. */
static const struct {
    const char *name, *members;
} forms[] = {
    {"Timestamp", "\"type\":\"string\",\"format\":\"date-time\""},
    {"Duration", "\"type\":\"string\",\"pattern\":\"^-?[0-9]+(\\\\.[0-9]{1,9})?s$\""},
    {"FieldMask", "\"type\":\"string\",\"format\":\"field-mask\""},
    {"Any", "\"type\":\"object\",\"properties\":{\"@type\":{\"type\":\"string\"}}"},
    {"Struct", "\"type\":\"object\""},
    {"Empty", "\"type\":\"object\""},
    {"ListValue", "\"type\":\"array\",\"items\":{}"},
    {"Value", ""},
    {"NullValue", "\"type\":\"null\""},
};

/* A Schema Object that is being written. */
struct object {
    struct chassis_buf members;
    struct chassis_buf keys;  /* of the rules' keywords, each between spaces */
    struct chassis_buf notes; /* rules that no keyword states */
};

static void member(const char *key, const char *json, struct chassis_buf *out)
{
    text_print_key(chassis_view_str(key), out);
    chassis_buf_append_str(out, json);
}

void schema_text(const char *key, const char *text, struct chassis_buf *out)
{
    if (text[0] != '\0') {
        text_print_key(chassis_view_str(key), out);
        text_print_string(chassis_view_str(text), out);
    }
}

const char *schema_name_of(struct codegen *g, const field_proto *field)
{
    struct chassis_buf name = {0};
    if (codegen_has_json_name(field)) {
        return field->json_name;
    }
    schema_json_name(&(ProtobufCFieldDescriptor){.name = field->name}, &name);
    return (const char *)chassis_arena_take(&g->arena, &name).data;
}

enum binding_extent schema_bound(struct codegen *g, struct bound bound, const field_proto *field)
{
    enum binding_extent extent = NOT_BOUND;
    for (unsigned i = 0; bound.path != NULL && i < bound.path->n_variables; i++) {
        struct chassis_view variable = bound.path->variables[i].field;
        struct chassis_view name =
            chassis_view_str(chassis_arena_printf(&g->arena, "%s%s", bound.prefix, field->name));
        if (chassis_view_eq(variable, name)) {
            return BOUND;
        }
        if (chassis_view_starts_with(variable, name) && variable.data[name.len] == '.') {
            extent = PARTLY_BOUND;
        }
    }
    return extent;
}

/* ---- rules ---- */

/* False if the schema has this keyword already. */
static bool keyword(struct codegen *g, struct object *o, const char *key, const char *json)
{
    const char *mark = chassis_arena_printf(&g->arena, " %s ", key);
    if (o->keys.len != 0 && strstr((const char *)o->keys.data, mark) != NULL) {
        return false;
    }
    chassis_buf_append_str(&o->keys, mark);
    member(key, json, &o->members);
    return true;
}

static const char *pattern_of(struct codegen *g, const struct chassis_rule *rule)
{
    struct chassis_buf pattern = {0}, json = {0};
    chassis_buf_append_str(&pattern, rule->kind == CHASSIS_RULE_PREFIX ? "^" : "");
    for (size_t i = 0; i < rule->operands->bits; i++) {
        char c = rule->operands->text[i];
        chassis_buf_append_str(&pattern,
                               c != 0 && strchr("^$\\.*+?()[]{}|", c) != NULL ? "\\" : "");
        chassis_buf_append_byte(&pattern, (uint8_t)c);
    }
    chassis_buf_append_str(&pattern, rule->kind == CHASSIS_RULE_SUFFIX ? "$" : "");
    text_print_string(chassis_buf_view(&pattern), &json);
    chassis_buf_fini(&pattern);
    return (const char *)chassis_arena_take(&g->arena, &json).data;
}

/* JSON Schema has the expressions of JavaScript, which lack some forms of RE2. */
static bool is_portable(const char *pattern)
{
    for (const char *p = pattern; *p != '\0'; p += 1 + (p[0] == '\\' && p[1] != '\0')) {
        if ((p[0] == '\\' && p[1] != '\0' &&
             strchr("^$\\.*+?()[]{}|/dDsSwWbBfnrt", p[1]) == NULL) ||
            (p[0] == '(' && p[1] == '?' && p[2] != ':') || (p[0] == '[' && p[1] == ':')) {
            return false;
        }
    }
    return true;
}

static bool state_size(struct codegen *g, struct object *o, const struct rule *rule,
                       const char *unit)
{
    const char *min = chassis_arena_printf(&g->arena, "min%s", unit);
    const char *max = chassis_arena_printf(&g->arena, "max%s", unit);
    return (rule->is.kind == CHASSIS_RULE_LTE || keyword(g, o, min, rule->json)) &&
           (rule->is.kind == CHASSIS_RULE_GTE || keyword(g, o, max, rule->json));
}

/* False if no keyword can state the rule. `group` is as in buf.validate, such as "string". */
static bool state_rule(struct codegen *g, struct object *o, const struct rule *rule,
                       const char *group)
{
    static const char *const bounds[] = {[CHASSIS_RULE_GT] = "exclusiveMinimum",
                                         [CHASSIS_RULE_GTE] = "minimum",
                                         [CHASSIS_RULE_LT] = "exclusiveMaximum",
                                         [CHASSIS_RULE_LTE] = "maximum"};
    static const char *const formats[] = {[CHASSIS_RULE_EMAIL] = "\"email\"",
                                          [CHASSIS_RULE_HOSTNAME] = "\"hostname\"",
                                          [CHASSIS_RULE_IPV4] = "\"ipv4\"",
                                          [CHASSIS_RULE_IPV6] = "\"ipv6\"",
                                          [CHASSIS_RULE_UUID] = "\"uuid\""};
    enum chassis_rule_kind kind = rule->is.kind;
    if (rule->is.measure != CHASSIS_MEASURE_VALUE) {
        const char *items = strcmp(group, "map") == 0 ? "Properties" : "Items";
        return rule->is.measure != CHASSIS_MEASURE_BYTES &&
               state_size(g, o, rule, rule->is.measure == CHASSIS_MEASURE_ITEMS ? items : "Length");
    }
    if (kind < ARRAY_LEN(bounds) && bounds[kind] != NULL) {
        return rule->json[0] != '"' && keyword(g, o, bounds[kind], rule->json);
    }
    if (kind < ARRAY_LEN(formats) && formats[kind] != NULL) {
        return keyword(g, o, "format", formats[kind]);
    }
    if (kind == CHASSIS_RULE_IN) {
        return keyword(g, o, "enum", chassis_arena_printf(&g->arena, "[%s]", rule->json));
    }
    if (kind == CHASSIS_RULE_NOT_IN) {
        return keyword(g, o, "not", chassis_arena_printf(&g->arena, "{\"enum\":[%s]}", rule->json));
    }
    if (kind == CHASSIS_RULE_PREFIX || kind == CHASSIS_RULE_SUFFIX ||
        kind == CHASSIS_RULE_CONTAINS) {
        return strcmp(group, "string") == 0 && keyword(g, o, "pattern", pattern_of(g, &rule->is));
    }
    if (kind == CHASSIS_RULE_PATTERN) {
        return strcmp(group, "string") == 0 && is_portable(rule->is.pattern->source) &&
               keyword(g, o, "pattern", rule->json);
    }
    return kind == CHASSIS_RULE_FINITE ||
           (kind == CHASSIS_RULE_UNIQUE && keyword(g, o, "uniqueItems", "true"));
}

static bool state_either(struct codegen *g, struct object *o, const struct rule *rules,
                         const char *group)
{
    struct object first = {0}, second = {0};
    bool stated =
        state_rule(g, &first, &rules[0], group) && state_rule(g, &second, &rules[1], group);
    stated = stated && keyword(g, o, "anyOf",
                               chassis_arena_printf(&g->arena, "[{%s},{%s}]", first.members.data,
                                                    second.members.data));
    chassis_buf_fini(&first.members);
    chassis_buf_fini(&first.keys);
    chassis_buf_fini(&second.members);
    chassis_buf_fini(&second.keys);
    return stated;
}

static void state_rules(struct codegen *g, struct object *o, const struct value_rules *rules,
                        const char *group)
{
    for (size_t i = 0; i < rules->n_rules; i += 1 + rules->rules[i].is.or_next) {
        const struct rule *rule = &rules->rules[i];
        if (!(rule->is.or_next ? state_either : state_rule)(g, o, rule, group)) {
            chassis_buf_printf(&o->notes, "%s%s%s", o->notes.len != 0 ? "; " : "Rules: ",
                               rule->is.measure == CHASSIS_MEASURE_BYTES ? "of bytes, " : "",
                               rule->is.wanted);
        }
    }
    if (rules->examples != NULL) {
        member("examples", chassis_arena_printf(&g->arena, "[%s]", rules->examples), &o->members);
    }
}

/* Whether a value keeps the rules. Enums have only defined values here. */
static bool keeps(const struct value_rules *rules, struct value value)
{
    bool all = true;
    for (size_t i = 0; i < rules->n_rules; i += 1 + rules->rules[i].is.or_next) {
        const struct chassis_rule *rule = &rules->rules[i].is;
        if (rule->kind != CHASSIS_RULE_DEFINED && rule->kind != CHASSIS_RULE_UNIQUE) {
            struct value measured = value_measure(value, rule->measure);
            all = all && (value_keeps(&measured, NULL, rule) ||
                          (rule->or_next && value_keeps(&measured, NULL, &rules->rules[i + 1].is)));
        }
    }
    return all;
}

static size_t index_of(const struct codegen_type *type, const field_proto *field)
{
    size_t i = 0;
    while (type->message->field[i] != field) {
        i++;
    }
    return i;
}

bool schema_is_needed(const struct codegen_type *type, const field_proto *field)
{
    const struct value_rules *rules = &type->fields[index_of(type, field)].field;
    return rules->required ||
           field->label == GOOGLE__PROTOBUF__FIELD_DESCRIPTOR_PROTO__LABEL__LABEL_REQUIRED ||
           (!codegen_has_presence(type, field) && !rules->skip_zero &&
            !keeps(rules, (struct value){.kind = rules->kind}));
}

/* ---- types ---- */

static void write_names(const struct codegen_type *type, const struct value_rules *rules,
                        struct chassis_buf *out)
{
    member("type", "\"string\",\"enum\":[", out);
    for (size_t i = 0; i < type->enumeration->n_value; i++) {
        const Google__Protobuf__EnumValueDescriptorProto *v = type->enumeration->value[i];
        if (keeps(rules, (struct value){VALUE_SIGNED, {.bits = (uint64_t)v->number}}) &&
            (v->number != 0 || !rules->required)) {
            text_print_comma(out);
            chassis_buf_printf(out, "\"%s\"", v->name);
        }
    }
    chassis_buf_append_byte(out, ']');
}

/* Whether the output has null where the field is not set. */
static bool prints_null(const struct schemas *s, const struct codegen_type *type,
                        const field_proto *field)
{
    for (size_t i = 0; field->has_oneof_index && i < type->message->n_field; i++) {
        const field_proto *other = type->message->field[i];
        if (other != field && other->has_oneof_index && other->oneof_index == field->oneof_index) {
            return false;
        }
    }
    return s->view.use == USE_OUTPUT && (s->view.style & CHASSIS_STYLE_NULLS) &&
           codegen_has_presence(type, field) && !schema_is_needed(type, field);
}

static bool is_required(const struct schemas *s, const struct codegen_type *type,
                        const field_proto *field)
{
    bool always_printed = s->view.use == USE_OUTPUT &&
                          (s->view.style & CHASSIS_STYLE_ZERO_VALUES) &&
                          !codegen_has_presence(type, field);
    return always_printed || prints_null(s, type, field) ||
           (s->view.use != USE_PATCH && schema_is_needed(type, field));
}

/* These two surround a schema. In a patch, null clears a field or removes an entry. */
static void begin_nullable(bool nullable, struct chassis_buf *out)
{
    chassis_buf_append_str(out, nullable ? "{\"anyOf\":[" : "");
}

static void end_nullable(bool nullable, struct chassis_buf *out)
{
    chassis_buf_append_str(out, nullable ? ",{\"type\":\"null\"}]}" : "");
}

/* Adds to the schema at the end of `out`. Tools look for these words in the property itself. */
static void add_behavior(struct codegen *g, const field_proto *field, struct chassis_buf *out)
{
    out->len--;
    if (codegen_has_behavior(g, field, BEHAVIOR_OUTPUT_ONLY)) {
        member("readOnly", "true", out);
    } else if (codegen_has_behavior(g, field, BEHAVIOR_INPUT_ONLY)) {
        member("writeOnly", "true", out);
    }
    chassis_buf_append_byte(out, '}');
}

static bool has_numbers(const struct schemas *s, const field_proto *field)
{
    const char *group = codegen_rules_name(s->g, field);
    return (s->view.style & CHASSIS_STYLE_INT64_NUMBERS) && group != NULL &&
           strstr(group, "64") != NULL;
}

static void write_scalar(const struct schemas *s, const field_proto *field, struct chassis_buf *out)
{
    if (!has_numbers(s, field)) {
        chassis_buf_append_str(out, scalars[field->type]);
    } else if (field->type == FIELD_TYPE(UINT64) || field->type == FIELD_TYPE(FIXED64)) {
        chassis_buf_append_str(out, INTEGER("uint64"));
    } else {
        chassis_buf_append_str(out, INTEGER("int64"));
    }
}

static const char *unquoted(struct codegen *g, const char *json)
{
    char *text = chassis_arena_zalloc(&g->arena, strlen(json) + 1);
    for (size_t n = 0; *json != '\0'; json++) {
        if (*json != '"') {
            text[n++] = *json;
        }
    }
    return text;
}

/* The same rules, with their integers as numbers. */
static struct value_rules with_numbers(struct codegen *g, struct value_rules rules)
{
    struct rule *copies = chassis_arena_alloc(&g->arena, (rules.n_rules + 1) * sizeof *copies);
    for (size_t i = 0; i < rules.n_rules; i++) {
        copies[i] = (struct rule){rules.rules[i].is, unquoted(g, rules.rules[i].json)};
    }
    rules.rules = copies;
    rules.examples = rules.examples != NULL ? unquoted(g, rules.examples) : NULL;
    return rules;
}

static void write_properties(struct schemas *s, struct codegen_type *type, struct bound bound,
                             struct chassis_buf *out)
{
    struct chassis_buf needed = {0};
    struct schema_view outer = schema_enter(s, type);
    member("type", "\"object\",\"properties\":{", out);
    for (size_t i = 0; i < type->message->n_field; i++) {
        const field_proto *field = type->message->field[i];
        enum binding_extent extent = schema_bound(s->g, bound, field);
        if (extent == BOUND) {
            continue;
        }
        member(schema_member_name(s, field), "", out);
        bool nullable = s->view.use == USE_PATCH || prints_null(s, type, field);
        begin_nullable(nullable, out);
        schema_of_field(s, type, field, bound, out);
        end_nullable(nullable, out);
        add_behavior(s->g, field, out);
        if (extent == NOT_BOUND && is_required(s, type, field)) {
            text_print_comma(&needed);
            text_print_string(chassis_view_str(schema_member_name(s, field)), &needed);
        }
    }
    chassis_buf_append_byte(out, '}');
    if (needed.len != 0) {
        chassis_buf_printf(out, ",\"required\":[%s]", needed.data);
    }
    chassis_buf_fini(&needed);
    s->view = outer;
}

static bool has_bound_field(struct codegen *g, const struct codegen_type *type, struct bound bound)
{
    for (size_t i = 0; type->message != NULL && i < type->message->n_field; i++) {
        if (schema_bound(g, bound, type->message->field[i]) != NOT_BOUND) {
            return true;
        }
    }
    return false;
}

/* The members that say what a message or enum is: mostly a $ref. */
static void write_type(struct schemas *s, struct codegen_type *type, struct bound bound,
                       struct chassis_buf *out)
{
    static const char package[] = ".google.protobuf.";
    bool known = strncmp(type->name, package, strlen(package)) == 0;
    for (size_t i = 0; known && i < ARRAY_LEN(forms); i++) {
        if (strcmp(type->name + strlen(package), forms[i].name) == 0) {
            chassis_buf_append_str(out, forms[i].members);
            return;
        }
    }
    if (strcmp(type->file->name, "google/protobuf/wrappers.proto") == 0) {
        write_scalar(s, type->message->field[0], out);
    } else if (has_bound_field(s->g, type, bound)) {
        write_properties(s, type, bound, out);
    } else {
        chassis_buf_printf(out, "\"$ref\":\"" OPENAPI_SCHEMAS "%s\"", schema_reference(s, type));
    }
}

static void write_value(struct schemas *s, struct object *o, const field_proto *field,
                        const struct value_rules *rules, struct bound bound)
{
    struct codegen_type *type = codegen_type_of(s->g, field);
    if (type != NULL && type->enumeration != NULL && codegen_has_rules(rules)) {
        write_names(type, rules, &o->members);
        return;
    }
    if (type != NULL) {
        write_type(s, type, bound, &o->members);
    } else {
        write_scalar(s, field, &o->members);
    }
    struct value_rules stated = has_numbers(s, field) ? with_numbers(s->g, *rules) : *rules;
    if (rules->skip_zero && s->view.use == USE_OUTPUT &&
        (s->view.style & CHASSIS_STYLE_ZERO_VALUES)) {
        stated.n_rules = 0; /* a zero is printed, and need not keep them */
    }
    state_rules(s->g, o, &stated, codegen_rules_name(s->g, field));
}

static void finish(struct codegen *g, struct object *o, const char *comment,
                   struct chassis_buf *out)
{
    if (o->notes.len != 0) {
        comment = chassis_arena_printf(&g->arena, "%s%s%s.", comment,
                                       comment[0] != '\0' ? "\n\n" : "", o->notes.data);
    }
    schema_text("description", comment, &o->members);
    chassis_buf_printf(out, "{%.*s}", CHASSIS_VIEW_ARG(o->members));
    chassis_buf_fini(&o->members);
    chassis_buf_fini(&o->keys);
    chassis_buf_fini(&o->notes);
}

static void write_part(struct schemas *s, const char *key, const field_proto *field,
                       const struct value_rules *rules, struct chassis_buf *out)
{
    struct object o = {0};
    struct schema_view outer = s->view;
    if (strcmp(key, "additionalProperties") != 0 && outer.use == USE_PATCH) {
        s->view.use = USE_INPUT; /* a patch replaces a list as a whole */
    }
    write_value(s, &o, field, rules, (struct bound){NULL, ""});
    member(key, "", out);
    begin_nullable(s->view.use == USE_PATCH, out);
    finish(s->g, &o, "", out);
    end_nullable(s->view.use == USE_PATCH, out);
    s->view = outer;
}

void schema_of_field(struct schemas *s, struct codegen_type *type, const field_proto *field,
                     struct bound bound, struct chassis_buf *out)
{
    struct codegen *g = s->g;
    size_t index = index_of(type, field);
    const struct field_rules *rules = &type->fields[index];
    const struct codegen_type *entry = codegen_map_entry(g, field);
    struct object o = {0};
    if (entry != NULL) {
        member("type", "\"object\"", &o.members);
        if (rules->keys.n_rules != 0 && entry->message->field[0]->type == FIELD_TYPE(STRING)) {
            write_part(s, "propertyNames", entry->message->field[0], &rules->keys, &o.members);
        }
        write_part(s, "additionalProperties", entry->message->field[1], &rules->items, &o.members);
        state_rules(g, &o, &rules->field, "map");
    } else if (codegen_is_repeated(field)) {
        member("type", "\"array\"", &o.members);
        write_part(s, "items", field, &rules->items, &o.members);
        state_rules(g, &o, &rules->field, "repeated");
    } else {
        bound.prefix = chassis_arena_printf(&g->arena, "%s%s.", bound.prefix, field->name);
        write_value(s, &o, field, &rules->field, bound);
    }
    if (field->options != NULL && field->options->deprecated) {
        member("deprecated", "true", &o.members);
    }
    const char *place = chassis_arena_printf(&g->arena, "%s2.%zu.", type->place, index);
    finish(g, &o, codegen_comment(g, type->file, place), out);
}

void schema_of_message(struct schemas *s, struct codegen_type *type, struct bound bound,
                       struct chassis_buf *out)
{
    chassis_buf_append_byte(out, '{');
    write_type(s, type, bound, out);
    chassis_buf_append_byte(out, '}');
}

/* "Exactly one of a, b is set." for each oneof that the rules name. */
static void note_oneofs(const struct schemas *s, const struct codegen_type *type,
                        struct chassis_buf *out)
{
    for (size_t i = 0; i < type->n_oneofs; i++) {
        const struct chassis_oneof_rule *o = &type->oneofs[i];
        const char *comma = "";
        chassis_buf_printf(out, "%s%s one of ",
                           i != 0 ? "; " : "Rules: ", o->required ? "exactly" : "at most");
        for (size_t f = 0; f < type->message->n_field; f++) {
            for (size_t k = 0; k < o->n_numbers; k++) {
                if (o->numbers[k] == (uint32_t)type->message->field[f]->number) {
                    chassis_buf_printf(out, "%s%s", comma,
                                       schema_member_name(s, type->message->field[f]));
                    comma = ", ";
                }
            }
        }
        chassis_buf_append_str(out, " is set");
    }
}

void schema_define(struct schemas *s, struct codegen_type *type, struct chassis_buf *out)
{
    struct object o = {0};
    if (type->enumeration != NULL) {
        write_names(type, &(struct value_rules){0}, &o.members);
    } else {
        write_properties(s, type, (struct bound){NULL, ""}, &o.members);
        struct schema_view outer = schema_enter(s, type);
        note_oneofs(s, type, &o.notes);
        s->view = outer;
    }
    finish(s->g, &o, codegen_comment(s->g, type->file, type->place), out);
}
