/* Options and lifecycle of a consensus node, for the runtime, tests and the simulation.
 *
 * Open blocks while it reads and verifies the files. After start the node runs on its executors.
 * Close is asynchronous and ends with `closed`. Abandon acts like a crash.
 *
 * Invariants: at a cluster's first start each node writes the same first log entry by itself. That is
 * safe because all have the same list: its digest is the cluster id, and nodes of other clusters are
 * refused. Later the list is ignored, but one that moves a member is refused until the members have
 * changed (change.h).
 * Threads: open, start and abandon from the thread that boots; everything else as in
 * <chassis/consensus.h>. Ownership: what the options point to must outlive the node, except texts,
 * which are copied.
 */
#ifndef CHASSIS_CONSENSUS_OPTIONS_H
#define CHASSIS_CONSENSUS_OPTIONS_H

#include <chassis/consensus.h>
#include <chassis/log.h>

#include "consensus/peers/transport.h"
#include "os/disk.h"
#include "os/os.h"

#define CHASSIS_STORE_BYTES_DEFAULT (UINT64_C(16) << 30)

/* The chassis' own table in the store. It follows the state machine's tables. */
#define CHASSIS_CONSENSUS_TABLE "chassis"

/* The question to one node that `describe` of the options answers, instead of the state machine. */
#define CHASSIS_CONSENSUS_DESCRIBE "draft.cluster.v1.NodeStatus?"

#define CHASSIS_CONSENSUS_REPAIR                                                                   \
    "replace this node, or restore a backup: see docs/guide/recovery.md"

/* Bugs injected on purpose, so that a test can show that the simulation finds them. Never set
 * outside tests. */
enum chassis_consensus_injected {
    CHASSIS_INJECTED_NONE = 0,
    CHASSIS_INJECTED_ACK_BEFORE_SYNC = 1,  /* entries count as durable when handed to the journal */
    CHASSIS_INJECTED_FORGOTTEN_VOTE = 2,   /* term and vote are not written */
    CHASSIS_INJECTED_STALE_READ = 4,       /* reads are confirmed without asking the others */
    CHASSIS_INJECTED_NO_GENERATION = 8,    /* completions of truncated writes count */
    CHASSIS_INJECTED_NO_DEDUPE = 16,       /* a resubmitted command is applied twice */
    CHASSIS_INJECTED_EARLY_UPGRADE = 32,   /* the version rises without members that are away */
    CHASSIS_INJECTED_NO_BARRIER = 1 << 12, /* a new leader changes the members at once */
    CHASSIS_INJECTED_LEARNER_READS = 1 << 13,     /* learners count for a read */
    CHASSIS_INJECTED_OLD_CONFIGURATION = 1 << 14, /* a checkpoint has the one of its start */
    CHASSIS_INJECTED_OWN_CLOCK = 1 << 20,         /* a node takes the time from its own clock */
    CHASSIS_INJECTED_TRUSTED_MISS = 1 << 24,      /* the store's "not found" is not verified */
    CHASSIS_INJECTED_TRUSTED_COPY = 1 << 25,      /* nor is what scans and checkpoints read */
};

struct chassis_consensus_records;

struct chassis_consensus_options {
    const char *name;           /* of this node; must be in the list */
    const char *const *members; /* "name@host:port"; the same list, in any order, on all nodes */
    unsigned n_members;         /* 1 … CHASSIS_CONSENSUS_NODES_MAX */
    struct chassis_view secret; /* of the cluster; part of the cluster id; may be empty */
    struct keyring *keyring; /* borrowed: `secret`, and what replaces it; NULL = it never changes */

    const char *directory;       /* identity, term, checkpoints, journal/ */
    const char *store_directory; /* NULL = directory/store */
    struct chassis_disk *disk;
    struct chassis_clock *clock;
    struct chassis_executor *loop, *writer, *preparer, *apply, *worker;
    const struct chassis_repository *repository;
    uint64_t store_bytes_max; /* 0 = CHASSIS_STORE_BYTES_DEFAULT */
    const struct chassis_state_machine *machine;
    const struct chassis_consensus_records *records; /* NULL unless it replicates streams */
    struct chassis_transport *transport;             /* NULL: a lone node that cannot grow */
    struct chassis_logger *log;                      /* NULL = module "consensus" */

    unsigned election_ms;  /* 0 = 1000 */
    unsigned heartbeat_ms; /* 0 = 50 */
    unsigned probe_ms;     /* until a probe of a silent member has no answer; 0 = 200 */
    bool no_probes;        /* and so no early elections */
    unsigned stall_ms;     /* without progress of the journal or the apply thread; 0 = 2000 */

    uint64_t checkpoint_entries; /* since the last one; 0 = 100,000, more for a large store */
    uint64_t checkpoint_bytes;   /* of log since the last one; 0 = 64 MiB */
    uint64_t trailing_entries;   /* kept in the log behind a checkpoint; 0 = 8,192 */
    uint64_t trailing_bytes;     /* 0 = 16 MiB */
    uint64_t segment_bytes;      /* of the journal; 0 = its default */
    uint64_t reserve_bytes;      /* free space below which proposals are refused; 0 = 3 segments */
    uint64_t disk_tenth_bytes;   /* bounds the defaults of reserve and trailing log; 0 = no bound */
    unsigned idle_mark_ms;       /* of the journal; 0 = its default */
    uint64_t scrub_ms;           /* for one reading of a journal without streams; 0 = never */
    uint64_t compare_ms;         /* between two comparisons of states; 0 = only on request */

    unsigned proposals_max;       /* outstanding; 0 = 16,384 */
    uint64_t proposals_bytes_max; /* 0 = 64 MiB */
    uint32_t command_bytes_max;   /* 0 = 2 MiB */
    uint32_t chunk_bytes;         /* of a checkpoint being sent; 0 = 256 KiB */

    uint64_t seed;       /* of election jitter; 0 = random */
    const char *boot_id; /* NULL = the kernel's; simulations give their own */
    unsigned injected;   /* enum chassis_consensus_injected; tests only */

    /* Of the program around the node. They run on the loop and may be NULL. */
    int (*describe)(void *data, struct chassis_buf *ret_answer);
    void (*removed)(void *data, const char *text); /* from its cluster: close the node */
    /* It has the log of a majority, and another state. `damaged` follows. */
    void (*differs)(void *data, const char *text);
    void *data;
    /* The store is marked as damaged: end the process. Once, on any thread. */
    void (*damaged)(void *data, const char *text);
};

/* Reads identity, term and vote, checkpoint, store and journal. Damage is refused with file and
 * offset. Nothing runs yet. Their consistency is checked at start, on the loop. */
int chassis_consensus_open(const struct chassis_consensus_options *options,
                           struct chassis_consensus **ret_node, struct chassis_error *err);
/* Joins the cluster. `ready` (may be NULL) runs once on the loop. Status 0: a leader is known and
 * earlier commits are applied here. An error: log, checkpoint and store are inconsistent, and the
 * node does nothing until it is closed. */
typedef void (*chassis_consensus_ready_cb)(int status, const char *text, void *data);
void chassis_consensus_start(struct chassis_consensus *node, chassis_consensus_ready_cb ready,
                             void *data);
/* Hand over leadership if it is ours, end what is outstanding, write the clean-shutdown marks, free.
 * `closed` runs on the loop. Call from any thread, once. */
void chassis_consensus_close(struct chassis_consensus *node, void (*closed)(void *data),
                             void *data);
/* Free everything without writing, as a crash would: after the executors of the node are gone. */
void chassis_consensus_abandon(struct chassis_consensus *node);

/* Before start: sets the address of a node whose list holds only itself, such as one with port 0.
 * It counts as long as the node is the only member. */
void chassis_consensus_set_address(struct chassis_consensus *node, const char *address);

/* Before start: sets the address for clients, if it differs from the one for peers. Peers learn it
 * when they connect. */
void chassis_consensus_set_service_address(struct chassis_consensus *node, const char *address);

/* CHASSIS_CONFIG if the newest checkpoint has tables that the machine lacks: the store could not be
 * rebuilt. At the start; blocks for a read. */
int chassis_consensus_check_tables(struct chassis_consensus *node, struct chassis_error *err);
/* Durably marks the store as damaged, so that the next start rebuilds it from checkpoint and log.
 * From now on the node refuses commands and read transactions. Any thread; blocks for a write. */
void chassis_consensus_mark_damaged(struct chassis_consensus *node, const char *why);

/* Requests a checkpoint of everything applied so far, after any that is being written. `done` runs
 * on the loop with the checkpoint's index; status and path are updated by then.
 * CHASSIS_ALREADY_EXISTS if nothing was applied since the last checkpoint. */
void chassis_consensus_checkpoint(struct chassis_consensus *node,
                                  void (*done)(int status, uint64_t index, void *data), void *data);
/* CHASSIS_CORRUPT if that checkpoint of the node is damaged. The node then writes a new one as soon
 * as it can. Any thread; reads the whole file. */
int chassis_consensus_verify_checkpoint(struct chassis_consensus *node, const char *path,
                                        struct chassis_error *err);
/* Path of the newest checkpoint, "" if none; for backups. */
void chassis_consensus_checkpoint_path(struct chassis_consensus *node, char out[512]);

#endif
