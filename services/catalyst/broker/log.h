/* Where the events of streams are kept: the engine behind the broker.
 *
 * The built-in engine is the node's journal; others (JetStream, Kafka) are plugins, loaded only when
 * a stream is configured to live there. Producers, consumers and groups never see which one it is.
 *
 * Invariants:
 *  - sequences of a stream rise without gaps, from 1; `appended` of an append runs once, in the order
 *    of appends, only when the events are as durable as the stream promises;
 *  - what was appended is visible to readers only then;
 *  - an append is all or nothing, unless it comes back with `results`.
 * Threads: everything is called, and calls back, on the loop; nothing here blocks it.
 * Ownership: events of an append are borrowed until `appended`; events read are borrowed during the
 * callback.
 */
#ifndef CAT_BROKER_LOG_H
#define CAT_BROKER_LOG_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/buf.h>
#include <chassis/error.h>

#include "catalyst/broker/dedupe.h"

enum cat_durability { CAT_FSYNC = 1, CAT_INTERVAL = 2, CAT_MEMORY = 3 };

struct cat_log;        /* of one stream */
struct cat_log_engine; /* "journal", "nats", "kafka" */

struct cat_log_options {
    struct chassis_view name; /* of the stream */
    uint32_t number;          /* of the stream within this node, never used again */
    enum cat_durability durability;
    uint32_t interval_ms;
    bool is_new; /* it is being created, not found at the start */
};

/* Flags that a reader needs before it parses an event. */
enum cat_mark {
    CAT_MARK_EXPIRES = 1,      /* has an expirytime */
    CAT_MARK_DELAYED = 2,      /* has notbefore or delayms */
    CAT_MARK_COPY = 4,         /* also in another stream; all-streams readers skip it */
    CAT_MARK_LAG = 0x7ff8,     /* only in journal records: see cat_clock_lag_mark */
    CAT_MARK_UNKNOWN = 0x8000, /* the engine keeps no marks: parse the event */
};

struct cat_log_event { /* one stored event */
    uint64_t sequence;
    int64_t time_ns;           /* wall time of storing */
    int64_t clock_ns;          /* the same on the broker's clock (clock.h); 0 = not known */
    struct chassis_view bytes; /* CloudEvent in protobuf form; empty: deleted at its server */
    uint16_t marks;            /* of enum cat_mark */
};

struct cat_append_result { /* of one event */
    uint64_t sequence;
    bool duplicate;                  /* the engine had it already */
    const struct chassis_error *err; /* NULL = stored */
};

/* Caller's memory until `appended`. */
struct cat_append {
    const struct chassis_view *events;
    const uint16_t *marks; /* one per event, kept with it by engines that can */
    uint32_t n_events;
    int64_t time_ns, clock_ns; /* as in struct cat_log_event */
    uint64_t first_sequence; /* set when `append` returns 0, by engines that know it then, else 0 */
    /* For engines that find duplicates themselves: the stream's window (0 = none), and the
     * fingerprint of event `i`. That is the same after a restart; any thread may ask for it. */
    uint64_t dedupe_ms;
    struct fingerprint (*identify)(const struct cat_append *append, uint32_t i);
    /* NULL at first. The engine sets it during `appended` if the events do not simply follow the
     * end of the stream. `state` then gives the end. */
    const struct cat_append_result *results;
    /* Without `results`: `status` 0 = stored from first_sequence on, else nothing was stored. */
    void (*appended)(struct cat_append *append, int status, const struct chassis_error *err);
    void *engine; /* private to the engine */
    /* As in struct chassis_streams_append. An engine that calls it no longer reads `events`. */
    void (*blocked)(struct cat_append *append, const struct chassis_error *err);
};

struct cat_log_state {
    uint64_t first, last;                /* kept; first = last + 1 when empty */
    uint64_t readable;                   /* newest that may be read (durable as promised) */
    uint64_t bytes;                      /* of the events kept; an estimate */
    int64_t first_time_ns, last_time_ns; /* 0 = not known */
};

/* The caller's memory, zeroed at first. It may be reused after `done`. `engine` caches state that
 * makes the next read cheap, so every use must end with `cancel`. */
struct cat_read {
    uint64_t from;
    size_t bytes_max; /* stop after so many; at least one event */
    uint32_t events_max;
    /* Non-zero stops the read; negative: this event was not taken and is the next one. */
    int (*event)(struct cat_read *read, const struct cat_log_event *event);
    /* Runs once, possibly before `read` returns. Continue at `next`. CHASSIS_NOT_FOUND: `from` was
     * removed, and `next` is the first retained sequence. CHASSIS_DATA_LOSS: the events from `from`
     * to before `next` are lost for good. */
    void (*done)(struct cat_read *read, int status, uint64_t next, const struct chassis_error *err);
    void *engine;
};

#define CAT_LOG_LOST                                                                               \
    "the backend has lost events that it had acknowledged: restart Catalyst to go on without them"

struct cat_log_ops {
    /* CHASSIS_NO_SPACE, CHASSIS_BUSY (too much is under way): nothing was taken. */
    int (*append)(struct cat_log *log, struct cat_append *append, struct chassis_error *err);
    void (*read)(struct cat_log *log, struct cat_read *read);
    /* `done` does not run afterwards. Also for a read that is not in progress. */
    void (*cancel)(struct cat_log *log, struct cat_read *read);
    /* Finds the first sequence stored at or after a wall time; last + 1 if none. `found` may run at
     * once. Around a correction of the clock the result may be an earlier sequence. */
    void (*at_time)(struct cat_log *log, int64_t time_ns,
                    void (*found)(void *data, int status, uint64_t sequence), void *data);
    /* The same for a time of the broker's clock. NULL: only wall time is known. */
    void (*since)(struct cat_log *log, int64_t clock_ns,
                  void (*found)(void *data, int status, uint64_t sequence), void *data);
    struct cat_log_state (*state)(struct cat_log *log);
    /* The bytes that an event of `len` takes, with its bookkeeping. NULL = `len`. */
    size_t (*stored_size)(size_t len);
    /* Events up to `through` are not needed any more. Cheap; may act later. */
    void (*trim)(struct cat_log *log, uint64_t through);
    /* When a readable event was stored; 0 = unknown. NULL if only `state` has times. */
    int64_t (*time_of)(struct cat_log *log, uint64_t sequence);
    /* Changes interval_ms from the next append on. NULL if the engine has no interval. */
    void (*set_interval)(struct cat_log *log, uint32_t interval_ms);
    void (*close)(struct cat_log *log);
    /* Remove the stream's events for good, then close. */
    void (*destroy)(struct cat_log *log);
};
struct cat_log {
    const struct cat_log_ops *ops;
    size_t pending_events, pending_bytes; /* taken by `append`, but without sequences so far */
    /* The server lost acknowledged events. `state` ends before them, and appends are refused. */
    bool lost;
    bool gone; /* at the last check, the server said that it has no such stream */
    bool
        unreachable; /* the last append or check got no answer, so the next one may wait for long */
};

struct cat_log_engine_ops {
    /* `opened` may run at once. A stream that is not there is made. */
    void (*open)(struct cat_log_engine *engine, const struct cat_log_options *options,
                 void (*opened)(void *data, struct cat_log *log, const struct chassis_error *err),
                 void *data);
    void (*close)(struct cat_log_engine *engine, void (*closed)(void *data), void *data);
};
struct cat_log_engine {
    const struct cat_log_engine_ops *ops;
    const char *name;
};

#endif
