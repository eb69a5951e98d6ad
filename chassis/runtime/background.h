/* Work that no caller waits for, and that a drain does wait for.
 *
 * Threads: as marked. The chassis' mutex guards the state.
 */
#ifndef CHASSIS_RUNTIME_BACKGROUND_H
#define CHASSIS_RUNTIME_BACKGROUND_H

#include <pthread.h>

#include <chassis/buf.h>

#include "base/list.h"

struct chassis;
struct chassis_call;

struct runtime_background {
    enum { BACKGROUND_SERVING, BACKGROUND_DRAINING, BACKGROUND_CANCELLED } state;
    uint64_t until_ns;  /* the end of the grace time */
    uint64_t latest_ns; /* work that begins during the drain may put that off until then */
    struct chassis_list works;
    size_t n;
    pthread_cond_t ended;
};

/* What schedules.c adds. Only a service that has schedules links it. */
struct runtime_schedules_ops {
    /* Appends a line for each mistake; CHASSIS_CONFIG if there is any. */
    int (*check)(struct chassis *c, struct chassis_buf *problems);
    void (*start)(struct chassis *c);
    /* Begins no further run, and waits for those that need the registry. May be repeated. */
    void (*stop)(struct chassis *c);
    /* Any thread. Appends the field `schedules` of a LookResponse. */
    void (*encode)(struct chassis *c, struct chassis_buf *out);
    /* On the loop. Ends the call of RunNow. False, without that, if there is no such schedule. */
    bool (*run_now)(struct chassis *c, const char *name, struct chassis_call *call);
};

static inline void background_init(struct runtime_background *b)
{
    chassis_list_init(&b->works);
    pthread_cond_init(&b->ended, NULL);
}

static inline void background_fini(struct runtime_background *b)
{
    pthread_cond_destroy(&b->ended);
}

/* Any thread. Runs `run` on a worker with `context` as its call, and ends that with the result. */
void background_start(struct chassis *c, struct chassis_call *context, int (*run)(void *data),
                      void *data);
/* On the loop, when the service has become ready: starts each runner's `ready`. */
void background_announce_ready(struct chassis *c);
/* On the main thread. The grace time begins at the first call; on_drain of the work runs. */
void background_drain(struct chassis *c);
/* Waits for the work, and cancels it after the grace time. If it goes on, the process ends. */
void background_finish(struct chassis *c);

#endif
