/* The load of this process in the last hour: one sample for each 10 s of the wall clock, so that the
 * samples of several processes can be added. It grows to 10 KiB. */
#include <stdio.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "base/wire.h"
#include "rpc/load.h"
#include "runtime/internal.h"

#define STEP_NS (10 * CHASSIS_NS_PER_S)
enum { SAMPLES_MAX = 360, GROW_BY = 36 };
enum { CALLS, ERRORS, REFUSED, P50, P99, CPU, MEMORY, FIGURES };

struct totals {
    uint64_t at_ns, cpu_ns;
    struct rpc_load load;
};

struct runtime_series {
    const struct chassis_server *server;
    struct totals last, before_last; /* at the last two samples */
    uint64_t step;                   /* of the wall clock, in which the last sample was taken */
    float (*samples)[FIGURES];       /* oldest first */
    size_t n;
};

uint64_t series_resident_bytes(void)
{
    unsigned long long pages = 0;
    FILE *f = fopen("/proc/self/statm", "re");
    if (f != NULL) {
        if (fscanf(f, "%*u %llu", &pages) != 1) {
            pages = 0;
        }
        fclose(f);
    }
    return pages * (uint64_t)sysconf(_SC_PAGESIZE);
}

static uint64_t step_now(void)
{
    return (uint64_t)chassis_wall_ns(chassis_clock_posix()) / STEP_NS;
}

static struct totals totals_now(const struct runtime_series *s)
{
    struct timespec cpu = {0};
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
    return (struct totals){.at_ns = chassis_os_monotonic_ns(),
                           .cpu_ns =
                               (uint64_t)cpu.tv_sec * CHASSIS_NS_PER_S + (uint64_t)cpu.tv_nsec,
                           .load = rpc_load_total(s->server)};
}

struct runtime_series *series_new(struct chassis *c)
{
    struct runtime_series *s = chassis_base_zalloc(sizeof *s);
    s->server = c->server;
    s->last = s->before_last = totals_now(s);
    s->step = step_now();
    return s;
}

void series_free(struct runtime_series *s)
{
    if (s != NULL) {
        free(s->samples);
        free(s);
    }
}

static void add(struct runtime_series *s, const float sample[FIGURES])
{
    if (s->n == SAMPLES_MAX) {
        memmove(s->samples, s->samples + 1, --s->n * sizeof *s->samples);
    } else if (s->n % GROW_BY == 0) {
        s->samples = chassis_base_realloc(s->samples, (s->n + GROW_BY) * sizeof *s->samples);
    }
    memcpy(s->samples[s->n++], sample, sizeof *s->samples);
}

void series_sample(struct runtime_series *s)
{
    uint64_t step = step_now();
    if (step == s->step) {
        return;
    }
    struct totals now = totals_now(s);
    struct rpc_load load = rpc_load_since(&now.load, &s->last.load);
    double seconds = (double)MAX(now.at_ns - s->last.at_ns, CHASSIS_NS_PER_S) / 1e9;
    const float sample[FIGURES] = {
        [CALLS] = (float)((double)load.calls / seconds),
        [ERRORS] = (float)((double)load.errors / seconds),
        [REFUSED] = (float)((double)load.refused / seconds),
        [P50] = (float)rpc_load_quantile(s->server, load.durations, 0.5),
        [P99] = (float)rpc_load_quantile(s->server, load.durations, 0.99),
        [CPU] = (float)((double)(now.cpu_ns - s->last.cpu_ns) / 1e9 / seconds),
        [MEMORY] = (float)series_resident_bytes(),
    };
    /* Steps that were missed get the same mean. A clock that is set moves the older samples along. */
    uint64_t passed = (now.at_ns - s->last.at_ns) / STEP_NS + 1;
    uint64_t n = step > s->step ? MIN(step - s->step, passed) : 1;
    for (uint64_t i = 0; i < MIN(n, SAMPLES_MAX); i++) {
        add(s, sample);
    }
    s->before_last = s->last;
    s->last = now;
    s->step = step;
}

static void encode_load(const struct runtime_series *s, struct chassis_buf *out)
{
    struct totals now = totals_now(s);
    struct rpc_load load = rpc_load_since(&now.load, &s->before_last.load);
    const uint64_t fields[] = {
        now.at_ns - s->before_last.at_ns,
        load.calls,
        load.errors,
        load.refused,
        (uint64_t)(rpc_load_quantile(s->server, load.durations, 0.5) * 1e9),
        (uint64_t)(rpc_load_quantile(s->server, load.durations, 0.99) * 1e9),
        now.cpu_ns - s->before_last.cpu_ns,
        series_resident_bytes(),
    };
    struct chassis_buf message = {0};
    for (uint32_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        wire_append_nonzero(&message, i + 1, fields[i]);
    }
    process_append_message(out, LOOK_LOAD, &message);
    wire_append_nonzero(out, LOOK_WAIT,
                        (uint64_t)(rpc_load_quantile(s->server, load.waits, 0.99) * 1e9));
}

void series_encode(const struct runtime_series *s, uint64_t after_ns, struct chassis_buf *out)
{
    static const char *const names[] = {"calls", "errors", "refused", "p50",
                                        "p99",   "cpu",    "memory"};
    enum { NAME = 1, VALUES, LAST };
    size_t n = (size_t)MIN(s->n, s->step - MIN(after_ns / STEP_NS, s->step));
    for (unsigned figure = 0; figure < FIGURES; figure++) {
        struct chassis_buf message = {0}, values = {0};
        for (size_t i = s->n - n; i < s->n; i++) {
            uint32_t bits;
            memcpy(&bits, &s->samples[i][figure], sizeof bits);
            chassis_buf_append_le32(&values, bits);
        }
        process_append_text(&message, NAME, names[figure]);
        if (n != 0) {
            process_append_message(&message, VALUES, &values);
        }
        wire_append_varint(&message, LAST, s->step * STEP_NS);
        process_append_message(out, LOOK_SERIES, &message);
    }
    encode_load(s, out);
}
