/* ExtensionService. Threads: its methods run on workers. */
#ifndef DRACO_RPC_RPC_H
#define DRACO_RPC_RPC_H

#include "replica/service.h"

void draco_catalog_setup(struct chassis *c, struct replica *replica);

#endif
