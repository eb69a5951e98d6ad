/* The chassis' other thread-local variables need no care here. Each belongs to the thread itself, is set
 * only while no call can be made, or is set only after os_fiber_pin. */
#include "rpc/fiber.h"

#include "base/scope.h"
#include "os/blocked.h"
#include "os/current.h"
#include "os/os.h"
#include "os/short_tasks.h"
#include "rpc/block_arena.h"
#include "rpc/run_time.h"
#include "rpc/server_impl.h"
#include "trace/span.h"

/* Of the running fiber. The current call may be another, such as a context. */
static _Thread_local struct chassis_call *running;

struct start {
    void (*run)(struct chassis_call *call);
    struct chassis_call *call;
};

static void run_handler(void *data)
{
    const struct start start = *(struct start *)data;
    running = start.call;
    start.run(start.call);
    chassis_task_set_ending(false); /* the next fiber may follow at once */
    running = NULL;
}

bool rpc_fiber_start(void (*run)(struct chassis_call *call), struct chassis_call *call)
{
    return os_fiber_start(run_handler, &(struct start){run, call});
}

void rpc_fiber_yield(const struct os_fiber_io *io)
{
    struct chassis_call *call = running, *current = chassis_current_swap(NULL);
    struct scope *scope = scope_current;
    struct chassis_block_arena_ *block = rpc_innermost_block;
    struct chassis_span *spans = trace_spans_take();
    running = NULL;
    scope_current = NULL;
    rpc_innermost_block = NULL;
    atomic_store_explicit(&call->thread, 0,
                          memory_order_relaxed); /* its frames would be another's */
    rpc_run_time_end(&call->method->metrics->brevity, chassis_os_monotonic_ns());

    os_fiber_yield(io);

    rpc_run_time_begin(chassis_os_monotonic_ns());
    atomic_store_explicit(&call->thread, os_thread_id(), memory_order_relaxed);
    running = call;
    scope_current = scope;
    rpc_innermost_block = block;
    trace_spans_put_back(spans);
    chassis_current_swap(current);
}
