/* Nodes whose disk or apply thread hangs, or whose disk is full: when they step aside, and when not. */
#include "rig.h"

#include "os/stall.h"

enum { STALL_MS = 300, LONG_MS = 1200 /* beyond the stall timeout and the grace */ };

static struct ailing {
    struct chassis_disk disk;
    struct chassis_disk_ops ops;
    atomic_bool hangs, blocks, computes;
    _Atomic uint64_t free_bytes;
} ailing[3];

static int sync_at(unsigned i, struct chassis_file *file)
{
    while (ailing[i].hangs) {
        poll(NULL, 0, 5);
    }
    return chassis_disk_posix()->ops->sync(file);
}
static int sync_0(struct chassis_file *file)
{
    return sync_at(0, file);
}
static int sync_1(struct chassis_file *file)
{
    return sync_at(1, file);
}
static int sync_2(struct chassis_file *file)
{
    return sync_at(2, file);
}

static int space(struct chassis_disk *disk, const char *path, uint64_t *ret_free_bytes)
{
    *ret_free_bytes = chassis_container_of(disk, struct ailing, disk)->free_bytes;
    return 0;
}

static int apply(void *data, struct chassis_txn *txn, const struct chassis_entry *entry,
                 struct chassis_buf *ret_result)
{
    struct ailing *a = &ailing[(struct rig_node *)data - rig.nodes];
    while (a->blocks) {
        poll(NULL, 0, 20);
    }
    while (a->computes) {
    }
    return rig_apply(data, txn, entry, ret_result);
}

static unsigned start_ailing(unsigned n)
{
    int (*const syncs[])(struct chassis_file *) = {sync_0, sync_1, sync_2};
    rig_init(n);
    rig.stall_ms = STALL_MS;
    for (unsigned i = 0; i < n; i++) {
        ailing[i].ops = *chassis_disk_posix()->ops;
        ailing[i].ops.sync = syncs[i];
        ailing[i].ops.space = space;
        ailing[i].disk.ops = &ailing[i].ops;
        ailing[i].free_bytes = 1 << 30;
        rig.nodes[i].disk = &ailing[i].disk;
        rig.nodes[i].ops.apply = apply;
    }
    start_all();
    assert_ok(propose(0, "first=1"));
    return leader();
}

static int heal(void **state)
{
    for (unsigned i = 0; i < 3; i++) {
        ailing[i].hangs = ailing[i].blocks = ailing[i].computes = false;
        ailing[i].free_bytes = 1 << 30;
    }
    return rig_fini(state);
}

static bool another_leads(unsigned sick)
{
    uint64_t id = status_of((sick + 1) % 3).leader_id;
    return id != 0 && id != sick + 1;
}

static void nobody_steps_aside(void)
{
    uint64_t end_ns = chassis_os_monotonic_ns() + LONG_MS * CHASSIS_NS_PER_MS;
    while (chassis_os_monotonic_ns() < end_ns) {
        for (unsigned i = 0; i < rig.n; i++) {
            assert_false(status_of(i).aside);
        }
        poll(NULL, 0, 10);
    }
}

static void a_leader_whose_disk_hangs_steps_aside_and_comes_back(void **state)
{
    unsigned sick = start_ailing(3), other = (sick + 1) % 3;
    ailing[sick].hangs = true;
    assert_ok(propose(other, "a=1"));
    test_wait_until(another_leads(sick) && status_of(sick).left_behind);
    assert_ok(propose(other, "a=2"));
    assert_true(status_of(sick).journal_stalled);
    assert_int_equal(propose(sick, "a=3"), CHASSIS_UNAVAILABLE);
    ailing[sick].hangs = false;
    test_wait_until(!status_of(sick).aside);
    assert_string_equal(get(sick, "a"), "2");
}

static void a_leader_whose_apply_thread_is_blocked_steps_aside(void **state)
{
    unsigned sick = start_ailing(3);
    ailing[sick].blocks = true;
    assert_ok(propose((sick + 1) % 3, "a=1"));
    test_wait_until(another_leads(sick) && status_of(sick).apply_stalled);
    ailing[sick].blocks = false;
    test_wait_until(!status_of(sick).apply_stalled);
}

static void a_command_that_computes_is_no_stall(void **state)
{
    start_ailing(1);
    ailing[0].computes = true;
    static struct rig_proposal r = {.p.done = rig_proposed};
    chassis_buf_append_str(&r.p.command, "-a");
    chassis_consensus_propose(rig.nodes[0].node, &r.p);
    /* On a busy machine the thread may get no processor for long, and that is a stall. */
    bool starved = false;
    for (unsigned step = 0; step < 2 * STALL_MS / 20; step++) {
        uint64_t began_ns = chassis_os_monotonic_ns();
        uint64_t cpu_ns = chassis_os_thread_cpu_ns(rig.nodes[0].apply);
        while (chassis_os_thread_cpu_ns(rig.nodes[0].apply) - cpu_ns < 20 * CHASSIS_NS_PER_MS) {
            bool stalled = status_of(0).apply_stalled;
            starved |= chassis_os_monotonic_ns() - began_ns > STALL_MS / 3 * CHASSIS_NS_PER_MS;
            assert_true(!stalled || starved);
            poll(NULL, 0, 10);
        }
    }
    ailing[0].computes = false;
    test_wait_until(r.done);
}

static void nobody_steps_aside_when_all_disks_are_slow(void **state)
{
    unsigned first = start_ailing(3);
    ailing[0].hangs = ailing[1].hangs = ailing[2].hangs = true;
    (void)rig_propose(first, "a=1", "", 100, NULL);
    test_wait_until(status_of(first).journal_stalled);
    nobody_steps_aside();
}

static void a_leader_with_a_full_disk_hands_over_without_refusing_others(void **state)
{
    unsigned sick = start_ailing(3), other = (sick + 1) % 3;
    ailing[sick].free_bytes = 1000;
    test_wait_until(status_of(sick).disk_room == CHASSIS_ROOM_FULL);
    assert_ok(propose(other, "a=1"));
    test_wait_until(another_leads(sick) && status_of(sick).aside);
    assert_int_equal(propose(sick, "a=2"), CHASSIS_UNAVAILABLE);
}

static void a_leader_stays_unless_a_majority_has_room(void **state)
{
    unsigned first = start_ailing(3), second = (first + 1) % 3;
    ailing[first].free_bytes = ailing[second].free_bytes = 1000;
    test_wait_until(status_of(first).disk_room != CHASSIS_ROOM_ENOUGH &&
                    status_of(second).disk_room != CHASSIS_ROOM_ENOUGH);
    nobody_steps_aside();
    assert_int_equal(propose(first, "a=1"), CHASSIS_NO_SPACE);
}

/* The observer was stopped, too. */
static void a_pause_of_the_whole_process_is_no_stall(void **state)
{
    struct chassis_stall s = {0};
    assert_int_equal(chassis_stall_look(&s, 1 * CHASSIS_NS_PER_S, true, 7), 0);
    assert_true(chassis_stall_look(&s, 60 * CHASSIS_NS_PER_S, true, 7) < CHASSIS_NS_PER_S);
    assert_int_equal(chassis_stall_look(&s, 61 * CHASSIS_NS_PER_S, true, 8), 0);
}

int main(void)
{
#define AILING(f) cmocka_unit_test_teardown(f, heal)
    const struct CMUnitTest tests[] = {
        AILING(a_leader_whose_disk_hangs_steps_aside_and_comes_back),
        AILING(a_leader_whose_apply_thread_is_blocked_steps_aside),
        AILING(a_command_that_computes_is_no_stall),
        AILING(nobody_steps_aside_when_all_disks_are_slow),
        AILING(a_leader_with_a_full_disk_hands_over_without_refusing_others),
        AILING(a_leader_stays_unless_a_majority_has_room),
        cmocka_unit_test(a_pause_of_the_whole_process_is_no_stall),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
