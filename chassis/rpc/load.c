#include "rpc/load.h"

#include <string.h>

#include "base/assert.h"
#include "metrics/registry.h"
#include "rpc/server_impl.h"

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
