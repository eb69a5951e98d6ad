#include "runtime/due.h"

#include <stdlib.h>

enum {
    MS_NS = 1000000,
    BEFORE_START_MS = 3600000, /* an earlier process may have run these times */
};

static const struct due_span *span_of(const struct due *due, int64_t time_ms)
{
    for (unsigned i = 0; i < due->n_spans && i < DUE_SPANS; i++) {
        if (time_ms >= due->spans[i].first_ms && time_ms <= due->spans[i].last_ms) {
            return &due->spans[i];
        }
    }
    return NULL;
}

static int64_t first_new_time(const struct due *due, const struct when *when, int64_t after_ms)
{
    int64_t time_ms = when_next_ms(when, after_ms);
    for (const struct due_span *span; (span = span_of(due, time_ms)) != NULL;) {
        time_ms = when_next_ms(when, span->last_ms);
    }
    return time_ms;
}

static void remember(struct due *due, int64_t first_ms, int64_t last_ms)
{
    if (!due->span_is_open) {
        due->spans[due->n_spans++ % DUE_SPANS].first_ms = first_ms;
        due->span_is_open = true;
    }
    due->spans[(due->n_spans - 1) % DUE_SPANS].last_ms = last_ms;
}

void due_init(struct due *due, const struct when *when, struct chassis_clocks clocks)
{
    int64_t now_ms = clocks.wall_ns / MS_NS;
    *due = (struct due){.next_ms = when_next_ms(when, now_ms),
                        .start_ms = now_ms,
                        .lead_ns = clocks.wall_ns - clocks.monotonic_ns};
}

bool due_look(struct due *due, const struct when *when, struct chassis_clocks clocks,
              int64_t *ret_ms)
{
    int64_t now_ms = clocks.wall_ns / MS_NS, lead_ns = clocks.wall_ns - clocks.monotonic_ns;
    bool jumped = llabs(lead_ns - due->lead_ns) > CHASSIS_TIME_JUMP_NS;
    bool begins = !jumped && now_ms >= due->next_ms;
    due->lead_ns = lead_ns;
    if (jumped) {
        bool before_start = now_ms < due->start_ms && due->start_ms - now_ms <= BEFORE_START_MS;
        due->span_is_open = false;
        due->next_ms = first_new_time(due, when, before_start ? due->start_ms : now_ms);
    } else if (begins) {
        *ret_ms = due->next_ms;
        remember(due, due->next_ms, now_ms);
        due->next_ms = first_new_time(due, when, now_ms);
    }
    due->held = due->next_ms > when_next_ms(when, now_ms + CHASSIS_TIME_JUMP_NS / MS_NS);
    return begins;
}
