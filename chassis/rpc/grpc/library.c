/* The start and end of gRPC's core, and its log. */
#include <grpc/support/log.h>
#include <pthread.h>
#include <stdlib.h>

#include <chassis/log.h>

#include "rpc/grpc/internal.h"

/* Newer releases log through Abseil, which has no interface for C. They are kept silent. */
#ifdef DRAFT_GRPC_LOG_FUNCTION
static void log_from_grpc(gpr_log_func_args *args)
{
    enum chassis_log_level level = args->severity == GPR_LOG_SEVERITY_ERROR  ? CHASSIS_LOG_WARN
                                   : args->severity == GPR_LOG_SEVERITY_INFO ? CHASSIS_LOG_DEBUG
                                                                             : CHASSIS_LOG_TRACE;
    chassis_log_at(chassis_log_module("rpc.grpc"), level, args->message,
                   chassis_f_str("file", args->file), chassis_f_i64("line", args->line));
}
#endif

/* Use the system resolver (getaddrinfo on a separate thread), like other programs. c-ares costs
 * memory and leaks some. Settings in the environment win. */
static void set_up_once(void)
{
    setenv("GRPC_DNS_RESOLVER", "native", 0);
#ifdef DRAFT_GRPC_LOG_FUNCTION
    gpr_set_log_function(log_from_grpc);
#else
    setenv("GRPC_VERBOSITY", "NONE", 0); /* the status of a call says what went wrong */
#endif
#ifdef DRAFT_GRPC_ABSEIL
    rpc_grpc_skip_lock_order_checks();
#endif
}

void rpc_grpc_ref(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, set_up_once);
    grpc_init();
}

void rpc_grpc_unref(void)
{
    grpc_shutdown();
}
