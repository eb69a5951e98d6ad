/* Draco's state machine, leader and publisher on simulated machines, with clients, agents and a broker. */
#ifndef DRACO_SIM_WORLD_H
#define DRACO_SIM_WORLD_H

#include "draco/node/leader.h"
#include "program.h"
#include "rig.h"

enum { EXECUTIONS_MAX = 2000, JOBS = 128, TICKS_PER_S = 20 };
enum { START_UNCONFIRMED = 1, COMPACT_UNPUBLISHED };

struct instance {
    struct replica replica;
    struct world *world;
    unsigned node;
    struct chassis_state_machine machine;
    struct draco_leader leader;
    /* Its connection to the broker. */
    struct replica_sink sink;
    struct chassis_timer timer;
    bool connected;
    unsigned batches;
};

/* An attempt in the hands of an agent. */
struct job {
    struct world *world;
    uint32_t number, attempt; /* number 0: free */
    bool started, dies;
    uint64_t beat_tick;
    struct instance *at; /* where its heartbeat is under way */
    struct chassis_ask ask;
    struct chassis_read barrier;
};

struct world {
    struct sim_workload workload;
    unsigned injected;
    struct instance *instances[SIM_NODES_MAX];
    struct chassis_prng *prng;
    uint64_t ticks;
    bool wrong, published;
    uint32_t created;
    struct known {
        bool acknowledged;
        uint32_t runs, ended; /* the status that was acknowledged */
        uint64_t granted;     /* a bit for each attempt */
    } known[EXECUTIONS_MAX + 1];
    struct job jobs[JOBS];
    /* The broker. */
    bool away;
    uint64_t events;
    char last_id[REPLICA_EVENT_ID_MAX];
};

static inline struct world *world_of(struct sim_workload *w)
{
    return chassis_container_of(w, struct world, workload);
}
void world_expect(struct world *w, bool holds, const char *what, uint64_t number);
/* Sets the functions of the workload that make and end instances. */
void world_with_instances(struct world *w);

#endif
