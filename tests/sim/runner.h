/* The main function of every simulation: many seeds, one again, the kept ones, injected bugs.
 *
 *     PROGRAM [--seeds N] [--first S] [--seed X] [--nodes N] [--seconds S] [--planted N]
 *             [--keep FILE] [--verbose]
 *
 * The environment gives the same: DRAFT_SIM_SEEDS, DRAFT_SIM_SEED, DRAFT_SIM_NODES. DRAFT_SIM_TRACE=1
 * prints what happens. A failing seed prints itself with the command that runs it again. */
#ifndef DRAFT_SIM_RUNNER_H
#define DRAFT_SIM_RUNNER_H

#include <stdbool.h>
#include <stdint.h>

enum { SIM_NODES_MAX = 5 };

struct sim_injected {
    const char *name;
    unsigned consensus;         /* enum chassis_consensus_injected */
    unsigned workload;          /* a bug of the simulation's own */
    bool storm, grind, members; /* of a cluster's sim_config */
};
struct sim_run {
    uint64_t seed, seconds;
    unsigned nodes;
    bool trace;
    const char *directory;          /* temporary */
    const struct sim_injected *bug; /* NULL: none */
};
struct sim_runner {
    const char *name;        /* as `./dev sim` knows it */
    uint64_t seeds, seconds; /* defaults */
    bool cluster;            /* else there is one node */
    bool (*passes)(const struct sim_run *run);
    /* Prints the totals. False if they show that the seeds tried too little. */
    bool (*summary)(void);
    const struct sim_injected *injected;
    unsigned n_injected;
    bool assertions_find; /* an injected bug that ends in an assertion counts as found */
};
int sim_runner_main(const struct sim_runner *runner, int argc, char **argv);
/* For a check that cannot return: reports the seed and ends the program with 1. */
_Noreturn void sim_runner_fail(void);

#endif
