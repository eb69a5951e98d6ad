/* Reads the options of buf.validate on fields, oneofs and messages. Every part of an option is
 * understood, noted as unchecked, or an error. */
#include "contract.h"

#include "base/view.h"

enum { IGNORE_UNSPECIFIED = 0, IGNORE_IF_ZERO_VALUE = 1, IGNORE_ALWAYS = 3 };

static bool is(const struct option_field *given, const char *name)
{
    return strcmp(given->name, name) == 0;
}

/* -1 if it is not given. */
static int ignore_of(struct option option)
{
    int ignore = -1;
    for (size_t i = 0; i < option.n; i++) {
        ignore = is(&option.fields[i], "ignore") ? (int)option.fields[i].wire.value : ignore;
    }
    return ignore;
}

static bool is_group(const struct option_field *given)
{
    return given->field != NULL && given->field->has_oneof_index;
}

/* What the options of one value are read into. */
struct target {
    const field_proto *field;
    const char *group; /* the rules that fit it; NULL = none */
    struct value_rules *rules;
    struct field_rules *whole; /* of a list or map itself; else NULL */
};

static int read_value(struct codegen *g, struct option option, struct target to,
                      struct chassis_error *err);

static int read_part(struct codegen *g, struct option option, const field_proto *field,
                     struct value_rules *rules, struct chassis_error *err)
{
    int rc = read_value(g, option,
                        (struct target){field, codegen_rules_name(g, field), rules, NULL}, err);
    rules->required = false; /* items, keys and values are always there */
    return rc;
}

static int read_group(struct codegen *g, struct option group, struct target to,
                      struct chassis_error *err)
{
    const struct codegen_type *entry = codegen_map_entry(g, to.field);
    int rc = 0;
    to.rules->rules = chassis_arena_zalloc(&g->arena, (group.n + 1) * sizeof *to.rules->rules);
    for (size_t i = 0, n; rc == 0 && i < group.n; i += n) {
        const struct option_field *given = &group.fields[i];
        n = codegen_option_run(group, i);
        if (to.whole != NULL && (is(given, "items") || is(given, "keys") || is(given, "values"))) {
            bool keys = is(given, "keys");
            rc = read_part(g, codegen_option_within(g, given, n),
                           entry != NULL ? entry->message->field[keys ? 0 : 1] : to.field,
                           keys ? &to.whole->keys : &to.whole->items, err);
        } else if (is(given, "unique") && given->wire.value != 0 &&
                   codegen_unwrap(g, to.field)->type == FIELD_TYPE(MESSAGE)) {
            rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                   "the rule 'repeated.unique' is not for lists of messages");
        } else {
            rc = codegen_add_rule(g, to.group, given, n, to.rules, err);
        }
    }
    codegen_join_bounds(g, to.rules);
    return rc;
}

static int misfit(struct codegen *g, const struct option_field *given, size_t n,
                  const char *fitting, struct chassis_error *err)
{
    struct option group = codegen_option_within(g, given, n);
    if (is(given, "any") || is(given, "field_mask")) {
        codegen_note_unchecked(g, given->name, group.n != 0 ? group.fields[0].name : "*");
        return 0;
    }
    return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                             "the rules '%s' do not fit its type%s%s%s", given->name,
                             fitting != NULL ? ": write '" : "", fitting != NULL ? fitting : "",
                             fitting != NULL ? "'" : "");
}

static int read_value(struct codegen *g, struct option option, struct target to,
                      struct chassis_error *err)
{
    int ignore = ignore_of(option), rc = 0;
    if (ignore == IGNORE_ALWAYS) {
        *to.rules = (struct value_rules){0};
        if (to.whole != NULL) {
            *to.whole = (struct field_rules){0};
        }
        return 0;
    }
    to.rules->skip_zero = ignore == IGNORE_IF_ZERO_VALUE;
    for (size_t i = 0, n; rc == 0 && i < option.n; i += n) {
        const struct option_field *given = &option.fields[i];
        n = codegen_option_run(option, i);
        if (is(given, "required")) {
            to.rules->required = given->wire.value != 0;
        } else if (is_group(given)) {
            rc = to.group != NULL && is(given, to.group)
                     ? read_group(g, codegen_option_within(g, given, n), to, err)
                     : misfit(g, given, n, to.group, err);
        } else if (!is(given, "ignore") || ignore > IGNORE_IF_ZERO_VALUE) {
            codegen_note_unchecked(g, "", given->name);
        }
    }
    return rc;
}

static struct codegen_type *message_of(const struct codegen *g, const field_proto *field)
{
    return field->type == FIELD_TYPE(MESSAGE) ? codegen_type_of(g, field) : NULL;
}

static bool is_in_option_oneof(const struct codegen_type *type, const field_proto *field)
{
    for (const struct chassis_oneof_rule *o = type->oneofs; o < type->oneofs + type->n_oneofs;
         o++) {
        for (size_t i = 0; o->name[0] == '\0' && i < o->n_numbers; i++) {
            if (o->numbers[i] == (uint32_t)field->number) {
                return true;
            }
        }
    }
    return false;
}

static int read_field(struct codegen *g, const struct codegen_type *type, const field_proto *field,
                      struct field_rules *rules, struct chassis_error *err)
{
    struct option option = codegen_option(g, field->options, "buf.validate.field");
    const struct codegen_type *entry = codegen_map_entry(g, field);
    struct target to = {field, codegen_rules_name(g, field), &rules->field, NULL};
    if (codegen_option(g, field->options, "buf.validate.predefined").n != 0) {
        codegen_note_unchecked(g, "predefined", "cel");
    }
    if (codegen_is_repeated(field)) {
        to.group = entry != NULL ? "map" : "repeated";
        to.whole = rules;
        rules->items.message = message_of(g, entry != NULL ? entry->message->field[1] : field);
    } else {
        rules->field.message = message_of(g, field);
    }
    int rc = read_value(g, option, to, err);
    rules->field.skip_zero =
        !codegen_has_presence(type, field) &&
        (rules->field.skip_zero || (ignore_of(option) < 0 && is_in_option_oneof(type, field)));
    return rc;
}

/* ---- oneofs ---- */

static void read_oneof(struct codegen *g, struct codegen_type *type, size_t index)
{
    const Google__Protobuf__DescriptorProto *m = type->message;
    struct option option = codegen_option(g, m->oneof_decl[index]->options, "buf.validate.oneof");
    struct chassis_oneof_rule rule = {.name = m->oneof_decl[index]->name};
    for (size_t i = 0; i < option.n; i++) {
        if (!is(&option.fields[i], "required")) {
            codegen_note_unchecked(g, "oneof", option.fields[i].name);
            continue;
        }
        rule.required = option.fields[i].wire.value != 0;
    }
    uint32_t *numbers = chassis_arena_alloc(&g->arena, m->n_field * sizeof *numbers);
    for (size_t i = 0; i < m->n_field; i++) {
        if (m->field[i]->has_oneof_index && (size_t)m->field[i]->oneof_index == index) {
            numbers[rule.n_numbers++] = (uint32_t)m->field[i]->number;
        }
    }
    rule.numbers = numbers;
    if (rule.required) {
        type->oneofs[type->n_oneofs++] = rule;
    }
}

static int read_option_oneof(struct codegen *g, struct codegen_type *type, struct option option,
                             struct chassis_error *err)
{
    uint32_t *numbers = chassis_arena_alloc(&g->arena, (option.n + 1) * sizeof *numbers);
    struct chassis_oneof_rule rule = {.name = "", .numbers = numbers};
    for (const struct option_field *given = option.fields; given < option.fields + option.n;
         given++) {
        if (is(given, "required")) {
            rule.required = given->wire.value != 0;
            continue;
        }
        if (!is(given, "fields")) {
            codegen_note_unchecked(g, "message.oneof", given->name);
            continue;
        }
        const field_proto *field = codegen_field(type, given->wire.bytes);
        for (size_t i = 0; field != NULL && i < rule.n_numbers; i++) {
            field = numbers[i] != (uint32_t)field->number ? field : NULL;
        }
        if (field == NULL) {
            return chassis_error_set(
                err, CHASSIS_INVALID_ARGUMENT,
                "the rule 'message.oneof' names '%.*s' twice, or it is no field",
                CHASSIS_VIEW_ARG(given->wire.bytes));
        }
        numbers[rule.n_numbers++] = (uint32_t)field->number;
    }
    type->oneofs[type->n_oneofs++] = rule;
    return rule.n_numbers != 0 ? 0
                               : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                                   "the rule 'message.oneof' names no field");
}

static int read_oneofs(struct codegen *g, struct codegen_type *type, struct chassis_error *err)
{
    const Google__Protobuf__DescriptorProto *m = type->message;
    struct option option = codegen_option(g, m->options, "buf.validate.message");
    int rc = 0;
    type->oneofs =
        chassis_arena_zalloc(&g->arena, (option.n + m->n_oneof_decl + 1) * sizeof *type->oneofs);
    for (size_t i = 0; rc == 0 && i < option.n; i++) {
        if (is(&option.fields[i], "oneof")) {
            rc = read_option_oneof(g, type, codegen_option_within(g, &option.fields[i], 1), err);
        } else {
            codegen_note_unchecked(g, "message", option.fields[i].name);
        }
    }
    for (size_t i = 0; rc == 0 && i < m->n_oneof_decl; i++) {
        read_oneof(g, type, i);
    }
    return rc;
}

/* ---- messages ---- */

/* Warns of the unchecked rules that were just read, and marks the type. `field` may be NULL. */
static void report_unchecked(struct codegen *g, struct codegen_type *type, const field_proto *field)
{
    if (g->unchecked == NULL) {
        return;
    }
    const char *where =
        field != NULL ? chassis_arena_printf(&g->arena, "field %s.%s", type->name + 1, field->name)
                      : chassis_arena_printf(&g->arena, "message %s", type->name + 1);
    const char *text =
        chassis_arena_printf(&g->arena, "the chassis does not check %s", g->unchecked);
    codegen_print_warning(g, type->file->name, where, text);
    if (!g->allow_unchecked_rules && type->unchecked == NULL) {
        type->unchecked = chassis_arena_printf(&g->arena, "%s: %s", where, text);
        type->state = RULES_NEEDED;
    }
    g->unchecked = NULL;
}

static int read_type(struct codegen *g, struct codegen_type *type, struct chassis_error *err)
{
    if (type == NULL || type->message == NULL || type->state != RULES_UNREAD) {
        return 0;
    }
    const Google__Protobuf__DescriptorProto *m = type->message;
    type->state = RULES_NONE;
    type->fields = chassis_arena_zalloc(&g->arena, (m->n_field + 1) * sizeof *type->fields);
    if (read_oneofs(g, type, err) != 0) {
        return chassis_error_wrap(err, "message %s", type->name + 1);
    }
    report_unchecked(g, type, NULL);
    for (size_t i = 0; i < m->n_field; i++) {
        if (read_field(g, type, m->field[i], &type->fields[i], err) != 0) {
            return chassis_error_wrap(err, "field %s.%s", type->name + 1, m->field[i]->name);
        }
        report_unchecked(g, type, m->field[i]);
        if (read_type(g, codegen_type_of(g, m->field[i]), err) != 0) {
            return err->code;
        }
    }
    return 0;
}

bool codegen_has_rules(const struct value_rules *rules)
{
    return rules->n_rules != 0 || rules->required ||
           (rules->message != NULL && rules->message->state == RULES_NEEDED);
}

bool codegen_field_has_rules(const struct field_rules *rules)
{
    return codegen_has_rules(&rules->field) || codegen_has_rules(&rules->keys) ||
           codegen_has_rules(&rules->items);
}

/* Takes over an unchecked rule from the message in one of the type's fields. False if none is new. */
static bool inherit_unchecked(struct codegen_type *type)
{
    if (type->state == RULES_UNREAD || type->unchecked != NULL) {
        return false;
    }
    for (size_t i = 0; i < type->message->n_field && type->unchecked == NULL; i++) {
        const struct field_rules *rules = &type->fields[i];
        const struct codegen_type *inner =
            rules->field.message != NULL ? rules->field.message : rules->items.message;
        type->unchecked = inner != NULL ? inner->unchecked : NULL;
    }
    return type->unchecked != NULL;
}

/* Messages may hold each other, so this goes on until nothing changes. */
static void mark_needed(struct codegen *g)
{
    for (bool changed = true; changed;) {
        changed = false;
        for (struct codegen_type *t = g->types; t < g->types + g->n_types; t++) {
            changed = inherit_unchecked(t) || changed;
            for (size_t i = 0; t->state == RULES_NONE && i < t->message->n_field; i++) {
                if (t->n_oneofs != 0 || codegen_field_has_rules(&t->fields[i])) {
                    t->state = RULES_NEEDED;
                    changed = true;
                }
            }
        }
    }
}

int codegen_read_rules(struct codegen *g, const struct codegen_file *file,
                       struct chassis_error *err)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < g->n_types; i++) {
        rc = g->types[i].file == file->proto ? read_type(g, &g->types[i], err) : 0;
    }
    for (size_t i = 0; rc == 0 && i < file->n_services; i++) {
        rc = read_type(g, file->services[i].error, err);
        for (size_t k = 0; rc == 0 && k < file->services[i].n_methods; k++) {
            const struct codegen_method *m = &file->services[i].methods[k];
            rc = read_type(g, codegen_type(g, m->proto->input_type), err);
            rc = rc == 0 ? read_type(g, codegen_type(g, m->proto->output_type), err) : rc;
        }
    }
    if (rc == 0) {
        mark_needed(g);
    }
    return rc;
}
