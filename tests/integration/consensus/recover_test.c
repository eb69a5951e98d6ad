/* A recovery that fails at any step leaves the old state or the new one. */
#include "rig.h"

#include "consensus/recovery/recover.h"

static uint8_t old_cluster[16];
static unsigned n_old, n_new;

struct fault {
    uint64_t nth;
    bool hit;
};

static void recover_on_loop(void *data)
{
    struct chassis_buf out = {0};
    struct chassis_error err = {0};
    struct fault *fault = data;
    chassis_fault_arm("consensus.", fault->nth);
    int rc = chassis_consensus_recover(rig.nodes[0].node, NULL, 0, &out, &err);
    fault->hit = chassis_fault_disarm();
    assert_true(rc == 0 || (fault->hit && err.text[0] != '\0'));
    chassis_buf_fini(&out);
}

static void expect_old_or_new(void)
{
    rig.nodes[0].only_open = true;
    start_one(0);
    bool old = memcmp(status_of(0).cluster_id, old_cluster, sizeof old_cluster) == 0;
    assert_int_equal(status_of(0).n_members, old ? 2 : 1);
    n_old += old;
    n_new += !old;
    if (old) {
        chassis_os_call(rig.nodes[0].loop, recover_on_loop, &(struct fault){.nth = 1000000});
    }
    rig_stop(0);
    rig.nodes[0].only_open = false;
    start_one(0);
    wait_ready(0);
    assert_string_equal(get(0, "a"), "2");
    rig_stop(0);
}

static void a_recovery_is_done_whole_or_not_at_all(void **state)
{
    start_cluster(2);
    assert_ok(propose(0, "a=1"));
    checkpoint(0);
    assert_ok(propose(0, "a=2"));
    memcpy(old_cluster, status_of(0).cluster_id, sizeof old_cluster);
    rig_stop(0);
    rig_stop(1);
    const char *directory = rig.nodes[0].directory;
    assert_ok(test_shell("rm -r '%s/store' && mv '%s' '%s.old'", directory, directory, directory));
    for (struct fault fault = {1, true}; fault.hit; fault.nth++) {
        assert_ok(
            test_shell("rm -rf '%s' && cp -a '%s.old' '%s'", directory, directory, directory));
        rig.nodes[0].only_open = true;
        start_one(0);
        chassis_os_call(rig.nodes[0].loop, recover_on_loop, &fault);
        rig_stop(0);
        expect_old_or_new();
    }
    assert_true(n_old >= 4 && n_new >= 5);
}

int main(void)
{
    const struct CMUnitTest tests[] = {TEST(a_recovery_is_done_whole_or_not_at_all)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
