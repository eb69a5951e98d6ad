/* Segment cleaning, and streams whose few records lie far apart. */
#include "tests/unit/journal/copy_rig.h"

#include "base/bytes.h"
#include "journal/format.h"
#include "journal/holes.h"

static void a_slow_stream_does_not_keep_the_segments_of_a_fast_one(void **state)
{
    struct rig r;
    uint64_t fast = make_slow(&r, 0);
    run_fast(&r, fast, 200);
    assert_true(rig_segments(&r) > 40); /* what happens without */
    rig_fini(&r);
    fast = make_slow(&r, 50);
    uint64_t before = copied();
    for (unsigned round = 0; round < 3; round++) {
        run_fast(&r, fast, 200);
        fast += 200;
        assert_in_range(rig_segments(&r), 2, 9);
        assert_int_equal(read_texts(&r, SLOW, 1), SLOW_RECORDS);
        assert_int_equal(read_texts(&r, SLOW, 7), SLOW_RECORDS - 6);
        if (round == 1) {
            rig_close(&r);
            assert_int_equal(rig_open(&r), 0);
        } else {
            assert_int_equal(rig_crash(&r, true), 0);
        }
        struct rig_look l = rig_read(&r, SLOW, 1, SIZE_MAX);
        assert_int_equal(l.info.first_index, 1);
        assert_int_equal(l.info.last_index, SLOW_RECORDS);
        assert_int_equal(l.info.durable_index, SLOW_RECORDS);
        assert_int_equal(l.info.last_term, 1 + SLOW_RECORDS / 4);
        assert_int_equal(read_texts(&r, SLOW, 1), SLOW_RECORDS);
    }
    assert_true(copied() > before);
    rig_trim(&r, SLOW, 5);
    put_text(&r, SLOW, SLOW_RECORDS + 1, 9); /* it goes on behind its copies */
    run_fast(&r, fast, 100);
    assert_int_equal(rig_crash(&r, true), 0);
    assert_in_range(rig_segments(&r), 2, 9);
    assert_int_equal(read_texts(&r, SLOW, 6), SLOW_RECORDS - 4);
    rig_fini(&r);
}

static void cleaning_ends_though_a_trim_has_left_only_large_records(void **state)
{
    enum { N_SMALL = 1000, N_LARGE = 50 };
    struct rig r;
    rig_start(&r, .segment_bytes = 4096, .live_percent = 50);
    put_text(&r, SLOW, 1, 0);
    for (uint64_t i = 1; i <= N_SMALL + N_LARGE; i++) {
        size_t len = i <= N_SMALL ? 1 : sizeof big;
        assert_int_equal(rig_put(&r, FAST, i, 1, 0, chassis_view(big, len)), 0);
    }
    uint64_t before = copied();
    rig_trim(&r, FAST, N_SMALL);
    rig_run(&r, 2 * CHASSIS_NS_PER_S);
    assert_in_range(copied() - before, 1, N_LARGE * record_size(sizeof big));
    assert_int_equal(rig_read(&r, FAST, N_SMALL + 1, SIZE_MAX).n, N_LARGE);
    rig_fini(&r);
}

static uint64_t size_of(struct rig *r, uint32_t stream)
{
    rig_enter(r);
    uint64_t bytes = chassis_journal_stream(r->journal, stream).bytes;
    rig_leave(r);
    return bytes;
}

static void a_streams_size_follows_records_of_unequal_size(void **state)
{
    enum { SEGMENT = 4096, N = 200 };
    for (unsigned large_first = 0; large_first <= 1; large_first++) {
        size_t old_len = large_first ? sizeof big : 1, new_len = large_first ? 1 : sizeof big;
        struct rig r;
        rig_start(&r, .segment_bytes = SEGMENT);
        for (uint64_t i = 1; i <= 3 * N; i++) {
            size_t len = i > N && i <= 2 * N ? new_len : old_len;
            assert_ok(rig_put(&r, FAST, i, 1, 0, chassis_view(big, len)));
        }
        assert_int_equal(size_of(&r, FAST), N * (2 * record_size(old_len) + record_size(new_len)));
        rig_trim(&r, FAST, N);
        assert_ok(rig_put(&r, FAST, 2 * N, 1, 1, chassis_view(big, new_len))); /* cuts the rest */
        uint64_t kept = N * record_size(new_len);
        assert_in_range(size_of(&r, FAST), kept - SEGMENT, kept + SEGMENT);
        rig_trim(&r, FAST, 2 * N);
        assert_int_equal(size_of(&r, FAST), 0);
        rig_fini(&r);
    }
}

static void cleaning_corrects_a_streams_size(void **state)
{
    enum { N_SMALL = 40 };
    struct rig r;
    rig_start(&r, .segment_bytes = 4096, .live_percent = 50);
    assert_ok(rig_put(&r, SLOW, 1, N_SMALL, 0, chassis_view(big, 1)));
    assert_ok(rig_put(&r, SLOW, N_SMALL + 1, 1, 0, chassis_view(big, sizeof big)));
    rig_trim(&r, SLOW, N_SMALL - 2);
    uint64_t kept = 2 * record_size(1) + record_size(sizeof big);
    run_fast(&r, 1, 100);
    assert_int_equal(size_of(&r, SLOW), kept);
    assert_ok(rig_crash(&r, true));
    assert_int_equal(size_of(&r, SLOW), kept);
    rig_fini(&r);
}

static void a_segment_is_not_cleaned_before_it_is_written(void **state)
{
    struct rig r;
    struct rig_append a = {.base.stream = FAST};
    rig_start(&r, .segment_bytes = 4096, .live_percent = 50, .cache_bytes_per_stream = 1);
    put_text(&r, SLOW, 1, 1);
    chassis_sim_executor_freeze(r.options.writer, 100 * CHASSIS_NS_PER_MS);
    assert_int_equal(rig_append(&r, &a, 1, 40, chassis_view(big, sizeof big)), 0);
    rig_trim(&r, FAST, 39);
    assert_true(rig_wait(&r, &a.done, 10));
    run_fast(&r, 41, 100);
    assert_in_range(rig_segments(&r), 2, 9);
    assert_int_equal(read_texts(&r, SLOW, 1), 1);
    rig_fini(&r);
}

/* Until the last of them is written, the copies are in no index and look dead. */
static void a_fill_of_many_segments_is_not_cleaned_away(void **state)
{
    enum { N = 64, OTHER = 3 };
    struct rig r;
    struct chassis_journal_record records[N];
    for (unsigned i = 0; i < N; i++) {
        records[i] = (struct chassis_journal_record){.index = i + 1,
                                                     .payload = chassis_view(big, sizeof big)};
    }
    rig_start(&r, .segment_bytes = 4096, .live_percent = 50, .keeps_holes = true);
    uint64_t before = copied();
    put_text(&r, OTHER, 1, 1); /* cleaning would wait for its copy, which follows the fill */
    rig_enter(&r);
    chassis_journal_bound(r.journal, SLOW, 1, N);
    assert_no_error(chassis_journal_fill(r.journal, SLOW, records, N, &r.err), &r.err);
    rig_leave(&r);
    rig_run(&r, CHASSIS_NS_PER_S);
    assert_int_equal(rig_read(&r, SLOW, 1, SIZE_MAX).n, N);
    run_fast(&r, 1, 200);
    assert_true(copied() > before);
    assert_int_equal(rig_read(&r, SLOW, 1, SIZE_MAX).n, N);
    rig_fini(&r);
}

static void copies_keep_their_terms(void **state)
{
    struct rig r;
    uint64_t fast = make_slow(&r, 50);
    for (unsigned round = 0; round < 4; round++) {
        run_fast(&r, fast, 7 + round * 30); /* some copied, then all */
        fast += 7 + round * 30;
        for (unsigned again = 0; again < 2; again++) {
            for (uint64_t i = 1; i <= SLOW_RECORDS; i++) {
                rig_enter(&r);
                assert_int_equal(chassis_journal_term(r.journal, SLOW, i), 1 + i / 4);
                rig_leave(&r);
            }
            assert_int_equal(rig_crash(&r, true), 0);
        }
    }
    rig_fini(&r);
}

/* Dense records are copied in pieces, in the middle of which anything may happen. */
static void only_what_is_needed_is_copied(void **state)
{
    struct rig r;
    rig_start(&r, .segment_bytes = 16384, .live_percent = 60, .cache_bytes_per_stream = 1);
    for (uint64_t i = 1; i <= 100; i++) {
        put_text(&r, SLOW, i, 0);
    }
    rig_trim(&r, SLOW, 60);
    for (uint64_t i = 91; i <= 95; i++) { /* 91 … 100 are replaced by 91 … 95 */
        put_text(&r, SLOW, i, 0);
    }
    uint64_t before = copied();
    run_fast(&r, 1, 110);
    assert_int_equal(copied() - before, 35 * (RECORD_HEADER_SIZE + 8));
    assert_int_equal(read_texts(&r, SLOW, 61), 35);
    assert_int_equal(rig_crash(&r, true), 0);
    struct rig_look l = rig_read(&r, SLOW, 61, SIZE_MAX);
    assert_int_equal(l.info.first_index, 61);
    assert_int_equal(l.info.last_index, 95);
    assert_int_equal(read_texts(&r, SLOW, 61), 35);
    rig_fini(&r);
}

/* A disk that counts what is read. */
static const struct chassis_disk_ops *real_ops;
static struct chassis_disk_ops counting_ops;
static uint64_t bytes_read;
static int counting_read(struct chassis_file *file, uint64_t offset, void *out, size_t len,
                         size_t *ret_len)
{
    bytes_read += len;
    return real_ops->read(file, offset, out, len, ret_len);
}

static void records_far_apart_are_read_without_what_lies_between(void **state)
{
    enum { FAR = 12, BETWEEN = 300 };
    struct rig r;
    rig_start(&r, .segment_bytes = 1 << 20, .cache_bytes_per_stream = 1);
    uint64_t fast = 1;
    for (uint64_t i = 1; i <= FAR; i++) {
        put_text(&r, SLOW, i, 0);
        for (unsigned k = 0; k < BETWEEN; k++) {
            assert_int_equal(rig_put(&r, FAST, fast++, 1, 0, chassis_view(big, sizeof big)), 0);
        }
    }
    for (unsigned round = 0; round < 2; round++) {
        struct chassis_disk *disk = r.options.disk;
        real_ops = disk->ops;
        counting_ops = *real_ops;
        counting_ops.read = counting_read;
        disk->ops = &counting_ops;
        bytes_read = 0;
        assert_int_equal(read_texts(&r, SLOW, 1), FAR);
        assert_in_range(bytes_read, 1, FAR * 16384); /* of the 230 KiB between any two */
        disk->ops = real_ops;
        rig_close(&r);
        assert_int_equal(rig_open(&r), 0);
    }
    rig_fini(&r);
}

static void a_scan_goes_on_while_its_records_are_copied(void **state)
{
    for (unsigned refreshed = 0; refreshed < 2; refreshed++) {
        struct rig r;
        uint64_t fast = make_slow(&r, 50);
        struct rig_scan w;
        assert_int_equal(scan_open(&w, &r, SLOW, 1), 0);
        for (uint64_t i = 1; i <= SLOW_RECORDS; i++, fast += 4) {
            struct rig_look l = {.stream = SLOW, .index = chassis_journal_scan_next(w.scan)};
            assert_int_equal(scan_read(&w, 1, is_text, &l), 0);
            assert_int_equal(l.n, 1);
            run_fast(&r, fast, 4);
            if (refreshed == 1) {
                assert_int_equal(scan_refresh(&w), 0);
            }
        }
        scan_close(&w);
        assert_in_range(rig_segments(&r), 2, 9);
        rig_fini(&r);
    }
}

static void damage_stops_the_copying_and_nothing_else(void **state)
{
    struct rig r;
    rig_start(&r, .segment_bytes = 4096, .live_percent = 50, .cache_bytes_per_stream = 1);
    put_text(&r, SLOW, 1, 0);
    put_text(&r, SLOW, 2, 0); /* the first is no longer in memory */
    chassis_sim_disk_flip(r.host, "d/j/0000000000000001.seg", (512 + 65) * 8);
    uint64_t before = copied();
    run_fast(&r, 1, 100);
    assert_int_equal(copied(), before);
    assert_true(rig_segments(&r) > 20); /* nothing is thrown away */
    assert_int_equal(rig_read(&r, SLOW, 1, 1).rc, CHASSIS_CORRUPT);
    assert_int_equal(rig_read(&r, FAST, 100, 1).rc, 0);
    rig_fini(&r);
}

static void a_failed_read_stops_the_copying_and_nothing_else(void **state)
{
    struct rig r;
    rig_start(&r, .segment_bytes = 4096, .live_percent = 50);
    put_text(&r, SLOW, 1, 0);
    chassis_fault_arm("journal.copy.read", 1);
    run_fast(&r, 1, 100);
    chassis_fault_disarm();
    assert_true(rig_segments(&r) > 20);
    assert_int_equal(read_texts(&r, SLOW, 1), 1);
    rig_close(&r);
    assert_int_equal(rig_open(&r), 0); /* the next process tries again */
    run_fast(&r, 101, 20);
    assert_in_range(rig_segments(&r), 2, 9);
    assert_int_equal(read_texts(&r, SLOW, 1), 1);
    rig_fini(&r);
}

/* The record formats in the files: only copies need the newer one. */
static void formats(struct rig *r, bool *ret_old, bool *ret_new)
{
    struct chassis_disk *disk = chassis_sim_disk(r->host);
    *ret_old = *ret_new = false;
    for (unsigned n = 1; n < 400; n++) {
        char path[64];
        struct chassis_file *file;
        static uint8_t bytes[4096];
        size_t got;
        snprintf(path, sizeof path, "d/j/%016x.seg", n);
        if (disk->ops->open(disk, path, CHASSIS_DISK_READ, &file) != 0) {
            continue;
        }
        disk->ops->read(file, 0, bytes, sizeof bytes, &got);
        disk->ops->close(file);
        assert_int_equal(chassis_get_le16(bytes + 8), 1);
        struct record_header h;
        for (size_t at = SEGMENT_HEADER_SIZE;
             at + RECORD_HEADER_SIZE <= got && record_header_decode(bytes + at, &h);
             at += record_size(h.length)) {
            assert_int_equal(h.format, h.kind == RECORD_COPY ? 2 : 1);
            *(h.format == 1 ? ret_old : ret_new) = true;
        }
    }
}
static void a_journal_without_copies_is_of_the_old_format(void **state)
{
    struct rig r;
    bool old, new;
    uint64_t fast = make_slow(&r, 0);
    run_fast(&r, fast, 50);
    formats(&r, &old, &new);
    assert_true(old && !new);
    rig_close(&r);
    r.options.live_percent = 50; /* and the newer program goes on with it */
    assert_int_equal(rig_open(&r), 0);
    run_fast(&r, fast + 50, 20);
    assert_in_range(rig_segments(&r), 2, 9);
    formats(&r, &old, &new);
    assert_true(old && new);
    assert_int_equal(read_texts(&r, SLOW, 1), SLOW_RECORDS);
    rig_fini(&r);
}

static void each_fault_body(void *data)
{
    struct rig r;
    bool armed = chassis_fault_armed;
    chassis_fault_armed = false;
    uint64_t fast = make_slow(&r, 50);
    run_fast(&r, fast, 60);
    rig_trim(&r, SLOW, 3);
    rig_kill(&r, true);
    rig_open_despite_fault(&r, armed);
    assert_int_equal(read_texts(&r, SLOW, 4), SLOW_RECORDS - 3);
    rig_fini(&r);
    chassis_fault_armed = armed;
}
static void any_failure_while_opening_a_journal_with_copies_is_harmless(void **state)
{
    assert_true(test_each_fault("", each_fault_body, NULL) > 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_slow_stream_does_not_keep_the_segments_of_a_fast_one),
        cmocka_unit_test(cleaning_ends_though_a_trim_has_left_only_large_records),
        cmocka_unit_test(a_streams_size_follows_records_of_unequal_size),
        cmocka_unit_test(cleaning_corrects_a_streams_size),
        cmocka_unit_test(a_segment_is_not_cleaned_before_it_is_written),
        cmocka_unit_test(a_fill_of_many_segments_is_not_cleaned_away),
        cmocka_unit_test(copies_keep_their_terms),
        cmocka_unit_test(only_what_is_needed_is_copied),
        cmocka_unit_test(records_far_apart_are_read_without_what_lies_between),
        cmocka_unit_test(a_scan_goes_on_while_its_records_are_copied),
        cmocka_unit_test(damage_stops_the_copying_and_nothing_else),
        cmocka_unit_test(a_failed_read_stops_the_copying_and_nothing_else),
        cmocka_unit_test(a_journal_without_copies_is_of_the_old_format),
        cmocka_unit_test(any_failure_while_opening_a_journal_with_copies_is_harmless),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
