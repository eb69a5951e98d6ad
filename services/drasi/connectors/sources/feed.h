/* The way of a source's changes into the engine: batches, loads and dead changes.
 *
 * Each command names the position that it follows and carries the source's own offset. So a change
 * counts once, also if a former leader still proposes. One command is under way at a time.
 *
 * Invariants: a change set is split only if it does not fit into one command. Queries then hold
 * their events until its last part, if the cluster's version can.
 * Threads: one at a time. Ownership: changes are copied.
 */
#ifndef DRS_SOURCES_FEED_H
#define DRS_SOURCES_FEED_H

#include "drasi/connectors/connector.h"
#include "drasi/connectors/sources/skew.h"
#include "drasi/machine/merge.h"

/* How far a source has been read, in its own terms. */
#define DRS_FEED_OFFSET(FIELD, RECORD, LIST, LOCAL)                                                \
    FIELD(offset, U64, 1, 0) /* an LSN or a sequence */                                            \
    FIELD(index, U64, 1, 0)  /* changes read of the transaction that commits there */
RECORD_DEFINE(drs_feed_offset, 0, "offset", DRS_FEED_OFFSET);

struct drs_feed_change {
    enum drs_operation op;
    bool truncate;     /* all elements with the label go */
    bool renews;       /* with `truncate`: only the omissions of the label go */
    const char *label; /* "" if a deletion or a dead change does not know it */
    struct chassis_view id, old_id;
    struct drs_map properties;
    bool partial;          /* properties that are not named stay */
    struct drs_names kept; /* if there are any, only these do */
    int64_t time_ns;       /* 0 = now */
    int64_t logged_ns;     /* when it entered the log that is read; 0 = `time_ns` */
    /* If not NULL, the change is dead for this reason, and `data` is what could not be read. */
    const char *problem;
    struct chassis_view data;
};

/* Adds or replaces a property. The change borrows both texts. */
static inline void drs_feed_set_value(struct drs_feed_change *change, const char *name,
                                      struct drs_value value, struct chassis_arena *arena)
{
    size_t n = change->properties.count;
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, n + 1);
    for (size_t i = 0; i < n; i++) {
        entries[i] = change->properties.entries[i];
    }
    entries[n] = (struct drs_entry){chassis_view_str(name), value};
    change->properties = drs_map_make(entries, n + 1);
}

static inline void drs_feed_set_text(struct drs_feed_change *change, const char *name,
                                     const char *text, struct chassis_arena *arena)
{
    drs_feed_set_value(change, name, drs_text(chassis_view_str(text)), arena);
}

enum { DRS_FEED_LABELS_MAX = 256 };

/* The queries of a label hold their events while it is absent, and before the offset from which its
 * elements fit to the others. */
struct drs_feed_label {
    const char *name;
    bool absent;
    uint64_t whole_from;
};

struct drs_feed {
    /* Set by the source. */
    struct drs_feed_offset read; /* it moves this behind each change that it has added */
    struct chassis_buf state;    /* stored with every command */
    /* Stored too, from DRS_ENGINE_PRESENT on. The first belongs to repeats.h. The second has the
     * hashes of the topics that the source began with, and outlasts a load. */
    struct chassis_buf positions, first_topics;
    /* A dead change removes its element, which a load would not bring either. An element that is
     * too large loses its largest values instead. */
    bool mirrors;
    /* It reads a log of changes, which may no longer have the oldest. So its load may bring any
     * changes in their order, and a restored container goes on without a load. */
    bool replays;
    bool adapts;  /* it goes on without a load when the origin changes; see `moved` */
    bool holding; /* queries hold their events until a commit without it */
    bool copying; /* the changes are a snapshot of the labels that they truncate first */
    bool ordered; /* changes come in the order of their times in the log */
    bool dated;   /* these three are as in drs_changes */
    int64_t resumed_ms;
    uint32_t grace_ms;
    struct drs_skew skew;
    struct drs_feed_label *labels; /* optional */
    size_t n_labels;
    /* Optional. It runs before queries get to see changes, and may change the labels. */
    int (*verify)(struct drs_feed *feed, struct chassis_error *err);
    /* Optional. It runs once a second while a change waits for the backlog of another source. */
    int (*keep_alive)(struct drs_feed *feed, struct chassis_error *err);

    /* Read by the source. */
    struct drs_connector *connector;
    struct drs_position position; /* the load, and the number of commands since */
    struct drs_feed_offset committed;
    bool loaded; /* else it must load */
    bool loading;
    bool moved;       /* what is stored has another origin */
    bool first;       /* no load has ever ended */
    uint32_t version; /* of the cluster, when the feed was opened */
    bool has_changes; /* see drs_feed_mark */

    /* Private. */
    uint64_t origin;
    struct drs_feed_offset closed;
    bool split;           /* `closed` lies inside a change set */
    bool held;            /* as stored */
    size_t n_waits;       /* as stored */
    int64_t watermark_ms; /* for the next command, or 0 */
    int64_t batch_ms;     /* when the first change of the next command was added */
    uint64_t round_ms;    /* when the last round of `merge` began; monotonic */
    struct drs_merge merge;
    struct record_list omissions;
    size_t omissions_stored;
    struct chassis_arena arena;
    struct drs_feed_entry *entries;
    size_t n, n_closed, bytes;
    struct chassis_counter *dead;
    uint64_t quiet_until_ms; /* about dead changes */
};

static inline bool drs_feed_can_hold(const struct drs_feed *feed)
{
    return feed->version >= DRS_VERSION_HOLDS;
}

/* Every change that was added is stored. */
static inline bool drs_feed_is_stored(const struct drs_feed *feed)
{
    return feed->n == 0;
}

/* Before the first change set ends: an earlier attempt has left the queries holding. */
static inline bool drs_feed_resumes_hold(const struct drs_feed *feed)
{
    return feed->split;
}

/* Reads what is stored. `origin` names the data that offsets refer to: another one needs a load.
 * A zeroed feed can be closed. */
int drs_feed_open(struct drs_feed *feed, struct drs_connector *c, const char *origin,
                  struct chassis_error *err);
void drs_feed_close(struct drs_feed *feed);

/* Adds to the open change set. It commits when the command is full, or before a change of an
 * ordered log waits for the backlog of another source. */
int drs_feed_add(struct drs_feed *feed, const struct drs_feed_change *change,
                 struct chassis_error *err);
/* Tells the queries what the source lacks. True the first time: the caller then warns of the cause. */
bool drs_feed_note_omission(struct drs_feed *feed, struct drs_omission omission);
/* Tells the queries that values of a property are too large and were left out. */
void drs_feed_omit(struct drs_feed *feed, struct drs_omission omission);
/* The same for a value that cannot be read, in the element with this id. */
void drs_feed_omit_unreadable(struct drs_feed *feed, struct drs_omission omission,
                              struct chassis_view id);
/* Ends the omissions of a label and their warning, because `first` begins to bring all its rows again.
 * No change set may be open. */
int drs_feed_end_omissions(struct drs_feed *feed, const struct drs_feed_change *first,
                           struct chassis_error *err);
void drs_feed_end_set(struct drs_feed *feed);
/* Commits the change sets that have ended. Without `always`, only if they have a change or
 * end a hold. */
int drs_feed_commit(struct drs_feed *feed, bool always, struct chassis_error *err);
/* It is inside no load, and no part of a change set is stored. */
bool drs_feed_is_settled(const struct drs_feed *feed);
/* Commits with the watermark that holds behind those change sets. */
int drs_feed_commit_watermark(struct drs_feed *feed, int64_t watermark_ms,
                              struct chassis_error *err);

/* Visits the elements of a label as they are after all changes that were added. It stores those
 * first, so queries hold their events until the open change set ends. */
int drs_feed_scan(struct drs_feed *feed, const char *label, drs_node_fn *visit, void *data,
                  struct chassis_error *err);
/* Waits up to a minute until queries have got the last load or copy of the label. If the next one
 * began earlier, they would go on holding their events. */
int drs_feed_await_queries(struct drs_feed *feed, const char *label, struct chassis_error *err);

/* Before the source adds a dead letter of one of Blueprint's changes. Stores that its data needs the
 * rights on those. That lasts as long as the source, since queries keep events from before a load. */
int drs_feed_mark(struct drs_feed *feed, struct chassis_error *err);
/* Whether the stored state of a source has that mark. Any thread. */
bool drs_feed_is_marked(struct chassis_view state);
/* Whether that state is in the middle of a repetition: see repeats.h. Any thread. */
bool drs_feed_is_skipping(struct chassis_view state);

/* Between these, the source adds each of its elements once, unless it replays. */
int drs_feed_begin_load(struct drs_feed *feed, struct chassis_error *err);
int drs_feed_end_load(struct drs_feed *feed, struct chassis_error *err);

#endif
