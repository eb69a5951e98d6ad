/* A voter that answers may hold the second copy of what another one lacks, so it must stay.
 *
 * What a leader knew when it decided is certain only after a calm time: it has led, and both members
 * have kept up with its log, for so long that every report has arrived. */
#include "world.h"

enum { CALM_LOOKS = 10 };

static struct chassis_consensus_status statuses[SIM_NODES_MAX];

static const struct chassis_consensus_status *find_leader(void)
{
    const struct chassis_consensus_status *leader = NULL;
    for (unsigned node = 0; node < SIM_NODES_MAX; node++) {
        const struct machine *m = w.machines[node];
        statuses[node].id = 0;
        if (m != NULL && m->state != MACHINE_STARTING) {
            chassis_consensus_status(chassis_streams_node(m->streams), &statuses[node]);
            leader = m->state == MACHINE_LEADING ? &statuses[node] : leader;
        }
    }
    return leader;
}

static bool lacks(struct machine *m)
{
    chassis_sim_enter(m->loop);
    uint64_t missing = chassis_journal_missing(journal_of(m));
    chassis_sim_leave(m->loop);
    return missing != 0;
}

static bool stays(const struct chassis_consensus_member *member)
{
    return member != NULL && !member->learner && !member->removing;
}

static void judge(const struct chassis_consensus_status *leader, unsigned leaves)
{
    for (unsigned node = 0; node < SIM_NODES_MAX; node++) {
        if (w.calm.lacking[node] >= CALM_LOOKS && statuses[node].id != 0 &&
            lacks(w.machines[node]) && stays(chassis_consensus_member(leader, statuses[node].id))) {
            wrong("node %u is removed while node %u lacks records", leaves, node);
        }
    }
}

void removals_look(void)
{
    struct calm *calm = &w.calm;
    const struct chassis_consensus_status *leader = find_leader();
    if (leader == NULL || leader->term != calm->term) {
        *calm = (struct calm){.term = leader != NULL ? leader->term : 0};
        return;
    }
    uint64_t *earlier = &calm->last[calm->n_looks++ % BEHIND_LOOKS];
    bool moves = *earlier != 0 && leader->last_index > *earlier && leader->applied >= *earlier;
    for (unsigned node = 0; node < SIM_NODES_MAX; node++) {
        if (moves && statuses[node].id != 0 && calm->keeping_up[node] >= CALM_LOOKS &&
            !stays(chassis_consensus_member(leader, statuses[node].id))) {
            judge(leader, node);
        }
    }
    for (unsigned node = 0; node < SIM_NODES_MAX; node++) {
        const struct chassis_consensus_member *m =
            chassis_consensus_member(leader, statuses[node].id);
        bool keeps_up = moves && stays(m) && m->match_index >= *earlier;
        calm->keeping_up[node] = keeps_up ? calm->keeping_up[node] + 1 : 0;
        calm->lacking[node] = keeps_up && lacks(w.machines[node]) ? calm->lacking[node] + 1 : 0;
    }
    *earlier = leader->last_index;
}
