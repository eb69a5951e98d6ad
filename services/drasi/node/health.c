/* The checks of /readyz that name failing sources and reactions. Their states are replicated, so
 * every node shows them. Anybody may read /readyz, so it has their names but not their errors. */
#include <stdio.h>

#include "drasi/machine/delays.h"
#include "drasi/node/node.h"

static int count_failing(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct drs_failing *failing = data;
    struct drs_resource *resources;
    size_t n;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = drs_read_resources(txn, failing->kind, &arena, &resources, &n, err);
    failing->n = 0;
    for (size_t i = 0; rc == 0 && i < n; i++) {
        if (resources[i].state == DRS_STATE_FAILING && failing->n++ == 0) {
            snprintf(failing->first, sizeof failing->first, "%.*s",
                     CHASSIS_VIEW_ARG(resources[i].spec.name));
        }
    }
    chassis_arena_fini(&arena);
    return rc;
}

static enum chassis_check_state check(void *data, struct chassis_buf *ret_why)
{
    struct drs_failing *failing = data;
    struct drs_node *node = failing->node;
    struct chassis_error err = {0};
    if (node->running && failing->resources != node->agenda.resources &&
        replica_store_read(node->replica.consensus, count_failing, failing, &err) == 0) {
        failing->resources = node->agenda.resources;
    }
    if (failing->n == 0) {
        return CHASSIS_CHECK_OK;
    }
    const char *kind = failing->kind == DRS_KIND_SOURCE ? "source" : "reaction";
    chassis_buf_printf(ret_why, "the %s '%s' is failing", kind, failing->first);
    if (failing->n > 1) {
        chassis_buf_printf(ret_why, ", and %zu more", failing->n - 1);
    }
    chassis_buf_printf(ret_why, ": see dctl %ss list", kind);
    return CHASSIS_CHECK_DEGRADED;
}

struct longest_delay {
    int64_t now_ms, seconds;
    char source[DRS_RESOURCE_NAME_MAX + 1];
};

static int find_longest(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct longest_delay *longest = data;
    struct drs_delays delays = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = drs_read_delays(txn, 0, longest->now_ms, &arena, &delays, err);
    for (size_t i = 0; i < delays.n; i++) {
        if (delays.items[i].seconds > longest->seconds) {
            longest->seconds = delays.items[i].seconds;
            snprintf(longest->source, sizeof longest->source, "%.*s",
                     CHASSIS_VIEW_ARG(delays.items[i].source));
        }
    }
    chassis_arena_fini(&arena);
    return rc;
}

static enum chassis_check_state check_timers(void *data, struct chassis_buf *ret_why)
{
    struct drs_node *node = data;
    struct longest_delay longest = {0};
    struct chassis_error err = {0};
    if (node->running && node->agenda.parked) {
        longest.now_ms = drs_node_time_ms(node);
        replica_store_read(node->replica.consensus, find_longest, &longest, &err);
    }
    if (longest.seconds < DRS_DELAY_WARNING_S) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why,
                       "timers have waited %lld s for the source '%s': see dctl sources get %s",
                       (long long)longest.seconds, longest.source, longest.source);
    return CHASSIS_CHECK_DEGRADED;
}

static enum chassis_check_state check_diverged(void *gauge, struct chassis_buf *ret_why)
{
    if (chassis_gauge_value(gauge) == 0) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why, "its events differ from the leader's: replace this node");
    return CHASSIS_CHECK_DEGRADED;
}

void drs_health_start(struct drs_node *node, struct chassis *c)
{
    node->failing_sources = (struct drs_failing){.node = node, .kind = DRS_KIND_SOURCE};
    node->failing_reactions = (struct drs_failing){.node = node, .kind = DRS_KIND_REACTION};
    chassis_with_check(c, "sources", check, &node->failing_sources);
    chassis_with_check(c, "reactions", check, &node->failing_reactions);
    chassis_with_check(c, "timers", check_timers, node);
    chassis_with_check(c, "diverged", check_diverged, drs_metrics_diverged());
}
