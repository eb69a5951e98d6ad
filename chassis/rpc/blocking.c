#include "rpc/blocking.h"

#include "rpc/server_impl.h"

int chassis_check_may_block(struct chassis_executor *loop, const char *what,
                            struct chassis_error *err)
{
    const struct chassis_call *call = chassis_current();
    struct chassis_executor *workers = call != NULL ? call->server->options.workers : NULL;
    /* A server without workers runs all handlers on the transport's thread, and they may block it. */
    bool in_method = workers != NULL && !chassis_is_current(workers);
    if (in_method || rpc_client_on_queue() || (loop != NULL && chassis_is_current(loop))) {
        return chassis_error_set(
            err, CHASSIS_FAILED_PRECONDITION,
            "%s would block the loop or the thread that receives calls: use it "
            "on a worker, in a runner's `prepare` or in chassis_background",
            what);
    }
    return 0;
}
