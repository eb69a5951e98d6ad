/* What one command may write, and what its rows cost the feed. */
#include "fake_consensus.h"
#include "replica/replica.h"
#include "test.h"
#include "testing/sim.h"

/* Adds `rows` rows with this name, sets the counter of that name and deletes the counter "old". */
#define ORDER(FIELD, RECORD, LIST, LOCAL)                                                          \
    FIELD(name, TEXT, 1, 16) FIELD(rows, U32, 1, 0) FIELD(refuse, U32, 1, 1)
RECORD_DEFINE(order, 1, "order", ORDER);

enum { WATCHERS = 2 * 40 };
static const struct replica_table rows = {1, "rows", .layout = &order_layout};

static struct {
    struct chassis_sim *sim;
    struct chassis_consensus node;
    struct replica replica;
    struct replica_watcher watchers[WATCHERS];
    char filters[WATCHERS][8];
    unsigned got[WATCHERS], asked;
} w;

static int apply_order(struct replica_change *change, const void *command);

static int event(struct replica_feed_group *group, struct replica_position at,
                 struct chassis_view key, struct chassis_view value,
                 struct replica_feed_batch *batch, struct chassis_error *err)
{
    w.asked++;
    replica_feed_batch_add(batch, group, at.revision, 1);
    return 0;
}

static int subjects(struct replica_feed *feed, struct chassis_txn *txn, struct chassis_view key,
                    struct chassis_view value, struct chassis_error *err)
{
    struct order o;
    assert_ok(replica_store_decode(&rows, key, value, NULL, &o, err));
    replica_feed_subject(feed, o.name);
    replica_feed_subject(feed, o.name); /* still one event */
    return 0;
}

static const struct replica_history history = {&rows, .event = event, .subjects = subjects,
                                               .filter_options = 1};
static const struct replica_command commands[] = {{&order_layout, .apply = apply_order}, {0}};
static const struct replica_schema schema = {
    "rows", {&replica_meta, &rows}, &replica_meta, {&history}, .commands = {commands}};

static int apply_order(struct replica_change *change, const void *command)
{
    const struct order *o = command;
    for (uint32_t i = 0; i < o->rows; i++) {
        replica_history_append(change, &history, o);
    }
    replica_change_put(change, &replica_meta, o->name, &(struct replica_counter){1});
    replica_change_put(change, &replica_meta, o->name, &(struct replica_counter){o->rows});
    if (o->refuse) {
        replica_change_del(change, &replica_meta, V("old"));
        return replica_change_refuse(change, CHASSIS_ABORTED, "too late");
    }
    return 0;
}

static int apply(uint32_t level, const char *name, uint32_t n, bool refuse)
{
    struct chassis_buf command = {0}, result = {0};
    struct chassis_txn *txn;
    record_encode(&order_layout, 1, &(struct order){V(name), n, refuse}, &command);
    struct chassis_entry entry = {
        .version = 1, .level = level, .command = chassis_buf_view(&command)};
    assert_ok(chassis_store_begin(w.node.store, true, &txn, NULL));
    int r = replica_apply(&schema, txn, &entry, &result);
    assert_ok(chassis_txn_commit(txn, NULL));
    chassis_buf_fini(&command);
    chassis_buf_fini(&result);
    return r;
}

/* A counter, or for NULL the number of rows. */
static uint64_t stored(const char *name)
{
    struct chassis_txn *txn;
    assert_ok(chassis_store_begin(w.node.store, false, &txn, NULL));
    uint64_t value = chassis_txn_count(txn, rows.number);
    if (name != NULL) {
        assert_ok(replica_store_counter(txn, &replica_meta, name, &value, NULL));
    }
    chassis_txn_abort(txn);
    return value;
}

static void on_loop(void (*fn)(void *data))
{
    chassis_sim_call(w.node.executor, fn, NULL);
    chassis_sim_run(w.sim, CHASSIS_NS_PER_MS * 100, NULL, NULL);
}

static void start(void *data)
{
    replica_start(&w.replica, &w.node, w.node.executor);
}

static void stop(void *data)
{
    replica_stop(&w.replica);
}

static int setup(void **state)
{
    static const char *const names[] = {"meta", "rows"};
    memset(&w, 0, sizeof w);
    w.sim = chassis_sim_new(1);
    w.replica.schema = &schema;
    w.node.leader = true;
    w.node.executor = chassis_sim_executor(chassis_sim_host_new(w.sim, "one"), "loop", 0);
    assert_ok(chassis_repository_memory.open(
        &(struct chassis_repository_options){.tables = names, .n_tables = 2}, &w.node.store, NULL));
    on_loop(start);
    return 0;
}

static int teardown(void **state)
{
    on_loop(stop);
    chassis_store_close(w.node.store);
    chassis_sim_free(w.sim);
    return 0;
}

static void a_later_table_raises_the_version_of_the_build(void **state)
{
    static const struct replica_table later = {2, "later", .layout = &order_layout, .since = 3};
    static const struct replica_schema grown = {
        "rows", {&replica_meta, &rows, &later}, &replica_meta, .commands = {commands}};
    struct replica *replica = test_alloc(sizeof *replica);
    *replica = (struct replica){.schema = &grown};
    struct chassis_state_machine machine = replica_machine(replica);
    assert_int_equal(machine.ops->version, 3);
    assert_int_equal(machine.table_versions[1], 1);
    assert_int_equal(machine.table_versions[2], 3);
}

static void a_refusal_takes_back_what_the_command_wrote(void **state)
{
    assert_int_equal(replica_machine(&w.replica).ops->level, REPLICA_LEVEL_UNDO);
    assert_ok(apply(REPLICA_LEVEL_UNDO, "old", 2, false));
    assert_ok(apply(REPLICA_LEVEL_UNDO, "a", 3, false));
    assert_int_equal(apply(REPLICA_LEVEL_UNDO, "a", 4, true), CHASSIS_ABORTED);
    assert_int_equal(apply(REPLICA_LEVEL_UNDO, "b", 4, true), CHASSIS_ABORTED);
    assert_int_equal(stored(NULL), 5);
    assert_int_equal(stored("old"), 2);
    assert_int_equal(stored("a"), 3);
    assert_int_equal(stored("b"), 0);
    assert_int_equal(stored(REPLICA_COUNTER_REVISION), 2);
}

static void beside_older_builds_the_writes_stay(void **state)
{
    assert_int_equal(apply(1, "a", 4, true), CHASSIS_INTERNAL);
    assert_int_equal(stored(NULL), 4);
}

static void rows_beyond_65536_take_the_next_revision(void **state)
{
    struct replica_position next;
    uint64_t gap;
    assert_ok(apply(1, "a", 65536, false));
    assert_int_equal(stored(REPLICA_COUNTER_REVISION), 1);
    assert_ok(apply(1, "a", 65537, false));
    assert_int_equal(stored(REPLICA_COUNTER_REVISION), 3);
    assert_int_equal(stored(NULL), 2 * 65536 + 1);
    assert_true(replica_event_id_parse("2.65535", &next, &gap));
    assert_true(next.revision == 3 && next.sub == 0);
}

static int take(struct replica_watcher *watcher, struct replica_feed_batch *batch)
{
    w.got[watcher - w.watchers] += (unsigned)batch->n;
    return 0;
}

static void ended(struct replica_watcher *watcher, const struct chassis_error *err)
{
}

/* The words over a, b and c, by length: "", "a", "b", "c", "aa" … */
static void word(unsigned number, char *out)
{
    for (; number != 0; number = (number - 1) / 3) {
        *out++ = (char)('a' + (number - 1) % 3);
    }
    *out = '\0';
}

static void watch(void *data)
{
    static const struct replica_watcher_ops ops = {take, ended};
    for (unsigned i = 0; i < WATCHERS; i++) {
        w.filters[i][0] = (char)('0' + i % 2);
        word(i / 2 * 7 % 40, w.filters[i] + 1);
        w.watchers[i].ops = &ops;
        assert_ok(replica_feed_add(w.replica.feeds, &w.watchers[i], V(w.filters[i]), NULL));
    }
    for (unsigned i = 0; i < WATCHERS; i += 3) {
        replica_feed_remove(w.replica.feeds, &w.watchers[i]);
    }
}

static void notify(void *data)
{
    replica_feed_notify(w.replica.feeds);
}

static void a_row_costs_only_the_watchers_of_its_prefixes(void **state)
{
    on_loop(watch);
    for (unsigned number = 1; number < 121; number++) {
        char name[8];
        unsigned wanted = 0;
        word(number, name);
        memset(w.got, 0, sizeof w.got);
        w.asked = 0;
        assert_ok(apply(1, name, 1, false));
        on_loop(notify);
        for (unsigned i = 0; i < WATCHERS; i++) {
            bool wants = i % 3 != 0 && chassis_view_starts_with(V(name), V(w.filters[i] + 1));
            assert_int_equal(w.got[i], wants);
            wanted += wants;
        }
        assert_int_equal(w.asked, wanted);
    }
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_refusal_takes_back_what_the_command_wrote),
        TEST(a_later_table_raises_the_version_of_the_build),
        TEST(beside_older_builds_the_writes_stay),
        TEST(rows_beyond_65536_take_the_next_revision),
        TEST(a_row_costs_only_the_watchers_of_its_prefixes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
