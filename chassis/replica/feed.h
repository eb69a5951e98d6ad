/* The change feed: it sends the new rows of a history to its watchers.
 *
 * Watchers with the same filter form a watcher group. A batch is built and encoded once for each group.
 * A watcher that cannot take a batch catches up from the store later, so it costs no memory.
 * A watcher that falls below the floor must resynchronise.
 *
 *                 refused, or behind                       reached the newest revision
 *      in a group ------------------> catching up ------------------------------> in a group
 *                                          | fell below the floor: resync, then on from now
 *
 * Invariants: a watcher gets every matching row from its start on, in order, each once; all rows of
 * one revision come in one batch; nothing is sent after replica_feed_remove or `ended`.
 * Threads: everything on the feed's executor but replica_feed_notify and replica_feed_watched.
 * Ownership: watchers are caller's memory, from replica_feed_add until replica_feed_remove or `ended`.
 */
#ifndef CHASSIS_REPLICA_FEED_H
#define CHASSIS_REPLICA_FEED_H

#include <chassis/executor.h>
#include <chassis/log.h>

#include "base/list.h"
#include "replica/schema.h"

enum replica_feed_kind {
    REPLICA_FEED_NORMAL,
    REPLICA_FEED_PROGRESS, /* nothing new up to `revision` */
    REPLICA_FEED_SNAPSHOT, /* the initial state, for watchers that ask for it */
    REPLICA_FEED_RESYNC,   /* a snapshot that replaces the state of a lagging watcher */
};

/* A batch for watchers. Valid only during the callback. */
struct replica_feed_batch {
    enum replica_feed_kind kind;
    const void **events; /* the service's own structs, in order */
    size_t n, cap;
    size_t bytes;      /* approximate encoded size */
    uint64_t first;    /* revision of the first event */
    uint64_t revision; /* everything up to this one is delivered with this batch */
    uint64_t floor;    /* nothing at or below this revision can be watched from */
    struct chassis_txn *txn;
    struct chassis_arena arena;
    struct chassis_buf encoded; /* filled once, shared by all that get the batch */
};

struct replica_watcher;
struct replica_watcher_ops {
    /* 0, CHASSIS_RESOURCE_EXHAUSTED (nothing was taken: replica_feed_writable will be called),
     * CHASSIS_BUSY (nothing was taken, as memory is short: the feed tries again by itself) or
     * CHASSIS_CANCELLED (replica_feed_remove will be called). */
    int (*send)(struct replica_watcher *watcher, struct replica_feed_batch *batch);
    /* The feed has removed the watcher: the store is damaged, or the leader is long absent. */
    void (*ended)(struct replica_watcher *watcher, const struct chassis_error *err);
};
struct replica_feed_group;
struct replica_watcher {
    const struct replica_watcher_ops *ops;
    uint64_t next;        /* revision it waits for; in: where to start, 0 = after the newest */
    uint64_t progress_ns; /* 0 = none */
    bool begin;           /* in: begin with a snapshot; next must be 0 then */
    bool no_resync;       /* in: below the floor it ends with CHASSIS_OUT_OF_RANGE */
                          /* Private to the feed. */
    struct chassis_list link;
    struct replica_feed_group *group;
    uint64_t sent_ns;
    bool live, blocked, resync;
    bool deferred; /* its last send met CHASSIS_BUSY */
};

struct replica_feed_group {
    struct chassis_list link, watchers;
    struct chassis_buf filter; /* the service's; equal bytes mean the same group */
    uint64_t cache;            /* the service's */
    unsigned members;
    struct replica_feed_batch batch;
    uint64_t row;      /* the last one for which it was selected */
    uint64_t revision; /* of the last row that it was given in this pass; 0 = none */
    struct replica_feed_group *next_selected, *next_given;
};

struct replica;
struct replica_feed {
    struct replica *replica;
    const struct replica_history *history;
    struct chassis_executor *executor;
    struct chassis_logger *log;
    struct chassis_task task;
    struct chassis_timer timer;
    bool notified; /* atomic: the task is queued */
    bool closed;
    uint64_t leaderless_ns; /* since when this node knows no leader; 0 = it knows one */
    uint64_t seen;          /* groups have everything up to this revision */
    struct chassis_list groups, lagging;
    struct replica_feed_group **sorted; /* the groups again: feed_groups.h */
    size_t n_groups, cap_groups;
    uint64_t row;                        /* counts the rows of live delivery */
    struct replica_feed_group *selected; /* for that row */
    unsigned watchers;                   /* written on the executor, read by notify: atomic */
};

/* Set up the change feed of one history. replica_start calls it. */
void replica_feed_init(struct replica_feed *feed, struct replica *replica,
                       const struct replica_history *history);
/* Whether there is a watcher. From any thread. */
bool replica_feed_watched(const struct replica_feed *feed);
/* The store may have changed. From any thread. */
void replica_feed_notify(struct replica_feed *feed);
/* The first delivery happens in a later loop iteration. CHASSIS_OUT_OF_RANGE when the start is not kept.
 * CHASSIS_UNAVAILABLE when the node has had no leader for long. */
int replica_feed_add(struct replica_feed *feed, struct replica_watcher *watcher,
                     struct chassis_view filter, struct chassis_error *err);
void replica_feed_remove(struct replica_feed *feed, struct replica_watcher *watcher);
/* A refused watcher can take more. */
void replica_feed_writable(struct replica_feed *feed, struct replica_watcher *watcher);
/* End every watcher and take no more (the service stops). */
void replica_feed_close(struct replica_feed *feed);
/* For a history's `subjects`: the row concerns the groups whose prefix begins `subject`. */
void replica_feed_subject(struct replica_feed *feed, struct chassis_view subject);
void replica_feed_batch_add(struct replica_feed_batch *batch, const void *event, uint64_t revision,
                            size_t bytes);

#endif
