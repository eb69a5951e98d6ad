/* Opens the broker from the journal's contents, and closes it. */
#include <stdlib.h>

#include "base/array.h"
#include "catalyst/broker/codec.h"
#include "catalyst/broker/internal.h"
#include "catalyst/broker/journal_log.h"
#include "catalyst/broker/standby.h"

#define ROOMY_NS (10 * (int64_t)CHASSIS_NS_PER_S)

CONFIG_TABLE(cat_broker_keys, cat_broker_options, CAT_BROKER_KEYS);

/* ---- opening ---- */

static int load_stream(struct cat_broker *b, struct chassis_view key, struct chassis_view value,
                       struct chassis_error *err)
{
    _Alignas(16) struct cat_selection rules[CAT_SELECTIONS_MAX];
    struct cat_stream_row row;
    int rc = cat_row_decode(&cat_stream_row_layout, value, rules, sizeof rules, &row, err);
    struct stream *s = rc == 0 ? cat_model_add(b, &row.config, row.number) : NULL;
    if (s != NULL) {
        s->created_ns = (int64_t)row.created_ns;
        rc = cat_epochs_load(s, err);
    }
    if (rc < 0) {
        chassis_error_wrap(err, "stream '%.*s'", CHASSIS_VIEW_ARG(key));
        return rc;
    }
    cat_unavailable_open(s);
    return 0;
}

/* What is left of streams that were deleted, or not yet made, just before a crash. */
struct leftovers {
    const struct cat_broker *broker;
    uint32_t *numbers;
    size_t n, cap;
};

static void find_leftover(uint32_t number, void *data)
{
    struct leftovers *l = data;
    if (number < CAT_FIRST_STREAM || cat_model_by_number(l->broker, number) != NULL) {
        return;
    }
    l->numbers = array_grow(l->numbers, &l->cap, l->n + 1, sizeof *l->numbers);
    l->numbers[l->n++] = number;
}

static void drop_leftovers(struct cat_broker *b)
{
    struct leftovers l = {.broker = b};
    chassis_journal_each_stream(chassis_streams_journal(b->streams), find_leftover, &l);
    for (uint32_t i = 0; i < l.n; i++) {
        chassis_streams_forget(b->streams, l.numbers[i]);
    }
    free(l.numbers);
}

static void on_catalog_idle(void *data)
{
    cat_broker_close_if_idle(data);
}

static int load_catalog(struct cat_broker *b, struct chassis_error *err)
{
    uint64_t next = CAT_FIRST_STREAM;
    int rc = cat_catalog_load(b->catalog, err);
    rc = rc == 0 ? cat_catalog_number(b->catalog, CAT_ROW_COUNTER, STREAM_COUNTER, &next, err) : rc;
    if (rc != 0) {
        return rc;
    }
    b->next_number = (uint32_t)next;
    b->opening = OPENING_STREAMS;
    cat_fingerprints_load_key(b);
    if (b->catalog_read != NULL) {
        b->catalog_read(b->engine_data, b);
    }
    cat_catalog_rows(b->catalog, CAT_ROW_STREAM, &b->unopened);
    return 1;
}

/* Returns 1 while there are more. */
static int load_streams(struct cat_broker *b, struct chassis_error *err)
{
    struct chassis_view key, value;
    for (unsigned i = 0; i < CAT_SLICE_ROWS; i++) {
        if (!cat_rows_next(&b->unopened, &key, &value)) {
            return 0;
        }
        int rc = load_stream(b, key, value, err);
        if (rc < 0) {
            return rc;
        }
    }
    return 1;
}

static void on_default_made(void *data, int status, const struct chassis_error *err)
{
}

/* The default stream is visible before its row is durable. That is safe because its events follow
 * the row in the journal. */
static int make_default(struct cat_broker *b, struct chassis_error *err)
{
    static const struct cat_stream_config config = {
        .name = {(const uint8_t *)"default", 7},
        .dedupe_ms = 120000,
        .description = {(const uint8_t *)"What no other stream takes.", 27},
    };
    if (cat_model_find(b, config.name) != NULL) {
        return 0;
    }
    cat_stream_create(b, &config, on_default_made, NULL);
    struct stream *s = cat_model_find(b, config.name);
    if (s == NULL) {
        return chassis_error_set(err, CHASSIS_NO_SPACE,
                                 "the journal has no room for the stream 'default'");
    }
    cat_model_show(b, s);
    return 0;
}

static void init_metrics(struct cat_broker *b)
{
    static const double bounds[] = {1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10000};
    b->events_in = chassis_counter("catalyst_events_stored_total",
                                   "Events stored, once per stream that took them.", NULL, 0);
    b->bytes_in =
        chassis_counter("catalyst_stored_bytes_total", "Bytes of the events stored.", NULL, 0);
    b->events_out = chassis_counter("catalyst_events_delivered_total",
                                    "Events given to readers: consumers and groups.", NULL, 0);
    b->bytes_out = chassis_counter("catalyst_delivered_bytes_total",
                                   "Bytes of the events given to readers.", NULL, 0);
    b->duplicates = chassis_counter("catalyst_duplicates_total",
                                    "Events that were stored before, within the window.", NULL, 0);
    b->refused = chassis_counter("catalyst_events_refused_total", "Events not stored.", NULL, 0);
    b->streams_now = chassis_gauge("catalyst_streams", "Streams there are.", NULL, 0);
    b->readers_now =
        chassis_gauge("catalyst_readers", "Open readers: consumers and groups.", NULL, 0);
    b->bytes_under_way =
        chassis_gauge("catalyst_publish_pending_bytes",
                      "Events accepted and not yet answered, with bookkeeping.", NULL, 0);
    b->batch_events =
        chassis_histogram("catalyst_batch_events", "Events of one stream stored together.", bounds,
                          sizeof bounds / sizeof bounds[0], NULL, 0);
}

static void stream_free_now(void *stream)
{
    struct stream *s = stream;
    cat_retention_free(s);
    cat_readers_abandon(&s->readers);
    s->phase = STREAM_DELETED;
    s->n_batches = s->n_readers = 0;
    s->gathering = NULL;
    s->changing = false;
    cat_rebuild_abandon(s);
    cat_stream_free_if_unused(s);
}

static void broker_free(struct cat_broker *b)
{
    cat_changes_abandon(b);
    cat_retention_abandon(b);
    cat_broker_commits_abandon(b);
    chassis_table_fini(&b->by_name, stream_free_now);
    chassis_list_foreach_safe (link, &b->deleting) {
        stream_free_now(chassis_list_entry(link, struct stream, dirty));
    }
    cat_publish_fini(b);
    cat_readers_fini(b);
    cat_model_fini(b);
    cat_catalog_close(b->catalog);
    chassis_streams_free(b->own_streams);
    chassis_buf_fini(&b->unopened.views);
    free(b);
}

static void stop_timers(struct cat_broker *b)
{
    for (uint32_t i = 0; i < b->n_streams; i++) {
        cat_retention_disarm(b->sorted[i]);
        cat_sizes_stop(b->sorted[i]);
    }
    cat_retention_fini(b);
    chassis_cancel(b->loop, &b->unavailable);
    chassis_cancel(b->loop, &b->sweep);
    chassis_cancel(b->loop, &b->pulse);
}

static void on_close_task(struct chassis_task *task);

struct cat_broker *cat_broker_new(const struct cat_broker_options *o)
{
    struct cat_broker *b = chassis_base_zalloc(sizeof *b);
    b->own_streams = o->streams == NULL ? chassis_streams_lone(o->journal) : NULL;
    b->streams = o->streams != NULL ? o->streams : b->own_streams;
    b->replicated = chassis_streams_node(b->streams) != NULL;
    b->standby = o->standby;
    b->catalog_read = o->catalog_read;
    b->loop = o->loop;
    b->workers = o->workers;
    b->log = o->log;
    b->clock = (struct cat_clock){.loop = o->loop,
                                  .wall_ns = o->wall_ns,
                                  .wall_data = o->wall_data,
                                  .injected = o->injected_clock};
    cat_clock_start(&b->clock, b->streams);
    b->engine = o->engine;
    b->engine_data = o->engine_data;
    b->publish_bytes_max = o->publish_bytes_max != 0 ? o->publish_bytes_max : SIZE_MAX;
    b->dedupe_pool.max = o->dedupe_events_max != 0 ? (uint64_t)o->dedupe_events_max : UINT64_MAX;
    b->journal_engine = cat_journal_engine_new(b->streams, o->workers, &b->clock);
    b->catalog = cat_catalog_new(b->streams, b->log);
    cat_catalog_on_idle(b->catalog, on_catalog_idle, b);
    b->rules = cat_subject_index_new();
    b->close_task.run = on_close_task;
    chassis_list_init(&b->own_commits);
    chassis_list_init(&b->deleting);
    chassis_list_init(&b->changes);
    chassis_list_init(&b->fetches);
    init_metrics(b);
    cat_publish_init(b);
    cat_readers_init(b);
    cat_retention_init(b);
    cat_unavailable_init(b);
    return b;
}

int cat_broker_load(struct cat_broker *b, struct chassis_error *err)
{
    if (b->opening == OPENING_CATALOG) {
        return load_catalog(b, err);
    }
    int rc = load_streams(b, err);
    if (rc != 0) {
        return rc;
    }
    b->opening = OPENING_LOADED;
    drop_leftovers(b);
    rc = cat_fingerprints_load(b, err);
    return rc == 0 ? make_default(b, err) : rc;
}

void cat_broker_begin(struct cat_broker *b)
{
    b->opening = OPENING_DONE;
    b->available_ns = cat_clock_now(&b->clock);
    if (b->replicated) {
        b->dedupe_pool.roomy_until_ns = broker_now(b) + ROOMY_NS;
    }
    if (b->standby != NULL) {
        cat_standby_gap(b->standby); /* what was not adopted */
    }
    chassis_log_info(b->log, "broker open", chassis_f_u64("streams", b->n_streams));
}

int cat_broker_open(const struct cat_broker_options *o, struct cat_broker **ret_broker,
                    struct chassis_error *err)
{
    struct cat_broker *b = cat_broker_new(o);
    int rc;
    while ((rc = cat_broker_load(b, err)) > 0) {
    }
    if (rc < 0) {
        stop_timers(b);
        cat_broker_abandon(b);
        return rc;
    }
    cat_broker_begin(b);
    *ret_broker = b;
    return 0;
}

/* ---- closing ---- */

/* A queued task cannot be cancelled. Each of these ends with cat_broker_close_if_idle. */
static bool has_queued_task(const struct cat_broker *b)
{
    return b->draining.queued || b->flush.queued || b->pump.queued;
}

static void on_engine_closed(void *data)
{
    struct cat_broker *b = data;
    CHASSIS_ASSERT(!has_queued_task(b) && !b->close_task.queued);
    b->journal_engine = NULL;
    void (*closed)(void *) = b->closed;
    void *closed_data = b->closed_data;
    broker_free(b);
    closed(closed_data);
}

static void on_close_task(struct chassis_task *task)
{
    struct cat_broker *b = chassis_container_of(task, struct cat_broker, close_task);
    if (b->engines_closing || has_queued_task(b) || b->n_publishes != 0 ||
        !chassis_list_empty(&b->in_flight) || !chassis_list_empty(&b->changes) ||
        b->n_reading != 0 || b->n_opening != 0 || !chassis_list_empty(&b->floor_commits) ||
        cat_catalog_under_way(b->catalog) != 0) {
        return;
    }
    b->engines_closing = true;
    chassis_gauge_set(b->streams_now, 0);
    for (uint32_t i = 0; i < b->n_streams; i++) {
        b->sorted[i]->log->ops->close(b->sorted[i]->log);
        b->sorted[i]->log = NULL;
    }
    b->journal_engine->ops->close(b->journal_engine, on_engine_closed, b);
}

/* Runs after this iteration's flush, so all published events have been appended. */
static void on_drain(struct chassis_task *task)
{
    struct cat_broker *b = chassis_container_of(task, struct cat_broker, draining);
    chassis_streams_drain(b->streams);
    cat_broker_close_if_idle(b);
}

void cat_broker_close_if_idle(struct cat_broker *b)
{
    if (b->closing) {
        chassis_defer(b->loop, &b->close_task);
    }
}

void cat_broker_depose(struct cat_broker *b)
{
    b->deposed = true;
    cat_catalog_depose(b->catalog);
    cat_journal_engine_depose(b->journal_engine);
}

/* The standby hears of its own node's key too: that node may be the next leader. */
static void leave_note(struct cat_broker *b)
{
    struct chassis_buf note = {0};
    cat_broker_describe(b, &note);
    cat_standby_heard(b->standby, chassis_buf_view(&note));
    chassis_buf_fini(&note);
}

void cat_broker_close(struct cat_broker *b, void (*closed)(void *data), void *data)
{
    struct chassis_error err = {0}, held = {0};
    chassis_error_set(&err, CHASSIS_SHUTTING_DOWN, "the broker is closing");
    chassis_error_set(&held, b->replicated ? CHASSIS_NOT_LEADER : err.code, "%s", err.text);
    if (b->standby != NULL && b->opening == OPENING_DONE) {
        leave_note(b);
    }
    b->closing = true;
    b->closed = closed;
    b->closed_data = data;
    cat_readers_end(b, NULL, CHASSIS_SHUTTING_DOWN, &err);
    cat_fetches_end(b, NULL, CHASSIS_SHUTTING_DOWN, &err);
    for (uint32_t i = 0; i < b->n_streams; i++) {
        cat_rebuild_cancel(b->sorted[i], held.code, &held);
    }
    stop_timers(b);
    b->draining.run = on_drain;
    chassis_defer(b->loop, &b->draining);
}

void cat_broker_abandon(struct cat_broker *b)
{
    if (b != NULL) {
        cat_journal_engine_abandon(b->journal_engine);
        broker_free(b);
    }
}
