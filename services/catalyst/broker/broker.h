/* The broker: streams by name, publishing into them, reading from them.
 *
 * It decides which streams store an event, what is a duplicate, what is removed and what is due.
 * A log engine keeps the events (log.h). The catalog keeps everything else (catalog.h).
 *
 * Invariants:
 *  - `done` of a publish runs once. The publishes of one caller complete in order.
 *  - By then each event is refused, a duplicate, or as durable as its streams promise.
 *  - A reader sees each readable event once and in order. It is notified of every gap.
 *  - A reader has a position and holds no events, so its memory is bounded.
 * Threads: the loop, callbacks too.
 * Ownership: publish and read requests are the caller's memory until their callback.
 */
#ifndef CAT_BROKER_BROKER_H
#define CAT_BROKER_BROKER_H

#include <chassis/executor.h>
#include <chassis/log.h>

#include "config/keys.h"
#include "base/list.h"
#include "catalyst/broker/clock.h"
#include "catalyst/broker/dedupe.h"
#include "catalyst/broker/log.h"
#include "catalyst/event/event.h"
#include "catalyst/filter/filter.h"
#include "record/record.h"
#include "streams/streams.h"

enum {
    CAT_NAME_MAX = 128,
    CAT_SELECTIONS_MAX = 64,
    CAT_STREAMS_MAX = 1 << 20,
    CAT_EVENT_BYTES_MAX = 1 << 20,
    CAT_DEDUPE_EVENTS_MAX = 262144,
};

enum cat_when_full { CAT_DISCARD_OLD = 1, CAT_REFUSE_NEW = 2 };

/* A subject rule. The patterns that are not empty must match; see event/subject.h. */
#define CAT_SELECTION(FIELD, RECORD, LIST, LOCAL)                                                  \
    FIELD(source, BYTES, 1, 0)                                                                     \
    FIELD(type, BYTES, 1, 0)                                                                       \
    FIELD(subject, BYTES, 1, 0)
RECORD_DEFINE(cat_selection, 0, "a subject rule", CAT_SELECTION);

#define CAT_STREAM_CONFIG(FIELD, RECORD, LIST, LOCAL)                                              \
    FIELD(name, BYTES, 1, 0)                                                                       \
    LIST(takes, cat_selection, 1, CAT_SELECTIONS_MAX)                                              \
    FIELD(durability, U32, 1, 0) /* enum cat_durability */                                         \
    FIELD(interval_ms, U32, 1, 0)                                                                  \
    FIELD(age_max_ms, U64, 1, 0)                                                                   \
    FIELD(bytes_max, U64, 1, 0)                                                                    \
    FIELD(events_max, U64, 1, 0)                                                                   \
    FIELD(dedupe_ms, U64, 1, 0)                                                                    \
    FIELD(event_bytes_max, U32, 1, 0)                                                              \
    FIELD(when_full, U32, 1, 0) /* enum cat_when_full */                                           \
    FIELD(backend, BYTES, 1, 0) /* "journal" */                                                    \
    FIELD(description, BYTES, 1, 0)
RECORD_DEFINE(cat_stream_config, 0, "the configuration of a stream", CAT_STREAM_CONFIG);

struct cat_stream_info { /* borrowed from the broker until the loop iteration ends */
    struct cat_stream_config config;
    uint32_t number;
    int64_t created_ns;
    struct cat_log_state log;
    uint64_t events;
    double rate; /* events stored a second, over about the last ten seconds */
    uint32_t readers;
    enum cat_durability durability; /* in force: in a cluster the journal always syncs */
};

struct cat_broker;
struct cat_standby;

/* Beyond the first limit a publish is CHASSIS_BUSY. The second evicts the oldest fingerprints. */
#define CAT_BROKER_KEYS(KEY)                                                                       \
    KEY(publish_bytes_max, SIZE, "catalyst.publish-bytes-max", "64MiB",                            \
        "Events accepted and not yet stored, bytes; more wait at their producers.",                \
        .min = 1 << 20, .max = 1 << 30)                                                            \
    KEY(dedupe_events_max, INT, "catalyst.dedupe-events-max", "4194304",                           \
        "Events remembered over all streams for their dedupe windows, some 40 bytes each.",        \
        .min = 1000, .max = 1 << 28)

struct cat_broker_options {
    struct chassis_streams *streams; /* of the node; NULL = those of `journal`, as a lone node */
    struct chassis_journal *journal;
    struct cat_standby *standby; /* may be NULL */
    struct chassis_executor *loop, *workers;
    struct chassis_logger *log;
    int64_t (*wall_ns)(void *data); /* the clock of a lone node, since the epoch */
    void *wall_data;
    bool injected_clock; /* as in struct cat_clock; tests only */
    /* Finds an engine other than the journal by name, when a stream needs it. May be NULL. */
    int (*engine)(void *data, struct chassis_view name, struct cat_log_engine **ret_engine,
                  struct chassis_error *err);
    /* The catalog was read, and no stream is open yet. Gets `engine_data`. May be NULL. */
    void (*catalog_read)(void *data, struct cat_broker *broker);
    void *engine_data;
    CONFIG_FIELDS(CAT_BROKER_KEYS) /* 0 = no limit */
};
extern const struct chassis_config_key cat_broker_keys[];
/* Reads the catalog; makes the stream "default" if it is not there. */
int cat_broker_open(const struct cat_broker_options *options, struct cat_broker **ret_broker,
                    struct chassis_error *err);
/* The same in slices, for a loop that has other work: new, load until it returns 0, open groups and
 * devices, begin. After an error the broker must be closed. */
struct cat_broker *cat_broker_new(const struct cat_broker_options *options);
int cat_broker_load(struct cat_broker *broker, struct chassis_error *err); /* 1 = call it again */
void cat_broker_begin(struct cat_broker *broker);
/* The node has stopped leading. Nothing is written any more, even if it leads again before this
 * broker has closed. */
void cat_broker_depose(struct cat_broker *broker);
/* Such a status says nothing about the events. The producer must send them again, in their order. */
static inline bool cat_is_change_of_leader(int status)
{
    return status == CHASSIS_NOT_LEADER || status == CHASSIS_OUTCOME_UNKNOWN;
}
/* Readers end with CHASSIS_SHUTTING_DOWN. `closed` runs when all pending work is done. */
void cat_broker_close(struct cat_broker *broker, void (*closed)(void *data), void *data);
/* Commits a row that nobody waits for, also on a nearly full disk. */
struct cat_change;
int cat_broker_put(struct cat_broker *broker, const struct cat_change *row,
                   struct chassis_error *err);
/* The wall time at which the broker was opened, or its last stall ended. */
int64_t cat_broker_available_ns(struct cat_broker *broker);
/* The broker's clock, for consumer groups. */
struct cat_clock *cat_broker_clock(struct cat_broker *broker);
/* For simulations: frees the broker and its readers after the host crashed and the journal was
 * abandoned. */
void cat_broker_abandon(struct cat_broker *broker);

/* ---- streams ---- */

typedef void (*cat_done_cb)(void *data, int status, const struct chassis_error *err);
/* The same with a count or a sequence. */
typedef void (*cat_count_cb)(void *data, int status, uint64_t count,
                             const struct chassis_error *err);

/* The rule for the names of streams and consumer groups. The error names `field`. */
int cat_name_check(const char *field, struct chassis_view name, struct chassis_error *err);
/* Also fills in the defaults. */
int cat_stream_validate(struct cat_stream_config *config, struct chassis_error *err);
/* Errors name the field and its limit. `done` runs when durable or refused, possibly at once. */
void cat_stream_create(struct cat_broker *broker, const struct cat_stream_config *config,
                       cat_done_cb done, void *data);
void cat_stream_update(struct cat_broker *broker, const struct cat_stream_config *config,
                       cat_done_cb done, void *data);
void cat_stream_delete(struct cat_broker *broker, struct chassis_view name, cat_done_cb done,
                       void *data);
/* Keep from `keep_from` on (0 = none), and at most the newest `keep_events` (0 = not used). */
void cat_stream_purge(struct cat_broker *broker, struct chassis_view name, uint64_t keep_from,
                      uint64_t keep_events, cat_count_cb done, void *data);
/* CHASSIS_NOT_FOUND names the stream. */
int cat_stream_get(struct cat_broker *broker, struct chassis_view name,
                   struct cat_stream_info *ret_info, struct chassis_error *err);
/* When the event was stored, or the first that is kept after it; 0 = there is none, or not known. */
int64_t cat_stream_time_of(struct cat_broker *broker, struct chassis_view name, uint64_t sequence);
struct cat_stream_listener {
    /* A stream and its events were deleted, so its consumer groups must be too. A new stream with
     * another number may reuse the name. */
    void (*deleted)(void *data, uint32_t number, struct chassis_view name);
    /* A stream on a remote server continues at `next`, even if later sequences were read. */
    void (*rewound)(void *data, struct chassis_view name, uint64_t next);
    /* As cat_broker_centre_time_changed. May be NULL. */
    void (*centre_time_changed)(void *data);
    void *data;
};
struct cat_unavailable_stream {
    struct chassis_view name;
    const char *failure; /* the last one of any such stream; "" = none yet */
    uint32_t next;       /* 0 at first */
};
/* Steps to the next stream that could not be opened at its backend. False if there is none. */
bool cat_broker_find_unavailable(struct cat_broker *broker, struct cat_unavailable_stream *it);
/* One listener; zeroed = none. */
void cat_broker_listen(struct cat_broker *broker, struct cat_stream_listener listener);
/* A stream of another engine has opened, later than the broker. One listener; NULL = none. */
void cat_broker_on_stream_opened(struct cat_broker *broker,
                                 void (*opened)(void *data, struct chassis_view name), void *data);
/* While links to sites or a centre are open, only they may publish events with CAT_SITEFROM. */
struct cat_forwarder {
    /* The oldest event of a stream that its limit on age must spare; UINT64_MAX = none. */
    uint64_t (*first_unsent)(void *data, struct chassis_view stream, uint32_t number);
    void (*held)(void *data); /* as cat_broker_report_hold; may be NULL */
    void *data;
    /* A row that these two commit precedes the append or the purge. Both may be NULL. */
    void (*before_append)(void *data, struct chassis_view stream, uint64_t first, uint32_t n);
    void (*before_purge)(void *data, struct chassis_view stream, uint64_t keep_from);
};
void cat_broker_set_forwarder(struct cat_broker *broker, struct cat_forwarder forwarder);
/* An event was held back from a consumer: see cat_clock_hold_ns. */
void cat_broker_report_hold(struct cat_broker *broker);
/* Readers that have stopped at a held event judge it again. */
void cat_broker_retry_held(struct cat_broker *broker);
/* What the clock knows of the centre's time has changed. All that waits for it is judged again. */
void cat_broker_centre_time_changed(struct cat_broker *broker);
/* In order of names after `after`; `each` returns non-zero to stop. */
void cat_stream_list(struct cat_broker *broker, struct chassis_view prefix,
                     struct chassis_view after,
                     int (*each)(void *data, const struct cat_stream_info *info), void *data);

/* ---- publishing ---- */

struct cat_publish_event {
    struct cat_event event; /* parsed and valid (cat_event_parse), its bytes alive until done */
    /* Results: */
    int status; /* 0 stored or duplicate; CHASSIS_TOO_LARGE, CHASSIS_RESOURCE_EXHAUSTED … */
    bool duplicate;
    bool copied;       /* the rules have chosen several streams */
    bool withheld;     /* from a stream whose rules match, because of `source_prefix` */
    uint64_t sequence; /* in the first stream that took it; 0 for a duplicate not kept any more */
    struct fingerprint fingerprint; /* private to the broker */
};
enum { CAT_UNAVAILABLE_MAX = 16 };
struct cat_stream_names {
    struct chassis_view names[CAT_UNAVAILABLE_MAX];
    unsigned n;
};
/* Publishes that share this queue complete in order. Starts zeroed and must outlive them. */
struct cat_publish_order {
    struct cat_publish *first, *last;
    bool stopped; /* by a refusal in a publish with `stop_at_refusal` */
    /* The numbers of the streams that were unavailable in this round. If more were than the array
     * holds, all streams count as such. */
    uint64_t round;
    uint32_t blocked[CAT_UNAVAILABLE_MAX];
    unsigned n_blocked;
};
/* The caller's memory until `done`. Unused fields must be zero. */
struct cat_publish {
    struct chassis_view stream; /* empty = by the streams' rules */
    struct cat_publish_event *events;
    uint32_t n_events;
    struct cat_publish_order *order; /* avoids waiting for other callers; NULL = shared queue */
    bool stop_at_refusal;            /* after a refusal, `order` stores no later event */
    bool copy;                       /* hidden from all-streams readers: dead letters */
    bool forwarded; /* by a site or a centre: its events are neither duplicates nor too large */
    bool
        tried_once; /* so too much for a nearly full disk is CHASSIS_UNAVAILABLE, not CHASSIS_BUSY */
    /* Full followers may end it with CHASSIS_UNAVAILABLE while its events can still be stored. Only for
     * producers who send the same ids again. Others wait for the outcome. */
    bool takes_doubt;
    /* Unless it is 0: a stream that was unavailable takes no event of `order` until this rises. */
    uint64_t round;
    const struct cat_stream_names
        *only; /* narrows the streams that the rules choose; may be NULL */
    /* Unless it is empty, a rule of another stream than `default` counts only if its source begins so. */
    struct chassis_view source_prefix;
    /* With a `round`: runs for each stream that is unavailable for an event. May be NULL. */
    void (*unavailable)(struct cat_publish *publish, uint32_t event, struct chassis_view stream);
    /* Runs before `done` for an event that was not stored in all of its streams. May be NULL. */
    void (*refused)(struct cat_publish *publish, uint32_t event, const char *text);
    /* 0 if the publish may go into this stream. May be NULL. */
    int (*admits)(struct cat_publish *publish, struct chassis_view stream,
                  struct chassis_error *err);
    void (*done)(struct cat_publish *publish);
    int status;               /* 0, or an error of the whole publish: CHASSIS_NOT_FOUND (stream),
                 CHASSIS_NO_SPACE, CHASSIS_BUSY; stored events still have status 0 */
    struct chassis_error err; /* text of `status`, or of the first refused event */
    struct cat_publish *next; /* private to the broker from here on */
    uint32_t under_way;
    size_t bytes;
};
/* `done` does not run before this returns. */
void cat_publish(struct cat_broker *broker, struct cat_publish *publish);

/* ---- reading ---- */

/* Where a consumer starts. A kind is the number of its field in the message Start, less one.
 * The numbers are stored. cat_resolve gives each its meaning. */
enum cat_start_kind {
    CAT_START_NEW,
    CAT_START_EARLIEST,
    CAT_START_SEQUENCE,
    CAT_START_TIME,
    CAT_START_MAX = CAT_START_TIME,
};
#define CAT_START(FIELD, RECORD, LIST, LOCAL)                                                      \
    FIELD(kind, U32, 1, CAT_START_MAX)                                                             \
    FIELD(sequence, U64, 1, 0) /* the number of any kind but CAT_START_TIME */                     \
    FIELD(time_ns, I64, 1, 0)                                                                      \
    LOCAL(epoch, uint64_t) /* of the event before `sequence`; 0 = not known */
RECORD_DEFINE(cat_start, 0, "a start", CAT_START);

/* The epoch of an event; 0 if it has not been stored. After a restore, a lost tail or a new
 * creation, sequences are used again, but with another epoch. */
uint64_t cat_stream_epoch(struct cat_broker *broker, struct chassis_view stream, uint64_t sequence);
struct cat_epoch_range {
    uint64_t id, first, last; /* of its readable events; last < first if it has none */
    bool current;             /* this broker has begun it */
};
/* The epochs of a stream by index, the oldest first. False past the last. */
bool cat_stream_epoch_at(struct cat_broker *broker, struct chassis_view stream, uint32_t index,
                         struct cat_epoch_range *ret_range);
/* Where a consumer at `start` must go on to miss nothing. That is `start.sequence`, or less if the
 * stream does not have the event that `start.epoch` names. */
uint64_t cat_stream_resume(struct cat_broker *broker, struct chassis_view stream,
                           struct cat_start start);

struct cat_reader;
struct cat_reader_ops {
    /* Delivers one matching event of `stream`. Return non-zero to refuse it: the reader then stops
     * until cat_reader_wake. */
    int (*event)(void *data, struct chassis_view stream, const struct cat_log_event *stored,
                 const struct cat_event *event);
    /* Ends a run of events. Every matching event before `next` was delivered, delayed ones too. So
     * a reader that resumes at `next` misses nothing. All-streams readers get 0. */
    void (*pause)(void *data, uint64_t next);
    /* The events in [from, to) were removed. If `to` is below `from`, the stream has lost events
     * before `from`, and has given or will give their sequences to others. It continues at `to`. */
    void (*gap)(void *data, struct chassis_view stream, uint64_t from, uint64_t to);
    /* The last callback: the stream was deleted (CHASSIS_NOT_FOUND), damage (CHASSIS_CORRUPT),
     * CHASSIS_SHUTTING_DOWN. */
    void (*ended)(void *data, int status, const struct chassis_error *err);
};
struct cat_reader_options {
    struct chassis_view stream; /* empty: events of every stream, new ones only */
    struct cat_start start;
    uint64_t delayed_from; /* also deliver the delayed events from here up to `start`; 0 = none */
    const struct cat_filter *filter; /* NULL = all; must outlive the reader */
    /* Deliver delayed and held events at once; the consumer keeps them until they are due. Groups
     * do so durably. Events withheld by the reader would fall behind its position. */
    bool delayed_at_once;
    bool expired_too; /* the consumer decides what has expired */
    /* The consumer needs no parsed event: without a filter, `event` may get NULL for it. */
    bool unparsed;
    const struct cat_reader_ops *ops;
    void *data;
};
/* A new reader sleeps until cat_reader_wake. It pauses at the end of the stream and resumes when
 * events are stored. Delayed events are delivered when due, expired ones never. */
int cat_reader_open(struct cat_broker *broker, const struct cat_reader_options *options,
                    struct cat_reader **ret_reader, struct chassis_error *err);
/* Starts the reader, or resumes it after `event` refused. Callbacks run later. */
void cat_reader_wake(struct cat_reader *reader);
/* The next event to look at; for readers of one stream. */
uint64_t cat_reader_next(const struct cat_reader *reader);
/* Within `event`: where to resume once that event has arrived. That is `sequence` + 1, or the
 * oldest earlier event that is still delayed. */
uint64_t cat_reader_after(const struct cat_reader *reader, uint64_t sequence);
/* The epoch of an event of its stream; 0 for an all-streams reader, and after the end. */
uint64_t cat_reader_epoch(const struct cat_reader *reader, uint64_t sequence);
/* All events before this sequence were read. Those still to be delivered are delayed. */
uint64_t cat_reader_seen(const struct cat_reader *reader);
/* No callback runs any more. Allowed inside a callback. NULL is fine. */
void cat_reader_close(struct cat_reader *reader);

/* Reads events by sequence, unfiltered, for redelivery and peeking. Removed events are skipped.
 * `done` runs once. A fetch cannot be cancelled, so its memory must live until `done`. */
struct cat_fetch {
    struct chassis_view stream;
    const uint64_t *sequences; /* rising; NULL = from `from`, at most events_max */
    uint32_t n_sequences;
    uint64_t from;
    uint32_t events_max;
    size_t bytes_max;
    bool past_retention; /* with `from`: also events that only the engine still has */
    void (*event)(struct cat_fetch *fetch, const struct cat_log_event *stored);
    void (*done)(struct cat_fetch *fetch, int status, uint64_t next,
                 const struct chassis_error *err);
    struct cat_read read; /* private to the broker from here on; starts zeroed */
    struct stream *source;
    uint32_t position;
    struct chassis_list link;
    uint64_t next;
    size_t bytes_left;
    int status;
    struct chassis_error err;
    bool busy, again;
};
void cat_fetch(struct cat_broker *broker, struct cat_fetch *fetch);

/* Turn a start into a sequence of the stream. CHASSIS_OUT_OF_RANGE if its epoch does not fit. */
void cat_resolve(struct cat_broker *broker, struct chassis_view stream, struct cat_start start,
                 cat_count_cb resolved, void *data);

#endif
