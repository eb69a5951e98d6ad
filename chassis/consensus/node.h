/* The state of a consensus node, which all its parts share.
 *
 * A part calls only parts that stand before it in README.md. For those behind it, it leaves a note in
 * this struct and schedules a turn (turn.h).
 *
 * Invariants: raft_step is never re-entered (core_step asserts it); nothing is applied that is not
 * committed and durable here; `generation` counts truncations and installs, and a completion of an
 * older generation tells libraft nothing.
 * Threads: loop, but for what is marked.
 */
#ifndef CHASSIS_CONSENSUS_NODE_H
#define CHASSIS_CONSENSUS_NODE_H

#include <pthread.h>
#include <raft.h>
#include <stdatomic.h>

#include <chassis/metrics.h>

#include "base/list.h"
#include "consensus/checkpoint.h"
#include "consensus/dedupe.h"
#include "consensus/envelope.h"
#include "consensus/frame.h"
#include "consensus/identity.h"
#include "consensus/options.h"
#include "consensus/version.h"
#include "journal/journal.h"
#include "journal/slots.h"
#include "os/queue.h"

#if RAFT_VERSION_NUMBER != 2201
#error "libraft must be 0.22.1: ownership of entries and snapshots differs in other versions"
#endif

enum {
    NODE_STREAM = 1, /* of the journal */
    NODE_SUBMIT_ENTRIES = 1024,
    NODE_SUBMIT_BYTES = 1024 * 1024,
    NODE_APPLY_BATCHES = 8, /* on their way to the apply thread */
    NODE_APPLY_WAIT = 256,  /* entries for which a follower in no hurry waits, or NODE_DELAY_MS */
    NODE_DELAY_MS = 5,      /* under load nobody waits for: apply, tell at most so often */
    NODE_STORE_MS = 20,     /* … and store, if nobody watches */
    NODE_STORE_ENTRIES = 4096,  /* most in one transaction of the store */
    NODE_STORE_BYTES = 4 << 20, /* … and their bytes */
    NODE_PEER_QUEUE_BYTES = 16 * 1024 * 1024,
    NODE_INFLIGHT_ENTRIES = 4096,
    NODE_INFLIGHT_BYTES = 8 * 1024 * 1024,
    NODE_TICK_MS = 10,
};

/* A checkpoint this node is sending. */
struct checkpoint_sender {
    struct chassis_file *file;
    uint64_t index, term, size;
};

/* What a node has: its term, and the last durable entry if that is of this term, else 0. Of a node
 * that loses nothing it only ever grows. */
struct held {
    uint64_t term, index;
};
/* What this node remembers of another one. */
struct incarnation {
    uint64_t boot;    /* 0 = never seen */
    uint64_t start;   /* number of the start it came with last; 0 = it named none */
    struct held held; /* it said so, and acknowledged accordingly */
};

struct peer {
    struct chassis_consensus_member *member;
    bool up;
    uint64_t start;         /* the one it named last, which was checked; 0 = it does not name any */
    bool refused;           /* it lost data: nothing it says counts */
    bool accepts;           /* it found that this node lost none */
    enum chassis_room room; /* it said so last: what is committed must also be applied there */
    uint64_t boot;
    uint32_t version; /* that its build announced */
    struct peer_frame *first, **last;
    struct chassis_buf open; /* the frame being filled */
    size_t queued_bytes;
    uint64_t dropped;
    uint64_t commit_sent;  /* highest commit index in a message to it */
    uint64_t commit_asked; /* somebody there waits to hear of this one */
    uint64_t sent_ns;      /* when a message was sent for nothing else */
    struct checkpoint_sender sender;
};

struct apply_entry {
    struct chassis_entry entry;
    struct envelope envelope;
    struct chassis_proposal *proposal; /* ours, to be completed; or NULL */
    unsigned type;                     /* enum raft_entry_type */
    size_t offset, len;                /* of the payload in the batch */
};
struct apply_batch {
    struct chassis_task task;
    struct chassis_consensus *node;
    chassis_task_fn done; /* on the loop, when the batch is applied */
    unsigned n;
    uint64_t last_index, last_term;
    struct chassis_buf payloads;
    struct apply_entry entries[NODE_SUBMIT_ENTRIES];
};

/* A checkpoint being fetched from the leader. */
enum fetch_state {
    FETCH_IDLE,
    FETCH_RUNNING,
    FETCH_PAUSED,    /* the sender is gone; goes on with the next offer */
    FETCH_DONE,      /* every byte is here */
    FETCH_VERIFYING, /* a worker syncs and checks it */
    FETCH_COMPLETE,  /* waiting to be installed */
};
struct fetch {
    enum fetch_state state;
    uint64_t peer, index, term, size, offset;
    uint64_t asked_ns; /* when the last chunk was asked for */
    struct chassis_file *file;
    uint64_t conf_index;
    struct chassis_buf conf;
};

struct node_metrics {
    struct chassis_gauge *term, *role, *commit, *applied, *outstanding, *store_used, *room;
    struct chassis_gauge *version, *version_max, *level;
    struct chassis_counter *elections, *dropped, *checkpoints, *installs, *resubmitted, *duplicates;
    struct chassis_histogram *proposal, *batch, *sync;
};

/* sum.c */
enum { SUM_RECENT = 4096 };
struct sum_at {
    uint64_t base;  /* where it began: 0 = with the first entry, else a number drawn for it */
    uint64_t index; /* of the last entry in it */
    uint32_t value;
};
struct sum {
    pthread_mutex_t lock;
    struct sum_at now;
    bool known;                  /* `base` is */
    uint64_t first;              /* recent[index % SUM_RECENT] from here to now.index */
    uint32_t recent[SUM_RECENT]; /* values after each entry */
    struct sum_at leader;        /* to be compared when its index is applied; index 0 = none */
};

struct chassis_consensus {
    struct chassis_consensus_options o;
    char directory[384], store_directory[400];
    char boot_id[40];
    struct chassis_buf secret;
    struct identity identity;
    struct chassis_logger *log;
    struct chassis_disk *disk;
    const char **tables; /* the machine's, then ours */
    unsigned n_tables, own_table;
    struct node_metrics metrics;

    /* core */
    struct raft raft;
    bool raft_open, stepping, started;
    enum raft_state role;
    uint64_t leader;     /* known leader, 0 = none */
    bool leader_changed; /* or the term; turn.c passes it on */
    uint64_t term;
    struct chassis_slots *slots;
    struct chassis_timer raft_timer;

    /* log */
    struct chassis_journal *journal;
    uint64_t generation, last_index, durable;
    uint64_t synced;    /* by the journal, in this generation; `durable` follows in the next turn */
    uint64_t log_bytes; /* since the last checkpoint */
    uint64_t average_bytes;
    struct log_append *stalled, **stalled_last;
    unsigned appends_out;
    struct chassis_list appends;
    int64_t last_time_ns;
    struct chassis_journal_record *records;
    struct raft_entry *entries;
    struct frame_entry *frame_entries;

    /* turn */
    struct chassis_task turn;
    struct chassis_timer tick;

    struct {
        uint64_t checked_ns;
        uint64_t free_bytes;     /* of the disk then */
        uint64_t log_bytes;      /* appended since then */
        enum chassis_room disk;  /* low: only what frees space; full: nothing */
        enum chassis_room store; /* as measured last */
        uint64_t used_bytes;     /* of the store, as measured last */
        uint64_t mark;           /* end of the log then */
        uint64_t coming_bytes;   /* what entries up to the mark will take, if not contained */
        uint64_t later_bytes;    /* … and those behind it */
        uint64_t start;          /* end of the log when the node started */
    } space;

    /* peers, by id - 1 */
    struct peer peers[CHASSIS_CONSENSUS_NODES_MAX];

    /* proposals */
    struct {
        pthread_mutex_t lock;
        struct chassis_queue tasks; /* under lock: of proposals any thread handed over */
        bool batching;              /* under lock: the loop looks by itself soon; written by it */
        bool posted;                /* under lock: `task` stands in the loop's queue */
        struct chassis_task task;
    } arriving;
    struct chassis_list queue, sent, forwarded;
    uint64_t next_sequence;
    uint64_t forward_after_ns; /* the supposed leader refused: wait a little */
    struct chassis_proposal **buckets;
    atomic_uint outstanding; /* any thread */
    atomic_ullong outstanding_bytes;
    atomic_bool refusing; /* any thread: closing */
    unsigned n_forwarded;

    /* reads */
    struct chassis_list reads_waiting, reads_round, reads_apply;
    uint64_t round, round_term, round_index, round_mask, round_ns;
    uint64_t read_floor; /* as leader: reads wait for this index */
    uint64_t ask_sequence;
    bool asking; /* as follower: a READ_ASK is out */
    uint64_t asked_ns;

    /* queries */
    struct chassis_list queries;

    /* apply */
    uint64_t commit;
    uint64_t apply_next;    /* to be sent to the apply thread */
    uint64_t applied;       /* in the store, visible to a read transaction that begins now */
    uint64_t apply_wanted;  /* somebody waits until this index is applied */
    uint64_t applied_at_ns; /* when a batch was sent to the apply thread last */
    bool delaying;          /* `delay` is armed */
    struct chassis_timer delay;
    unsigned batches_out;
    bool apply_held; /* a fetched checkpoint is about to be installed */
    struct apply_batch *batches_running[NODE_APPLY_BATCHES];
    struct apply_batch *batches_free[NODE_APPLY_BATCHES];
    unsigned n_batches_free;
    bool leading; /* the machine was told that it leads */
    uint64_t leading_term;
    chassis_consensus_ready_cb ready;
    void *ready_data;
    struct {
        struct dedupe *dedupe;
        uint64_t applied, term;  /* of the newest entry, stored or in `txn` */
        struct chassis_txn *txn; /* what is applied and not stored yet; NULL = nothing */
        uint64_t stored_ns;      /* when it was stored last */
        uint64_t store_ns;       /* what that took */
        unsigned entries;        /* in txn, as the bytes */
        size_t bytes;
        bool armed; /* `timer` */
        struct chassis_timer timer;
    } applier;                       /* the apply thread's own */
    _Atomic uint64_t stored;         /* apply thread -> loop: index of the store */
    _Atomic uint64_t store_wanted;   /* loop -> apply thread: store this much at once */
    struct chassis_task stored_task; /* apply thread -> loop */
    struct chassis_task store_task;  /* loop -> apply thread */
    struct chassis_task flush_task, flushed_task; /* to and fro, when the node closes */
    bool apply_flushing, apply_flushed;
    uint64_t ready_index;            /* a follower is ready when this is applied */
    atomic_bool stored_on, store_on; /* the task stands in a queue */
    struct chassis_store *store;
    struct {
        pthread_mutex_t lock;
        unsigned users;        /* of `store`; under lock, as the pointer itself for other threads */
        struct old_store *old; /* under lock */
    } stores;
    atomic_bool store_damaged; /* any thread: a damaged record was met */
    uint64_t begun_ns;
    unsigned crashes; /* ends without a clean stop in a row, before this start */

    /* checkpoints */
    uint64_t checkpoint_index, checkpoint_term, checkpoint_conf_index;
    struct chassis_buf checkpoint_conf;
    uint64_t conf_index;        /* of the newest committed configuration */
    uint64_t checkpoint_low_ns; /* a low disk causes none before */
    uint64_t checkpoint_retry;  /* applied index when one failed */
    struct snapshot_job *job;   /* one at a time: writing or installing */
    struct chassis_list checkpoint_requests;
    struct raft_snapshot_metadata installing; /* index != 0 while the core waits for it */
    struct fetch fetch;

    /* close */
    bool closing, answered, stopping_transport, journal_closing;
    uint64_t close_deadline_ns;
    void (*closed)(void *data);
    void *closed_data;
    struct chassis_task start_task, close_task;
    bool transport_started;
    bool met_peers;                          /* others may know the number of this start */
    struct chassis_journal_append bootstrap; /* the first log entry */
    bool bootstrapping;
    struct chassis_file *lock;

    struct {
        uint32_t build;      /* constant */
        atomic_uint cluster; /* as applied; written by the apply thread, read by any */
        bool bootstrapped;   /* this start wrote the first log entry */
        uint64_t awaited_ns; /* until when a follower that starts waits for it to rise */
    } version;

    struct {
        pthread_mutex_t lock;
        struct incarnation peers[CHASSIS_CONSENSUS_NODES_MAX]; /* by id - 1; under lock */
        bool dirty;                                            /* under lock */
        bool grown; /* somebody has more than was written */
        bool writing;
        uint64_t written_ns, sent_ns;
        struct chassis_task task;
        struct held started, sent; /* of this node */
        uint64_t sent_sum;         /* index */
    } incarnations;
    struct sum sum;
    struct chassis_list transfers;
    struct chassis_list posted; /* under status_lock: transfers on their way to the loop */

    /* what others see */
    pthread_mutex_t status_lock;
    struct chassis_consensus_status status;
};

static inline uint64_t node_now(struct chassis_consensus *n)
{
    return chassis_now_ns(n->o.loop);
}
/* Room in the sender's store, in an APPEND_RESULT: as its capacity, which libraft's is not used for,
 * and as a feature that libraft does not have. */
enum { NODE_CAPACITY_STORE_LOW = 1, NODE_FEATURE_STORE_FULL = 0x8000 };
static inline bool node_alone(const struct chassis_consensus *n)
{
    return n->identity.n_members == 1;
}
/* The time for a new entry. It never goes back. */
static inline int64_t node_leader_time(struct chassis_consensus *n)
{
    int64_t now = chassis_wall_ns(n->o.clock);
    return now > n->last_time_ns ? now : n->last_time_ns;
}
/* CHASSIS_BAD_VERSION if this build is too old for `version`. Any thread. */
static inline int node_check_version(const struct chassis_consensus *n, uint32_t version,
                                     struct chassis_error *err)
{
    return version_check(n->identity.members[n->identity.id - 1].name, n->version.build, version,
                         err);
}
/* Something happened: close the turn's batches at its end. */
static inline void node_schedule(struct chassis_consensus *n)
{
    chassis_defer(n->o.loop, &n->turn);
}
/* Have a turn after `delay_ns`, or sooner: for what is put off while nobody waits for it. */
void node_schedule_after(struct chassis_consensus *n, uint64_t delay_ns);
/* Log and end the process: what follows cannot be trusted. */
_Noreturn void node_fatal(struct chassis_consensus *n, const char *what,
                          const struct chassis_error *err);
/* Somebody waits until `index` is applied here and stored: make no pause. */
void node_want_applied(struct chassis_consensus *n, uint64_t index);

#endif
