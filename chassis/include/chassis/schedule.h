/* Work that no caller waits for: schedules, and background work.
 *
 *     chassis_with_schedule(c, &(struct chassis_schedule){.name = "sweep", .when = "every 10m",
 *                                                         .run = sweep});
 *
 * Each run has a call of its own: chassis_current(). It has a logger, an arena and a trace, and
 * clients and queries inherit from it. A drain begins no further run of a schedule and waits for the
 * work under way. After service.drain_grace it cancels their calls.
 *
 * Threads: `run` is called on a worker and may block.
 */
#ifndef CHASSIS_SCHEDULE_H
#define CHASSIS_SCHEDULE_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/error.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;

/* A run that is due while the one before still works is left out. So are runs that were due while
 * the service was down. */
struct chassis_schedule {
    const char *name; /* letters, digits, '.', '_' and '-'; unique within the service */
    /* "every 10m": at each multiple of that time since 1970, so at 12:00, 12:10 and so on.
     * Or five fields as in crontab, in UTC: "0 3 * * *". A bad one refuses the start. */
    const char *when;
    /* Only one process of the service runs it: the one that holds a leased record in Blueprint. A run
     * is cancelled when the lease is lost. Without service.entrypoint this process runs it. */
    bool once;
    int (*run)(void *data, struct chassis_error *err); /* a failure is logged and counted */
    void *data;
    uint64_t timeout_ms; /* the deadline of a run; 0 = none */
};
/* Copied; its texts are borrowed. */
void chassis_with_schedule(struct chassis *c, const struct chassis_schedule *schedule);

/* Work that outlives its call. It keeps the trace of chassis_current(), but not its deadline.
 * From any thread, from a runner's `start` on. `name` is copied. `run` is always called, once: after
 * the grace time its call is cancelled from the start. */
void chassis_background(struct chassis *c, const char *name, void (*run)(void *data), void *data);
/* As chassis_background. `run` gets a copy of `message`, which is freed when it has returned. */
void chassis_background_with(struct chassis *c, const char *name, void (*run)(const void *message),
                             const void *message);

#ifdef __cplusplus
}
#endif

#endif
