/* The ports of a node that is no member yet, before its service starts.
 *
 * It answers Status, Look and the health checks, and refuses all other calls as not run. It listens to
 * the members that dial it, because a node that has lost its disk may know nothing else of them.
 *
 * Threads: the boot thread, unless marked otherwise.
 */
#ifndef CHASSIS_RUNTIME_REPAIR_WAITING_H
#define CHASSIS_RUNTIME_REPAIR_WAITING_H

#include <pthread.h>

#include "runtime/cluster/service.h"
#include "runtime/repair/files.h"

/* `founding_id` and `address` are copied. */
int waiting_open(struct chassis *c, const char *founding_id, const char *address,
                 struct chassis_error *err);
void waiting_close(struct chassis *c);
/* For the server that waiting_open makes. */
int waiting_add_services(struct chassis *c, struct chassis_error *err);

/* What /readyz and Status say from now on. */
void waiting_show(struct chassis *c, const char *reason, bool would_found);

struct waiting_dials {
    uint64_t last_ns;            /* of anybody who named this node; 0 = never */
    uint64_t id;                 /* this node's number, as a member has said; 0 = none has */
    struct repair_peers members; /* those that have proved it, and introduced themselves */
};
void waiting_dials(struct chassis *c, struct waiting_dials *ret_dials);

/* Status reads it too, on any thread. */
struct waiting {
    struct chassis *c;
    struct chassis_type_registry *types; /* the service's own, which takes its files only once */
    char founding_id[JOIN_ID_SIZE], address[CHASSIS_CONSENSUS_ADDRESS_MAX];
    pthread_mutex_t lock; /* guards the rest */
    bool would_found;
    struct waiting_dials dials;
};

#endif
