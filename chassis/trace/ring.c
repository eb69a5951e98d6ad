#include "trace/ring.h"

#include <stdlib.h>

#include "base/assert.h"

static size_t size_of(const struct trace_record *record)
{
    enum { MALLOC_OVERHEAD = 16 };
    return sizeof *record + record->len + MALLOC_OVERHEAD;
}

struct trace_record *trace_record_new(struct chassis_view head, struct chassis_view rest)
{
    struct trace_record *record = chassis_base_alloc(sizeof *record + head.len + rest.len);
    record->len = head.len + rest.len;
    memcpy(record->bytes, head.data, head.len);
    memcpy(record->bytes + head.len, rest.data, rest.len);
    return record;
}

void trace_ring_trim(struct trace_ring *ring)
{
    while (ring->oldest != NULL &&
           (ring->bytes > ring->bytes_max || (ring->n_max != 0 && ring->n > ring->n_max))) {
        struct trace_record *gone = ring->oldest;
        ring->oldest = gone->newer;
        *(ring->oldest != NULL ? &ring->oldest->older : &ring->newest) = NULL;
        ring->n--;
        ring->bytes -= size_of(gone);
        free(gone);
    }
}

void trace_ring_add(struct trace_ring *ring, struct trace_record *record)
{
    record->number = ++ring->last;
    record->newer = NULL;
    record->older = ring->newest;
    *(ring->newest != NULL ? &ring->newest->newer : &ring->oldest) = record;
    ring->newest = record;
    ring->n++;
    ring->bytes += size_of(record);
    trace_ring_trim(ring);
}

const struct trace_record *trace_ring_after(const struct trace_ring *ring, uint64_t number)
{
    const struct trace_record *found = NULL;
    for (const struct trace_record *r = ring->newest; r != NULL && r->number > number;
         r = r->older) {
        found = r;
    }
    return found;
}
