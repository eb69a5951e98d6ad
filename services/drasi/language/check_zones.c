/* Which time zones a query names, and whether they exist. */
#include "drasi/language/check.h"
#include "drasi/language/temporal.h"
#include "zones/zone.h"

/* The zone that a constant gives to a call, or null. */
static struct drs_value zone_of_constant(const struct drs_expr *call, struct drs_value value)
{
    if (value.type != DRS_TEXT) {
        return drs_value_get(value, "timezone");
    }
    return (call->function->flags & FUNCTION_VALIDATES) != 0 ? drs_text(drs_zone_suffix(value.text))
                                                             : value;
}

void drs_check_zones(struct drs_checker *c, const struct drs_expr *call)
{
    struct drs_zone_uses *uses = &c->query->zones;
    if (call->kind != EXPR_CALL || (call->function->flags & FUNCTION_READS_ZONES) == 0 ||
        call->count < strlen(call->function->parameters) ||
        !drs_engine_has(c->p->engine, DRS_ENGINE_CYPHER)) {
        return;
    }
    const struct drs_expr *last = call->operands[call->count - 1], *source = last;
    if (last->kind == EXPR_MAP) {
        source = NULL;
        for (size_t i = 0; i < last->count; i += 2) {
            bool is_zone = chassis_view_is(last->operands[i]->value.text, "timezone");
            source = is_zone ? last->operands[i + 1] : source;
        }
    }
    if (source == NULL || source->kind != EXPR_CONSTANT) {
        uses->any |= source != NULL;
        return;
    }
    struct drs_value zone = source == last ? zone_of_constant(call, last->value) : source->value;
    if (zone.type == DRS_TEXT && drs_zone_is_named(zone.text)) {
        struct drs_zone_use *items = drs_grow(c->p->arena, uses->items, uses->count, sizeof *items);
        items[uses->count++] = (struct drs_zone_use){zone.text, source->text};
        uses->items = items;
        uses->any = true;
    }
}

int drs_query_check_zones(const struct drs_query *query, struct chassis_view table,
                          struct chassis_error *err)
{
    for (size_t i = 0; i < query->zones.count; i++) {
        const struct drs_zone_use *use = &query->zones.items[i];
        struct chassis_zone zone;
        if (!chassis_zone_find(table, use->name, &zone)) {
            struct drs_line_column at =
                drs_line_column(query->text, (size_t)(use->text.data - query->text.data));
            return chassis_error_set(
                err, CHASSIS_INVALID_ARGUMENT, "%u:%u: there is no time zone '%.*s'; %s", at.line,
                at.column, CHASSIS_VIEW_ARG(use->name),
                table.len != 0 ? "write a name such as 'Europe/Rome', or an offset such as '+01:00'"
                               : "install the package tzdata on this node");
        }
    }
    return 0;
}
