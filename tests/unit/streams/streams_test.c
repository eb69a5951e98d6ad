/* The way from a lone node to a cluster of one, what is refused on it, and a nearly full disk. */
#include "tests/unit/journal/rig.h"

#include "consensus/options.h"
#include "streams/internal.h"
#include "streams/streams.h"

enum { FIRST = 1, LOG = 2, KEPT = 16, EMPTY = 17, SEGMENT_BYTES = 16384 };

struct node {
    struct rig rig;
    const char *directory, *journal; /* of consensus; of the streams */
    unsigned n_members;
    struct chassis_streams *streams;
    struct chassis_consensus *consensus;
    bool leads, done;
};

static void on_begin(void *data)
{
    ((struct node *)data)->leads = true;
}

static void lone_start(struct node *n)
{
    *n = (struct node){.directory = "d/consensus", .journal = "d/j", .n_members = 1};
    rig_start(&n->rig, .segment_bytes = SEGMENT_BYTES);
    assert_ok(rig_put(&n->rig, KEPT, 1, 10, 0, V("old")));
    rig_reset(&n->rig, EMPTY, 8);
    rig_close(&n->rig);
}

static int node_open(struct node *n)
{
    static const char *const members[] = {"n1@sim:1", "n2@sim:2", "n3@sim:3"};
    static const struct chassis_streams_events events = {.begin = on_begin};
    struct rig *r = &n->rig;
    r->options.owner = chassis_sim_executor(r->host, "loop", 0);
    struct chassis_consensus_options o = {
        .name = "n1",
        .members = members,
        .n_members = n->n_members,
        .directory = n->directory,
        .store_directory = "/nonexistent/store",
        .disk = chassis_sim_disk(r->host),
        .clock = chassis_sim_clock(r->host),
        .loop = r->options.owner,
        .writer = chassis_sim_executor(r->host, "writer", 100000),
        .preparer = chassis_sim_executor(r->host, "preparer", 100000),
        .apply = chassis_sim_executor(r->host, "apply", 0),
        .worker = chassis_sim_executor(r->host, "worker", 0),
        .segment_bytes = SEGMENT_BYTES,
        .reserve_bytes = 8 * SEGMENT_BYTES,
        .seed = 1,
        .boot_id = "boot",
    };
    n->leads = false;
    n->streams = chassis_streams_new(&(struct chassis_streams_options){
        .journal.directory = n->journal, .log_stream = LOG, .first_stream = FIRST});
    chassis_streams_listen(n->streams, &events, n);
    chassis_streams_configure(n->streams, &o);
    chassis_error_clear(&r->err);
    return chassis_streams_open(n->streams, &o, &n->consensus, &r->err);
}

static void node_lead(struct node *n)
{
    n->rig.journal = chassis_streams_journal(n->streams);
    chassis_consensus_start(n->consensus, NULL, NULL);
    assert_true(rig_wait(&n->rig, &n->leads, 10));
}

static void node_kill(struct node *n, bool power)
{
    chassis_sim_host_crash(n->rig.host, power);
    if (n->consensus != NULL) {
        chassis_consensus_abandon(n->consensus);
    }
    chassis_streams_free(n->streams);
    n->consensus = NULL;
    n->streams = NULL;
    n->rig.journal = NULL;
}

static void node_fini(struct node *n)
{
    node_kill(n, false);
    chassis_sim_free(n->rig.sim);
}

struct append {
    struct chassis_streams_append base;
    bool done;
};

static void on_done(struct chassis_journal_append *append)
{
    chassis_container_of(append, struct append, base.journal)->done = true;
}

static int append(struct node *n, uint32_t stream, struct chassis_view payload, bool urgent)
{
    rig_enter(&n->rig);
    struct chassis_journal_record record = {
        .index = chassis_streams_stream(n->streams, stream).last_index + 1, .payload = payload};
    struct append a = {.base.journal = {.stream = stream,
                                        .urgent = urgent,
                                        .records = &record,
                                        .n_records = 1,
                                        .done = on_done}};
    int rc = chassis_streams_append(n->streams, &a.base, &n->rig.err);
    rig_leave(&n->rig);
    assert_true(rc != 0 || rig_wait(&n->rig, &a.done, 10));
    return rc != 0 ? rc : a.base.status;
}

static void convert_despite_fault(void *data)
{
    struct node n;
    bool armed = chassis_fault_armed;
    chassis_fault_armed = false;
    lone_start(&n);
    chassis_fault_armed = armed;
    int rc = node_open(&n);
    chassis_fault_armed = false;
    if (rc != 0 && n.rig.err.text[0] == '\0') {
        fail_msg("a fault at %s gave no text", chassis_fault_fired_at());
    }
    node_kill(&n, data != NULL);
    for (uint64_t start = 0; start < 2; start++) {
        assert_no_error(node_open(&n), &n.rig.err);
        node_lead(&n);
        assert_int_equal(rig_read(&n.rig, KEPT, 1, SIZE_MAX).n, 10 + start);
        assert_ok(append(&n, KEPT, V("new"), false));
        assert_ok(append(&n, EMPTY, V("new"), false));
        assert_int_equal(rig_read(&n.rig, EMPTY, 8, SIZE_MAX).last_seen, 8 + start);
        node_kill(&n, true);
    }
    node_fini(&n);
    chassis_fault_armed = armed;
}

static void a_conversion_that_ends_at_any_step_is_repeated(void **state)
{
    assert_true(test_each_fault("disk", convert_despite_fault, NULL) > 40);
    assert_true(test_each_fault("disk", convert_despite_fault, "power") > 40);
}

static void a_lone_journal_is_refused_with_a_list_of_members_and_stays_lone(void **state)
{
    struct node n;
    lone_start(&n);
    n.n_members = 3;
    assert_error(node_open(&n), &n.rig.err, CHASSIS_CONFIG, "could outvote");
    node_kill(&n, false);
    assert_no_error(rig_open(&n.rig), &n.rig.err);
    assert_int_equal(rig_read(&n.rig, KEPT, 1, SIZE_MAX).n, 10);
    rig_fini(&n.rig);
}

static void a_member_needs_its_own_journal_and_its_own_consensus(void **state)
{
    struct node n;
    lone_start(&n);
    assert_no_error(node_open(&n), &n.rig.err);
    node_lead(&n);
    assert_ok(append(&n, KEPT, V("new"), false));
    node_kill(&n, false);
    assert_error(rig_open(&n.rig), &n.rig.err, CHASSIS_FAILED_PRECONDITION, "node of a cluster");
    n.directory = "d/empty";
    assert_error(node_open(&n), &n.rig.err, CHASSIS_FAILED_PRECONDITION, "\"consensus\"");
    node_kill(&n, false);
    n.directory = "d/consensus";
    n.journal = "d/elsewhere";
    assert_error(node_open(&n), &n.rig.err, CHASSIS_CORRUPT, "has no journal");
    node_kill(&n, false);
    n.journal = "d/j";
    assert_no_error(node_open(&n), &n.rig.err);
    node_fini(&n);
}

static void a_member_refuses_the_journal_of_a_lone_node(void **state)
{
    struct node n;
    lone_start(&n);
    n.journal = "d/own";
    assert_no_error(node_open(&n), &n.rig.err);
    node_kill(&n, false);
    n.journal = "d/j";
    assert_error(node_open(&n), &n.rig.err, CHASSIS_FAILED_PRECONDITION, "data of a lone node");
    node_fini(&n);
}

static void a_trim_frees_a_nearly_full_disk(void **state)
{
    static const uint8_t bytes[SEGMENT_BYTES];
    struct node n;
    lone_start(&n);
    chassis_sim_disk_limit(n.rig.host, 40 * SEGMENT_BYTES);
    assert_no_error(node_open(&n), &n.rig.err);
    node_lead(&n);
    assert_int_equal(append(&n, KEPT, chassis_view(bytes, sizeof bytes), false), CHASSIS_TOO_LARGE);
    int rc = 0;
    for (unsigned i = 0; rc == 0 && i < 1000; i++) {
        rc = append(&n, KEPT, chassis_view(bytes, 2000), false);
        rig_run(&n.rig, 10 * CHASSIS_NS_PER_MS);
    }
    assert_error(rc, &n.rig.err, CHASSIS_NO_SPACE, "nearly full");
    assert_ok(append(&n, EMPTY, V("urgent"), true));
    rig_enter(&n.rig);
    chassis_streams_trim(n.streams, KEPT, UINT64_MAX);
    rig_leave(&n.rig);
    rig_run(&n.rig, 10 * CHASSIS_NS_PER_S);
    assert_no_error(append(&n, KEPT, chassis_view(bytes, 2000), false), &n.rig.err);
    node_fini(&n);
}

static void a_checkpoint_covers_new_records_within_a_minute(void **state)
{
    struct node n;
    struct chassis_consensus_status status;
    lone_start(&n);
    assert_no_error(node_open(&n), &n.rig.err);
    node_lead(&n);
    assert_ok(append(&n, KEPT, V("new"), false));
    rig_run(&n.rig, 62 * CHASSIS_NS_PER_S);
    chassis_consensus_status(n.consensus, &status);
    assert_true(status.applied > 2);
    assert_int_equal(status.checkpoint_index, status.applied);
    node_fini(&n);
}

/* The checkpoint has wider bounds than the journal, as after an install. */
static int recover_with(struct node *n, struct chassis_journal_bounds bounds,
                        struct chassis_buf *notes)
{
    struct chassis_txn *txn;
    struct chassis_store *store = chassis_consensus_store_acquire(n->consensus);
    const struct chassis_state_machine *m = chassis_streams_machine(n->streams);
    assert_ok(chassis_store_begin(store, true, &txn, NULL));
    assert_ok(tables_put_bounds(txn, bounds));
    rig_enter(&n->rig);
    int rc = m->ops->recover(m->data, txn, &(struct chassis_recovery){.notes = notes}, &n->rig.err);
    rig_leave(&n->rig);
    chassis_txn_abort(txn);
    chassis_consensus_store_release(n->consensus, store);
    return rc;
}

static void a_recovery_names_missing_records_and_needs_the_first_stream(void **state)
{
    struct node n;
    struct chassis_buf notes = {0};
    lone_start(&n);
    assert_no_error(node_open(&n), &n.rig.err);
    assert_ok(recover_with(&n, (struct chassis_journal_bounds){KEPT, 3, 10}, &notes));
    assert_contains(notes.data, "has all records");
    assert_ok(recover_with(&n, (struct chassis_journal_bounds){KEPT, 3, 25}, &notes));
    assert_contains(notes.data, "lacks records 11 to 25 of the journal's stream 16");
    assert_error(recover_with(&n, (struct chassis_journal_bounds){FIRST, 4, 6}, &notes), &n.rig.err,
                 CHASSIS_FAILED_PRECONDITION, "records 4 to 6 of the catalog");
    chassis_buf_fini(&notes);
    node_fini(&n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_conversion_that_ends_at_any_step_is_repeated),
        cmocka_unit_test(a_lone_journal_is_refused_with_a_list_of_members_and_stays_lone),
        cmocka_unit_test(a_member_needs_its_own_journal_and_its_own_consensus),
        cmocka_unit_test(a_member_refuses_the_journal_of_a_lone_node),
        cmocka_unit_test(a_trim_frees_a_nearly_full_disk),
        cmocka_unit_test(a_checkpoint_covers_new_records_within_a_minute),
        cmocka_unit_test(a_recovery_names_missing_records_and_needs_the_first_stream),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
