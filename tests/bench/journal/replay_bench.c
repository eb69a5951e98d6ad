/* Records per second read back by a scan, away from the owner, page cache warm: one stream alone, and
 * one of several that were written interleaved.
 *
 *     bench_journal_replay [DIRECTORY] [RECORDS]
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/assert.h"
#include "os/os.h"
#include "rig.h"

enum { PAYLOAD = 128, BATCH = 100, STREAMS = 8, ROUNDS = 5 };

static struct chassis_journal_append appends[BATCH];
static struct chassis_error err;
static uint64_t next[STREAMS + 1], written, records, sum;

static void write_some(struct chassis_journal_append *a);

static void ignore(struct chassis_journal_append *a)
{
}

static void put(struct chassis_journal_append *a, uint32_t s, unsigned n)
{
    static char payload[PAYLOAD];
    struct chassis_journal_record batch[BATCH];
    for (unsigned i = 0; i < n; i++) {
        batch[i] = (struct chassis_journal_record){
            .index = ++next[s],
            .time_ns = (int64_t)written++,
            .payload = chassis_view(payload, sizeof payload),
        };
    }
    a->stream = s;
    a->records = batch;
    a->n_records = n;
    CHASSIS_ASSERT(chassis_journal_append(rig.journal, a, &err) == 0);
}

/* The first half goes to stream 0 alone, the second to the others in turn. */
static void write_some(struct chassis_journal_append *a)
{
    if (written >= records) {
        rig_done();
    } else if (written < records / 2) {
        appends[0].done = write_some;
        put(&appends[0], 0, BATCH);
    } else {
        for (unsigned i = 0; i < BATCH; i++) {
            appends[i].done = i + 1 < BATCH ? ignore : write_some;
            put(&appends[i], 1 + i % STREAMS, 1);
        }
    }
}

static void start_writing(void)
{
    write_some(appends);
}

static int each(const struct chassis_journal_record *record, void *data)
{
    sum += record->index + record->payload.len;
    return 0;
}

static void replay(uint32_t s)
{
    struct chassis_journal_scratch scratch = {0};
    for (int round = 0; round < ROUNDS; round++) {
        rig_scan_open(s);
        uint64_t begin = chassis_os_monotonic_ns(), cpu = clock_ns(CLOCK_THREAD_CPUTIME_ID);
        unsigned refreshes = 0;
        while (chassis_journal_scan_next(rig.scan) <= next[s]) {
            if (chassis_journal_scan_next(rig.scan) == chassis_journal_scan_end(rig.scan)) {
                rig_run(rig_scan_refresh);
                refreshes++;
            }
            if (chassis_journal_scan_read(rig.scan, &scratch, 1 << 20, each, NULL, &err) != 0) {
                CHASSIS_PANIC("%s", err.text);
            }
        }
        double seconds = (double)(chassis_os_monotonic_ns() - begin) / 1e9;
        printf("%-30s %10llu records %8.2f M/s, %8.2f M per second of CPU, %u refreshes\n",
               s == 0 ? "one stream, batches" : "one of eight, interleaved",
               (unsigned long long)next[s], (double)next[s] / seconds / 1e6,
               (double)next[s] * 1e3 / (double)(clock_ns(CLOCK_THREAD_CPUTIME_ID) - cpu),
               refreshes);
        rig_run(rig_scan_close);
    }
    chassis_journal_scratch_fini(&scratch);
}

int main(int argc, char **argv)
{
    records = argc > 2 ? strtoull(argv[2], NULL, 10) : 4000000;
    rig_init(argv[1]);
    rig_start("journal");
    rig_open();
    rig_run(start_writing);
    replay(0);
    replay(1);
    rig_run(rig_close);
    uint64_t begin = chassis_os_monotonic_ns();
    rig_open();
    double seconds = (double)(chassis_os_monotonic_ns() - begin) / 1e9;
    printf("%-30s %10llu records %8.2f M/s\n", "open", (unsigned long long)written,
           (double)written / seconds / 1e6);
    rig_run(rig_close);
    rig_stop();
    return rig_fini() != 0 || sum == 0;
}
