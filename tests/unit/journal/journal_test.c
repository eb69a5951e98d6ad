#include "tests/unit/journal/rig.h"

#include <malloc.h>
#include <signal.h>
#include <sys/wait.h>

static struct chassis_view text(const char *t)
{
    return chassis_view_str(t);
}

static void a_record_replaces_what_follows_it(void **state)
{
    struct rig r;
    rig_start(&r, .segment_bytes = 1 << 16, .cache_bytes_per_stream = 1); /* read from the disk */
    assert_int_equal(rig_put(&r, 1, 1, 10, 1, text("old")), 0);
    assert_int_equal(rig_put(&r, 2, 1, 3, 1, text("other")), 0);
    assert_int_equal(rig_put(&r, 1, 5, 2, 2, text("new")), 0);
    for (int round = 0; round < 2; round++) {
        struct rig_look l = rig_read(&r, 1, 4, 3);
        assert_string_equal(l.text, "old");
        assert_int_equal(l.term, 1);
        assert_int_equal(l.last_seen, 4);
        assert_int_equal(l.info.last_index, 6);
        assert_int_equal(l.info.durable_index, 6);
        assert_int_equal(l.info.last_term, 2);
        l = rig_read(&r, 1, 5, 1000);
        assert_string_equal(l.text, "new");
        assert_int_equal(l.n, 2);
        assert_int_equal(rig_read(&r, 1, 7, 1).rc, CHASSIS_NOT_FOUND);
        assert_int_equal(rig_read(&r, 3, 1, 1).rc, CHASSIS_NOT_FOUND);
        assert_int_equal(rig_read(&r, 2, 1, 1000).n, 3);
        rig_close(&r);
        assert_int_equal(rig_open(&r), 0);
    }
    rig_fini(&r);
}

static void a_larger_record_fits_once_the_segment_size_was_raised(void **state)
{
    enum { MIB = 1 << 20 };
    static const char large[3 * MIB / 2];
    for (int clean = 0; clean < 2; clean++) {
        struct rig r;
        rig_start(&r, .segment_bytes = MIB);
        assert_ok(rig_put(&r, 1, 1, 1, 1, chassis_view(large, sizeof large / 2)));
        rig_run(&r, CHASSIS_NS_PER_S);
        assert_int_equal(rig_segments(&r), 2); /* the next one has the old size */
        r.options.segment_bytes = 4 * MIB;
        if (clean) {
            rig_close(&r);
        }
        assert_ok(clean ? rig_open(&r) : rig_crash(&r, true));
        assert_ok(rig_put(&r, 1, 2, 1, 1, chassis_view(large, sizeof large)));
        assert_ok(rig_crash(&r, true));
        assert_int_equal(rig_read(&r, 1, 1, 1).info.last_index, 2);
        rig_fini(&r);
    }
}

static void an_index_that_does_not_follow_is_refused(void **state)
{
    struct rig r;
    rig_start(&r, .segment_bytes = 1 << 16);
    assert_int_equal(rig_put(&r, 1, 2, 1, 1, text("x")), CHASSIS_OUT_OF_RANGE);
    assert_int_equal(rig_put(&r, 1, 1, 3, 1, text("x")), 0);
    assert_int_equal(rig_put(&r, 1, 5, 1, 1, text("x")), CHASSIS_OUT_OF_RANGE);
    rig_trim(&r, 1, 2);
    assert_int_equal(rig_put(&r, 1, 2, 1, 1, text("x")), CHASSIS_OUT_OF_RANGE);
    static uint8_t big[1 << 16];
    assert_int_equal(rig_put(&r, 1, 4, 1, 1, chassis_view(big, sizeof big)), CHASSIS_TOO_LARGE);
    rig_reset(&r, 1, 100);
    assert_int_equal(rig_put(&r, 1, 4, 1, 1, text("x")), CHASSIS_OUT_OF_RANGE);
    assert_int_equal(rig_put(&r, 1, 100, 1, 4, text("x")), 0);
    struct rig_look l = rig_read(&r, 1, 100, 1);
    assert_int_equal(l.info.first_index, 100);
    assert_int_equal(l.info.last_index, 100);
    rig_fini(&r);
}

static void trimmed_segments_go_and_an_empty_stream_keeps_its_place(void **state)
{
    struct rig r;
    char payload[900] = {'a'};
    rig_start(&r, .segment_bytes = 4096);
    assert_int_equal(rig_put(&r, 9, 1, 7, 5, text("x")), 0);
    for (uint64_t i = 1; i <= 100; i++) {
        assert_int_equal(rig_put(&r, 1, i, 1, 1, chassis_view(payload, sizeof payload)), 0);
    }
    assert_true(rig_segments(&r) > 20);
    rig_trim(&r, 1, 95);
    rig_run(&r, 50 * CHASSIS_NS_PER_MS);
    assert_true(rig_segments(&r) > 20); /* stream 9 still needs the first */
    rig_trim(&r, 9, 7);
    rig_run(&r, 50 * CHASSIS_NS_PER_MS);
    assert_in_range(rig_segments(&r), 1, 5);
    for (int round = 0; round < 2; round++) {
        struct rig_look l = rig_read(&r, 9, 1, 1);
        assert_int_equal(l.rc, CHASSIS_NOT_FOUND);
        assert_int_equal(l.info.last_index, 7);
        assert_int_equal(l.info.first_index, 8);
        assert_int_equal(l.info.last_term, 5);
        assert_int_equal(rig_read(&r, 1, 96, 1 << 20).n, 5);
        assert_int_equal(rig_crash(&r, true), 0);
    }
    assert_int_equal(rig_put(&r, 9, 8, 1, 5, text("x")), 0);
    rig_fini(&r);
}

static void a_full_disk_refuses_appends_serves_reads_and_recovers(void **state)
{
    struct rig r;
    static uint8_t payload[1000];
    rig_init(&r, 1, 16384);
    chassis_sim_disk_limit(r.host, 200000);
    assert_int_equal(rig_open(&r), 0);
    uint64_t i = 1;
    int rc = 0;
    for (; rc == 0 && i < 1000; i++) {
        rc = rig_put(&r, 1, i, 1, 1, chassis_view(payload, sizeof payload));
    }
    assert_int_equal(rc, CHASSIS_NO_SPACE);
    assert_contains(r.err.text, "free");
    assert_int_equal(rig_read(&r, 1, 1, 1 << 20).n, i - 2);
    rig_run(&r, CHASSIS_NS_PER_S);
    assert_int_equal(rig_put(&r, 1, i - 1, 1, 1, text("x")), CHASSIS_NO_SPACE);
    struct rig_append urgent = {.base = {.stream = 2, .urgent = true}, .term = 1};
    assert_int_equal(rig_append(&r, &urgent, 1, 1, text("makes room")), 0);
    rig_run(&r, 4 * CHASSIS_NS_PER_MS);
    assert_true(urgent.done);
    rig_trim(&r, 1, i - 5);
    rig_run(&r, CHASSIS_NS_PER_S);
    assert_int_equal(rig_put(&r, 1, i - 1, 1, 1, text("x")), 0);
    chassis_sim_disk_limit(r.host, chassis_sim_disk_used(r.host) + 100);
    rig_run(&r, 2 * CHASSIS_NS_PER_S);
    rig_put(&r, 1, i, 1, 1, text("x"));
    rig_run(&r, 2 * CHASSIS_NS_PER_S);
    assert_int_equal(rig_put(&r, 1, i + 1, 1, 1, text("x")), CHASSIS_NO_SPACE);
    assert_int_equal(rig_crash(&r, true), 0); /* a full node starts and serves reads */
    assert_int_equal(rig_read(&r, 1, i, 1).rc, 0);
    assert_int_equal(rig_put(&r, 1, i + 1, 1, 1, text("x")), CHASSIS_NO_SPACE);
    chassis_sim_disk_limit(r.host, 0);
    rig_run(&r, CHASSIS_NS_PER_S);
    assert_int_equal(rig_put(&r, 1, i + 1, 1, 1, text("x")), 0);
    rig_close(&r);
    rig_fini(&r);
}

static void too_much_pending_is_busy(void **state)
{
    struct rig r;
    rig_start(&r, .segment_bytes = 1 << 16, .pending_bytes_max = 1000);
    struct rig_append a = {.base.stream = 1}, b = a;
    assert_int_equal(rig_append(&r, &a, 1, 10, text("x")), 0);
    assert_int_equal(rig_append(&r, &b, 11, 10, text("x")), CHASSIS_BUSY);
    rig_run(&r, CHASSIS_NS_PER_S);
    assert_true(a.done && !b.done);
    assert_int_equal(rig_put(&r, 1, 11, 10, 1, text("x")), 0);
    rig_fini(&r);
}

static void one_sync_carries_what_arrived_meanwhile(void **state)
{
    enum { N = 400 };
    struct rig r;
    static struct rig_append appends[N];
    rig_start(&r, .segment_bytes = 1 << 20);
    rig_run(&r, CHASSIS_NS_PER_S);
    uint64_t before = chassis_sim_disk_syncs(r.host);
    for (unsigned i = 0; i < N; i++) {
        appends[i].base.stream = i;
        rig_append(&r, &appends[i], 1, 1, text("x"));
    }
    rig_run(&r, 3 * CHASSIS_NS_PER_MS);
    for (unsigned i = 0; i < N; i++) {
        assert_true(appends[i].done);
    }
    assert_in_range(chassis_sim_disk_syncs(r.host) - before, 1, 5);
    rig_fini(&r);
}

struct lazy {
    struct rig *rig;
    struct rig_append append;
    uint64_t index, syncs;
};
/* Append, and see what is known at the end of that turn, of the write and of the sync. */
static void assert_known(struct lazy *l, bool done, bool written, bool durable, unsigned syncs)
{
    struct rig_look look = rig_read(l->rig, 1, l->index, 1);
    assert_int_equal(l->append.done, done);
    assert_int_equal(look.rc, 0);
    assert_int_equal(look.info.last_index, l->index);
    assert_int_equal(look.info.written_index, l->index - (written ? 0 : 1));
    assert_int_equal(look.info.durable_index, l->index - (durable ? 0 : 1));
    assert_int_equal(chassis_sim_disk_syncs(l->rig->host) - l->syncs, syncs);
}
static void an_append_waits_for_no_more_than_it_asks_for(void **state)
{
    static const enum chassis_journal_durability kinds[] = {
        CHASSIS_JOURNAL_SYNC, CHASSIS_JOURNAL_INTERVAL, CHASSIS_JOURNAL_NONE};
    for (unsigned i = 0; i < 3; i++) {
        bool lazy = kinds[i] != CHASSIS_JOURNAL_SYNC;
        struct rig r;
        rig_start(&r, .segment_bytes = 1 << 16, .sync_interval_ms = 100);
        assert_int_equal(rig_put(&r, 2, 1, 1, 0, text("x")), 0); /* the next segment is made */
        for (uint64_t index = 1; index <= 3; index++) {
            rig_run(&r, 300 * CHASSIS_NS_PER_MS); /* idle */
            struct lazy l = {.rig = &r, .index = index, .syncs = chassis_sim_disk_syncs(r.host)};
            l.append.base.stream = 1;
            l.append.base.durability = kinds[i];
            assert_int_equal(rig_append(&r, &l.append, index, 1, text("x")), 0);
            rig_run(&r, 1000); /* less than a sync takes; it is written if the writer was idle */
            bool written = rig_read(&r, 1, index, 1).info.written_index == index;
            bool done = kinds[i] == CHASSIS_JOURNAL_NONE || (lazy && written);
            assert_known(&l, done, written, false, 0);
            rig_run(&r, 3 * CHASSIS_NS_PER_MS);
            assert_known(&l, true, true, !lazy, lazy ? 0 : 1);
            rig_run(&r, 110 * CHASSIS_NS_PER_MS); /* with a mark that says so, in any case */
            assert_known(&l, true, true, true, lazy ? 1 : 2);
        }
        assert_int_equal(rig_crash(&r, true), 0);
        assert_int_equal(rig_read(&r, 1, 1, 1000).n, 3);
        rig_fini(&r);
    }
}

static void under_load_syncs_come_at_the_interval(void **state)
{
    enum { N = 600 };
    static struct rig_append appends[N];
    struct rig r;
    rig_start(&r, .segment_bytes = 1 << 20, .sync_interval_ms = 100);
    assert_int_equal(rig_put(&r, 2, 1, 1, 0, text("x")), 0);
    rig_run(&r, CHASSIS_NS_PER_S);
    uint64_t before = chassis_sim_disk_syncs(r.host);
    for (unsigned i = 0; i < N; i++) { /* one a millisecond */
        appends[i].base.stream = 1;
        appends[i].base.durability = CHASSIS_JOURNAL_INTERVAL;
        rig_append(&r, &appends[i], i + 1, 1, text("x"));
        rig_run(&r, CHASSIS_NS_PER_MS);
        uint64_t durable = rig_read(&r, 1, i + 1, 1).info.durable_index;
        assert_in_range(durable, i > 115 ? i - 115 : 0, i + 1);
    }
    assert_in_range(chassis_sim_disk_syncs(r.host) - before, 4, 7);
    rig_fini(&r);
}

static void the_shortest_interval_of_the_appends_counts(void **state)
{
    static const struct {
        unsigned interval_ms, run_ms, durable;
    } steps[] = {
        {10000, 5000, 0}, {1000, 500, 0}, {10000, 700, 3}, {10000, 9000, 3}, {10000, 1200, 5}};
    static struct rig_append appends[5];
    struct rig r;
    rig_start(&r, .segment_bytes = 1 << 20, .sync_interval_ms = 100);
    for (unsigned i = 0; i < 5; i++) {
        appends[i].base.stream = 1;
        appends[i].base.durability = CHASSIS_JOURNAL_INTERVAL;
        appends[i].base.sync_interval_ms = steps[i].interval_ms;
        rig_append(&r, &appends[i], i + 1, 1, text("x"));
        rig_run(&r, steps[i].run_ms * CHASSIS_NS_PER_MS);
        assert_int_equal(rig_read(&r, 1, i + 1, 1).info.durable_index, steps[i].durable);
    }
    rig_fini(&r);
}

static void a_late_idle_mark_saves_a_sync_and_loses_nothing(void **state)
{
    struct rig r;
    rig_start(&r, .segment_bytes = 1 << 20, .idle_mark_ms = 60000);
    uint64_t before = chassis_sim_disk_syncs(r.host);
    for (unsigned i = 1; i <= 5; i++) {
        assert_int_equal(rig_put(&r, 1, i, 1, 0, text("x")), 0);
        rig_run(&r, CHASSIS_NS_PER_S);
    }
    assert_int_equal(chassis_sim_disk_syncs(r.host) - before, 5);
    assert_int_equal(rig_crash(&r, true), 0);
    assert_int_equal(rig_read(&r, 1, 1, 1000).n, 5);
    rig_fini(&r);
}

static void a_sync_covers_what_did_not_ask_for_it(void **state)
{
    struct rig r;
    rig_start(&r, .segment_bytes = 4096, .sync_interval_ms = 100000);
    char payload[500] = {0};
    static struct rig_append lazy[20];
    for (uint64_t i = 0; i < 20; i++) { /* over several segments */
        lazy[i] = (struct rig_append){.base = {.stream = 1, .durability = i % 2 + 1}};
        rig_append(&r, &lazy[i], i + 1, 1, chassis_view(payload, sizeof payload));
        rig_run(&r, 5 * CHASSIS_NS_PER_MS);
    }
    assert_int_equal(rig_read(&r, 1, 1, 1).info.durable_index, 0);
    assert_int_equal(rig_read(&r, 1, 1, 1).info.written_index, 20);
    assert_int_equal(rig_put(&r, 2, 1, 1, 0, text("x")), 0);
    assert_int_equal(rig_read(&r, 1, 1, 1).info.durable_index, 20);
    assert_int_equal(rig_crash(&r, true), 0);
    assert_int_equal(rig_read(&r, 1, 1, 1 << 20).n, 20);
    rig_fini(&r);
}

static void forget(struct rig *r, uint32_t stream)
{
    rig_enter(r);
    chassis_journal_forget(r->journal, stream);
    rig_leave(r);
}
static void count_stream(uint32_t stream, void *data)
{
    *(uint64_t *)data += stream;
}
static uint64_t sum_streams(struct rig *r)
{
    uint64_t sum = 0;
    rig_enter(r);
    chassis_journal_each_stream(r->journal, count_stream, &sum);
    rig_leave(r);
    return sum;
}

static void a_forgotten_stream_is_gone_and_its_number_may_begin_again(void **state)
{
    struct rig r;
    char payload[900] = {'a'};
    rig_start(&r, .segment_bytes = 4096);
    uint64_t sum = 0;
    for (uint32_t s = 1; s <= 40; s++) {
        assert_int_equal(rig_put(&r, s, 1, 3, 5, chassis_view(payload, sizeof payload)), 0);
        sum += s;
    }
    rig_trim(&r, 7, 3); /* one whose state alone is kept */
    for (uint32_t s = 1; s <= 39; s++) {
        forget(&r, s);
        sum -= s;
        assert_int_equal(sum_streams(&r), sum);
        assert_int_equal(rig_read(&r, s, 1, 1).rc, CHASSIS_NOT_FOUND);
        assert_int_equal(rig_read(&r, 40, 1, SIZE_MAX).n, 3);
    }
    rig_run(&r, 50 * CHASSIS_NS_PER_MS);
    assert_in_range(rig_segments(&r), 1, 4);
    assert_int_equal(rig_put(&r, 5, 2, 1, 6, text("x")), CHASSIS_OUT_OF_RANGE);
    assert_int_equal(rig_put(&r, 5, 1, 1, 6, text("again")), 0);
    for (unsigned round = 0; round < 3; round++) {
        struct rig_look l = rig_read(&r, 5, 1, SIZE_MAX);
        assert_int_equal(l.n, 1);
        assert_string_equal(l.text, "again");
        assert_int_equal(l.info.durable_index, 1);
        assert_int_equal(rig_read(&r, 6, 1, 1).info.last_index, 0);
        assert_int_equal(sum_streams(&r), 45);
        assert_int_equal(rig_crash(&r, true), 0);
    }
    rig_fini(&r);
}

/* What is appended while the stream is forgotten and made again counts for the one it went to. */
static void appends_under_way_do_not_count_for_a_stream_begun_again(void **state)
{
    struct rig r;
    rig_start(&r, .segment_bytes = 1 << 16);
    struct rig_append a = {.base.stream = 1}, b = a;
    rig_append(&r, &a, 1, 9, text("a"));
    rig_run(&r, 1000); /* it is being written */
    forget(&r, 1);
    rig_append(&r, &b, 1, 9, text("b"));
    while (!a.done) {
        rig_run(&r, 1000);
    }
    assert_false(b.done);
    assert_int_equal(rig_read(&r, 1, 1, 1).info.written_index, 0);
    assert_int_equal(rig_read(&r, 1, 1, 1).info.durable_index, 0);
    rig_run(&r, 4 * CHASSIS_NS_PER_MS);
    assert_true(b.done);
    assert_int_equal(rig_read(&r, 1, 1, 1).info.durable_index, 9);
    rig_fini(&r);
}

static void fault_body(void *data)
{
    struct rig r;
    bool armed = chassis_fault_armed;
    chassis_fault_armed = false;
    rig_start(&r, .segment_bytes = 4096);
    assert_int_equal(rig_put(&r, 1, 1, 5, 1, text("kept")), 0);
    if (data != NULL) { /* a torn tail to be cut */
        chassis_sim_disk_flip(r.host, "d/j/0000000000000001.seg", 3000 * 8);
    }
    rig_kill(&r, false);
    rig_open_despite_fault(&r, armed);
    assert_int_equal(rig_read(&r, 1, 1, 1000).n, 5);
    rig_fini(&r);
    chassis_fault_armed = armed;
}

static void any_failure_while_opening_is_an_error_and_harmless(void **state)
{
    assert_true(test_each_fault("", fault_body, NULL) > 10);
    assert_true(test_each_fault("", fault_body, "torn") > 14);
}

static void a_failed_write_or_sync_ends_the_process(void **state)
{
    static const char *const points[] = {"journal.write", "journal.sync", "journal.segment.create"};
    for (unsigned i = 0; i < 3; i++) {
        pid_t child = fork();
        if (child == 0) {
            struct rig r;
            signal(SIGABRT, SIG_DFL);
            freopen("/dev/null", "w", stderr);
            rig_init(&r, 1, 4096);
            rig_open(&r);
            chassis_fault_arm(points[i], 1);
            rig_put(&r, 1, 1, 45, 1, text("x")); /* until the next segment is due */
            _exit(0);
        }
        int status;
        assert_int_equal(waitpid(child, &status, 0), child);
        assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
    }
}

/* The first batch is written when its sync fails. What the next process finds of it, it goes on from. */
static void what_is_acknowledged_after_a_failed_sync_survives_a_loss_of_power(void **state)
{
    unsigned found = 0;
    char large[5000]; /* more than a page: what is written behind it takes none of it along */
    memset(large, 'x', sizeof large);
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct rig r;
        rig_init(&r, seed, 0);
        assert_int_equal(rig_open(&r), 0);
        rig_put(&r, 1, 1, 5, 1, text("acknowledged"));
        struct rig_append a = {.base.stream = 1, .term = 1};
        rig_append(&r, &a, 6, 3, chassis_view(large, sizeof large));
        while (!a.done && chassis_prng_chance(chassis_sim_prng(r.sim), 0.8)) {
            chassis_sim_step(r.sim);
        }
        assert_int_equal(rig_crash_sync(&r), 0);
        uint64_t last = rig_read(&r, 1, 1, 1000).info.last_index;
        assert_in_range(last, 5, 8);
        found += last == 8 && !a.done;
        rig_put(&r, 1, last + 1, 1, 1, text("acknowledged behind it"));
        if (rig_crash(&r, true) != 0) {
            fail_msg("seed %llu: %s", (unsigned long long)seed, r.err.text);
        }
        assert_int_equal(rig_read(&r, 1, 1, 1000).info.last_index, last + 1);
        rig_fini(&r);
    }
    assert_true(found > 20);
}

/* Bytes of a file; -1 if there is none. */
static int64_t size_of(struct rig *r, const char *path)
{
    struct chassis_file *file;
    uint64_t size;
    if (r->options.disk->ops->open(r->options.disk, path, 0, &file) != 0) {
        return -1;
    }
    assert_int_equal(r->options.disk->ops->size(file, &size), 0);
    r->options.disk->ops->close(file);
    return (int64_t)size;
}

/* About 100 KB. */
static void put_some(struct rig *r, uint64_t *index)
{
    static uint8_t payload[2000];
    assert_int_equal(rig_put(r, 1, *index, 50, 1, chassis_view(payload, sizeof payload)), 0);
    *index += 50;
    rig_run(r, 10 * CHASSIS_NS_PER_MS);
}

static void the_next_segment_grows_with_the_one_that_is_written(void **state)
{
    static const char tmp[] = "d/j/next.tmp";
    struct rig r;
    uint64_t index = 1;
    int64_t size, before = -1;
    rig_start(&r, .segment_bytes = 8 << 20); /* 4 MiB, then 8 */
    rig_run(&r, CHASSIS_NS_PER_S);
    assert_int_equal(size_of(&r, tmp), -1); /* idle: no zeros ahead */
    while (size_of(&r, "d/j/0000000000000002.seg") < 0) {
        size = size_of(&r, tmp);
        assert_true(size >= before && size <= (int64_t)index * 2100 * 3);
        before = size;
        put_some(&r, &index);
    }
    assert_in_range(index * 2064, 2 << 20, 3 << 20); /* whole at two thirds of 4 MiB */
    assert_int_equal(size_of(&r, "d/j/0000000000000002.seg"), 8 << 20);
    assert_int_equal(size_of(&r, tmp), -1);
    while (size_of(&r, tmp) < 4 << 20) { /* the third, half made */
        put_some(&r, &index);
    }
    assert_int_equal(rig_crash(&r, true), 0);
    while (size_of(&r, "d/j/0000000000000003.seg") < 0) { /* begun anew */
        put_some(&r, &index);
    }
    assert_int_equal(size_of(&r, "d/j/0000000000000003.seg"), 8 << 20);
    while (size_of(&r, tmp) < 0) {
        put_some(&r, &index);
    }
    rig_close(&r);
    assert_int_equal(size_of(&r, tmp), -1); /* nothing is left of what is not needed */
    assert_int_equal(rig_open(&r), 0);
    assert_int_equal(rig_read(&r, 1, 1, 1000).info.last_index, index - 1);
    rig_fini(&r);
}

static size_t allocated(void)
{
    return mallinfo2().uordblks; /* zero where a sanitizer has its own allocator */
}
static void append_many(void *data)
{
    static struct rig_append appends[100000];
    struct rig *r = data;
    for (uint32_t i = 0; i < 100000; i++) {
        appends[i].base.stream = i;
        assert_int_equal(rig_append_on_loop(r, &appends[i], 1, 1, text("payload")), 0);
    }
}

static void a_hundred_thousand_streams_cost_little(void **state)
{
    struct rig r;
    rig_start(&r, .segment_bytes = 1 << 20);
    chassis_sim_call(r.options.owner, append_many, &r);
    rig_run(&r, CHASSIS_NS_PER_S);
    rig_close(&r);
    size_t before = allocated();
    assert_int_equal(rig_open(&r), 0);
    size_t each = (allocated() - before) / 100000;
    print_message("%zu bytes per stream after opening\n", each);
    assert_in_range(each, 0, 400);
    assert_int_equal(rig_read(&r, 77777, 1, 1).n, 1);
    rig_fini(&r);
}

static void a_journal_closes_on_a_full_disk_and_keeps_what_it_acknowledged(void **state)
{
    static const uint8_t payload[3000]; /* one for each segment */
    struct rig r;
    struct rig_append appends[8];
    rig_start(&r, .segment_bytes = 4096);
    assert_ok(rig_put(&r, 1, 1, 1, 1, text("first")));
    chassis_sim_disk_limit(r.host, chassis_sim_disk_used(r.host));
    rig_enter(&r);
    for (unsigned i = 0; i < TEST_COUNT(appends); i++) {
        appends[i] = (struct rig_append){.base.stream = 1, .term = 1};
        assert_ok(
            rig_append_on_loop(&r, &appends[i], 2 + i, 1, chassis_view(payload, sizeof payload)));
    }
    rig_leave(&r);
    rig_close(&r);
    unsigned acknowledged = 0;
    for (unsigned i = 0; i < TEST_COUNT(appends); i++) {
        acknowledged += appends[i].done;
    }
    assert_true(acknowledged < TEST_COUNT(appends));
    chassis_sim_disk_limit(r.host, 0);
    assert_no_error(rig_open(&r), &r.err);
    assert_int_equal(rig_read(&r, 1, 1, SIZE_MAX).n, 1 + acknowledged);
    assert_ok(rig_put(&r, 1, 2 + acknowledged, 1, 1, text("next")));
    rig_fini(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_record_replaces_what_follows_it),
        cmocka_unit_test(a_larger_record_fits_once_the_segment_size_was_raised),
        cmocka_unit_test(an_index_that_does_not_follow_is_refused),
        cmocka_unit_test(trimmed_segments_go_and_an_empty_stream_keeps_its_place),
        cmocka_unit_test(a_full_disk_refuses_appends_serves_reads_and_recovers),
        cmocka_unit_test(too_much_pending_is_busy),
        cmocka_unit_test(one_sync_carries_what_arrived_meanwhile),
        cmocka_unit_test(an_append_waits_for_no_more_than_it_asks_for),
        cmocka_unit_test(under_load_syncs_come_at_the_interval),
        cmocka_unit_test(the_shortest_interval_of_the_appends_counts),
        cmocka_unit_test(a_late_idle_mark_saves_a_sync_and_loses_nothing),
        cmocka_unit_test(a_sync_covers_what_did_not_ask_for_it),
        cmocka_unit_test(a_forgotten_stream_is_gone_and_its_number_may_begin_again),
        cmocka_unit_test(appends_under_way_do_not_count_for_a_stream_begun_again),
        cmocka_unit_test(any_failure_while_opening_is_an_error_and_harmless),
        cmocka_unit_test(a_failed_write_or_sync_ends_the_process),
        cmocka_unit_test(what_is_acknowledged_after_a_failed_sync_survives_a_loss_of_power),
        cmocka_unit_test(the_next_segment_grows_with_the_one_that_is_written),
        cmocka_unit_test(a_hundred_thousand_streams_cost_little),
        cmocka_unit_test(a_journal_closes_on_a_full_disk_and_keeps_what_it_acknowledged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
