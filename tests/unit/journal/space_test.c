/* Segment cleaning on a disk that is small or full. */
#include "tests/unit/journal/copy_rig.h"

#include "journal/format.h"
#include "journal/space.h"

/* The newest segment is too empty for the next to be prepared, and too full for the old record. */
static void a_large_record_is_copied_on_a_full_disk(void **state)
{
    enum { SEGMENT = 4096, N_FAST = 9 };
    static const char large[SEGMENT * 3 / 4];
    struct rig r;
    rig_start(&r, .segment_bytes = SEGMENT, .live_percent = 50);
    assert_ok(rig_put(&r, SLOW, 1, 1, 0, chassis_view(large, sizeof large)));
    for (uint64_t i = 1; i <= N_FAST; i++) {
        assert_ok(rig_put(&r, FAST, i, 1, 0, chassis_view(big, sizeof big)));
    }
    chassis_sim_disk_limit(r.host, chassis_sim_disk_used(r.host) + SEGMENT * 3 / 2);
    assert_ok(rig_crash(&r, false)); /* an idle journal does not look at its disk */
    assert_int_equal(rig_put(&r, SLOW, 2, 1, 0, chassis_view(big, 1)), CHASSIS_NO_SPACE);
    rig_trim(&r, FAST, N_FAST);
    rig_run(&r, 5 * CHASSIS_NS_PER_S);
    assert_ok(rig_put(&r, SLOW, 2, 1, 0, chassis_view(big, 1)));
    assert_int_equal(rig_read(&r, SLOW, 1, SIZE_MAX).n, 2);
    rig_fini(&r);
}

static void a_full_disk_is_cleaned_after_the_segment_size_was_raised(void **state)
{
    enum { MIB = 1 << 20, N_FAST = 32 };
    static const char large[100 << 10];
    struct rig r;
    rig_start(&r, .segment_bytes = MIB, .live_percent = 50);
    put_text(&r, SLOW, 1, 0);
    for (uint64_t i = 1; i <= N_FAST; i++) {
        assert_ok(rig_put(&r, FAST, i, 1, 0, chassis_view(large, sizeof large)));
    }
    chassis_sim_disk_limit(r.host, chassis_sim_disk_used(r.host) + 6 * MIB);
    r.options.segment_bytes = 4 * MIB;
    assert_ok(rig_crash(&r, false));
    rig_run(&r, CHASSIS_NS_PER_S);
    assert_int_equal(rig_put(&r, SLOW, 2, 1, 0, chassis_view(big, 1)), CHASSIS_NO_SPACE);
    rig_trim(&r, FAST, N_FAST);
    rig_run(&r, 5 * CHASSIS_NS_PER_S);
    assert_in_range(rig_segments(&r), 1, 2);
    assert_int_equal(read_texts(&r, SLOW, 1), 1);
    rig_fini(&r);
}

/* A disk has room for about 200 large records. SLOW keeps `n_slow` for good, and FAST its last `n_fast`.
 * Returns the bytes that were copied while FAST took 1,000. */
static uint64_t turn_over_on_a_small_disk(uint64_t n_slow, uint64_t n_fast)
{
    enum { SEGMENT = 8192, N = 1000 };
    struct rig r;
    rig_start(&r, .segment_bytes = SEGMENT, .live_percent = 50);
    chassis_sim_disk_limit(r.host, 25 * SEGMENT);
    uint64_t before = copied();
    for (uint64_t i = 1; i <= n_slow; i++) {
        assert_ok(rig_put(&r, SLOW, i, 1, 0, chassis_view(big, sizeof big)));
    }
    for (uint64_t i = 1; i <= N; i++) {
        if (rig_put(&r, FAST, i, 1, 0, chassis_view(big, sizeof big)) == CHASSIS_NO_SPACE) {
            rig_run(&r, 5 * CHASSIS_NS_PER_S);
            assert_ok(rig_put(&r, FAST, i, 1, 0, chassis_view(big, sizeof big)));
        }
        if (i > n_fast) {
            rig_trim(&r, FAST, i - n_fast);
        }
    }
    rig_run(&r, 5 * CHASSIS_NS_PER_S);
    uint64_t at_rest = copied();
    rig_run(&r, 5 * CHASSIS_NS_PER_S);
    assert_int_equal(copied(), at_rest);
    assert_int_equal(rig_read(&r, SLOW, 1, SIZE_MAX).n, n_slow);
    assert_int_equal(rig_read(&r, FAST, N - n_fast + 1, SIZE_MAX).n, n_fast);
    rig_fini(&r);
    return at_rest - before;
}

static void a_stream_may_keep_most_of_the_disk(void **state)
{
    assert_in_range(turn_over_on_a_small_disk(1, 180), 1, 50 * record_size(sizeof big));
}

static void a_slow_stream_may_keep_more_than_half_of_the_disk(void **state)
{
    assert_in_range(turn_over_on_a_small_disk(120, 10), 1, 3 * 1000 * record_size(sizeof big));
}

/* Old records take 60 % of the room, and copying them frees nothing. */
static void cleaning_ends_before_the_disk_is_full(void **state)
{
    enum { SEGMENT = 8192, N_SLOW = 600, N_FAST = 1500 };
    struct rig r;
    rig_start(&r, .segment_bytes = SEGMENT, .live_percent = 50);
    chassis_sim_disk_limit(r.host, 104 * SEGMENT);
    for (uint64_t i = 1; i <= N_SLOW; i++) {
        assert_ok(rig_put(&r, SLOW, i, 1, 0, chassis_view(big, sizeof big)));
    }
    uint64_t before = copied();
    for (uint64_t i = 1; i <= N_FAST; i++) {
        assert_ok(rig_put(&r, FAST, i, 1, 0, chassis_view(big, sizeof big)));
        rig_trim(&r, FAST, i - 1);
        rig_run(&r, 2 * CHASSIS_NS_PER_MS);
    }
    assert_in_range(copied() - before, 1, 3 * N_FAST * record_size(sizeof big));
    rig_fini(&r);
}

static bool reclaims(struct rig *r)
{
    rig_enter(r);
    bool result = chassis_journal_reclaims_room(r->journal);
    rig_leave(r);
    return result;
}

static void a_full_disk_is_cleaned_for_a_small_gain(void **state)
{
    enum { SEGMENT = 8192, N_SLOW = 900, N_TRIMMED = 30 };
    struct rig r;
    uint64_t n = 0;
    rig_start(&r, .segment_bytes = SEGMENT, .live_percent = 50);
    chassis_sim_disk_limit(r.host, 100 * SEGMENT);
    for (uint64_t i = 1; i <= N_SLOW; i++) {
        assert_ok(rig_put(&r, SLOW, i, 1, 0, chassis_view(big, sizeof big)));
    }
    while (rig_put(&r, FAST, n + 1, 1, 0, chassis_view(big, sizeof big)) == 0) {
        n++;
    }
    rig_run(&r, 20 * CHASSIS_NS_PER_S);
    while (rig_put(&r, FAST, n + 1, 1, 0, chassis_view(big, sizeof big)) == 0) {
        n++;
    }
    assert_true(n >= N_TRIMMED && !reclaims(&r));
    rig_trim(&r, FAST, N_TRIMMED);
    assert_true(reclaims(&r));
    rig_run(&r, 20 * CHASSIS_NS_PER_S);
    assert_false(reclaims(&r));
    assert_ok(rig_put(&r, FAST, n + 1, 1, 0, chassis_view(big, sizeof big)));
    assert_int_equal(rig_read(&r, SLOW, 1, SIZE_MAX).n, N_SLOW);
    rig_fini(&r);
}

/* As in a cluster: the node refuses before its journal does, so nothing is written any more. */
static void a_trim_starts_the_cleaning_once_the_owner_refuses_appends(void **state)
{
    enum { SEGMENT = 8192, N = 90 };
    struct rig r;
    rig_start(&r, .segment_bytes = SEGMENT, .live_percent = 50, .refusal_bytes = 20 * SEGMENT);
    chassis_sim_disk_limit(r.host, 30 * SEGMENT);
    put_text(&r, SLOW, 1, 0);
    for (uint64_t i = 1; i <= N; i++) {
        assert_ok(rig_put(&r, FAST, i, 1, 0, chassis_view(big, sizeof big)));
    }
    rig_run(&r, 5 * CHASSIS_NS_PER_S);
    unsigned before = rig_segments(&r);
    rig_trim(&r, FAST, N / 3);
    rig_run(&r, 5 * CHASSIS_NS_PER_S);
    assert_in_range(rig_segments(&r), 1, before - 2);
    assert_int_equal(read_texts(&r, SLOW, 1), 1);
    rig_fini(&r);
}

static void copying_makes_room_on_a_full_disk(void **state)
{
    struct rig r;
    uint64_t fast = make_slow(&r, 50);
    chassis_sim_disk_limit(r.host, chassis_sim_disk_used(r.host) + 3 * 4096);
    for (unsigned i = 0; i < 300; i++) { /* appends that are refused are tried again */
        if (rig_put(&r, FAST, fast, 1, 0, chassis_view(big, sizeof big)) == 0) {
            rig_trim(&r, FAST, fast++);
        }
        rig_run(&r, 200 * CHASSIS_NS_PER_MS);
    }
    assert_true(fast > 150);
    assert_int_equal(read_texts(&r, SLOW, 1), SLOW_RECORDS);
    rig_close(&r);
    rig_fini(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_large_record_is_copied_on_a_full_disk),
        cmocka_unit_test(a_full_disk_is_cleaned_after_the_segment_size_was_raised),
        cmocka_unit_test(a_stream_may_keep_most_of_the_disk),
        cmocka_unit_test(a_slow_stream_may_keep_more_than_half_of_the_disk),
        cmocka_unit_test(cleaning_ends_before_the_disk_is_full),
        cmocka_unit_test(a_full_disk_is_cleaned_for_a_small_gain),
        cmocka_unit_test(a_trim_starts_the_cleaning_once_the_owner_refuses_appends),
        cmocka_unit_test(copying_makes_room_on_a_full_disk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
