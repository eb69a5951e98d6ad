#include <stdarg.h>
#include <stdio.h>

#include "base/array.h"
#include "base/bytes.h"
#include "world.h"

void wrong(const char *format, ...)
{
    va_list args;
    if (!w.failed && !w.base.quiet) {
        fprintf(stderr, "%12.6f  ", (double)chassis_sim_now_ns(w.base.sim) / 1e9);
        va_start(args, format);
        vfprintf(stderr, format, args);
        va_end(args);
        fputc('\n', stderr);
    }
    w.failed = true;
}

/* A few records are larger than an entry. Neighbours often share time and term. */
struct chassis_journal_record record_of(uint32_t value, uint64_t index, uint8_t out[PAYLOAD_MAX])
{
    size_t len = 4 + (value * 2654435761U >> 8) % (value % 97 == 0 ? PAYLOAD_MAX - 4 : 100);
    memset(out, (int)(value & 0xff), len);
    chassis_put_le32(out, value);
    return (struct chassis_journal_record){.index = index,
                                           .term = value / 1000,
                                           .time_ns = value / 8,
                                           .type = (uint16_t)(value % 5),
                                           .payload = chassis_view(out, len)};
}

uint32_t value_of(const struct chassis_journal_record *r)
{
    uint8_t bytes[PAYLOAD_MAX];
    uint32_t value = r->payload.len >= 4 ? chassis_get_le32(r->payload.data) : 0;
    struct chassis_journal_record made = record_of(value, r->index, bytes);
    if (!chassis_view_eq(made.payload, r->payload) || made.term != r->term ||
        made.time_ns != r->time_ns || made.type != r->type) {
        wrong("record %" PRIu64 " is none that was appended", r->index);
    }
    return value;
}

struct fact *learn(unsigned node, uint32_t stream, uint64_t index, uint32_t value)
{
    struct truth *t = &w.truth[stream];
    size_t had = t->cap;
    t->facts = array_grow(t->facts, &t->cap, index + 1, sizeof *t->facts);
    memset(t->facts + had, 0, (t->cap - had) * sizeof *t->facts);
    struct fact *f = &t->facts[index];
    if (f->value != 0 && f->value != value) {
        wrong("node %u, stream %u, record %" PRIu64 ": was %u, now %u", node, stream, index,
              f->value, value);
    }
    f->value = value;
    t->last = index > t->last ? index : t->last;
    return f;
}
