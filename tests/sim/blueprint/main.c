/* Blueprint's commands, controllers and feeds. */
#include "blueprint_workload.h"
#include "program.h"

static const struct sim_injected injected[] = {
    {"a watch leaves out a revision", 0, LOAD_SKIP, false, false, false},
    {"a watch shows a revision twice", 0, LOAD_DUPLICATE, false, false, false},
    {"a watch swaps two changes", 0, LOAD_REORDER, false, false, false},
    {"acknowledging before the sync", CHASSIS_INJECTED_ACK_BEFORE_SYNC, 0, false, false, false},
    {"reading without asking a majority", CHASSIS_INJECTED_STALE_READ, 0, false, false, false},
    {"a leader takes its own clock", CHASSIS_INJECTED_OWN_CLOCK, 0, false, false, false},
    {"trusting a miss of the store", CHASSIS_INJECTED_TRUSTED_MISS, 0, false, false, false},
    {"copying records unverified", CHASSIS_INJECTED_TRUSTED_COPY, 0, false, false, false},
};

int main(int argc, char **argv)
{
    static const struct sim_program program = {"blueprint",
                                               sim_blueprint_new,
                                               sim_blueprint_free,
                                               injected,
                                               sizeof injected / sizeof injected[0],
                                               sim_blueprint_summary};
    return sim_program_main(&program, argc, argv);
}
