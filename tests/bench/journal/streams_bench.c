/* Very many streams in one journal: memory, appending, opening, reading those whose records lie far
 * apart, trimming.
 *
 *     bench_journal_streams [DIRECTORY] [STREAMS] [RECORDS_EACH]
 */
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/prng.h"
#include "os/os.h"
#include "rig.h"

enum { PAYLOAD = 128, BATCH = 1000 };

static struct chassis_journal_append appends[BATCH];
static struct chassis_error err;
static uint32_t n_streams;
static uint64_t each_stream, *next;
static struct chassis_prng prng;
static uint64_t spent_ns, written, goal, seen;

static void write_some(struct chassis_journal_append *a);

static void ignore(struct chassis_journal_append *a)
{
}

static void put_batch(void)
{
    static char payload[PAYLOAD];
    uint64_t begin = chassis_os_monotonic_ns();
    for (unsigned i = 0; i < BATCH; i++) {
        struct chassis_journal_append *a = &appends[i];
        uint32_t s = written < n_streams ? (uint32_t)written
                                         : (uint32_t)chassis_prng_below(&prng, n_streams);
        struct chassis_journal_record record = {.index = ++next[s],
                                                .time_ns = (int64_t)++written,
                                                .payload = chassis_view(payload, sizeof payload)};
        a->stream = s;
        a->records = &record;
        a->n_records = 1;
        a->done = i + 1 < BATCH ? ignore : write_some;
        CHASSIS_ASSERT(chassis_journal_append(rig.journal, a, &err) == 0);
    }
    spent_ns += chassis_os_monotonic_ns() - begin;
}

static void write_some(struct chassis_journal_append *a)
{
    if (written >= goal) {
        rig_done();
    } else {
        put_batch();
    }
}

static void write_to(uint64_t n, const char *what)
{
    uint64_t before = written, begin = chassis_os_monotonic_ns();
    spent_ns = 0;
    goal = n;
    rig_run(put_batch);
    printf("%-44s %10.0f ns each on the owner, %8.0f durable/s\n", what,
           (double)spent_ns / (double)(n - before),
           (double)(n - before) / ((double)(chassis_os_monotonic_ns() - begin) / 1e9));
}

static void reopen(const char *what)
{
    rig_run(rig_close);
    malloc_trim(0);
    double anonymous = (double)anonymous_kb() / 1024;
    size_t heap = mallinfo2().uordblks;
    uint64_t begin = chassis_os_monotonic_ns();
    rig_open();
    double ms = (double)(chassis_os_monotonic_ns() - begin) / 1e6;
    printf("%-44s %10.1f ms, %.0f bytes of heap per stream, anonymous memory %+.1f MiB\n", what, ms,
           (double)(mallinfo2().uordblks - heap) / n_streams,
           (double)anonymous_kb() / 1024 - anonymous);
}

/* ---- reading one stream in a thousand, whole ---- */

static int each(const struct chassis_journal_record *record, void *data)
{
    seen++;
    return 0;
}

static void read_some(void)
{
    struct chassis_journal_scratch scratch = {0};
    unsigned n = 0;
    seen = 0;
    uint64_t reading = 0;
    for (uint32_t stream = 0; stream < n_streams; stream += 1000, n++) {
        rig_scan_open(stream);
        while (chassis_journal_scan_next(rig.scan) <= next[stream]) {
            if (chassis_journal_scan_next(rig.scan) == chassis_journal_scan_end(rig.scan)) {
                rig_run(rig_scan_refresh);
            }
            uint64_t begin = chassis_os_monotonic_ns();
            if (chassis_journal_scan_read(rig.scan, &scratch, 1 << 20, each, NULL, &err) != 0) {
                CHASSIS_PANIC("%s", err.text);
            }
            reading += chassis_os_monotonic_ns() - begin;
        }
        rig_run(rig_scan_close);
    }
    double us = (double)reading / 1e3;
    printf("%-44s %10.1f µs a stream of %.1f records, %.2f µs a record\n",
           "read whole streams (in scan_read)", us / n, (double)seen / n, us / (double)seen);
    chassis_journal_scratch_fini(&scratch);
}

static void trim_each(void)
{
    uint64_t begin = chassis_os_monotonic_ns();
    for (uint32_t s = 0; s < n_streams; s++) {
        chassis_journal_trim(rig.journal, s, next[s] / 2);
    }
    spent_ns = chassis_os_monotonic_ns() - begin;
    rig_done();
}

int main(int argc, char **argv)
{
    n_streams = argc > 2 ? (uint32_t)strtoul(argv[2], NULL, 10) : 100000;
    each_stream = argc > 3 ? strtoull(argv[3], NULL, 10) : 40;
    next = calloc(n_streams, sizeof *next);
    chassis_prng_init(&prng, 1);
    rig_init(argv[1]);
    rig_start("journal");
    rig_open();
    printf("%u streams, %d B payload\n", n_streams, PAYLOAD);
    write_to(n_streams, "first record of each");
    reopen("open, one record each");
    read_some();
    write_to(n_streams * each_stream, "further records, random streams");
    read_some();
    reopen("open, more records each");
    read_some();
    rig_run(trim_each);
    printf("%-44s %10.0f ns each\n", "trim half of each stream", (double)spent_ns / n_streams);
    rig_run(rig_close);
    rig_stop();
    free(next);
    return rig_fini();
}
