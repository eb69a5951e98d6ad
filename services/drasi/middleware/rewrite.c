/* Middleware that changes one element in place: promote, parse_json and relabel. */
#include "drasi/middleware/stage.h"

static bool skips_errors(struct drs_settings *s, struct drs_value settings)
{
    return drs_settings_choice(s, settings, "on_error", "skip, fail") == 0;
}

struct promotion {
    const struct drs_path *path;
    struct chassis_view target;
};

enum { CONFLICT_SKIP, CONFLICT_FAIL };

struct promote {
    struct promotion *items;
    size_t count;
    int on_conflict;
    bool skips_errors;
};

static const void *read_promote(struct drs_settings *s, struct drs_value settings)
{
    drs_settings_allow(s, settings, "mappings, on_conflict, on_error");
    struct drs_list mappings = drs_settings_get(s, settings, "mappings", DRS_LIST, DRS_MUST).list;
    struct promote *p = DRS_NEW(s->arena, struct promote, 1);
    p->items = DRS_NEW(s->arena, struct promotion, mappings.count);
    p->count = mappings.count;
    p->on_conflict = drs_settings_choice(s, settings, "on_conflict", "skip, fail, overwrite");
    p->skips_errors = skips_errors(s, settings);
    for (size_t i = 0; i < mappings.count; i++) {
        drs_settings_allow(s, mappings.items[i], "path, target_name");
        p->items[i].path = drs_settings_path(s, mappings.items[i], "path", DRS_MUST);
        p->items[i].target =
            drs_settings_get(s, mappings.items[i], "target_name", DRS_TEXT, DRS_MUST).text;
    }
    return p;
}

static int promote(const void *stage, struct drs_element *e, struct drs_flow *flow,
                   struct chassis_error *err)
{
    const struct promote *p = stage;
    struct drs_value root = drs_map_value(e->properties);
    for (size_t i = 0; i < p->count && !drs_eval_exhausted(flow->eval); i++) {
        struct chassis_view target = p->items[i].target;
        struct drs_list found = drs_path_select(p->items[i].path, root, flow->eval);
        bool taken = drs_map_get(e->properties, target).type != DRS_NULL;
        if (found.count != 1 && !p->skips_errors) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "the path for '%.*s' selects %zu values, not one",
                                     CHASSIS_VIEW_ARG(target), found.count);
        }
        if (found.count != 1 || (taken && p->on_conflict == CONFLICT_SKIP)) {
            continue;
        }
        if (taken && p->on_conflict == CONFLICT_FAIL) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "it has '%.*s' already",
                                     CHASSIS_VIEW_ARG(target));
        }
        e->properties = drs_flow_set(flow, e->properties, target, found.items[0]);
    }
    return 0;
}

struct parse_json {
    struct chassis_view target, output;
    uint64_t bytes_max, depth_max;
    bool skips_errors;
};

static const void *read_parse_json(struct drs_settings *s, struct drs_value settings)
{
    struct parse_json *p = DRS_NEW(s->arena, struct parse_json, 1);
    drs_settings_allow(
        s, settings,
        "target_property, output_property, on_error, max_json_size, max_nesting_depth");
    p->bytes_max = drs_settings_limit(s, settings, "max_json_size");
    p->depth_max = drs_settings_limit(s, settings, "max_nesting_depth");
    p->target = drs_settings_get(s, settings, "target_property", DRS_TEXT, DRS_MUST).text;
    p->output = drs_settings_get(s, settings, "output_property", DRS_TEXT, DRS_MAY).text;
    p->skips_errors = skips_errors(s, settings);
    return p;
}

static int parse_within(const struct parse_json *p, struct drs_value *value,
                        struct chassis_arena *arena, struct chassis_error *err)
{
    if (value->text.len > p->bytes_max) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "it is longer than max_json_size");
    }
    struct drs_eval uncounted = {.bytes_max = UINT64_MAX};
    int rc = drs_json_parse(value->text, arena, value, err);
    if (rc == 0 && p->depth_max != UINT64_MAX &&
        drs_eval_charge(&uncounted, *value) > p->depth_max) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "it is deeper than max_nesting_depth");
    }
    return rc;
}

static int parse_json(const void *stage, struct drs_element *e, struct drs_flow *flow,
                      struct chassis_error *err)
{
    const struct parse_json *p = stage;
    struct drs_value value = drs_map_get(e->properties, p->target);
    if (value.type != DRS_TEXT) {
        chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s", drs_no_text(value));
    } else if (!drs_eval_spend(flow->eval, 1, (uint64_t)value.text.len * DRS_VALUE_BYTES) ||
               parse_within(p, &value, flow->eval->arena, err) == 0) {
        e->properties =
            drs_flow_set(flow, e->properties, p->output.len != 0 ? p->output : p->target, value);
        return 0;
    }
    return p->skips_errors
               ? 0
               : chassis_error_wrap(err, "property '%.*s'", CHASSIS_VIEW_ARG(p->target));
}

static const void *read_relabel(struct drs_settings *s, struct drs_value settings)
{
    struct drs_value *names = DRS_NEW(s->arena, struct drs_value, 1);
    drs_settings_allow(s, settings, "labelMappings");
    *names = drs_settings_get(s, settings, "labelMappings", DRS_MAP, DRS_MUST);
    for (size_t i = 0; i < names->map.count; i++) {
        drs_settings_get(s, *names, drs_settings_key(*names, i), DRS_TEXT, DRS_MUST);
    }
    return names;
}

static int relabel(const void *stage, struct drs_element *e, struct drs_flow *flow,
                   struct chassis_error *err)
{
    const struct drs_value *names = stage;
    struct drs_names old = e->labels;
    struct chassis_view *labels = DRS_NEW(flow->eval->arena, struct chassis_view, old.count);
    e->labels = (struct drs_names){labels, 0};
    for (size_t i = 0; i < old.count && drs_eval_spend(flow->eval, i, 0); i++) {
        struct drs_value name = drs_map_get(names->map, old.items[i]);
        struct chassis_view label = name.type == DRS_TEXT ? name.text : old.items[i];
        if (!drs_names_has(e->labels, label)) {
            labels[e->labels.count++] = label;
        }
    }
    return 0;
}

const struct drs_stage_kind drs_stage_promote = {read_promote, .rewrite = promote};
const struct drs_stage_kind drs_stage_parse_json = {read_parse_json, .rewrite = parse_json};
const struct drs_stage_kind drs_stage_relabel = {read_relabel, .rewrite = relabel};
