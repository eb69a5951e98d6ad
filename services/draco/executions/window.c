#include "draco/executions/window.h"

#include "base/bytes.h"

enum { ENTRY = DRACO_WINDOW_ENTRY_BYTES, NUMBER_AT = 8 };

uint32_t draco_window_count(struct chassis_view stored, uint64_t now_ms)
{
    uint32_t n = 0;
    for (size_t at = 0; at + ENTRY <= stored.len; at += ENTRY) {
        if (chassis_get_be64(stored.data + at) > now_ms) {
            n += chassis_get_be32(stored.data + at + NUMBER_AT);
        }
    }
    return n;
}

struct chassis_view draco_window_until(struct chassis_view stored, uint64_t end_ms)
{
    size_t len = 0;
    while (len + ENTRY <= stored.len && chassis_get_be64(stored.data + len) <= end_ms) {
        len += ENTRY;
    }
    return chassis_view(stored.data, len);
}

void draco_window_init(struct draco_window *w, struct chassis_view stored, uint32_t period_s,
                       uint64_t now_ms)
{
    w->period_ms = UINT64_C(1000) * period_s;
    w->now_ms = now_ms;
    w->len = 0;
    for (size_t at = 0; at + ENTRY <= stored.len && w->len < sizeof w->data; at += ENTRY) {
        if (chassis_get_be64(stored.data + at) > now_ms) {
            memcpy(w->data + w->len, stored.data + at, ENTRY);
            w->len += ENTRY;
        }
    }
}

static bool is_entry_of(const struct draco_window *w, size_t at, uint64_t end_ms)
{
    return chassis_get_be64(w->data + at) * DRACO_WINDOW_SLICES / w->period_ms ==
           end_ms * DRACO_WINDOW_SLICES / w->period_ms;
}

uint64_t draco_window_add(struct draco_window *w)
{
    uint64_t end_ms = w->now_ms + w->period_ms;
    if (w->len == 0 || (w->len < sizeof w->data && !is_entry_of(w, w->len - ENTRY, end_ms))) {
        memset(w->data + w->len, 0, ENTRY);
        w->len += ENTRY;
    }
    uint8_t *last = w->data + w->len - ENTRY;
    uint64_t before_ms = chassis_get_be64(last);
    chassis_put_be64(last, end_ms);
    chassis_put_be32(last + NUMBER_AT, chassis_get_be32(last + NUMBER_AT) + 1);
    return before_ms;
}

bool draco_window_take_back(struct draco_window *w, uint64_t start_ms)
{
    for (size_t at = 0; at < w->len; at += ENTRY) {
        uint32_t n = chassis_get_be32(w->data + at + NUMBER_AT);
        if (n != 0 && is_entry_of(w, at, start_ms + w->period_ms)) {
            chassis_put_be32(w->data + at + NUMBER_AT, n - 1);
            return true;
        }
    }
    return false;
}
