/* Reading away from the owner. */
#include "tests/unit/journal/rig.h"

static int see(const struct chassis_journal_record *record, void *data)
{
    struct rig_scan *w = data;
    if (w->n++ == 0) {
        w->first = record->index;
    } else {
        assert_int_equal(record->index, w->last + 1);
    }
    w->last = record->index;
    assert_int_equal(record->type, 7);
    snprintf(w->text, sizeof w->text, "%.*s", CHASSIS_VIEW_ARG(record->payload));
    return 0;
}
static uint64_t read_some(struct rig_scan *w, size_t max)
{
    w->n = w->first = 0;
    scan_read(w, max, see, w);
    return w->n;
}

/* `n` records of two streams in turn. */
static void put_mixed(struct rig *r, uint64_t from, uint64_t n, const char *text)
{
    for (uint64_t i = from; i < from + n; i++) {
        assert_int_equal(rig_put(r, 1, i, 1, 1, chassis_view_str(text)), 0);
        assert_int_equal(rig_put(r, 2, i, 1, 1, chassis_view_str("other")), 0);
    }
}

static void a_scan_reads_in_pieces_and_goes_on_after_a_refresh(void **state)
{
    struct rig r;
    struct rig_scan w;
    rig_start(&r, .segment_bytes = 4096); /* 25 records a segment */
    put_mixed(&r, 1, 100, "one");
    assert_int_equal(scan_open(&w, &r, 1, 1), 0);
    uint64_t n = 0;
    while (chassis_journal_scan_next(w.scan) < chassis_journal_scan_end(w.scan)) {
        assert_in_range(read_some(&w, 20), 1, 6);
        assert_int_equal(w.rc, 0);
        assert_int_equal(w.first, n + 1);
        n += w.n;
    }
    assert_int_equal(n, 100);
    assert_int_equal(read_some(&w, 1000), 0);
    for (uint64_t more = 101; more < 130; more++) { /* in the same segment and in new ones */
        put_mixed(&r, more, 1, "two");
        assert_int_equal(read_some(&w, 1000), 0); /* not before the refresh */
        assert_int_equal(scan_refresh(&w), 0);
        assert_int_equal(read_some(&w, 1000), 1);
        assert_int_equal(w.last, more);
        assert_string_equal(w.text, "two");
    }
    scan_close(&w);
    for (uint64_t from = 2; from < 129; from += 9) {
        assert_int_equal(scan_open(&w, &r, 2, from), 0);
        assert_int_equal(read_some(&w, SIZE_MAX), 130 - from);
        assert_int_equal(w.first, from);
        assert_string_equal(w.text, "other");
        scan_close(&w);
    }
    rig_fini(&r);
}

static void a_scan_may_begin_where_records_are_or_will_be(void **state)
{
    struct rig r;
    struct rig_scan w;
    rig_start(&r, .segment_bytes = 4096);
    assert_int_equal(scan_open(&w, &r, 1, 2), CHASSIS_NOT_FOUND);
    assert_int_equal(scan_open(&w, &r, 1, 1), 0);
    put_mixed(&r, 1, 50, "x");
    assert_int_equal(scan_refresh(&w), 0);
    assert_int_equal(read_some(&w, SIZE_MAX), 50);
    scan_close(&w);
    rig_trim(&r, 1, 20);
    assert_int_equal(scan_open(&w, &r, 1, 20), CHASSIS_NOT_FOUND);
    assert_contains(r.err.text, "first kept is 21");
    assert_int_equal(scan_open(&w, &r, 1, 52), CHASSIS_NOT_FOUND);
    assert_contains(r.err.text, "last is 50");
    assert_int_equal(scan_open(&w, &r, 1, 51), 0);
    assert_int_equal(read_some(&w, SIZE_MAX), 0);
    assert_int_equal(w.rc, 0);
    scan_close(&w);
    rig_fini(&r);
}

static void what_is_trimmed_under_a_scan_can_still_be_read(void **state)
{
    struct rig r;
    struct rig_scan w;
    rig_start(&r, .segment_bytes = 4096);
    put_mixed(&r, 1, 200, "x");
    assert_int_equal(scan_open(&w, &r, 1, 1), 0);
    assert_int_equal(read_some(&w, 10), 10);
    uint64_t used = chassis_sim_disk_used(r.host);
    rig_trim(&r, 1, 150);
    rig_trim(&r, 2, 150);
    rig_run(&r, 50 * CHASSIS_NS_PER_MS);
    uint64_t end = chassis_journal_scan_end(w.scan);
    assert_int_equal(read_some(&w, SIZE_MAX), end - 11);
    assert_int_equal(w.rc, 0);
    assert_true(end > 60);
    scan_close(&w);
    assert_true(chassis_sim_disk_used(r.host) < used / 2); /* and then the space is free */
    assert_int_equal(scan_open(&w, &r, 1, 151), 0);
    rig_trim(&r, 1, 170);
    assert_int_equal(scan_refresh(&w), CHASSIS_NOT_FOUND);
    assert_contains(r.err.text, "first kept is 171");
    scan_close(&w);
    rig_fini(&r);
}

static void a_replaced_record_is_never_delivered(void **state)
{
    struct rig r;
    struct rig_scan w, ahead;
    rig_start(&r, .segment_bytes = 4096);
    put_mixed(&r, 1, 60, "old");
    assert_int_equal(scan_open(&w, &r, 1, 1), 0);
    assert_int_equal(scan_open(&ahead, &r, 1, 1), 0);
    assert_int_equal(read_some(&w, 3 * 10), 10);
    assert_int_equal(read_some(&ahead, 3 * 45), 45);
    assert_int_equal(rig_put(&r, 1, 31, 5, 2, chassis_view_str("new")), 0);
    assert_int_equal(read_some(&w, SIZE_MAX), 20); /* 11 … 30 */
    assert_string_equal(w.text, "old");
    assert_int_equal(read_some(&w, SIZE_MAX), 0);
    assert_int_equal(scan_refresh(&w), 0);
    assert_int_equal(read_some(&w, SIZE_MAX), 5);
    assert_string_equal(w.text, "new");
    assert_int_equal(read_some(&ahead, SIZE_MAX), 0);
    assert_int_equal(scan_refresh(&ahead), CHASSIS_ABORTED);
    scan_close(&ahead);
    rig_reset(&r, 1, 36); /* a purge: nothing is kept, the stream goes on */
    rig_run(&r, 50 * CHASSIS_NS_PER_MS);
    assert_int_equal(scan_refresh(&w), 0);
    assert_int_equal(read_some(&w, SIZE_MAX), 0);
    assert_int_equal(rig_put(&r, 1, 36, 1, 2, chassis_view_str("next")), 0);
    assert_int_equal(scan_refresh(&w), 0);
    assert_int_equal(read_some(&w, SIZE_MAX), 1);
    assert_string_equal(w.text, "next");
    scan_close(&w);
    rig_fini(&r);
}

static void a_scan_outlives_its_journal(void **state)
{
    struct rig r;
    struct rig_scan w;
    rig_start(&r, .segment_bytes = 4096);
    put_mixed(&r, 1, 30, "x");
    assert_int_equal(scan_open(&w, &r, 1, 1), 0);
    rig_close(&r);
    assert_int_equal(read_some(&w, 10), 10);
    assert_int_equal(scan_refresh(&w), CHASSIS_SHUTTING_DOWN);
    assert_int_equal(read_some(&w, SIZE_MAX), 20);
    scan_close(&w);
    rig_fini(&r);
}

static void damage_is_an_error_that_names_the_place(void **state)
{
    struct rig r;
    struct rig_scan w;
    for (unsigned bit = 0; bit < 66 * 8; bit += 3) {
        rig_start(&r, .segment_bytes = 4096);
        assert_int_equal(rig_put(&r, 1, 1, 20, 1, chassis_view_str("xy")), 0);
        assert_int_equal(scan_open(&w, &r, 1, 1), 0);
        chassis_sim_disk_flip(r.host, "d/j/0000000000000001.seg", (512 + 4 * 72) * 8 + bit);
        read_some(&w, SIZE_MAX);
        /* Damage of the next record is met first where that of the stream's number hides this one. */
        assert_int_equal(w.n, 4);
        assert_int_equal(w.rc, CHASSIS_CORRUPT);
        assert_contains(r.err.text, "0000000000000001.seg");
        scan_close(&w);
        rig_fini(&r);
    }
}

/* ---- by time ---- */

static void put_times(void *data)
{
    struct rig *r = data;
    static struct chassis_journal_append appends[300];
    char payload[100] = {0};
    for (uint64_t i = 1; i <= 300; i++) { /* pairs of equal times: 10, 10, 20, 20 … */
        struct chassis_journal_record record = {.index = i,
                                                .time_ns = (int64_t)((i + 1) / 2 * 10),
                                                .payload = chassis_view(payload, sizeof payload)};
        appends[i - 1] =
            (struct chassis_journal_append){.stream = 1, .records = &record, .n_records = 1};
        appends[i - 1].done = rig_ignore;
        assert_int_equal(chassis_journal_append(r->journal, &appends[i - 1], &r->err), 0);
    }
}
static int at_time(struct rig *r, int64_t time_ns, uint64_t *ret_index)
{
    rig_enter(r);
    int rc = chassis_journal_at_time(r->journal, 1, time_ns, ret_index, &r->err);
    rig_leave(r);
    return rc;
}
static void a_time_is_found(void **state)
{
    for (unsigned cache = 0; cache < 3; cache++) { /* nothing, a part, everything in memory */
        struct rig r;
        rig_start(&r, .segment_bytes = 4096,
                  .cache_bytes_per_stream = cache == 0   ? 1
                                            : cache == 1 ? 8000
                                                         : 0);
        uint64_t index;
        assert_int_equal(at_time(&r, 0, &index), CHASSIS_NOT_FOUND);
        chassis_sim_call(r.options.owner, put_times, &r);
        rig_run(&r, 50 * CHASSIS_NS_PER_MS);
        for (uint64_t first = 1; first <= 301; first += 50) {
            if (first != 1) {
                rig_trim(&r, 1, first - 1);
            }
            for (int64_t ns = 0; ns <= 1520 && first <= 300; ns++) {
                assert_int_equal(at_time(&r, ns, &index), 0);
                uint64_t want = ns == 0 ? 1 : (uint64_t)((ns - 1) / 10 * 2 + 1);
                want = want < first ? first : want > 301 ? 301 : want;
                assert_int_equal(index, want);
            }
        }
        assert_int_equal(at_time(&r, 0, &index), CHASSIS_NOT_FOUND); /* all trimmed */
        rig_fini(&r);
    }
}

static void the_owner_knows_what_is_in_memory(void **state)
{
    struct rig r;
    rig_start(&r, .segment_bytes = 1 << 16, .cache_bytes_per_stream = 50);
    assert_int_equal(rig_put(&r, 1, 1, 10, 1, chassis_view_str("0123456789")), 0);
    assert_int_equal(rig_put(&r, 1, 11, 1, 1, chassis_view_str("0123456789")), 0);
    rig_enter(&r);
    for (uint64_t index = 1; index <= 12; index++) {
        assert_int_equal(chassis_journal_cached(r.journal, 1, index), index >= 7);
    }
    rig_leave(&r);
    rig_fini(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_scan_reads_in_pieces_and_goes_on_after_a_refresh),
        cmocka_unit_test(a_scan_may_begin_where_records_are_or_will_be),
        cmocka_unit_test(what_is_trimmed_under_a_scan_can_still_be_read),
        cmocka_unit_test(a_replaced_record_is_never_delivered),
        cmocka_unit_test(a_scan_outlives_its_journal),
        cmocka_unit_test(damage_is_an_error_that_names_the_place),
        cmocka_unit_test(a_time_is_found),
        cmocka_unit_test(the_owner_knows_what_is_in_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
