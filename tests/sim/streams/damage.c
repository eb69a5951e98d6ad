/* Damaged bits and sectors, on one machine of a seed, while the others hold all its records.
 *
 * Damage behind the checkpoint's entry may rightly keep the node from starting. It is then undone,
 * in the place of a replacement. Any other refusal fails the seed. */
#include "journal/internal.h"
#include "world.h"

enum { SECTOR = 512, ONE_IN = 25, SCRUB_MS = 3000 };

static void spoil(const struct spoiled *d)
{
    char path[JOURNAL_PATH_MAX];
    journal_segment_path(path, "/data/journal", d->segment);
    for (uint32_t at = d->offset; at < d->offset + d->len; at++) {
        chassis_sim_disk_flip(w.base.hosts[w.damage.node], path, (uint64_t)at * 8 + 3);
    }
}

uint64_t damage_scrub_ms(void)
{
    return dice(3) == 0 ? 0 : SCRUB_MS;
}

bool damage_has_hit(const struct machine *m)
{
    return w.damage.any && w.damage.node == m->node;
}

static bool others_hold(const struct machine *victim, const struct chassis_consensus_status *its)
{
    unsigned holders = 0;
    for (unsigned node = 0; node < SIM_NODES_MAX; node++) {
        struct machine *m = w.machines[node];
        struct chassis_consensus_status status;
        if (m != NULL && m != victim && m->state != MACHINE_STARTING) {
            chassis_consensus_status(chassis_streams_node(m->streams), &status);
            holders +=
                status.applied >= its->applied && chassis_journal_missing(journal_of(m)) == 0;
        }
    }
    return holders >= 2 && holders + 1 >= its->n_members;
}

/* The segments before this one hold no entry behind `index`. */
static uint32_t segment_of(struct chassis_journal *j, uint64_t index)
{
    const struct stream *log = journal_stream_find(j, LOG_STREAM);
    const struct entry *e = log != NULL ? journal_entry(log, index) : NULL;
    return e != NULL ? e->segment : 0;
}

static void undo(void)
{
    while (w.damage.n != 0) {
        spoil(&w.damage.places[--w.damage.n]);
    }
    w.damage.risky = false;
}

/* Damage that nobody has found cannot keep the other members from being removed. */
static void spare_the_last_copies(void)
{
    for (unsigned node = 0; node < SIM_NODES_MAX && w.damage.n != 0; node++) {
        struct machine *m = w.machines[node];
        struct chassis_consensus_status status;
        unsigned voters = 0;
        if (m == NULL || m->state != MACHINE_LEADING) {
            continue;
        }
        chassis_consensus_status(chassis_streams_node(m->streams), &status);
        for (unsigned i = 0; i < status.n_members; i++) {
            voters += !status.members[i].learner && !status.members[i].removing;
        }
        if (voters < 3) {
            undo();
        }
    }
}

void damage_tick(void)
{
    struct damage_plan *plan = &w.damage;
    spare_the_last_copies();
    if (w.base.healed || w.base.copies || dice(ONE_IN) != 0 || plan->n == SPOILED_MAX) {
        return;
    }
    plan->node = plan->any ? plan->node : (unsigned)dice(SIM_NODES_MAX);
    struct machine *m = w.machines[plan->node];
    struct chassis_consensus_status status;
    if (m == NULL || m->state == MACHINE_STARTING) {
        return;
    }
    struct chassis_journal *j = journal_of(m);
    chassis_consensus_status(chassis_streams_node(m->streams), &status);
    uint32_t end = segment_of(j, status.applied);
    if (end <= j->free_to || !others_hold(m, &status)) {
        return;
    }
    struct spoiled d = {.segment =
                            dice(2) == 0 ? end - 1 : j->free_to + (uint32_t)dice(end - j->free_to),
                        .offset = SECTOR + (uint32_t)dice(SEGMENT_BYTES - SECTOR),
                        .len = dice(2) == 0 ? 1 : SECTOR};
    d.offset -= d.offset % d.len;
    spoil(&d);
    plan->any = true;
    totals.damaged++;
    plan->places[plan->n++] = d;
    plan->risky |= d.segment >= segment_of(j, status.checkpoint_index);
}

bool damage_undo(const struct machine *m)
{
    bool any = damage_has_hit(m) && w.damage.risky;
    if (any) {
        undo();
    }
    totals.refusals += any;
    return any;
}
