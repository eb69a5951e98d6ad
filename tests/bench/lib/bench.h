/* What the benchmark programs share: flags, clocks, latencies, sockets, memory. */
#ifndef DRAFT_TESTS_BENCH_BENCH_H
#define DRAFT_TESTS_BENCH_BENCH_H

#include <stddef.h>
#include <time.h>

#include "lib/flags.h"

enum { BUCKETS_PER_OCTAVE = 64, BUCKETS = 40 * BUCKETS_PER_OCTAVE };

struct histogram {
    uint64_t counts[BUCKETS];
};

static inline void histogram_add(struct histogram *h, uint64_t ns)
{
    size_t b = (size_t)ns;
    if (ns >= BUCKETS_PER_OCTAVE) {
        unsigned octave = 63u - (unsigned)__builtin_clzll(ns) - 6u;
        b = (size_t)(octave + 1) * BUCKETS_PER_OCTAVE + ((ns >> octave) & 63u);
    }
    h->counts[b < BUCKETS ? b : BUCKETS - 1]++;
}
double percentile_us(const struct histogram *h, double quantile);

uint64_t clock_ns(clockid_t clock);
uint64_t now_ns(void); /* monotonic */
/* Print and end with 1. */
void die(const char *format, ...) __attribute__((noreturn, format(printf, 1, 2)));
/* The driver reads the servers' CPU time at the lines "measuring" and "measured". */
void say(const char *line);
/* A blocking connection to HOST:PORT, with TCP_NODELAY. A failure ends the program. */
int dial(const char *address);
unsigned long anonymous_kb(void); /* of this process */

#endif
