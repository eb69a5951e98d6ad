/* A later release adds a table: the build of version 4 has one more than that of version 3. */
#include "rig.h"

#include "consensus/checkpoint/checkpoint.h"
#include "consensus/recovery/restore.h"

static const uint32_t versions[] = {1, 4};

static void install_build(unsigned i, uint32_t version)
{
    rig_stop(i);
    rig.nodes[i].ops.version = version;
    rig.nodes[i].table_versions = version >= 4 ? versions : NULL;
}

static void restart_with(unsigned i, uint32_t version)
{
    install_build(i, version);
    start_one(i);
    wait_ready(i);
}

static const char *fresh_checkpoint(unsigned i)
{
    char path[512];
    struct chassis_future *written = chassis_future_new();
    assert_string_equal(get(i, "a"), "1");
    chassis_consensus_checkpoint(rig.nodes[i].node, on_checkpoint, written);
    int rc = chassis_future_wait_for(written, 60000, "", NULL);
    assert_true(rc == 0 || rc == CHASSIS_ALREADY_EXISTS);
    chassis_consensus_checkpoint_path(rig.nodes[i].node, path);
    return test_printf("%s", path);
}

/* An election in between adds an entry. Then the files are of different indexes. */
static bool checkpoints_compared(unsigned a, unsigned b)
{
    const char *one = fresh_checkpoint(a), *other = fresh_checkpoint(b);
    if (strcmp(strrchr(one, '/'), strrchr(other, '/')) != 0) {
        return false;
    }
    assert_true(chassis_view_eq(test_read_file(one), test_read_file(other)));
    return true;
}

static void builds_with_and_without_a_table_write_equal_checkpoints(void **state)
{
    start_cluster(3);
    restart_with(0, 4);
    assert_ok(propose(1, "a=1"));
    test_wait_until(checkpoints_compared(0, 1));
    restart_with(0, 3); /* back, with the empty table in its store */
    assert_string_equal(get(0, "a"), "1");
    for (unsigned i = 0; i < 3; i++) {
        restart_with(i, 4);
    }
    test_wait_until(chassis_consensus_version(rig.nodes[0].node) == 4);
    assert_ok(propose(0, "+b=2"));
    test_wait_until(checkpoints_compared(0, 1));
    rig_stop(0);
    assert_ok(test_shell("rm -r '%s'", path_in(0, "store")));
    restart_with(0, 4);
    assert_string_equal(get(0, "+b"), "2");

    struct chassis_error err = {0};
    install_build(0, 3);
    assert_error(rig_start(0, &err), &err, CHASSIS_BAD_VERSION, "run a newer build");
}

static int restore(const char *file, unsigned n_tables, struct chassis_error *err)
{
    struct rig_node *n = &rig.nodes[0];
    struct chassis_state_machine machine = {&n->ops, n, rig_tables, n_tables, n->table_versions};
    struct chassis_consensus_restore o = {.file = file,
                                          .name = n->name,
                                          .members = rig.member_list,
                                          .n_members = 1,
                                          .secret = V("a test's secret"),
                                          .directory = n->directory,
                                          .disk = chassis_disk_posix(),
                                          .machine = &machine,
                                          .origin = {1}};
    struct chassis_consensus_restored restored;
    assert_ok(test_shell("rm -rf '%s'", n->directory));
    return chassis_consensus_restore(&o, &restored, err);
}

static const char *backup(void)
{
    const char *file = test_printf("%s/backup", rig.root);
    assert_ok(test_shell("cp '%s' '%s'", fresh_checkpoint(0), file));
    return file;
}

static void a_backup_is_restored_by_a_build_with_more_tables(void **state)
{
    struct chassis_error err = {0};
    start_cluster(1);
    assert_ok(propose(0, "a=1"));
    const char *file = backup();
    install_build(0, 4);
    assert_ok(restore(file, 2, &err));
    restart_with(0, 4);
    assert_ok(propose(0, "+b=2"));
    assert_string_equal(get(0, "+b"), "2");
    file = backup();
    install_build(0, 3);
    assert_error(restore(file, 1, &err), &err, CHASSIS_CONFIG, "a newer build");
}

static void a_table_that_was_written_too_early_is_not_left_out_silently(void **state)
{
    struct chassis_error err = {0};
    struct chassis_store *store;
    struct chassis_txn *txn;
    static const char *const tables[] = {"values", "later", CHASSIS_CONSENSUS_TABLE};
    struct chassis_repository_options o = {.path = "x", .tables = tables, .n_tables = 3};
    struct checkpoint_header h = {.index = 2, .term = 1};
    rig_init(1);
    assert_ok(chassis_repository_memory.open(&o, &store, NULL));
    assert_ok(chassis_store_begin(store, true, &txn, NULL));
    assert_ok(chassis_txn_put(txn, 1, V("b"), V("2")));
    assert_error(checkpoint_write(chassis_disk_posix(), rig.root, &h, txn, versions, &err), &err,
                 CHASSIS_INTERNAL, "table 'later' comes with version 4");
    chassis_txn_abort(txn);
    chassis_store_close(store);

    rig.nodes[0].table_versions = versions; /* but the build says 3 */
    assert_error(rig_start(0, &err), &err, CHASSIS_CONFIG, "table 'later' has version 4");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(builds_with_and_without_a_table_write_equal_checkpoints),
        TEST(a_backup_is_restored_by_a_build_with_more_tables),
        TEST(a_table_that_was_written_too_early_is_not_left_out_silently),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
