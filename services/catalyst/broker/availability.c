/* Since when the broker has taken events without a break. A process that was frozen learns of that
 * from a late timer. The timer starts with the first reader that asks, so an idle board has none. */
#include "catalyst/broker/internal.h"

#define STALL_NS (5 * CHASSIS_TIME_S_NS)

/* It uses the wall time, because the monotonic clock may stand still in a suspended machine. */
static void detect_stall(struct cat_broker *b, int64_t now_ns, int64_t wall_ns)
{
    if (b->pulse_ns != 0 && wall_ns - b->pulse_ns >= STALL_NS) {
        b->available_ns = now_ns;
    }
    b->pulse_ns = wall_ns;
}

static void detect_stall_now(struct cat_broker *b)
{
    int64_t now_ns = broker_now(b);
    detect_stall(b, now_ns, now_ns + cat_clock_set(&b->clock));
}

void cat_availability_note(struct cat_broker *b, int64_t now_ns, int64_t wall_ns)
{
    if (b->pulse_ns != 0) {
        detect_stall(b, now_ns, wall_ns);
    }
}

static void on_pulse(struct chassis_timer *timer)
{
    struct cat_broker *b = chassis_container_of(timer, struct cat_broker, pulse);
    detect_stall_now(b);
    chassis_post_after(b->loop, timer, CHASSIS_NS_PER_S);
}

int64_t cat_broker_available_ns(struct cat_broker *b)
{
    detect_stall_now(b);
    if (b->pulse.due_ns == 0 && !b->closing) {
        b->pulse.run = on_pulse;
        chassis_post_after(b->loop, &b->pulse, CHASSIS_NS_PER_S);
    }
    return b->available_ns + b->clock.set_ns;
}
