/* The latest records of some kind, within a number of bytes. It takes memory only as it fills.
 *
 * Invariants: records are numbered from 1, without gaps. The oldest ones make room for a new one.
 * Threads: one owner, or a lock of the owner's.
 */
#ifndef CHASSIS_TRACE_RING_H
#define CHASSIS_TRACE_RING_H

#include <chassis/buf.h>

struct trace_record {
    struct trace_record *newer, *older;
    uint64_t number;
    size_t len;
    _Alignas(uint64_t) uint8_t bytes[];
};

struct trace_ring { /* zeroed = empty, and takes nothing */
    struct trace_record *oldest, *newest;
    uint64_t last; /* the number of the latest record that was added */
    size_t n, bytes;
    size_t n_max, bytes_max; /* `n_max` 0 = any number */
};

/* A record of `head` and `rest`, for trace_ring_add. */
struct trace_record *trace_record_new(struct chassis_view head, struct chassis_view rest);
/* Takes the record. */
void trace_ring_add(struct trace_ring *ring, struct trace_record *record);
/* Frees the oldest records until the limits hold. */
void trace_ring_trim(struct trace_ring *ring);
/* The oldest record with a number above `number`, or NULL. */
const struct trace_record *trace_ring_after(const struct trace_ring *ring, uint64_t number);

#endif
