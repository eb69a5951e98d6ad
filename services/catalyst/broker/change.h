/* A durable change of one stream. Operations are made of these steps, here or in a handler.
 *
 *     begin ─▶ commit rows ─▶ they are durable: `apply` changes the memory ─▶ `done`
 *        └───▶ abort ─▶ `done`
 *
 * Invariants: a stream has one change at a time. `done` runs once: early, with an error, if full disks
 * hold the rows up. So `apply` may not use `data`.
 * Threads: the loop. Ownership: a change frees itself at its end.
 */
#ifndef CAT_BROKER_CHANGE_H
#define CAT_BROKER_CHANGE_H

#include "catalyst/broker/codec.h"
#include "catalyst/broker/internal.h"

struct cat_stream_change {
    struct stream *stream;
    struct config *config; /* for `apply`; freed with the change */
    uint64_t sequence;     /* for `apply` */
    void *data;            /* of `done` */
    cat_done_cb done;      /* private from here on */
    cat_count_cb counted;  /* in place of `done` */
    uint64_t count;
    void (*apply)(struct cat_stream_change *change);
    struct cat_commit commit;
    struct chassis_list link;
    struct cat_broker *broker;
};

/* NULL if the stream is missing or being changed: `done` has run with the error. */
struct cat_stream_change *cat_stream_change_begin(struct cat_broker *broker,
                                                  struct chassis_view name, cat_done_cb done,
                                                  void *data);
/* Aborts the change if the catalog refuses the rows. */
void cat_stream_change_commit(struct cat_stream_change *change, const struct cat_change *rows,
                              size_t n, void (*apply)(struct cat_stream_change *change));
void cat_stream_change_abort(struct cat_stream_change *change, int status,
                             const struct chassis_error *err);

#endif
