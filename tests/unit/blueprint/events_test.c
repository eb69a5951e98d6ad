/* The publisher over a fake consensus and a broker that loses connections: every change is stored
 * once and in order, whoever is away. The broker here does not know duplicates: they would show. */
#include "base/prng.h"
#include "blueprint/events.h"
#include "world.h"

enum { STORED_MAX = 20000, BATCH_MAX = 600, PENDING_MAX = 64 };

typedef char id_text[REPLICA_EVENT_ID_MAX];

struct batch {
    id_text ids[BATCH_MAX];
    unsigned n;
};

/* A stream of a broker. What is sent waits a while, then is stored, or not. */
static struct {
    struct replica_sink sink;
    struct chassis_prng prng;
    struct chassis_timer timer;
    id_text stored[STORED_MAX];
    unsigned n_stored;
    struct batch making, pending[PENDING_MAX];
    unsigned first, n_pending;
    bool finding, full;
    unsigned trouble; /* percent of everything that fails */
    bool away;
    unsigned finds, lost;
    char gap[128];
} broker;

static bool goes_wrong(void)
{
    return chassis_prng_below(&broker.prng, 100) < broker.trouble;
}

static void store(const struct batch *b, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        assert_true(broker.n_stored < STORED_MAX);
        memcpy(broker.stored[broker.n_stored++], b->ids[i], sizeof(id_text));
    }
}

static void lose(void)
{
    broker.n_pending = 0;
    broker.lost++;
    broker.making.n = 0;
    broker.finding = true;
    chassis_post_after(w.loop, &broker.timer, 100 * CHASSIS_NS_PER_MS);
    broker.sink.handlers.lost(broker.sink.data, CHASSIS_UNAVAILABLE, "as the test wants");
}

static void arm(void)
{
    if (broker.timer.due_ns == 0) {
        chassis_post_after(w.loop, &broker.timer, CHASSIS_NS_PER_MS);
    }
}

static void answer_find(void)
{
    broker.finding = false;
    broker.finds++;
    if (broker.away || goes_wrong()) {
        lose();
        return;
    }
    broker.sink.handlers.found(broker.sink.data,
                               broker.n_stored != 0 ? broker.stored[broker.n_stored - 1] : "");
}

/* The oldest batch: stored and told; stored in part or as a whole and not told; not at all. */
static void answer_batch(void)
{
    const struct batch *b = &broker.pending[broker.first];
    if (broker.away) {
        lose();
        return;
    }
    if (goes_wrong()) {
        store(b, (unsigned)chassis_prng_below(&broker.prng, b->n + 1));
        lose();
        return;
    }
    store(b, b->n);
    broker.first = (broker.first + 1) % PENDING_MAX;
    broker.n_pending--;
    broker.sink.handlers.stored(broker.sink.data, 0);
}

static void on_timer(struct chassis_timer *timer)
{
    if (broker.finding) {
        answer_find();
    } else if (broker.n_pending != 0) {
        answer_batch();
    }
    if (broker.full) {
        broker.full = false;
        broker.sink.handlers.writable(broker.sink.data);
    }
    if (broker.finding || broker.n_pending != 0) {
        arm();
    }
}

static void find(struct replica_sink *sink, const char *source)
{
    broker.finding = true;
    broker.n_pending = broker.making.n = 0;
    arm();
}

static size_t add(struct replica_sink *sink, const struct chassis_event *event)
{
    struct batch *b = &broker.making;
    assert_true(b->n < BATCH_MAX);
    snprintf(b->ids[b->n++], sizeof(id_text), "%.*s", CHASSIS_VIEW_ARG(event->id));
    if (chassis_view_eq(event->type, V("draft.blueprint.gap"))) {
        snprintf(broker.gap, sizeof broker.gap, "%.*s %.*s", CHASSIS_VIEW_ARG(event->id),
                 CHASSIS_VIEW_ARG(event->data));
    }
    return b->n * 100;
}

static void give_up(struct replica_sink *sink, const struct chassis_error *err)
{
    lose();
}

static int send_batch(struct replica_sink *sink)
{
    bool full = broker.n_pending == PENDING_MAX || goes_wrong();
    if (!full) {
        broker.pending[(broker.first + broker.n_pending++) % PENDING_MAX] = broker.making;
    }
    broker.full = broker.full || full;
    broker.making.n = 0;
    arm();
    return full ? CHASSIS_RESOURCE_EXHAUSTED : 0;
}

static void close_sink(struct replica_sink *sink)
{
    broker.finding = broker.full = false;
    broker.n_pending = broker.making.n = 0;
}

/* --- a node with a publisher --- */

static void start(uint64_t seed, const struct bp_kv_options *kv)
{
    static const struct replica_sink_ops ops = {find, add, send_batch, give_up, close_sink};
    world_init(seed, kv, NULL);
    memset(&broker, 0, sizeof broker);
    broker.sink.ops = &ops;
    broker.timer.run = on_timer;
    chassis_prng_init(&broker.prng, seed);
    w.blueprint.replica.events = &bp_events;
    w.blueprint.replica.sink = &broker.sink;
    on_loop(do_start, NULL);
    run_ms(1000);
}

static void set_three(void)
{
    struct bp_kv_op ops[3] = {{SET("x", "1")}, {SET("y", "2")}, {SET("z", "3")}};
    struct bp_kv_txn m = {.actor = V("t"), .success = {ops, 3}};
    apply(&bp_kv_txn_layout, &m);
}

static void join(unsigned n)
{
    struct bp_sd_register m = {V("t"), V(test_printf("pid-%u", n)), V("svc"),
                               V(test_printf("nonce-of-sixteen-%u", n)), false};
    apply(&bp_sd_register_layout, &m);
}

/* --- what must be stored --- */

static int compare_id(const struct replica_row *row, void *data)
{
    unsigned *n = data;
    id_text id;
    replica_event_id(row->at, id);
    if (*n >= broker.n_stored || strcmp(broker.stored[*n], id) != 0) {
        fail_msg("stored event %u is '%s', not '%s'", *n,
                 *n < broker.n_stored ? broker.stored[*n] : "(none)", id);
    }
    (*n)++;
    return 0;
}

static void assert_all_stored(void)
{
    unsigned n = 0;
    struct chassis_txn *txn = begin_read(w.node.store);
    assert_ok(replica_history_each(&bp_schema, txn, (struct replica_position){1, 0}, compare_id, &n,
                                   NULL));
    chassis_txn_abort(txn);
    assert_int_equal(n, broker.n_stored);
}

static void changes_are_published_in_order_with_their_revision_as_id(void **state)
{
    start(1, NULL);
    set("a", "1"); /* revision 2: the node's key took the first */
    tell_leadership(true);
    run_ms(200);
    set_three();
    set("a", NULL);
    join(1);
    run_ms(200);
    assert_all_stored();
    static const char *const first[] = {"2", "3", "4", "4.1", "4.2", "5", "6"};
    for (unsigned i = 0; i < TEST_COUNT(first); i++) {
        assert_string_equal(broker.stored[i], first[i]); /* 3 is the record `leader` */
    }
}

static void a_follower_publishes_nothing(void **state)
{
    start(2, NULL);
    set("a", "1");
    run_ms(1000);
    assert_int_equal(broker.finds, 0);
    tell_leadership(true);
    run_ms(200);
    tell_leadership(false);
    unsigned before = broker.n_stored;
    set("a", "2");
    run_ms(1000);
    assert_int_equal(broker.n_stored, before);
}

/* Without trouble, with little, with much; leaders come and go, the node is restarted. */
static void every_change_is_stored_once_whatever_breaks(void **state)
{
    for (uint64_t seed = 1; seed <= 30; seed++) {
        start(seed, NULL);
        struct chassis_prng prng;
        chassis_prng_init(&prng, seed + 1000);
        broker.trouble = (unsigned)chassis_prng_below(&prng, 40);
        tell_leadership(true);
        for (unsigned i = 0; i < 400; i++) {
            char key[16];
            snprintf(key, sizeof key, "k%u", (unsigned)chassis_prng_below(&prng, 20));
            switch (chassis_prng_below(&prng, 12)) {
            case 0:
                set_three();
                break;
            case 1:
                join(i);
                break;
            case 2:
                run_ms(chassis_prng_below(&prng, 50));
                break;
            case 3:
                broker.away = chassis_prng_below(&prng, 3) == 0;
                break;
            case 4:
                if (chassis_prng_below(&prng, 4) == 0) {
                    tell_leadership(false);
                    tell_leadership(true);
                }
                break;
            case 5:
                if (chassis_prng_below(&prng, 8) == 0) {
                    on_loop(do_stop, NULL);
                    run_ms(5);
                    on_loop(do_start, NULL);
                    tell_leadership(true);
                }
                break;
            case 6:
                set(key, NULL);
                break;
            default:
                set(key, "v");
                break;
            }
        }
        broker.away = false;
        broker.trouble = 0;
        run_ms(60000);
        assert_all_stored();
        world_stop(state);
    }
}

static uint64_t position(void)
{
    uint64_t revision;
    struct chassis_txn *txn = begin_read(w.node.store);
    assert_int_equal(bp_events_offset.get(&w.blueprint.replica, txn, &revision, NULL), 0);
    chassis_txn_abort(txn);
    return revision;
}

static void the_position_is_remembered_now_and_then_and_not_for_its_own_sake(void **state)
{
    start(3, NULL);
    tell_leadership(true);
    set("a", "1");
    set("a", "2");
    run_ms(6000);
    uint64_t first = position();
    assert_true(first >= 3);
    unsigned proposals = w.node.proposals;
    run_ms(60000); /* its own record was published meanwhile */
    assert_int_equal(position(), first);
    assert_int_equal(w.node.proposals, proposals);
    assert_all_stored();
}

static void after_the_stream_was_emptied_it_goes_on_behind_the_remembered_position(void **state)
{
    start(4, NULL);
    tell_leadership(true);
    set("a", "1");
    run_ms(6000);
    uint64_t remembered = position();
    tell_leadership(false);
    broker.n_stored = 0;
    set("a", "2");
    tell_leadership(true);
    run_ms(500);
    struct replica_position next;
    uint64_t gap;
    assert_true(replica_event_id_parse(broker.stored[0], &next, &gap));
    assert_int_equal(next.revision, remembered + 1);
}

static void compaction_waits_for_what_is_not_published(void **state)
{
    struct bp_kv_options kv = {.keep_revisions = 10, .keep_ms = 1, .compact_step = 5};
    start(5, &kv);
    tell_leadership(true);
    run_ms(200);
    broker.away = true;
    for (unsigned i = 0; i < 200; i++) {
        set("same", "v");
        run_ms(20);
    }
    run_ms(20000);
    broker.away = false;
    run_ms(20000);
    /* Nothing was left out, although by now most of it is compacted. */
    uint64_t expected = 0;
    for (unsigned i = 0; i < broker.n_stored; i++) {
        struct replica_position next;
        uint64_t gap;
        assert_true(replica_event_id_parse(broker.stored[i], &next, &gap));
        assert_int_equal(gap, 0);
        assert_true(expected == 0 || next.revision == expected);
        expected = next.revision + 1;
    }
    assert_true(broker.n_stored > 200);
    assert_true(counter(BP_COUNTER_FLOOR) > 100);
}

static void what_is_compacted_unpublished_is_told_once(void **state)
{
    struct bp_kv_options kv = {.keep_revisions = 10, .keep_ms = 1, .compact_step = 5};
    start(6, &kv);
    tell_leadership(true);
    set("a", "1");
    run_ms(6000);
    tell_leadership(false);
    struct bp_kv_compact compact = {.revision = 40};
    for (unsigned i = 0; i < 50; i++) {
        set("same", "v");
    }
    apply(&bp_kv_compact_layout, &compact); /* another leader's, that did not wait */
    unsigned before = broker.n_stored;
    tell_leadership(true);
    run_ms(500);
    assert_memory_equal(broker.stored[before], "gap-", 4);
    unsigned gaps = 0;
    tell_leadership(false);
    tell_leadership(true);
    run_ms(500);
    for (unsigned i = 0; i < broker.n_stored; i++) {
        gaps += memcmp(broker.stored[i], "gap-", 4) == 0;
    }
    assert_int_equal(gaps, 1);
    assert_string_equal(broker.gap, "gap-5-40 {\"fromRevision\":\"5\",\"throughRevision\":\"40\"}");
}

static void a_stream_that_knows_more_than_this_cluster_is_not_written(void **state)
{
    start(7, NULL);
    snprintf(broker.stored[broker.n_stored++], sizeof(id_text), "1000000");
    tell_leadership(true);
    set("a", "1");
    run_ms(10000);
    assert_int_equal(broker.n_stored, 1);
    assert_true(broker.finds > 2); /* it may be that this node is behind */
}

static void ids_read_back(void **state)
{
    static const struct {
        const char *id;
        struct replica_position next;
        uint64_t gap;
    } good[] = {{"17", {17, 1}, 0}, {"17.3", {17, 4}, 0}, {"gap-18-29", {18, 0}, 29}};
    static const char *const bad[] = {"",    "x",     "0",    "17.",    "17.x",
                                      "17 ", "gap-1", "gap-", "1.70000"};
    struct replica_position next;
    uint64_t gap;
    for (unsigned i = 0; i < TEST_COUNT(good); i++) {
        assert_true(replica_event_id_parse(good[i].id, &next, &gap));
        assert_int_equal(next.revision, good[i].next.revision);
        assert_int_equal(next.sub, good[i].next.sub);
        assert_int_equal(gap, good[i].gap);
    }
    for (unsigned i = 0; i < TEST_COUNT(bad); i++) {
        assert_false(replica_event_id_parse(bad[i], &next, &gap));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(changes_are_published_in_order_with_their_revision_as_id),
        TEST(a_follower_publishes_nothing),
        cmocka_unit_test(every_change_is_stored_once_whatever_breaks),
        TEST(the_position_is_remembered_now_and_then_and_not_for_its_own_sake),
        TEST(after_the_stream_was_emptied_it_goes_on_behind_the_remembered_position),
        TEST(compaction_waits_for_what_is_not_published),
        TEST(what_is_compacted_unpublished_is_told_once),
        TEST(a_stream_that_knows_more_than_this_cluster_is_not_written),
        cmocka_unit_test(ids_read_back),
    };
    return cmocka_run_group_tests_name("blueprint events", tests, NULL, NULL);
}
