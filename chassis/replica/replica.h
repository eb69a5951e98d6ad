/* One node of a replicated service: its state machine, change feeds and publisher.
 *
 * A service includes replica/service.h. Simulations and tests use this header.
 *
 * Invariants: consensus replays the log before the start. No callback runs until then.
 * Threads: the loop, unless marked. Ownership: caller's memory. Fill the first part, zero the rest.
 */
#ifndef CHASSIS_REPLICA_REPLICA_H
#define CHASSIS_REPLICA_REPLICA_H

#include "replica/feed.h"
#include "replica/publish.h"

struct replica {
    const struct replica_schema *schema;
    const struct replica_events *events; /* NULL: changes are not published */
    /* Optional, as in chassis_state_machine_ops. */
    void (*leadership)(struct replica *replica, bool leader);
    int (*ask)(struct replica *replica, struct chassis_view question,
               struct chassis_buf *ret_answer);
    /* For a question to this node that is not empty. */
    int (*ask_node)(struct replica *replica, struct chassis_view question,
                    struct chassis_buf *ret_answer);
    void (*committed)(struct replica *replica); /* apply thread; also after a restore */
    bool (*watched)(struct replica *replica);   /* apply thread */
    /* Set by replica_main. */
    struct chassis *chassis;
    struct replica_sink *sink; /* NULL: there is no broker */
    int (*describe)(struct replica *replica, struct chassis_buf *ret_answer); /* for Status */
    uint64_t booted_ns;
    /* From the start on. */
    struct chassis_consensus *consensus;
    struct chassis_executor *loop;
    bool leader;
    uint64_t retain; /* later revisions are not published yet: compaction should leave them */
    /* The kit's own. */
    bool started; /* atomic */
    const char *names[REPLICA_TABLES_MAX];
    struct chassis_state_machine_ops ops;
    struct replica_feed feeds[REPLICA_HISTORIES_MAX]; /* in the schema's order */
    struct replica_publisher publisher;
    uint32_t table_versions[REPLICA_TABLES_MAX];
    /* Optional and the service's, as in chassis_state_machine_ops. */
    uint64_t (*missing)(struct replica *replica);
    /* The revision of `change` has jumped already. */
    int (*recover)(struct replica *replica, struct replica_change *change,
                   const struct chassis_recovery *recovery, struct chassis_error *err);
    void (*restored)(struct replica *replica); /* apply thread; also before the start */
};

/* The state machine to give to consensus. It refers to `replica`. */
struct chassis_state_machine replica_machine(struct replica *replica);
/* Set up the change feeds and the publisher, and enable the callbacks. */
void replica_start(struct replica *replica, struct chassis_consensus *consensus,
                   struct chassis_executor *loop);
/* Stop publishing, and close the change feeds. */
void replica_stop(struct replica *replica);

/* Append a command or question in the cluster's version. Any thread.
 * CHASSIS_FAILED_PRECONDITION if it uses a newer field, CHASSIS_INVALID_ARGUMENT beyond a bound. */
int replica_encode(struct chassis_consensus *consensus, const struct record_layout *layout,
                   const void *record, struct chassis_buf *out, struct chassis_error *err);
/* Propose a command of the node itself; requests use step.h. `done` runs on `executor`, also if
 * it cannot be encoded. */
void replica_propose(struct chassis_consensus *consensus, struct chassis_proposal *proposal,
                     const struct record_layout *layout, const void *command,
                     struct chassis_executor *executor,
                     void (*done)(struct chassis_proposal *proposal));
/* The same for what the leader has found. It fails when another node leads. */
void replica_propose_as_leader(struct chassis_consensus *consensus,
                               struct chassis_proposal *proposal,
                               const struct record_layout *layout, const void *command,
                               struct chassis_executor *executor,
                               void (*done)(struct chassis_proposal *proposal));
/* NULL if there is no such member. */
const struct chassis_consensus_member *replica_member(const struct chassis_consensus_status *status,
                                                      uint64_t id);

#endif
