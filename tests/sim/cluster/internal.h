/* Shared by cluster.c, node.c, verify.c, network.c, client.c and faults.c. One thread. */
#ifndef DRAFT_SIM_INTERNAL_H
#define DRAFT_SIM_INTERNAL_H

#include <stddef.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/list.h"
#include "cluster.h"
#include "consensus/members/change.h"

#define SIM_SECRET "simulated"
enum { SIM_OPERATORS = 2, SIM_DIALS_MAX = 2 * CHASSIS_CONSENSUS_NODES_MAX };

struct cluster;

struct net_link {
    uint64_t session;
    bool up;     /* as its sender knows */
    bool broken; /* a frame was lost: nothing more arrives in this session */
    uint64_t last_ns;
    uint64_t bytes;    /* sent in all sessions */
    uint64_t peer;     /* the member at its end */
    uint64_t removals; /* of that member's node, when it admitted the sender last */
};
/* A member that a node dials. The port of an address is the machine's index plus 1. */
struct dial {
    uint64_t id; /* 0 = free */
    char address[CHASSIS_CONSENSUS_ADDRESS_MAX];
};
enum machine_state {
    MACHINE_SPARE, /* it has no member */
    MACHINE_MEMBER,
    MACHINE_LEAVING, /* its member is being removed */
    MACHINE_DEAD,    /* … and never starts again */
};
/* A machine, and the node on it. */
struct node {
    struct cluster *c;
    unsigned index;
    enum machine_state state;
    uint64_t id; /* of its member; 0 = none */
    char name[16], address[CHASSIS_CONSENSUS_ADDRESS_MAX];
    struct dial dials[SIM_DIALS_MAX];
    uint64_t removals;
    uint64_t missing; /* added to the workload's */
    bool must_vote, seen_voting, seen_complete;
    uint64_t checked_checkpoint;
    struct chassis_sim_host *host;
    struct chassis_consensus *consensus;   /* NULL while down */
    struct chassis_state_machine *machine; /* NULL while down; the workload's */
    struct chassis_state_machine outer;    /* what consensus gets: the workload's, watched */
    struct chassis_state_machine_ops outer_ops;
    bool ready, closing;
    bool miscounts;             /* its commands get other results than on the other nodes */
    bool found_damage;          /* in a script */
    bool without_power;         /* its machine answers no probe */
    struct chassis_clock clock; /* the world's, with jumps */
    int64_t clock_ns;
    struct chassis_executor *writer;
    uint64_t lag_ns; /* added to every frame from and to it */
    char store_directory[512];
    uint64_t incarnation;
    char boot_id[40];
    unsigned machine_boots;
    struct copied_file *old,
        *newest; /* of its directory: put back some time; to be put back next */
    struct chassis_executor *loop;
    struct chassis_transport transport;
    const struct chassis_transport_events *events; /* NULL until started */
    void *events_data;
    uint64_t boot;
    uint32_t version;
    uint32_t build;           /* the newest cluster version that its present build knows */
    uint32_t build_max;       /* … and any of its builds so far */
    uint32_t applied_version; /* the highest that it has applied a command in */
};
struct client {
    struct cluster *c;
    unsigned index;
    struct node *node; /* of the operation under way */
    struct sim_op op;
    bool busy, with_id;
    bool choosing; /* its next operation, for which a workload may read a store */
    unsigned tries;
    uint64_t operations, succeeded;
    struct chassis_buf command;
    char id[32];
    struct chassis_proposal proposal;
    struct chassis_read read;
};
struct operator_state {
    struct cluster *c;
    struct node *target; /* NULL while it rests */
    struct node *at;     /* that has its request */
    struct chassis_change change;
};
struct cluster {
    const struct sim_config *config;
    struct sim_workload *workload;
    struct chassis_sim *sim;
    struct chassis_prng prng; /* of the test: faults and clients */
    struct node nodes[SIM_NODES_MAX];
    unsigned n;
    struct net_link links[SIM_NODES_MAX][SIM_NODES_MAX]; /* [from][to] */
    unsigned side[SIM_NODES_MAX];                        /* nodes of different sides cannot talk */
    bool blocked[SIM_NODES_MAX][SIM_NODES_MAX];          /* [from][to]: one direction */
    double notice;     /* how likely a dead link is noticed in 20 ms */
    uint32_t *results; /* by index: what applying it gave, the same on all nodes; 0 = unknown */
    uint64_t cap_results;
    bool faults, stopping, failed;
    struct chassis_list messages;
    struct client clients[SIM_CLIENTS_MAX];
    struct sim_history history;
    struct sim_report report;
    uint64_t next_id;
    uint64_t checkpoint_entries, segment_bytes;
    uint32_t chunk_bytes;
    struct operator_state operators[SIM_OPERATORS];
    unsigned n_named;
    struct {
        enum { CLOCKS_RIGHT, CLOCKS_ONE_WRONG, CLOCKS_ANY_WRONG } mode;
        struct node *wrong; /* with CLOCKS_ONE_WRONG */
        struct chassis_prng prng;
        uint64_t index; /* of the newest entry that was applied */
        int64_t time_ns;
    } clocks;
    struct chassis_buf checkpoints; /* index and index of the configuration, of each */
};

/* A line of the trace. */
__attribute__((format(printf, 2, 3))) void cluster_trace(struct cluster *c, const char *format,
                                                         ...);

/* network.c */
extern const struct chassis_transport_ops network_ops;
void network_start(struct cluster *c);
void network_node_down(struct cluster *c, struct node *node);
void network_fini(struct cluster *c);
void network_break(struct cluster *c, unsigned from, unsigned to);

/* client.c */
void client_start(struct cluster *c);
void client_node_down(struct cluster *c, struct node *node);

/* node.c */
void node_init(struct cluster *c, unsigned index);
void node_start(struct node *node); /* nothing happens on a spare or dead machine */
/* The newest version that every node has announced at some time. */
uint32_t node_common_build(const struct cluster *c);
void node_crash(struct node *node, bool power);
void node_close(struct node *node); /* a clean shutdown; it stays down */
static inline bool node_up(const struct node *node)
{
    return node->consensus != NULL && !node->closing;
}
static inline bool node_down(const struct node *node)
{
    return node->machine == NULL;
}

/* members.c */
void members_start(struct cluster *c);
void members_node_down(struct cluster *c, struct node *node);
void members_check_frame(struct node *node, struct chassis_view frame);
/* No change is under way, and every member knows all others. */
bool members_at_rest(void *cluster);
struct chassis_change member_to_add(struct node *node, bool learner); /* names the node */
bool member_enter(struct node *node, uint64_t id, const struct member_table *table);
void member_wipe(struct node *node);
void member_removed(void *node, const char *text);

/* stores.c: real files */
void stores_open(struct cluster *c);
void stores_lose_power(struct node *node);
void stores_damage(struct node *node);
void stores_remove(struct cluster *c);

/* flips.c */
/* As chassis_sim_run, while bits flip. Nodes with unread flips are down afterwards. */
bool flips_run(struct cluster *c, uint64_t for_ns, bool (*done)(void *data));
void flips_damaged(void *node, const char *text);

/* copies.c */
struct copied_file *copy_take(struct node *node);
void copy_put_back(struct node *node, struct copied_file *files); /* takes them */
void copy_free(struct copied_file *files);

/* clocks.c */
void clocks_begin(struct cluster *c);
void clocks_boot(struct node *node); /* the machine may start with a wrong clock */
void clocks_jump(struct cluster *c);
void clocks_check_entry(struct node *node, const struct chassis_entry *entry);
void clocks_await_trust(struct cluster *c); /* a lone node defers work after a jump */
bool clocks_verify(struct cluster *c);

/* verify.c */
bool verify(struct cluster *c);

/* faults.c */
void faults_start(struct cluster *c);
void faults_installed(struct node *node); /* it has installed a checkpoint */
void faults_heal(struct cluster *c);

#endif
