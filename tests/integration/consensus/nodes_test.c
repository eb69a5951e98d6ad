#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>

#include "rig.h"

#include "consensus/node.h"

#include <sys/stat.h>

/* In a child: a follower whose past is another one, as its checksum says, ends. */
static void live_with_another_past(void)
{
    signal(SIGABRT, SIG_DFL);
    freopen("/dev/null", "w", stderr);
    start_cluster(3);
    struct sum *sum = &rig.nodes[(leader() + 1) % 3].node->sum;
    pthread_mutex_lock(&sum->lock);
    sum->now.value ^= 1;
    pthread_mutex_unlock(&sum->lock);
    for (unsigned i = 0; i < 2000; i++) {
        rig_propose(leader(), "a=1", "", 5000, NULL);
        poll(NULL, 0, 5);
    }
}

static void a_follower_that_differs_from_the_leader_ends(void **state)
{
    int status;
    pid_t child = fork(); /* before anything here uses gRPC */
    if (child == 0) {
        live_with_another_past();
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
}

static void one_node_keeps_what_it_acknowledged(void **state)
{
    uint64_t begun = chassis_os_monotonic_ns();
    start_cluster(1);
    print_message("ready after %.1f ms\n", (double)(chassis_os_monotonic_ns() - begun) / 1e6);
    assert_ok(propose(0, "a=1"));
    assert_string_equal(get(0, "a"), "1");
    assert_int_equal(propose(0, "nonsense"), CHASSIS_INVALID_ARGUMENT);
    rig_stop(0);
    start_all();
    assert_string_equal(get(0, "a"), "1");
}

static void a_store_whose_sync_failed_is_not_believed_again(void **state)
{
    start_cluster(1);
    assert_ok(rig_propose(0, "a=1", "", 5000, NULL));
    chassis_fault_arm("store.sync", 1);
    rig_stop(0);
    chassis_fault_disarm();
    struct chassis_view mark = test_read_file(path_in(0, "store.state"));
    assert_true(mark.len > 7 && memcmp(mark.data + mark.len - 7, "damaged", 7) == 0);
    start_all();
    assert_string_equal(get(0, "a"), "1");
}

static void the_same_request_id_is_applied_once(void **state)
{
    uint64_t first = 0, second = 0;
    start_cluster(1);
    assert_ok(rig_propose(0, "a=1", "id-1", 0, &first));
    assert_ok(propose(0, "a=2"));
    rig_stop(0);
    start_all(); /* the memory of ids outlives the process */
    assert_ok(rig_propose(0, "a=1", "id-1", 0, &second));
    assert_true(first != 0);
    assert_int_equal(first, second);
    assert_string_equal(get(0, "a"), "2");
}

static void a_longer_member_list_is_ignored(void **state)
{
    struct chassis_error err = {0};
    start_cluster(1);
    rig_stop(0);
    rig.member_list[1] = test_printf("n2@%s", test_dead_address());
    rig.n = 2;
    assert_ok(rig_start(0, &err));
    assert_ok(propose(0, "a=1")); /* it needs no second vote */
}

static void a_lost_log_is_refused(void **state)
{
    start_cluster(1);
    for (int i = 0; i < 20; i++) {
        assert_ok(propose(0, "a=1"));
    }
    rig_stop(0);
    assert_ok(test_shell("rm -r '%s/journal'", rig.nodes[0].directory));
    start_one(0);
    assert_true(is_ready_within(0, 20000));
    assert_int_equal(rig.nodes[0].ready, CHASSIS_CORRUPT);
    assert_contains(rig.nodes[0].refusal, "the log was cut or replaced");
}

static void three_nodes_serve_through_any_and_survive_a_leader(void **state)
{
    start_cluster(3);
    unsigned first = leader();
    for (unsigned i = 0; i < 3; i++) {
        assert_ok(propose(i, test_printf("key%u=value%u", i, i)));
    }
    for (unsigned i = 0; i < 3; i++) {
        assert_string_equal(get(i, "key0"), "value0");
        assert_string_equal(get(i, "key2"), "value2");
    }
    rig_stop(first); /* hands leadership over first */
    unsigned second = leader();
    assert_true(second != first);
    assert_ok(propose(second, "after=1"));
    start_one(first);
    assert_true(is_ready_within(first, 20000));
    assert_string_equal(get(first, "after"), "1");
}

static int propose_as_leader(unsigned node, const char *command)
{
    struct rig_proposal r = {.p = {.done = rig_proposed, .leader_only = true}};
    chassis_buf_append_str(&r.p.command, command);
    chassis_consensus_propose(rig.nodes[node].node, &r.p);
    test_wait_until(r.done);
    chassis_buf_fini(&r.p.result);
    return r.p.status;
}

static void a_finding_of_a_former_leader_is_not_forwarded(void **state)
{
    start_cluster(3);
    unsigned first = leader();
    assert_ok(propose_as_leader(first, "a=1"));
    assert_int_equal(propose_as_leader((first + 1) % 3, "a=2"), CHASSIS_UNAVAILABLE);
    assert_string_equal(get(first, "a"), "1");
}

static void copy_directory(const char *from, const char *to)
{
    assert_ok(test_shell("rm -rf '%s' && cp -a '%s' '%s'", to, from, to));
}

/* Whether `node` has written down with which start `other`, whose number ends its identity, came last. */
static bool remembers(unsigned node, unsigned other)
{
    if (access(path_in(node, "peers"), F_OK) != 0) {
        return false;
    }
    struct chassis_view identity = test_read_file(path_in(other, "identity"));
    struct chassis_view peers = test_read_file(path_in(node, "peers"));
    return memmem(peers.data, peers.len, identity.data + identity.len - 8, 8) != NULL;
}

/* b's copy is from before 100 writes that only a and b have. The one start that c has seen since is
 * equal in number to the next start of the copy. */
static void an_old_copy_of_a_directory_is_refused(void **state)
{
    enum { A, B, C };
    rig_init(3);
    char *old = test_printf("%s/old", rig.root);
    char *newest = test_printf("%s/newest", rig.root);
    start_all();
    assert_ok(rig_propose(A, "first=1", "", 20000, NULL));
    rig_stop(B);
    copy_directory(rig.nodes[B].directory, old);
    start_one(B);
    wait_ready(B);
    test_wait_until(remembers(C, B));
    rig_stop(C);
    for (unsigned i = 0; i < 100; i++) {
        assert_ok(rig_propose(A, test_printf("k%u=1", i), "", 20000, NULL));
    }
    rig_stop(A);
    rig_stop(B);
    copy_directory(rig.nodes[B].directory, newest);
    copy_directory(old, rig.nodes[B].directory);
    start_one(B);
    start_one(C);
    assert_false(is_ready_within(B, 3000));
    assert_int_equal(rig.nodes[C].ready, 0);
    start_one(A);
    wait_ready(A);
    wait_ready(C);
    assert_int_equal(rig.nodes[B].ready, 0);
    assert_string_equal(get(C, "k99"), "1");
    rig_stop(B);
    copy_directory(newest, rig.nodes[B].directory);
    start_one(B);
    wait_ready(B);
    assert_string_equal(get(B, "k99"), "1");
}

struct asked {
    atomic_bool done;
    struct chassis_ask ask;
};

static void on_asked(struct chassis_ask *a)
{
    chassis_container_of(a, struct asked, ask)->done = true;
}

static void a_question_reaches_the_leader(void **state)
{
    start_cluster(3);
    unsigned lead = leader(), other = (lead + 1) % 3;
    struct asked asked = {.ask.done = on_asked};
    chassis_buf_append_str(&asked.ask.question, "hello");
    chassis_consensus_ask_leader(rig.nodes[other].node, &asked.ask);
    test_wait_until(asked.done);
    assert_int_equal(asked.ask.status, 0);
    assert_string_equal(asked.ask.answer.data,
                        test_printf("n%u heard hello from %u", lead + 1, other + 1));
    chassis_buf_fini(&asked.ask.answer);
    for (int excess = 0; excess <= 1; excess++) { /* the answer is too large, then the question */
        asked = (struct asked){.ask.done = on_asked, .ask.timeout_ns = UINT64_MAX};
        chassis_buf_printf(&asked.ask.question, "%*s", (8191 << 10) + excess * 4096, "");
        /* By its id, because a new leader would answer itself, without a limit. */
        chassis_consensus_ask_node(rig.nodes[other].node, lead + 1, &asked.ask);
        test_wait_until(asked.done);
        assert_int_equal(asked.ask.status, CHASSIS_TOO_LARGE);
        chassis_buf_fini(&asked.ask.answer);
    }
    chassis_consensus_transfer(rig.nodes[other].node, 0, NULL, NULL);
    assert_int_equal(chassis_consensus_version(rig.nodes[lead].node), 3);
}

static void a_node_that_was_away_is_caught_up_by_checkpoint(void **state)
{
    rig_init(3);
    rig.checkpoint_entries = 50;
    start_all();
    unsigned away = (leader() + 1) % 3, lead = leader();
    rig_stop(away);
    for (int i = 0; i < 400; i++) {
        assert_ok(propose(lead, test_printf("key%d=value%d", i % 37, i)));
    }
    test_wait_until(status_of(lead).checkpoint_index > 200);
    start_one(away);
    assert_true(is_ready_within(away, 20000));
    assert_string_equal(get(away, "key29"), "value399");
    test_wait_until(status_of(away).checkpoint_index > 200);
}

static void without_a_majority_nothing_is_acknowledged(void **state)
{
    start_cluster(3);
    unsigned lead = leader();
    rig_stop((lead + 1) % 3);
    rig_stop((lead + 2) % 3);
    static struct rig_read endless = {.r.done = rig_read_done, .r.timeout_ns = UINT64_MAX};
    chassis_consensus_read(rig.nodes[lead].node, &endless.r);
    int rc = rig_propose(lead, "a=1", "", 1500, NULL);
    assert_false(endless.done);
    assert_true(rc == CHASSIS_OUTCOME_UNKNOWN || rc == CHASSIS_NO_QUORUM);
    struct rig_read r = {.r.done = rig_read_done, .r.timeout_ns = CHASSIS_NS_PER_S};
    chassis_consensus_read(rig.nodes[lead].node, &r.r);
    test_wait_until(r.done);
    assert_int_equal(r.r.status, CHASSIS_NO_QUORUM);
}

/* --- a store that is replaced by a checkpoint --- */

/* Nobody lags or writes a checkpoint, whose reader would keep overwritten values in the store. */
static bool at_rest(void)
{
    for (unsigned i = 0; i < rig.n; i++) {
        struct chassis_consensus_status s = {0};
        if (rig.nodes[i].node != NULL) {
            chassis_consensus_status(rig.nodes[i].node, &s);
        }
        if (s.applied != s.last_index || s.applied >= s.checkpoint_index + rig.checkpoint_entries) {
            return false;
        }
    }
    return true;
}

static void a_follower_with_a_store_over_half_full_is_caught_up_while_it_is_read(void **state)
{
    rig_init(3);
    rig.checkpoint_entries = 20;
    for (unsigned i = 0; i < 3; i++) {
        rig.nodes[i].store_bytes_max = 32 << 20;
    }
    start_all();
    unsigned away = (leader() + 1) % 3;
    for (unsigned i = 0; i < 25; i++) { /* 70 % */
        assert_ok(set_large(leader(), test_printf("k%u", i), 900 << 10));
    }
    assert_ok(propose(away, "seen=before"));
    assert_string_equal(get(away, "seen"), "before");
    rig_stop(away);
    assert_ok(propose(leader(), "seen=after"));
    for (unsigned i = 0; i < 60; i++) { /* until only a checkpoint helps */
        test_wait_until(at_rest());
        assert_ok(set_large(leader(), test_printf("k%u", i % 25), 900 << 10));
    }
    start_one(away);
    struct rig_node *node = &rig.nodes[away];
    struct chassis_store *store = chassis_consensus_store_acquire(node->node);
    struct chassis_txn *txn;
    struct chassis_view seen;
    assert_ok(chassis_store_begin(store, false, &txn, NULL));
    assert_true(is_ready_within(away, 20000));
    uint64_t applied = status_of(leader()).applied;
    test_wait_until(status_of(away).applied >= applied);
    assert_ok(chassis_txn_get(txn, 0, V("seen"), &seen));
    assert_view_text(seen, "before");
    chassis_txn_abort(txn);
    chassis_consensus_store_release(node->node, store);
    assert_string_equal(get(away, "seen"), "after");
    struct stat st;
    assert_ok(stat(path_in(away, "store/data.mdb"), &st));
    assert_true(st.st_size < 32 << 20);
}

static void a_large_store_gets_a_checkpoint_after_a_log_of_its_size(void **state)
{
    rig_init(1);
    start_all();
    for (unsigned i = 0; i < 8; i++) {
        assert_ok(set_large(0, (char[]){(char)('a' + i), 0}, 900 << 10));
    }
    checkpoint(0);
    rig_stop(0);
    rig.checkpoint_entries = 0;
    rig.checkpoint_bytes = 4096;
    start_all();
    test_wait_until(status_of(0).checkpoint_index != 0); /* the status follows the start */
    uint64_t index = status_of(0).checkpoint_index;
    for (unsigned i = 0; i < 5; i++) { /* over half of the store */
        assert_ok(set_large(0, "a", 900 << 10));
    }
    for (unsigned i = 0; i < 100; i++) {
        assert_ok(set_large(0, "small", 100));
    }
    assert_int_equal(status_of(0).checkpoint_index, index);
    for (unsigned i = 0; i < 5; i++) {
        assert_ok(set_large(0, "a", 900 << 10));
    }
    test_wait_until(status_of(0).checkpoint_index > index);
}

static void remove_store(struct rig_node *node)
{
    assert_ok(test_shell("rm -f '%s'/store/*", node->directory));
}

static void a_checkpoint_that_is_half_loaded_is_loaded_again(void **state)
{
    static const char *const prefixes[] = {"store.", "consensus.store."};
    struct chassis_error err = {0};
    start_cluster(1);
    for (unsigned i = 0; i < 12; i++) { /* several steps */
        assert_ok(set_large(0, test_printf("k%u", i), 900 << 10));
    }
    assert_ok(propose(0, "last=1"));
    checkpoint(0);
    rig_stop(0);
    for (unsigned p = 0; p < 2; p++) {
        for (unsigned nth = 1;; nth++) {
            remove_store(&rig.nodes[0]);
            chassis_fault_arm(prefixes[p], nth);
            int rc = rig_start(0, &err);
            rig_stop(0);
            start_all();
            assert_string_equal(get(0, "last"), "1");
            rig_stop(0);
            if (!rig.nodes[0].failed) {
                assert_int_equal(rc, 0);
                assert_true(nth > 1);
                break;
            }
        }
    }
}

/* As often as the identity has room for, without the rest of a start. */
static void start_very_often(unsigned i, bool failing)
{
    static struct identity id;
    struct chassis_error err = {0};
    struct identity_options o = {.name = rig.nodes[i].name,
                                 .members = rig.member_list,
                                 .n_members = rig.n,
                                 .secret = V("a test's secret")};
    for (unsigned k = 0; k <= IDENTITY_STARTS_MAX; k++) {
        o.start = 2 + 2 * k;
        assert_ok(identity_open(chassis_disk_posix(), rig.nodes[i].directory, &o, &id, &err));
        if (failing) {
            identity_withdraw(chassis_disk_posix(), rig.nodes[i].directory, &id);
        }
    }
}

static void only_the_number_of_a_start_tells_an_old_copy(void **state)
{
    rig_init(2);
    char *old = test_printf("%s/old", rig.root);
    start_all();
    rig_stop(1);
    start_very_often(1, true);
    copy_directory(rig.nodes[1].directory, old);
    start_one(1);
    wait_ready(1);
    test_wait_until(remembers(0, 1));
    rig_stop(1);
    copy_directory(old, rig.nodes[1].directory);
    start_very_often(1, false);
    start_one(1);
    assert_false(is_ready_within(1, 3000));
}

/* --- the cluster version --- */

static void restart_with(unsigned i, uint32_t version)
{
    rig_stop(i);
    rig.nodes[i].ops.version = version;
    start_one(i);
    wait_ready(i);
}

static uint32_t version_of_a_command(unsigned i)
{
    assert_ok(propose(i, "a=1"));
    return rig.nodes[i].entry_version;
}

static void a_new_cluster_starts_in_its_newest_version(void **state)
{
    rig_init(3);
    start_one(0);
    start_one(1);
    assert_int_equal(version_of_a_command(0), 3);
    rig.nodes[2].ops.version = 2;
    assert_int_equal(version_of_a_command(1), 3);
    start_one(2);
    assert_false(is_ready_within(2, 2000)); /* too old: it gets no entry */
    restart_with(2, 3);
    assert_int_equal(version_of_a_command(2), 3);
}

static void the_version_rises_when_all_members_know_it(void **state)
{
    start_cluster(3);
    restart_with(0, 5);
    restart_with(1, 4);
    assert_int_equal(version_of_a_command(0), 3);
    rig_stop(1); /* what it announced does not count while it is away */
    test_wait_until(!status_of(0).members[1].connected);
    restart_with(2, 5);
    assert_int_equal(version_of_a_command(2), 3);
    restart_with(1, 3);
    assert_int_equal(version_of_a_command(1), 3);
    restart_with(1, 4);
    for (unsigned i = 0; i < 3; i++) {
        test_wait_until(chassis_consensus_version(rig.nodes[i].node) == 4);
        assert_int_equal(version_of_a_command(i), 4);
    }
}

static void expect_too_old(void)
{
    struct chassis_error err = {0};
    rig.nodes[0].ops.version = 3;
    int rc = rig_start(0, &err);
    if (rc == 0) {
        assert_true(is_ready_within(0, 20000));
    }
    assert_int_equal(rc != 0 ? rc : rig.nodes[0].ready, CHASSIS_BAD_VERSION);
    assert_contains(rc != 0 ? err.text : rig.nodes[0].refusal, "'n1' is too old");
    rig_stop(0);
}

static void a_build_is_refused_on_newer_data(void **state)
{
    start_cluster(1);
    restart_with(0, 4);
    assert_int_equal(chassis_consensus_version(rig.nodes[0].node), 4); /* when it is ready */
    rig_stop(0);
    expect_too_old(); /* by the store */
    remove_store(&rig.nodes[0]);
    expect_too_old(); /* by the log */
    restart_with(0, 4);
    assert_int_equal(rig.nodes[0].node->identity.n_starts, 3); /* refused ones do not count */
    for (unsigned i = 0; i < 20; i++) {
        assert_int_equal(version_of_a_command(0), 4);
    }
    checkpoint(0);
    rig_stop(0);
    remove_store(&rig.nodes[0]);
    expect_too_old(); /* by the checkpoint */
    restart_with(0, 4);
    assert_int_equal(version_of_a_command(0), 4);
}

static void on_moved(int status, const char *text, void *data)
{
}

/* Behind the node's back, on purpose. */
__attribute__((no_sanitize("thread"), noinline)) static void
downgrade(struct chassis_consensus *node)
{
    node->version.build--;
}

/* A node whose announcement is out of date: it has said 4 and knows 3. */
static void a_node_downgraded_before_the_commit_ends_with_a_text(void **state)
{
    int status;
    rig_init(3);
    char *path = test_printf("%s/stderr", rig.root);
    pid_t child = fork(); /* before anything here uses gRPC */
    if (child == 0) {
        signal(SIGABRT, SIG_DFL);
        dup2(creat(path, 0600), STDERR_FILENO);
        start_all();
        restart_with(0, 4);
        restart_with(1, 4);
        downgrade(rig.nodes[1].node);
        restart_with(2, 4);
        for (unsigned i = 0; i < 2000 && version_of_a_command(1) == 3; i++) {
            chassis_consensus_transfer(rig.nodes[1].node, 1, on_moved, NULL); /* it must not lead */
            poll(NULL, 0, 5);
        }
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
    assert_contains(test_read_file(path).data, "'n2' is too old");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_follower_that_differs_from_the_leader_ends),
        TEST(a_node_downgraded_before_the_commit_ends_with_a_text),
        TEST(a_new_cluster_starts_in_its_newest_version),
        TEST(the_version_rises_when_all_members_know_it),
        TEST(a_build_is_refused_on_newer_data),
        TEST(only_the_number_of_a_start_tells_an_old_copy),
        TEST(one_node_keeps_what_it_acknowledged),
        TEST(a_store_whose_sync_failed_is_not_believed_again),
        TEST(the_same_request_id_is_applied_once),
        TEST(a_longer_member_list_is_ignored),
        TEST(a_lost_log_is_refused),
        TEST(three_nodes_serve_through_any_and_survive_a_leader),
        TEST(an_old_copy_of_a_directory_is_refused),
        TEST(a_question_reaches_the_leader),
        TEST(a_finding_of_a_former_leader_is_not_forwarded),
        TEST(a_node_that_was_away_is_caught_up_by_checkpoint),
        TEST(a_follower_with_a_store_over_half_full_is_caught_up_while_it_is_read),
        TEST(a_large_store_gets_a_checkpoint_after_a_log_of_its_size),
        TEST(a_checkpoint_that_is_half_loaded_is_loaded_again),
        TEST(without_a_majority_nothing_is_acknowledged),
    };
    chassis_log_set_level("", getenv("VERBOSE") != NULL ? CHASSIS_LOG_DEBUG : CHASSIS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
