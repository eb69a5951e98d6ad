/* Makes nodes of the items of a list. */
#include "drasi/middleware/stage.h"

struct rule {
    struct chassis_view parent, label, relation, selector_text;
    const struct drs_path *selector, *key, *condition;
    const struct rule *next;
};

static const void *read_unwind(struct drs_settings *s, struct drs_value settings)
{
    const struct rule *first = NULL, **end = &first;
    for (size_t i = 0; i < settings.map.count; i++) {
        struct drs_list specs =
            drs_settings_get(s, settings, drs_settings_key(settings, i), DRS_LIST, DRS_MUST).list;
        for (size_t k = 0; k < specs.count; k++) {
            struct drs_value spec = specs.items[k];
            struct rule *rule = chassis_arena_zalloc(s->arena, sizeof *rule);
            drs_settings_allow(s, spec, "selector, label, key, relation, condition");
            rule->parent = settings.map.entries[i].key;
            rule->selector_text = drs_settings_get(s, spec, "selector", DRS_TEXT, DRS_MUST).text;
            rule->selector = drs_settings_path(s, spec, "selector", DRS_MUST);
            rule->label = drs_settings_get(s, spec, "label", DRS_TEXT, DRS_MUST).text;
            rule->key = drs_settings_path(s, spec, "key", DRS_MAY);
            rule->relation = drs_settings_get(s, spec, "relation", DRS_TEXT, DRS_MAY).text;
            rule->condition = drs_settings_path(s, spec, "condition", DRS_MAY);
            *end = rule;
            end = &rule->next;
        }
    }
    return first;
}

struct children {
    struct drs_flow *flow;
    struct drs_entry *by_id;
    size_t count;
};

static void add(struct children *c, struct drs_element child)
{
    c->by_id = drs_grow(c->flow->eval->arena, c->by_id, c->count, sizeof *c->by_id);
    c->by_id[c->count++] =
        (struct drs_entry){child.id, drs_element_value(drs_flow_element(c->flow, child))};
}

/* Separators in the key are percent-encoded, or two parents could share a child. */
static struct chassis_view relation_id(struct drs_flow *flow, const struct rule *rule,
                                       struct chassis_view parent, struct chassis_view key)
{
    struct chassis_buf text = {0};
    chassis_buf_printf(&text, "$unwind-%.*s-%.*s-", CHASSIS_VIEW_ARG(rule->selector_text),
                       CHASSIS_VIEW_ARG(parent));
    for (size_t i = 0; i < key.len; i++) {
        if (strchr("-$%", key.data[i]) != NULL) {
            chassis_buf_printf(&text, "%%%02X", key.data[i]);
        } else {
            chassis_buf_append_byte(&text, key.data[i]);
        }
    }
    chassis_buf_append_str(&text, "$rel");
    return chassis_arena_take(flow->eval->arena, &text);
}

static void add_item(struct children *c, const struct rule *rule, struct chassis_view parent,
                     struct drs_value item, size_t index)
{
    struct drs_flow *flow = c->flow;
    struct drs_value key =
        rule->key != NULL ? drs_path_first(rule->key, item, flow->eval) : drs_null();
    key = key.type != DRS_NULL ? key : drs_integer((int64_t)index);
    struct chassis_view id = relation_id(flow, rule, parent, drs_flow_id(flow, key));
    struct drs_element node = {.id = {id.data, id.len - strlen("$rel")},
                               .labels = {&rule->label, 1}};
    node.properties = item.type == DRS_MAP
                          ? item.map
                          : drs_flow_set(flow, node.properties, chassis_view_str("value"), item);
    add(c, node);
    if (rule->relation.len != 0) {
        add(c, (struct drs_element){.is_relation = true,
                                    .id = id,
                                    .labels = {&rule->relation, 1},
                                    .from_id = parent,
                                    .to_id = node.id});
    }
}

static struct drs_map children_of(const struct rule *rule, const struct drs_element *parent,
                                  struct drs_flow *flow)
{
    struct children c = {.flow = flow};
    for (;
         parent != NULL && rule != NULL && drs_eval_spend(flow->eval, 1 + parent->labels.count, 0);
         rule = rule->next) {
        struct drs_value root = drs_map_value(parent->properties);
        if (!drs_names_has(parent->labels, rule->parent) ||
            (rule->condition != NULL &&
             drs_path_select(rule->condition, root, flow->eval).count == 0)) {
            continue;
        }
        struct drs_list items = drs_path_select(rule->selector, root, flow->eval);
        for (size_t i = 0; i < items.count && !drs_eval_exhausted(flow->eval); i++) {
            add_item(&c, rule, parent->id, items.items[i], i);
        }
    }
    return drs_map_make(c.by_id, c.count);
}

static void unwind(const void *stage, struct drs_passage passage, struct drs_flow *flow)
{
    const struct drs_element *before = passage.before, *after = passage.after;
    if (passage.partial) {
        before = drs_flow_stored(flow, (after != NULL ? after : before)->id);
        after = after != NULL
                    ? drs_flow_element(flow, drs_element_merge(before, after, flow->eval->arena))
                    : NULL;
    }
    struct drs_map old = children_of(stage, before, flow),
                   present = children_of(stage, after, flow);
    for (size_t i = 0; i < old.count; i++) {
        if (drs_map_get(present, old.entries[i].key).type == DRS_NULL) {
            drs_flow_emit(flow,
                          (struct drs_passage){DRS_DELETE, .before = old.entries[i].value.element});
        }
    }
    for (size_t i = 0; i < present.count; i++) {
        struct drs_passage child = {DRS_INSERT, .after = present.entries[i].value.element};
        struct drs_value was = drs_map_get(old, present.entries[i].key);
        if (was.type != DRS_NULL) {
            child.operation = DRS_UPDATE;
            child.before = was.element;
        }
        drs_flow_emit(flow, child);
    }
    drs_flow_emit(flow, passage);
}

const struct drs_stage_kind drs_stage_unwind = {read_unwind, .expand = unwind};
