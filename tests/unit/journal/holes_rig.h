/* A journal that keeps holes. Every record's content follows from its stream and index. */
#ifndef TESTS_JOURNAL_HOLES_RIG_H
#define TESTS_JOURNAL_HOLES_RIG_H

#include "tests/unit/journal/rig.h"

#include "journal/holes.h"

enum { TRUE_BYTES = 40, TRUE_BATCH = 32 };

static inline struct chassis_journal_record true_record(uint32_t stream, uint64_t index,
                                                        char text[TRUE_BYTES])
{
    snprintf(text, TRUE_BYTES, "<%u/%llu>", stream, (unsigned long long)index);
    return (struct chassis_journal_record){.index = index,
                                           .term = index / 50,
                                           .time_ns = (int64_t)index * 10,
                                           .type = (uint16_t)(index % 3),
                                           .payload = chassis_view_str(text)};
}
static inline void true_records(uint32_t stream, uint64_t from, size_t n,
                                struct chassis_journal_record *out)
{
    static char texts[TRUE_BATCH][TRUE_BYTES];
    assert_true(n <= TRUE_BATCH);
    for (size_t i = 0; i < n; i++) {
        out[i] = true_record(stream, from + i, texts[i]);
    }
}
static inline void true_append(struct rig *r, uint32_t stream, uint64_t from, size_t n)
{
    struct chassis_journal_record records[TRUE_BATCH];
    true_records(stream, from, n, records);
    struct rig_append a = {
        .base = {.stream = stream, .records = records, .n_records = n, .done = rig_on_done}};
    rig_enter(r);
    assert_no_error(chassis_journal_append(r->journal, &a.base, &r->err), &r->err);
    rig_leave(r);
    assert_true(rig_wait(r, &a.done, 10));
}
/* The copies are not written yet when this returns. */
static inline void true_fill(struct rig *r, uint32_t stream, uint64_t from, size_t n)
{
    struct chassis_journal_record records[TRUE_BATCH];
    true_records(stream, from, n, records);
    rig_enter(r);
    assert_no_error(chassis_journal_fill(r->journal, stream, records, n, &r->err), &r->err);
    rig_leave(r);
}
static inline int is_true(const struct chassis_journal_record *record, void *data)
{
    struct rig_look *l = data;
    char text[TRUE_BYTES];
    struct chassis_journal_record want = true_record(l->stream, l->index + l->n++, text);
    assert_int_equal(record->index, want.index);
    assert_true(chassis_view_eq(record->payload, want.payload));
    assert_true(record->term == want.term && record->time_ns == want.time_ns &&
                record->type == want.type);
    return 0;
}
/* How many true records a read from `index` gives, or its error. */
static inline int64_t true_read(struct rig *r, uint32_t stream, uint64_t index)
{
    struct rig_look l = {.stream = stream, .index = index};
    rig_enter(r);
    int rc = chassis_journal_read(r->journal, stream, index, SIZE_MAX, is_true, &l, &r->err);
    rig_leave(r);
    return rc < 0 ? rc : (int64_t)l.n;
}
static inline void rig_bound(struct rig *r, uint32_t stream, uint64_t first, uint64_t last)
{
    rig_enter(r);
    chassis_journal_bound(r->journal, stream, first, last);
    rig_leave(r);
}
static inline uint64_t rig_missing(struct rig *r)
{
    rig_enter(r);
    uint64_t n = chassis_journal_missing(r->journal);
    rig_leave(r);
    return n;
}
static inline bool rig_is_missing(struct rig *r, uint32_t stream, uint64_t index)
{
    struct chassis_journal_range range = {stream, index, index};
    rig_enter(r);
    bool missing = chassis_journal_first_missing(r->journal, range, &range);
    rig_leave(r);
    return missing;
}
static inline void rig_settle(struct rig *r)
{
    rig_run(r, 50 * CHASSIS_NS_PER_MS);
}

#endif
