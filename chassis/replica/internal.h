/* The parts that main.c assembles. */
#ifndef CHASSIS_REPLICA_INTERNAL_H
#define CHASSIS_REPLICA_INTERNAL_H

#include "replica/service.h"

/* The replica of this process. It is set before any call. */
void replica_set_serving(struct replica *replica);
/* The call's data. NULL if that is not the replica: the call has failed then. */
struct replica *replica_of(struct chassis_call *call);

/* Offline operations from the command line. The node must not be running. */
struct replica_offline {
    const struct replica_schema *schema;
    const char *restore_file, *restore_id;
    bool verify, repair;
};
/* Takes these flags out of the command line. */
void replica_offline_parse(struct replica_offline *asked, int *argc, char **argv);
/* Runs the offline operation, or else serves. Returns 0 (success), 1 (damage, failure), 2
 * (usage). */
int replica_run(struct chassis *c, struct replica_offline *asked);

#endif
