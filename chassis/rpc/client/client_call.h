/* A unary call from inside the module: its course (client_call.c), its attempts on the wire
 * (client_lane.c), its retries (client_retry.c), and its forms (client_callback.c, client_sync.c).
 *
 * Attempts run in two lanes. The main lane makes the first attempt and the retries, one after the
 * other. The hedge lane makes at most one attempt, beside one of those. The first lane with a final
 * answer decides the call, and the other is cancelled. If the call is ended here and its lanes are
 * stuck in their connections, an empty lane decides it.
 *
 * Invariants: the callback does not wait for a cancelled lane, and that lane no longer uses the arena.
 * Threads: the first attempt may begin on the caller's thread. If that attempt succeeds on a line, the
 * line's reader ends the call. All else runs on the queue.
 */
#ifndef CHASSIS_RPC_CLIENT_CALL_H
#define CHASSIS_RPC_CLIENT_CALL_H

#include "base/dead_stack.h"
#include "os/fibers.h"
#include "rpc/client/outgoing.h"
#include "rpc/client/window.h"

enum { RPC_BATCH_MAX = 32 };

/* The lines that a thread has borrowed, and the attempts on them. */
struct rpc_reader {
    struct rpc_line_set lines;
    struct chassis_list lanes;
    struct os_wakeups wakeups; /* the callers whose calls it has ended */
};

/* What a lane's timer means when it is due before the deadline. */
enum lane_alarm { ALARM_NONE, ALARM_SILENT, ALARM_HEDGE };

struct rpc_lane {
    struct rpc_client_op op;
    struct rpc_unary *u;
    void (*on_over)(struct rpc_lane *lane); /* its attempt is sent and answered */
    struct rpc_attempt attempt;
    struct rpc_tag send_tag, tag; /* of the attempt's send and its receive */
    atomic_uint parts;            /* of these, under way */
    enum lane_alarm alarm;
    size_t stuck_bytes; /* its part of its endpoint's */
    bool given_up;      /* for silence; the retry is paid for */
    struct rpc_received received;
    struct rpc_reader *reader; /* while it is on a line, and while that thread ends the call */
    struct chassis_list of_reader;
};

enum rpc_repeatable {
    RPC_ONLY_UNSENT,
    RPC_IDEMPOTENT,
    RPC_NO_SIDE_EFFECTS, /* may also be hedged */
};

/* Blocking calls that one thread waits for. It is woken once, by the last. */
struct rpc_wait_group {
    atomic_size_t pending;
    bool is_fanout;
    struct os_parker parker;
    struct rpc_reader reader;
    struct os_fiber *fiber; /* that waits, in place of a thread with the two above; NULL = none */
};

struct rpc_unary {
    struct chassis_outgoing out;
    struct rpc_lane main, *hedge;
    struct rpc_headers hedge_headers;
    const struct rpc_lane *decided; /* the lane with the reply; NULL = none yet */
    atomic_uint refs;               /* the callback, and each cancelled lane */
    struct chassis_task task;       /* the callback, or the link of an unsent call */
    struct rpc_wait_group *waiter;  /* of the blocking form */
    struct rpc_window *window;      /* of its fan-out; NULL = none */
    const struct chassis_message_type *response_type; /* NULL: raw bytes */
    struct rpc_payload *request;
    enum rpc_repeatable repeatable;
    unsigned attempts, refusals, never_run;
    unsigned excused;     /* attempts that do not count against the most that are allowed */
    uint64_t attempt_ns;  /* when the latest one began */
    unsigned lost;        /* connections, after the request was sent */
    bool retry_forbidden; /* by the server of either lane, or because of `lost` */
    bool failed;          /* with `error`, before an attempt could be started */
    bool throttled;       /* that was the reason */
    bool is_returned;     /* it waits in its window, after a refusal */
    bool has_company;     /* its first attempt has left with those of other callers */
    chassis_reply_cb done;
    void *data;
    struct chassis_arena arena;
    const struct rpc_endpoint *avoid; /* only compared */
    struct chassis_error error;
    _Alignas(max_align_t) uint8_t first[]; /* of the arena */
};

struct rpc_request {
    const struct chassis_method *method; /* NULL: by `path` alone */
    const char *path;
    const void *message; /* or, if NULL, `encoded` */
    struct chassis_view encoded;
    struct rpc_wait_group *waiter; /* of the blocking form, whose `done` gets no decoded message */
    struct dead_stack dead;        /* where no part of the request may point */
};
/* chassis_stream_send, for another public function. */
int rpc_stream_send(struct chassis_client_stream *stream, const void *message,
                    struct dead_stack dead);
/* Whether the message can be encoded. `err` is not NULL. */
int rpc_request_check(const void *message, struct dead_stack dead, const char *path,
                      struct chassis_error *err);
/* Refuses headers that point into `dead`. `options` may be NULL. */
int rpc_request_check_headers(const struct chassis_call_options *options, struct dead_stack dead,
                              struct chassis_error *err);
/* The result is valid only for the blocking form, until rpc_unary_collect. That form is not sent yet. */
struct rpc_unary *rpc_unary_start(struct chassis_client *client, const struct rpc_request *request,
                                  const struct chassis_call_options *options, chassis_reply_cb done,
                                  void *data);
/* Attempts on the lines of one reader that are about to be written together. */
struct rpc_batch {
    struct rpc_reader *reader;
    struct rpc_lane *lanes[RPC_BATCH_MAX]; /* the latest of them */
    size_t n;
};
/* Chooses the endpoint of the main lane, and a line if `batch` is given and there is one.
 * False: the call waits or fails instead, and may be over. */
bool rpc_unary_open_attempt(struct rpc_unary *u, const struct rpc_batch *batch);
/* After the wait: runs `done` on this thread, and frees the call. */
void rpc_unary_collect(struct rpc_unary *u);

void rpc_lane_init(struct rpc_lane *lane, struct rpc_unary *u, void (*on_over)(struct rpc_lane *));
/* Gives the lane the endpoint of its client's latest call in the batch, if they can share a line.
 * False: the balancer must choose. Under the client's lock. */
bool rpc_lane_follow_batch(struct rpc_lane *own, const struct rpc_batch *batch, uint64_t now_ns);
/* Counts the memory of an attempt that its caller leaves in a full connection, or ends that count. */
void rpc_lane_count_stuck(struct rpc_lane *lane, bool is_stuck);
/* Replaces the chosen endpoint if too much is stuck there. Fails, and leaves the lane without one, if
 * no other has room. Under the client's lock. */
int rpc_lane_find_room(struct rpc_lane *lane, struct chassis_error *err);
/* Makes the call of an attempt that has its endpoint: on a line of `reader` (may be NULL) if it can.
 * The rest is as for rpc_client_op_call. */
void rpc_lane_open(struct rpc_lane *lane, struct rpc_reader *reader, uint64_t due_ns,
                   bool has_other);
bool rpc_lane_is_on_line(const struct rpc_lane *lane);
/* Sends an opened attempt, and asks for its answer. The call may be over when it returns. */
void rpc_lane_send(struct rpc_lane *lane);
/* The same for one on a line. It leaves when the reader flushes. */
void rpc_lane_send_on_line(struct rpc_lane *lane, struct rpc_reader *reader);
void rpc_reader_init(struct rpc_reader *reader);

/* Starts the timer of the next attempt. False: there is to be none. */
bool rpc_lane_schedule_retry(struct rpc_lane *lane, const struct rpc_result *result);
/* Leaves a call that has never run to the window of its fan-out, which sends it again.
 * False: it has no window, or no time. */
bool rpc_unary_return_to_window(struct rpc_unary *u, uint64_t delay_ms);
/* Forbids further attempts once the call has lost two connections. */
void rpc_lane_count_lost_connection(struct rpc_lane *lane, const struct rpc_result *result);

#endif
