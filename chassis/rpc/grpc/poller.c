/* gRPC's completion queue. */
#include <grpc/support/time.h>
#include <stdlib.h>

#include "base/assert.h"
#include "os/os.h"
#include "rpc/grpc/internal.h"

struct rpc_poller *rpc_grpc_poller_new(void)
{
    rpc_grpc_ref();
    struct rpc_poller *poller = chassis_base_zalloc(sizeof *poller);
    poller->cq = grpc_completion_queue_create_for_next(NULL);
    poller->lame = grpc_lame_client_channel_create("wake-up", GRPC_STATUS_UNAVAILABLE, "wake-up");
    poller->idle = grpc_channel_create_call(poller->lame, NULL, 0, poller->cq,
                                            grpc_slice_from_static_string("/wake-up"), NULL,
                                            gpr_inf_future(GPR_CLOCK_MONOTONIC), NULL);
    return poller;
}

void rpc_grpc_poller_shutdown(struct rpc_poller *poller)
{
    grpc_call_unref(poller->idle);
    grpc_channel_destroy(poller->lame);
    grpc_completion_queue_shutdown(poller->cq);
}

void rpc_grpc_poller_free(struct rpc_poller *poller)
{
    grpc_completion_queue_destroy(poller->cq);
    free(poller);
    rpc_grpc_unref();
}

static gpr_timespec deadline_of(uint64_t monotonic_ns)
{
    if (monotonic_ns == UINT64_MAX) {
        return gpr_inf_future(GPR_CLOCK_MONOTONIC);
    }
    if (monotonic_ns == 0) { /* the core rounds any other time up to a millisecond */
        return gpr_inf_past(GPR_CLOCK_MONOTONIC);
    }
    uint64_t now = chassis_os_monotonic_ns();
    int64_t left = monotonic_ns > now ? (int64_t)(monotonic_ns - now) : 0;
    return gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), gpr_time_from_nanos(left, GPR_TIMESPAN));
}

static void run_tag(grpc_event event)
{
    struct rpc_tag *tag = event.tag;
    rpc_tag_fn run = rpc_tag_get(tag);
    bool ok = event.success != 0 && !tag->failed;
    tag->failed = false;
    run(tag, ok);
}

bool rpc_grpc_poll(struct rpc_poller *poller, uint64_t until_ns)
{
    grpc_event event = grpc_completion_queue_next(poller->cq, deadline_of(until_ns), NULL);
    if (event.type == GRPC_OP_COMPLETE) {
        run_tag(event);
    }
    return event.type != GRPC_QUEUE_SHUTDOWN;
}

static void start(grpc_call *call, const grpc_op *ops, size_t n, struct rpc_tag *tag)
{
    grpc_call_error rc = grpc_call_start_batch(call, ops, n, tag, NULL);
    if (rc != GRPC_CALL_OK) {
        CHASSIS_PANIC("gRPC refused a batch: %s", grpc_call_error_to_string(rc));
    }
}

void rpc_grpc_post(struct rpc_poller *poller, struct rpc_tag *tag)
{
    start(poller->idle, NULL, 0, tag);
}

/* A batch often completes while it is started. gRPC can keep the first such completion of a thread in
 * a cache, and taking it from there saves waking the queue's thread. */
bool rpc_grpc_start_batch(struct rpc_poller *poller, grpc_call *call, const grpc_op *ops, size_t n,
                          struct rpc_tag *tag, bool *ret_ok)
{
    if (ret_ok == NULL) {
        start(call, ops, n, tag);
        return false;
    }
    grpc_completion_queue *cq = poller->cq;
    void *cached = NULL;
    int success = 0;
    grpc_completion_queue_thread_local_cache_init(cq);
    start(call, ops, n, tag);
    if (!grpc_completion_queue_thread_local_cache_flush(cq, &cached, &success)) {
        return false;
    }
    if (cached == tag) {
        *ret_ok = success != 0;
        return true;
    }
    struct rpc_tag *other = cached; /* it belongs on the queue's thread */
    rpc_tag_fn run = rpc_tag_get(other);
    other->failed = success == 0;
    rpc_tag_set(other, run);
    rpc_grpc_post(poller, other);
    return false;
}
