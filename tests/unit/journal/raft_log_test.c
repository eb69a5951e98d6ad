/* Log entries that carry records: written once, whole or not at all, and undone when replaced. */
#include "tests/unit/journal/rig.h"

#include "journal/holes.h"
#include "journal/operations.h"
#include "journal/raft_log.h"

#define SEGMENT "d/j/0000000000000001.seg"

enum { LOG = 2, A = 16, B = 17, SEGMENT_BYTES = 4096 };

static struct {
    uint64_t index;    /* of the checkpoint */
    uint64_t terms[8]; /* the last committed entry of each term */
} checkpoint;

static size_t prefix(const struct chassis_journal_record *entry)
{
    return entry->type;
}

static enum chassis_journal_verdict verdict(void *data, uint64_t index, uint64_t term)
{
    return index > checkpoint.index          ? CHASSIS_JOURNAL_UNDECIDED
           : index <= checkpoint.terms[term] ? CHASSIS_JOURNAL_COMMITTED
                                             : CHASSIS_JOURNAL_REPLACED;
}

static void start(struct rig *r)
{
    static const struct chassis_journal_raft_log log = {
        .stream = LOG, .prefix = prefix, .verdict = verdict, .trailing_bytes = 1 << 20};
    memset(&checkpoint, 0, sizeof checkpoint);
    rig_start(r, .segment_bytes = SEGMENT_BYTES, .keeps_holes = true, .raft_log = &log,
              .idle_mark_ms = 3600000, .live_percent = 50);
}

/* Two records for A from `a` on, and one for B. Their text names the term. */
static void make_entry(uint64_t term, uint64_t a, uint64_t b, struct chassis_buf *out)
{
    struct operations_writer w = {0};
    char text[16];
    snprintf(text, sizeof text, "term %u", (unsigned)term);
    struct chassis_journal_record record = {.index = a, .type = 7, .payload = V(text)};
    operations_add_record(&w, A, 0, &record);
    record.index++;
    operations_add_record(&w, A, 0, &record);
    record.index = b;
    if (b != 0) {
        operations_add_record(&w, B, 0, &record);
    }
    chassis_buf_append_byte(out, 'p');
    operations_finish(&w, out);
    operations_writer_fini(&w);
}

static void put(struct rig *r, uint64_t index, uint64_t term, uint64_t a, uint64_t b)
{
    struct chassis_buf bytes = {0};
    make_entry(term, a, b, &bytes);
    struct chassis_journal_record entry = {index, term, 0, 1, chassis_buf_view(&bytes)};
    struct rig_append append = {
        .base = {.stream = LOG, .records = &entry, .n_records = 1, .done = rig_on_done}};
    rig_enter(r);
    assert_no_error(chassis_journal_append(r->journal, &append.base, &r->err), &r->err);
    rig_leave(r);
    assert_true(rig_wait(r, &append.done, 10));
    chassis_buf_fini(&bytes);
}

static struct chassis_journal_stream stream_of(struct rig *r, uint32_t stream)
{
    return rig_read(r, stream, 0, 1).info;
}

static void assert_text(struct rig *r, uint32_t stream, uint64_t index, const char *text)
{
    struct rig_look l = rig_read(r, stream, index, 1);
    assert_no_error(l.rc, &r->err);
    assert_string_equal(l.text, text);
}

static int copy_payload(const struct chassis_journal_record *record, void *data)
{
    chassis_buf_append_view(data, record->payload);
    return 1;
}

static void an_entry_is_read_whole_or_as_its_header(void **state)
{
    struct rig r;
    struct chassis_buf made = {0};
    start(&r);
    put(&r, 1, 1, 1, 1);
    make_entry(1, 1, 1, &made);
    for (int from_disk = 0; from_disk < 2; from_disk++) {
        struct chassis_buf whole = {0}, header = {0};
        assert_int_equal(stream_of(&r, A).written_index, 0);
        rig_enter(&r);
        chassis_journal_commit(r.journal, 1);
        chassis_journal_trim(r.journal, A, 2);
        assert_ok(chassis_journal_read_whole(r.journal, LOG, 1, 1, copy_payload, &whole, NULL));
        assert_ok(chassis_journal_read(r.journal, LOG, 1, 1, copy_payload, &header, NULL));
        rig_leave(&r);
        assert_int_equal(stream_of(&r, B).written_index, 1);
        assert_true(chassis_view_eq(chassis_buf_view(&whole), chassis_buf_view(&made)));
        assert_int_equal(header.len, made.len - 3 * strlen("...term 1"));
        chassis_buf_fini(&whole);
        chassis_buf_fini(&header);
        assert_ok(rig_crash(&r, true));
    }
    chassis_buf_fini(&made);
    rig_fini(&r);
}

static void a_body_with_any_flipped_bit_is_not_sound(void **state)
{
    struct rig r;
    struct chassis_buf bytes = {0};
    start(&r);
    make_entry(1, 1, 1, &bytes);
    struct chassis_journal_record entry = {1, 1, 0, 1, chassis_buf_view(&bytes)};
    assert_true(chassis_journal_entry_is_sound(r.journal, &entry));
    for (size_t bit = (bytes.len - 3 * strlen("...term 1")) * 8; bit < bytes.len * 8; bit++) {
        bytes.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_false(chassis_journal_entry_is_sound(r.journal, &entry));
        bytes.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
    chassis_buf_fini(&bytes);
    rig_fini(&r);
}

static void a_replaced_entry_takes_its_records_with_it(void **state)
{
    struct rig r;
    start(&r);
    put(&r, 1, 1, 1, 0);
    put(&r, 2, 1, 3, 1);
    put(&r, 3, 1, 5, 2);
    put(&r, 2, 2, 3, 0);
    for (int opened = 0; opened < 2; opened++) {
        assert_int_equal(stream_of(&r, A).last_index, 4);
        assert_int_equal(stream_of(&r, B).first_index, 0);
        assert_text(&r, A, 2, "term 1");
        assert_text(&r, A, 3, "term 2");
        assert_ok(rig_crash(&r, true));
    }
    rig_fini(&r);
}

/* The node has entries 1 to 3 of term 1. The checkpoint says that 3 was never committed. */
static void a_checkpoint_keeps_the_records_that_it_confirms(void **state)
{
    const struct chassis_journal_bounds bounds[] = {{A, 2, 9}, {B + 1, 1, 1}};
    for (int reset = 0; reset < 2; reset++) {
        struct rig r;
        start(&r);
        put(&r, 1, 1, 1, 1);
        put(&r, 2, 1, 3, 0);
        put(&r, 3, 1, 5, 0);
        checkpoint.index = 20;
        checkpoint.terms[1] = 2;
        if (reset) {
            rig_reset(&r, LOG, 21);
        } else {
            assert_ok(rig_crash(&r, true));
        }
        rig_enter(&r);
        chassis_journal_set_bounds(r.journal, bounds, 2);
        assert_int_equal(chassis_journal_missing(r.journal), 5 + 1);
        rig_leave(&r);
        assert_text(&r, A, 4, "term 1");
        assert_int_equal(rig_read(&r, A, 1, 1).rc, CHASSIS_NOT_FOUND);
        assert_int_equal(rig_read(&r, A, 5, 1).rc, CHASSIS_UNAVAILABLE);
        assert_int_equal(stream_of(&r, B).first_index, 0);
        rig_fini(&r);
    }
}

static void read_file(struct rig *r, const char *path, struct chassis_buf *out)
{
    assert_ok(chassis_disk_read_file(r->options.disk, path, 1 << 20, out, NULL));
}

static void write_file(struct rig *r, const char *path, const struct chassis_buf *bytes)
{
    assert_ok(chassis_disk_replace_file(r->options.disk, path, chassis_buf_view(bytes), NULL));
}

/* The last write replaces an entry. Of its bytes only a beginning, or only an end, reach the disk. */
static void a_crash_at_every_byte_leaves_whole_entries(void **state)
{
    struct rig r;
    struct chassis_buf mark = {0}, before = {0}, after = {0}, torn = {0};
    start(&r);
    put(&r, 1, 1, 1, 0);
    put(&r, 2, 1, 3, 0);
    read_file(&r, "d/j/high-water", &mark);
    read_file(&r, SEGMENT, &before);
    put(&r, 2, 2, 3, 1);
    read_file(&r, SEGMENT, &after);
    size_t from = 0, to = after.len;
    while (before.data[from] == after.data[from]) {
        from++;
    }
    while (after.data[to - 1] == 0) {
        to--;
    }
    assert_true(to - from > 4 * 64);
    for (size_t i = 2 * from; i <= 2 * to + 1; i++) {
        chassis_buf_clear(&torn);
        chassis_buf_append(&torn, i % 2 == 0 ? after.data : before.data, i / 2);
        chassis_buf_append(&torn, (i % 2 == 0 ? before.data : after.data) + i / 2,
                           after.len - i / 2);
        bool whole = chassis_view_eq(chassis_buf_view(&torn), chassis_buf_view(&after));
        rig_kill(&r, false);
        write_file(&r, "d/j/high-water", &mark);
        write_file(&r, SEGMENT, &torn);
        assert_no_error(rig_open(&r), &r.err);
        assert_int_equal(stream_of(&r, LOG).last_term, whole ? 2 : 1);
        assert_int_equal(stream_of(&r, B).last_index, whole);
        assert_text(&r, A, 3, whole ? "term 2" : "term 1");
        assert_text(&r, A, 4, whole ? "term 2" : "term 1");
    }
    chassis_buf_fini(&mark);
    chassis_buf_fini(&before);
    chassis_buf_fini(&after);
    chassis_buf_fini(&torn);
    rig_fini(&r);
}

static void cleaning_stops_at_the_first_kept_header(void **state)
{
    struct rig r;
    start(&r);
    for (uint64_t i = 1; i <= 200; i++) {
        put(&r, i, 1, 2 * i - 1, i == 1);
    }
    rig_enter(&r);
    chassis_journal_commit(r.journal, 200);
    uint64_t put_before = chassis_journal_bytes_put(r.journal);
    rig_leave(&r);
    rig_trim(&r, A, 400);
    put(&r, 201, 1, 401, 0);
    rig_run(&r, CHASSIS_NS_PER_S);
    unsigned segments = rig_segments(&r);
    assert_true(segments > 10);
    assert_true(chassis_journal_bytes_put(r.journal) - put_before < 300); /* no copy */
    rig_trim(&r, LOG, 199);
    put(&r, 202, 1, 403, 0);
    rig_run(&r, CHASSIS_NS_PER_S);
    assert_true(rig_segments(&r) <= 6);
    assert_text(&r, B, 1, "term 1");
    rig_fini(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_entry_is_read_whole_or_as_its_header),
        cmocka_unit_test(a_body_with_any_flipped_bit_is_not_sound),
        cmocka_unit_test(a_replaced_entry_takes_its_records_with_it),
        cmocka_unit_test(a_checkpoint_keeps_the_records_that_it_confirms),
        cmocka_unit_test(a_crash_at_every_byte_leaves_whole_entries),
        cmocka_unit_test(cleaning_stops_at_the_first_kept_header),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
