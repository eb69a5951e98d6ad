#include "rpc/slow_clients.h"

#include <sys/param.h>

#include "os/os.h"
#include "rpc/server_impl.h"

enum {
    SHORTAGE_MS = 60000, /* a shortage lasts this long after a refusal */
    SHORTAGE_SEND_TIMEOUT_MS = 30000,
    BYTES_PER_S_MIN = 512,
    RECORDS_PER_S_MAX = 20,
};

static bool is_recent(uint64_t at_ns, uint64_t within_ms)
{
    return at_ns != 0 && chassis_os_monotonic_ns() < at_ns + within_ms * CHASSIS_NS_PER_MS;
}

void rpc_note_refused_connection(struct chassis_server *server)
{
    if (server != NULL) {
        server->connection_refused_ns = chassis_os_monotonic_ns();
    }
}

bool rpc_has_refused_connection(const struct chassis_server *server, uint64_t within_ms)
{
    return server != NULL && is_recent(server->connection_refused_ns, within_ms);
}

bool rpc_reader_is_too_slow(const struct chassis_server *server, uint64_t since_ns)
{
    if (server == NULL) {
        return true;
    }
    uint64_t timeout_ms = server->options.send_timeout_ms;
    if (is_recent(server->thread_refused_ns, SHORTAGE_MS) ||
        is_recent(server->call_refused_ns, SHORTAGE_MS) ||
        rpc_has_refused_connection(server, SHORTAGE_MS)) {
        timeout_ms = MIN(timeout_ms, SHORTAGE_SEND_TIMEOUT_MS);
    }
    return !is_recent(since_ns, timeout_ms);
}

void rpc_call_set_takes_work(struct chassis_call *call)
{
    call->takes_work = true;
}

bool rpc_call_takes_work(const struct chassis_call *call)
{
    return call != NULL && call->takes_work;
}

bool rpc_sender_is_too_slow(uint64_t bytes, uint64_t waited_ms, uint32_t bytes_per_s_min)
{
    return bytes < (bytes_per_s_min != 0 ? bytes_per_s_min : BYTES_PER_S_MIN) * waited_ms / 1000;
}

/* Returns how many cuts the next record stands for, or 0 if this second has had enough records. */
static unsigned admit_record(void)
{
    static atomic_uint_fast64_t second;
    static atomic_uint records, unlogged;
    uint64_t now_s = chassis_os_monotonic_ns() / CHASSIS_NS_PER_S;
    if (atomic_exchange(&second, now_s) != now_s) {
        records = 0;
    }
    if (records++ >= RECORDS_PER_S_MAX) {
        unlogged++;
        return 0;
    }
    return 1 + atomic_exchange(&unlogged, 0);
}

void rpc_report_cut(enum rpc_cut_reason reason, const char *method, const char *peer)
{
    static const struct {
        const char *label, *text;
    } reasons[] = {
        [RPC_CUT_READING] = {"reading", "a client that does not read was cut off: see "
                                        "service.limits.send_timeout"},
        [RPC_CUT_SENDING] = {"sending", "a client was cut off: its request comes too slowly"},
        [RPC_CUT_PING] = {"ping", "a client was cut off: it does not answer a ping"},
        [RPC_CUT_THREADS] = {"threads", "a slow client was cut off: no thread is left to wait for "
                                        "it (service.workers_max)"},
        [RPC_CUT_ANSWER_MEMORY] = {"memory", "a client that does not read was cut off: memory for "
                                             "calls is full"},
        [RPC_CUT_REQUEST_MEMORY] = {"memory", "clients with half-sent requests were cut off: "
                                              "memory for calls is full"},
        [RPC_CUT_TOPIC] = {"reading", "a WebSocket was cut off: it does not keep up with a topic"},
    };
    const struct chassis_label label = {"reason", reasons[reason].label};
    chassis_counter_add(chassis_counter("draft_rpc_server_cut_off_total",
                                        "Slow clients that were cut off.", &label, 1),
                        1);
    unsigned cuts = admit_record();
    if (cuts != 0) {
        chassis_log_warn(chassis_log_module("rpc"), reasons[reason].text,
                         chassis_f_str("method", method != NULL ? method : ""),
                         chassis_f_str("peer", peer != NULL ? peer : ""),
                         chassis_f_u64("calls", cuts));
    }
}
