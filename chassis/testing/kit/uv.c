/* libuv's clock and the one timer that each loop of loop/loop.h has, in virtual time. */
#include <limits.h>
#include <uv.h>

#include <chassis/executor.h>

#include "base/assert.h"
#include "testing/kit/threads.h"
#include "testing/kit/wrap.h"

enum { LOOPS_MAX = 8 };

const char wrap_uv = 0;

static struct alarm {
    const uv_loop_t *loop;
    uv_timer_t *timer; /* NULL = not started */
    uv_timer_cb run;
    uint64_t due_ns;
} alarms[LOOPS_MAX];

static struct alarm *alarm_of(const uv_loop_t *loop)
{
    struct alarm *a = alarms;
    while (a->loop != loop && a->loop != NULL) {
        a++;
        CHASSIS_ASSERT(a < alarms + LOOPS_MAX);
    }
    a->loop = loop;
    return a;
}

WRAP(uint64_t, uv_hrtime, (void))
{
    return threads_now_ns();
}

WRAP(uint64_t, uv_now, (const uv_loop_t *loop))
{
    return threads_now_ns() / CHASSIS_NS_PER_MS;
}

WRAP(int, uv_timer_start, (uv_timer_t * timer, uv_timer_cb run, uint64_t ms, uint64_t repeat_ms))
{
    struct alarm *a = alarm_of(timer->loop);
    CHASSIS_ASSERT(repeat_ms == 0 && (a->timer == NULL || a->timer == timer));
    ms = ms < INT64_MAX / CHASSIS_NS_PER_MS ? ms : INT64_MAX / CHASSIS_NS_PER_MS;
    *a = (struct alarm){timer->loop, timer, run, threads_now_ns() + ms * CHASSIS_NS_PER_MS};
    return 0;
}

WRAP(int, uv_timer_stop, (uv_timer_t * timer))
{
    alarm_of(timer->loop)->timer = NULL;
    return 0;
}

WRAP(int, uv_backend_timeout, (const uv_loop_t *loop))
{
    const struct alarm *a = alarm_of(loop);
    uint64_t now_ns = threads_now_ns();
    if (a->timer == NULL) {
        return -1;
    }
    uint64_t ms = a->due_ns > now_ns ? (a->due_ns - now_ns - 1) / CHASSIS_NS_PER_MS + 1 : 0;
    return ms < INT_MAX ? (int)ms : INT_MAX;
}

/* The default mode only closes the handles of a loop that ends. */
WRAP(int, uv_run, (uv_loop_t * loop, uv_run_mode mode))
{
    struct alarm *a = alarm_of(loop);
    uv_timer_t *timer = a->timer;
    if (mode == UV_RUN_DEFAULT) {
        a->timer = NULL;
        return real_uv_run(loop, mode);
    }
    if (timer != NULL && a->due_ns <= threads_now_ns()) {
        a->timer = NULL;
        a->run(timer);
    }
    return 1;
}
