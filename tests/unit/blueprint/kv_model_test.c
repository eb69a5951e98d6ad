#include "kv_fixture.h"

static struct kv kv;

static int set_up(void **state)
{
    kv_init(&kv);
    return 0;
}

static int tear_down(void **state)
{
    kv_fini(&kv);
    return 0;
}

static void every_change_takes_the_next_revision(void **state)
{
    assert_ok(kv_set(&kv, "a", "1"));
    struct bp_kv_result r = kv_result(&kv);
    assert_int_equal(r.revision, 1);
    assert_int_equal(r.created, 1);
    assert_int_equal(r.version, 1);
    assert_view_text(r.actor, "tester");
    assert_ok(kv_set(&kv, "b", "1"));
    assert_ok(kv_set(&kv, "a", "2"));
    r = kv_result(&kv);
    assert_int_equal(r.revision, 3);
    assert_int_equal(r.created, 1);
    assert_int_equal(r.version, 2);
    assert_ok(kv_del(&kv, "a"));
    r = kv_result(&kv);
    assert_int_equal(r.revision, 4);
    assert_int_equal(r.version, 0);
    assert_ok(kv_set(&kv, "a", "3"));
    r = kv_result(&kv);
    assert_int_equal(r.created, 5);
    assert_int_equal(r.version, 1);
    assert_int_equal(kv_revision(&kv), 5);
}

static void refused_commands_change_nothing(void **state)
{
    assert_ok(kv_set(&kv, "a", "1"));
    struct chassis_buf *before = test_buf(), *after = test_buf();
    array_store_dump(kv.store, before);
    assert_int_equal(kv_del(&kv, "absent"), CHASSIS_NOT_FOUND);
    struct bp_kv_op op = {SET("a", "2"), .has_expected = true, .expected = 7};
    assert_int_equal(kv_op(&kv, &op), CHASSIS_ABORTED);
    assert_contains(kv_refusal(&kv), "at revision 1, expected 7");
    op.expected = 0;
    assert_int_equal(kv_op(&kv, &op), CHASSIS_ABORTED);
    op.has_expected = false;
    op.lease = V("no-such-process");
    assert_int_equal(kv_op(&kv, &op), CHASSIS_FAILED_PRECONDITION);
    op.type = BP_KV_OP_GET;
    assert_int_equal(kv_op(&kv, &op), CHASSIS_MALFORMED);
    assert_int_equal(kv_apply(&kv, V("\x01\x01")), CHASSIS_MALFORMED);
    assert_int_equal(kv_apply(&kv, V("")), CHASSIS_MALFORMED);
    assert_int_equal(kv_apply(&kv, V("\x01\x3e")), CHASSIS_BAD_VERSION); /* no such command */
    assert_int_equal(kv_apply(&kv, V("\x02\x01")), CHASSIS_BAD_VERSION);
    assert_contains(kv_refusal(&kv), "format version 2, this build knows up to 1");
    array_store_dump(kv.store, after);
    assert_view_equal(chassis_buf_view(before), chassis_buf_view(after));
}

static void compare_and_set_succeeds_at_the_named_revision(void **state)
{
    struct bp_kv_op op = {SET("a", "1"), .has_expected = true};
    assert_ok(kv_op(&kv, &op));
    op.expected = 1;
    assert_ok(kv_op(&kv, &op));
    assert_int_equal(kv_op(&kv, &op), CHASSIS_ABORTED);
    op.type = BP_KV_OP_DELETE;
    op.value = V("");
    assert_int_equal(kv_op(&kv, &op), CHASSIS_ABORTED);
    op.expected = 2;
    assert_ok(kv_op(&kv, &op));
    op.expected = 0;
    assert_int_equal(kv_op(&kv, &op), CHASSIS_NOT_FOUND);
}

static void the_past_can_be_read_at_every_revision(void **state)
{
    for (int i = 1; i <= 300; i++) {
        assert_int_equal(i % 7 == 0 ? kv_del(&kv, "k") : kv_set(&kv, "k", test_printf("v%d", i)),
                         0);
    }
    for (int i = 1; i <= 300; i++) {
        int status;
        const char *seen = kv_get(&kv, "k", (uint64_t)i, &status);
        if (i % 7 == 0) {
            assert_int_equal(status, CHASSIS_NOT_FOUND);
        } else {
            assert_string_equal(seen, test_printf("v%d", i));
        }
    }
    int status;
    kv_get(&kv, "k", 301, &status);
    assert_int_equal(status, CHASSIS_OUT_OF_RANGE);
}

static void compaction_keeps_every_snapshot_from_the_floor_on(void **state)
{
    kv_set(&kv, "a", "1"); /* 1 */
    kv_set(&kv, "b", "1"); /* 2 */
    kv_set(&kv, "a", "2"); /* 3 */
    kv_del(&kv, "b");      /* 4 */
    kv_set(&kv, "c", "1"); /* 5 */
    kv_set(&kv, "b", "2"); /* 6 */
    kv_del(&kv, "a");      /* 7 */
    assert_int_equal(kv_compact(&kv, 8), CHASSIS_OUT_OF_RANGE);
    assert_ok(kv_compact(&kv, 5));
    assert_int_equal(kv_revision(&kv), 7);
    assert_string_equal(kv_list(&kv, "", 5), "a=2 c=1");
    assert_string_equal(kv_list(&kv, "", 6), "a=2 b=2 c=1");
    assert_string_equal(kv_list(&kv, "", 7), "b=2 c=1");
    int status;
    kv_get(&kv, "a", 4, &status);
    assert_int_equal(status, CHASSIS_OUT_OF_RANGE);
    assert_ok(kv_compact(&kv, 3)); /* below: nothing to do */
    assert_ok(kv_compact(&kv, 7));
    assert_string_equal(kv_list(&kv, "", 7), "b=2 c=1");
    /* Nothing is left of a, and its chain begins anew. */
    struct chassis_txn *txn = begin_read(kv.store);
    assert_int_equal(chassis_txn_count(txn, BP_TABLE_REVS), 2);
    assert_int_equal(chassis_txn_count(txn, BP_TABLE_INDEX), 2);
    chassis_txn_abort(txn);
    kv_set(&kv, "a", "9");
    assert_int_equal(kv_result(&kv).version, 1);
    kv_get(&kv, "a", 7, &status);
    assert_int_equal(status, CHASSIS_NOT_FOUND);
}

static void kinds_do_not_collide(void **state)
{
    kv_set(&kv, "a", "1");
    struct bp_kv_op other = {
        .type = BP_KV_OP_SET, .kind = V("other"), .key = V("a"), .value = V("2")};
    assert_ok(kv_op(&kv, &other));
    assert_int_equal(kv_result(&kv).version, 1);
    assert_string_equal(kv_list(&kv, "", 0), "a=1");
    other.type = BP_KV_OP_DELETE;
    assert_ok(kv_op(&kv, &other));
    assert_string_equal(kv_get(&kv, "a", 0, NULL), "1");
}

static void a_list_goes_by_prefix_and_on_after_a_key(void **state)
{
    const char *keys[] = {"app", "app/1", "app/2", "app/30", "apq", "b"};
    for (size_t i = 0; i < 6; i++) {
        kv_set(&kv, keys[i], "x");
    }
    kv_del(&kv, "app/2");
    assert_string_equal(kv_list(&kv, "app/", 0), "app/1=x app/30=x");
    assert_string_equal(kv_list(&kv, "app/", 6), "app/1=x app/2=x app/30=x");
    assert_string_equal(kv_list(&kv, "zzz", 0), "");
}

static void a_transaction_is_one_revision_or_nothing(void **state)
{
    kv_set(&kv, "a", "1");
    struct bp_kv_compare compare[] = {
        {.target = BP_KV_TARGET_VALUE, .kind = V(KIND), .key = V("a"), .value = V("1")},
        {.target = BP_KV_TARGET_EXISTS, .kind = V(KIND), .key = V("b"), .number = 0},
        {.target = BP_KV_TARGET_REVISION, .kind = V(KIND), .key = V("a"), .number = 1},
        {.target = BP_KV_TARGET_VERSION, .kind = V(KIND), .key = V("b"), .number = 0},
    };
    struct bp_kv_op yes[] = {
        {SET("b", "2")},
        {DELETE("a")},
        {GET("b")},
        {DELETE("absent")},
    };
    struct bp_kv_op no[] = {{GET("b")}};
    struct bp_kv_txn txn = {V("me"), {compare, 4}, {yes, 4}, {no, 1}};
    assert_ok(kv_txn(&kv, &txn));
    struct bp_kv_txn_result r = kv_txn_result(&kv);
    const struct bp_kv_result *results = r.results.items;
    assert_true(r.succeeded);
    assert_int_equal(r.revision, 2);
    assert_int_equal(r.results.n, 4);
    assert_true(results[2].found);
    assert_view_text(results[2].value, "2");
    assert_false(results[3].found);
    assert_string_equal(kv_list(&kv, "", 0), "b=2");
    /* The comparison fails now: the other branch reads only and takes no revision. */
    assert_ok(kv_txn(&kv, &txn));
    r = kv_txn_result(&kv);
    assert_false(r.succeeded);
    assert_int_equal(r.revision, 2);
    assert_int_equal(kv_revision(&kv), 2);
}

static void a_transaction_with_one_bad_operation_does_nothing(void **state)
{
    kv_set(&kv, "a", "1");
    struct bp_kv_op ops[] = {{SET("x", "1")}, {SET("a", "2"), .has_expected = true, .expected = 9}};
    struct bp_kv_txn txn = {V("me"), {NULL, 0}, {ops, 2}, {NULL, 0}};
    assert_int_equal(kv_txn(&kv, &txn), CHASSIS_ABORTED);
    assert_string_equal(kv_list(&kv, "", 0), "a=1");
    ops[1] = (struct bp_kv_op){SET("x", "2")};
    assert_int_equal(kv_txn(&kv, &txn), CHASSIS_INVALID_ARGUMENT);
    assert_contains(kv_refusal(&kv), "both write record 'x'");
    assert_int_equal(kv_revision(&kv), 1);
}

static void leased_records_go_with_their_process_at_one_revision(void **state)
{
    kv_lease(&kv, "pid-1", true);
    assert_int_equal(kv_revision(&kv), 0);
    struct bp_kv_op op = {SET("a", "1"), .lease = V("pid-1")};
    assert_ok(kv_op(&kv, &op));
    op.key = V("b");
    assert_ok(kv_op(&kv, &op));
    op.key = V("c");
    assert_ok(kv_op(&kv, &op));
    kv_set(&kv, "c", "free"); /* set without a lease: it stays */
    struct bp_kv_op del = {DELETE("c"), .lease = V("pid-1")};
    assert_int_equal(kv_op(&kv, &del), CHASSIS_FAILED_PRECONDITION);
    kv_lease(&kv, "pid-1", false);
    assert_string_equal(kv_list(&kv, "", 0), "c=free");
    assert_int_equal(kv_revision(&kv), 5);
    assert_string_equal(kv_list(&kv, "", 4), "a=1 b=1 c=free");
    op.key = V("d");
    assert_int_equal(kv_op(&kv, &op), CHASSIS_FAILED_PRECONDITION);
    kv_lease(&kv, "pid-1", false); /* gone already: nothing happens */
    assert_int_equal(kv_revision(&kv), 5);
}

static void a_lease_holds_a_bounded_number_of_records(void **state)
{
    kv_lease(&kv, "p", true);
    struct bp_kv_op op = {SET("", "1"), .lease = V("p")};
    for (int i = 0; i <= BP_KV_LEASE_RECORDS_MAX; i++) {
        op.key = V(test_printf("%d", i));
        assert_int_equal(kv_op(&kv, &op),
                         i < BP_KV_LEASE_RECORDS_MAX ? 0 : CHASSIS_RESOURCE_EXHAUSTED);
    }
    assert_contains(kv_refusal(&kv), "limit is 1024");
    op.key = V("7"); /* one of its own can still be changed */
    assert_ok(kv_op(&kv, &op));
    kv_lease(&kv, "p", false);
    assert_string_equal(kv_list(&kv, "", 0), "");
}

static void a_flipped_bit_is_detected_and_never_served(void **state)
{
    const enum bp_table tables[] = {BP_TABLE_KINDS, BP_TABLE_REVS, BP_TABLE_INDEX};
    for (size_t t = 0; t < 3; t++) {
        kv_init(&kv);
        kv_set(&kv, "a", "the value");
        for (size_t bit = 0; bit < 700; bit += 3) {
            assert_true(array_store_flip(kv.store, tables[t], tables[t] == BP_TABLE_KINDS, bit));
            int status;
            assert_null(kv_get(&kv, "a", 0, &status));
            assert_int_equal(status, CHASSIS_CORRUPT);
            assert_true(array_store_flip(kv.store, tables[t], tables[t] == BP_TABLE_KINDS, bit));
        }
        assert_string_equal(kv_get(&kv, "a", 0, NULL), "the value");
        kv_fini(&kv);
    }
}

static void lose_version(uint64_t revision)
{
    struct chassis_txn *txn;
    struct replica_change change;
    struct replica_key key;
    replica_key_position(&key, (struct replica_position){revision, 0});
    assert_ok(chassis_store_begin(kv.store, true, &txn, NULL));
    replica_change_begin(&change, txn, &replica_meta, &(struct chassis_entry){.version = 1}, NULL);
    replica_change_del(&change, &bp_revs, replica_key_view(&key));
    replica_change_end(&change);
    assert_ok(chassis_txn_commit(txn, NULL));
}

static void expect_damage(const char *key, uint64_t at, const char *part)
{
    struct chassis_error err = {0};
    struct bp_kv_version v;
    struct chassis_txn *txn = begin_read(kv.store);
    assert_error(bp_kv_get(txn, V(KIND), V(key), at, &v, &err), &err, CHASSIS_CORRUPT, part);
    chassis_txn_abort(txn);
}

static void a_missing_version_is_damage_and_no_absent_record(void **state)
{
    assert_ok(kv_set(&kv, "a", "1"));
    assert_ok(kv_set(&kv, "b", "1"));
    assert_ok(kv_set(&kv, "a", "2"));
    lose_version(1);
    assert_string_equal(kv_get(&kv, "a", 0, NULL), "2");
    expect_damage("a", 2, "record 'a' at revision 1 is missing");
    lose_version(3);
    expect_damage("a", 0, "record 'a' at revision 3 is missing");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(every_change_takes_the_next_revision),
        TEST(refused_commands_change_nothing),
        TEST(compare_and_set_succeeds_at_the_named_revision),
        TEST(the_past_can_be_read_at_every_revision),
        TEST(compaction_keeps_every_snapshot_from_the_floor_on),
        TEST(kinds_do_not_collide),
        TEST(a_list_goes_by_prefix_and_on_after_a_key),
        TEST(a_transaction_is_one_revision_or_nothing),
        TEST(a_transaction_with_one_bad_operation_does_nothing),
        TEST(leased_records_go_with_their_process_at_one_revision),
        TEST(a_lease_holds_a_bounded_number_of_records),
        cmocka_unit_test(a_flipped_bit_is_detected_and_never_served),
        TEST(a_missing_version_is_damage_and_no_absent_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
