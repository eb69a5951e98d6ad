/* What a handler of the overload benchmark does, on both sides: C and C++. */
#ifndef DRAFT_TESTS_BENCH_OVERLOAD_WORK_H
#define DRAFT_TESTS_BENCH_OVERLOAD_WORK_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <time.h>

enum { WORK_NS = 1000000, CONNECTIONS = 4, QUERY_NS = 10000000 };

static inline uint64_t work_clock_ns(clockid_t clock)
{
    struct timespec t;
    clock_gettime(clock, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

static inline void work_sleep(long ns)
{
    const struct timespec pause = {0, ns};
    nanosleep(&pause, NULL);
}

/* A pool as authors write it by hand. It tells nobody how long a call has waited. */
static inline bool work_query(uint64_t left_ns)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static pthread_cond_t given = PTHREAD_COND_INITIALIZER;
    static unsigned idle = CONNECTIONS;
    uint64_t ns = work_clock_ns(CLOCK_MONOTONIC) + (left_ns < 10000000000 ? left_ns : 10000000000);
    const struct timespec until = {(time_t)(ns / 1000000000), (long)(ns % 1000000000)};
    pthread_mutex_lock(&lock);
    while (idle == 0 && pthread_cond_clockwait(&given, &lock, CLOCK_MONOTONIC, &until) == 0) {
    }
    bool taken = idle != 0;
    idle -= taken;
    pthread_mutex_unlock(&lock);
    if (taken) {
        work_sleep(QUERY_NS);
        pthread_mutex_lock(&lock);
        idle++;
        pthread_cond_signal(&given);
        pthread_mutex_unlock(&lock);
    }
    return taken;
}

/* `kind` is "wait", "compute" or "pool". False if the time ran out. */
static inline bool work(const char *kind, uint64_t left_ns)
{
    if (strcmp(kind, "pool") == 0) {
        return work_query(left_ns);
    }
    if (strcmp(kind, "wait") == 0) {
        work_sleep(WORK_NS);
        return true;
    }
    uint64_t until_ns = work_clock_ns(CLOCK_THREAD_CPUTIME_ID) + WORK_NS;
    while (work_clock_ns(CLOCK_THREAD_CPUTIME_ID) < until_ns) {
    }
    return true;
}

#endif
