/* The main function of a simulated cluster with a workload. Its options are in runner.h. */
#ifndef DRAFT_SIM_PROGRAM_H
#define DRAFT_SIM_PROGRAM_H

#include "cluster.h"

struct sim_program {
    const char *name; /* as `./dev sim` knows it */
    struct sim_workload *(*workload_new)(unsigned injected);
    void (*workload_free)(struct sim_workload *w);
    const struct sim_injected *injected;
    unsigned n_injected;
    void (*summary)(void); /* further lines at the end (NULL: none) */
};
int sim_program_main(const struct sim_program *program, int argc, char **argv);

#endif
