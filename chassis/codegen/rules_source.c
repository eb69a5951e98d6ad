/* The tables of <chassis/contract.h> for rules. Those of imported messages are written again as
 * static ones, because their file may be compiled without this generator. */
#include "contract.h"

#include <inttypes.h>

#include "base/view.h"

#define NAME(name) [CHASSIS_RULE_##name] = #name
static const char *const kinds[] = {
    NAME(IN),      NAME(NOT_IN), NAME(GT),     NAME(GTE),      NAME(LT),           NAME(LTE),
    NAME(PREFIX),  NAME(SUFFIX), NAME(FINITE), NAME(CONTAINS), NAME(NOT_CONTAINS), NAME(DEFINED),
    NAME(UNIQUE),  NAME(EMAIL),  NAME(IP),     NAME(HOSTNAME), NAME(IPV4),         NAME(IPV6),
    NAME(ADDRESS), NAME(UUID),   NAME(TUUID),  NAME(PATTERN),
};
static const char *const measures[] = {
    [CHASSIS_MEASURE_VALUE] = "VALUE",
    [CHASSIS_MEASURE_CHARACTERS] = "CHARACTERS",
    [CHASSIS_MEASURE_BYTES] = "BYTES",
    [CHASSIS_MEASURE_ITEMS] = "ITEMS",
};

const char *codegen_rules_symbol(struct codegen *g, const struct codegen_file *file,
                                 const struct codegen_type *type)
{
    if (type == NULL || type->state != RULES_NEEDED ||
        (type->message->options != NULL && type->message->options->map_entry)) {
        return NULL;
    }
    return chassis_arena_printf(&g->arena, "%s%s__rules", type->file == file->proto ? "" : "local_",
                                codegen_lower_name(g, type->name));
}

static void write_rule(const struct chassis_rule *rule, struct chassis_buf *out)
{
    chassis_buf_printf(out, "\n        {CHASSIS_RULE_%s, CHASSIS_MEASURE_%s, %s,\n         ",
                       kinds[rule->kind], measures[rule->measure],
                       rule->or_next ? "true" : "false");
    chassis_buf_append_str(out,
                           rule->n_operands != 0 ? "(const struct chassis_rule_value[]){" : "NULL");
    for (size_t i = 0; i < rule->n_operands; i++) {
        const struct chassis_rule_value *v = &rule->operands[i];
        chassis_buf_printf(out, "{%" PRIu64 "U, %" PRId32 ", ", v->bits, v->nanos);
        if (v->text != NULL) {
            codegen_literal(chassis_view(v->text, (size_t)v->bits), out);
        }
        chassis_buf_printf(out, "%s}%s", v->text != NULL ? "" : "NULL",
                           i + 1 < rule->n_operands ? ", " : "}");
    }
    chassis_buf_printf(out, ", %zu,\n         \"%s\", ", rule->n_operands, rule->reason);
    codegen_literal(chassis_view_str(rule->wanted), out);
    if (rule->pattern != NULL) {
        chassis_buf_append_str(out,
                               ",\n         &(struct chassis_pattern){chassis_pattern_matches, ");
        codegen_literal(chassis_view_str(rule->pattern->source), out);
    }
    chassis_buf_append_str(out, rule->pattern != NULL ? ", NULL}}," : ", NULL},");
}

static void write_value(struct codegen *g, const struct codegen_file *file, const char *member,
                        const struct value_rules *rules, struct chassis_buf *out)
{
    if (!codegen_has_rules(rules) && !rules->skip_zero) {
        return;
    }
    const char *message = codegen_rules_symbol(g, file, rules->message);
    chassis_buf_printf(out, ",\n     .%s = {%s", member,
                       rules->n_rules != 0 ? "(const struct chassis_rule[]){" : "NULL");
    for (size_t i = 0; i < rules->n_rules; i++) {
        write_rule(&rules->rules[i].is, out);
    }
    chassis_buf_printf(out, "%s, %zu, %s, %s, %s%s}", rules->n_rules != 0 ? "\n     }" : "",
                       rules->n_rules, rules->required ? "true" : "false",
                       rules->skip_zero ? "true" : "false", message != NULL ? "&" : "NULL",
                       message != NULL ? message : "");
}

static void write_oneofs(const struct codegen_type *type, struct chassis_buf *out)
{
    chassis_buf_append_str(out, "    .oneofs = (const struct chassis_oneof_rule[]){\n");
    for (const struct chassis_oneof_rule *o = type->oneofs; o < type->oneofs + type->n_oneofs;
         o++) {
        chassis_buf_printf(out, "    {\"%s\", (const uint32_t[]){", o->name);
        for (size_t i = 0; i < o->n_numbers; i++) {
            chassis_buf_printf(out, "%s%" PRIu32, i != 0 ? ", " : "", o->numbers[i]);
        }
        chassis_buf_printf(out, "}, %zu, %s},\n", o->n_numbers, o->required ? "true" : "false");
    }
    chassis_buf_printf(out, "    },\n    .n_oneofs = %zu,\n", type->n_oneofs);
}

static void write_type(struct codegen *g, const struct codegen_file *file,
                       const struct codegen_type *type, struct chassis_buf *out)
{
    size_t n = 0;
    chassis_buf_printf(out, "\n%sconst struct chassis_message_rules %s = {\n",
                       type->file == file->proto ? "" : "static ",
                       codegen_rules_symbol(g, file, type));
    if (type->unchecked != NULL) { /* see validate_find_unchecked */
        chassis_buf_append_str(out, "    .oneofs = &(const struct chassis_oneof_rule){");
        codegen_literal(chassis_view_str(type->unchecked), out);
        chassis_buf_append_str(out, ", NULL, 0, true},\n    .n_oneofs = 1,\n};\n");
        return;
    }
    for (size_t i = 0; i < type->message->n_field; i++) {
        const struct field_rules *rules = &type->fields[i];
        if (codegen_field_has_rules(rules)) {
            chassis_buf_printf(out, "%s    {.number = %" PRId32 " /* %s */",
                               n++ == 0 ? "    .fields = (const struct chassis_field_rules[]){\n"
                                        : "",
                               type->message->field[i]->number, type->message->field[i]->name);
            write_value(g, file, "field", &rules->field, out);
            write_value(g, file, "keys", &rules->keys, out);
            write_value(g, file, "items", &rules->items, out);
            chassis_buf_append_str(out, "},\n");
        }
    }
    if (n != 0) {
        chassis_buf_printf(out, "    },\n    .n_fields = %zu,\n", n);
    }
    if (type->n_oneofs != 0) {
        write_oneofs(type, out);
    }
    chassis_buf_append_str(out, "};\n");
}

/* Marks the tables that are written, and declares the static ones. */
static void visit(struct codegen *g, const struct codegen_file *file, struct codegen_type *type,
                  struct chassis_buf *out)
{
    const char *symbol = codegen_rules_symbol(g, file, type);
    if (symbol == NULL || type->visited == g->walks) {
        return;
    }
    type->visited = g->walks;
    if (type->file != file->proto) {
        chassis_buf_printf(out, "static const struct chassis_message_rules %s;\n", symbol);
    }
    for (size_t i = 0; type->unchecked == NULL && i < type->message->n_field; i++) {
        visit(g, file, type->fields[i].field.message, out);
        visit(g, file, type->fields[i].items.message, out);
    }
}

void codegen_rules_source(struct codegen *g, const struct codegen_file *file,
                          struct chassis_buf *out)
{
    g->walks++;
    for (struct codegen_type *t = g->types; t < g->types + g->n_types; t++) {
        visit(g, file, t->file == file->proto ? t : NULL, out);
    }
    for (size_t i = 0; i < file->n_services; i++) {
        for (size_t k = 0; k < file->services[i].n_methods; k++) {
            visit(g, file, codegen_type(g, file->services[i].methods[k].proto->input_type), out);
        }
    }
    for (const struct codegen_type *t = g->types; t < g->types + g->n_types; t++) {
        if (t->visited == g->walks) {
            write_type(g, file, t, out);
        }
    }
}
