/* The kit under a service of notes, in virtual time: what Blueprint's tests do not reach. */
#include "replica/replica.h"
#include "array_store.h"
#include "fake_consensus.h"
#include "testing/sim.h"
#include "test.h"

#define NOTE(FIELD, RECORD, LIST, LOCAL) FIELD(number, U32, 1, 100) FIELD(colour, U32, 2, 0)
RECORD_DEFINE(note, 1, "note", NOTE);

static const struct replica_table notes = {1, "notes", .layout = &note_layout};
static const struct replica_history history = {&notes, .keep = 4};

static int apply_note(struct replica_change *change, const void *command)
{
    replica_history_append(change, &history, command);
    return replica_change_reply(change, command);
}

static const struct replica_command commands[] = {
    {&note_layout, apply_note, .result = &note_layout}, {0}};
static const struct replica_schema schema = {
    "notes", {&replica_meta, &notes}, &replica_meta, {&history}, .commands = {commands}};

static struct {
    struct chassis_sim *sim;
    struct chassis_consensus node;
    struct chassis_state_machine machine;
    struct replica replica;
    struct chassis_proposal proposal;
    struct replica_watcher watcher;
    struct replica_sink sink;
    struct chassis_buf ids;
    unsigned done, batches;
    int ended;
} w;

static void on_loop(void (*fn)(void *data), void *data)
{
    chassis_sim_call(w.node.executor, fn, data);
    chassis_sim_run(w.sim, 10 * CHASSIS_NS_PER_S, NULL, NULL);
}

static int describe(struct chassis_txn *txn, const struct replica_row *row,
                    struct chassis_arena *arena, struct chassis_event *event,
                    struct chassis_error *err)
{
    return 0;
}

/* A stream that is empty at each connection. */
static void sink_start(struct replica_sink *sink, const char *source)
{
    sink->handlers.found(sink->data, "");
}

static size_t sink_add(struct replica_sink *sink, const struct chassis_event *event)
{
    chassis_buf_printf(&w.ids, "%.*s ", CHASSIS_VIEW_ARG(event->id));
    return 0;
}

static int sink_send(struct replica_sink *sink)
{
    w.batches++;
    return 0;
}

static void sink_stop(struct replica_sink *sink)
{
    w.batches = 0;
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
    static const struct replica_events events = {.describe = describe};
    static const struct replica_sink_ops ops = {sink_start, sink_add, sink_send, NULL, sink_stop};
    memset(&w, 0, sizeof w);
    w.sim = chassis_sim_new(1);
    w.sink.ops = &ops;
    w.replica = (struct replica){&schema, &events, .sink = &w.sink, .leader = true};
    w.machine = replica_machine(&w.replica);
    w.node.machine = &w.machine;
    w.node.leader = true;
    w.node.store = array_store_of(&schema);
    w.node.executor = chassis_sim_executor(chassis_sim_host_new(w.sim, "one"), "loop", 0);
    on_loop(start, NULL);
    return 0;
}

static int teardown(void **state)
{
    on_loop(stop, NULL);
    chassis_buf_fini(&w.proposal.result);
    chassis_buf_fini(&w.ids);
    chassis_store_close(w.node.store);
    chassis_sim_free(w.sim);
    return 0;
}

static void done(struct chassis_proposal *proposal)
{
    w.done++;
}

static void propose(void *note)
{
    chassis_buf_fini(&w.proposal.result);
    replica_propose(&w.node, &w.proposal, &note_layout, note, w.node.executor, done);
}

static int write_note(uint32_t number, uint32_t colour)
{
    w.done = 0;
    on_loop(propose, &(struct note){number, colour});
    assert_int_equal(w.done, 1);
    return w.proposal.status;
}

static void write_notes(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        assert_int_equal(write_note(i, 0), 0);
    }
}

static int compare_stored(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct replica_scan s = replica_scan_begin(txn, &notes, chassis_view(NULL, 0));
    assert_memory_equal(s.value.data, "\1\1\5", 3);
    replica_scan_next(&s);
    assert_memory_equal(s.value.data, "\2\1\6\7", 4);
    return replica_scan_end(&s, 0, err);
}

static void a_new_field_waits_for_the_cluster_version(void **state)
{
    assert_int_equal(w.machine.ops->version, 2);
    assert_int_equal(write_note(6, 7), CHASSIS_FAILED_PRECONDITION);
    assert_non_null(strstr(w.proposal.error.text, "'colour' needs cluster version 2"));
    assert_int_equal(write_note(101, 0), CHASSIS_INVALID_ARGUMENT);
    assert_int_equal(w.node.proposals, 0);
    assert_int_equal(write_note(5, 0), 0);
    assert_string_equal(w.proposal.result.data, "\1\1\5");
    w.node.version = 2;
    assert_int_equal(write_note(6, 7), 0);
    assert_string_equal(w.proposal.result.data, "\2\1\6\7");
    assert_int_equal(replica_store_read(&w.node, compare_stored, NULL, NULL), 0);
}

#define LABEL(FIELD, RECORD, LIST, LOCAL) FIELD(text, TEXT, 3, 2) FIELD(size, U32, 3, 9)
RECORD_DEFINE(label, 0, "label", LABEL);
#define SHEET(FIELD, RECORD, LIST, LOCAL) LIST(labels, label, 2, 1)
RECORD_DEFINE(sheet, 2, "sheet", SHEET);

static void whatever_was_stored_is_readable(void **state)
{
    const struct replica_table sheets = {1, "sheets", .layout = &sheet_layout};
    const struct label labels[] = {{chassis_view_str("long"), 10}, {chassis_view_str("\xff"), 0}};
    struct chassis_view key = chassis_view_str("key");
    struct chassis_txn *txn;
    assert_int_equal(chassis_store_begin(w.node.store, true, &txn, NULL), 0);
    for (uint32_t version = 1; version <= 3; version++) {
        struct replica_change c;
        struct sheet got;
        replica_change_begin(&c, txn, &replica_meta, &(struct chassis_entry){.version = version},
                             NULL);
        replica_change_put(&c, &sheets, key, &(struct sheet){{labels, 2}});
        assert_int_equal(replica_store_get(txn, &sheets, key, &c.arena, &got, NULL), 0);
        assert_int_equal(got.labels.n, version >= 2 ? 2 : 0);
        assert_true(version < 3 || ((const struct label *)got.labels.items)->size == 10);
        replica_change_end(&c);
    }
    struct chassis_arena small;
    chassis_arena_init(&small, NULL, 0, 1);
    assert_int_equal(replica_store_get(txn, &sheets, key, &small, &(struct sheet){0}, NULL),
                     CHASSIS_RESOURCE_EXHAUSTED);
    assert_int_equal(chassis_txn_commit(txn, NULL), 0);
}

static int refuse_batch(struct replica_watcher *watcher, struct replica_feed_batch *batch)
{
    return CHASSIS_RESOURCE_EXHAUSTED;
}

static void ended(struct replica_watcher *watcher, const struct chassis_error *err)
{
    w.ended = err->code;
}

static void watch(void *data)
{
    static const struct replica_watcher_ops ops = {refuse_batch, ended};
    w.watcher = (struct replica_watcher){&ops, .no_resync = true};
    assert_int_equal(replica_feed_add(w.replica.feeds, &w.watcher, chassis_view(NULL, 0), NULL), 0);
}

static void make_room(void *data)
{
    replica_feed_writable(w.replica.feeds, &w.watcher);
}

static void a_watcher_that_cannot_resynchronise_is_ended_below_the_floor(void **state)
{
    on_loop(watch, NULL);
    write_notes(3);
    on_loop(make_room, NULL);
    assert_int_equal(w.ended, 0);
    write_notes(3);
    on_loop(make_room, NULL);
    assert_int_equal(w.ended, CHASSIS_OUT_OF_RANGE);
}

static void acknowledge(void *data)
{
    for (; w.batches != 0; w.batches--) {
        w.sink.handlers.stored(w.sink.data, 0);
    }
}

static void publishing_goes_on_behind_the_saved_revision_and_names_a_gap(void **state)
{
    write_notes(2);
    on_loop(acknowledge, NULL);
    on_loop(stop, NULL);
    write_notes(1);
    on_loop(start, NULL);
    assert_string_equal(w.ids.data, "1 2 3 ");
    on_loop(acknowledge, NULL);
    on_loop(stop, NULL);
    write_notes(6);
    on_loop(start, NULL);
    assert_string_equal(w.ids.data, "1 2 3 gap-4-6 6 7 8 9 "); /* 6 may have had more rows */
}

static void run_for_ms(uint64_t ms)
{
    chassis_sim_run(w.sim, ms * CHASSIS_NS_PER_MS, NULL, NULL);
}

static void write_note_briefly(void)
{
    struct note note = {0};
    chassis_sim_call(w.node.executor, propose, &note);
    run_for_ms(100);
}

static void flush(void *data)
{
    replica_publisher_flush(&w.replica.publisher);
}

static void changes_linger_for_one_batch_until_they_are_due_or_flushed(void **state)
{
    static const struct replica_events lingering = {.describe = describe, .linger_ms = 1000};
    w.replica.events = &lingering;
    write_note_briefly();
    write_note_briefly();
    assert_int_equal(w.batches, 0);
    run_for_ms(900);
    assert_int_equal(w.batches, 1);
    write_note_briefly();
    chassis_sim_call(w.node.executor, flush, NULL);
    run_for_ms(10);
    assert_int_equal(w.batches, 2);
    write_note_briefly();
    run_for_ms(1000);
    assert_int_equal(w.batches, 3);
    assert_string_equal((const char *)w.ids.data, "1 2 3 4 ");
}

static void an_unreadable_record_fails_the_verification_of_a_store(void **state)
{
    struct chassis_error err = {0};
    const struct replica_table labels = {notes.number, "notes", .layout = &label_layout};
    struct replica_change c;
    struct chassis_txn *txn;
    write_notes(3);
    assert_ok(w.machine.ops->verify(w.machine.data, w.node.store, &err));
    assert_ok(chassis_store_begin(w.node.store, true, &txn, NULL));
    replica_change_begin(&c, txn, &replica_meta, &(struct chassis_entry){.version = 3}, NULL);
    replica_change_put(&c, &labels, V("a"), &(struct label){V("x"), 1}); /* sealed, but no note */
    replica_change_end(&c);
    assert_ok(chassis_txn_commit(txn, NULL));
    assert_error(w.machine.ops->verify(w.machine.data, w.node.store, &err), &err, CHASSIS_CORRUPT,
                 "store: note has format version 3");
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_new_field_waits_for_the_cluster_version),
        TEST(changes_linger_for_one_batch_until_they_are_due_or_flushed),
        TEST(whatever_was_stored_is_readable),
        TEST(a_watcher_that_cannot_resynchronise_is_ended_below_the_floor),
        TEST(publishing_goes_on_behind_the_saved_revision_and_names_a_gap),
        TEST(an_unreadable_record_fails_the_verification_of_a_store),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
