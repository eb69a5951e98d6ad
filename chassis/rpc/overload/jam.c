#include "rpc/overload/jam.h"

#include <sys/param.h>

#define GET(member)        atomic_load_explicit(&(member), memory_order_relaxed)
#define SET(member, value) atomic_store_explicit(&(member), value, memory_order_relaxed)

enum {
    ALL = 65536,
    RUNNING_MIN = 4, /* fewer are no jam */
    EARLY_MS = 5,    /* a caller may cancel a little before our clock reaches its deadline */
    KEEP_MS = 2000,  /* without a refusal */
    PAUSES = 10,     /* so a limit that does not help is in force for a tenth of the time */
    PAUSE_MAX_MS = 60000,
};

static bool fits(const struct overload_jam *jam, unsigned running, uint64_t left_ns,
                 enum chassis_priority priority)
{
    uint64_t eighths = priority == CHASSIS_PRIORITY_HIGH  ? 5
                       : priority == CHASSIS_PRIORITY_LOW ? 3
                                                          : 4;
    uint64_t each_ns = GET(jam->mean_ns) * 256 / MAX(GET(jam->mean_running), 256);
    return running == 1 || each_ns * running <= left_ns / 8 * eighths;
}

unsigned overload_jam_begin(struct overload_jam *jam, uint64_t now_ns, uint64_t left_ns,
                            enum chassis_priority priority, bool may_refuse)
{
    unsigned running = atomic_fetch_add_explicit(&jam->running, 1, memory_order_relaxed) + 1;
    if (GET(jam->since_ns) == 0) {
        return running;
    }
    if (now_ns > GET(jam->needed_ns) + KEEP_MS * CHASSIS_NS_PER_MS + 2 * GET(jam->mean_ns)) {
        SET(jam->since_ns, 0);
        SET(jam->missed, 0);
    } else if (may_refuse && !fits(jam, running, left_ns, priority)) {
        SET(jam->needed_ns, now_ns);
        overload_jam_skip(jam);
        return 0;
    }
    return running;
}

void overload_jam_skip(struct overload_jam *jam)
{
    atomic_fetch_sub_explicit(&jam->running, 1, memory_order_relaxed);
}

void overload_jam_end(struct overload_jam *jam, uint64_t now_ns, unsigned running, uint64_t left_ns,
                      uint64_t duration_ns)
{
    overload_jam_skip(jam);
    bool missed = duration_ns >= left_ns - MIN(left_ns / 20, EARLY_MS * CHASSIS_NS_PER_MS);
    uint64_t best_ns = GET(jam->best_ns), since_ns = GET(jam->since_ns);
    SET(jam->best_ns, best_ns == 0 ? duration_ns + 1 : MIN(best_ns, duration_ns + 1));
    SET(jam->mean_ns, (GET(jam->mean_ns) * 15 + duration_ns) / 16);
    SET(jam->mean_running, (GET(jam->mean_running) * 15 + 256 * (uint64_t)running) / 16);
    SET(jam->missed, (GET(jam->missed) * 63 + (missed ? ALL : 0)) / 64);
    if (since_ns != 0 && running == 1 && duration_ns > left_ns / 4 * 3) {
        uint64_t tried_ns = now_ns - MIN(since_ns, now_ns);
        SET(jam->pause_until_ns, now_ns + MIN(PAUSES * tried_ns, PAUSE_MAX_MS * CHASSIS_NS_PER_MS));
        SET(jam->since_ns, 0);
    } else if (since_ns == 0 && missed && GET(jam->missed) > ALL / 5 && running >= RUNNING_MIN &&
               GET(jam->best_ns) < left_ns / 2 && now_ns >= GET(jam->pause_until_ns)) {
        SET(jam->needed_ns, now_ns);
        SET(jam->since_ns, now_ns);
    }
}
