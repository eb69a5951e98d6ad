/* Consensus: any service replicated by giving the chassis a state machine.
 *
 * A state machine is a pure function over a store transaction: the same commands in the same order
 * give the same records on every node. The chassis orders commands with Raft (Ongaro and Ousterhout
 * 2014; libraft) and makes them durable on a majority. It applies them in batches. A batch is one
 * store transaction, which also stores the applied index. The chassis also writes checkpoints of
 * the store and catches up lagging nodes.
 *
 * Invariants: `done` of a proposal or read is called exactly once; after CHASSIS_OK the command is
 * durable on a majority and applied on the node it was proposed at; the state machine has no clock of its
 * own: time comes with the entry.
 * Threads: propose, read and status from any; `apply` and `committed` on the apply thread;
 * `leadership` on the loop; `done` on the executor named in the request.
 * Ownership: a request is caller's memory until `done`; its command buffer is taken.
 */
#ifndef CHASSIS_CONSENSUS_H
#define CHASSIS_CONSENSUS_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/buf.h>
#include <chassis/error.h>
#include <chassis/executor.h>
#include <chassis/plugin/repository.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis_consensus;

struct chassis_entry {
    uint64_t index, term;
    int64_t time_ns;             /* of the cluster when proposed; same on all nodes */
    struct chassis_view command; /* borrowed for the call */
    uint32_t version;            /* the cluster version here: encode records and results in it */
    uint32_t level;              /* the cluster level here; for the chassis' own use */
    /* The clock of a lone node has jumped, and may return: put off what cannot be undone. */
    bool time_in_doubt;
};

/* Whether a command frees space. This decides its admission when store or disk is nearly full. */
enum chassis_frees {
    CHASSIS_FREES_NOTHING, /* refused from 90 % on */
    CHASSIS_FREES_LATER,   /* a deletion, which takes a little at first: may exceed the limit */
    CHASSIS_FREES_NOW,     /* compaction: never refused for it */
    /* Work that must end before its records can be deleted. The store admits it like a deletion.
     * A low disk refuses it earlier, so that it never takes the room that deletions need. */
    CHASSIS_FREES_EVENTUALLY,
};
/* Room in a store. */
enum chassis_room {
    CHASSIS_ROOM_ENOUGH, /* again below 85 % */
    CHASSIS_ROOM_LOW,    /* 90 % is used */
    CHASSIS_ROOM_FULL,   /* 97 % is used */
};

/* A new cluster goes on from the records of an old one, whose last writes may be lost. */
struct chassis_recovery {
    uint32_t version, level;   /* of the records, as in an entry */
    bool from_backup;          /* --restore; else --recover */
    struct chassis_buf *notes; /* append lines for the operator, such as what this node lacks */
};

struct chassis_state_machine_ops {
    /* Apply one command inside `txn`. The return value and `ret_result` go to the proposer and into
     * the de-duplication table. A negative value rejects the command, which must then have changed
     * nothing. A failure to apply (a full store, damage) must abort the process. A node stops if its
     * return value, or its result of an accepted command, differs from that of a majority. */
    int (*apply)(void *data, struct chassis_txn *txn, const struct chassis_entry *entry,
                 struct chassis_buf *ret_result);
    /* The batch up to `applied` is committed and visible to new read transactions. May be NULL. */
    void (*committed)(void *data, uint64_t applied);
    /* Whether a watcher waits for `committed`. If so, `committed` runs within 1 to 5 ms, else
     * within 20 ms. Called on the apply thread. NULL = false. */
    bool (*watched)(void *data);
    /* The store was replaced by a checkpoint: forget everything derived from it. May be NULL. */
    void (*restored)(void *data);
    /* Verify every record of a store that was just opened. Return CHASSIS_CORRUPT for damage: the
     * store is then rebuilt from checkpoint and log before it is served. NULL: records are
     * trusted. */
    int (*verify)(void *data, struct chassis_store *store, struct chassis_error *err);
    /* This node became or ceased to be leader of `term`. May be NULL. */
    void (*leadership)(void *data, bool leader, uint64_t term);
    /* Answer an unreplicated query to the leader, from memory. Any node may ask, also this one.
     * Runs on the leader's loop. NULL: CHASSIS_UNIMPLEMENTED. */
    int (*ask)(void *data, uint64_t from, struct chassis_view question,
               struct chassis_buf *ret_answer);
    /* Answer a query to this node, leader or not. On the loop. NULL: CHASSIS_UNIMPLEMENTED. */
    int (*ask_node)(void *data, uint64_t from, struct chassis_view question,
                    struct chassis_buf *ret_answer);
    /* The newest cluster version that the program knows, up to 65,535; 0 = 1. It must read and
     * write every older one, too. */
    uint32_t version;
    /* Whether `command` frees space; asked on the loop while room is low. NULL: none does. */
    enum chassis_frees (*frees)(void *data, struct chassis_view command);
    uint32_t level; /* for the chassis' own use: leave it 0 */
    /* How much this node lacks of the data that the service keeps outside the store, for all entries
     * up to `applied`. 0: it is complete. Return more than 0 while that is not known. Only a complete
     * learner becomes a voter. Asked on the loop, ten times a second. NULL: always complete. */
    uint64_t (*missing)(void *data, uint64_t applied);
    /* The number by which clients know the state that `txn` sees. --log-end and --recover print it.
     * NULL: they print the log index. */
    uint64_t (*revision)(void *data, struct chassis_txn *txn);
    /* Prepares the records for a new cluster, after the whole log was applied. No runner has started.
     * It must be as pure as `apply`, but for the notes. An error leaves all as it was. May be NULL. */
    int (*recover)(void *data, struct chassis_txn *txn, const struct chassis_recovery *recovery,
                   struct chassis_error *err);
    bool sealed; /* for the chassis' own use: leave it false */
};
struct chassis_state_machine {
    const struct chassis_state_machine_ops *ops;
    void *data;
    const char *const *tables; /* the store's tables, static; the chassis adds its own */
    unsigned n_tables;
    /* For each table the cluster version that brought it, static; NULL = all are of the first. A new
     * table goes to the end. Write to it only for entries of its version or a later one. */
    const uint32_t *table_versions;
};

/* A command to be ordered. Fill the first part, zero the rest. */
struct chassis_proposal {
    struct chassis_buf command;        /* taken */
    struct chassis_view request_id;    /* the client's draft-request-id, may be empty; borrowed
                                           until done; ≤ 64 bytes */
    uint64_t timeout_ns;               /* 0 = 10 s; then CHASSIS_OUTCOME_UNKNOWN or NO_QUORUM */
    struct chassis_executor *executor; /* where done runs; NULL = the apply thread or loop */
    /* `done` may run before a read transaction begun on this node sees what was changed (20 ms
     * at most; a linearizable read waits for it). The result is final either way. */
    bool early;
    void (*done)(struct chassis_proposal *proposal);
    /* results */
    int status;                /* from the state machine or consensus */
    struct chassis_buf result; /* caller's to free */
    uint64_t index;
    struct chassis_error error;
    /* private */
    struct chassis_task task;
    uint64_t internal[8];
    /* Fill this too if the command says what the leader has found. It then fails when another node
     * leads, so that it never follows the findings of a successor. */
    bool leader_only;
    /* Fill this too if applying the command takes microseconds and needs no particular thread. The
     * loop's thread may then apply a lone one, and run `done`. `executor` must not be a pool. */
    bool quick;
};
/* The command is forwarded to the leader in one hop when this node is not it. */
void chassis_consensus_propose(struct chassis_consensus *node, struct chassis_proposal *proposal);

/* The cluster version that this node has applied, from 1. Encode commands and questions in it. Refuse
 * requests that need a newer one. It rises when all members run a build that knows the new version.
 * It never falls. Any thread. */
uint32_t chassis_consensus_version(struct chassis_consensus *node);

/* The time of the cluster, since the epoch. Use it instead of the wall clock to decide what is due.
 * One wrong clock does not move it. It goes back if it was wrong, and so does that of entries. Any
 * thread. */
int64_t chassis_consensus_time_ns(struct chassis_consensus *node);

/* A linearizable read: `done` with status 0 means that a read transaction begun now sees everything
 * acknowledged before the read was asked for. All waiting reads share one round. */
struct chassis_read {
    uint64_t timeout_ns; /* 0 = 10 s */
    struct chassis_executor *executor;
    void (*done)(struct chassis_read *read);
    int status; /* CHASSIS_NO_QUORUM, CHASSIS_SHUTTING_DOWN … */
    struct chassis_error error;
    struct chassis_task task;
    uint64_t internal[8];
};
void chassis_consensus_read(struct chassis_consensus *node, struct chassis_read *read);

/* An unreplicated query, sent over the peer connections. It goes to the leader's ops->ask (for
 * heartbeats and state in memory) or to one node's ops->ask_node (for that node's own state). It is
 * never retried. Without a reachable target it fails with CHASSIS_NOT_LEADER or
 * CHASSIS_UNAVAILABLE. */
struct chassis_ask {
    struct chassis_buf question; /* taken */
    uint64_t timeout_ns;         /* 0 = 2 s */
    struct chassis_executor *executor;
    void (*done)(struct chassis_ask *ask);
    int status;
    struct chassis_buf answer; /* caller's to free */
    struct chassis_error error;
    struct chassis_task task;
    uint64_t internal[8];
};
void chassis_consensus_ask_leader(struct chassis_consensus *node, struct chassis_ask *ask);
void chassis_consensus_ask_node(struct chassis_consensus *node, uint64_t member,
                                struct chassis_ask *ask);

/* The store the state machine is applied to, for read transactions on any thread. The pointer may
 * change when a checkpoint is installed: hold it (acquire) only while reading, then release.
 * A node that closes waits for the release. */
struct chassis_store *chassis_consensus_store_acquire(struct chassis_consensus *node);
void chassis_consensus_store_release(struct chassis_consensus *node, struct chassis_store *store);

/* The most members of a cluster, learners included, and the size of an address with its NUL. */
enum { CHASSIS_CONSENSUS_NODES_MAX = 9, CHASSIS_CONSENSUS_ADDRESS_MAX = 256 };

/* The Raft role of a node. */
enum chassis_consensus_role {
    CHASSIS_ROLE_STARTING,
    CHASSIS_ROLE_FOLLOWER,
    CHASSIS_ROLE_CANDIDATE,
    CHASSIS_ROLE_LEADER,
};

struct chassis_consensus_member {
    uint64_t id;
    char name[64];                               /* raft.node-id */
    char address[CHASSIS_CONSENSUS_ADDRESS_MAX]; /* host:port that peers dial */
    char service[CHASSIS_CONSENSUS_ADDRESS_MAX]; /* where it serves clients, as it said when it
                                                    connected; `address` until then */
    bool connected;                              /* as seen from this node */
    uint64_t match_index;                        /* on the leader only */
    bool learner;     /* it receives the log and does not vote: send no clients there */
    bool unstarted;   /* it was added and has never connected */
    bool removing;    /* its removal is decided and not done yet */
    uint64_t missing; /* as it reported last; see `missing` of the ops */
};
struct chassis_consensus_status {
    uint64_t id, leader_id; /* leader 0 = none known */
    enum chassis_consensus_role role;
    uint64_t term, commit, applied, last_index, checkpoint_index;
    uint8_t cluster_id[16];
    unsigned n_members;
    /* By rising number. After a removal, a member's number is not its place here. */
    struct chassis_consensus_member members[CHASSIS_CONSENSUS_NODES_MAX];
    uint64_t store_used_bytes, store_limit_bytes; /* of this node */
    enum chassis_room room;                       /* the worse of this node's store and disk */
    enum chassis_room room_everywhere; /* worst of connected members; decides admission */
    uint32_t version, version_max;     /* the cluster version; the newest that the program knows */
    uint32_t level;                    /* as `version`, for the log entries of consensus itself */
    enum chassis_room disk_room; /* low: below disk_reserve_bytes; full: at most deletions fit */
    uint64_t disk_free_bytes, disk_reserve_bytes;
    bool journal_stalled, apply_stalled; /* no progress for service.stall_timeout */
    bool aside; /* stalled or short of disk space, while a majority of members is better off */
    bool left_behind; /* `aside`, and it cannot apply what the others commit */
};
/* Copies this node's latest status. Any thread; no other node is asked. */
void chassis_consensus_status(struct chassis_consensus *node,
                              struct chassis_consensus_status *ret_status);
/* NULL if there is no such member. A node that was away may not know its leader's row yet. */
static inline const struct chassis_consensus_member *
chassis_consensus_member(const struct chassis_consensus_status *status, uint64_t id)
{
    for (unsigned i = 0; i < status->n_members; i++) {
        if (status->members[i].id == id) {
            return &status->members[i];
        }
    }
    return NULL;
}

/* Hand leadership to `target` (0 = the most advanced follower). Only on the leader, else
 * CHASSIS_NOT_LEADER. `done` runs on the loop when another leader is known or it failed. */
void chassis_consensus_transfer(struct chassis_consensus *node, uint64_t target,
                                void (*done)(int status, const char *text, void *data), void *data);

#ifdef __cplusplus
}
#endif

#endif
