/* The parts that main.c assembles. */
#ifndef CHASSIS_REPLICA_INTERNAL_H
#define CHASSIS_REPLICA_INTERNAL_H

#include "replica/service.h"

/* The replica of this process. It is set before any call. */
void replica_set_serving(struct replica *replica);
/* The call's data. NULL if that is not the replica: the call has failed then. */
struct replica *replica_of(struct chassis_call *call);

/* As chassis_run, with the commands --verify, --repair and --restore. */
int replica_run(struct chassis *c, const struct replica_schema *schema);

#endif
