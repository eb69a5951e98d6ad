/* What a stream remembers beyond its events: epochs, and fingerprints of removed events. */
#include "fixture.h"

static struct cat_start after(uint64_t sequence, uint64_t epoch)
{
    return (struct cat_start){.kind = CAT_START_SEQUENCE, .sequence = sequence + 1, .epoch = epoch};
}

static uint64_t epoch_of(uint64_t sequence)
{
    return cat_stream_epoch(f.broker, V("s"), sequence);
}

static uint64_t resume(uint64_t sequence, uint64_t epoch)
{
    return cat_stream_resume(f.broker, V("s"), after(sequence, epoch));
}

static int count_row(void *n, struct chassis_view key, struct chassis_view value)
{
    ++*(unsigned *)n;
    return 0;
}

static unsigned rows(enum cat_row_kind kind)
{
    unsigned n = 0;
    cat_catalog_each(cat_broker_catalog(f.broker), kind, count_row, &n);
    return n;
}

static uint64_t first_on_disk(void)
{
    uint32_t number = info_of("s").number;
    rig_enter(&f.rig);
    uint64_t first = chassis_journal_stream(f.options.journal, number).first_index;
    rig_leave(&f.rig);
    return first;
}

static int setup(void **state)
{
    fixture_begin(1, 4 << 20);
    return 0;
}

static int teardown(void **state)
{
    fixture_end();
    return 0;
}

static void positions_outlast_restarts(void **state)
{
    uint64_t epochs[4];
    make_stream(.name = V("s"));
    for (unsigned i = 1; i <= 3; i++) {
        sequence_of("s", id_of(i));
        epochs[i] = epoch_of(i);
        fixture_reopen(i == 2);
    }
    assert_true(epochs[1] < epochs[2] && epochs[2] < epochs[3]);
    for (unsigned i = 1; i <= 3; i++) {
        assert_int_equal(epoch_of(i), epochs[i]);
        assert_int_equal(resume(i, epochs[i]), i + 1);
    }
    assert_int_equal(resume(3, epochs[1]), 2); /* it read more of that epoch than there is */
    assert_int_equal(resume(3, 0), 4);
    assert_int_equal(resume(2, epochs[2] + 1), 1); /* of another history */
}

static void a_reader_goes_back_to_where_a_crash_cut_the_stream(void **state)
{
    make_stream(.name = V("s"), .durability = CAT_MEMORY);
    publish_many("s", 1, 2, 1);
    fixture_run_ms(5000);
    publish_many("s", 3, 3, 3);
    uint64_t epoch = epoch_of(5);
    fixture_reopen(true);
    assert_int_equal(info_of("s").log.last, 2);
    publish_many("s", 11, 5, 1);
    struct seen *seen = seen_open("s", after(5, epoch), 100);
    assert_true(seen_wait(seen, 5));
    assert_true(seen->gaps == 1 && seen->gap_from == 6 && seen->gap_to == 3);
    assert_string_equal(seen->ids[0], id_of(11));
    seen_close(seen);
}

static void a_reader_of_a_stream_made_anew_hears_of_removed_events_too(void **state)
{
    make_stream(.name = V("s"));
    publish_many("s", 1, 3, 1);
    uint64_t epoch = epoch_of(3);
    assert_ok(stream_delete("s"));
    assert_int_equal(rows(CAT_ROW_EPOCHS), 0);
    fixture_run_ms(10);
    make_stream(.name = V("s"), .events_max = 2);
    publish_many("s", 11, 5, 1);
    struct seen *seen = seen_open("s", after(3, epoch), 100);
    assert_true(seen_wait(seen, 2));
    assert_true(seen->gaps == 2 && seen->gap_from == 1 && seen->gap_to == 4);
    seen_close(seen);
}

static void a_reader_behind_retention_does_not_go_back(void **state)
{
    make_stream(.name = V("s"), .events_max = 1);
    sequence_of("s", id_of(1));
    uint64_t epoch = epoch_of(1);
    for (unsigned i = 2; i <= 6; i++) {
        fixture_reopen(false);
        sequence_of("s", id_of(i));
    }
    assert_int_not_equal(epoch_of(1), epoch); /* no longer listed */
    assert_int_equal(resume(1, epoch), 2);
}

static void removed_events_stay_duplicates_for_their_window(void **state)
{
    enum { N = 20000 }; /* more than one row holds */
    make_stream(.name = V("s"), .events_max = 1, .dedupe_ms = 600000);
    publish_many("s", 1, N, 500);
    for (unsigned crash = 0; crash < 2; crash++) {
        fixture_run_ms(30000);
        assert_int_equal(first_on_disk(), N);
        fixture_reopen(crash);
        for (unsigned i = 1; i < N; i += 999) {
            struct outcome again = post_one("s", id_of(i));
            assert_true(again.duplicate && again.sequence == 0);
        }
        assert_int_equal(post_one("s", id_of(N)).sequence, N);
    }
    fixture_run_ms(600000);
    assert_int_equal(rows(CAT_ROW_FINGERPRINTS), 0);
    assert_false(post_one("s", id_of(1)).duplicate);
}

static void a_purge_right_after_a_start_keeps_the_window(void **state)
{
    uint64_t purged;
    make_stream(.name = V("s"), .dedupe_ms = 600000);
    publish_many("s", 1, 3, 1);
    fixture_reopen(false);
    assert_ok(stream_purge("s", 0, 0, &purged));
    fixture_reopen(true);
    fixture_run_ms(5000);
    assert_int_equal(first_on_disk(), 4);
    fixture_reopen(true);
    assert_true(post_one("s", id_of(2)).duplicate);
    assert_ok(stream_delete("s"));
    fixture_run_ms(20000);
    assert_int_equal(rows(CAT_ROW_FINGERPRINTS), 0);
}

static void saved_fingerprints_keep_to_the_limit_of_all_windows(void **state)
{
    f.options.dedupe_events_max = 1000;
    fixture_reopen(false);
    make_stream(.name = V("s"), .events_max = 1, .dedupe_ms = 600000);
    for (unsigned i = 0; i < 5; i++) {
        publish_many("s", 1 + 400 * i, 400, 400);
        fixture_run_ms(3000);
    }
    fixture_run_ms(20000);
    assert_int_equal(rows(CAT_ROW_FINGERPRINTS), 2);
    fixture_reopen(false);
    assert_true(post_one("s", id_of(1999)).duplicate);
}

/* Returns the number of the last event that found room. */
static unsigned fill_disk(void)
{
    unsigned n = 0;
    fixture_end();
    fixture_begin(1, 16384);
    make_stream(.name = V("s"), .dedupe_ms = 600000);
    chassis_sim_disk_limit(f.rig.host, 10 * 16384);
    while (post_one("s", id_of(n + 1)).status == 0) {
        n++;
    }
    return n;
}

static void a_purge_on_a_nearly_full_disk_keeps_the_window(void **state)
{
    uint64_t purged;
    assert_true(fill_disk() > 500);
    chassis_sim_disk_limit(f.rig.host,
                           chassis_sim_disk_used(f.rig.host) + 30000); /* reserve: 32 KiB */
    fixture_reopen(false);
    assert_ok(stream_purge("s", 301, 0, &purged));
    fixture_run_ms(3000);
    assert_int_equal(first_on_disk(), 301);
    assert_int_equal(rows(CAT_ROW_FINGERPRINTS), 1);
    chassis_sim_disk_limit(f.rig.host, 0);
    fixture_reopen(true);
    assert_true(post_one("s", id_of(1)).duplicate);
}

static void a_window_beyond_the_reserve_is_saved_when_there_is_room(void **state)
{
    uint64_t purged;
    assert_true(fill_disk() > 500);
    chassis_sim_disk_limit(f.rig.host, 1);
    fixture_run_ms(3000);
    assert_ok(stream_purge("s", 301, 0, &purged));
    fixture_run_ms(3000);
    assert_int_equal(first_on_disk(), 301);
    assert_int_equal(rows(CAT_ROW_FINGERPRINTS), 0);
    chassis_sim_disk_limit(f.rig.host, 0);
    fixture_run_ms(15000);
    assert_int_equal(rows(CAT_ROW_FINGERPRINTS), 1);
    fixture_reopen(true);
    assert_true(post_one("s", id_of(1)).duplicate);
}

#define TEST_OF(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_OF(positions_outlast_restarts),
        TEST_OF(a_reader_goes_back_to_where_a_crash_cut_the_stream),
        TEST_OF(a_reader_of_a_stream_made_anew_hears_of_removed_events_too),
        TEST_OF(a_reader_behind_retention_does_not_go_back),
        TEST_OF(removed_events_stay_duplicates_for_their_window),
        TEST_OF(a_purge_right_after_a_start_keeps_the_window),
        TEST_OF(saved_fingerprints_keep_to_the_limit_of_all_windows),
        TEST_OF(a_purge_on_a_nearly_full_disk_keeps_the_window),
        TEST_OF(a_window_beyond_the_reserve_is_saved_when_there_is_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
