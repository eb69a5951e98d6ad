/* Drasi's state machine: a command goes in, changed tables and events come out.
 *
 *     replica.schema = drs_machine_schema(machine);
 *
 * Set `committed` and `watched` of the replica to hear of commits.
 *
 * Invariants: all state is in the store. The machine only caches plans, elements and rows, and
 * checks them against the store in each command.
 * Threads: the one that applies commands. The hooks run there, too.
 */
#ifndef DRASI_MACHINE_MACHINE_H
#define DRASI_MACHINE_MACHINE_H

#include "drasi/indexes/injected.h"
#include "drasi/machine/commands.h"
#include "replica/schema.h"

/* A change that middleware has failed for. All is borrowed. */
struct drs_dead_change {
    struct drs_resource source;
    struct chassis_view query; /* the first of those that lack it */
    const struct drs_element *element;
    const char *reason;
    uint64_t id[3];  /* the same on all nodes */
    int64_t time_ms; /* of the command */
};

/* Each may be NULL. They also run when the log is replayed. */
struct drs_machine_hooks {
    void (*timers_ran)(void *data, int64_t late_ns, size_t n);
    /* The first `events` events of this node differ from the leader's. */
    void (*diverged)(void *data, uint64_t events);
    /* A query is rebuilt without anybody having asked for it. */
    void (*rebuilding)(void *data, struct chassis_view query);
    void *data;
    void (*dead)(void *dead_data, const struct drs_dead_change *change);
    void *dead_data;
    enum drs_injected injected;
};

struct drs_machine;
struct drs_machine *drs_machine_new(const struct drs_machine_hooks *hooks);
void drs_machine_free(struct drs_machine *machine);
const struct replica_schema *drs_machine_schema(struct drs_machine *machine);
/* How many entries of the predicate index it has looked at. Other work counts as steps of queries. */
uint64_t drs_machine_index_visits(const struct drs_machine *machine);

#endif
