/* A store that cannot commit, and a disk without room for a fetched checkpoint. */
#include <errno.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <sys/wait.h>

#include "rig.h"

static atomic_bool full;
static atomic_uint refusals;

/* Replaces the C library's, by which the store tells a full disk from a broken one. */
int fstatvfs(int fd, struct statvfs *ret_fs)
{
    *ret_fs = (struct statvfs){.f_frsize = 4096, .f_bavail = full ? 0 : 1 << 18};
    return 0;
}

static int rename_if_room(struct chassis_disk *disk, const char *from, const char *to)
{
    if (full && strstr(from, "incoming.part") != NULL) {
        refusals++;
        return -ENOSPC;
    }
    return chassis_disk_posix()->ops->rename(disk, from, to);
}

/* --- a failed commit --- */

static bool fills_up;

static int apply_and_fail(void *data, struct chassis_txn *txn, const struct chassis_entry *entry,
                          struct chassis_buf *ret_result)
{
    full = fills_up;
    chassis_fault_arm("store.commit", 1);
    return rig_apply(data, txn, entry, ret_result);
}

static _Noreturn void run_until_the_commit_fails(const char *output)
{
    signal(SIGABRT, SIG_DFL);
    setenv("CMOCKA_TEST_ABORT", "1", 1); /* or this process would run the next case */
    assert_ok(setrlimit(RLIMIT_CORE, &(struct rlimit){0}));
    assert_non_null(freopen(output, "w", stderr));
    setbuf(stderr, NULL);
    rig.nodes[0].ops.apply = apply_and_fail;
    start_all();
    (void)rig_propose(0, "key=logged", "", 25000, NULL);
    test_wait_until(false);
    abort();
}

/* Returns the status of the process that ended. The next start has the command from the log. */
static int fail_a_commit(const char *message)
{
    int status;
    rig_init(1);
    const char *output = test_printf("%s/output", rig.root);
    fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        run_until_the_commit_fails(output);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_contains(test_read_file(output).data, "cannot commit to the store");
    assert_contains(test_read_file(output).data, message);
    start_all();
    test_wait_until(strcmp(get(0, "key"), "logged") == 0);
    return status;
}

static void a_failed_commit_ends_the_process_and_loses_nothing(void **state)
{
    fills_up = false;
    int status = fail_a_commit("consensus: cannot commit");
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
}

static void on_a_full_disk_that_end_is_no_crash(void **state)
{
    fills_up = true;
    int status = fail_a_commit("make room and start it again");
    assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 1);
}

/* --- a fetched checkpoint --- */

static void a_checkpoint_waits_for_room_and_does_not_hold_up_a_stop(void **state)
{
    static struct chassis_disk_ops ops;
    static struct chassis_disk disk = {&ops};
    ops = *chassis_disk_posix()->ops;
    ops.rename = rename_if_room;
    start_cluster(3);
    rig_stop(2);
    for (int i = 0; i < 30; i++) {
        test_wait_until(propose(0, test_printf("key=%d", i)) == 0);
    }
    test_wait_until(propose(0, "last=1") == 0);
    for (unsigned i = 0; i < 2; i++) {
        test_wait_until(strcmp(get(i, "last"), "1") == 0);
        checkpoint(i);
    }
    full = true;
    rig.nodes[2].disk = &disk;
    start_one(2);
    test_wait_until(refusals != 0);
    rig_stop(2);
    refusals = 0;
    start_one(2);
    test_wait_until(refusals != 0);
    assert_int_equal(status_of(2).checkpoint_index, 0);
    full = false;
    test_wait_until(strcmp(get(2, "last"), "1") == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        /* These fork, so they come before gRPC has threads. */
        TEST(a_failed_commit_ends_the_process_and_loses_nothing),
        TEST(on_a_full_disk_that_end_is_no_crash),
        TEST(a_checkpoint_waits_for_room_and_does_not_hold_up_a_stop),
    };
    chassis_log_set_level("", getenv("VERBOSE") != NULL ? CHASSIS_LOG_DEBUG : CHASSIS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
