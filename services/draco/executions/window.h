/* The starts that count against a rate: a sliding window.
 *
 * A start counts for one period. Starts within the same 32nd of a period share an entry, and count
 * as long as the latest of them. So a window is small, and no period has more starts than the rate.
 * An entry is the time at which it stops counting and a number, big-endian. They are in order of time.
 *
 * Threads: any.
 */
#ifndef DRACO_EXECUTIONS_WINDOW_H
#define DRACO_EXECUTIONS_WINDOW_H

#include <chassis/buf.h>

enum { DRACO_WINDOW_SLICES = 32, DRACO_WINDOW_ENTRY_BYTES = 8 + 4 };

struct draco_window {
    uint64_t period_ms, now_ms;
    size_t len;
    uint8_t data[(DRACO_WINDOW_SLICES + 1) * DRACO_WINDOW_ENTRY_BYTES];
};

uint32_t draco_window_count(struct chassis_view stored, uint64_t now_ms);
/* With the entries that still count. */
void draco_window_init(struct draco_window *window, struct chassis_view stored, uint32_t period_s,
                       uint64_t now_ms);
/* A start, now. Returns the time that its entry had before; 0 if the entry is new. */
uint64_t draco_window_add(struct draco_window *window);
/* Takes back the start of that time. False if it does not count anyway. */
bool draco_window_take_back(struct draco_window *window, uint64_t start_ms);
/* Without the entries that count beyond `end_ms`. */
struct chassis_view draco_window_until(struct chassis_view stored, uint64_t end_ms);

#endif
