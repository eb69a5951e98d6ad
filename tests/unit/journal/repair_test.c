/* Damage in a journal that has other copies: wherever it is found, its records become missing. */
#include "tests/unit/journal/holes_rig.h"

#include "base/prng.h"
#include "journal/damage.h"
#include "journal/format.h"
#include "journal/walk.h"

enum { STREAMS = 3, RECORDS = 120, SEGMENT = 4096, RECORD = 72, SCRUB_MS = 60000 };

static void fill_journal(struct rig *r)
{
    for (uint64_t i = 1; i <= RECORDS; i += 4) {
        for (uint32_t stream = 1; stream <= STREAMS; stream++) {
            true_append(r, stream, i, 4);
        }
    }
    rig_settle(r);
}

static void spoil(struct rig *r, uint32_t segment, uint32_t offset, size_t len)
{
    char path[JOURNAL_PATH_MAX];
    uint8_t bytes[512];
    size_t got;
    struct chassis_file *file;
    struct chassis_disk *disk = r->options.disk;
    journal_segment_path(path, "d/j", segment);
    assert_ok(disk->ops->open(disk, path, CHASSIS_DISK_WRITE, &file));
    assert_ok(disk->ops->read(file, offset, bytes, len, &got));
    for (size_t i = 0; i < len; i++) {
        bytes[i] ^= 0x10;
    }
    assert_ok(disk->ops->write(file, offset, bytes, len));
    assert_ok(disk->ops->sync(file));
    disk->ops->close(file);
}

static void reopen(struct rig *r)
{
    assert_no_error(rig_crash(r, true), &r->err);
    for (uint32_t stream = 1; stream <= STREAMS; stream++) {
        rig_bound(r, stream, 1, RECORDS);
    }
}

/* Every record is true or missing. Fills the missing ones, and returns their number. */
static uint64_t heal(struct rig *r, uint32_t streams)
{
    uint64_t n = 0;
    for (uint32_t stream = 1; stream <= streams; stream++) {
        for (uint64_t i = 1; i <= RECORDS;) {
            bool missing = rig_is_missing(r, stream, i);
            int64_t read = missing ? 1 : true_read(r, stream, i);
            assert_true(read > 0);
            if (missing) {
                true_fill(r, stream, i, 1);
            }
            n += missing;
            i += (uint64_t)read;
        }
        rig_settle(r);
        assert_int_equal(true_read(r, stream, 1), RECORDS);
    }
    return n;
}

static uint64_t places(struct rig *r)
{
    return chassis_journal_damaged_places(r->journal);
}

static void a_damaged_payload_costs_one_record_at_open_and_for_a_reader(void **state)
{
    for (unsigned at_open = 0; at_open < 2; at_open++) {
        struct rig r;
        rig_start(&r, .segment_bytes = SEGMENT, .keeps_holes = true, .cache_bytes_per_stream = 1);
        fill_journal(&r);
        spoil(&r, 1, SEGMENT_HEADER_SIZE + RECORD + RECORD_HEADER_SIZE, 1);
        if (at_open) {
            reopen(&r);
        } else {
            assert_int_equal(true_read(&r, 1, 2), CHASSIS_CORRUPT);
            rig_settle(&r);
        }
        assert_int_equal(places(&r), 1);
        assert_true(rig_is_missing(&r, 1, 2));
        assert_int_equal(heal(&r, STREAMS), 1);
        reopen(&r);
        assert_int_equal(heal(&r, STREAMS), 0);
        rig_fini(&r);
    }
}

static void the_scrubber_finds_any_damage_within_its_interval(void **state)
{
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct rig r;
        struct chassis_prng p;
        chassis_prng_init(&p, seed);
        rig_start(&r, .segment_bytes = SEGMENT, .keeps_holes = true, .cache_bytes_per_stream = 1,
                  .scrub_interval_ms = SCRUB_MS);
        fill_journal(&r);
        for (unsigned round = 0; round < 3; round++) {
            uint32_t segment = 1 + (uint32_t)chassis_prng_below(&p, 8);
            spoil(&r, segment, SEGMENT_HEADER_SIZE + (uint32_t)chassis_prng_below(&p, 3000),
                  seed % 3 == 0 ? 512 : 1);
            rig_run(&r, 3 * SCRUB_MS * CHASSIS_NS_PER_MS);
            heal(&r, STREAMS);
        }
        assert_true(places(&r) != 0);
        reopen(&r); /* it skips what the running journal skipped, or more */
        heal(&r, STREAMS);
        rig_fini(&r);
    }
}

static void the_cleaner_drops_no_damaged_record_silently_and_goes_on(void **state)
{
    for (uint32_t field = 0; field < RECORD; field += 4) {
        struct rig r;
        rig_start(&r, .segment_bytes = SEGMENT, .keeps_holes = true, .cache_bytes_per_stream = 1,
                  .live_percent = 50);
        fill_journal(&r);
        spoil(&r, 1, SEGMENT_HEADER_SIZE + RECORD + field, 1);
        rig_trim(&r, 2, RECORDS);
        rig_trim(&r, 3, RECORDS);
        for (uint64_t i = 1; i < 600; i += 20) {
            true_append(&r, 4, i, 20);
            rig_trim(&r, 4, i + 19);
        }
        rig_settle(&r);
        assert_true(rig_is_missing(&r, 1, 2));
        assert_int_equal(places(&r), 0); /* the segment is gone */
        heal(&r, 1);
        rig_fini(&r);
    }
}

static void a_damaged_end_is_never_taken_for_the_end(void **state)
{
    struct rig r;
    rig_start(&r, .segment_bytes = SEGMENT, .keeps_holes = true);
    true_append(&r, 1, 1, 10);
    rig_settle(&r);
    spoil(&r, 1, SEGMENT_HEADER_SIZE + 2 * RECORD, 200);
    assert_error(rig_crash(&r, true), &r.err, CHASSIS_CORRUPT, "damaged at offset 656");
    rig_fini(&r);
}

static void a_lone_journal_reports_damage_and_loses_nothing_by_it(void **state)
{
    struct rig r;
    rig_start(&r, .segment_bytes = SEGMENT, .cache_bytes_per_stream = 1,
              .scrub_interval_ms = SCRUB_MS);
    fill_journal(&r);
    spoil(&r, 1, SEGMENT_HEADER_SIZE + RECORD + RECORD_HEADER_SIZE, 1);
    rig_run(&r, 5 * SCRUB_MS * CHASSIS_NS_PER_MS);
    assert_int_equal(places(&r), 1);
    assert_int_equal(true_read(&r, 1, 2), CHASSIS_CORRUPT);
    assert_int_equal(true_read(&r, 1, 3), RECORDS - 2);
    rig_close(&r);
    assert_int_equal(rig_open(&r), CHASSIS_CORRUPT);
    rig_fini(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_damaged_payload_costs_one_record_at_open_and_for_a_reader),
        cmocka_unit_test(the_scrubber_finds_any_damage_within_its_interval),
        cmocka_unit_test(the_cleaner_drops_no_damaged_record_silently_and_goes_on),
        cmocka_unit_test(a_damaged_end_is_never_taken_for_the_end),
        cmocka_unit_test(a_lone_journal_reports_damage_and_loses_nothing_by_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
