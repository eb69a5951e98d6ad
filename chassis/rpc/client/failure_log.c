#include "rpc/client/failure_log.h"

#include "base/backoff.h"
#include "os/os.h"
#include "rpc/client/outgoing.h"

enum { FIRST_PAUSE_S = 1, LONGEST_PAUSE_S = 300 };

uint64_t rpc_failure_log_count(struct rpc_failure_log *log, uint64_t now_ns)
{
    if (now_ns - log->last_ns > LONGEST_PAUSE_S * CHASSIS_NS_PER_S) {
        log->records = 0;
    }
    log->last_ns = now_ns;
    log->unlogged++;
    if (now_ns < log->next_ns) {
        return 0;
    }
    uint64_t failures = log->unlogged;
    log->unlogged = 0;
    log->next_ns =
        now_ns + backoff_ceiling(FIRST_PAUSE_S, LONGEST_PAUSE_S, log->records++) * CHASSIS_NS_PER_S;
    return failures;
}

/* Whether a cancelled call has waited for a second, or for half of its time. The caller of a handler
 * often cancels just before the deadline that the call has inherited. */
static bool has_waited_long(const struct chassis_outgoing *out, uint64_t waited_ns)
{
    return out->form != RPC_STREAM &&
           waited_ns >= MIN(CHASSIS_NS_PER_S, (out->deadline_ns - out->started_ns) / 2);
}

/* Statuses such as NOT_FOUND are the answers of a healthy target. */
static bool is_failure(const struct chassis_outgoing *out, int code, uint64_t waited_ns)
{
    switch (code) {
    case CHASSIS_UNAVAILABLE:
    case CHASSIS_DEADLINE_EXCEEDED:
    case CHASSIS_RESOURCE_EXHAUSTED:
    case CHASSIS_UNIMPLEMENTED:
    case CHASSIS_UNKNOWN:
    case CHASSIS_INTERNAL:
    case CHASSIS_DATA_LOSS:
        return true;
    case CHASSIS_CANCELLED:
        return has_waited_long(out, waited_ns);
    default:
        return false;
    }
}

void rpc_log_failure(const struct chassis_outgoing *out, const struct chassis_reply *reply)
{
    struct chassis_client *client = out->op->client;
    uint64_t waited_ns = chassis_os_monotonic_ns() - out->started_ns, failures = 0;
    if (!client->logs_failures || !is_failure(out, reply->code, waited_ns)) {
        return;
    }
    pthread_mutex_lock(&client->lock);
    if (!client->closed) {
        failures = rpc_failure_log_count(&rpc_client_method(client, out->path)->failures,
                                         chassis_os_monotonic_ns());
    }
    pthread_mutex_unlock(&client->lock);
    if (failures != 0) {
        chassis_log_warn(client->log, "outgoing calls fail", chassis_f_str("target", client->name),
                         chassis_f_str("method", out->path),
                         chassis_f_str("instance", reply->endpoint), chassis_f_code(reply->code),
                         chassis_f_str("text", reply->text),
                         chassis_f_u64("ms", waited_ns / CHASSIS_NS_PER_MS),
                         chassis_f_u64("failures", failures));
    }
}
