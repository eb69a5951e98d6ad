/* The state that the parts of the module share. It belongs to the loop. */
#ifndef CHASSIS_STREAMS_INTERNAL_H
#define CHASSIS_STREAMS_INTERNAL_H

#include "base/assert.h"
#include "base/list.h"
#include "base/table.h"
#include "consensus/records.h"
#include "journal/operations.h"
#include "journal/raft_log.h"
#include "streams/fetch.h"
#include "streams/streams.h"

enum term_state { TERM_FOLLOWING, TERM_LEADING, TERM_HANDING_OVER, TERM_LOST };

/* An entry of this leader that is not committed yet. */
struct own_entry {
    struct chassis_list link;
    uint64_t number; /* counts the entries of this process; appends name it in `batch` */
    uint64_t index;  /* in the log; 0 = not submitted */
    size_t len;
    struct chassis_buf bytes; /* until it is submitted */
};

/* What a leader has accepted and not yet committed (lead.c). */
struct pending {
    struct operations_writer open;
    uint64_t open_number;
    struct chassis_list entries;   /* closed ones, oldest first */
    struct chassis_table streams;  /* struct ahead */
    struct chassis_list by_number; /* the same, by their last entry */
    struct chassis_journal_append *first, **last;
    size_t bytes;            /* of the closed entries */
    uint64_t removal_number; /* of the last entry with a trim or a forget; 0 = it is committed */
    uint64_t removed_ns;     /* when it was */
    uint64_t blocked_ns;     /* since when full disks hold appends up, or since that was reported */
};

/* Asking the leader for its note (notes.c). */
struct notes {
    struct chassis_ask ask;
    bool asking;
    uint64_t term, asked_term;
    uint64_t ask_ns; /* when to ask again in the same term */
};

struct chassis_streams {
    struct chassis_journal *journal;
    struct chassis_consensus *node; /* NULL on a lone node, which has nothing of what follows */
    struct chassis_streams_options options;
    struct chassis_state_machine machine;
    struct chassis_consensus_records records;
    struct chassis_executor *loop, *worker;
    struct chassis_logger *log;
    size_t entry_bytes_max, record_bytes_max;

    const struct chassis_streams_events *events;
    void *events_data;
    enum term_state state;
    uint64_t term;       /* of Raft, while this node leads and has applied all before; else 0 */
    uint64_t spent_term; /* was released unasked, so it does not begin again */
    uint64_t damaged_ns; /* since then it leads with damaged entries */
    bool handing_over;   /* consensus is moving the leadership */
    bool stops_waiting;
    struct pending pending;
    struct notes notes;
    struct fetching fetching;

    uint64_t seen; /* the committed entries up to here are carried out */
    struct chassis_journal_record *records_seen; /* for the event `committed` */
    struct operation *removals;                  /* trims and forgets of the entries being read */
    size_t cap_records, n_removals, cap_removals;
};

/* tables.c: the state machine */
enum { STREAMS_TABLES = 2 };
extern const char *const streams_tables[STREAMS_TABLES];
int tables_apply(void *data, struct chassis_txn *txn, const struct chassis_entry *entry,
                 struct chassis_buf *ret_result);
uint64_t tables_term_end(void *data, struct chassis_store *store, uint64_t term);
int tables_put_bounds(struct chassis_txn *txn, struct chassis_journal_bounds bounds);
/* The rows of `streams`, sorted. The caller frees them. */
struct chassis_journal_bounds *tables_bounds(struct chassis_txn *txn, size_t *ret_n);

/* lead.c */
void lead_init(struct pending *p);
int lead_append(struct chassis_streams *s, struct chassis_streams_append *append,
                struct chassis_error *err);
struct chassis_journal_stream lead_stream(struct chassis_streams *s, uint32_t stream);
void lead_trim(struct chassis_streams *s, uint32_t stream, uint64_t through);
void lead_forget(struct chassis_streams *s, uint32_t stream);
void lead_submit(struct chassis_streams *s);
/* Completes the appends of the entries up to this index of the log. */
void lead_complete(struct chassis_streams *s, uint64_t index);
/* Runs `blocked` of the pending appends, and returns true, if no majority can store them. */
bool lead_report_blocked(struct chassis_streams *s);
/* Drops all that is pending. Its appends complete with `status`, or not at all if that is 0. */
void lead_drop(struct chassis_streams *s, int status);
bool lead_idle(const struct chassis_streams *s);

/* follow.c */
/* Carries out some of the committed entries up to `index`. */
void follow_committed(struct chassis_streams *s, uint64_t index);
void follow_restored(void *data, struct chassis_store *store, uint64_t index);

/* notes.c */
void notes_iterate(struct chassis_streams *s, const struct chassis_records_state *state);
int notes_answer(void *data, uint64_t from, struct chassis_view question,
                 struct chassis_buf *ret_answer);

/* recover.c */
uint64_t streams_count_missing(void *data, struct chassis_txn *txn);
int streams_recover(void *data, struct chassis_txn *txn, const struct chassis_recovery *recovery,
                    struct chassis_error *err);

/* term.c */
void term_leadership(void *data, bool leader, uint64_t term);
bool term_hand_over(void *data);
uint64_t term_iterate(void *data, const struct chassis_records_state *state);

#endif
