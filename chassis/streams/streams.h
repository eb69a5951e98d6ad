/* Streams of a journal that may be replicated. Changes go through this module; reads go to the
 * journal.
 *
 * On a lone node each call is passed to the journal. In a cluster the changes of one iteration form
 * an entry of the Raft log. Only the leader makes changes, and every node stores each record once.
 *
 * Invariants, in a cluster:
 *  - an append completes with 0 when a majority and this node have synced it, whatever durability it
 *    asked for; appends complete in order;
 *  - `written_index` of a stream is its newest committed record. Later ones must not be read;
 *  - the number of a stream that had records and was forgotten is never used again.
 * Threads: the loop, unless marked otherwise. Ownership: payloads are copied by append.
 */
#ifndef CHASSIS_STREAMS_STREAMS_H
#define CHASSIS_STREAMS_STREAMS_H

#include <chassis/consensus.h>

#include "journal/journal.h"

struct chassis_streams;
struct chassis_consensus_options;

/* ---- a lone node ---- */

/* The journal stays the caller's. */
struct chassis_streams *chassis_streams_lone(struct chassis_journal *journal);
/* After the journal or the node is closed or abandoned. No callback runs. NULL is fine. */
void chassis_streams_free(struct chassis_streams *streams);

/* ---- a node of a cluster ---- */

struct chassis_streams_options {
    /* Of these count: directory, cache_bytes_per_stream, pending_bytes_max and live_percent. The
     * rest comes from the options of consensus. */
    struct chassis_journal_options journal;
    uint32_t log_stream;   /* holds the Raft log; the service never uses this number */
    uint32_t first_stream; /* must be whole on this node before it begins to lead; 0 = none */
    unsigned injected;     /* enum chassis_streams_injected; tests only */
    uint64_t copy_rate;    /* bytes a second at which missing records are fetched; 0 = 100 MiB */
    /* For --recover: appends what users call the stream, or nothing. May be NULL. */
    void (*name)(struct chassis_journal *journal, uint32_t stream, struct chassis_buf *out);
};
enum chassis_streams_injected {
    CHASSIS_INJECTED_LOCAL_COMPLETION = 1, /* an append completes after the local sync */
    CHASSIS_INJECTED_UNCOMMITTED_READ = 2, /* readers see uncommitted records */
    CHASSIS_INJECTED_RECORDS_STAY = 4,     /* truncation leaves the records */
    CHASSIS_INJECTED_NO_TERMS = 8,         /* open ignores the table `terms` */
    CHASSIS_INJECTED_INSTALL_CUTS = 16,    /* an install cuts all that is not known as committed */
    CHASSIS_INJECTED_EARLY_TRIM = 32,      /* a trim is done before its commit */
    CHASSIS_INJECTED_NOTHING_MISSING = 64, /* a node that lacks records counts as complete */
    CHASSIS_INJECTED_HOLE_IS_TRIM = 128,   /* a hole counts as trimmed */
};
/* The thread that boots: new, then open. Start and close the node as any other. */
struct chassis_streams *chassis_streams_new(const struct chassis_streams_options *options);
const struct chassis_state_machine *chassis_streams_machine(struct chassis_streams *streams);
/* Sets the machine, the store and the journal in the options of a node. */
void chassis_streams_configure(struct chassis_streams *streams,
                               struct chassis_consensus_options *options);
/* As chassis_consensus_open, with configured options. The journal of a lone node is converted if the
 * list has one member. With more it is refused (CHASSIS_CONFIG). Blocking. */
int chassis_streams_open(struct chassis_streams *streams,
                         const struct chassis_consensus_options *options,
                         struct chassis_consensus **ret_node, struct chassis_error *err);

/* The number of committed records that no member has, as far as this node has asked for them. */
uint64_t chassis_streams_lost(struct chassis_streams *streams);

/* ---- both ---- */

struct chassis_journal *chassis_streams_journal(struct chassis_streams *streams);
/* NULL on a lone node. Any thread. */
struct chassis_consensus *chassis_streams_node(struct chassis_streams *streams);

/* The caller's memory until `journal.done` runs. */
struct chassis_streams_append {
    struct chassis_journal_append journal; /* its first record follows last_index */
    uint32_t dedupe_ms;                    /* the stream's window, passed on to `committed` */
    int status; /* when done: 0, or CHASSIS_OUTCOME_UNKNOWN if the node stopped leading */
    /* May be NULL. Runs a few times a second while full disks hold the append up, so that those who
     * wait for it can be answered with `err`. The append stays pending. */
    void (*blocked)(struct chassis_streams_append *append, const struct chassis_error *err);
};
/* As chassis_journal_append. In a cluster also CHASSIS_NOT_LEADER outside a term, and
 * CHASSIS_UNAVAILABLE if the disk is low and another node is about to take over. After an error
 * nothing was accepted. */
int chassis_streams_append(struct chassis_streams *streams, struct chassis_streams_append *append,
                           struct chassis_error *err);
/* As chassis_journal_stream. On a leader it includes all accepted appends, trims and forgets. */
struct chassis_journal_stream chassis_streams_stream(struct chassis_streams *streams,
                                                     uint32_t stream);
/* As chassis_journal_spare_bytes; 0 if the disks of a majority are too full. */
uint64_t chassis_streams_spare_bytes(struct chassis_streams *streams);
/* As those of the journal. In a cluster they are done when committed, and ignored outside a term. */
void chassis_streams_trim(struct chassis_streams *streams, uint32_t stream, uint64_t through);
void chassis_streams_forget(struct chassis_streams *streams, uint32_t stream);
/* chassis_journal_drain on a lone node. In a cluster the journal outlives a term, so nothing. */
void chassis_streams_drain(struct chassis_streams *streams);

/* A read barrier. Status 0: this node still led after the barrier was asked for, so what it has
 * completed is the newest state. Else CHASSIS_NOT_LEADER or an error of chassis_consensus_read. */
struct chassis_streams_barrier {
    void (*done)(struct chassis_streams_barrier *barrier); /* on the loop */
    int status;
    struct chassis_streams *streams; /* private from here on */
    uint64_t begun;
    struct chassis_read read;
};
/* True: confirmed at once, as on a lone node, and `done` does not run. False: `done` runs once,
 * later, possibly after the term has ended. */
bool chassis_streams_confirm(struct chassis_streams *streams,
                             struct chassis_streams_barrier *barrier);

/* ---- terms ----
 *
 *     following --begin--> leading --hand_over--> handing over --release--> following
 *                             `-------lost--------------`--lost--> lost --release--> following
 *
 * A lone node has one term, from open to close, and none of these is called. */
struct chassis_streams_events {
    /* This node leads, and everything in its journal is committed. */
    void (*begin)(void *data);
    /* Leadership is to be moved. Appends are still accepted. The transfer starts when the term is
     * released, or after a second. If it fails, `begin` follows. */
    void (*hand_over)(void *data);
    /* This node no longer leads. After this call the pending appends complete with
     * CHASSIS_OUTCOME_UNKNOWN. Not called once the term was released. */
    void (*lost)(void *data);
    /* Committed records of one stream, in the order of the log, while this node is following or has
     * lost its term. Views live during the call, which must not use the journal. May be NULL. */
    void (*committed)(void *data, uint32_t stream, uint32_t dedupe_ms,
                      const struct chassis_journal_record *records, size_t n_records);
    /* A stream was forgotten; called as `committed` is. May be NULL. */
    void (*forgotten)(void *data, uint32_t stream);
    /* `committed` has skipped records: the node started, or installed a checkpoint. The records of
     * its own terms are skipped without this call. May be NULL. */
    void (*gap)(void *data);
    /* A short note of the leader for its followers, such as its clock. A follower asks once a second,
     * at once in a new term, and every 50 ms while the note is empty. Both may be NULL. */
    void (*describe)(void *data, struct chassis_buf *ret_note);
    void (*heard)(void *data, struct chassis_view note);
};
/* Before the node starts. `events` is borrowed; NULL ends the calls. */
void chassis_streams_listen(struct chassis_streams *streams,
                            const struct chassis_streams_events *events, void *data);
/* The process is ending. If full disks hold appends up, the term is then lost, so that it can close. */
void chassis_streams_stop_waiting(struct chassis_streams *streams);
/* The user of the term has closed. Call it once after each `begin`, at any time, also inside an
 * event. The next `begin` waits for it. If no event has asked for it, this node stays the leader
 * without a term: the process should end. */
void chassis_streams_release(struct chassis_streams *streams);

#endif
