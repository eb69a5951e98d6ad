/* Drasi's state machine under the faults of a cluster. The harness compares results and stores. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "commands.h"
#include "drasi/machine/parts.h"
#include "drasi/operators/naive.h"
#include "drasi/plan/plan.h"
#include "rig.h"
#include "sim/cluster/program.h"

enum { ON_ONE_NODE = 0x100, WALKS_MAX = 10000 };

struct workload {
    struct sim_workload base;
    unsigned injected;
    uint64_t load;
};
struct instance {
    struct chassis_state_machine base;
    struct chassis_state_machine_ops ops;
    struct drs_machine *machine;
    const char *tables[REPLICA_TABLES_MAX];
};
static uint64_t results_judged, results_held, stores_judged, stores_with_holds;
static uint64_t stores_selective, index_visits;

/* How many changes of rows all queries have sent. -1 unless the source is held. */
static int64_t sent_while_held(struct chassis_txn *txn)
{
    struct chassis_arena arena;
    struct drs_resource source, *queries;
    struct drs_source_progress progress;
    size_t n = 0;
    int64_t sent = -1;
    chassis_arena_init(&arena, NULL, 0, 0);
    if (drs_read_resource(txn, DRS_KIND_SOURCE, chassis_view_str("s"), &arena, &source, NULL) ==
            0 &&
        drs_read_source(txn, source.number, &arena, &progress, NULL) == 0 && progress.held) {
        CHASSIS_ASSERT(drs_read_resources(txn, DRS_KIND_QUERY, &arena, &queries, &n, NULL) == 0);
        sent = 0;
    }
    for (size_t i = 0; i < n; i++) {
        struct drs_query_progress query;
        CHASSIS_ASSERT(drs_read_query(txn, queries[i].number, &query, NULL) == 0);
        sent += (int64_t)query.results;
    }
    chassis_arena_fini(&arena);
    return sent;
}

/* The checksum of all events becomes part of the result. So it is compared after every command. */
static int apply(void *data, struct chassis_txn *txn, const struct chassis_entry *entry,
                 struct chassis_buf *ret_result)
{
    struct drs_meta meta = {0};
    int64_t sent = sent_while_held(txn);
    int status = replica_apply(drs_machine_schema(data), txn, entry, ret_result);
    CHASSIS_ASSERT(sent < 0 || sent_while_held(txn) <= sent); /* no row changes inside a hold */
    CHASSIS_ASSERT(status == 0 || status == CHASSIS_NOT_FOUND || status == CHASSIS_ABORTED);
    replica_store_get(txn, &drs_table_meta, chassis_view_str(DRS_META_KEY), NULL, &meta, NULL);
    chassis_buf_append_le32(ret_result, meta.checksum);
    return status;
}

/* Upgrades seldom raise a cluster by more than two versions, so the runs begin at several. */
static uint32_t first_version(uint64_t seed)
{
    return seed % 2 != 0   ? DRS_ENGINE_NEWEST
           : seed % 4 == 0 ? DRS_ENGINE_NEWEST - 1
                           : DRS_ENGINE_FIRST;
}

static struct chassis_state_machine *machine_new(struct sim_workload *w, unsigned node)
{
    unsigned injected = ((struct workload *)w)->injected;
    struct instance *i = chassis_base_alloc(sizeof *i);
    injected = injected & ON_ONE_NODE && node != 0 ? 0 : injected % ON_ONE_NODE;
    i->machine = drs_machine_new(&(struct drs_machine_hooks){.injected = injected});
    i->ops = (struct chassis_state_machine_ops){
        .apply = apply, .version = first_version(w->seed), .sealed = true};
    i->base = (struct chassis_state_machine){
        &i->ops, i->machine, i->tables,
        replica_schema_names(drs_machine_schema(i->machine), i->tables), NULL};
    return &i->base;
}

static void machine_free(struct sim_workload *w, struct chassis_state_machine *machine)
{
    index_visits += drs_machine_index_visits(((struct instance *)machine)->machine);
    drs_machine_free(((struct instance *)machine)->machine);
    free(machine);
}

static void next(struct sim_workload *w, struct chassis_prng *prng, struct sim_op *op,
                 struct chassis_buf *ret_command)
{
    op->kind = SIM_OTHER;
    random_command(prng, &((struct workload *)w)->load, ret_command);
}

static bool wrote(struct sim_workload *w, struct sim_op *op, int status, struct chassis_view result)
{
    return status == 0;
}

static void copy_graph(struct rig *rig, struct drs_naive *naive)
{
    uint64_t source = rig_resource(rig, DRS_KIND_SOURCE, "s").number;
    struct replica_scan s =
        replica_scan_begin(rig->txn, &drs_table_elements, chassis_view(NULL, 0));
    for (; s.more; replica_scan_next(&s)) {
        struct drs_stored_element stored;
        CHASSIS_ASSERT(replica_store_decode(s.table, s.key, s.value, NULL, &stored, NULL) == 0);
        struct chassis_reader in = chassis_reader(stored.body);
        if (stored.source == source) {
            drs_naive_change(
                naive, 0,
                &(struct drs_change){DRS_INSERT, drs_element_decode(&in, &rig->arena), 1});
        }
    }
    CHASSIS_ASSERT(replica_scan_end(&s, 0, NULL) == 0);
}

static int by_value(const void *a, const void *b)
{
    return drs_value_order(*(const struct drs_value *)a, *(const struct drs_value *)b);
}

static bool as_from_scratch(struct rig *rig, const struct drs_spec *query)
{
    struct drs_page page =
        rig_rows(rig, chassis_arena_strndup(&rig->arena, query->name.data, query->name.len));
    struct drs_value *rows = DRS_NEW(&rig->arena, struct drs_value, page.n);
    for (size_t i = 0; i < page.n; i++) {
        rows[i] = drs_list(page.rows[i].after, page.header.n);
    }
    qsort(rows, page.n, sizeof *rows, by_value);
    struct drs_plan *plan;
    CHASSIS_ASSERT(drs_plan_new(query, DRS_ENGINE_NEWEST, &plan, NULL) == 0);
    struct drs_naive *naive = drs_naive_new(plan->query, plan->joins, plan->n_joins, 0);
    copy_graph(rig, naive);
    CHASSIS_ASSERT(drs_naive_evaluate(naive, 1, 1, NULL) == 0);
    struct drs_list fresh = drs_naive_rows(naive);
    bool same = drs_value_same(drs_list(rows, page.n), drs_list(fresh.items, fresh.count));
    drs_naive_free(naive);
    drs_plan_free(plan);
    results_judged++;
    return same;
}

static struct drs_source_progress source_progress(struct rig *rig)
{
    struct drs_source_progress progress;
    uint64_t source = rig_resource(rig, DRS_KIND_SOURCE, "s").number;
    CHASSIS_ASSERT(drs_read_source(rig_txn(rig), source, &rig->arena, &progress, NULL) == 0);
    return progress;
}

/* The query keeps its old rows, and a load, a transaction or a sweep is the reason. */
static bool holds_rows(struct rig *rig, uint64_t query)
{
    bool holds = false, sweeps = false;
    struct replica_scan s =
        replica_scan_begin(rig_txn(rig), &drs_table_parts, chassis_view(NULL, 0));
    for (; s.more; replica_scan_next(&s)) {
        struct drs_stored_part part;
        CHASSIS_ASSERT(replica_store_decode(s.table, s.key, s.value, &rig->arena, &part, NULL) ==
                       0);
        holds =
            holds || (part.type == DRS_PART_BUILD && part.owner == query && part.held_rows != 0);
        sweeps = sweeps || part.type == DRS_PART_SWEEP;
    }
    CHASSIS_ASSERT(replica_scan_end(&s, 0, NULL) == 0);
    return holds && rig->version >= DRS_VERSION_HOLDS && (sweeps || source_progress(rig).held);
}

/* `at_rest`: no query may hold its rows or still bootstrap. */
static bool results_right(struct sim_workload *w, struct rig *rig, unsigned node, bool at_rest)
{
    struct drs_resource *queries;
    size_t n;
    bool ok = true;
    CHASSIS_ASSERT(
        drs_read_resources(rig_txn(rig), DRS_KIND_QUERY, &rig->arena, &queries, &n, NULL) == 0);
    for (size_t i = 0; ok && i < n; i++) {
        const struct drs_spec *q = &queries[i].spec;
        bool remembers = memmem(q->text.data, q->text.len, "drasi.", 6) != NULL;
        bool holds = holds_rows(rig, queries[i].number);
        bool current = queries[i].state == DRS_STATE_RUNNING && !holds;
        results_held += holds;
        ok = queries[i].error.len == 0 &&
             (current ? remembers || as_from_scratch(rig, q) : !at_rest);
        if (!ok && !w->quiet) {
            fprintf(stderr, "node %u has a wrong result of %.*s (version %u, %s, %s)\n", node,
                    CHASSIS_VIEW_ARG(q->text), rig->version, drs_state_text(queries[i].state),
                    at_rest ? "at rest" : "as the clients left it");
        }
    }
    return ok;
}

static void copy_store(struct rig *rig, struct chassis_store *store)
{
    const struct replica_schema *schema = drs_machine_schema(rig->machine);
    struct chassis_txn *from, *to;
    CHASSIS_ASSERT(chassis_store_begin(store, false, &from, NULL) == 0);
    CHASSIS_ASSERT(chassis_store_begin(rig->store, true, &to, NULL) == 0);
    for (size_t i = 0; i < REPLICA_TABLES_MAX && schema->tables[i] != NULL; i++) {
        struct replica_scan s = replica_scan_begin(from, schema->tables[i], chassis_view(NULL, 0));
        for (; s.more; replica_scan_next(&s)) {
            CHASSIS_ASSERT(chassis_txn_put(to, s.table->number, s.key, s.value) == 0);
        }
        CHASSIS_ASSERT(replica_scan_end(&s, 0, NULL) == 0);
    }
    CHASSIS_ASSERT(chassis_txn_commit(to, NULL) == 0);
    chassis_txn_abort(from);
}

/* What a connector and a leader would do next: end the load or transaction, and make all walks. */
static bool come_to_rest(struct rig *rig)
{
    struct drs_source_progress progress = source_progress(rig);
    struct drs_changes last = {.source = chassis_view_str("s")};
    struct drs_load end = {last.source, 0, DRS_LOAD_END, .position = progress.position};
    if (progress.position.load != 0 && !progress.loaded) {
        CHASSIS_ASSERT(rig_command(rig, &drs_load_layout, &end) == 0);
    } else if (progress.held) {
        CHASSIS_ASSERT(rig_command(rig, &drs_changes_layout, &last) == 0);
    }
    for (int i = 0; i < WALKS_MAX; i++) {
        if (!rig_walk(rig, 0)) {
            return true;
        }
    }
    return false;
}

/* The clients may stop inside a load. So a copy of the store is judged as it is, and at rest. */
static bool check(struct sim_workload *w, struct chassis_store *store, unsigned node)
{
    struct rig rig;
    rig_init(&rig, NULL);
    copy_store(&rig, store);
    rig.version = rig_agenda(&rig).engine;
    stores_judged++;
    stores_with_holds += rig.version >= DRS_VERSION_HOLDS;
    stores_selective += rig.version >= DRS_ENGINE_SELECTIVE;
    bool ok = results_right(w, &rig, node, false);
    if (ok && chassis_txn_count(rig_txn(&rig), drs_table_resources.number) != 0) {
        CHASSIS_ASSERT(come_to_rest(&rig));
        ok = results_right(w, &rig, node, true);
    }
    rig_fini(&rig);
    return ok;
}

static struct sim_workload *workload_new(unsigned injected)
{
    struct workload *w = chassis_base_alloc(sizeof *w);
    *w = (struct workload){{"drasi", .n_keys = 1, .upgrades = true, .machine_new = machine_new,
                            .machine_free = machine_free, .next = next, .wrote = wrote,
                            .check = check},
                           injected,
                           0};
    return &w->base;
}

static void workload_free(struct sim_workload *w)
{
    free(w);
}

static void summary(void)
{
    printf("  %llu results were computed from scratch\n", (unsigned long long)results_judged);
    printf(
        "  %llu of %llu stores were of a version with holds; %llu results were held at the end\n",
        (unsigned long long)stores_with_holds, (unsigned long long)stores_judged,
        (unsigned long long)results_held);
    printf("  %llu were of a version with guards; the predicate index had %llu visits\n",
           (unsigned long long)stores_selective, (unsigned long long)index_visits);
}

int main(int argc, char **argv)
{
    static const struct sim_injected injected[] = {
        {"one node forgets history", .workload = ON_ONE_NODE | DRS_INJECTED_REMEMBER},
        {"all nodes miscount matches", .workload = DRS_INJECTED_MATCH},
        {"one node's index ignores old values",
         .workload = ON_ONE_NODE | DRS_INJECTED_INDEX_BEFORE},
        {"a leader takes its own clock", .consensus = CHASSIS_INJECTED_OWN_CLOCK},
    };
    static const struct sim_program program = {
        "drasi", workload_new, workload_free, injected, sizeof injected / sizeof *injected,
        summary};
    return sim_program_main(&program, argc, argv);
}
