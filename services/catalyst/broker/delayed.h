/* The delayed events that a reader has skipped. A binary heap, earliest first.
 *
 * Invariants: at most DELAYED_MAX entries. Threads: one owner.
 */
#ifndef CAT_BROKER_DELAYED_H
#define CAT_BROKER_DELAYED_H

#include <stdbool.h>
#include <stdint.h>

enum { DELAYED_MAX = 65536 };

struct delayed_event {
    int64_t due_ns; /* on the broker's clock */
    uint64_t sequence;
    uint32_t stream;    /* its number */
    bool by_wall_clock; /* the event gives an absolute time */
    bool by_centre;     /* it gives one that the centre's time judges */
};
struct delayed {
    struct delayed_event *heap;
    uint32_t n, cap;
    uint64_t lowest; /* of the sequences, while n is not 0 */
};

void cat_delayed_fini(struct delayed *delayed);
static inline bool cat_delayed_full(const struct delayed *delayed)
{
    return delayed->n == DELAYED_MAX;
}
void cat_delayed_add(struct delayed *delayed, struct delayed_event event); /* must not be full */
/* Keeps the earliest event on top, even if events are added or the clock is set. */
void cat_delayed_pin(struct delayed *delayed);
/* Removes the earliest event. */
void cat_delayed_pop(struct delayed *delayed);
/* The wall clock was set forward by `by_ns`: events with `by_wall_clock` are due earlier. */
void cat_delayed_clock_set(struct delayed *delayed, int64_t by_ns);
/* Events with `by_centre` become due, so that they are judged again. */
void cat_delayed_centre_time_changed(struct delayed *delayed);
/* Removes the events of one stream. */
void cat_delayed_drop_stream(struct delayed *delayed, uint32_t stream);

#endif
