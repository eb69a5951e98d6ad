/* Wall clocks that start in 1970, jump and return, and what must hold with them.
 *
 * In most runs one machine has a bad clock. No entry may then have a time that has not come yet. In
 * the others any clock goes wrong. In both, all nodes have the true time once the clocks are right. */
#include <stdlib.h>

#include "consensus/clocks.h"
#include "internal.h"

#define SECOND_NS    ((int64_t)CHASSIS_NS_PER_S)
#define TOLERANCE_NS SECOND_NS /* a node knows another's clock within a round trip */

static int64_t dice(struct cluster *c, int64_t n)
{
    return (int64_t)chassis_prng_below(&c->clocks.prng, (uint64_t)n);
}

static int64_t true_ns(struct node *node)
{
    return chassis_wall_ns(chassis_sim_clock(node->host));
}

/* One machine can be a majority only if it is alone, or if the members change. */
void clocks_begin(struct cluster *c)
{
    const struct sim_config *config = c->config;
    bool may_be_alone = config->members || config->n_nodes == 1;
    chassis_prng_init(&c->clocks.prng, config->seed * 6151 + 3);
    c->clocks.wrong = &c->nodes[dice(c, config->n_nodes)];
    if (!config->faults || config->script != NULL || (may_be_alone && c->workload->judges_time)) {
        c->clocks.mode = CLOCKS_RIGHT;
    } else if (may_be_alone || (dice(c, 4) == 0 && !c->workload->judges_time)) {
        c->clocks.mode = CLOCKS_ANY_WRONG;
    } else {
        c->clocks.mode = CLOCKS_ONE_WRONG;
    }
}

/* Clocks within a minute of each other count as right, so the one bad clock is further off. */
static void set_clock(struct node *node)
{
    static const int64_t scale_ns[] = {60 * SECOND_NS, 3600 * SECOND_NS, SECOND_NS, 1000000};
    struct cluster *c = node->c;
    int64_t what = dice(c, 4), scale = dice(c, c->clocks.mode == CLOCKS_ONE_WRONG ? 2 : 4);
    int64_t by_ns = (2 + dice(c, 1000)) * scale_ns[scale];
    node->clock_ns = what == 0   ? 0
                     : what == 1 ? dice(c, 100 * SECOND_NS) - true_ns(node)
                     : what == 2 ? by_ns
                                 : -by_ns;
    c->report.faults[SIM_FAULT_CLOCK]++;
    cluster_trace(c, "node %u: its clock is off by %.3f s", node->index,
                  (double)node->clock_ns / 1e9);
}

void clocks_boot(struct node *node)
{
    struct cluster *c = node->c;
    bool is_bad = c->clocks.mode == CLOCKS_ONE_WRONG && node == c->clocks.wrong;
    if (!c->workload->healed &&
        (is_bad || (c->clocks.mode == CLOCKS_ANY_WRONG && dice(c, 4) == 0))) {
        set_clock(node);
    }
}

/* All clocks jump together if their time service is wrong. */
void clocks_jump(struct cluster *c)
{
    if (c->clocks.mode == CLOCKS_ONE_WRONG) {
        set_clock(c->clocks.wrong);
    } else if (c->clocks.mode == CLOCKS_ANY_WRONG) {
        struct node *node = &c->nodes[dice(c, c->n)];
        bool together = dice(c, 3) != 0;
        set_clock(node);
        for (unsigned i = 0; together && i < c->n; i++) {
            c->nodes[i].clock_ns = node->clock_ns;
        }
    }
}

static void fail(struct node *node, const char *what, int64_t time_ns)
{
    node->c->failed = true;
    if (!node->c->config->quiet) {
        fprintf(stderr, "node %u: %s is off by %.3f s\n", node->index, what,
                (double)(time_ns - true_ns(node)) / 1e9);
    }
}

void clocks_check_entry(struct node *node, const struct chassis_entry *entry)
{
    struct cluster *c = node->c;
    if (entry->index > c->clocks.index) {
        c->workload->time_went_back |= entry->time_ns < c->clocks.time_ns - TOLERANCE_NS;
        c->clocks.index = entry->index;
        c->clocks.time_ns = entry->time_ns;
    }
    if (c->clocks.mode != CLOCKS_ANY_WRONG && entry->time_ns > true_ns(node) + TOLERANCE_NS) {
        fail(node, "the time of an entry", entry->time_ns);
    }
}

static bool none_in_doubt(void *data)
{
    struct cluster *c = data;
    for (struct node *node = c->nodes; node != c->nodes + c->n; node++) {
        if (node_up(node) &&
            chassis_consensus_time(node->consensus).fault == CHASSIS_CLOCK_JUMPED) {
            return false;
        }
    }
    return true;
}

void clocks_await_trust(struct cluster *c)
{
    if (!none_in_doubt(c)) {
        chassis_sim_run(c->sim, (uint64_t)CHASSIS_TIME_JUMP_NS, none_in_doubt, c);
    }
}

/* NULL if there is none. */
static struct node *find_wrong(struct cluster *c)
{
    for (struct node *node = c->nodes; node != c->nodes + c->n; node++) {
        if (node->state == MACHINE_MEMBER && node_up(node) &&
            llabs(chassis_consensus_time(node->consensus).now_ns - true_ns(node)) > TOLERANCE_NS) {
            return node;
        }
    }
    return NULL;
}

static bool all_right(void *data)
{
    return find_wrong(data) == NULL;
}

bool clocks_verify(struct cluster *c)
{
    chassis_sim_run(c->sim, 5 * CHASSIS_NS_PER_S, all_right, c);
    struct node *node = find_wrong(c);
    if (node != NULL) {
        fail(node, "all clocks are right, but the time",
             chassis_consensus_time(node->consensus).now_ns);
    }
    return node == NULL;
}
