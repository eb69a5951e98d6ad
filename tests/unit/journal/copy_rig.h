/* A slow stream and a fast one in one journal, and the bytes that cleaning has copied. */
#ifndef TESTS_JOURNAL_COPY_RIG_H
#define TESTS_JOURNAL_COPY_RIG_H

#include "tests/unit/journal/rig.h"

#include <chassis/metrics.h>

enum { SLOW = 1, FAST = 2, SLOW_RECORDS = 12 };
static char big[700];

static inline uint64_t copied(void)
{
    return chassis_counter_value(
        chassis_counter("chassis_journal_copied_bytes_total", "", NULL, 0));
}
static inline void put_text(struct rig *r, uint32_t stream, uint64_t index, uint64_t term)
{
    char text[32];
    snprintf(text, sizeof text, "%u/%llu", stream, (unsigned long long)index);
    assert_int_equal(rig_put(r, stream, index, 1, term, chassis_view_str(text)), 0);
}

static inline int is_text(const struct chassis_journal_record *record, void *data)
{
    struct rig_look *l = data;
    char text[32];
    int len = snprintf(text, sizeof text, "%u/%llu", l->stream, (unsigned long long)record->index);
    assert_int_equal(record->index, l->index + l->n);
    assert_int_equal(record->payload.len, len);
    assert_memory_equal(record->payload.data, text, (size_t)len);
    assert_int_equal(record->time_ns, 99);
    assert_int_equal(record->type, 7);
    l->n++;
    return 0;
}
static inline uint64_t read_texts(struct rig *r, uint32_t stream, uint64_t index)
{
    struct rig_look l = {.stream = stream, .index = index};
    rig_enter(r);
    assert_no_error(chassis_journal_read(r->journal, stream, index, SIZE_MAX, is_text, &l, &r->err),
                    &r->err);
    rig_leave(r);
    return l.n;
}

/* A slow stream among a fast one, of which only the newest records are kept. */
static inline void run_fast(struct rig *r, uint64_t from, uint64_t n)
{
    for (uint64_t i = from; i < from + n; i++) {
        assert_int_equal(rig_put(r, FAST, i, 1, 0, chassis_view(big, sizeof big)), 0);
        if (i > 5) {
            rig_trim(r, FAST, i - 5);
        }
    }
    rig_run(r, 50 * CHASSIS_NS_PER_MS);
}
static inline uint64_t make_slow(struct rig *r, unsigned live_percent)
{
    rig_start(r, .segment_bytes = 4096, .live_percent = live_percent, .cache_bytes_per_stream = 1);
    uint64_t fast = 1;
    for (uint64_t i = 1; i <= SLOW_RECORDS; i++, fast += 3) {
        put_text(r, SLOW, i, 1 + i / 4);
        run_fast(r, fast, 3);
    }
    return fast;
}

#endif
