/* Changes and describes streams. Each change is a commit of the catalog:
 *
 *     create   open a log → commit row and counter → the stream is visible
 *     update   commit row → the new configuration applies
 *     delete   delete rows → readers end, the stream is hidden → the log is destroyed → the stream
 *              is freed when no work is pending
 *     purge    commit floor → readers see nothing before it → space is freed
 */
#include <math.h>
#include <stdlib.h>

#include "base/view.h"
#include "catalyst/broker/change.h"

int cat_stream_not_found(struct chassis_view name, struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_NOT_FOUND, "there is no stream '%.*s'",
                             CHASSIS_VIEW_ARG(name));
}

void cat_stream_free_if_unused(struct stream *s)
{
    if (s->phase != STREAM_DELETED || s->n_batches != 0 || s->gathering != NULL ||
        s->rebuild != NULL || s->n_readers != 0 || s->n_asked != 0 || s->changing) {
        return;
    }
    chassis_list_remove(&s->dirty);
    cat_dedupe_free(s->dedupe);
    free(s->epochs);
    free(s->age);
    free(s->sizes);
    free(s->config);
    free(s);
}

static void answer_change(struct cat_stream_change *c, int status, const struct chassis_error *err)
{
    if (c->counted != NULL) {
        c->counted(c->data, status, c->count, err);
    } else if (c->done != NULL) {
        c->done(c->data, status, err);
    }
    c->counted = NULL;
    c->done = NULL;
    c->data = NULL;
}

static void on_blocked(struct cat_commit *commit, const struct chassis_error *err)
{
    answer_change(chassis_container_of(commit, struct cat_stream_change, commit), err->code, err);
}

static struct cat_stream_change *change_new(struct cat_broker *b, struct stream *s,
                                            cat_done_cb done, void *data)
{
    struct cat_stream_change *c = chassis_base_zalloc(sizeof *c);
    c->broker = b;
    c->stream = s;
    c->done = done;
    c->data = data;
    c->commit.blocked = on_blocked;
    s->changing = true;
    chassis_list_append(&b->changes, &c->link);
    return c;
}

static void change_end(struct cat_stream_change *c, int status, const struct chassis_error *err)
{
    struct cat_broker *b = c->broker;
    chassis_list_remove(&c->link);
    answer_change(c, status, err);
    free(c->config);
    free(c);
    cat_broker_close_if_idle(b);
}

/* ---- what a durable change does ---- */

static void created(struct cat_stream_change *c)
{
    if (c->stream->phase == STREAM_MAKING) {
        cat_model_show(c->broker, c->stream);
        cat_retention_arm(c->stream);
        cat_sizes_check(c->stream);
    }
}

static void updated(struct cat_stream_change *c)
{
    struct stream *s = c->stream;
    uint64_t dedupe_ms = s->config->is.dedupe_ms;
    free(s->config);
    s->config = c->config;
    c->config = NULL;
    cat_model_set_rules(c->broker, s);
    s->dedupe_stale = s->dedupe_stale || s->config->is.dedupe_ms > dedupe_ms;
    cat_dedupe_set_window(s->dedupe, s->config->is.dedupe_ms);
    if (s->log->ops->set_interval != NULL) {
        s->log->ops->set_interval(s->log, s->config->is.interval_ms);
    }
    cat_retention_arm(s);
    cat_retention_check(s);
}

static void deleted(struct cat_stream_change *c)
{
    struct stream *s = c->stream;
    struct cat_broker *b = c->broker;
    struct chassis_error err = {0};
    s->changing = true; /* until the deletion is complete */
    cat_stream_not_found(stream_name(s), &err);
    cat_model_hide(b, s);
    cat_model_forget(b, s);
    s->phase = STREAM_DELETED;
    cat_retention_disarm(s);
    cat_sizes_stop(s);
    chassis_list_remove(&s->dirty);
    chassis_list_append(&b->deleting, &s->dirty);
    cat_readers_end(b, s, CHASSIS_NOT_FOUND, &err);
    cat_fetches_end(b, s, CHASSIS_NOT_FOUND, &err);
    cat_rebuild_cancel(s, CHASSIS_NOT_FOUND, &err);
    s->log->ops->destroy(s->log);
    s->log = NULL;
    chassis_log_info(b->log, "stream deleted", chassis_f_view("stream", stream_name(s)));
    if (b->listener.deleted != NULL) {
        b->listener.deleted(b->listener.data, s->number, stream_name(s));
    }
    s->changing = false;
    cat_stream_free_if_unused(s);
}

static void purged(struct cat_stream_change *c)
{
    struct stream *s = c->stream;
    uint64_t before = s->first;
    s->floor_durable = c->sequence > s->floor_durable ? c->sequence : s->floor_durable;
    cat_retention_raise(s, c->sequence);
    c->count = s->first - before;
    cat_fingerprints_release(s);
}

/* After a change of leader the stream may exist, and its events in another engine with it. */
static void create_failed(struct cat_stream_change *c, int status, const struct chassis_error *err)
{
    struct stream *s = c->stream;
    struct cat_broker *b = c->broker;
    if (s->phase == STREAM_OPEN) { /* the stream "default" is shown early */
        cat_stream_change_abort(c, status, err);
        return;
    }
    cat_model_forget(b, s);
    if (s->log != NULL) {
        (cat_is_change_of_leader(status) ? s->log->ops->close : s->log->ops->destroy)(s->log);
    }
    change_end(c, status, err);
    s->changing = false;
    s->phase = STREAM_DELETED;
    cat_stream_free_if_unused(s);
}

static void on_change(struct cat_commit *commit)
{
    struct cat_stream_change *c = chassis_container_of(commit, struct cat_stream_change, commit);
    if (commit->status != 0) {
        struct chassis_error err = {0};
        cat_commit_error(commit, &err);
        if (c->apply == created) {
            create_failed(c, err.code, &err);
        } else {
            cat_stream_change_abort(c, err.code, &err);
        }
        return;
    }
    c->stream->changing = false;
    c->apply(c);
    change_end(c, 0, NULL);
}

/* ---- commits ---- */

/* A creation also saves the counter of streams. An update also saves the floor, because the new
 * limits may not remove the same events after a restart. */
static int commit_config(struct cat_stream_change *c, const struct cat_stream_config *config,
                         struct chassis_error *err)
{
    struct chassis_buf row = {0};
    const struct stream *s = c->stream;
    bool creates = c->apply == created;
    struct cat_number_key key = cat_number_key(creates ? STREAM_COUNTER : s->number);
    struct cat_number_row value = cat_number_row(creates ? c->broker->next_number : s->first);
    struct cat_stream_row as = {s->number, (uint64_t)s->created_ns, *config};
    cat_row_encode(&cat_stream_row_layout, &as, &row);
    struct cat_change changes[2] = {
        {CAT_ROW_STREAM, config->name, chassis_buf_view(&row)},
        {creates ? CAT_ROW_COUNTER : CAT_ROW_FLOOR, chassis_view(&key, sizeof key),
         chassis_view(&value, sizeof value)},
    };
    c->commit.done = on_change;
    int rc = cat_catalog_commit(c->broker->catalog, changes, 2, &c->commit, err);
    chassis_buf_fini(&row);
    return rc;
}

void cat_stream_change_abort(struct cat_stream_change *c, int status,
                             const struct chassis_error *err)
{
    c->stream->changing = false;
    change_end(c, status, err);
}

void cat_stream_change_commit(struct cat_stream_change *c, const struct cat_change *rows, size_t n,
                              void (*apply)(struct cat_stream_change *c))
{
    struct chassis_error err = {0};
    c->apply = apply;
    c->commit.done = on_change;
    int rc = cat_catalog_commit(c->broker->catalog, rows, n, &c->commit, &err);
    if (rc < 0) {
        cat_stream_change_abort(c, rc, &err);
    } else if (apply == deleted) {
        c->stream->epoch_state = EPOCH_COMMITTED; /* a row of epochs would outlive the stream */
    }
}

void cat_adopt_log(struct stream *s, struct cat_log *log, uint64_t floor)
{
    s->log = log;
    struct cat_log_state state = log->ops->state(log);
    s->floor_durable = floor;
    s->first = state.first > floor ? state.first : floor;
    s->first = s->first <= state.last ? s->first : state.last + 1;
    s->last = state.last;
    s->readable = state.readable;
    if (floor > state.first && cat_fingerprints_needed(s)) {
        cat_retention_save_soon(s);
    } else if (floor > state.first) {
        log->ops->trim(log, floor - 1); /* a crash brought these events back */
    }
}

static void on_log_of_new(void *data, struct cat_log *log, const struct chassis_error *err)
{
    struct cat_stream_change *c = data;
    struct chassis_error own = {0};
    if (log == NULL) {
        create_failed(c, err->code, err);
        return;
    }
    cat_adopt_log(c->stream, log, 1);
    c->apply = created;
    int rc = commit_config(c, &c->stream->config->is, &own);
    if (rc < 0) {
        create_failed(c, rc, &own);
    }
}

int cat_engine_for(struct cat_broker *b, struct chassis_view name,
                   struct cat_log_engine **ret_engine, struct chassis_error *err)
{
    if (chassis_view_eq(name, chassis_view_str("journal"))) {
        *ret_engine = b->journal_engine;
        return 0;
    }
    if (b->engine == NULL) {
        return chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                                 "backend '%.*s' is not configured here; there is 'journal'",
                                 CHASSIS_VIEW_ARG(name));
    }
    return b->engine(b->engine_data, name, ret_engine, err);
}

void cat_open_log(struct stream *s, struct cat_log_engine *engine,
                  void (*opened)(void *data, struct cat_log *log, const struct chassis_error *err),
                  void *data)
{
    const struct cat_stream_config *config = &s->config->is;
    struct cat_log_options options = {.name = config->name,
                                      .number = s->number,
                                      .durability = config->durability,
                                      .interval_ms = config->interval_ms,
                                      .is_new = opened == on_log_of_new};
    engine->ops->open(engine, &options, opened, data);
}

/* ---- requests ---- */

static int refuse_changing(const struct stream *s, struct chassis_error *err)
{
    chassis_error_set(err, CHASSIS_ABORTED, "stream '%.*s' is being changed: try again",
                      CHASSIS_VIEW_ARG(stream_name(s)));
    return cat_catalog_explain_wait(s->broker->catalog, err);
}

/* Returns 0 if the name is free, 1 if the stream exists with the same configuration. */
static int check_existing(struct cat_broker *b, const struct cat_stream_config *config,
                          struct chassis_error *err)
{
    const struct stream *s = cat_model_find(b, config->name);
    if (s == NULL) {
        return 0;
    }
    if (s->changing) {
        return refuse_changing(s, err);
    }
    return cat_config_equal(config, &s->config->is)
               ? 1
               : chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                   "stream '%.*s' exists with another configuration",
                                   CHASSIS_VIEW_ARG(config->name));
}

static int check_create(struct cat_broker *b, struct cat_stream_config *config,
                        struct cat_log_engine **ret_engine, struct chassis_error *err)
{
    int rc = b->closing ? chassis_error_set(err, CHASSIS_SHUTTING_DOWN, "the broker is closing")
                        : cat_stream_validate(config, err);
    rc = rc == 0 ? check_existing(b, config, err) : rc;
    if (rc == 0 && (b->by_name.n >= CAT_STREAMS_MAX || b->next_number == UINT32_MAX)) {
        rc = chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED, "%u streams, at most %d",
                               b->by_name.n, CAT_STREAMS_MAX);
    }
    return rc == 0 ? cat_engine_for(b, config->backend, ret_engine, err) : rc;
}

void cat_stream_create(struct cat_broker *b, const struct cat_stream_config *wanted,
                       cat_done_cb done, void *data)
{
    struct cat_stream_config config = *wanted;
    struct chassis_error err = {0};
    struct cat_log_engine *engine;
    int rc = check_create(b, &config, &engine, &err);
    if (rc != 0) {
        done(data, rc > 0 ? 0 : rc, rc > 0 ? NULL : &err);
        return;
    }
    struct stream *s = cat_model_add(b, &config, b->next_number++);
    s->created_ns = cat_clock_wall(&b->clock);
    cat_epochs_load(s, NULL);
    cat_open_log(s, engine, on_log_of_new, change_new(b, s, done, data));
}

/* Finds an open stream by name, and fails unless it may be changed now. */
static int changeable(struct cat_broker *b, struct chassis_view name, struct stream **ret_stream,
                      struct chassis_error *err)
{
    struct stream *s = cat_model_open_stream(b, name);
    if (b->closing) {
        return chassis_error_set(err, CHASSIS_SHUTTING_DOWN, "the broker is closing");
    }
    if (s == NULL) {
        return cat_stream_missing(b, name, err);
    }
    if (s->changing) {
        return refuse_changing(s, err);
    }
    *ret_stream = s;
    return 0;
}

struct cat_stream_change *cat_stream_change_begin(struct cat_broker *b, struct chassis_view name,
                                                  cat_done_cb done, void *data)
{
    struct chassis_error err = {0};
    struct stream *s = NULL;
    if (changeable(b, name, &s, &err) != 0) {
        done(data, err.code, &err);
        return NULL;
    }
    return change_new(b, s, done, data);
}

static int check_update(const struct stream *s, const struct cat_stream_config *config,
                        struct chassis_error *err)
{
    const char *what = NULL;
    what = config->durability != s->config->is.durability ? "durability" : what;
    what = !chassis_view_eq(config->backend, s->config->is.backend) ? "backend" : what;
    return what == NULL
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "%s of stream '%.*s' cannot change: make another stream", what,
                                   CHASSIS_VIEW_ARG(config->name));
}

void cat_stream_update(struct cat_broker *b, const struct cat_stream_config *wanted,
                       cat_done_cb done, void *data)
{
    struct cat_stream_config config = *wanted;
    struct chassis_error err = {0};
    struct stream *s = NULL;
    int rc = cat_stream_validate(&config, &err);
    rc = rc == 0 ? changeable(b, config.name, &s, &err) : rc;
    rc = rc == 0 ? check_update(s, &config, &err) : rc;
    if (rc < 0) {
        done(data, rc, &err);
        return;
    }
    struct cat_stream_change *c = change_new(b, s, done, data);
    c->config = cat_config_copy(&config);
    c->apply = updated;
    cat_catalog_set_urgent(b->catalog, true); /* a lower limit makes room on a full disk */
    rc = commit_config(c, &config, &err);
    cat_catalog_set_urgent(b->catalog, false);
    if (rc < 0) {
        cat_stream_change_abort(c, rc, &err);
    }
}

void cat_stream_delete(struct cat_broker *b, struct chassis_view name, cat_done_cb done, void *data)
{
    struct cat_stream_change *c = cat_stream_change_begin(b, name, done, data);
    if (c == NULL) {
        return;
    }
    if (c->stream == b->catch_all) {
        struct chassis_error err = {0};
        chassis_error_set(&err, CHASSIS_FAILED_PRECONDITION,
                          "stream 'default' takes what no other does: purge it instead");
        cat_stream_change_abort(c, err.code, &err);
        return;
    }
    struct cat_number_key key = cat_number_key(c->stream->number);
    struct cat_change rows[] = {
        {.kind = CAT_ROW_STREAM, .key = name},
        {.kind = CAT_ROW_FLOOR, .key = chassis_view(&key, sizeof key)},
        {.kind = CAT_ROW_DEVICE_CHECKPOINT, .key = chassis_view(&key, sizeof key)},
        {.kind = CAT_ROW_EPOCHS, .key = chassis_view(&key, sizeof key)},
    };
    cat_stream_change_commit(c, rows, sizeof rows / sizeof rows[0], deleted);
}

void cat_stream_purge(struct cat_broker *b, struct chassis_view name, uint64_t keep_from,
                      uint64_t keep_events, cat_count_cb done, void *data)
{
    struct chassis_error err = {0};
    struct stream *s = NULL;
    int rc = changeable(b, name, &s, &err);
    if (rc < 0) {
        done(data, rc, 0, &err);
        return;
    }
    uint64_t end = s->readable + 1;
    uint64_t floor = keep_from == 0 && keep_events == 0 ? end : keep_from;
    if (keep_events != 0 && keep_events < end && end - keep_events > floor) {
        floor = end - keep_events;
    }
    floor = floor > end ? end : floor;
    if (floor <= s->first) {
        done(data, 0, 0, NULL);
        return;
    }
    if (b->forwarder.before_purge != NULL) {
        b->forwarder.before_purge(b->forwarder.data, name, floor);
    }
    struct cat_stream_change *c = change_new(b, s, NULL, data);
    c->counted = done;
    c->sequence = floor;
    struct cat_number_key key = cat_number_key(s->number);
    struct cat_number_row row = cat_number_row(floor);
    struct cat_change change = {CAT_ROW_FLOOR, chassis_view(key.bytes, sizeof key),
                                chassis_view(row.bytes, sizeof row)};
    cat_stream_change_commit(c, &change, 1, purged);
}

/* ---- get and list ---- */

/* JetStream and Kafka answer when an event is written, and sync it later. */
static enum cat_durability durability_in_force(const struct cat_broker *b,
                                               const struct cat_stream_config *config)
{
    if (!chassis_view_is(config->backend, "journal")) {
        return CAT_INTERVAL;
    }
    return b->replicated ? CAT_FSYNC : (enum cat_durability)config->durability;
}

static void fill_info(const struct cat_broker *b, const struct stream *s,
                      struct cat_stream_info *info)
{
    struct cat_log_state state = s->log->ops->state(s->log);
    uint64_t kept = state.last + 1 - state.first;
    uint64_t shown = s->readable + 1 - s->first;
    double age_s = (double)(broker_now(b) - s->rate_ns) / 1e9;
    *info = (struct cat_stream_info){
        .config = s->config->is,
        .number = s->number,
        .created_ns = s->created_ns,
        .log = state,
        .events = shown,
        .rate = age_s < 0 || s->rate == 0 ? s->rate : s->rate * exp(-age_s / 10),
        .readers = s->n_readers,
        .durability = durability_in_force(b, &s->config->is),
    };
    info->log.first = s->first;
    info->log.last = info->log.readable = s->readable;
    if (shown == 0) {
        info->log.bytes = 0;
        info->log.first_time_ns = 0;
    } else if (shown < kept) { /* the engine gives space back later */
        info->log.first_time_ns = s->log->ops->time_of != NULL
                                      ? s->log->ops->time_of(s->log, s->first)
                                      : info->log.first_time_ns;
        info->log.bytes = (uint64_t)((double)state.bytes * (double)shown / (double)kept);
    }
}

int cat_stream_get(struct cat_broker *b, struct chassis_view name, struct cat_stream_info *ret_info,
                   struct chassis_error *err)
{
    const struct stream *s = cat_model_open_stream(b, name);
    if (s == NULL) {
        return cat_stream_missing(b, name, err);
    }
    fill_info(b, s, ret_info);
    return 0;
}

void cat_stream_list(struct cat_broker *b, struct chassis_view prefix, struct chassis_view after,
                     int (*each)(void *data, const struct cat_stream_info *info), void *data)
{
    uint32_t i = cat_model_after(b, after);
    if (chassis_view_cmp(after, prefix) < 0) { /* the prefix itself may be a name */
        for (i = cat_model_after(b, prefix);
             i > 0 && chassis_view_eq(stream_name(b->sorted[i - 1]), prefix); i--) {
        }
    }
    for (; i < b->n_streams && chassis_view_starts_with(stream_name(b->sorted[i]), prefix); i++) {
        struct cat_stream_info info;
        fill_info(b, b->sorted[i], &info);
        if (each(data, &info) != 0) {
            return;
        }
    }
}

void cat_broker_listen(struct cat_broker *b, struct cat_stream_listener listener)
{
    b->listener = listener;
}

struct cat_clock *cat_broker_clock(struct cat_broker *b)
{
    return &b->clock;
}

struct cat_catalog *cat_broker_catalog(struct cat_broker *b)
{
    return b->catalog;
}

void cat_changes_abandon(struct cat_broker *b)
{
    chassis_list_foreach_safe (link, &b->changes) {
        struct cat_stream_change *c = chassis_list_entry(link, struct cat_stream_change, link);
        chassis_buf_fini(&c->commit.payload);
        free(c->config);
        free(c);
    }
}
