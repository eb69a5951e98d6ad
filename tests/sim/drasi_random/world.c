/* One trial: a small graph that changes, and some queries over it. Each step has a seed of its own. */
#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "drasi/language/decimal.h"
#include "drasi/language/review.h"
#include "random.h"

enum {
    SOURCES = 2,
    NODES = 5,
    IDS = 13,
    QUERIES = 3,
    RIGS_MAX = 3,
    NAIVE_STEPS = 10000,
    ROWS_MAX = 300
};

#define NAME(text)                                                                                 \
    {                                                                                              \
        (const uint8_t *)(text), sizeof(text) - 1                                                  \
    }
static const struct drs_join joins[] = {
    {NAME("J"), {{NAME("A"), NAME("x")}, {NAME("B"), NAME("y")}}},
    {NAME("K"), {{NAME("A"), NAME("s")}, {NAME("A"), NAME("s")}}},
};
static const char *const sources[SOURCES] = {"one", "two"}, *const names[QUERIES] = {"p", "q", "r"};

struct subject {
    struct chassis_buf text;
    struct drs_query *query; /* NULL: there is none of this name */
    struct drs_naive *naive;
    bool too_costly;
    struct judge judge;
};

struct world {
    struct trial *trial;
    struct chassis_prng prng;
    struct chassis_arena arena;
    struct rig rigs[RIGS_MAX]; /* all get the same commands, but are killed at other times */
    size_t rig_count;
    bool newest;     /* of the engines runs, or else the first */
    bool decimals;   /* many numbers are */
    bool disordered; /* times of changes go back and forth */
    bool failed;
    int64_t now_ms, source_ms;
    const struct drs_element *graph[SOURCES][IDS];
    struct subject subjects[QUERIES];
};

#define TELL(w, ...) ((w)->trial->tells ? (void)printf(__VA_ARGS__) : (void)0)

static unsigned below(struct world *w, unsigned bound)
{
    return (unsigned)chassis_prng_below(&w->prng, bound);
}

/* ---- the judges ---- */

static void evaluate(struct subject *s, int64_t time_ms, int64_t now_ms)
{
    if (s->query != NULL && !s->too_costly) {
        s->too_costly = drs_naive_evaluate(s->naive, time_ms, now_ms, NULL) != 0 ||
                        drs_naive_rows(s->naive).count > ROWS_MAX;
    }
}

static void remove_query(struct world *w, size_t index)
{
    struct subject *s = &w->subjects[index];
    for (size_t i = 0; s->query != NULL && i < w->rig_count; i++) {
        CHASSIS_ASSERT(rig_delete(&w->rigs[i], DRS_KIND_QUERY, names[index], false) == 0);
    }
    w->trial->diffs += s->judge.diffs;
    w->trial->too_costly += s->too_costly;
    judge_fini(&s->judge);
    drs_naive_free(s->naive);
    drs_query_free(s->query);
    chassis_buf_fini(&s->text);
    *s = (struct subject){0};
}

static void check(struct world *w)
{
    for (size_t i = 0; i < QUERIES && !w->failed; i++) {
        struct subject *s = &w->subjects[i];
        const char *wrong =
            s->query != NULL && !s->too_costly
                ? judge_query(&s->judge, w->rigs, names[i], drs_naive_rows(s->naive))
                : NULL;
        if (wrong != NULL) {
            TELL(w, "WRONG: query %s: %s\n", names[i], wrong);
            w->failed = true;
        }
    }
}

static void end_set(struct world *w, int64_t time_ms)
{
    for (size_t i = 0; i < QUERIES; i++) {
        evaluate(&w->subjects[i], time_ms, w->now_ms);
    }
    check(w);
}

/* ---- changes ---- */

/* Nodes are a to e, and relations have the letters behind them. */
static struct chassis_view id_of(unsigned index)
{
    return chassis_view(&"abcdefghijklm"[index], 1);
}

static struct drs_map random_properties(struct world *w, unsigned unique)
{
    static const char *const choices[][2] = {
        {"x", "0;1;1;2;2;3;null"},
        {"y", "0;1;1;2;2;0.1;-2.5;1e300;-1e300;1e-300;9223372036854775807;\"1\";true;null"},
        {"s", "\"a\";\"ab\";\"b\";\"\";null"},
        {"l", "[];[1];[1,2];[2,2,0];[null,1];null"},
        {"t", "-1000;0;1000;2000;6000"},
        {"unread", "0;1"},
    };
    struct drs_entry *entries = DRS_NEW(&w->arena, struct drs_entry, 7);
    size_t count = 0;
    for (unsigned i = 0, rarity = below(w, 3) == 0 ? 4 : 1; i < 6; i++) {
        struct drs_value value;
        CHASSIS_ASSERT(
            drs_json_parse(grammar_pick(&w->prng, choices[i][1]), &w->arena, &value, NULL) == 0);
        if (*choices[i][0] == 't') {
            value.integer += w->now_ms;
        } else if (value.type == DRS_INTEGER && below(w, 8) == 0) {
            value = drs_float((double)value.integer);
        } else if (w->decimals && drs_is_number(value) && below(w, 2) == 0) {
            value = drs_decimal_of(value, &w->arena);
        } else if (value.type == DRS_TEXT && below(w, 4) == 0) { /* too long for a key */
            value.text = chassis_view_str(
                chassis_arena_printf(&w->arena, "%600.*s", CHASSIS_VIEW_ARG(value.text)));
        }
        entries[count] = (struct drs_entry){chassis_view_str(choices[i][0]), value};
        count += below(w, rarity) == 0;
    }
    entries[count++] = (struct drs_entry){chassis_view_str("u"), drs_integer(unique)};
    return drs_map_make(entries, count);
}

static struct drs_element random_element(struct world *w, unsigned source, unsigned index)
{
    struct drs_element e = {.is_relation = (index >= NODES) != (below(w, 50) == 0),
                            .id = id_of(index)};
    struct chassis_view letters =
        grammar_pick(&w->prng, e.is_relation ? ";R;R;R;S;RS" : ";A;A;A;B;B;AB;AB;C;AZ");
    struct chassis_view *labels = DRS_NEW(&w->arena, struct chassis_view, letters.len);
    for (size_t i = 0; i < letters.len; i++) {
        labels[i] = chassis_view(&letters.data[i], 1);
    }
    e.labels = (struct drs_names){labels, letters.len};
    e.properties = random_properties(w, source * IDS + index);
    if (e.is_relation) {
        bool moves = below(w, 2) == 0;
        e.from_id = id_of(moves ? below(w, NODES) : index % NODES);
        e.to_id = id_of(moves ? below(w, NODES) : index / 3);
    }
    return e;
}

/* All but its time. */
static const char *describe(struct world *w, const struct drs_element *e)
{
    struct chassis_buf text = {0};
    chassis_buf_append_view(&text, e->id);
    for (size_t i = 0; i < e->labels.count; i++) {
        chassis_buf_printf(&text, ":%.*s", CHASSIS_VIEW_ARG(e->labels.items[i]));
    }
    chassis_buf_printf(&text, " %.*s%.*s", CHASSIS_VIEW_ARG(e->from_id),
                       CHASSIS_VIEW_ARG(e->to_id));
    drs_json_print(drs_map_value(e->properties), &text);
    const char *copy = chassis_arena_strndup(&w->arena, text.data, text.len);
    chassis_buf_fini(&text);
    return copy;
}

/* Applies a change to all but the engine. */
static void note(struct world *w, unsigned source, struct drs_change change)
{
    const struct drs_element **stored = &w->graph[source][change.element.id.data[0] - 'a'];
    struct drs_element merged = drs_element_merge(*stored, &change.element, &w->arena);
    bool deletes = change.operation == DRS_DELETE;
    merged.time_ms = change.time_ms;
    *stored = deletes ? NULL : drs_element_copy(&merged, &w->arena);
    TELL(w, "  %s %s at %+" PRId64 "\n", deletes ? "delete" : "set", describe(w, &change.element),
         change.time_ms - w->now_ms);
    for (size_t i = 0; i < QUERIES; i++) {
        if (w->subjects[i].query != NULL) {
            drs_naive_change(w->subjects[i].naive, source, &change);
        }
    }
}

/* Whether a row that changed and changed back has a history is the engine's choice. */
static bool can_split(const struct world *w)
{
    bool can = w->rigs->version >= DRS_VERSION_HOLDS;
    for (const struct subject *s = w->subjects; s < w->subjects + QUERIES; s++) {
        can = can && (s->query == NULL || !s->query->reads.versions);
        for (size_t i = 0; s->query != NULL && i < s->query->clause_count; i++) {
            can = can && s->query->clauses[i].kind != DRS_CLAUSE_REMEMBER;
        }
    }
    return can;
}

static void change_set(struct world *w)
{
    struct drs_change changes[6];
    unsigned source = below(w, 5) == 0, count = below(w, 3) == 0 ? 2 + below(w, 5) : 1;
    if (w->disordered) {
        w->source_ms = w->now_ms + 2000 - 1000 * (int64_t)below(w, 8);
    } else if (below(w, 3) != 0) {
        w->source_ms = w->now_ms;
    }
    TELL(w, "changes of %s at %" PRId64 "\n", sources[source], w->now_ms);
    for (unsigned i = 0; i < count; i++) {
        unsigned index = below(w, below(w, 4) == 0 ? NODES : IDS);
        changes[i] = (struct drs_change){DRS_DELETE, {.id = id_of(index)}, w->source_ms};
        if (below(w, source == 0 ? 6 : 2) != 0) {
            changes[i].operation = DRS_INSERT + below(w, 2);
            changes[i].element = random_element(w, source, index);
        }
        note(w, source, changes[i]);
    }
    bool in_parts = can_split(w);
    for (size_t i = 0; i < w->rig_count; i++) {
        for (unsigned k = 0; in_parts && k < count; k++) {
            rig_part(&w->rigs[i], sources[source], &changes[k], k + 1 < count);
        }
        CHASSIS_ASSERT(in_parts || rig_changes(&w->rigs[i], sources[source], changes, count) == 0);
    }
    end_set(w, w->source_ms);
}

/* ---- what else happens ---- */

static void perhaps_kill(struct world *w)
{
    for (size_t i = 0; i < w->rig_count; i++) {
        if (below(w, 15) == 0) {
            TELL(w, "kill %zu\n", i);
            rig_restart(&w->rigs[i]);
        }
    }
}

static bool walk(struct world *w, uint32_t limit)
{
    bool walked = false;
    for (size_t i = 0; i < w->rig_count; i++) {
        walked = rig_walk(&w->rigs[i], limit);
    }
    TELL(w, "%s", walked ? "walk, " : "");
    return walked;
}

static void settle(struct world *w)
{
    for (size_t i = 0; i < w->rig_count; i++) {
        rig_settle(&w->rigs[i]);
    }
}

/* A load is two change sets: its rows, then the removal of all others. With holds they are one step. */
static void reload(struct world *w, unsigned source)
{
    struct drs_change rows[IDS], gone[IDS];
    size_t row_count = 0, gone_count = 0;
    bool holds = w->rigs->version >= DRS_VERSION_HOLDS;
    settle(w);
    TELL(w, "load of %s\n", sources[source]);
    w->source_ms = w->now_ms;
    for (unsigned i = 0; i < IDS; i++) {
        const struct drs_element *old = w->graph[source][i];
        struct drs_change removal = {DRS_DELETE, {.id = id_of(i)}, w->now_ms};
        if (below(w, 4) == 0 && (!holds || can_split(w))) {
            gone[gone_count++] = removal;
            continue;
        }
        struct drs_element e = random_element(w, source, i);
        e = below(w, 3) != 0 && old != NULL ? *old : drs_element_merge(NULL, &e, &w->arena);
        rows[row_count++] = (struct drs_change){DRS_INSERT, e, w->now_ms};
        if (old == NULL || strcmp(describe(w, old), describe(w, &e)) != 0 ||
            !drs_value_same(drs_map_value(old->properties), drs_map_value(e.properties))) {
            note(w, source, removal);
            note(w, source, rows[row_count - 1]);
        }
    }
    for (size_t i = 0; i < w->rig_count; i++) {
        rig_load(&w->rigs[i], sources[source], rows, row_count);
    }
    if (!holds) {
        end_set(w, w->now_ms);
    }
    perhaps_kill(w);
    for (size_t i = 0; i < gone_count; i++) {
        note(w, source, gone[i]);
    }
    settle(w);
    end_set(w, w->now_ms);
}

static void apply(struct world *w, size_t index)
{
    for (size_t i = 0; i < w->rig_count; i++) {
        CHASSIS_ASSERT(rig_query(&w->rigs[i], names[index], (char *)w->subjects[index].text.data,
                                 joins, 2) == 0);
    }
}

static void invent_query(struct world *w, struct subject *s, enum history history)
{
    /* Groups that empty, a count of 0 in a count, optional matches, one element at two places. */
    static const char classics[] =
        "MATCH (a:A) RETURN a.x, count(*);"
        "MATCH (a) OPTIONAL MATCH (a)-->(b) WITH a, count(b) AS n RETURN n, count(n);"
        "MATCH (a) OPTIONAL MATCH (a)-[:R]->(b) RETURN elementId(a), b.x;"
        "MATCH (a)-->(b)-->(c) RETURN a.x, b.y, c.s;"
        "MATCH (a)-[r]->() WITH r MATCH (b)-[r]-(c) RETURN b.x, r.y;"
        "MATCH (a)-->(b)-->(c) WITH b, c, avg(a.y) AS mean RETURN c.x, avg(mean)";
    static const char newer[] =
        "MATCH (a) UNWIND drasi.getVersionsByTimeRange(a, a.t - 3000, a.t + 9000, true) AS v WITH "
        "DISTINCT v "
        "RETURN v.s, drasi.getVersionByTimestamp(v, drasi.changeDateTime(v) - duration('PT1S')).s "
        "AS t;"
        "MATCH (a) RETURN a.s, stDev(a.x), drasi.linearGradient(a.x, a.u);"
        "MATCH (a) RETURN a.u, COUNT { (a)--() };"
        "MATCH (a) WITH COUNT { (a)-->(b) WHERE b.x > 0 } AS n RETURN n, count(*);"
        "MATCH p = (a)-[*2]-() RETURN [n IN nodes(p) | n.x], count(*);"
        "MATCH (a) OPTIONAL MATCH p = (a)-[*0..3]->(:B) RETURN DISTINCT [n IN nodes(p) | n.s];"
        "MATCH (a) WITH a ORDER BY a.s DESC, a.u LIMIT 3 RETURN collect(a.u), collect(DISTINCT "
        "a.x);"
        "MATCH (a) WITH a.u AS u, [(a)--(b) | b] AS l UNWIND l AS b RETURN b.x, sum(u)";
    struct chassis_error err;
    drs_naive_free(s->naive);
    drs_query_free(s->query);
    chassis_buf_clear(&s->text);
    s->too_costly = false;
    if (below(w, 12) == 0) {
        chassis_buf_append_view(&s->text, grammar_pick(&w->prng, classics));
    } else if (w->newest && below(w, 10) == 0) {
        chassis_buf_append_view(&s->text, grammar_pick(&w->prng, newer));
    } else {
        grammar_query(&w->prng, history, w->newest, &s->text);
    }
    /* The first engine sets no timer for a comparison inside trueNowOrLater. */
    uint32_t engine = w->newest ? DRS_ENGINE_NEWEST : DRS_ENGINE_ALARMS - 1;
    if (drs_query_new_for(chassis_buf_view(&s->text), DRS_CYPHER, engine, &s->query, &err) != 0) {
        CHASSIS_PANIC("%s in %s", err.text, s->text.data);
    }
    s->naive = drs_naive_new(s->query, joins, 2, NAIVE_STEPS);
    for (unsigned i = 0; i < SOURCES * IDS; i++) {
        const struct drs_element *e = w->graph[i / IDS][i % IDS];
        if (e != NULL) {
            drs_naive_change(s->naive, i / IDS, &(struct drs_change){DRS_INSERT, *e, e->time_ms});
        }
    }
    evaluate(s, w->now_ms, w->now_ms);
}

static void add_query(struct world *w, size_t index)
{
    struct subject *s = &w->subjects[index];
    enum history history = below(w, 2) == 0 ? HISTORY_NOWHERE
                           : w->disordered  ? HISTORY_AT_FIRST_MATCH
                                            : HISTORY_ANYWHERE;
    remove_query(w, index);
    do { /* most queries should have rows */
        invent_query(w, s, history);
    } while ((drs_naive_rows(s->naive).count < 2 && below(w, 8) != 0) ||
             (w->newest && drs_query_refuse(s->query, NULL) != 0));
    s->judge.by_value = w->decimals;
    s->judge.ordered = s->query->ordered;
    w->trial->queries++;
    TELL(w, "query %s: %s\n", names[index], s->text.data);
    apply(w, index);
    /* The history of a row begins when the walk comes to it. The judge cannot know when that is. */
    for (uint32_t limit = 1; history != HISTORY_NOWHERE && !s->too_costly && walk(w, limit);
         limit++) {
        perhaps_kill(w);
    }
}

static void pass_time(struct world *w)
{
    w->now_ms += below(w, 10) == 0 ? 7000 : 500 * below(w, 3);
    for (struct subject *s = w->subjects; s < w->subjects + QUERIES; s++) {
        while (s->query != NULL && !s->too_costly && drs_naive_due_ms(s->naive) <= w->now_ms) {
            evaluate(s, drs_naive_due_ms(s->naive), drs_naive_due_ms(s->naive));
        }
    }
    bool ticks = below(w, 2) == 0; /* otherwise the next change finds the timers */
    for (struct rig *rig = w->rigs; rig < w->rigs + w->rig_count; rig++) {
        struct drs_agenda agenda = rig_agenda(rig);
        rig->now_ms = w->now_ms;
        CHASSIS_ASSERT(!ticks || agenda.tick_ms > w->now_ms ||
                       rig_command(rig, &drs_tick_layout, &agenda.tick) == 0);
    }
    if (ticks) {
        check(w);
    }
}

static void step(struct world *w, unsigned number)
{
    chassis_prng_init(&w->prng, w->trial->seed * STEPS + number);
    unsigned event = below(w, 100), index = number % QUERIES;
    uint32_t limit = below(w, 8) == 0 ? 0 : 1 + below(w, 4);
    perhaps_kill(w);
    pass_time(w);
    change_set(w);
    if (number / QUERIES == w->trial->seed % 8 || event < 4) {
        add_query(w, index);
    } else if (event < 7 && w->subjects[index].judge.sequence != 0) {
        TELL(w, "upgrade %s\n", names[index]);
        apply(w, index);
    } else if (event == 7) {
        reload(w, index % SOURCES);
    }
    for (size_t i = 0; i < QUERIES; i++) {
        if (w->subjects[i].too_costly) {
            remove_query(w, i);
        }
    }
    if (walk(w, limit)) {
        check(w);
    }
}

bool world_passes(struct trial *trial)
{
    struct world w = {.trial = trial,
                      .rig_count = trial->seed % 32 == 0 || trial->seed % 32 == 17 ? RIGS_MAX : 1,
                      .newest = trial->seed % 4 == 0 || trial->seed % 4 == 3,
                      .decimals = trial->seed % 4 == 3,
                      .disordered = trial->seed % 7 == 0};
    chassis_arena_init(&w.arena, NULL, 0, 0);
    for (struct rig *rig = w.rigs; rig < w.rigs + w.rig_count; rig++) {
        rig_init(rig, NULL);
        rig->version = w.newest ? DRS_ENGINE_NEWEST : rig->version;
        rig->injected = trial->injected;
        rig_restart(rig);
        rig_source(rig, sources[0]);
        rig_source(rig, sources[1]);
    }
    w.now_ms = w.source_ms = w.rigs->now_ms;
    for (unsigned i = 0; i < STEPS && !w.failed; i++) {
        if (!trial->left_out[i]) {
            step(&w, i);
        }
    }
    for (size_t i = 1; i < w.rig_count; i++) {
        if (!judge_stores_equal(w.rigs, &w.rigs[i])) {
            TELL(&w, "WRONG: the stores differ\n");
            w.failed = true;
        }
    }
    for (size_t i = 0; i < QUERIES; i++) {
        remove_query(&w, i);
    }
    for (size_t i = 0; i < w.rig_count; i++) {
        rig_fini(&w.rigs[i]);
    }
    chassis_arena_fini(&w.arena);
    return !w.failed;
}
