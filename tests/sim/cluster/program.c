#include "program.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static const struct sim_program *self;
static struct sim_report total;

/* What a node has in memory dies with it: what was posted to its executors when it crashed has nobody
 * who could free it. These are the ones who post. */
const char *__lsan_default_suppressions(void);
const char *__lsan_default_suppressions(void)
{
    return "leak:bp_expiry_scan\nleak:send_beats\nleak:publish_key\nleak:compact\n"
           "leak:bp_silent_answer\nleak:ask_leader\nleak:record_leader\nleak:chassis_consensus_"
           "checkpoint\n"
           "leak:chassis_consensus_transfer\n";
}

static struct sim_config config_of(const struct sim_run *run)
{
    struct sim_config config = {.seed = run->seed,
                                .n_nodes = run->nodes,
                                .n_clients = 5,
                                .fault_ns = run->seconds * CHASSIS_NS_PER_S,
                                .faults = true,
                                .trace = run->trace,
                                .directory = run->directory};
    if (run->bug != NULL) {
        config.injected = run->bug->consensus;
        config.storm = run->bug->storm;
        config.grind = run->bug->grind;
        config.members = run->bug->members;
        config.flips = (config.injected &
                        (CHASSIS_INJECTED_TRUSTED_MISS | CHASSIS_INJECTED_TRUSTED_COPY)) != 0;
        config.quiet = true;
    } else {
        config.storm = run->seed % 16 == 9;
        config.grind = run->seed % 16 == 13;
        config.copies = run->seed % 16 == 5 && run->nodes > 1;
        config.lmdb = run->seed % 10 == 3;
        config.flips = (run->seed % 5 == 2 || run->seed % 20 == 3) && !config.copies;
        config.members = run->seed % 8 == 0 || run->seed % 8 == 3 ||
                         (getenv("DRAFT_SIM_MEMBERS") != NULL && !config.copies);
        config.storm = config.storm || run->seed % 64 == 8;
        config.n_nodes = config.members && run->seed % 16 == 11 ? 1 : config.n_nodes;
    }
    return config;
}

static bool passes(const struct sim_run *run)
{
    struct sim_report report = {0};
    struct sim_config config = config_of(run);
    struct sim_workload *workload = self->workload_new(run->bug != NULL ? run->bug->workload : 0);
    config.n_clients = workload->next != NULL ? config.n_clients : 0;
    bool ok = sim_cluster_run(&config, workload, &report);
    self->workload_free(workload);
    total.operations += report.operations;
    total.unknown += report.unknown;
    total.restarts += report.restarts;
    total.installs += report.installs;
    total.virtual_ns += report.virtual_ns;
    for (unsigned i = 0; i < SIM_FAULTS; i++) {
        total.faults[i] += report.faults[i];
    }
    return ok;
}

static bool summary(void)
{
    printf("  %" PRIu64 " operations (%" PRIu64 " unknown), %" PRIu64 " starts, %" PRIu64
           " checkpoints installed, %.0f s of virtual time\n ",
           total.operations, total.unknown, total.restarts, total.installs,
           (double)total.virtual_ns / 1e9);
    for (unsigned i = 0; i < SIM_FAULTS; i++) {
        printf(" %" PRIu64 " %s%s", total.faults[i], sim_fault_names[i],
               i + 1 < SIM_FAULTS ? "," : "\n");
    }
    if (self->summary != NULL) {
        self->summary();
    }
    return true;
}

int sim_program_main(const struct sim_program *program, int argc, char **argv)
{
    const struct sim_runner runner = {.name = program->name,
                                      .seeds = 100,
                                      .seconds = 20,
                                      .cluster = true,
                                      .passes = passes,
                                      .summary = summary,
                                      .injected = program->injected,
                                      .n_injected = program->n_injected,
                                      .assertions_find = true};
    self = program;
    return sim_runner_main(&runner, argc, argv);
}
