/* A backup of streams that are in use, and the journal that is restored from it. */
#include "tests/unit/journal/holes_rig.h"

#include "streams/backup.h"
#include "streams/backup_file.h"

enum { CATALOG = 5, EVENTS = 3, EMPTY = 7, DELETED = 9, LONG = 20000 };

struct taking {
    struct rig *rig;
    struct chassis_streams_backup *backup;
    struct chassis_buf file;
    struct chassis_error err;
    struct chassis_buf lost;
    bool came, last;
};

static void on_piece(void *data, struct chassis_view bytes, bool last,
                     const struct chassis_error *err)
{
    struct taking *t = data;
    assert_true(bytes.len < 400 << 10);
    chassis_buf_append_view(&t->file, bytes);
    t->err = err != NULL ? *err : t->err;
    t->came = true;
    t->last = last || err != NULL;
}

static void on_lost(void *data, struct chassis_journal_range range)
{
    chassis_buf_printf(&((struct taking *)data)->lost, "%u:%u-%u ", range.stream,
                       (unsigned)range.from, (unsigned)range.to);
}

static void begin_with(struct taking *t, struct rig *r,
                       void (*stand_in)(uint32_t stream, uint64_t index, struct chassis_buf *out))
{
    *t = (struct taking){.rig = r};
    rig_enter(r);
    t->backup = chassis_streams_backup_begin(&(struct chassis_streams_backup_options){
        .journal = r->journal,
        .worker = chassis_sim_executor(r->host, "worker", 0),
        .service = "catalyst",
        .first_stream = CATALOG,
        .piece = on_piece,
        .stand_in = stand_in,
        .lost = on_lost,
        .data = t});
    rig_leave(r);
}

static void begin(struct taking *t, struct rig *r)
{
    begin_with(t, r, NULL);
}

static void ask_piece(struct taking *t)
{
    t->came = false;
    rig_enter(t->rig);
    chassis_streams_backup_next(t->backup);
    rig_leave(t->rig);
}

static void take_piece(struct taking *t)
{
    ask_piece(t);
    assert_true(rig_wait(t->rig, &t->came, 60));
}

static void finish(struct taking *t)
{
    while (!t->last) {
        take_piece(t);
    }
    rig_enter(t->rig);
    chassis_streams_backup_end(t->backup);
    rig_leave(t->rig);
}

/* On a new machine. */
static int restore(struct rig *r, struct chassis_view file)
{
    struct chassis_streams_backup_summary summary;
    rig_init(r, 2, 1 << 20);
    struct chassis_disk *disk = r->options.disk = chassis_sim_disk(r->host);
    r->options.directory = "d/j";
    assert_ok(disk->ops->mkdir(disk, "d"));
    assert_ok(chassis_disk_replace_file(disk, "d/backup", file, NULL));
    int rc = chassis_streams_restore("d/backup", "catalyst", &r->options, &summary, &r->err);
    assert_true(rc == 0 || rig_segments(r) == 0);
    return rc == 0 ? rig_crash(r, true) : rc;
}

static void append_up_to(struct rig *r, uint32_t stream, uint64_t from, uint64_t to)
{
    for (; from <= to; from += TRUE_BATCH) {
        true_append(r, stream, from, to - from < TRUE_BATCH ? to + 1 - from : TRUE_BATCH);
    }
}

static void assert_holds(struct rig *r, uint32_t stream, uint64_t first, uint64_t last)
{
    struct chassis_journal_stream s = rig_read(r, stream, 0, 1).info;
    assert_int_equal(s.first_index, first);
    assert_int_equal(s.last_index, last);
    assert_true(first > last || true_read(r, stream, first) == (int64_t)(last + 1 - first));
}

static void retention_may_overtake_events_but_not_the_catalog(void **state)
{
    struct rig r, copy;
    struct taking t;
    rig_start(&r, .segment_bytes = 64 << 10, .live_percent = 50);
    append_up_to(&r, CATALOG, 1, 9000);
    append_up_to(&r, EVENTS, 1, LONG);
    append_up_to(&r, EMPTY, 1, 10);
    append_up_to(&r, DELETED, 1, 10);
    rig_trim(&r, EMPTY, 10);
    rig_trim(&r, CATALOG, 4);
    begin(&t, &r);
    take_piece(&t);
    append_up_to(&r, CATALOG, 9001, 9010);
    rig_trim(&r, CATALOG, 9005);
    take_piece(&t);
    rig_trim(&r, EVENTS, LONG - 100);
    append_up_to(&r, EVENTS, LONG + 1, LONG + 10);
    rig_enter(&r);
    chassis_journal_forget(r.journal, DELETED);
    rig_leave(&r);
    finish(&t);
    assert_no_error(t.err.code, &t.err);
    assert_holds(&r, CATALOG, 9006, 9010);
    assert_no_error(restore(&copy, chassis_buf_view(&t.file)), &copy.err);
    assert_holds(&copy, CATALOG, 5, 9000);
    assert_holds(&copy, EVENTS, LONG - 99, LONG);
    assert_holds(&copy, EMPTY, 11, 10);
    assert_holds(&copy, DELETED, 11, 10);
    chassis_buf_fini(&t.file);
    rig_fini(&copy);
    rig_fini(&r);
}

static void missing_records_are_waited_for_and_never_left_out(void **state)
{
    struct rig r, copy;
    struct taking t;
    rig_start(&r, .segment_bytes = 4096, .keeps_holes = true);
    true_append(&r, EVENTS, 1, 10);
    rig_bound(&r, EVENTS, 1, 20);
    true_append(&r, EVENTS, 21, 10);
    begin(&t, &r);
    finish(&t);
    assert_error(t.err.code, &t.err, CHASSIS_UNAVAILABLE, "records 11 to 20 of stream number 3");
    chassis_buf_fini(&t.file);

    begin(&t, &r);
    take_piece(&t);
    ask_piece(&t);
    assert_false(rig_wait(&r, &t.came, 1));
    true_fill(&r, EVENTS, 11, 10);
    assert_true(rig_wait(&r, &t.came, 1));
    finish(&t);
    assert_no_error(restore(&copy, chassis_buf_view(&t.file)), &copy.err);
    assert_holds(&copy, EVENTS, 1, 30);
    chassis_buf_fini(&t.file);
    rig_fini(&copy);
    rig_fini(&r);
}

static void no_changed_or_shortened_file_is_restored(void **state)
{
    struct rig r, copy;
    struct taking t;
    rig_start(&r, .segment_bytes = 4096);
    true_append(&r, CATALOG, 1, 3);
    true_append(&r, EVENTS, 1, 5);
    begin(&t, &r);
    finish(&t);
    for (size_t at = 0; at < t.file.len; at++) {
        int refusal = at < BACKUP_MAGIC_LEN ? CHASSIS_CONFIG : CHASSIS_CORRUPT;
        assert_int_equal(restore(&copy, chassis_view(t.file.data, at)), refusal);
        rig_fini(&copy);
        t.file.data[at] ^= 4;
        assert_int_equal(restore(&copy, chassis_buf_view(&t.file)), refusal);
        rig_fini(&copy);
        t.file.data[at] ^= 4;
    }
    chassis_buf_fini(&t.file);
    rig_fini(&r);
}

static void the_journal_closes_only_after_a_read_for_an_ended_backup(void **state)
{
    struct rig r;
    struct taking t;
    rig_start(&r, .segment_bytes = 4096);
    true_append(&r, CATALOG, 1, 3);
    begin(&t, &r);
    ask_piece(&t);
    t.last = true;
    finish(&t);
    rig_close(&r);
    assert_false(t.came);
    rig_fini(&r);
}

static void name_index(uint32_t stream, uint64_t index, struct chassis_buf *out)
{
    chassis_buf_printf(out, "lost %u", (unsigned)index);
}

static void lost_records_get_stand_ins_or_their_stream_begins_later(void **state)
{
    struct rig r, copy;
    struct taking t;
    rig_start(&r, .segment_bytes = 4096, .keeps_holes = true);
    true_append(&r, EVENTS, 1, 10);
    rig_bound(&r, EVENTS, 1, 20);
    true_append(&r, EVENTS, 21, 10);
    rig_bound(&r, EMPTY, 1, 4);
    true_append(&r, EMPTY, 5, 2);
    begin_with(&t, &r, name_index);
    while (!t.last) {
        ask_piece(&t);
        if (!rig_wait(&r, &t.came, 1)) {
            rig_enter(&r);
            chassis_journal_give_up(r.journal, (struct chassis_journal_range){EVENTS, 11, 20});
            chassis_journal_give_up(r.journal, (struct chassis_journal_range){EMPTY, 1, 4});
            rig_leave(&r);
            assert_true(rig_wait(&r, &t.came, 1));
        }
    }
    finish(&t);
    assert_no_error(t.err.code, &t.err);
    assert_view_text(chassis_buf_view(&t.lost), "3:11-20 7:1-4 ");
    assert_no_error(restore(&copy, chassis_buf_view(&t.file)), &copy.err);
    assert_int_equal(rig_read(&copy, EVENTS, 1, SIZE_MAX).n, 30);
    assert_string_equal(rig_read(&copy, EVENTS, 11, 1).text, "lost 11");
    assert_string_equal(rig_read(&copy, EVENTS, 20, 1).text, "lost 20");
    assert_int_equal(true_read(&copy, EVENTS, 21), 10);
    assert_holds(&copy, EMPTY, 5, 6);
    chassis_buf_fini(&t.file);
    chassis_buf_fini(&t.lost);
    rig_fini(&copy);
    rig_fini(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(retention_may_overtake_events_but_not_the_catalog),
        cmocka_unit_test(missing_records_are_waited_for_and_never_left_out),
        cmocka_unit_test(no_changed_or_shortened_file_is_restored),
        cmocka_unit_test(the_journal_closes_only_after_a_read_for_an_ended_backup),
        cmocka_unit_test(lost_records_get_stand_ins_or_their_stream_begins_later),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
