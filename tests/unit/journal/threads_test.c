/* The journal on the machine's own disk and threads. */
#include "tests/unit/journal/rig.h"

#include "os/os.h"
#include "os/future.h"

enum { LIMIT = 40000 };
static struct {
    char dir[256], path[300];
    struct chassis_journal_options options;
    struct chassis_executor *worker;
    struct chassis_journal *journal;
    struct chassis_journal_scan *scan;
    struct chassis_journal_scratch scratch;
    struct chassis_task read, refresh;
    struct chassis_journal_append append;
    uint64_t written, next_read, rounds;
    struct chassis_error err;
    struct chassis_future *finished;
} real;

static int setup(void **state)
{
    memset(&real, 0, sizeof real);
    snprintf(real.path, sizeof real.path, "%s/journal", test_tmpdir(real.dir));
    real.options = (struct chassis_journal_options){.disk = chassis_disk_posix(),
                                                    .directory = real.path,
                                                    .log = chassis_log_module("journal"),
                                                    .segment_bytes = 65536};
    assert_int_equal(chassis_os_thread_start("loop", &real.options.owner), 0);
    assert_int_equal(chassis_os_thread_start("journal", &real.options.writer), 0);
    assert_int_equal(chassis_os_thread_start("prepare", &real.options.preparer), 0);
    assert_int_equal(chassis_os_thread_start("worker", &real.worker), 0);
    return chassis_journal_open(&real.options, &real.journal, NULL);
}

static int teardown(void **state)
{
    chassis_os_thread_stop(real.worker);
    chassis_os_thread_stop(real.options.owner);
    chassis_os_thread_stop(real.options.writer);
    chassis_os_thread_stop(real.options.preparer);
    chassis_journal_scratch_fini(&real.scratch);
    test_rmtree(real.dir);
    return 0;
}

static void close_journal(void)
{
    chassis_journal_close(real.journal, chassis_future_done, real.finished);
}

static void run_until_closed(void (*start)(void *data))
{
    real.finished = chassis_future_new();
    chassis_os_post_call(real.options.owner, start, NULL);
    chassis_future_wait(real.finished);
}

static void real_next(struct chassis_journal_append *append)
{
    if (real.written == 500) {
        close_journal();
        return;
    }
    static char payload[3000];
    struct chassis_journal_record record = {.index = ++real.written,
                                            .payload = chassis_view(payload, sizeof payload)};
    append->records = &record;
    append->n_records = 1;
    append->done = real_next;
    append->stream = 1;
    assert_int_equal(chassis_journal_append(real.journal, append, NULL), 0);
    if (record.index % 50 == 0) {
        chassis_journal_trim(real.journal, 1, record.index - 30);
    }
}
static void real_first(void *data)
{
    real_next(&real.append);
}
static void real_check(void *data)
{
    struct rig_look l = {0};
    assert_int_equal(chassis_journal_read(real.journal, 1, 490, 1 << 20, rig_each, &l, NULL), 0);
    assert_int_equal(l.n, 11);
    assert_int_equal(chassis_journal_stream(real.journal, 1).durable_index, 500);
    close_journal();
}

static void it_works_on_real_threads_and_files(void **state)
{
    struct chassis_journal *second;
    assert_int_equal(chassis_journal_open(&real.options, &second, NULL), -EBUSY);
    run_until_closed(real_first);
    assert_int_equal(chassis_journal_open(&real.options, &real.journal, NULL), 0);
    run_until_closed(real_check);
}

static void real_append(struct chassis_journal_append *a)
{
    char payload[100];
    struct chassis_journal_record records[50];
    if (real.written == LIMIT) {
        return;
    }
    for (unsigned i = 0; i < 50; i++) {
        snprintf(payload, sizeof payload, "%llu", (unsigned long long)real.written);
        records[i] = (struct chassis_journal_record){.index = ++real.written,
                                                     .payload = chassis_view(payload, 100)};
    }
    a->stream = 3;
    a->records = records;
    a->n_records = 50;
    a->done = real_append;
    assert_int_equal(chassis_journal_append(real.journal, a, &real.err), 0);
}
static int real_see(const struct chassis_journal_record *record, void *data)
{
    assert_int_equal(record->index, real.next_read + 1);
    real.next_read++;
    return 0;
}
static void real_read(struct chassis_task *task)
{
    for (int i = 0; i < 3; i++) {
        if (chassis_journal_scan_read(real.scan, &real.scratch, 20000, real_see, NULL, &real.err)) {
            fail_msg("%s", real.err.text);
        }
    }
    chassis_post(real.options.owner, &real.refresh);
}
static void real_refresh(struct chassis_task *task)
{
    real.rounds++;
    if (real.next_read == LIMIT) {
        chassis_journal_scan_close(real.scan);
        close_journal();
        return;
    }
    assert_int_equal(chassis_journal_scan_refresh(real.scan, &real.err), 0);
    if (real.next_read > 200) {
        chassis_journal_trim(real.journal, 3, real.next_read - 100);
    }
    chassis_post(real.worker, &real.read);
}
static void real_start(void *data)
{
    real_append(&real.append);
    assert_int_equal(chassis_journal_scan_open(real.journal, 3, 1, &real.scan, &real.err), 0);
    chassis_post(real.worker, &real.read);
}

static void it_works_beside_an_owner_that_appends_and_trims(void **state)
{
    real.read.run = real_read;
    real.refresh.run = real_refresh;
    run_until_closed(real_start);
    assert_true(real.rounds > 10);
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(it_works_on_real_threads_and_files),
        T(it_works_beside_an_owner_that_appends_and_trims),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
