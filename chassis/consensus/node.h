/* The state of a consensus node, which all its parts share.
 *
 * A part calls only the parts listed before it in README.md. To reach a later part, it sets a field
 * of this struct and schedules an iteration (iteration.h).
 *
 * Invariants: raft_step is never re-entered (core_step asserts it); nothing is applied that is not
 * committed and durable here; `generation` counts truncations and installs, and a completion of an
 * older generation tells libraft nothing.
 * Threads: the loop, unless marked otherwise.
 */
#ifndef CHASSIS_CONSENSUS_NODE_H
#define CHASSIS_CONSENSUS_NODE_H

#include <pthread.h>
#include <raft.h>
#include <stdatomic.h>

#include <chassis/metrics.h>

#include "base/list.h"
#include "consensus/checkpoint/checkpoint.h"
#include "consensus/dedupe.h"
#include "consensus/envelope.h"
#include "consensus/peers/frame.h"
#include "consensus/identity.h"
#include "consensus/integrity.h"
#include "consensus/observer.h"
#include "consensus/options.h"
#include "consensus/space_plan.h"
#include "consensus/version.h"
#include "journal/raft_log.h"
#include "journal/slots.h"
#include "os/queue.h"
#include "os/stall.h"

#if RAFT_VERSION_NUMBER != 2201
#error "libraft must be 0.22.1: ownership of entries and snapshots differs in other versions"
#endif

enum {
    NODE_STREAM = 1, /* of the journal, unless the options name another */
    NODE_SUBMIT_ENTRIES = 1024,
    NODE_SUBMIT_BYTES = 1024 * 1024,
    NODE_APPLY_BATCHES = 8,     /* on their way to the apply thread */
    NODE_APPLY_WAIT = 256,      /* a follower may wait NODE_DELAY_MS for so many entries */
    NODE_DELAY_MS = 5,          /* delay of applies and commit notices without waiters */
    NODE_LONE_BYTES = 4096,     /* most of a command that the loop's thread applies */
    NODE_STORE_MS = 20,         /* delay of store commits without watchers */
    NODE_STORE_ENTRIES = 4096,  /* most in one transaction of the store */
    NODE_STORE_BYTES = 4 << 20, /* … and their bytes */
    NODE_PEER_QUEUE_BYTES = 16 * 1024 * 1024,
    NODE_INFLIGHT_ENTRIES = 4096,
    NODE_INFLIGHT_BYTES = 8 * 1024 * 1024,
    NODE_TICK_MS = 10,
    NODE_IDLE_TICK_MS = 100, /* of the only member, while it has no work */
    /* For the members that this node knows of, and for those that were added while it was away. */
    NODE_SLOTS = 2 * CHASSIS_CONSENSUS_NODES_MAX,
};

/* A checkpoint this node is sending. */
struct checkpoint_sender {
    struct chassis_file *file;
    uint64_t index, term, size;
    uint64_t asked_ns; /* for the last piece */
};

/* A node's term, and its last durable index if that entry is of this term, else 0. The pair never
 * falls unless the node loses data. */
struct held {
    uint64_t term, index;
};
/* What this node remembers of another one. */
struct incarnation {
    uint64_t id;      /* of the member; 0 = free */
    uint64_t boot;    /* 0 = never seen */
    uint64_t start;   /* its last start number; 0 = it sent none */
    struct held held; /* as it reported and acknowledged */
};

/* What a node says of itself (health.c). Zeros: it is well. */
struct health_report {
    bool stalled; /* now or of late */
    enum chassis_room disk;
    enum reclaim reclaim;
    enum disk_accepts stores;
    uint64_t at_ns;
    uint64_t low_ns; /* since when its disk is low */
};

/* The leader tests whether a learner is in step: it must reach `index` within an election timeout. */
struct learner_round {
    uint64_t term, index, begun_ns;
    bool reached;
};
/* What a member said of itself last (members.h); its `missing` is with the member. */
struct member_report {
    uint64_t index;
    bool drained;
    uint64_t awaited_ns; /* since when this node, as leader, waits for `drained` */
};

/* Whether a member is there (presence.c). */
struct contact {
    enum chassis_presence found; /* never CHASSIS_LEAVING */
    bool leaving, probing;
    uint64_t heard_ns;        /* its last message */
    uint64_t silent_since_ns; /* the same, less the time in which this node did not listen */
    uint64_t closed_ns;       /* when the stream to it closed last */
    uint64_t probed_ns;       /* when the last probe began */
};

enum failover_state { FAILOVER_TRUSTING, FAILOVER_HURRYING, FAILOVER_SUSPECTING };

/* A member in its slot. The slot is zeroed when the member has gone. */
/* The last append with entries that a peer was sent over its present connection. */
struct sent_append {
    uint64_t term, prev, match;
    uint64_t at_ns;
    size_t bytes;
};

struct peer {
    struct chassis_consensus_member *member; /* NULL = the slot is free */
    bool up;
    uint64_t start;         /* its last verified start number; 0 = it sends none */
    bool refused;           /* it lost data: its messages are ignored */
    bool accepts;           /* it confirmed that this node lost no data */
    bool refuses;           /* it says that this node lost data */
    enum chassis_room room; /* as last reported; committed entries must fit there too */
    struct health_report health;
    struct contact contact;
    uint64_t boot;
    uint32_t version; /* that its build announced */
    struct peer_frame *first, **last;
    struct chassis_buf open; /* the frame being filled */
    size_t queued_bytes;
    uint64_t dropped;
    uint64_t commit_sent;      /* highest commit index in a message to it */
    uint64_t commit_asked;     /* a caller there waits for this commit index */
    uint64_t sent_ns;          /* when `commit_sent` last rose */
    uint64_t read_round;       /* the last one that it confirmed */
    uint64_t answered_ns;      /* when it answered an append last */
    uint64_t connections;      /* counts each time that one began or ended */
    uint64_t address_revision; /* of the member table that its address is from */
    struct sent_append append;
    struct learner_round round;
    struct member_report report;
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
    bool lone;   /* one small, quick command, and nothing else is under way */
    bool stores; /* the transaction ends with it */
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
    struct chassis_gauge *voters, *learners, *connected, *missing;
    struct chassis_counter *changes;
    struct chassis_histogram *proposal, *batch, *sync;
};

/* checksum.c */
enum { SUM_RECENT = 4096 };
struct sum_at {
    uint64_t base;  /* 0 = covers all entries, else the random id of a later start */
    uint64_t index; /* of the last entry in it */
    uint32_t value;
};
struct sum {
    pthread_mutex_t lock;
    struct sum_at now;
    bool known;                  /* `base` is valid */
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
    bool leader_changed; /* or the term; iteration.c passes it on */
    uint64_t term;
    struct chassis_slots *slots;
    struct chassis_timer raft_timer;

    /* log */
    struct chassis_journal *journal;
    uint32_t log_stream;
    struct {
        struct chassis_journal_raft_log log;
        uint64_t seen;           /* with `o.records`, no later entry is applied */
        uint64_t term, term_end; /* the row of `terms` that was read last */
        uint64_t bytes_put;      /* of the journal, as counted in `log_bytes` */
    } streams;                   /* records.c */
    uint64_t generation, last_index, durable;
    uint64_t synced;    /* by the journal, this generation; `durable` follows next iteration */
    uint64_t log_bytes; /* since the last checkpoint */
    uint64_t average_bytes;
    struct log_append *stalled, **stalled_last;
    unsigned appends_out;
    struct chassis_list appends;
    int64_t last_time_ns; /* of the newest entry; clocks.c keeps it */
    struct chassis_journal_record *records;
    struct raft_entry *entries;
    struct frame_entry *frame_entries;

    /* scheduling */
    struct chassis_task iteration;
    struct chassis_timer tick;
    bool idle; /* `tick` is armed with NODE_IDLE_TICK_MS */

    struct {
        uint64_t checked_ns;
        uint64_t free_bytes;             /* of the disk at checked_ns */
        uint64_t log_bytes;              /* appended since then */
        enum chassis_room disk;          /* as planned last, like `accepts` and `stores` */
        enum chassis_room store;         /* as measured last */
        uint64_t used_bytes;             /* of the store, as measured last */
        uint64_t mark;                   /* last log index at that measurement */
        uint64_t coming_bytes;           /* unmeasured size of the entries up to `mark` */
        uint64_t later_bytes;            /* the same for later entries */
        uint64_t start;                  /* end of the log when the node started */
        uint64_t live_bytes, dead_bytes; /* on the disk at checked_ns */
        enum reclaim reclaim;
        bool is_freeing;      /* as in struct disk_facts */
        uint64_t expected_ns; /* until then, garbage is expected to give room back */
        uint64_t waiting_ns;  /* since when commands wait for that room; 0 = none does */
        uint64_t held_ns;     /* until then, commands count as waiting for a follower's room */
        enum disk_accepts accepts, stores;
        enum disk_accepts majority; /* what a majority of the voters stores, by their reports */
        bool shrinks;               /* `shrinks_store` of the plan */
        uint64_t burst_bytes;       /* `burst` of the plan */
        uint64_t file_bytes;        /* of the store, while the disk is low */
        const char *deletion;       /* how an operator deletes data of this service; may be NULL */
        uint64_t measured_index, checkpoint_bytes; /* the checkpoint that was measured last */
        char refusal[CHASSIS_ERROR_TEXT_MAX];
        uint64_t shrunk_index;      /* applied when the store shrank; see space_wants_checkpoint */
        struct chassis_task shrink; /* loop -> apply thread */
        atomic_bool shrinking;      /* that task is queued or runs */
        _Atomic uint64_t unshrunk_bytes; /* of free pages that the file could not give back */
        bool (*compact)(void *data);
        void *compact_data;
    } space;

    struct {
        struct chassis_stall blocked, computing; /* of the apply thread */
        struct chassis_stall worse_off;          /* than a majority of the members */
        bool journal_stalled, apply_stalled;
        bool aside;            /* unwell, while a majority is better off */
        uint64_t remember_ns;  /* a stall is reported until then */
        uint64_t hand_over_ns; /* earliest time of the next attempt */
        struct health_report sent;
    } health;

    struct {
        bool leaving;
        bool stale;      /* `digest` is to be computed again */
        uint32_t digest; /* of what the observers were told last */
        uint64_t ticked_ns;
        struct chassis_list observers;
    } presence;

    struct {
        enum failover_state state;
        uint64_t term, suspect;        /* the leader of that term; 0 once a leader is heard */
        uint64_t stand_ns;             /* the next pre-vote */
        uint64_t held_ns;              /* none before, as another node has got this one's */
        uint64_t held_for, held_index; /* that node, and the end of its log */
        uint64_t until_ns;             /* the end of the haste */
        uint64_t led_term;             /* the last one in which this node led */
    } failover;

    /* peers, this node too; see peer_find and peer_foreach */
    struct peer peers[NODE_SLOTS];
    struct chassis_consensus_member *self;

    struct {
        pthread_mutex_t lock;
        struct member_table table;    /* the loop writes it under the lock */
        struct member_table *applied; /* under lock: a table for the loop to adopt, or NULL */
        atomic_bool offered;          /* `applied` is set */
        bool unsaved;                 /* the file `members` is older than `table` */
        bool removed;                 /* this node */
        uint64_t looked_ns, reported_ns, saved_ns, mark_ns;
        struct chassis_consensus_member slots[NODE_SLOTS];
        struct chassis_consensus_member
            configured; /* of a node that was given no list; or no name */
        uint64_t barrier_term, busy_index, hand_over_ns; /* as leader; see reconcile.c */
        struct chassis_list reading;                     /* under lock */
        struct chassis_list requests, tasks;
        unsigned n_tasks;
    } members;

    /* proposals */
    struct {
        pthread_mutex_t lock;
        struct chassis_queue tasks; /* under lock: proposals from any thread */
        bool batching;              /* under lock, set by the loop: it needs no wake-up */
        bool posted;                /* under lock: `task` is queued on the loop */
        atomic_uint deferred;       /* proposals that come at the end of an iteration elsewhere */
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
    uint64_t round, round_term, round_index, round_ns;
    uint64_t read_floor; /* as leader: reads wait for this index */
    uint64_t elected_ns;
    uint64_t ask_sequence;
    bool asking; /* as follower: a READ_ASK is out */
    uint64_t asked_ns;

    /* queries */
    struct chassis_list queries;

    /* apply */
    uint64_t commit;
    uint64_t apply_next;    /* to be sent to the apply thread */
    uint64_t applied;       /* in the store, visible to a read transaction that begins now */
    uint64_t apply_wanted;  /* a caller waits for this index */
    uint64_t apply_pause;   /* no later entry is sent until compare.c has seen it; 0 = none */
    uint64_t applied_at_ns; /* when a batch was sent to the apply thread last */
    bool delaying;          /* `delay` is armed */
    struct chassis_timer delay;
    unsigned batches_out;
    bool apply_held; /* a fetched checkpoint is about to be installed */
    struct apply_batch *batches_running[NODE_APPLY_BATCHES];
    struct apply_batch *batches_free[NODE_APPLY_BATCHES];
    unsigned n_batches_free;
    bool leading; /* as last reported to the state machine */
    uint64_t leading_term;
    chassis_consensus_ready_cb ready;
    void *ready_data;
    struct {
        struct dedupe *dedupe;
        uint64_t applied, term;  /* of the newest entry, stored or in `txn` */
        struct chassis_txn *txn; /* applied but not yet stored; NULL = none */
        uint64_t stored_ns;      /* time of the last store commit */
        uint64_t store_ns;       /* its duration */
        unsigned entries;        /* this and `bytes`: in `txn` */
        size_t bytes;
        bool armed; /* `timer` is armed */
        struct chassis_timer timer;
    } applier;                       /* the apply thread's own */
    atomic_uint entries_run;         /* apply thread -> loop: a sign of progress */
    _Atomic uint64_t stored;         /* apply thread -> loop: index of the store */
    _Atomic uint64_t store_wanted;   /* loop -> apply thread: store this much at once */
    struct chassis_task stored_task; /* apply thread -> loop */
    struct chassis_task store_task;  /* loop -> apply thread */
    struct chassis_task flush_task, flushed_task; /* request and reply when closing */
    bool apply_flushing, apply_flushed;
    uint64_t ready_index;            /* a follower is ready when this is applied */
    atomic_bool stored_on, store_on; /* the task is queued */
    struct chassis_store *store;
    struct {
        pthread_mutex_t lock;
        unsigned users;        /* of `store`; the lock also guards that pointer for other threads */
        struct old_store *old; /* under lock */
    } stores;
    atomic_bool store_damaged; /* any thread: a damaged record was found */
    uint64_t begun_ns;
    unsigned crashes; /* unclean stops in a row before this start */

    /* checkpoints */
    uint64_t checkpoint_index, checkpoint_term, checkpoint_conf_index;
    struct chassis_buf checkpoint_conf;
    uint64_t checkpoint_low_ns;          /* for a retry on a low disk; 0 = none was tried there */
    uint64_t checkpoint_entry_ns;        /* earliest time for the next entry that allows one */
    _Atomic uint64_t checkpoint_written; /* worker -> loop: bytes of the one in flight */
    uint64_t checkpoint_due_ns;          /* of replicated streams, by time; 0 = not set */
    uint64_t checkpoint_store_bytes;     /* size of the store at the last one */
    uint64_t checkpoint_lacked;          /* bytes on the disk, at the last attempt */
    uint64_t checkpoint_retry;           /* applied index when one failed */
    atomic_bool checkpoint_wanted;       /* any thread: the store or the last one is in doubt */
    uint64_t checkpoint_wanted_ns;       /* earliest time for the next such one */
    atomic_bool checkpoint_damaged;      /* any thread: the last one is known to be */
    uint64_t damaged_through;            /* the log up to here is to be dropped; 0 = none */
    struct snapshot_job *job;            /* one at a time: writing or installing */
    uint64_t job_store_bytes;            /* size of the store when it began */
    struct chassis_list checkpoint_requests;
    struct raft_snapshot_metadata installing; /* index != 0 while the core waits for it */
    struct fetch fetch;
    uint64_t fetch_retry_ns, fetch_complain_ns; /* after the disk has refused one */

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
    bool founding_held; /* founding.h */
    struct chassis_file *lock;

    struct {
        uint32_t build;      /* constant */
        atomic_uint cluster; /* as applied; written by the apply thread, read by any */
        bool bootstrapped;   /* this start wrote the first log entry */
        uint64_t awaited_ns; /* a starting follower waits for a rise until then */
    } version;

    struct {
        pthread_mutex_t lock;
        struct incarnation peers[NODE_SLOTS]; /* in any order; under lock */
        struct incarnation spare;             /* under lock: for one that finds no place */
        bool dirty;                           /* under lock */
        bool grown;                           /* a peer holds more than the file says */
        bool writing;
        uint64_t written_ns, sent_ns;
        struct chassis_task task;
        struct held started, sent; /* of this node */
        uint64_t sent_sum;         /* index of the last checksum sent */
    } incarnations;
    struct sum sum;
    struct clocks *clocks;
    struct results *results;
    struct comparison *comparison;
    struct chassis_list transfers;
    struct chassis_list posted; /* under status_lock: transfers posted to the loop */

    /* status for other threads */
    pthread_mutex_t status_lock;
    struct chassis_consensus_status status;
};

static inline uint64_t node_now(struct chassis_consensus *n)
{
    return chassis_now_ns(n->o.loop);
}
/* An APPEND_RESULT reports the room in the sender's store. It uses libraft's capacity field, which
 * is otherwise unused, and a feature bit that libraft does not define. */
enum { NODE_CAPACITY_STORE_LOW = 1, NODE_FEATURE_STORE_FULL = 0x8000 };
/* Visits the slots that are in use, this node's too. */
#define peer_foreach(p, n)                                                                         \
    for (__typeof__(&(n)->peers[0]) p = (n)->peers; p != (n)->peers + NODE_SLOTS; p++)             \
        if (p->member != NULL)
/* Below NODE_SLOTS. */
static inline unsigned peer_slot(const struct chassis_consensus *n, const struct peer *p)
{
    return (unsigned)(p - n->peers);
}
/* By the newest configuration, which a follower may drop again. So do not keep the answer. */
static inline bool node_votes(const struct chassis_consensus *n, uint64_t id)
{
    const struct raft_configuration *c = &n->raft.configuration;
    for (unsigned i = 0; n->raft_open && i < c->n; i++) {
        if (c->servers[i].id == id) {
            return c->servers[i].role == RAFT_VOTER;
        }
    }
    return false;
}
static inline unsigned node_voters(const struct chassis_consensus *n)
{
    const struct raft_configuration *c = &n->raft.configuration;
    unsigned voters = 0;
    for (unsigned i = 0; n->raft_open && i < c->n; i++) {
        voters += c->servers[i].role == RAFT_VOTER;
    }
    return voters;
}
/* Whether this node or a connected voter is in that state. */
static inline bool node_any_voter_is(const struct chassis_consensus *n, enum reclaim reclaim)
{
    peer_foreach (p, n) {
        if (p->up && p->health.reclaim == reclaim && node_votes(n, p->member->id)) {
            return true;
        }
    }
    return n->space.reclaim == reclaim;
}
static inline bool node_only_voter(const struct chassis_consensus *n)
{
    return node_voters(n) == 1 && node_votes(n, n->identity.id);
}
/* How many tables, from the first on, have values with a seal (store/seal.h). */
static inline unsigned machine_sealed_tables(const struct chassis_state_machine *machine)
{
    return machine->ops->sealed ? machine->n_tables : 0;
}
/* The only member. */
static inline bool node_alone(const struct chassis_consensus *n)
{
    return n->members.table.n == 1;
}
static inline bool node_stalled(const struct chassis_consensus *n)
{
    return n->health.journal_stalled || n->health.apply_stalled;
}
/* The cluster goes on while this node cannot follow, so it would keep its callers waiting. */
static inline bool node_left_behind(const struct chassis_consensus *n)
{
    return n->health.aside && (node_stalled(n) || n->stalled != NULL);
}
/* The free space below which the disk is low. */
static inline uint64_t node_low_mark(const struct chassis_consensus *n)
{
    return space_plan_low_mark(&(struct disk_facts){.reserve = n->o.reserve_bytes,
                                                    .live = n->space.used_bytes,
                                                    .written = atomic_load(&n->checkpoint_written),
                                                    .has_store = n->o.records == NULL});
}
/* CHASSIS_BAD_VERSION if this build is too old for `version`. Any thread. */
static inline int node_check_version(const struct chassis_consensus *n, uint32_t version,
                                     struct chassis_error *err)
{
    return version_check(n->self->name, n->version.build, version, err);
}
/* Runs the node's pending work at the end of this loop iteration. */
static inline void node_schedule(struct chassis_consensus *n)
{
    chassis_defer(n->o.loop, &n->iteration);
}
/* Schedules an iteration within `delay_ns`, for work that no caller waits for. */
void node_schedule_after(struct chassis_consensus *n, uint64_t delay_ns);
/* Logs and ends the process, as the node's state cannot be trusted. */
_Noreturn void node_fatal(struct chassis_consensus *n, const char *what,
                          const struct chassis_error *err);
/* A caller waits for `index`: apply and store it without delay. */
void node_want_applied(struct chassis_consensus *n, uint64_t index);

#endif
