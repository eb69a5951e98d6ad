#include "rpc/client/cost.h"

#include <sys/param.h>

static const double time_constant_ns = 10e9;
static const double weight = 1.0 / 8; /* of a quicker call */
static const double depth_weight = 1.0 / 64;

static double latency_at(const struct rpc_cost *cost, uint64_t now_ns)
{
    double x = (double)(now_ns - MIN(now_ns, cost->at_ns)) / time_constant_ns;
    double growth = 1 + x / 32; /* to the power of 32, it is close enough to exp(x) */
    for (int i = 0; i < 5; i++) {
        growth *= growth;
    }
    return cost->latency_ns / growth;
}

void rpc_cost_measure(struct rpc_cost *cost, uint64_t duration_ns, uint64_t now_ns)
{
    double before = latency_at(cost, now_ns), twice = (double)MIN(duration_ns, cost->last_ns);
    cost->latency_ns = twice > before || cost->doubted ? twice : before + (twice - before) * weight;
    cost->at_ns = now_ns;
    cost->last_ns = duration_ns;
    cost->depth += (cost->under_way + 1 - cost->depth) * depth_weight;
    cost->doubted = false;
}

double rpc_cost_pace_ns(const struct rpc_cost *cost)
{
    return cost->doubted ? 0 : cost->latency_ns / MAX(cost->depth, 1);
}

void rpc_cost_raise(struct rpc_cost *cost, uint64_t latency_ns, uint64_t now_ns)
{
    double before = latency_at(cost, now_ns);
    cost->latency_ns = MAX(before, (double)latency_ns);
    cost->at_ns = now_ns;
    cost->doubted = false;
}

static double counted_latency(const struct rpc_cost *cost, uint64_t now_ns)
{
    double ns = cost->latency_ns > RPC_LATENCY_MIN_NS ? latency_at(cost, now_ns) : 0;
    return MAX(ns, RPC_LATENCY_MIN_NS);
}

bool rpc_cost_is_lower(const struct rpc_cost *cost, const struct rpc_cost *than, uint64_t now_ns)
{
    double a = counted_latency(cost, now_ns), b = counted_latency(than, now_ns);
    if (cost->latency_ns <= 0 || than->latency_ns <= 0 || (a < 2 * b && b < 2 * a)) {
        return cost->under_way < than->under_way;
    }
    return (cost->under_way + 1) * a < (than->under_way + 1) * b;
}
