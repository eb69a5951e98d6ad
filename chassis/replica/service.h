/* The replicated-service kit: the main function, and calls that write, read and watch.
 * docs/guide/replicated-service.md builds a service with it. step.h is for work of several steps.
 *
 * Invariants: RPC services are registered with the struct replica as their data.
 * A function below that fails ends the call with the reason.
 * Threads: as marked. For a method on the loop every callback runs on the loop and must not block.
 * It is left out if that call has ended meanwhile.
 * Ownership: commands and options are copied.
 */
#ifndef CHASSIS_REPLICA_SERVICE_H
#define CHASSIS_REPLICA_SERVICE_H

#include <chassis/chassis.h>

#include "replica/step.h"

/* Serve, or do --verify [--repair] or --restore FILE [--restore-id ID]. Returns the exit code.
 * `setup` adds the service's own parts. Its runners start before the replica and stop after it. */
int replica_main(struct replica *replica, int argc, char **argv,
                 void (*setup)(struct chassis *c, struct replica *replica));

/* In `setup`: a file, or a directory of files, that a node gets from a member when it joins.
 * `name` is in the data directory and is borrowed. At most 8; a file has at most 1 MiB. */
void replica_with_shared_file(struct chassis *c, const char *name);

/* Propose a command for a unary call. A request id that was seen before gets the first result,
 * or CHASSIS_INVALID_ARGUMENT if it came with another request.
 * `reply` ends the call and must not block. */
void replica_write(struct chassis_call *call, const struct record_layout *layout,
                   const void *command,
                   void (*reply)(struct chassis_call *call, const void *result));
/* The same, but a request id counts only among the requests of this scope. */
void replica_write_scoped(struct chassis_call *call, const char *scope,
                          const struct record_layout *layout, const void *command,
                          void (*reply)(struct chassis_call *call, const void *result));
/* Run `then` on a worker when this node has all writes acknowledged so far. */
void replica_barrier(struct chassis_call *call, void (*then)(struct chassis_call *call));
/* Run `read` after such a barrier, or at once if `stale`. It replies, or returns an error. */
typedef int (*replica_read_fn)(struct chassis_call *call, struct chassis_txn *txn,
                               struct chassis_error *err);
void replica_read(struct chassis_call *call, bool stale, replica_read_fn read);
/* The same for a `read` of a few records that does not block. It runs on the call's own thread, if
 * tasks can be sent there. */
void replica_read_quick(struct chassis_call *call, bool stale, replica_read_fn read);

struct replica_watch_options {
    const struct replica_history *history;
    struct chassis_view
        filter;              /* for the history's callbacks; equal filters share their messages */
    uint64_t start_revision; /* 0 = from now on */
    uint64_t progress_ms;
    bool begin_with_snapshot;
    /* One of the two: a protobuf message for each event, or for each batch. With the first and no
 * snapshot, a watcher that falls below the floor is ended with CHASSIS_OUT_OF_RANGE. */
    const void *(*event_message)(struct chassis_arena *arena, const void *event);
    const void *(*batch_message)(struct chassis_arena *arena,
                                 const struct replica_feed_batch *batch);
    /* Optional, with the first: whether this watcher gets an event. It then shares no messages. */
    bool (*wants)(struct chassis_call *call, const void *event);
};
/* Serve a server stream from a history. The method must run on the loop.
 * A slow client costs at most the rest of one batch. */
void replica_watch(struct chassis_call *call, const struct replica_watch_options *options);

#endif
