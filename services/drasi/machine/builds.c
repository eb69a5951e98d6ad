/* Runs the builds of queries, leads them through their phases, and writes their events. */
#include <chassis/log.h>

#include "base/hash.h"
#include "drasi/indexes/versions.h"
#include "drasi/machine/watermarks.h"
#include "drasi/operators/result.h"
#include "drasi/operators/search.h"

enum {
    SAMPLE_EVENTS = 1000,
    TRIM_MAX = 1000, /* events that leave an outbox at once, after it was made smaller */
    EVENT_BATCH_BYTES = 8 << 10,
    /* Of one run of a bootstrap. */
    RUN_NODES_MAX = 1000,
    RUN_NODES_FEW = 30,
    RUN_BUDGETS_MAX = 10,
    RELEASE_STEPS = 100, /* what a released row or a deleted version counts for its command */
    /* Versions that go with their element. Walks take the rest. */
    VERSIONS_AT_ONCE = 2000,
    VERSIONS_FEW = 16, /* once the command has taken its steps */
};

static void add_to_checksum(struct drs_meta *meta, struct chassis_view key,
                            const struct drs_stored_event *event)
{
    uint8_t head[9] = {(uint8_t)event->signal};
    chassis_put_le64(head + 1, (uint64_t)event->time_ms);
    meta->checksum = chassis_crc32c(meta->checksum, key.data, key.len);
    meta->checksum = chassis_crc32c(meta->checksum, head, sizeof head);
    meta->checksum = chassis_crc32c(meta->checksum, event->diffs.data, event->diffs.len);
    if (++meta->events >= meta->compared_events + SAMPLE_EVENTS && meta->sample_events == 0) {
        meta->sample_events = meta->events;
        meta->sample_checksum = meta->checksum;
    }
}

/* All outboxes share a quarter of the store. Beyond it, those above an equal share give way. */
static bool outbox_overflows(struct drs_machine *m, const struct drs_query_progress *progress)
{
    uint64_t kept = progress->sequence - progress->floor, room = m->meta.store_size / 4;
    if (kept > (m->meta.outbox_events != 0 ? m->meta.outbox_events : DRS_OUTBOX_DEFAULT)) {
        return true;
    }
    return kept > 1 && room != 0 && m->meta.outbox_bytes > room &&
           progress->outbox_bytes >
               room / chassis_txn_count(m->change->txn, drs_table_positions.number);
}

/* NULL removes the event. Writes go in batches, because queries that take turns would each search
 * the table again. */
static void store_event(struct drs_machine *m, struct drs_part *build, uint64_t sequence,
                        const struct drs_stored_event *event)
{
    struct replica_key room;
    struct chassis_view key = drs_key_pair(&room, build->stored.owner, sequence);
    struct replica_batch *batch = event != NULL ? &build->sent : &build->trimmed;
    uint64_t before = m->meta.stored_bytes;
    if (event != NULL) {
        replica_batch_add(batch, m->change, &drs_table_events, key, event);
        add_to_checksum(&m->meta, key, event);
    } else {
        replica_batch_del(batch, m->change, &drs_table_events, key);
    }
    if (batch->records.len >= EVENT_BATCH_BYTES) {
        replica_batch_write(batch, m->change, &drs_table_events);
    }
    build->progress.outbox_bytes += m->meta.stored_bytes - before;
    m->meta.outbox_bytes += m->meta.stored_bytes - before;
}

static void send_event(struct drs_machine *m, struct drs_part *build, struct drs_stored_event event)
{
    struct drs_query_progress *progress = drs_part_progress(m, build);
    store_event(m, build, ++progress->sequence, &event);
    progress->results += event.count;
    for (int i = 0; i < TRIM_MAX && outbox_overflows(m, progress); i++) {
        bool oldest_unwritten = progress->sequence - progress->floor <= build->sent.n;
        if (oldest_unwritten) {
            replica_batch_write(&build->sent, m->change, &drs_table_events);
        }
        store_event(m, build, ++progress->floor, NULL);
    }
}

static void send_signal(struct drs_machine *m, struct drs_part *build, enum drs_signal signal)
{
    send_event(m, build, (struct drs_stored_event){m->wall_ms, .signal = signal});
}

/* Returns the state that the query had. */
static enum drs_state set_state(struct drs_machine *m, const struct drs_part *build,
                                enum drs_state state, const char *error)
{
    struct drs_resource query;
    if (!drs_stored_resource(m, DRS_KIND_QUERY, build->stored.name, &query)) {
        replica_change_damaged("query '%s' runs, but is not there", build->name.data);
    }
    enum drs_state old = query.state;
    query.state = state;
    query.error = chassis_view_str(error);
    query.engine = build->stored.engine;
    drs_store_resource(m, &query);
    return old;
}

static void set_warning(struct drs_machine *m, const struct drs_part *build, const char *text)
{
    struct drs_resource query;
    if (drs_stored_resource(m, DRS_KIND_QUERY, build->stored.name, &query) &&
        !chassis_view_is(query.warnings, text)) {
        query.warnings = chassis_view_str(text);
        drs_store_resource(m, &query);
    }
}

static bool is_successor(const struct drs_part *build)
{
    return build->twin != NULL && build->twin->number < build->number;
}

void drs_build_fail(struct drs_machine *m, struct drs_part *build, const char *why)
{
    if (is_successor(build)) {
        set_state(m, build->twin, DRS_STATE_RUNNING,
                  chassis_arena_printf(&m->change->arena, "the upgrade has failed: %s", why));
    } else {
        set_state(m, build, DRS_STATE_TERMINAL_ERROR, why);
        set_warning(m, build, "");
        send_signal(m, build, DRS_SIGNAL_STOPPED);
        if (build->twin != NULL) {
            drs_part_retire(m, build->twin);
        }
    }
    drs_part_retire(m, build);
}

/* --- runs --- */

static struct drs_run run_begin(struct drs_machine *m, struct drs_part *build)
{
    struct drs_run run = {
        .graph = &m->graph,
        .plan = build->plan,
        .build = build->number,
        .engine = build->stored.engine,
        .serial = ++m->graph.runs,
        .time_ms = m->time_ms,
        .wall_ms = m->wall_ms,
        .eval = {&m->arena, drs_steps_max(m), .bytes_max = drs_bytes_max(m),
                 .engine = build->stored.engine, .zones = build->zones},
        .scratch = &m->scratch,
        .injected = m->hooks.injected,
        .wakes = build->wakes,
        .mark = build->stored.mark,
        .end = build->stored.end,
        .held_memory = build->stored.held_memory,
        .retypes = m->retypes,
    };
    m->archive = drs_versions_of(m->change, build->stored.owner);
    run.eval.archive = &m->archive;
    if (is_successor(build)) {
        run.predecessor = build->twin->number;
        run.predecessor_engine = build->twin->stored.engine;
    } else if (build->twin != NULL && build->twin->stored.phase == DRS_PHASE_WALKING) {
        run.evaluated = &build->twin->wakes;
    }
    drs_run_set_times(m, build, &run);
    build->wakes = (struct drs_wakes){0};
    chassis_arena_init(&m->arena, m->room, sizeof m->room, 0);
    return run;
}

static struct drs_result result_begin(struct drs_machine *m, struct drs_part *build,
                                      struct drs_run *run)
{
    chassis_buf_clear(&m->diffs);
    return (struct drs_result){run,
                               &m->rows,
                               build->stored.owner,
                               drs_part_progress(m, build),
                               build->stored.phase == DRS_PHASE_TAKING,
                               &m->diffs,
                               0};
}

static void result_end(struct drs_machine *m, struct drs_part *build,
                       const struct drs_result *result)
{
    result->progress->steps += result->run->eval.steps;
    result->progress->value_errors += result->run->eval.errors;
    if (result->run->reordered) {
        drs_order_note_late(m, build);
    }
    if (result->run->dropped_timers != 0 && drs_keeps_times(m)) {
        result->progress->dropped_timers += result->run->dropped_timers;
        result->progress->dropped_ms = m->wall_ms;
    }
    if (result->n_diffs != 0 && result->progress->ready) {
        send_event(m, build,
                   (struct drs_stored_event){m->time_ms, DRS_SIGNAL_NONE, result->n_diffs,
                                             chassis_buf_view(&m->diffs)});
    }
}

const char *drs_budget_failure(struct drs_machine *m, const struct drs_eval *eval)
{
    if (eval->steps <= eval->steps_max) {
        return eval->bytes_max == DRS_BYTES_DEFAULT
                   ? "one change set needs more than 64 MiB: narrow the query"
                   : "the store is full: make room or raise raft.store_size, then upgrade the "
                     "query";
    }
    return chassis_arena_printf(&m->change->arena,
                                "one change set costs more than %llu steps: narrow the query, or "
                                "raise stepsMax of the container and upgrade the query",
                                (unsigned long long)drs_steps_max(m));
}

static size_t nodes_of_run(const struct drs_stored_part *s, uint64_t first)
{
    return s->one_from != 0 && first >= s->one_from   ? 1
           : s->few_from != 0 && first >= s->few_from ? RUN_NODES_FEW
                                                      : RUN_NODES_MAX;
}

/* The nodes from `first` on were too much for one run of a bootstrap. Fewer may fit. */
static void restart(struct drs_machine *m, struct drs_part *build, uint64_t first)
{
    struct drs_stored_part again = build->stored;
    *(nodes_of_run(&again, first) == RUN_NODES_MAX ? &again.few_from : &again.one_from) = first;
    again.phase = DRS_PHASE_WAITING;
    again.mark = 0;
    again.replaces = true;
    drs_part_retire(m, build);
    drs_part_add_build(m, again, build->zones);
}

/* A comparison that began to follow the clock would send alarms that nobody expects. So that takes
 * an upgrade by the user. */
static uint32_t next_engine(const struct drs_machine *m, const struct drs_part *build)
{
    bool stays = drs_has_watermarks(m) && build->stored.engine < DRS_ENGINE_WATERMARKS &&
                 build->plan->query->clock.followed.len != 0;
    if (stays) {
        return DRS_ENGINE_WATERMARKS - 1;
    }
    stays = drs_keeps_times(m) && build->stored.engine < DRS_ENGINE_ALARMS &&
            build->plan->query->clock.revised.len != 0;
    return stays ? DRS_ENGINE_ALARMS - 1 : m->change->version;
}

static void add_replacement(struct drs_machine *m, const struct drs_part *of)
{
    drs_part_add_build(m,
                       (struct drs_stored_part){DRS_PART_BUILD, DRS_PHASE_WAITING, of->stored.owner,
                                                of->stored.name, .engine = next_engine(m, of),
                                                .replaces = true},
                       of->zones);
}

#define REBUILDING                                                                                 \
    "a change set cost too much, so the query is being rebuilt: its rows are stale until then"
#define FORGOTTEN                                                                                  \
    "a change set cost too much and the query was rebuilt, so its functions of history have "      \
    "forgotten earlier values: raise stepsMax of the container if that repeats"

/* A bootstrap takes a few nodes at a time, so it may manage what one change set could not. */
static void rebuild(struct drs_machine *m, struct drs_part *build, const char *warning)
{
    struct drs_stored_part old = build->stored;
    struct drs_resource query;
    if (m->hooks.rebuilding != NULL && drs_stored_resource(m, DRS_KIND_QUERY, old.name, &query) &&
        !query.spec.temporary) {
        m->hooks.rebuilding(m->hooks.data, old.name);
    }
    set_state(m, build, DRS_STATE_BOOTSTRAPPING, NULL);
    set_warning(m, build, warning);
    add_replacement(m, build); /* first, so that the indexes and pipelines stay */
    struct drs_part *fresh = build->twin;
    for (struct drs_part *p = m->parts; p != NULL; p = p->next) {
        if (p->stored.type == DRS_PART_BUILD && p->stored.owner == old.owner && p != fresh) {
            drs_part_retire(m, p);
        }
    }
}

static bool remembers(const struct drs_query *query)
{
    for (size_t i = 0; i < query->clause_count; i++) {
        if (query->clauses[i].kind == DRS_CLAUSE_REMEMBER) {
            return true;
        }
    }
    return false;
}

static bool reads_clock(const struct drs_query *query)
{
    for (const struct drs_clause *c = query->clauses; c < query->clauses + query->clause_count;
         c++) {
        for (size_t i = 0; c->kind == DRS_CLAUSE_REMEMBER && i < c->call_count; i++) {
            enum drs_history_kind kind = c->calls[i].kind;
            if (kind != DRS_PREVIOUS_VALUE && kind != DRS_PREVIOUS_DISTINCT_VALUE &&
                kind != DRS_TRUE_SINCE && kind != DRS_TRANSACTION_TIME) {
                return true;
            }
        }
    }
    return false;
}

#define CORRECTING                                                                                 \
    "the clock was ahead, so the query is being rebuilt: its rows are stale until then"
#define CORRECTED                                                                                  \
    "the clock was ahead and the query was rebuilt, so its functions of history have "             \
    "forgotten "                                                                                   \
    "earlier values"

void drs_build_correct_time(struct drs_machine *m, struct drs_part *build)
{
    const struct drs_stored_part *s = &build->stored;
    if (s->type == DRS_PART_BUILD && s->phase == DRS_PHASE_READY && build->twin == NULL &&
        reads_clock(build->plan->query)) {
        rebuild(m, build, CORRECTING);
    }
}

/* The warning of a rebuild stays until the next upgrade, if history was lost. */
static void end_warning(struct drs_machine *m, const struct drs_part *build)
{
    struct drs_resource query;
    bool found = drs_stored_resource(m, DRS_KIND_QUERY, build->stored.name, &query);
    if (found && chassis_view_is(query.warnings, CORRECTING)) {
        set_warning(m, build, CORRECTED);
        return;
    }
    bool rebuilt = found && chassis_view_is(query.warnings, REBUILDING);
    set_warning(m, build, rebuilt && remembers(build->plan->query) ? FORGOTTEN : "");
}

void drs_build_renew(struct drs_machine *m, struct drs_part *build)
{
    const struct drs_stored_part *s = &build->stored;
    if (s->type == DRS_PART_BUILD && s->phase == DRS_PHASE_READY && build->twin == NULL &&
        s->engine < next_engine(m, build)) {
        add_replacement(m, build);
    }
}

/* Takes the rows of the first match to the result. */
static void run_through(struct drs_machine *m, struct drs_part *build, struct drs_run *run,
                        struct drs_rows rows)
{
    if (rows.n != 0 && build->plan->query->grouping_keys.count == 0) { /* identities mostly stay */
        drs_row_cache_prefetch(&m->rows, build->stored.owner, rows.items->identity);
    }
    rows = drs_run_clauses(run, rows);
    if (build->stored.replaces && build->stored.phase == DRS_PHASE_WALKING) {
        drs_result_defer(run, rows);
    } else {
        struct drs_result result = result_begin(m, build, run);
        if (build->stored.held_rows != 0) {
            drs_result_hold(&result, build->stored.held_rows, rows);
        } else {
            drs_result_apply(&result, rows);
        }
        result_end(m, build, &result);
    }
    m->steps += run->eval.steps;
    if (run->eval.failed != NULL && drs_run_ok(run)) {
        drs_note_failure(m, build, run->eval.failed);
    }
    bool several = run->eval.steps_max > drs_steps_max(m);
    bool costly = !drs_run_ok(run) && run->eval.bytes_max == DRS_BYTES_DEFAULT;
    if (run->failure != NULL) {
        drs_build_fail(m, build, run->failure);
    } else if (several && costly) {
        restart(m, build, run->mark + 1);
    } else if (costly && !run->walking && drs_can_hold(m) && !is_successor(build)) {
        chassis_log_warn(
            chassis_log_module("drasi"),
            "a change set cost too much: rebuilding the query without its history",
            chassis_f_view("query", build->stored.name),
            chassis_f_str("limit", run->eval.steps > run->eval.steps_max ? "stepsMax" : "64 MiB"));
        rebuild(m, build, REBUILDING);
    } else if (!drs_run_ok(run)) {
        drs_build_fail(m, build, drs_budget_failure(m, &run->eval));
    }
}

static void remove_versions(struct drs_machine *m, uint64_t query, uint64_t element)
{
    struct replica_key key, left;
    struct chassis_view prefix = drs_versions_prefix(m->change, query, element, &key);
    if (m->change->version < DRS_ENGINE_SELECTIVE) {
        drs_versions_remove(m->change, prefix, SIZE_MAX);
        return;
    }
    size_t limit = m->steps < DRS_COMMAND_STEPS ? VERSIONS_AT_ONCE : VERSIONS_FEW;
    size_t n = drs_versions_remove(m->change, prefix, limit);
    m->steps += (uint64_t)n * RELEASE_STEPS;
    if (n == limit && drs_first_key(m->change, &drs_table_versions, prefix, &left)) {
        struct drs_stored_part rest = {DRS_PART_VERSIONS, .owner = query, .text = prefix};
        drs_versions_abandon(m->change, query, element, drs_part_add(m, rest)->number);
    }
}

enum keeping { ADD_REPLACED, REMOVE_DELETED };

/* Versions belong to the query, so they change outside the runs of its builds. */
static void keep_versions(struct drs_machine *m, enum keeping what)
{
    for (const struct drs_part *p = m->archivists; p != NULL; p = p->next_archivist) {
        for (size_t i = 0; !is_successor(p) && i < m->graph.n_written; i++) {
            const struct drs_item *item = m->graph.written[i];
            const struct drs_element *before = item->at[DRS_BEFORE], *after = item->at[DRS_AFTER];
            if (what == REMOVE_DELETED && before != NULL && after == NULL) {
                remove_versions(m, p->stored.owner, item->number);
            } else if (what == ADD_REPLACED && before != NULL && after != NULL &&
                       before->time_ms != after->time_ms &&
                       drs_plan_sees(p->plan, item->source, before) &&
                       drs_query_keeps(p->plan->query, before)) {
                drs_versions_add(m->change, p->stored.owner, before, &m->scratch);
            }
        }
    }
}

void drs_builds_run(struct drs_machine *m)
{
    bool late = m->hooks.injected == DRS_INJECTED_VERSIONS;
    keep_versions(m, late ? REMOVE_DELETED : ADD_REPLACED);
    drs_select_concerned(m);
    for (size_t i = 0; i < m->n_selected; i++) {
        struct drs_part *p = m->selected[i];
        p->selected = false;
        if (p->stored.type != DRS_PART_BUILD || p->stored.phase == DRS_PHASE_WAITING) {
            continue;
        }
        struct drs_run run = run_begin(m, p);
        if (drs_run_select(&run, p->candidates)) {
            struct drs_rows rows = {0};
            drs_order_change_set(m, p, &run);
            drs_first_match(&run, &rows);
            run_through(m, p, &run, rows);
        }
        chassis_arena_fini(&m->arena);
    }
    keep_versions(m, late ? ADD_REPLACED : REMOVE_DELETED);
}

void drs_build_release(struct drs_machine *m, struct drs_part *build, size_t limit)
{
    struct drs_run run = run_begin(m, build);
    struct drs_result result = result_begin(m, build, &run);
    if (drs_result_release(&result, build->stored.held_rows, limit)) {
        build->stored.held_rows = 0;
    }
    result_end(m, build, &result);
    m->steps += (uint64_t)result.n_diffs * RELEASE_STEPS;
    chassis_arena_fini(&m->arena);
}

/* --- the bootstrap --- */

static bool cheap(const struct drs_machine *m, const struct drs_eval *eval)
{
    return eval->steps <= drs_steps_max(m) / 16 && eval->bytes <= DRS_BYTES_DEFAULT / 16;
}

/* One run over some of the nodes, which it takes from the list. Returns what it cost. */
static struct drs_eval visit(struct drs_machine *m, struct drs_part *build,
                             struct drs_numbers *nodes)
{
    struct drs_rows rows = {0};
    uint64_t n = 0;
    drs_set_begin(m);
    struct drs_run run = run_begin(m, build);
    run.walking = true;
    run.first = build->stored.mark == 0;
    size_t most = nodes_of_run(&build->stored, run.mark + 1);
    for (; n < most && nodes->n > 0 && cheap(m, &run.eval); nodes->items++, nodes->n--) {
        if (n++ != 0 && nodes_of_run(&build->stored, *nodes->items) != most) {
            break;
        }
        run.eval.steps_max = drs_steps_max(m) * (n < RUN_BUDGETS_MAX ? n : RUN_BUDGETS_MAX);
        build->stored.mark = *nodes->items;
        drs_first_match_at(&run, *nodes->items, &rows);
    }
    run_through(m, build, &run, rows);
    chassis_arena_fini(&m->arena);
    drs_graph_commit(&m->graph);
    return run.eval;
}

/* Runs are long, because each reads all values of a collect(). True at the end of the walk. */
static bool walk_nodes(struct drs_machine *m, struct drs_part *build, size_t limit)
{
    struct drs_numbers nodes = {&m->change->arena, .limit = limit};
    struct drs_eval total = {.steps_max = drs_steps_max(m), .bytes_max = DRS_BYTES_DEFAULT / 4};
    const struct drs_query *query = build->plan->query;
    for (const struct drs_clause *c = query->clauses; c < query->clauses + query->clause_count;
         c++) {
        if (c->first) {
            drs_search_candidates(&m->graph, build->plan, c->pattern.places, build->stored.mark,
                                  &nodes);
        }
    }
    drs_numbers_cut(&nodes, build->stored.end);
    bool last = nodes.n < limit;
    do {
        struct drs_eval cost = visit(m, build, &nodes);
        drs_eval_spend(&total, cost.steps, cost.bytes);
    } while (nodes.n > 0 && !drs_eval_exhausted(&total) && build->stored.type == DRS_PART_BUILD);
    return last && nodes.n == 0;
}

/* Sends how the result of a new build differs from the stored one. True at the end of the phase. */
static bool compare(struct drs_machine *m, struct drs_part *build, size_t limit)
{
    m->time_ms = m->meta.clock_ms;
    struct drs_run run = run_begin(m, build);
    struct drs_result result = result_begin(m, build, &run);
    struct chassis_view cursor = drs_run_copy(&run, build->stored.text);
    bool ended = result.has_pending ? drs_result_take_pending(&result, limit)
                                    : drs_result_prune(&result, limit, &cursor);
    drs_part_set_text(build, cursor);
    result_end(m, build, &result);
    chassis_arena_fini(&m->arena);
    return ended;
}

static void start(struct drs_machine *m, struct drs_part *build)
{
    build->stored.phase = DRS_PHASE_WALKING;
    build->stored.end = m->meta.element;
    build->stored.started_ms = drs_keeps_times(m) ? m->wall_ms : 0;
    drs_note_failure(m, build, NULL);
    if (build->twin == NULL) {
        set_state(m, build, DRS_STATE_BOOTSTRAPPING, NULL);
        if (!drs_part_progress(m, build)->ready && build->stored.few_from == 0) {
            send_signal(m, build, DRS_SIGNAL_BOOTSTRAP_STARTED);
        }
    }
}

static void next_phase(struct drs_machine *m, struct drs_part *build)
{
    struct drs_stored_part *s = &build->stored;
    s->mark = s->end;
    if (build->twin != NULL) {
        drs_part_retire(m, build->twin);
    }
    if (s->replaces && s->phase != DRS_PHASE_PRUNING) {
        s->phase = s->phase == DRS_PHASE_WALKING ? DRS_PHASE_TAKING : DRS_PHASE_PRUNING;
        return;
    }
    s->phase = DRS_PHASE_READY;
    struct drs_query_progress *progress = drs_part_progress(m, build);
    if (!progress->ready) {
        progress->ready = true;
        send_signal(m, build, DRS_SIGNAL_BOOTSTRAP_COMPLETED);
    }
    if (set_state(m, build, DRS_STATE_RUNNING, NULL) != DRS_STATE_RUNNING) {
        send_signal(m, build, DRS_SIGNAL_RUNNING);
    }
    end_warning(m, build);
    drs_build_renew(m, build);
}

bool drs_build_walk(struct drs_machine *m, struct drs_part *build, size_t limit)
{
    if (build->stored.phase == DRS_PHASE_WAITING) {
        start(m, build);
    }
    bool ended = build->stored.phase == DRS_PHASE_WALKING ? walk_nodes(m, build, limit)
                                                          : compare(m, build, limit);
    if (ended && build->stored.type == DRS_PART_BUILD) {
        next_phase(m, build);
    }
    drs_part_save(m, build);
    return ended;
}
