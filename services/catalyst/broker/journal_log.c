#include "catalyst/broker/journal_log.h"

#include <stdlib.h>

#include "base/assert.h"
#include "journal/holes.h"

enum { RECORDS_KEPT_MAX = 4096, RECORD_OVERHEAD = 64 + 7 };

static struct journal_log *log_of(struct cat_log *base)
{
    return chassis_container_of(base, struct journal_log, base);
}

/* In a cluster the journal does not have the newest appends and trims yet. */
static struct chassis_journal_stream accepted(const struct journal_log *log)
{
    struct chassis_journal_stream s = chassis_streams_stream(log->engine->streams, log->number);
    s.first_index = s.first_index != 0 ? s.first_index : 1;
    return s;
}

uint64_t cat_journal_readable(const struct journal_log *log, const struct chassis_journal_stream *s)
{
    return log->durability == CAT_MEMORY ? s->last_index : s->written_index;
}

/* ---- times of the first and last event ---- */

static int take_time(const struct chassis_journal_record *record, void *data)
{
    *(struct chassis_journal_record *)data = *record;
    return 1;
}

/* Returns the wall time of a record. The payload of *ret_record must not be used. */
static int64_t time_of(const struct journal_log *log, uint64_t index,
                       struct chassis_journal_record *ret_record)
{
    *ret_record = (struct chassis_journal_record){0};
    chassis_journal_read(log->engine->journal, log->number, index, 1, take_time, ret_record, NULL);
    return ret_record->time_ns + (int64_t)ret_record->term;
}

/* The newest record that is not missing, or an index below the first. */
static uint64_t newest_present(const struct journal_log *log,
                               const struct chassis_journal_stream *s)
{
    struct chassis_journal_range rest = {log->number, s->first_index, s->last_index}, hole;
    while (chassis_journal_first_missing(log->engine->journal, rest, &hole)) {
        if (hole.to == s->last_index) {
            return hole.from - 1;
        }
        rest.from = hole.to + 1;
    }
    return s->last_index;
}

/* Finds where record times continue. A newest event dated in the future counts as just stored.
 * A leader may lack the newest records, or find one damaged. The times then go on from an earlier
 * record, or else from the broker's clock, and the time of the last event stays unknown. */
static void know_last_time(struct journal_log *log, const struct chassis_journal_stream *s)
{
    bool known = log->times_known;
    log->times_known = true;
    if (known || s->last_index < s->first_index || s->last_index == 0) {
        return;
    }
    const struct cat_clock *clock = log->engine->clock;
    struct chassis_journal_record last;
    int64_t wall_ns = time_of(log, newest_present(log, s), &last);
    if (last.index != 0) {
        int64_t stored_ns = cat_clock_of_record(&last, clock->begun_ns);
        log->ahead_ns = last.time_ns - (clock->injected ? wall_ns : stored_ns);
        log->last_time_ns = last.index == s->last_index ? wall_ns : 0;
    }
}

/* ---- appending ---- */

void cat_journal_log_free_if_closed(struct journal_log *log)
{
    if (log->closing && log->n_pending == 0) {
        chassis_list_remove(&log->link);
        free(log);
    }
}

static void put_done(struct chassis_journal_append *append)
{
    struct put *put = chassis_container_of(append, struct put, append.journal);
    struct journal_log *log = put->log;
    struct journal_engine *engine = log->engine;
    struct cat_append *of = put->of;
    chassis_list_remove(&put->link);
    put->next = engine->free_puts;
    engine->free_puts = put;
    log->n_pending--;
    if (put->append.status == 0) {
        of->appended(of, 0, NULL);
    } else {
        struct chassis_error err = {0};
        chassis_error_set(&err, put->append.status,
                          "the leader changed meanwhile: send the unanswered events again");
        of->appended(of, err.code, &err);
    }
    cat_journal_log_free_if_closed(log);
    cat_journal_engine_end_if_idle(engine);
}

static void report_blocked(struct chassis_streams_append *append, const struct chassis_error *err)
{
    struct cat_append *of = chassis_container_of(append, struct put, append)->of;
    if (of->blocked != NULL) {
        of->blocked(of, err);
    }
}

static struct put *put_take(struct journal_log *log, struct cat_append *of)
{
    struct journal_engine *engine = log->engine;
    struct put *put = engine->free_puts;
    if (put != NULL) {
        engine->free_puts = put->next;
    } else {
        put = chassis_base_zalloc(sizeof *put);
    }
    put->of = of;
    put->log = log;
    return put;
}

/* A very short interval is served by a sync at once. */
static enum chassis_journal_durability durability_of(const struct journal_log *log)
{
    switch (log->durability) {
    case CAT_FSYNC:
        break;
    case CAT_INTERVAL:
        return log->interval_ms < CAT_JOURNAL_SYNC_MS ? CHASSIS_JOURNAL_SYNC
                                                      : CHASSIS_JOURNAL_INTERVAL;
    case CAT_MEMORY:
        return CHASSIS_JOURNAL_NONE;
    }
    return CHASSIS_JOURNAL_SYNC;
}

static struct chassis_journal_record *records_for(struct journal_engine *engine, uint32_t n)
{
    if (n > engine->cap_records) {
        free(engine->records);
        engine->cap_records = n < 64 ? 64 : n;
        engine->records = chassis_base_alloc(engine->cap_records * sizeof *engine->records);
    }
    return engine->records;
}

static int journal_log_append(struct cat_log *base, struct cat_append *append,
                              struct chassis_error *err)
{
    struct journal_log *log = log_of(base);
    struct journal_engine *engine = log->engine;
    struct chassis_journal_stream s = accepted(log);
    know_last_time(log, &s);
    int64_t time_ns = append->clock_ns + log->ahead_ns;
    int64_t later_ns = time_ns > append->time_ns ? time_ns : append->time_ns;
    uint16_t lag = cat_clock_mark(engine->clock, append->clock_ns, later_ns);
    struct chassis_journal_record *records = records_for(engine, append->n_events);
    for (uint32_t i = 0; i < append->n_events; i++) {
        records[i] = (struct chassis_journal_record){
            .index = s.last_index + 1 + i,
            .term = (uint64_t)(append->time_ns - time_ns),
            .time_ns = time_ns,
            .type = (uint16_t)((append->marks != NULL ? append->marks[i] : 0) | lag),
            .payload = append->events[i],
        };
    }
    struct put *put = put_take(log, append);
    put->append.status = 0;
    put->append.blocked = report_blocked;
    put->append.dedupe_ms = append->dedupe_ms <= UINT32_MAX ? (uint32_t)append->dedupe_ms : 0;
    put->append.journal = (struct chassis_journal_append){
        .stream = log->number,
        .durability = durability_of(log),
        .sync_interval_ms = log->durability == CAT_INTERVAL ? log->interval_ms : 0,
        .records = records,
        .n_records = append->n_events,
        .done = put_done};
    int rc = chassis_streams_append(engine->streams, &put->append, err);
    if (rc < 0) {
        put->next = engine->free_puts;
        engine->free_puts = put;
        if (rc == CHASSIS_UNAVAILABLE) { /* the disk is low, and another node takes over */
            rc = err->code = CHASSIS_NOT_LEADER;
        }
        return rc;
    }
    chassis_list_append(&engine->puts, &put->link);
    log->n_pending++;
    log->last_time_ns = append->time_ns;
    append->first_sequence = s.last_index + 1;
    if (engine->cap_records > RECORDS_KEPT_MAX) {
        free(engine->records);
        engine->records = NULL;
        engine->cap_records = 0;
    }
    return 0;
}

/* ---- state ---- */

/* Cached, because the time of the first retained event is needed often. */
static int64_t journal_log_time_of(struct cat_log *base, uint64_t sequence)
{
    struct journal_log *log = log_of(base);
    if (log->first_time_of != sequence) {
        struct chassis_journal_record record;
        struct chassis_journal_range range = {log->number, sequence, sequence};
        bool missing = chassis_journal_first_missing(log->engine->journal, range, &range);
        log->first_time_of = missing ? 0 : sequence;
        log->first_time_ns = time_of(log, sequence, &record);
    }
    return log->first_time_ns;
}

static struct cat_log_state journal_log_state(struct cat_log *base)
{
    struct journal_log *log = log_of(base);
    struct chassis_journal_stream s = accepted(log);
    know_last_time(log, &s);
    bool any = s.first_index <= (log->engine->replicated ? s.written_index : s.last_index);
    return (struct cat_log_state){
        .first = s.first_index,
        .last = s.last_index,
        .readable = cat_journal_readable(log, &s),
        .bytes = s.bytes,
        .first_time_ns = any ? journal_log_time_of(base, s.first_index) : 0,
        .last_time_ns = log->last_time_ns,
    };
}

static size_t stored_size(size_t len)
{
    return (len + RECORD_OVERHEAD) & ~(size_t)7;
}

static void journal_log_trim(struct cat_log *base, uint64_t through)
{
    struct journal_log *log = log_of(base);
    if (!log->engine->deposed) {
        chassis_streams_trim(log->engine->streams, log->number, through);
    }
}

/* ---- open and close ---- */

static void journal_log_set_interval(struct cat_log *base, uint32_t interval_ms)
{
    log_of(base)->interval_ms = interval_ms;
}

static void journal_log_close(struct cat_log *base)
{
    struct journal_log *log = log_of(base);
    log->closing = true;
    cat_journal_log_free_if_closed(log);
}

static void journal_log_destroy(struct cat_log *base)
{
    struct journal_log *log = log_of(base);
    if (!log->engine->deposed) {
        chassis_streams_forget(log->engine->streams, log->number);
    }
    journal_log_close(base);
}

static const struct cat_log_ops log_ops = {
    .append = journal_log_append,
    .read = cat_journal_log_read,
    .cancel = cat_journal_log_cancel,
    .at_time = cat_journal_log_at_time,
    .since = cat_journal_log_since,
    .state = journal_log_state,
    .stored_size = stored_size,
    .trim = journal_log_trim,
    .time_of = journal_log_time_of,
    .set_interval = journal_log_set_interval,
    .close = journal_log_close,
    .destroy = journal_log_destroy,
};

bool cat_log_is_journal(const struct cat_log *log)
{
    return log != NULL && log->ops == &log_ops;
}

static void engine_open(struct cat_log_engine *base, const struct cat_log_options *options,
                        void (*opened)(void *data, struct cat_log *log,
                                       const struct chassis_error *err),
                        void *data)
{
    struct journal_engine *engine = chassis_container_of(base, struct journal_engine, base);
    struct journal_log *log = chassis_base_zalloc(sizeof *log);
    log->base.ops = &log_ops;
    log->engine = engine;
    log->number = options->number;
    log->durability = (uint8_t)(engine->replicated ? CAT_FSYNC : options->durability);
    log->interval_ms = options->interval_ms;
    chassis_list_append(&engine->logs, &log->link);
    opened(data, &log->base, NULL);
}

static void engine_free(struct journal_engine *engine)
{
    while (engine->free_puts != NULL) {
        struct put *next = engine->free_puts->next;
        free(engine->free_puts);
        engine->free_puts = next;
    }
    cat_journal_read_fini(engine);
    cat_journal_searches_drop(engine);
    free(engine->records);
    free(engine);
}

void cat_journal_engine_end_if_idle(struct journal_engine *engine)
{
    if (!engine->closing || !chassis_list_empty(&engine->puts) || engine->n_jobs != 0) {
        return;
    }
    void (*closed)(void *) = engine->closed;
    void *data = engine->closed_data;
    chassis_cancel(engine->loop, &engine->idle_scans);
    engine_free(engine);
    closed(data);
}

void cat_journal_engine_abandon(struct cat_log_engine *base)
{
    struct journal_engine *engine = chassis_container_of(base, struct journal_engine, base);
    chassis_list_foreach_safe (link, &engine->puts) {
        free(chassis_list_entry(link, struct put, link));
    }
    chassis_list_foreach_safe (link, &engine->logs) {
        struct journal_log *log = chassis_list_entry(link, struct journal_log, link);
        free(log);
    }
    engine_free(engine);
}

static void engine_close(struct cat_log_engine *base, void (*closed)(void *data), void *data)
{
    struct journal_engine *engine = chassis_container_of(base, struct journal_engine, base);
    engine->closing = true;
    engine->closed = closed;
    engine->closed_data = data;
    cat_journal_engine_end_if_idle(engine);
}

static const struct cat_log_engine_ops engine_ops = {.open = engine_open, .close = engine_close};

void cat_journal_engine_depose(struct cat_log_engine *base)
{
    chassis_container_of(base, struct journal_engine, base)->deposed = true;
}

struct cat_log_engine *cat_journal_engine_new(struct chassis_streams *streams,
                                              struct chassis_executor *workers,
                                              struct cat_clock *clock)
{
    struct journal_engine *engine = chassis_base_zalloc(sizeof *engine);
    engine->base.ops = &engine_ops;
    engine->base.name = "journal";
    engine->streams = streams;
    engine->journal = chassis_streams_journal(streams);
    engine->loop = clock->loop;
    engine->workers = workers;
    engine->clock = clock;
    engine->replicated = chassis_streams_node(streams) != NULL;
    chassis_list_init(&engine->puts);
    chassis_list_init(&engine->logs);
    chassis_list_init(&engine->searches);
    cat_journal_read_init(engine);
    return &engine->base;
}
