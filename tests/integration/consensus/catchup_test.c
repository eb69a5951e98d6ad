/* Fetched checkpoints: whose fault a failed verification is, and what a fetch leaves behind. */
#include <errno.h>
#include <glob.h>

#include "rig.h"

#include "consensus/node.h"

static atomic_bool fails_once, cuts_once;

/* A fetched checkpoint is opened for writing once more, to be synced before it is verified. */
static int open_badly(struct chassis_disk *disk, const char *path, unsigned flags,
                      struct chassis_file **ret_file)
{
    if (flags == CHASSIS_DISK_WRITE && strstr(path, "incoming.part") != NULL) {
        if (atomic_exchange(&fails_once, false)) {
            return -EIO;
        }
        CHASSIS_ASSERT(!atomic_exchange(&cuts_once, false) || truncate(path, 30) == 0);
    }
    return chassis_disk_posix()->ops->open(disk, path, flags, ret_file);
}

/* An open checkpoint keeps its room on the disk after a newer one has replaced it. */
static bool is_checkpoint_open(void)
{
    glob_t fds;
    bool found = false;
    assert_int_equal(glob("/proc/self/fd/*", 0, NULL, &fds), 0);
    for (size_t i = 0; i < fds.gl_pathc && !found; i++) {
        char path[512] = "";
        found =
            readlink(fds.gl_pathv[i], path, sizeof path - 1) > 0 && strstr(path, ".ckpt") != NULL;
    }
    globfree(&fds);
    return found;
}

/* True if another node doubted its own checkpoint while one that was away caught up. */
static bool sender_is_blamed_for(atomic_bool *fault)
{
    static struct chassis_disk_ops ops;
    static struct chassis_disk disk = {&ops};
    ops = *chassis_disk_posix()->ops;
    ops.open = open_badly;
    start_cluster(3);
    unsigned lead = leader(), away = (lead + 1) % 3, third = (lead + 2) % 3;
    rig_stop(away);
    for (int i = 0; i < 30; i++) {
        assert_ok(propose(lead, test_printf("key=%d", i)));
    }
    test_wait_until(strcmp(get(third, "key"), "29") == 0);
    checkpoint(lead);
    checkpoint(third);
    *fault = true;
    rig.nodes[away].disk = &disk;
    start_one(away);
    test_wait_until(strcmp(get(away, "key"), "29") == 0);
    assert_false(*fault);
    test_wait_until(!is_checkpoint_open());
    const struct chassis_consensus *a = rig.nodes[lead].node, *b = rig.nodes[third].node;
    return a->checkpoint_wanted || a->checkpoint_wanted_ns != 0 || b->checkpoint_wanted ||
           b->checkpoint_wanted_ns != 0;
}

static void a_failing_disk_of_the_follower_is_no_damage_of_the_sender(void **state)
{
    assert_false(sender_is_blamed_for(&fails_once));
}

static void the_sender_hears_of_a_damaged_checkpoint(void **state)
{
    assert_true(sender_is_blamed_for(&cuts_once));
}

static bool has_part(unsigned i)
{
    return access(test_printf("%s/incoming.part", rig.nodes[i].directory), F_OK) == 0;
}

static void a_start_removes_an_unfinished_fetch(void **state)
{
    start_cluster(1);
    rig_stop(0);
    assert_ok(chassis_disk_replace_file(chassis_disk_posix(),
                                        test_printf("%s/incoming.part", rig.nodes[0].directory),
                                        V("half"), NULL));
    start_all();
    assert_false(has_part(0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_failing_disk_of_the_follower_is_no_damage_of_the_sender),
        TEST(the_sender_hears_of_a_damaged_checkpoint),
        TEST(a_start_removes_an_unfinished_fetch),
    };
    chassis_log_set_level("", getenv("VERBOSE") != NULL ? CHASSIS_LOG_DEBUG : CHASSIS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
