#include "rpc/client/window.h"

#include <sys/param.h>

#include "base/assert.h"
#include "os/os.h"

enum { WINDOW_CALLS = 64, PAUSE_MS = 25, PAUSE_MS_MAX = 400 };

uint64_t rpc_window_silence_ms = 25;

static void arm_timer(struct rpc_window *w, uint64_t now_ns, uint64_t ms)
{
    rpc_timer_start(&w->timer, MIN(now_ns + ms * CHASSIS_NS_PER_MS, w->urgent_ns));
}

static void take_calls(struct rpc_window *w, struct chassis_queue *calls)
{
    for (; w->n_sent < w->size && w->waiting.n != 0; w->n_sent++) {
        chassis_queue_push(calls, chassis_queue_pop(&w->waiting));
    }
}

/* Fills the window after answers, a silence or a pause. */
static void on_timer(struct chassis_timer *timer)
{
    struct rpc_window *w = chassis_container_of(timer, struct rpc_window, timer);
    uint64_t now_ns = chassis_os_monotonic_ns();
    struct chassis_queue calls;
    if (now_ns >= w->urgent_ns) {
        w->size = w->n_sent + w->waiting.n;
    } else if (!w->heard && !w->paused) {
        w->size += WINDOW_CALLS;
    }
    w->paused = w->heard = false;
    chassis_queue_init(&calls);
    take_calls(w, &calls);
    if (w->waiting.n != 0) {
        arm_timer(w, now_ns, rpc_window_silence_ms);
    }
    w->send(&calls);
}

void rpc_window_open(struct rpc_window *w, struct chassis_queue *ret_first)
{
    w->size = WINDOW_CALLS;
    w->timer.run = on_timer;
    take_calls(w, ret_first);
    if (w->waiting.n != 0) {
        arm_timer(w, chassis_os_monotonic_ns(), rpc_window_silence_ms);
    }
}

/* The timer runs after all answers that are ready, so their successors leave together. */
void rpc_window_note_end(struct rpc_window *w, bool served)
{
    CHASSIS_ASSERT(w->n_sent != 0);
    w->n_sent--;
    if (served && !w->paused) {
        w->pause_ms = 0;
    }
    if (served && w->size < WINDOW_CALLS && ++w->n_served >= w->size) {
        w->size++;
        w->n_served = 0;
    }
    if (!w->heard && !w->paused && w->waiting.n != 0) {
        w->heard = true;
        rpc_timer_start(&w->timer, 0);
    }
}

/* The refusals that come during one pause count as one. */
bool rpc_window_take_back(struct rpc_window *w, struct chassis_task *call, uint64_t delay_ms)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (now_ns + delay_ms * CHASSIS_NS_PER_MS >= w->urgent_ns) {
        return false;
    }
    if (!w->paused) {
        w->paused = true;
        w->size = MAX(RPC_WINDOW_MIN, MIN(w->size, w->n_sent) / 2);
        w->n_served = 0;
        w->pause_ms = MIN(MAX(2 * w->pause_ms, PAUSE_MS), PAUSE_MS_MAX);
        w->paused_until_ns = now_ns + w->pause_ms * CHASSIS_NS_PER_MS;
    }
    w->paused_until_ns = MAX(w->paused_until_ns, now_ns + delay_ms * CHASSIS_NS_PER_MS);
    arm_timer(w, w->paused_until_ns, 0);
    CHASSIS_ASSERT(w->n_sent != 0);
    w->n_sent--;
    chassis_queue_push(&w->waiting, call);
    return true;
}

void rpc_window_end_pause(struct rpc_window *w)
{
    if (w->paused) {
        rpc_timer_expire(&w->timer);
    }
}

void rpc_window_close(struct rpc_window *w)
{
    rpc_timer_stop(&w->timer);
    CHASSIS_ASSERT(w->n_sent == 0 && w->waiting.n == 0);
}
