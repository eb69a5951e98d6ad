#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/utf8.h"
#include "drasi/middleware/stage.h"

enum { ELEMENT_BYTES = 128, ENTRY_BYTES = 2 * DRS_VALUE_BYTES }; /* what they count */

enum { STAGES_MAX = 16 }; /* each can nest values deeper */

struct stage {
    const struct drs_stage_kind *kind;
    struct chassis_view name;
    const void *settings;
};

struct drs_pipeline {
    struct chassis_arena arena;
    struct stage *stages;
    size_t count;
    uint32_t engine;
};

/* They stand beside kind and name, or below `config`. */
static struct drs_value own_settings(struct drs_value spec, struct chassis_arena *arena)
{
    struct drs_entry common[] = {{.key = chassis_view_str("kind")},
                                 {.key = chassis_view_str("name")}};
    struct drs_element whole = {.properties = spec.map}, removal = {.properties = {common, 2}};
    struct drs_value rest = drs_map_value(drs_element_merge(&whole, &removal, arena).properties);
    struct drs_value config = drs_value_get(rest, "config");
    return rest.map.count == 1 && config.type == DRS_MAP ? config : rest;
}

static struct stage read_stage(struct drs_settings *s, struct drs_value spec)
{
    static const struct drs_stage_kind *const kinds[] = {&drs_stage_unwind,  &drs_stage_map,
                                                         &drs_stage_promote, &drs_stage_parse_json,
                                                         &drs_stage_relabel, &drs_stage_decoder};
    struct stage stage = {.name = drs_settings_get(s, spec, "name", DRS_TEXT, DRS_MAY).text};
    drs_settings_get(s, spec, "kind", DRS_TEXT, DRS_MUST);
    int kind =
        drs_settings_choice(s, spec, "kind", "unwind, map, promote, parse_json, relabel, decoder");
    if (kind >= 0) {
        stage.kind = kinds[kind];
        stage.settings = stage.kind->read(s, own_settings(spec, s->arena));
    }
    return stage;
}

static int blame(const struct stage *stage, const struct chassis_error *cause,
                 struct chassis_error *err)
{
    chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "middleware '%.*s': %s",
                      CHASSIS_VIEW_ARG(stage->name), cause->text);
    if (err != NULL) {
        chassis_utf8_show(err->text, sizeof err->text);
    }
    return CHASSIS_INVALID_ARGUMENT;
}

int drs_pipeline_new(struct drs_list stages, struct drs_pipeline **ret_pipeline,
                     struct chassis_error *err)
{
    if (stages.count > STAGES_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "a pipeline has at most %d stages",
                                 STAGES_MAX);
    }
    struct drs_pipeline *pipeline = chassis_base_alloc(sizeof *pipeline);
    struct drs_settings s = {.arena = &pipeline->arena, .engine = DRS_ENGINE_FIRST};
    chassis_arena_init(s.arena, NULL, 0, 0);
    pipeline->stages = DRS_NEW(s.arena, struct stage, stages.count);
    pipeline->count = stages.count;
    for (size_t i = 0; i < stages.count; i++) {
        pipeline->stages[i] = read_stage(&s, drs_value_copy(stages.items[i], s.arena));
        if (s.err.code != 0) {
            int rc = blame(&pipeline->stages[i], &s.err, err);
            drs_pipeline_free(pipeline);
            return rc;
        }
    }
    pipeline->engine = s.engine;
    *ret_pipeline = pipeline;
    return 0;
}

int drs_pipeline_compile(struct chassis_view stages, struct drs_pipeline **ret_pipeline,
                         struct chassis_error *err)
{
    struct chassis_arena arena;
    struct drs_value list;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = drs_json_parse(stages, &arena, &list, NULL) == 0 && list.type == DRS_LIST
                 ? drs_pipeline_new(list.list, ret_pipeline, err)
                 : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "a pipeline must be a list");
    chassis_arena_fini(&arena);
    return rc;
}

bool drs_pipeline_keeps_labels(const struct drs_pipeline *pipeline)
{
    bool keeps = true;
    for (size_t i = 0; i < pipeline->count; i++) {
        const struct drs_stage_kind *kind = pipeline->stages[i].kind;
        keeps = keeps && kind->expand == NULL && kind != &drs_stage_relabel;
    }
    return keeps;
}

uint32_t drs_pipeline_engine(const struct drs_pipeline *pipeline)
{
    return pipeline->engine;
}

void drs_pipeline_free(struct drs_pipeline *pipeline)
{
    if (pipeline != NULL) {
        chassis_arena_fini(&pipeline->arena);
        free(pipeline);
    }
}

void drs_flow_emit(struct drs_flow *flow, struct drs_passage passage)
{
    if (passage.before != NULL || passage.after != NULL) {
        flow->items = drs_grow(flow->eval->arena, flow->items, flow->count, sizeof passage);
        flow->items[flow->count++] = passage;
    }
}

struct drs_element *drs_flow_element(struct drs_flow *flow, struct drs_element element)
{
    drs_eval_spend(flow->eval, 1,
                   ELEMENT_BYTES + element.id.len + element.labels.count * DRS_VALUE_BYTES);
    return memcpy(drs_alloc(flow->eval->arena, 1, sizeof element), &element, sizeof element);
}

const struct drs_element *drs_flow_stored(struct drs_flow *flow, struct chassis_view id)
{
    bool possible = flow->input->find != NULL && id.len <= DRS_ID_BYTES_MAX;
    const struct drs_element *stored = possible ? flow->input->find(flow->input->data, id) : NULL;
    if (stored != NULL) {
        drs_eval_charge(flow->eval, drs_map_value(stored->properties));
    }
    return stored;
}

struct drs_map drs_flow_set(struct drs_flow *flow, struct drs_map map, struct chassis_view key,
                            struct drs_value value)
{
    drs_eval_spend(flow->eval, 1, ((uint64_t)map.count + 1) * ENTRY_BYTES);
    return drs_map_with(map, (struct drs_entry){key, value}, flow->eval->arena);
}

struct chassis_view drs_flow_id(struct drs_flow *flow, struct drs_value value)
{
    drs_eval_charge(flow->eval, value);
    if (value.type == DRS_TEXT) {
        return value.text;
    }
    bool empty = value.type == DRS_NULL || drs_eval_exhausted(flow->eval);
    return empty ? chassis_view_str("") : drs_json_text(value, flow->eval->arena);
}

static int rewrite(const struct stage *stage, struct drs_passage passage, struct drs_flow *flow,
                   struct chassis_error *err)
{
    struct chassis_error cause;
    if (passage.after != NULL) {
        struct drs_element *after = drs_flow_element(flow, *passage.after);
        if (stage->kind->rewrite(stage->settings, after, flow, &cause) != 0) {
            chassis_error_wrap(&cause, "element '%.*s'", CHASSIS_VIEW_ARG(after->id));
            return blame(stage, &cause, err);
        }
        passage.after = after;
    }
    if (passage.before != NULL) { /* if it was refused in its time, an older one is still stored */
        struct drs_element *before = drs_flow_element(flow, *passage.before);
        bool refused = stage->kind->rewrite(stage->settings, before, flow, &cause) != 0;
        passage.before = refused && !passage.partial ? drs_flow_stored(flow, before->id) : before;
    }
    drs_flow_emit(flow, passage);
    return 0;
}

/* A change merges, so properties that are gone must be named. */
static struct drs_change change_of(struct drs_flow *flow, struct drs_passage passage)
{
    const struct drs_element *e = passage.after != NULL ? passage.after : passage.before;
    struct drs_change change = {
        passage.operation, {.is_relation = e->is_relation, .id = e->id}, flow->input->time_ms};
    if (passage.after == NULL) {
        return change;
    }
    struct drs_map old = passage.before != NULL ? passage.before->properties : (struct drs_map){0};
    size_t count = old.count + e->properties.count;
    drs_eval_spend(flow->eval, 1, (uint64_t)count * ENTRY_BYTES);
    struct drs_entry *entries = DRS_NEW(flow->eval->arena, struct drs_entry, count);
    for (size_t i = 0; i < count; i++) {
        if (i < old.count) {
            entries[i] = (struct drs_entry){.key = old.entries[i].key};
        } else {
            entries[i] = e->properties.entries[i - old.count];
        }
    }
    change.element.properties = drs_map_make(entries, count);
    change.element.labels = e->labels;
    change.element.from_id = e->from_id;
    change.element.to_id = e->to_id;
    drs_eval_charge(flow->eval, drs_map_value(e->properties));
    return change;
}

int drs_pipeline_run(const struct drs_pipeline *pipeline, const struct drs_pipeline_input *input,
                     struct drs_eval *eval, const struct drs_change **ret_changes,
                     size_t *ret_count, struct chassis_error *err)
{
    struct drs_flow flow = {.input = input, .eval = eval};
    enum drs_operation operation = input->after == NULL    ? DRS_DELETE
                                   : input->before == NULL ? DRS_INSERT
                                                           : DRS_UPDATE;
    drs_flow_emit(&flow, (struct drs_passage){operation, input->before, input->after, false});
    int rc = 0;
    for (const struct stage *stage = pipeline->stages; stage < pipeline->stages + pipeline->count;
         stage++) {
        struct drs_flow in = flow;
        flow = (struct drs_flow){.input = input, .eval = eval};
        for (size_t i = 0; i < in.count && drs_eval_spend(eval, 1, DRS_VALUE_BYTES); i++) {
            if (stage->kind->expand != NULL) {
                stage->kind->expand(stage->settings, in.items[i], &flow);
            } else if (rewrite(stage, in.items[i], &flow, err) != 0) {
                rc = CHASSIS_INVALID_ARGUMENT;
            }
        }
    }
    struct drs_change *changes = DRS_NEW(eval->arena, struct drs_change, flow.count);
    size_t count = 0;
    for (size_t i = 0; i < flow.count && !drs_eval_exhausted(eval); i++) {
        struct drs_change *change = &changes[count];
        *change = change_of(&flow, flow.items[i]);
        if (change->operation != DRS_DELETE && drs_change_validate(change, err) != 0) {
            rc = CHASSIS_INVALID_ARGUMENT;
            chassis_error_wrap(err, "middleware makes the element '%.*s'",
                               (int)MIN(change->element.id.len, 100),
                               (const char *)change->element.id.data);
            if (flow.items[i].partial) {
                continue;
            }
            *change = (struct drs_change){DRS_DELETE, {.id = change->element.id}, change->time_ms};
        }
        /* What has an invalid id was never made, and need not be deleted. */
        count += change->operation != DRS_DELETE || drs_change_validate(change, NULL) == 0;
    }
    if (drs_eval_exhausted(eval)) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "the middleware needs too many steps or bytes for one change");
    }
    *ret_changes = changes;
    *ret_count = count;
    return rc;
}
