/* What the files of the broker share; README.md lists them. Threads: the loop. */
#ifndef CAT_BROKER_INTERNAL_H
#define CAT_BROKER_INTERNAL_H

#include <chassis/metrics.h>

#include "base/assert.h"
#include "base/list.h"
#include "catalyst/broker/broker.h"
#include "catalyst/broker/catalog.h"
#include "catalyst/broker/clock.h"
#include "catalyst/broker/dedupe.h"
#include "catalyst/event/subject.h"
#include "base/table.h"

enum { READ_BYTES = 64 << 10, READ_EVENTS = 1024 };

struct config { /* a configuration that owns its texts */
    struct cat_stream_config is;
    _Alignas(max_align_t) uint8_t bytes[];
};

enum phase {
    STREAM_MAKING,      /* its row is not durable yet; invisible */
    STREAM_UNAVAILABLE, /* its engine is unreachable; matching events are refused */
    STREAM_OPEN,
    STREAM_DELETED, /* its row is deleted; waits for pending work */
};

enum epoch_state { EPOCH_OF_LAST_START, EPOCH_BEGUN, EPOCH_COMMITTED };

struct item {                    /* of a batch: an event of a publish */
    struct cat_publish *publish; /* NULL if it was answered while full disks held the batch up */
    uint32_t event;
    bool first; /* this is the first stream that took the event */
};
struct pending_duplicate { /* a duplicate of an event that is not stored yet */
    struct item item;
    uint64_t entry;      /* of dedupe */
    uint32_t n_failures; /* the stream's count at arrival */
};
struct held_events { /* they wait for the dedupe rebuild */
    struct held *events;
    size_t n, cap;
};
struct batch {
    struct cat_append append;
    struct chassis_list link; /* while it is in flight */
    struct stream *stream;
    struct batch *next;
    struct chassis_view *views;
    uint16_t *marks;
    struct item *items;
    uint64_t *entries; /* of dedupe, one per event */
    struct pending_duplicate *duplicates;
    uint32_t n, cap, n_duplicates;
    size_t bytes, cap_duplicates;
    uint64_t waiting_ns; /* since when it waits for room on the disk; 0 = it has not */
    bool was_blocked;    /* so the bytes of `views` may be gone */
};

struct stream {
    struct chassis_table_link chain; /* first */
    uint32_t number;
    uint32_t n_asked;    /* pending at_time calls that refer to the stream */
    uint32_t n_rebuilds; /* of them, for rebuilds: the last one counts */
    uint32_t n_failures; /* appends that were not stored whole */
    enum phase phase : 8;
    enum epoch_state epoch_state : 8;
    uint16_t n_epochs; /* at least one */
    bool changing;     /* a change of its row is pending */
    bool saving;       /* a row of fingerprints is pending */
    bool failure_logged, dedupe_stale;
    struct config *config;
    struct cat_log *log;
    int64_t created_ns;
    uint64_t first, last, readable; /* first: readers see nothing before it */
    uint64_t floor_durable;
    uint64_t saved;                   /* the end of its newest row of fingerprints; 0 = none */
    struct cat_epoch *epochs;         /* oldest first; NULL = only the one of its creation */
    struct batch *gathering, *newest; /* newest: the last under way */
    uint32_t n_batches, n_readers;
    struct dedupe *dedupe;
    struct rebuild *rebuild;
    struct chassis_list readers;
    struct chassis_list dirty; /* of broker->dirty; when deleted, of broker->deleting */
    double rate;
    int64_t rate_ns;
    struct chassis_timer *age; /* only with a limit on age */
    struct sizes *sizes;       /* only with a limit on bytes */
    size_t bytes_in_flight;
    struct cat_broker *broker;
};

enum opening { OPENING_CATALOG, OPENING_STREAMS, OPENING_LOADED, OPENING_DONE };

struct cat_broker {
    struct chassis_streams *streams, *own_streams;
    struct cat_standby *standby;
    bool replicated, deposed;
    enum opening opening;
    struct cat_rows unopened; /* of streams, while it loads */
    void (*catalog_read)(void *data, struct cat_broker *broker);
    struct chassis_executor *loop, *workers;
    struct chassis_logger *log;
    struct cat_clock clock;
    int64_t available_ns; /* on that clock; availability.c, as the next two */
    int64_t pulse_ns;
    struct chassis_timer pulse;
    int (*engine)(void *data, struct chassis_view name, struct cat_log_engine **ret_engine,
                  struct chassis_error *err);
    void *engine_data;
    struct cat_log_engine *journal_engine;
    struct cat_catalog *catalog;

    /* model.c */
    struct chassis_table by_name; /* those that are being made included */
    struct stream **sorted;
    struct stream **by_number; /* numbers are dense enough: index number - CAT_FIRST_STREAM */
    uint32_t n_streams;
    size_t cap_sorted, cap_numbers;
    uint32_t next_number;
    struct cat_subject_index *rules;
    struct stream *catch_all;

    /* publishing.c */
    size_t publish_bytes, publish_bytes_max;
    struct cat_publish_order common;
    struct cat_publish *ready, **ready_tail;
    struct batch *gathering, **gathering_tail, *free_batches;
    struct batch *waiting, **waiting_tail; /* for room on the disk; they still gather */
    struct chassis_timer retry;            /* armed while there are any */
    uint32_t n_free_batches, n_publishes;
    struct chassis_list in_flight; /* batches */
    int64_t iteration_ns;          /* time of this loop iteration; 0 = not read yet */
    struct chassis_task flush;
    uint8_t dedupe_key[16];
    struct dedupe_pool dedupe_pool;
    uint32_t last_deduped; /* number of the stream */

    /* reader.c */
    struct chassis_list all_streams; /* readers of all streams */
    struct chassis_list runnable, closed_readers, fetches;
    struct chassis_task pump;
    struct cat_filter_scratch scratch;
    struct cat_event parsed;
    uint32_t n_reading;

    /* retention.c */
    struct chassis_list dirty;    /* streams whose floor is not durable */
    struct chassis_list deleting; /* deleted streams with pending work */
    struct chassis_timer floors;
    struct chassis_list floor_commits;

    struct chassis_list own_commits; /* commit.c */
    uint32_t n_sequels;              /* those of them that have one */
    struct chassis_timer sweep;      /* fingerprints.c, as the next two */
    uint64_t reserve_taken;          /* by rows, since the disk had room for one */
    bool unsaved;                    /* events were freed without their row */

    struct cat_stream_listener listener;
    struct cat_forwarder forwarder; /* zeroed = none */
    void (*opened)(void *data, struct chassis_view name);
    void *opened_data;
    struct chassis_list changes;       /* of streams, under way */
    uint32_t n_unavailable, n_opening; /* unavailable.c */
    struct chassis_error open_failure; /* the last one of an unavailable stream */
    struct chassis_timer unavailable;
    bool closing, engines_closing;
    struct chassis_task close_task, draining;
    void (*closed)(void *data);
    void *closed_data;

    struct chassis_counter *events_in, *bytes_in, *events_out, *bytes_out, *duplicates, *refused;
    struct chassis_histogram *batch_events;
    struct chassis_gauge *streams_now, *readers_now, *bytes_under_way;
};

static inline int64_t broker_now(const struct cat_broker *b)
{
    return cat_clock_now(&b->clock);
}
/* Looks for a stall before events get these times. Otherwise one that has waited for the end of a
 * freeze would be dated inside it. */
void cat_availability_note(struct cat_broker *b, int64_t now_ns, int64_t wall_ns);
/* The first event stored since a time of the broker's clock; last + 1 if there is none. */
void cat_stream_since(struct stream *s, int64_t clock_ns,
                      void (*found)(void *data, int status, uint64_t sequence), void *data);
/* Call these around an at_time that refers to the stream: its callback cannot be cancelled. */
static inline void stream_ask(struct stream *s)
{
    s->n_asked++;
    s->broker->n_reading++;
}
static inline void stream_answered(struct stream *s)
{
    s->n_asked--;
    s->broker->n_reading--;
}
static inline struct chassis_view stream_name(const struct stream *s)
{
    return s->config->is.name;
}
/* How many of `n` events from `from` on may be read. An engine may give more: a majority can have
 * committed an append that completes only when this node has synced it too. */
static inline uint32_t stream_readable_from(const struct stream *s, uint64_t from, uint32_t n)
{
    uint64_t readable = from <= s->readable ? s->readable + 1 - from : 0;
    return readable < n ? (uint32_t)readable : n;
}

/* model.c */
struct config *cat_config_copy(const struct cat_stream_config *config);
bool cat_config_equal(const struct cat_stream_config *a, const struct cat_stream_config *b);
/* Finds a stream in any phase; NULL if there is none. */
struct stream *cat_model_find(struct cat_broker *b, struct chassis_view name);
/* Finds a stream only if it is open. */
struct stream *cat_model_open_stream(struct cat_broker *b, struct chassis_view name);
struct stream *cat_model_by_number(const struct cat_broker *b, uint32_t number);
/* Adds a stream that only the controller sees. The configuration is copied. */
struct stream *cat_model_add(struct cat_broker *b, const struct cat_stream_config *config,
                             uint32_t number);
/* Makes the stream visible and activates its subject rules. */
void cat_model_show(struct cat_broker *b, struct stream *s);
/* Activates the subject rules of an unavailable stream, which stays invisible. */
void cat_model_await(struct cat_broker *b, struct stream *s);
void cat_model_hide(struct cat_broker *b, struct stream *s);
void cat_model_forget(struct cat_broker *b, struct stream *s);
void cat_model_set_rules(struct cat_broker *b, struct stream *s);
/* The position in `sorted` of the first name after `after`. */
uint32_t cat_model_after(const struct cat_broker *b, struct chassis_view after);
void cat_model_fini(struct cat_broker *b);

/* unavailable.c: opens the log of a stream from the catalog, and retries until that succeeds. */
void cat_unavailable_init(struct cat_broker *b);
void cat_unavailable_open(struct stream *s);
/* Why a stream cannot be used: there is none (CHASSIS_NOT_FOUND), or it is unavailable
 * (CHASSIS_UNAVAILABLE). */
int cat_stream_missing(struct cat_broker *b, struct chassis_view name, struct chassis_error *err);
/* The same for a publish. A stream that a new leader is still opening gives CHASSIS_NOT_LEADER. */
int cat_stream_refuses(struct cat_broker *b, struct chassis_view name, struct chassis_error *err);

/* life.c */
void cat_broker_close_if_idle(struct cat_broker *b);

/* controller.c */
enum { STREAM_COUNTER = 0 }; /* key of the row with the next number */
int cat_engine_for(struct cat_broker *b, struct chassis_view name,
                   struct cat_log_engine **ret_engine, struct chassis_error *err);
void cat_open_log(struct stream *s, struct cat_log_engine *engine,
                  void (*opened)(void *data, struct cat_log *log, const struct chassis_error *err),
                  void *data);
/* Attaches an opened log. The stream has the log's events from `floor` on. */
void cat_adopt_log(struct stream *s, struct cat_log *log, uint64_t floor);
void cat_changes_abandon(struct cat_broker *b);
void cat_stream_free_if_unused(struct stream *s);
int cat_stream_not_found(struct chassis_view name, struct chassis_error *err);

/* appending.c: the broker's task `flush`. */
void cat_append_batches(struct chassis_task *task);
/* Its timer `retry`: appends the batches that wait for room. */
void cat_append_waiting(struct chassis_timer *timer);

/* publishing.c */
void cat_batch_give_back(struct cat_broker *b, struct batch *batch);
/* One pending event of `p` has completed. */
void cat_publish_unref(struct cat_broker *b, struct cat_publish *p);
void cat_publish_duplicate(struct stream *s, struct item item, uint64_t sequence);
void cat_publish_init(struct cat_broker *b);
void cat_publish_fini(struct cat_broker *b);
void cat_publish_run_ready(struct cat_broker *b);
/* Ends the wait for the dedupe rebuild: the events continue, or are refused with `status`. */
void cat_publish_release(struct stream *s, struct held_events held, int status,
                         const struct chassis_error *err);

/* rebuild.c */
/* True if s->dedupe covers the stored events. Otherwise it is being rebuilt, and s->rebuild is set.
 * That is cleared before the held events are released, as they may begin another rebuild. */
bool cat_rebuild_is_done(struct stream *s, int64_t now_ns);
/* Only while s->rebuild is set. */
struct held_events *cat_rebuild_held(struct stream *s);
/* The stream has no pending appends any more: reading may begin. */
void cat_rebuild_go_on(struct stream *s);
/* The events that wait for it are refused with `status`. */
void cat_rebuild_cancel(struct stream *s, int status, const struct chassis_error *err);
void cat_rebuild_abandon(struct stream *s); /* only frees: the loop is gone */

/* commit.c */
struct
    cat_sequel { /* what follows a durable commit, if the stream still exists; zeroed = nothing */
    void (*run)(struct stream *s, uint64_t sequence);
    uint32_t stream;
    uint64_t sequence;
};
int cat_broker_commit(struct cat_broker *b, const struct cat_change *changes, size_t n,
                      struct cat_sequel sequel, struct chassis_error *err);
void cat_broker_commits_abandon(struct cat_broker *b); /* only frees: the loop is gone */

/* epochs.c */
/* Call when the stream has its time of creation. Cannot fail for a new stream. */
int cat_epochs_load(struct stream *s, struct chassis_error *err);
/* Call before each append until the state is EPOCH_COMMITTED. */
void cat_epoch_prepare(struct stream *s);
uint64_t cat_epoch_of(const struct stream *s, uint64_t sequence);
/* As cat_stream_resume; `epoch` is not 0. */
uint64_t cat_epochs_resume(const struct stream *s, uint64_t next, uint64_t epoch);

/* fingerprints.c */
void cat_fingerprints_load_key(struct cat_broker *b);
int cat_fingerprints_load(struct cat_broker *b, struct chassis_error *err); /* after the streams */
/* True if events below the durable floor may lie in the dedupe window, and are not saved. */
bool cat_fingerprints_needed(struct stream *s);
/* Lets the engine free the events below the durable floor, once their fingerprints are saved.
 * Returns the error if the catalog has refused them; that is tried again. */
int cat_fingerprints_release(struct stream *s);
/* Adds the saved fingerprints from `since_ns` on to a new s->dedupe. */
void cat_fingerprints_restore(struct stream *s, int64_t since_ns);

/* refuse.c */
void cat_refuse_event(struct cat_broker *b, struct item item, int status, const char *text);
/* The stream's engine is known to be unreachable. */
void cat_refuse_away(struct stream *s, struct item item);
/* The event exceeds the stream's size limit. */
void cat_refuse_too_large(struct stream *s, struct item item);
/* `limit` leaves no room for the event. */
void cat_refuse_full(struct stream *s, struct item item, const char *limit);
/* A stream failed to store the event. Events of the publish that other streams stored remain. */
void cat_fail_event(struct stream *s, struct item item, int status,
                    const struct chassis_error *err);
/* The stream cannot take the event now, but will later. */
void cat_refuse_unavailable(struct stream *s, struct item item, int status, const char *text);
/* Blocks the stream for the rest of the publish's round, if `status` says that it is unavailable. */
bool cat_block_stream(struct cat_publish *p, const struct stream *s, int status);
bool cat_stream_is_blocked(const struct cat_publish *p, const struct stream *s);
/* Refuses all events of `p`. The reason is in `p->err`. */
void cat_refuse_whole(struct cat_publish *p, int status);

/* reader.c, reader_offer.c */
void cat_readers_init(struct cat_broker *b);
void cat_readers_fini(struct cat_broker *b);
void cat_readers_abandon(struct chassis_list *readers); /* free them: the loop is gone */
/* Events from `first` on are readable. `batch` NULL: readers get them from the log. */
void cat_readers_stored(struct stream *s, const struct batch *batch, uint64_t first);
/* Ends the readers of `s`, or all readers if `s` is NULL. */
void cat_readers_end(struct cat_broker *b, struct stream *s, int status,
                     const struct chassis_error *err);

/* fetch.c */
/* Ends the fetches of `s`, or all if `s` is NULL. */
void cat_fetches_end(struct cat_broker *b, struct stream *s, int status,
                     const struct chassis_error *err);

/* retention.c */
void cat_retention_init(struct cat_broker *b);
void cat_retention_fini(struct cat_broker *b);
void cat_retention_abandon(struct cat_broker *b); /* only frees: the loop is gone */
/* Enforces the stream's limits on the stored events. */
void cat_retention_check(struct stream *s);
/* The stream ends at `readable`, though its floor or its groups may be further. */
void cat_retention_rewind(struct stream *s);
/* For CAT_REFUSE_NEW: the limit that one more event of `bytes` would exceed, or NULL. */
const char *cat_retention_refuses(struct stream *s, size_t bytes);
/* Call when the stream or its age limit is new. */
void cat_retention_arm(struct stream *s);
void cat_retention_disarm(struct stream *s);
void cat_retention_free(struct stream *s); /* as disarm, but the loop is gone */
/* Readers see nothing before `first` any more; space is given back later. */
void cat_retention_raise(struct stream *s, uint64_t first);
/* Commits the stream's floor within seconds, and then gives the space back. */
void cat_retention_save_soon(struct stream *s);
void cat_retention_flush(struct cat_broker *b);
/* Whether events of the journal are removed, but not yet trimmed there. */
bool cat_retention_is_removing(const struct cat_broker *b);

/* sizes.c */
/* Follows the stream's configuration and bounds, and removes what exceeds its limit on bytes. */
void cat_sizes_check(struct stream *s);
void cat_sizes_stored(struct stream *s, const struct batch *batch);
/* Whether `more` bytes, beyond those stored and in flight, would exceed the limit. */
bool cat_sizes_exceeded(struct stream *s, uint64_t more);
void cat_sizes_stop(struct stream *s);

#endif
