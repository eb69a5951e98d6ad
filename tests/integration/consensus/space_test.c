/* Stores and disks that are nearly full. */
#include "rig.h"

#include "consensus/space.h"
#include "consensus/space_text.h"

enum { ELECTION_MS = 1500 }; /* longer than a busy disk needs to sync these large writes */

static atomic_uint writers, acknowledged, refused;

static void *fill(void *data)
{
    unsigned number = writers++;
    for (unsigned i = 0; i < 8; i++) {
        int rc = set_large(0, test_printf("w%u-%u", number, i), 900 << 10);
        acknowledged += rc == 0;
        refused += rc == CHASSIS_NO_SPACE;
    }
    return NULL;
}

static bool has_room(void)
{
    return status_of(0).room_everywhere == CHASSIS_ROOM_ENOUGH;
}

static void many_large_writers_fill_a_small_store_to_its_limit_and_no_further(void **state)
{
    rig_init(1);
    rig.nodes[0].store_bytes_max = 32 << 20;
    start_all();
    test_join(test_spawn(32, fill, NULL, 0));
    assert_int_equal(acknowledged + refused, 32 * 8);
    assert_in_range(acknowledged, 30, 35); /* 90 % of 32 MiB, and one more */
    struct chassis_consensus_status s = status_of(0);
    assert_int_equal(s.room, CHASSIS_ROOM_LOW);
    assert_in_range(s.store_used_bytes, 28 << 20, 31 << 20);
    for (unsigned i = 0; i < 32 * 8 && !has_room(); i++) { /* deletions are accepted */
        assert_ok(propose(0, test_printf("-w%u-%u", i / 8, i % 8)));
    }
    test_wait_until(has_room());
    assert_ok(set_large(0, "again", 900 << 10));
}

static void deletions_get_through_followers_to_a_full_cluster(void **state)
{
    rig_init(3);
    rig.election_ms = ELECTION_MS;
    for (unsigned i = 0; i < 3; i++) {
        rig.nodes[i].store_bytes_max = 32 << 20;
    }
    start_all();
    unsigned follower = (leader() + 1) % 3;
    int rc = 0, n = 0;
    for (; rc == 0 && n < 100; n++) {
        rc = set_large(follower, test_printf("k%d", n), 900 << 10);
    }
    assert_int_equal(rc, CHASSIS_NO_SPACE);
    for (int i = 0; i < n - 1; i++) {
        assert_ok(propose(follower, test_printf("-k%d", i)));
    }
    test_wait_until(has_room());
}

static void a_store_smaller_than_the_limits_need_is_refused(void **state)
{
    struct chassis_error err = {0};
    rig_init(1);
    rig.nodes[0].store_bytes_max = 28 << 20;
    assert_error(rig_start(0, &err), &err, CHASSIS_CONFIG, "at least 29MiB");
}

/* A refusal may rest on an estimate and be taken back. It lasts once `node` has measured. */
static bool refused_for_good(unsigned node, const char *value, int *accepted)
{
    bool measured = status_of(node).room != CHASSIS_ROOM_ENOUGH;
    int rc = propose(leader(), test_printf("key%d=%s", *accepted, value));
    assert_true(rc == 0 || rc == CHASSIS_NO_SPACE);
    *accepted += rc == 0;
    return measured && rc == CHASSIS_NO_SPACE;
}

static void a_member_with_a_small_store_is_not_filled_up(void **state)
{
    const char *value = test_repeat("x", 8000);
    int rc = 0, accepted = 0;
    rig_init(3);
    rig.election_ms = ELECTION_MS;
    start_all();
    unsigned small = (leader() + 1) % 3;
    rig_stop(small);
    rig.nodes[small].store_bytes_max = 4 << 20;
    rig.nodes[small].command_bytes_max = 256 << 10;
    start_one(small);
    assert_true(is_ready_within(small, 20000));
    for (; accepted < 2000 && rc == 0; accepted++) {
        rc = propose(leader(), test_printf("key%d=%s", accepted, value));
    }
    assert_int_equal(rc, CHASSIS_NO_SPACE);
    assert_in_range(accepted, 100, 600);
    test_wait_until(accepted > 600 || refused_for_good(small, value, &accepted));
    assert_true(accepted <= 600);
    assert_string_equal(get(small, "key10"), value); /* it still applies and reads */
    assert_int_equal(propose(small, "a=1"), CHASSIS_NO_SPACE);
}

static _Atomic uint64_t free_bytes[3];

static int tell_space(struct chassis_disk *disk, const char *path, uint64_t *ret_free_bytes)
{
    unsigned i = 0;
    while (strncmp(path, rig.nodes[i].directory, strlen(rig.nodes[i].directory)) != 0) {
        i++;
    }
    *ret_free_bytes = free_bytes[i];
    return 0;
}

static atomic_bool holds_checkpoints, is_checkpoint_held;

static int open_when_allowed(struct chassis_disk *disk, const char *path, unsigned flags,
                             struct chassis_file **ret_file)
{
    while (holds_checkpoints && flags != CHASSIS_DISK_READ &&
           strstr(strrchr(path, '/'), "checkpoint") != NULL) {
        is_checkpoint_held = true;
        poll(NULL, 0, 1);
    }
    return chassis_disk_posix()->ops->open(disk, path, flags, ret_file);
}

static void start_with_told_space(unsigned n)
{
    static struct chassis_disk_ops ops;
    static struct chassis_disk disk = {&ops};
    ops = *chassis_disk_posix()->ops;
    ops.space = tell_space;
    ops.open = open_when_allowed;
    rig_init(n);
    rig.election_ms = ELECTION_MS;
    for (unsigned i = 0; i < n; i++) {
        free_bytes[i] = 1 << 30;
        rig.nodes[i].disk = &disk;
    }
    start_all();
}

/* The last checkpoint has the newest index, and has kept a log of several segments. */
static void a_full_disk_gets_the_entry_that_its_checkpoint_needs(void **state)
{
    start_with_told_space(1);
    for (unsigned i = 0; i < 4; i++) {
        assert_ok(set_large(0, "key", 900 << 10));
    }
    assert_ok(propose(0, "-key"));
    test_wait_until(status_of(0).store_used_bytes < 100 << 10);
    checkpoint(0);
    uint64_t index = status_of(0).checkpoint_index;
    free_bytes[0] = 450 << 10;
    test_wait_until(status_of(0).disk_room == CHASSIS_ROOM_FULL);
    test_wait_until(status_of(0).checkpoint_index > index);
}

struct question {
    struct chassis_task task;
    struct chassis_consensus *node;
    atomic_int answer;
};

static void answer_compaction(struct chassis_task *task)
{
    struct question *q = chassis_container_of(task, struct question, task);
    q->answer = (int)chassis_consensus_compaction(q->node);
}

static int ask_compaction(unsigned i)
{
    struct question q = {.task.run = answer_compaction, .node = rig.nodes[i].node, .answer = -1};
    chassis_post(rig.nodes[i].loop, &q.task);
    test_wait_until(q.answer != -1);
    return q.answer;
}

static void one_low_follower_makes_no_compaction_urgent(void **state)
{
    start_with_told_space(3);
    unsigned lead = leader();
    assert_ok(set_large(lead, "key", 500 << 10));
    free_bytes[(lead + 1) % 3] = 1100 << 10;
    test_wait_until(ask_compaction(lead) != CHASSIS_COMPACTION_USUAL);
    assert_ok(propose(lead, "a=1"));
    assert_int_not_equal(ask_compaction(lead), CHASSIS_COMPACTION_URGENT);
    free_bytes[(lead + 2) % 3] = 1100 << 10;
    test_wait_until(ask_compaction(lead) == CHASSIS_COMPACTION_URGENT);
}

struct description {
    struct chassis_task task;
    struct chassis_buf text;
    atomic_bool is_done;
};

static void write_description(struct chassis_task *task)
{
    struct description *d = chassis_container_of(task, struct description, task);
    chassis_consensus_describe_disk(rig.nodes[0].node, &d->text);
    d->is_done = true;
}

static const char *describe_disk(void)
{
    struct description d = {.task.run = write_description};
    chassis_post(rig.nodes[0].loop, &d.task);
    test_wait_until(d.is_done);
    const char *text = test_text(chassis_buf_view(&d.text));
    chassis_buf_fini(&d.text);
    return text;
}

/* The guide sends an operator for a larger disk if deletions are refused. */
static void deletions_that_wait_for_a_checkpoint_are_not_called_refused(void **state)
{
    start_with_told_space(1);
    assert_ok(set_large(0, "key", 900 << 10));
    test_wait_until(status_of(0).store_used_bytes > 900 << 10);
    struct chassis_future *written = chassis_future_new();
    holds_checkpoints = true;
    chassis_consensus_checkpoint(rig.nodes[0].node, on_checkpoint, written);
    test_wait_until(is_checkpoint_held);
    free_bytes[0] = 450 << 10;
    test_wait_until(status_of(0).disk_room == CHASSIS_ROOM_FULL);
    const char *text = describe_disk();
    holds_checkpoints = false;
    free_bytes[0] = 1 << 30;
    assert_ok(chassis_future_wait_for(written, 20000, "", NULL));
    assert_non_null(strstr(text, "deletions wait"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(many_large_writers_fill_a_small_store_to_its_limit_and_no_further),
        TEST(deletions_get_through_followers_to_a_full_cluster),
        TEST(a_store_smaller_than_the_limits_need_is_refused),
        TEST(a_member_with_a_small_store_is_not_filled_up),
        TEST(a_full_disk_gets_the_entry_that_its_checkpoint_needs),
        TEST(one_low_follower_makes_no_compaction_urgent),
        TEST(deletions_that_wait_for_a_checkpoint_are_not_called_refused),
    };
    chassis_log_set_level("", getenv("VERBOSE") != NULL ? CHASSIS_LOG_DEBUG : CHASSIS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
