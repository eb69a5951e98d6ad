/* The events that a member has fetched and not finished: their order, their retries, and the
 * offsets that may be committed. Pure: the caller passes the time in.
 *
 *   add ─▶ BLOCKED ─▶ READY ─take─▶ RUNNING ─finish─▶ gone
 *    │                  ▲              │ it has failed
 *    ▼                  └───advance─ DELAYED ─advance─▶ BURYING ─buried─▶ gone
 *  FOREIGN                             ▲──────────────────┘ the dead letter was refused
 *
 * Invariants: the position of a partition never passes an item that is in the window. With
 * `ordered`, an item is BLOCKED while an earlier one of its key is in the window.
 * Threads: one at a time. Ownership: the window frees its items, unless the caller takes `spent`.
 */
#ifndef CHASSIS_BROKER_KAFKA_WINDOW_H
#define CHASSIS_BROKER_KAFKA_WINDOW_H

#include "base/list.h"
#include "broker/kafka/record.h"

enum { KAFKA_BACKOFFS_MAX = 16, KAFKA_BURY_AGAIN_MS = 2000 };

/* The items that wait for the handler of one subscription, and its rules for retries. */
struct kafka_queue {
    struct chassis_list ready;
    unsigned n_ready;
    unsigned deliveries; /* 0: a failed event is dropped; UINT_MAX: it is retried for ever */
    bool reject_invalid;
    uint32_t backoff_ms[KAFKA_BACKOFFS_MAX];
    size_t n_backoff_ms;
};

enum kafka_item_state {
    KAFKA_BLOCKED,
    KAFKA_READY,
    KAFKA_RUNNING,
    KAFKA_DELAYED,
    KAFKA_BURYING, /* its dead letter is in flight */
    KAFKA_FOREIGN, /* only another member has a handler for it */
};

struct kafka_item {
    struct chassis_list link;   /* in its partition, in the order of offsets */
    struct chassis_list queued; /* among the ready or the delayed */
    enum kafka_item_state state;
    struct kafka_queue *queue;
    struct kafka_item *successor; /* the next one of its key, or among the spent */
    int32_t partition;
    int64_t offset;
    struct chassis_view key;
    uint64_t key_hash, due_ns;
    bool abandoned;      /* it was RUNNING or BURYING when its partition was revoked */
    char *reason;        /* why it becomes a dead letter; NULL = it does not */
    bool too_large;      /* for a dead letter with its data */
    uint64_t dead_ns;    /* since when it has a reason */
    const char *refusal; /* of its dead letter, or NULL; for the caller */
    void *owner;         /* for the caller */
    struct chassis_event event;
    struct chassis_arena arena;
};

struct kafka_partition {
    struct chassis_list items;
    unsigned n_items, n_foreign; /* without abandoned ones */
    int64_t next;                /* the offset behind all that was fetched */
};

struct kafka_window {
    bool ordered;
    bool draining; /* no handler starts, and no dead letter */
    struct kafka_partition **partitions;
    size_t n_partitions;
    struct chassis_list delayed;            /* the first one is due first */
    unsigned n_items, n_running, n_burying; /* without abandoned ones */
    /* Those that are gone. The thread that makes items frees them, which spares malloc's locks. */
    struct kafka_item *spent;
};

/* Copies the record. If it is an invalid CloudEvent, `why` says so. */
struct kafka_item *kafka_item_new(const struct kafka_record *record, struct chassis_error *why);
void kafka_item_free(struct kafka_item *item);
/* Frees up to `n` items of a chain of spent ones. Returns the rest. */
struct kafka_item *kafka_items_free(struct kafka_item *first, size_t n);

/* Takes the rules from the options, with Catalyst's defaults. */
void kafka_queue_init(struct kafka_queue *q, const struct chassis_subscribe_options *options);

void kafka_window_init(struct kafka_window *w, bool ordered);
/* The window must be empty. */
void kafka_window_fini(struct kafka_window *w);

/* Begins a partition at `offset`. */
void kafka_window_assign(struct kafka_window *w, int32_t partition, int64_t offset);
/* Drops the items of all partitions, and ends the draining. Those that have begun are abandoned. */
void kafka_window_revoke(struct kafka_window *w);
/* The offset that may be committed. */
int64_t kafka_window_position(const struct kafka_window *w, int32_t partition);

/* Takes the next item of its partition. With a NULL `queue` it is FOREIGN. */
void kafka_window_add(struct kafka_window *w, struct kafka_item *item, struct kafka_queue *queue);
/* The same for an item that no member asks for. */
void kafka_window_skip(struct kafka_window *w, struct kafka_item *item);
/* Makes the items of a queue FOREIGN. None of them may be RUNNING. */
void kafka_window_remove_queue(struct kafka_window *w, struct kafka_queue *queue);
/* The first FOREIGN item of any partition, or NULL. */
const struct kafka_item *kafka_window_find_foreign(const struct kafka_window *w);

/* The next item for a handler, or NULL. */
struct kafka_item *kafka_window_take(struct kafka_window *w, struct kafka_queue *queue);
/* Notes the result of the handler. `text` explains a failure. */
void kafka_window_finish(struct kafka_window *w, struct kafka_item *item, int result,
                         const char *text, uint64_t now_ns);
/* Readies the items whose pause is over. Returns one whose dead letter is to be sent, or NULL. */
struct kafka_item *kafka_window_advance(struct kafka_window *w, uint64_t now_ns);
/* Notes whether Kafka has stored the dead letter. */
void kafka_window_buried(struct kafka_window *w, struct kafka_item *item, bool stored,
                         uint64_t now_ns);
/* The partition's first item that has waited for its dead letter since `before_ns`, or NULL. */
const struct kafka_item *kafka_window_find_unburied(const struct kafka_window *w, int32_t partition,
                                                    uint64_t before_ns);
/* When `advance` has work next; UINT64_MAX = never. */
uint64_t kafka_window_due_ns(const struct kafka_window *w);

#endif
