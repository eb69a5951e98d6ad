#include "rpc/overload/rate.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include <chassis/executor.h>

#include "base/assert.h"
#include "base/hash.h"

enum { SETS = 1024, WAYS = 8 };

struct caller {
    uint64_t hash;
    uint64_t due_ns; /* when its calls so far would be done at the rate */
};

struct overload_rate {
    uint64_t step_ns;
    pthread_mutex_t lock;
    struct caller callers[SETS][WAYS];
};

struct overload_rate *overload_rate_new(uint32_t calls_per_s)
{
    struct overload_rate *rate = chassis_base_zalloc(sizeof *rate);
    rate->step_ns = CHASSIS_NS_PER_S / calls_per_s;
    pthread_mutex_init(&rate->lock, NULL);
    return rate;
}

void overload_rate_free(struct overload_rate *rate)
{
    if (rate != NULL) {
        pthread_mutex_destroy(&rate->lock);
        free(rate);
    }
}

static struct caller *find(struct overload_rate *rate, uint64_t hash)
{
    struct caller *set = rate->callers[(hash ^ hash >> 32) % SETS], *least = set;
    for (unsigned i = 0; i < WAYS; i++) {
        if (set[i].hash == hash) {
            return &set[i];
        }
        least = set[i].due_ns < least->due_ns ? &set[i] : least;
    }
    *least = (struct caller){.hash = hash};
    return least;
}

uint64_t overload_rate_wait_ns(struct overload_rate *rate, struct chassis_view caller,
                               uint64_t now_ns)
{
    uint64_t hash = chassis_fnv1a(caller.data, caller.len), last_ns = now_ns + CHASSIS_NS_PER_S;
    pthread_mutex_lock(&rate->lock);
    struct caller *c = find(rate, hash);
    uint64_t due_ns = MAX(c->due_ns, now_ns) + rate->step_ns;
    if (due_ns <= last_ns) {
        c->due_ns = due_ns;
    }
    pthread_mutex_unlock(&rate->lock);
    return due_ns <= last_ns ? 0 : due_ns - last_ns;
}
