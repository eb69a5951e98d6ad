/* What both sides of the benchmark share: the events, and the measurement of a round. */
#ifndef BENCH_KAFKA_WORK_H
#define BENCH_KAFKA_WORK_H

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define TYPE "order.placed"

enum { DATA_BYTES = 100, KEYS = 1024, KEY_SIZE = 8, OUTBOX_EVENTS = 8192 };

static inline const char *get_topic(void)
{
    return getenv("TOPIC") != NULL ? getenv("TOPIC") : "flood";
}

static inline double read_clock(clockid_t clock)
{
    struct timespec t;
    clock_gettime(clock, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

/* Counts an event. The round lasts from the first to number `last`, and is printed as JSON. */
static inline long count_event(long last)
{
    static long n;
    static double began, began_cpu;
    if (++n == 1) {
        began = read_clock(CLOCK_MONOTONIC);
        began_cpu = read_clock(CLOCK_PROCESS_CPUTIME_ID);
    } else if (n == last) {
        printf("{\"per_s\": %f, \"cpu_us\": %f}\n",
               (double)n / (read_clock(CLOCK_MONOTONIC) - began),
               (read_clock(CLOCK_PROCESS_CPUTIME_ID) - began_cpu) * 1e6 / (double)n);
        fflush(stdout);
    }
    return n;
}

static inline const char *get_key(long n)
{
    static char keys[KEYS][KEY_SIZE];
    char *key = keys[n % KEYS];
    if (key[0] == '\0') {
        snprintf(key, KEY_SIZE, "k%ld", n % KEYS);
    }
    return key;
}

#endif
