#include "drasi/machine/dead.h"

#include "base/utf8.h"
#include "drasi/machine/state.h"

enum { COUNTED_MAX = 1000 };
enum { A_DELETION = 0 }; /* no element has this number */

static struct chassis_view label_of(const struct drs_part *pipeline, const struct drs_element *e)
{
    return !e->is_relation && e->labels.count == 1 && drs_pipeline_keeps_labels(pipeline->pipeline)
               ? e->labels.items[0]
               : chassis_view_str("");
}

static struct chassis_view key_of(struct replica_key *key, const struct drs_part *pipeline,
                                  const struct drs_item *item, const struct drs_element *e)
{
    drs_key_begin(key, pipeline->number);
    drs_key_name(key, label_of(pipeline, e));
    return drs_key_number(key, item->number);
}

/* False unless it is a lasting query that would have got the element. */
static bool find_names(struct drs_machine *m, const struct drs_part *build,
                       const struct drs_part *pipeline, struct drs_dead_change *dead)
{
    struct chassis_view label = label_of(pipeline, dead->element);
    struct drs_resource query;
    size_t i = 0;
    while (i < build->plan->n_inputs && build->plan->inputs[i].source != pipeline->number) {
        i++;
    }
    if (i == build->plan->n_inputs || (label.len != 0 && !drs_reads_label(build->plan, label)) ||
        !drs_stored_resource(m, DRS_KIND_QUERY, build->stored.name, &query) ||
        query.spec.temporary) {
        return false;
    }
    const struct drs_subscription *subscriptions = query.spec.subscriptions.items;
    dead->query = build->stored.name;
    return drs_stored_resource(m, DRS_KIND_SOURCE, subscriptions[i].source, &dead->source);
}

static void announce(struct drs_machine *m, const struct drs_part *pipeline,
                     struct drs_dead_change *dead)
{
    for (const struct drs_part *p = m->parts; p != NULL; p = p->next) {
        if (p->stored.type == DRS_PART_BUILD && find_names(m, p, pipeline, dead)) {
            m->hooks.dead(m->hooks.dead_data, dead);
            return;
        }
    }
}

void drs_dead_note(struct drs_machine *m, const struct drs_part *pipeline,
                   const struct drs_item *item, const struct drs_element *before,
                   const char *failure)
{
    const struct drs_element *after = item->at[DRS_AFTER];
    struct replica_key key;
    if (drs_notes_dead(m) && before != NULL) {
        replica_change_del(m->change, &drs_table_keys, key_of(&key, pipeline, item, before));
    }
    if (drs_notes_dead(m) && failure != NULL && after != NULL) {
        replica_change_put(m->change, &drs_table_keys, key_of(&key, pipeline, item, after),
                           &(struct replica_counter){item->number});
    }
    if (drs_notes_dead(m) && failure != NULL && after == NULL) {
        drs_key_begin(&key, pipeline->number);
        drs_key_name(&key, chassis_view_str(""));
        replica_change_put(m->change, &drs_table_keys, drs_key_number(&key, A_DELETION),
                           &(struct replica_counter){A_DELETION});
    }
    if (failure != NULL && m->hooks.dead != NULL) {
        announce(m, pipeline,
                 &(struct drs_dead_change){.element = after != NULL ? after : before,
                                           .reason = failure,
                                           .id = {pipeline->number, item->number, m->meta.stamp},
                                           .time_ms = m->wall_ms});
    }
}

/* --- reading --- */

struct tally {
    size_t n;
    uint64_t first; /* an element */
    bool has_deletion;
};

static int count(struct chassis_txn *txn, struct chassis_view prefix, struct tally *tally,
                 struct chassis_error *err)
{
    struct replica_scan s = replica_scan_begin(txn, &drs_table_keys, prefix);
    struct replica_counter element = {0};
    int r = 0;
    for (; r == 0 && tally->n <= COUNTED_MAX && drs_scan_within(&s, prefix);
         replica_scan_next(&s)) {
        r = replica_store_decode(s.table, s.key, s.value, NULL, &element, err);
        if (element.value == A_DELETION) {
            tally->has_deletion = true;
        } else if (tally->n++ == 0) {
            tally->first = element.value;
        }
    }
    return replica_scan_end(&s, r, err);
}

/* Alone, an element passes if it has failed only as an update, or together with what was stored. */
static const char *reason_for(struct chassis_view stages, struct chassis_view body,
                              struct chassis_arena *arena)
{
    struct chassis_reader in = chassis_reader(body);
    struct drs_element element = drs_element_decode(&in, arena);
    struct drs_pipeline *pipeline = NULL;
    struct chassis_error why = {0};
    struct chassis_arena scratch;
    struct drs_eval eval = {&scratch, DRS_STEPS_DEFAULT, .bytes_max = DRS_BYTES_DEFAULT};
    const struct drs_change *changes;
    size_t n;
    chassis_arena_init(&scratch, NULL, 0, 0);
    if (drs_pipeline_compile(stages, &pipeline, &why) != 0 ||
        drs_pipeline_run(pipeline, &(struct drs_pipeline_input){.after = &element}, &eval, &changes,
                         &n, &why) != CHASSIS_INVALID_ARGUMENT) {
        chassis_error_set(&why, CHASSIS_INVALID_ARGUMENT, "element '%.*s': see " DRS_DEAD_COMMAND,
                          CHASSIS_VIEW_ARG(element.id));
    }
    drs_pipeline_free(pipeline);
    chassis_arena_fini(&scratch);
    chassis_utf8_show(why.text, sizeof why.text);
    return chassis_arena_strdup(arena, why.text);
}

int drs_dead_read(struct chassis_txn *txn, const struct drs_plan *plan, uint64_t pipeline,
                  struct chassis_view stages, struct chassis_arena *arena, const char **ret_warning,
                  struct chassis_error *err)
{
    struct chassis_view none = chassis_view_str("");
    struct drs_names labels = plan->reads.labels;
    struct tally tally = {0};
    struct replica_key key;
    bool reads_all = drs_reads_label(plan, none);
    struct chassis_view all = drs_key_begin(&key, pipeline);
    int r = count(txn, reads_all ? all : drs_key_name(&key, none), &tally, err);
    for (size_t i = 0; r == 0 && !reads_all && i < labels.count; i++) {
        drs_key_begin(&key, pipeline);
        r = count(txn, drs_key_name(&key, labels.items[i]), &tally, err);
    }
    const char *deletion =
        "the query lacks what middleware makes of a deletion: see " DRS_DEAD_COMMAND;
    if (r != 0 || tally.n == 0) {
        *ret_warning = r == 0 && tally.has_deletion ? deletion : NULL;
        return r;
    }
    struct drs_stored_element stored;
    r = replica_store_get(txn, &drs_table_elements, drs_key_begin(&key, tally.first), NULL, &stored,
                          err);
    if (r == 0) {
        const char *many = chassis_arena_printf(arena, "%s%zu elements, such as",
                                                tally.n > COUNTED_MAX ? "more than " : "",
                                                tally.n - (tally.n > COUNTED_MAX));
        *ret_warning = chassis_arena_printf(
            arena, "the query lacks the newest change of %s: %s%s%s",
            tally.n == 1 ? "an element" : many, reason_for(stages, stored.body, arena),
            tally.has_deletion ? "; " : "", tally.has_deletion ? deletion : "");
    }
    return r;
}
