#include "test.h"

#include <sys/wait.h>
#include <unistd.h>

#include "base/bytes.h"
#include "consensus/checkpoint/checkpoint.h"
#include "consensus/dedupe.h"
#include "consensus/identity.h"
#include "consensus/node.h"
#include "testing/sim.h"

static const char *const tables[] = {"one", "two"};

static struct chassis_sim *sim;
static struct chassis_sim_host *host;
static struct chassis_disk *disk;
static struct chassis_store *store;

static int setup(void **state)
{
    struct chassis_repository_options o = {.path = "x", .tables = tables, .n_tables = 2};
    sim = chassis_sim_new(1);
    host = chassis_sim_host_new(sim, "h");
    disk = chassis_sim_disk(host);
    assert_ok(disk->ops->mkdir(disk, "/d"));
    assert_int_equal(chassis_repository_memory.open(&o, &store, NULL), 0);
    return 0;
}
static int teardown(void **state)
{
    chassis_store_close(store);
    chassis_sim_free(sim);
    return 0;
}

static void fill(unsigned n)
{
    struct chassis_txn *txn;
    char key[32];
    assert_ok(chassis_store_begin(store, true, &txn, NULL));
    for (unsigned i = 0; i < n; i++) {
        snprintf(key, sizeof key, "key-%06u", i);
        assert_ok(chassis_txn_put(txn, i % 2, V(key), V(key)));
    }
    assert_ok(chassis_txn_commit(txn, NULL));
}

static int write_one(struct chassis_error *err)
{
    struct checkpoint_header h = {.index = 42, .term = 3, .configuration_index = 1};
    struct chassis_txn *txn;
    chassis_buf_append_str(&h.configuration, "configuration");
    assert_ok(chassis_store_begin(store, false, &txn, NULL));
    int rc = checkpoint_write(disk, "/d", &h, txn, NULL, err);
    chassis_txn_abort(txn);
    checkpoint_header_fini(&h);
    return rc;
}

static void a_checkpoint_gives_back_the_store(void **state)
{
    struct chassis_error err = {0};
    struct checkpoint_header h = {0};
    struct chassis_txn *txn;
    struct chassis_view v;
    uint64_t newest = 0;
    char path[512];
    fill(5000); /* several blocks */
    assert_ok(write_one(&err));
    assert_ok(checkpoint_newest(disk, "/d", false, &newest, &err));
    assert_int_equal(newest, 42);
    checkpoint_path("/d", 42, path);
    struct chassis_repository_options o = {.path = "y", .tables = tables, .n_tables = 2};
    chassis_store_close(store);
    assert_int_equal(chassis_repository_memory.open(&o, &store, NULL), 0);
    assert_ok(checkpoint_load(disk, path, store, &h, &err));
    assert_int_equal(h.index, 42);
    assert_ok(chassis_store_begin(store, false, &txn, NULL));
    assert_int_equal(chassis_txn_count(txn, 0), 2500);
    assert_ok(chassis_txn_get(txn, 1, V("key-004999"), &v));
    chassis_txn_abort(txn);
    checkpoint_header_fini(&h);
}

static void every_flipped_bit_of_a_checkpoint_is_refused_with_its_place(void **state)
{
    struct chassis_error err = {0};
    struct chassis_buf data = {0};
    char path[512];
    fill(40);
    assert_ok(write_one(&err));
    checkpoint_path("/d", 42, path);
    assert_ok(chassis_disk_read_file(disk, path, 1 << 20, &data, &err));
    for (uint64_t bit = 0; bit < data.len * 8; bit++) {
        assert_int_equal(chassis_sim_disk_flip(host, path, bit), 0);
        chassis_error_clear(&err);
        int rc = checkpoint_load(disk, path, NULL, NULL, &err);
        assert_true(rc == CHASSIS_CORRUPT || rc == CHASSIS_BAD_VERSION);
        assert_contains(err.text, path);
        assert_int_equal(chassis_sim_disk_flip(host, path, bit), 0);
    }
    assert_ok(checkpoint_load(disk, path, NULL, NULL, &err));
    chassis_buf_fini(&data);
}

static void write_under_fault(void *data)
{
    struct chassis_error err = {0};
    uint64_t newest = 0;
    char path[512];
    bool before = checkpoint_newest(disk, "/d", false, &newest, NULL) == 0 && newest != 0;
    int rc = write_one(&err);
    checkpoint_path("/d", 42, path);
    if (rc == 0) {
        assert_ok(checkpoint_load(disk, path, NULL, NULL, &err));
    } else {
        assert_true(err.text[0] != '\0');
        assert_false(before); /* a failed write never leaves a file under the final name */
    }
}

static void a_failing_disk_leaves_no_half_checkpoint(void **state)
{
    fill(2000);
    assert_true(test_each_fault("consensus.checkpoint.", write_under_fault, NULL) >= 4);
}

static void small_files_are_refused_when_damaged(void **state)
{
    struct chassis_error err = {0};
    struct chassis_buf out = {0};
    assert_int_equal(small_file_read(disk, "/d/s", "MAGICMAG", 1, &out, &err), CHASSIS_NOT_FOUND);
    assert_ok(small_file_write(disk, "/d/s", "MAGICMAG", 1, V("payload"), &err));
    assert_ok(small_file_read(disk, "/d/s", "MAGICMAG", 1, &out, &err));
    assert_string_equal(out.data, "payload");
    assert_int_equal(small_file_read(disk, "/d/s", "MAGICMAG", 0, &out, &err), CHASSIS_BAD_VERSION);
    for (uint64_t bit = 0; bit < 27 * 8; bit++) {
        assert_int_equal(chassis_sim_disk_flip(host, "/d/s", bit), 0);
        int rc = small_file_read(disk, "/d/s", "MAGICMAG", 1, &out, &err);
        assert_true(rc == CHASSIS_CORRUPT || rc == CHASSIS_BAD_VERSION);
        assert_contains(err.text, "/d/s");
        assert_int_equal(chassis_sim_disk_flip(host, "/d/s", bit), 0);
    }
    chassis_buf_fini(&out);
}

static void the_memory_of_ids_survives_and_forgets_in_log_order(void **state)
{
    struct chassis_txn *txn;
    struct dedupe_entry e;
    struct dedupe *d = dedupe_new(1);
    assert_ok(chassis_store_begin(store, true, &txn, NULL));
    uint64_t last = DEDUPE_WINDOW + 1000;
    for (uint64_t i = 1; i <= last; i++) {
        char *id = test_printf("id-%llu", (unsigned long long)i);
        dedupe_advance(d, i - 1);
        assert_false(dedupe_find(d, V(id), &e));
        dedupe_add(d, i, V(id), (uint32_t)(i % 3), (int)(i % 7), V(id));
        if (i % 100 == 0 || i == last) {
            assert_int_equal(dedupe_store(d, txn, i), 0);
        }
    }
    for (int round = 0; round < 2; round++) {
        assert_false(dedupe_find(d, V("id-900"), &e));
        assert_true(dedupe_find(d, V("id-1100"), &e));
        assert_int_equal(e.index, 1100);
        assert_int_equal(e.digest, 1100 % 3);
        assert_int_equal(e.status, 1100 % 7);
        assert_view_text(e.result, "id-1100");
        dedupe_free(d);
        d = dedupe_new(1);
        assert_int_equal(dedupe_restore(d, txn, last, NULL), 0);
    }
    dedupe_free(d);
    chassis_txn_abort(txn);
}

static void a_node_without_space_exits_and_does_not_abort(void **state)
{
    int status;
    pid_t child = fork();
    if (child == 0) {
        static struct chassis_consensus_member self = {.name = "a"};
        static struct chassis_consensus node = {.self = &self};
        node.log = chassis_log_module("consensus");
        node_fatal(&node, "cannot commit", &(struct chassis_error){.code = CHASSIS_NO_SPACE});
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 1);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_without_space_exits_and_does_not_abort),
        TEST(a_checkpoint_gives_back_the_store),
        TEST(every_flipped_bit_of_a_checkpoint_is_refused_with_its_place),
        TEST(a_failing_disk_leaves_no_half_checkpoint),
        TEST(small_files_are_refused_when_damaged),
        TEST(the_memory_of_ids_survives_and_forgets_in_log_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
