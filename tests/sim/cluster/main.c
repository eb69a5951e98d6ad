/* Consensus alone, with registers. */
#include "program.h"

static const struct sim_injected injected[] = {
    {"acknowledging before the sync", CHASSIS_INJECTED_ACK_BEFORE_SYNC, 0, false, false, false},
    {"forgetting term and vote", CHASSIS_INJECTED_FORGOTTEN_VOTE, 0, true, false, false},
    {"reading without asking a majority", CHASSIS_INJECTED_STALE_READ, 0, false, false, false},
    {"applying a command twice", CHASSIS_INJECTED_NO_DEDUPE, 0, false, false, false},
    {"raising the version too early", CHASSIS_INJECTED_EARLY_UPGRADE, 0, false, false, false},
    {"changing members without a barrier", CHASSIS_INJECTED_NO_BARRIER, 0, false, false, true},
    {"counting a learner for a read", CHASSIS_INJECTED_LEARNER_READS, 0, false, false, true},
    {"a checkpoint with the configuration of its start", CHASSIS_INJECTED_OLD_CONFIGURATION, 0,
     false, false, true},
    {"a leader takes its own clock", CHASSIS_INJECTED_OWN_CLOCK, 0, false, false, false},
    {"trusting a miss of the store", CHASSIS_INJECTED_TRUSTED_MISS, 0, false, false, false},
    {"copying records unverified", CHASSIS_INJECTED_TRUSTED_COPY, 0, false, false, false},
};

int main(int argc, char **argv)
{
    static const struct sim_program program = {"cluster",
                                               sim_register_new,
                                               sim_register_free,
                                               injected,
                                               sizeof injected / sizeof injected[0],
                                               NULL};
    return sim_program_main(&program, argc, argv);
}
