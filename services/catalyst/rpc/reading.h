/* What Subscribe, Read, Consume and server-sent events share: a reader that ends with its call.
 * It is the first member of the call's state.
 *
 * Threads: init in `prepare`, the rest on the loop.
 * Ownership: ending the call frees the state. A callback of the reader does that last.
 */
#ifndef CAT_RPC_READING_H
#define CAT_RPC_READING_H

#include "catalyst/rpc/rpc.h"

struct cat_reading {
    struct chassis_call *call;
    struct cat_start start;
    struct cat_filter *filter; /* NULL = all events */
    struct cat_reader *reader;
    uint64_t end;               /* the first sequence that was not stored when the reader opened */
    struct chassis_buf out;     /* the message being built */
    struct chassis_timer timer; /* for messages without events */
};

/* Sets cat_reading_fini as the call's on_end. */
void cat_reading_init(struct cat_reading *r, struct chassis_call *call);
void cat_reading_fini(struct chassis_call *call, void *data);
/* Opens and wakes the reader, with the start and filter of `r`. False: the call has failed. */
bool cat_reading_open(struct cat_reading *r, struct cat_reader_options options);
/* Append to `out`: a Delivery; `next_sequence` and `epoch` of a SubscribeResponse or ReadResponse. */
void cat_reading_put_event(struct cat_reading *r, const struct cat_log_event *stored);
void cat_reading_put_position(struct cat_reading *r, uint64_t next);
/* Adds a gap to the one that waits to be sent, if any (`*to` 0 = none). */
static inline void cat_gap_merge(uint64_t *from, uint64_t *to, uint64_t new_from, uint64_t new_to)
{
    bool forward = *from < *to && new_from < new_to;
    *from = *to == 0 || (forward && new_from < *from) ? new_from : *from;
    *to = forward && new_to < *to ? *to : new_to;
}
/* Sends `out`. False: there is no room until on_writable. */
static inline bool cat_reading_send(struct cat_reading *r)
{
    return chassis_call_send_bytes(r->call, chassis_buf_view(&r->out)) !=
           CHASSIS_RESOURCE_EXHAUSTED;
}
/* For cat_reader_ops.ended: fails the call. */
void cat_reading_ended(void *data, int status, const struct chassis_error *err);

#endif
