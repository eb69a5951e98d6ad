#include "rpc/load.h"

#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "metrics/handlers.h"
#include "metrics/registry.h"
#include "rpc/server_impl.h"

/* When a call hangs: if its caller has given up, and in any case. */
#define ABANDONED_NS (10 * CHASSIS_NS_PER_S)
#define ENDLESS_NS   (300 * CHASSIS_NS_PER_S)

static void add_buckets(uint64_t sums[RPC_LOAD_BUCKETS], const struct chassis_histogram *h)
{
    CHASSIS_ASSERT(h->n_bounds + 1 == RPC_LOAD_BUCKETS);
    for (size_t i = 0; i < RPC_LOAD_BUCKETS; i++) {
        sums[i] += atomic_load_explicit(&h->buckets[i], memory_order_relaxed);
    }
}

static bool is_counted(const char *path)
{
    return strncmp(path, "/grpc.health.", 13) != 0 && strncmp(path, "/grpc.reflection.", 17) != 0 &&
           strncmp(path, "/draft.process.", 15) != 0 && strncmp(path, "/draft.cluster.", 15) != 0;
}

/* A stream that lasts ends by its deadline or with a change of leader, and that is no failure. */
static bool is_error(int code, bool unary)
{
    return code == CHASSIS_UNKNOWN || code == CHASSIS_INTERNAL || code == CHASSIS_DATA_LOSS ||
           (unary && (code == CHASSIS_UNAVAILABLE || code == CHASSIS_DEADLINE_EXCEEDED));
}

static void add_method(struct rpc_load *load, const struct chassis_server_method *m)
{
    bool unary = m->method->kind == CHASSIS_UNARY;
    for (int grpc = 0; grpc < RPC_GRPC_CODES; grpc++) {
        const struct chassis_counter *counter = atomic_load(&m->metrics->handled[grpc]);
        uint64_t n = counter != NULL ? chassis_counter_value(counter) : 0;
        int code = chassis_status_from_grpc(grpc);
        load->calls += n;
        load->errors += is_error(code, unary) ? n : 0;
        load->refused += code == CHASSIS_RESOURCE_EXHAUSTED ? n : 0;
    }
    if (unary) {
        add_buckets(load->durations, m->metrics->seconds);
    }
}

struct rpc_load rpc_load_total(const struct chassis_server *server)
{
    struct rpc_load load = {0};
    for (const struct chassis_server_method *m = atomic_load(&server->newest_method); m != NULL;
         m = m->metrics->older) {
        if (is_counted(m->method->path)) {
            add_method(&load, m);
        }
    }
    add_buckets(load.waits, rpc_shed_waits(server->shed));
    return load;
}

struct rpc_load rpc_load_since(const struct rpc_load *now, const struct rpc_load *before)
{
    struct rpc_load load = {.calls = now->calls - before->calls,
                            .errors = now->errors - before->errors,
                            .refused = now->refused - before->refused};
    for (size_t i = 0; i < RPC_LOAD_BUCKETS; i++) {
        load.durations[i] = now->durations[i] - before->durations[i];
        load.waits[i] = now->waits[i] - before->waits[i];
    }
    return load;
}

double rpc_load_quantile(const struct chassis_server *server,
                         const uint64_t buckets[RPC_LOAD_BUCKETS], double quantile)
{
    const double *bounds = rpc_shed_waits(server->shed)->bounds;
    double all = 0, below = 0;
    for (size_t i = 0; i < RPC_LOAD_BUCKETS; i++) {
        all += (double)buckets[i];
    }
    for (size_t i = 0; i + 1 < RPC_LOAD_BUCKETS; i++) {
        double here = (double)buckets[i], low = i != 0 ? bounds[i - 1] : 0;
        if (here > 0 && below + here >= quantile * all) {
            return low + (bounds[i] - low) * (quantile * all - below) / here;
        }
        below += here;
    }
    return all > 0 ? bounds[RPC_LOAD_BUCKETS - 2] : 0;
}

bool chassis_server_is_exposed(const struct chassis_server *server)
{
    return server->front_exposed;
}

unsigned rpc_load_admitted(const struct chassis_server *server)
{
    return rpc_shed_admitted(server->shed);
}

/* ---- methods that fail or hang ---- */

static struct handler_stats *stats_of(const struct chassis_server_method *m)
{
    if (m->metrics->stats == NULL) { /* a name has one entry, so a race is harmless */
        m->metrics->stats = handler_stats_get(HANDLER_METHOD, m->method->path);
    }
    return m->metrics->stats;
}

void rpc_load_add_result(struct chassis_call *call, uint64_t duration_ns)
{
    const struct chassis_server_method *m = call->method;
    uint64_t now_ns = call->started_ns + duration_ns;
    bool unary = m->method->kind == CHASSIS_UNARY;
    bool late = unary && now_ns > call->deadline_ns;
    int code = call->outcome.code;
    if ((code == 0 && !late && m->metrics->stats == NULL) || code == CHASSIS_SHUTTING_DOWN) {
        return;
    }
    code = chassis_status_from_grpc(chassis_status_to_grpc(code));
    bool failed = is_error(code, unary);
    if ((failed || (late && code == 0)) && is_counted(m->method->path)) {
        char text[240];
        snprintf(text, sizeof text, "%.30s: %.200s", chassis_status_name(code), call->outcome.text);
        handler_stats_fail(stats_of(m), now_ns,
                           failed ? text : "the answer came after the deadline",
                           chassis_call_trace_id(call), rpc_children_blame(call, code));
    } else if (m->metrics->stats != NULL && code != CHASSIS_CANCELLED &&
               code != CHASSIS_RESOURCE_EXHAUSTED) {
        handler_stats_succeed(m->metrics->stats);
    }
}

static bool add_if_unfinished(struct chassis_call *call, void *data)
{
    const struct chassis_server_method *m = call->method;
    uint64_t now_ns = *(const uint64_t *)data;
    if (now_ns < call->started_ns + CHASSIS_NS_PER_S) {
        return false; /* those after it are younger */
    }
    if (m->method->kind == CHASSIS_UNARY && !call->long_poll && !atomic_load(&call->ended) &&
        m->access != CHASSIS_ACCESS_PEER && is_counted(m->method->path)) {
        uint64_t age_ns = now_ns - call->started_ns;
        uint64_t limit_ns = atomic_load(&call->cancelled) ? ABANDONED_NS : ENDLESS_NS;
        handler_stats_add_unfinished(stats_of(m), age_ns, age_ns >= limit_ns);
    }
    return true;
}

void rpc_load_add_unfinished(struct chassis_server *server, uint64_t now_ns)
{
    rpc_pool_scan(server, add_if_unfinished, &now_ns);
}
