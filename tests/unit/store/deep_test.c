/* LMDB's kept cursors stay right while a deep tree splits and merges below them, and while its
 * free pages become holes. */
#include "tests/test.h"

#include <chassis/plugin/repository.h>

#include "base/bytes.h"
#include "base/prng.h"
#include "store/shrink.h"

enum { KEYS = 4000, ROUNDS = 60, STEPS = 3000, VALUE_MAX = 5000 };

static struct chassis_prng prng;
static size_t lengths[KEYS]; /* of the values; 0: not there */
static uint8_t bytes[VALUE_MAX];

static uint32_t below(uint32_t n)
{
    return (uint32_t)chassis_prng_below(&prng, n);
}

/* Long keys make the tree deep. A value begins as its key does. */
static struct chassis_view key_of(uint32_t k)
{
    chassis_put_be32(bytes, k);
    return chassis_view(bytes, 4 + k * 7919 % (CHASSIS_STORE_KEY_MAX - 3));
}

static void check(struct chassis_txn *txn, uint32_t k)
{
    struct chassis_view value = {0};
    assert_int_equal(chassis_txn_get(txn, 0, key_of(k), &value),
                     lengths[k] != 0 ? 0 : CHASSIS_NOT_FOUND);
    assert_view_equal(value, chassis_view(bytes, lengths[k]));
}

static void put(struct chassis_txn *txn, uint32_t k)
{
    if (below(2) == 0) {
        check(txn, k);
    }
    lengths[k] = 4 + below(below(20) == 0 ? VALUE_MAX - 4 : 300);
    struct chassis_view value = chassis_view(bytes, lengths[k]);
    if (below(4) != 0 || chassis_txn_append(txn, 0, key_of(k), value) != 0) {
        assert_ok(chassis_txn_put(txn, 0, key_of(k), value));
    }
}

/* Runs of neighbouring keys, upwards or downwards. */
static void change(struct chassis_txn *txn, uint32_t deletes_in_ten)
{
    uint32_t k = below(KEYS), stride = below(2) == 0 ? 1 : KEYS - 1, run = 1U << below(14);
    for (int i = 0; i < STEPS; i++) {
        k = below(run) == 0 ? below(KEYS) : (k + stride) % KEYS;
        if (below(10) >= deletes_in_ten) {
            put(txn, k);
        } else {
            assert_int_equal(chassis_txn_del(txn, 0, key_of(k)),
                             lengths[k] != 0 ? 0 : CHASSIS_NOT_FOUND);
            lengths[k] = 0;
        }
        if (below(4) == 0) {
            check(txn, (k + KEYS - 20 + below(41)) % KEYS);
        }
        if (below(10 * STEPS) == 0) {
            assert_ok(chassis_txn_clear(txn, 0));
            memset(lengths, 0, sizeof lengths);
        }
    }
}

static void runs_of_changes_match_an_array(void **state)
{
    static const char *const tables[] = {"records"};
    static const uint32_t deletes_in_ten[] = {0, 0, 3, 7, 10, 10, 10};
    char directory[256];
    struct chassis_store *store;
    struct chassis_txn *txn;
    test_tmpdir(directory);
    chassis_prng_init(&prng, 1);
    struct chassis_repository_options options = {
        .path = directory, .size_max_bytes = 1 << 26, .tables = tables, .n_tables = 1};
    assert_int_equal(chassis_repository_lmdb.open(&options, &store, NULL), 0);
    for (int round = 0; round < ROUNDS; round++) {
        assert_ok(chassis_store_begin(store, true, &txn, NULL));
        change(txn, deletes_in_ten[round % 7]);
        assert_ok(chassis_txn_commit(txn, NULL));
        assert_ok(chassis_store_begin(store, false, &txn, NULL));
        uint64_t count = 0;
        for (uint32_t k = 0; k < KEYS; k++) {
            check(txn, k);
            count += lengths[k] != 0;
        }
        assert_int_equal(chassis_txn_count(txn, 0), count);
        chassis_txn_abort(txn);
    }
    chassis_store_close(store);
    test_rmtree(directory);
}

static void check_all(struct chassis_txn *txn)
{
    for (uint32_t k = 0; k < KEYS; k++) {
        check(txn, k);
    }
}

static void shrink(struct chassis_store *store)
{
    int rc = CHASSIS_BUSY;
    for (int runs = 0; rc == CHASSIS_BUSY && runs < KEYS; runs++) {
        rc = chassis_store_shrink(store, 16);
    }
    assert_ok(rc);
}

static void holes_harm_no_record_and_no_reader(void **state)
{
    static const char *const tables[] = {"records"};
    static size_t before[KEYS], after[KEYS];
    char directory[256];
    struct chassis_store *store;
    struct chassis_txn *txn, *reader;
    struct chassis_store_space space;
    test_tmpdir(directory);
    memset(lengths, 0, sizeof lengths);
    struct chassis_repository_options options = {
        .path = directory, .size_max_bytes = 1 << 26, .tables = tables, .n_tables = 1};
    for (uint32_t round = 0; round < 12; round++) {
        assert_ok(chassis_repository_lmdb.open(&options, &store, NULL));
        assert_ok(chassis_store_begin(store, false, &reader, NULL));
        memcpy(before, lengths, sizeof lengths);
        assert_ok(chassis_store_begin(store, true, &txn, NULL));
        change(txn, round % 4 < 2 ? 0 : 10);
        assert_ok(chassis_txn_commit(txn, NULL));
        shrink(store);
        memcpy(after, lengths, sizeof lengths);
        memcpy(lengths, before, sizeof lengths);
        check_all(reader);
        chassis_txn_abort(reader);
        memcpy(lengths, after, sizeof lengths);
        shrink(store);
        assert_ok(store->ops->space(store, &space));
        assert_in_range(chassis_store_file_bytes(store), 1, space.used_bytes + (64 << 10));
        assert_ok(chassis_store_begin(store, false, &txn, NULL));
        check_all(txn);
        chassis_txn_abort(txn);
        chassis_store_close(store);
    }
    test_rmtree(directory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(runs_of_changes_match_an_array),
                                       cmocka_unit_test(holes_harm_no_record_and_no_reader)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
