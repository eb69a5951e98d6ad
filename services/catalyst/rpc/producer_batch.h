/* A producer batch: events that were received and are not yet published.
 * Produce, Publish and HTTP all use it.
 *
 *     executor of the call    new, add …, submit
 *     loop                    cat_publish
 *     executor of the call    `done`: result …, free
 *
 * Invariants:
 *  - `done` runs once, after submit has returned.
 *  - Items keep their order. A bad event stays in the batch as a refusal.
 *  - Batches of one ordered queue are published in order, also when the broker is busy.
 * Threads: as above, one at a time. Ownership: events are copied.
 */
#ifndef CAT_RPC_PRODUCER_BATCH_H
#define CAT_RPC_PRODUCER_BATCH_H

#include <stdatomic.h>

#include <chassis/arena.h>

#include "catalyst/rpc/rpc.h"

enum {
    CAT_BATCH_EVENTS_MAX = 10000, /* of one request */
    CAT_PRODUCER_BATCH_MEMORY_MAX = 256 << 20,

    CAT_ORDERED_QUEUE_RETRY_MS = 2, /* until a queue tries again */
};

struct cat_producer_batch;

/* Keeps one caller's batches in order while the broker is busy. Starts zeroed. Owner: the loop. It
 * must outlive its pending batches. */
struct cat_ordered_queue {
    struct cat_publish_order order;
    struct cat_producer_batch *head; /* waiting, by number */
    bool stalled;                    /* a batch got CHASSIS_BUSY and is not requeued yet */
    bool lost;                       /* a batch was lost, so no later one may be stored */
    uint64_t next;                   /* number of the next submit; the call's */
    struct chassis_timer timer;
};

struct cat_producer_batch_options {
    const struct cat_service *service;
    struct chassis_call *call; /* whose rights count; NULL = none are checked */
    struct chassis_executor *loop;
    struct chassis_executor *executor; /* where `done` runs; NULL = the loop */
    void (*done)(struct cat_producer_batch *batch);
    void *data;
    struct cat_ordered_queue *queue; /* NULL: CHASSIS_BUSY is not retried */
    atomic_size_t *memory;           /* of all batches together, bytes; NULL = not counted */
};

struct cat_producer_batch_item {
    int32_t event; /* index in publish.events; -1 = refused before publishing */
    int code;
    struct chassis_view id, text;
};

struct cat_producer_batch {
    struct cat_producer_batch_options options;
    struct cat_publish publish; /* its `stream` may be set before submit; borrowed until done */
    struct cat_producer_batch_item *items;
    uint32_t n_items, room;     /* items it can hold, at least 1; grows */
    struct chassis_view *texts; /* why events were refused, in the arena; NULL = none was */
    struct cat_stream_names **unavailable; /* for each event, in the arena; either may be NULL */
    struct cat_publish_order order;        /* without a queue */
    struct chassis_arena arena;
    size_t counted; /* in *memory */
    enum {
        CAT_BATCH_ANSWERED,
        /* The leader changed. The batch has no results, and its call must fail with `publish.err`. */
        CAT_BATCH_LOST,
        CAT_BATCH_NOT_RUN, /* likewise, and nothing was published */
    } fate;
    bool checked;  /* the access rules were on at the submit */
    bool finished; /* the results are there */
    bool alone;    /* small, and the caller's only pending batch: skips the thread hand-off */
    struct cat_producer_batch *next; /* the owner's; the queue's on the loop */
    uint64_t request;                /* for the owner's use, like `bytes` */
    size_t bytes;
    uint64_t number; /* in the queue */
    struct cat_producer_batch *waiting;
    struct chassis_task task;
};

struct cat_producer_batch *cat_producer_batch_new(const struct cat_producer_batch_options *options,
                                                  uint32_t room);
/* Empties the batch for reuse and keeps its memory. The batch must not be pending. */
void cat_producer_batch_reset(struct cat_producer_batch *batch);
void cat_producer_batch_free(struct cat_producer_batch *batch);

/* One event's bytes. */
void cat_producer_batch_add(struct cat_producer_batch *batch, struct chassis_view event);
/* Adds a refused item for input that is no event. `id` may be empty. Arguments are copied. */
void cat_producer_batch_refuse(struct cat_producer_batch *batch, struct chassis_view id,
                               const struct chassis_error *err);
/* All events of an encoded CloudEventBatch into a new batch. CHASSIS_INVALID_ARGUMENT: none or too
 * many; CHASSIS_MALFORMED; CHASSIS_BUSY without a queue: CAT_PRODUCER_BATCH_MEMORY_MAX is in use. */
int cat_producer_batch_of(const struct cat_producer_batch_options *options,
                          struct chassis_view encoded, struct cat_producer_batch **ret_batch,
                          struct chassis_error *err);

void cat_producer_batch_submit(struct cat_producer_batch *batch);
/* Ends the call of a batch that was not answered. */
void cat_producer_batch_fail(const struct cat_producer_batch *batch, struct chassis_call *call);

struct cat_producer_batch_result {
    int code; /* 0 = stored */
    struct chassis_view id, text;
    bool duplicate;
    uint64_t sequence;
    const struct cat_stream_names
        *streams; /* that still lack the event; NULL = all of its streams */
};
void cat_producer_batch_result(const struct cat_producer_batch *batch, uint32_t item,
                               struct cat_producer_batch_result *ret_result);

#endif
