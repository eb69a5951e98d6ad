/* The simulation of one Catalyst node: its totals and its injected bugs. */
#include "sim/runner.h"
#include "world.h"

static struct report total;

static bool passes(const struct sim_run *run)
{
    if (run->bug != NULL) {
        return world_run(run->seed, run->bug->workload, run->seconds);
    }
    bool ok = world_run(run->seed, INJECT_NOTHING, run->seconds);
    report_add(&total, &w.report);
    if (!ok) {
        printf("seed %" PRIu64 ": %s\n", run->seed, w.why);
    }
    return ok;
}

static bool summary(void)
{
    printf("  %" PRIu64 " acknowledged (%" PRIu64 " duplicates, %" PRIu64 " refusals), %" PRIu64
           " delivered, %" PRIu64 " gaps, %" PRIu64 " answered in groups (%" PRIu64
           " redelivered), %.0f s of virtual time\n",
           total.published, total.duplicates, total.refused, total.delivered, total.gaps,
           total.acked, total.redelivered, (double)total.virtual_ns / 1e9);
    printf("  %" PRIu64 " kills, %" PRIu64 " losses of power, %" PRIu64 " restarts, %" PRIu64
           " full disks, %" PRIu64 " slow disks, %" PRIu64 " clocks set\n",
           total.kills, total.power_losses, total.restarts, total.full_disks, total.slow_disks,
           total.clocks_set);
    return true;
}

int main(int argc, char **argv)
{
    static const struct sim_injected bugs[] = {
        {"an acknowledgement before the sync", .workload = INJECT_EARLY_ACK},
        {"a reader leaves an event out", .workload = INJECT_SKIP},
        {"a reader gets an event twice", .workload = INJECT_DOUBLE},
        {"a group forgets an event", .workload = INJECT_GROUP_SKIP},
        {"time is counted across a wrong clock", .workload = INJECT_CLOCK},
    };
    static const struct sim_runner runner = {.name = "catalyst",
                                             .seeds = 100,
                                             .seconds = 4,
                                             .passes = passes,
                                             .summary = summary,
                                             .injected = bugs,
                                             .n_injected = sizeof bugs / sizeof bugs[0]};
    return sim_runner_main(&runner, argc, argv);
}
