/* An engine on another server: opening, reading and trimming, as jobs of the manager. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <chassis/config.h>

#include "base/array.h"
#include "base/assert.h"
#include "catalyst/engines/remote_log.h"
#include "os/os.h"

enum job_kind { JOB_OPEN, JOB_READ, JOB_AT_TIME, JOB_TRIM, JOB_MEASURE, JOB_CLOSE };
enum { MEASURE_SHARE = 20 }; /* measuring takes a twentieth of the manager's time at most */

/* A request to the manager thread, and its result. A read that its reader has stopped stays with
 * that reader, without a `log`: the next read takes its remaining events. */
struct job {
    struct chassis_task task, back;
    enum job_kind kind;
    uint64_t number;
    struct engine *engine;
    struct remote_log *log;
    int status;
    struct chassis_error err;
    bool is_new;                                                                      /* open */
    void (*opened)(void *data, struct cat_log *log, const struct chassis_error *err); /* open */
    void (*found)(void *data, int status, uint64_t sequence);                         /* at_time */
    void *data;
    struct cat_read *read;        /* read; NULL when cancelled */
    uint64_t from, through, next; /* read; `next` is not in `events` yet */
    struct cat_log_state bounds;  /* read, measure: from the servers; `first` 0 = unknown */
    size_t bytes_max;
    struct chassis_buf events; /* read: a struct cat_log_event, then its bytes, per event */
    size_t given;              /* read: the bytes of `events` that the reader has taken */
    uint64_t took_ns;          /* measure */
    int64_t time_ns;
    uint64_t sequence; /* at_time: result; trim: through */
};

/* ---- jobs ---- */

static void job_run(struct chassis_task *task);
static void job_back(struct chassis_task *task);

static struct job *job_new(enum job_kind kind, struct engine *engine, struct remote_log *log)
{
    struct job *job = chassis_base_zalloc(sizeof *job);
    job->kind = kind;
    job->engine = engine;
    job->log = log;
    job->task.run = job_run;
    job->back.run = job_back;
    chassis_buf_init(&job->events);
    log->n_jobs++;
    return job;
}

static void job_start(struct job *job)
{
    job->number = ++job->engine->n_started;
    chassis_post(job->engine->manager, &job->task);
}

static void job_free(struct job *job)
{
    chassis_buf_fini(&job->events);
    free(job);
}

/* Events before `end` that did not come were deleted at the server. */
static void fill_holes(struct job *job, uint64_t end)
{
    for (; job->next < end && job->next <= job->through; job->next++) {
        struct cat_log_event hole = {.sequence = job->next, .marks = CAT_MARK_UNKNOWN};
        chassis_buf_append(&job->events, &hole, sizeof hole);
    }
}

/* The event that fills the page is taken too, because the servers have sent it already. */
static int gather(void *data, const struct cat_log_event *event)
{
    struct job *job = data;
    fill_holes(job, event->sequence);
    if (event->sequence > job->through) {
        return 1;
    }
    struct cat_log_event head = *event;
    head.bytes.data = NULL;
    head.marks = CAT_MARK_UNKNOWN;
    job->next = event->sequence + 1;
    chassis_buf_append(&job->events, &head, sizeof head);
    chassis_buf_append_view(&job->events, event->bytes);
    return job->events.len >= job->bytes_max;
}

/* A read fails when the servers were restarted or drop its events meanwhile. So it is tried twice. */
static int manage_read(struct job *job)
{
    const struct cat_backend_ops *ops = job->engine->ops;
    for (int attempt = 0;; attempt++) {
        chassis_error_clear(&job->err);
        int rc = ops->bounds(job->log->stream, &job->bounds, &job->err);
        if (rc != 0 || job->from < job->bounds.first || job->through > job->bounds.last ||
            job->from > job->through) {
            return rc;
        }
        rc = ops->read(job->log->stream, job->from, job->through, gather, job, &job->err);
        if (rc == 0 && job->events.len == 0) {
            fill_holes(job, UINT64_MAX);
        }
        if (job->events.len > 0 || attempt == 1) {
            return job->events.len > 0 ? 0 : rc;
        }
    }
}

static int manage_open(struct job *job)
{
    struct engine *engine = job->engine;
    struct remote_log *log = job->log;
    if (engine->backend == NULL) {
        int rc = engine->ops->connect(&engine->options, &engine->backend, &job->err);
        if (rc != 0) {
            return rc;
        }
    }
    int rc = engine->ops->open(engine->backend, log->name, &log->stream, &log->state, &job->err);
    if (rc == 0) {
        cat_remote_claim(log);
    }
    /* An old stream is opened all the same, so that it can be deleted here. */
    return log->taken && job->is_new ? cat_remote_taken(log, CHASSIS_FAILED_PRECONDITION, &job->err)
                                     : rc;
}

static int manage_close(struct job *job)
{
    struct remote_log *log = job->log;
    if (log->stream == NULL) {
        return 0;
    }
    int rc = log->destroy ? cat_remote_may_remove(log, &job->err) : 0;
    if (log->destroy && rc == 0) {
        return job->engine->ops->destroy(log->stream, &job->err);
    }
    job->engine->ops->close(log->stream);
    return rc == CHASSIS_FAILED_PRECONDITION ? 0 : rc; /* another's stream is meant to stay */
}

/* Trims are frequent, so they rely on the last check if that could read the claim. */
static int manage_trim(struct job *job)
{
    struct remote_log *log = job->log;
    int rc = log->claim_unread || log->taken ? cat_remote_may_remove(log, &job->err) : 0;
    return rc != 0 ? rc : job->engine->ops->trim(log->stream, job->sequence, &job->err);
}

static int manage_measure(struct job *job)
{
    uint64_t began_ns = chassis_os_monotonic_ns();
    int rc = job->engine->ops->measure(job->log->stream, &job->bounds, &job->err);
    job->took_ns = chassis_os_monotonic_ns() - began_ns;
    return rc;
}

static void job_run(struct chassis_task *task)
{
    struct job *job = (struct job *)task;
    const struct cat_backend_ops *ops = job->engine->ops;
    struct cat_backend_stream *stream = job->log->stream;
    if (job->number <= job->engine->timed_out && job->kind != JOB_CLOSE) { /* behind a timeout */
        job->status = chassis_error_set(&job->err, CHASSIS_UNAVAILABLE,
                                        "backend '%s' does not answer", ops->name);
        chassis_post(job->engine->loop, &job->back);
        return;
    }
    if (job->log->taken && job->kind != JOB_CLOSE) {
        job->status = cat_remote_taken(job->log, CHASSIS_UNAVAILABLE, &job->err);
        chassis_post(job->engine->loop, &job->back);
        return;
    }
    switch (job->kind) {
    case JOB_OPEN:
        job->status = manage_open(job);
        break;
    case JOB_READ:
        job->status = manage_read(job);
        break;
    case JOB_AT_TIME:
        job->status = ops->at_time(stream, job->time_ns, &job->sequence, &job->err);
        break;
    case JOB_TRIM:
        job->status = manage_trim(job);
        break;
    case JOB_MEASURE:
        job->status = manage_measure(job);
        break;
    case JOB_CLOSE:
        job->status = manage_close(job);
        break;
    }
    if (job->status == CHASSIS_DEADLINE_EXCEEDED) {
        job->engine->timed_out = job->engine->n_started;
    }
    if (job->status != 0) {
        chassis_config_redact_error(&job->err); /* it may name the URL */
    }
    chassis_post(job->engine->loop, &job->back);
}

/* ---- sizes ---- */

static void drop_before(struct remote_log *log, uint64_t first)
{
    struct cat_log_state *state = &log->state;
    first = first <= state->last ? first : state->last + 1;
    if (first <= state->first) {
        return;
    }
    double kept = (double)(state->last + 1 - first) / (double)(state->last + 1 - state->first);
    state->bytes = (uint64_t)((double)state->bytes * kept);
    state->first = first;
    log->estimated = true;
}

void cat_remote_measure(struct remote_log *log)
{
    struct engine *engine = log->engine;
    if (log->estimated && !log->closing && chassis_os_monotonic_ns() >= engine->next_measure_ns) {
        log->estimated = false;
        engine->next_measure_ns = UINT64_MAX;
        job_start(job_new(JOB_MEASURE, engine, log));
    }
}

/* Events that were stored or trimmed meanwhile count at the average size. */
static void take_measure(const struct job *job)
{
    const struct cat_log_state *found = &job->bounds;
    struct cat_log_state *state = &job->log->state;
    job->engine->next_measure_ns = chassis_os_monotonic_ns() + MEASURE_SHARE * job->took_ns;
    if (job->status != 0) {
        job->log->estimated = true;
    } else if (found->first <= found->last) {
        state->bytes = (uint64_t)((double)found->bytes * (double)(state->last + 1 - state->first) /
                                  (double)(found->last + 1 - found->first));
        state->first_time_ns = found->first_time_ns;
    }
}

/* ---- reading ---- */

/* Returns the status of a read without events, and sets where to continue. */
static int explain_nothing(struct job *job, uint64_t *next)
{
    if (job->status != 0 || job->from > job->through) {
        return job->status;
    }
    if (job->through > job->bounds.last) {
        return chassis_error_set(&job->err, CHASSIS_UNAVAILABLE,
                                 "backend '%s' has events up to %llu only, it acknowledged %llu",
                                 job->engine->ops->name, (unsigned long long)job->bounds.last,
                                 (unsigned long long)job->log->state.last);
    }
    drop_before(job->log, job->bounds.first);
    *next = job->log->state.first;
    return chassis_error_set(&job->err, CHASSIS_NOT_FOUND,
                             "event %llu is gone: the first kept is %llu",
                             (unsigned long long)job->from, (unsigned long long)*next);
}

static void move_events(struct job *from, struct job *to)
{
    to->events = from->events;
    to->given = from->given;
    chassis_buf_init(&from->events);
}

static void give_events(struct job *job)
{
    struct cat_read *read = job->read;
    uint64_t next = job->from;
    int status = job->events.len == 0 ? explain_nothing(job, &next) : 0;
    while (job->given < job->events.len && next <= job->through) {
        const uint8_t *at = job->events.data + job->given;
        struct cat_log_event event;
        memcpy(&event, at, sizeof event);
        event.bytes.data = at + sizeof event;
        int stop = read->event(read, &event);
        if (job->read == NULL) { /* cancelled by the reader itself */
            return;
        }
        if (stop != 0) {
            break;
        }
        job->given += sizeof event + event.bytes.len;
        next = event.sequence + 1;
    }
    read->engine = NULL;
    if (job->given < job->events.len) {
        struct job *rest = read->engine = chassis_base_zalloc(sizeof *rest);
        rest->from = next;
        move_events(job, rest);
    }
    read->done(read, status, next, status != 0 ? &job->err : NULL);
}

static void log_read(struct cat_log *base, struct cat_read *read)
{
    struct remote_log *log = (struct remote_log *)base;
    struct job *rest = read->engine, *job = job_new(JOB_READ, log->engine, log);
    CHASSIS_ASSERT(rest == NULL || rest->log == NULL);
    job->read = read;
    job->from = job->next = read->from;
    job->through = read->from + read->events_max - 1;
    job->through = job->through < log->state.readable ? job->through : log->state.readable;
    job->bytes_max = read->bytes_max;
    read->engine = job;
    if (rest != NULL && rest->from == job->from && job->from >= log->state.first &&
        job->from <= job->through && !log->taken) {
        move_events(rest, job);
        chassis_post(log->engine->loop, &job->back);
    } else {
        job_start(job);
    }
    if (rest != NULL) {
        job_free(rest);
    }
}

static void log_cancel(struct cat_log *base, struct cat_read *read)
{
    struct job *job = read->engine;
    read->engine = NULL;
    if (job != NULL && job->log == NULL) {
        job_free(job);
    } else if (job != NULL) {
        job->read = NULL;
    }
}

static void log_at_time(struct cat_log *base, int64_t time_ns,
                        void (*found)(void *data, int status, uint64_t sequence), void *data)
{
    struct remote_log *log = (struct remote_log *)base;
    struct job *job = job_new(JOB_AT_TIME, log->engine, log);
    job->time_ns = time_ns;
    job->found = found;
    job->data = data;
    job_start(job);
}

static struct cat_log_state log_state(struct cat_log *base)
{
    return ((struct remote_log *)base)->state;
}

static void log_trim(struct cat_log *base, uint64_t through)
{
    struct remote_log *log = (struct remote_log *)base;
    if (through < log->state.first || log->taken) {
        return;
    }
    drop_before(log, through + 1);
    struct job *job = job_new(JOB_TRIM, log->engine, log);
    job->sequence = log->state.first - 1;
    job_start(job);
}

/* ---- open and close ---- */

static void stop_threads(struct engine *engine)
{
    struct chassis_executor *threads[] = {engine->storer, engine->manager, engine->checker};
    for (size_t i = 0; i < ARRAY_LEN(threads) && threads[i] != NULL; i++) {
        chassis_os_thread_stop(threads[i]);
    }
}

static void engine_release(struct engine *engine)
{
    if (engine->closed == NULL || engine->n_logs > 0) {
        return;
    }
    stop_threads(engine);
    if (engine->backend != NULL) {
        engine->ops->disconnect(engine->backend);
    }
    void (*closed)(void *) = engine->closed;
    void *data = engine->closed_data;
    free(engine->url);
    free(engine);
    closed(data);
}

void cat_remote_release(struct remote_log *log)
{
    if (log->closing && log->n_jobs == 0) {
        job_start(job_new(JOB_CLOSE, log->engine, log));
    }
}

static void log_gone(struct remote_log *log)
{
    struct engine *engine = log->engine;
    free(log);
    engine->n_logs--;
    engine_release(engine);
}

static void log_close(struct cat_log *base)
{
    struct remote_log *log = (struct remote_log *)base;
    log->closing = true;
    cat_remote_check_stop(log);
    cat_remote_release(log);
}

static void log_destroy(struct cat_log *base)
{
    ((struct remote_log *)base)->destroy = true;
    log_close(base);
}

static const struct cat_log_ops log_ops = {
    .append = cat_remote_append,
    .read = log_read,
    .cancel = log_cancel,
    .at_time = log_at_time,
    .state = log_state,
    .trim = log_trim,
    .close = log_close,
    .destroy = log_destroy,
};

static void warn(struct job *job, const char *what)
{
    if (job->status != 0) {
        chassis_log_warn(job->engine->log, what, chassis_f_str("engine", job->engine->ops->name),
                         chassis_f_err(&job->err));
    }
}

static void job_back(struct chassis_task *task)
{
    struct job *job = (struct job *)((char *)task - offsetof(struct job, back));
    struct remote_log *log = job->log;
    log->n_jobs--;
    switch (job->kind) {
    case JOB_OPEN:
        if (job->status == 0) {
            cat_remote_check_start(log);
        }
        log->closing = job->status != 0;
        job->opened(job->data, job->status == 0 ? &log->log : NULL,
                    job->status == 0 ? NULL : &job->err);
        break;
    case JOB_READ:
        if (job->read != NULL) {
            give_events(job);
        }
        break;
    case JOB_AT_TIME:
        job->found(job->data, job->status, job->sequence);
        break;
    case JOB_TRIM:
        warn(job, "events could not be removed");
        cat_remote_measure(log);
        break;
    case JOB_MEASURE:
        take_measure(job);
        break;
    case JOB_CLOSE:
        warn(job, "stream could not be removed at its server: create and delete it once more");
        break;
    }
    bool gone = job->kind == JOB_CLOSE;
    job_free(job);
    if (gone) {
        log_gone(log);
    } else {
        cat_remote_release(log);
    }
}

static void engine_open(struct cat_log_engine *base, const struct cat_log_options *options,
                        void (*opened)(void *data, struct cat_log *log,
                                       const struct chassis_error *err),
                        void *data)
{
    struct engine *engine = (struct engine *)base;
    struct remote_log *log = chassis_base_zalloc(sizeof *log);
    log->log.ops = &log_ops;
    log->engine = engine;
    chassis_list_init(&log->appends);
    engine->n_logs++;
    struct job *job = job_new(JOB_OPEN, engine, log);
    job->opened = opened;
    job->data = data;
    job->is_new = options->is_new;
    snprintf(log->name, sizeof log->name, "%.*s", CHASSIS_VIEW_ARG(options->name));
    job_start(job);
}

static void engine_close(struct cat_log_engine *base, void (*closed)(void *data), void *data)
{
    struct engine *engine = (struct engine *)base;
    engine->closed = closed;
    engine->closed_data = data;
    engine_release(engine);
}

static const struct cat_log_engine_ops engine_ops = {.open = engine_open, .close = engine_close};

int cat_remote_secret(const struct cat_engine_login *login, const char *name,
                      struct chassis_buf *ret_secret, struct chassis_error *err)
{
    int rc = name != NULL ? login->secret(login->secret_data, name, ret_secret, err) : 0;
    if (rc == 0 && name != NULL) {
        chassis_buf_append(ret_secret, "", 1);
    }
    return rc;
}

void cat_remote_wipe(struct chassis_buf *secret)
{
    if (secret->data != NULL) {
        explicit_bzero(secret->data, secret->len);
    }
    chassis_buf_fini(secret);
}

int cat_remote_open(const struct cat_backend_ops *ops,
                    const struct cat_engine_plugin_options *options,
                    struct cat_log_engine **ret_engine, struct chassis_error *err)
{
    if (options->version != CAT_ENGINE_PLUGIN_VERSION) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "engine '%s' is of version %d, the service of version %u",
                                 ops->name, CAT_ENGINE_PLUGIN_VERSION, options->version);
    }
    struct engine *engine = chassis_base_zalloc(sizeof *engine);
    engine->engine = (struct cat_log_engine){.ops = &engine_ops, .name = ops->name};
    engine->ops = ops;
    engine->loop = options->loop;
    engine->log = options->log;
    engine->url = chassis_base_strdup(options->url);
    engine->options = *options;
    engine->options.url = engine->url;
    cat_remote_checks_init(engine);
    int rc = chassis_os_thread_start("store", &engine->storer);
    rc = rc == 0 ? chassis_os_thread_start("manage", &engine->manager) : rc;
    rc = rc == 0 ? chassis_os_thread_start("check", &engine->checker) : rc;
    if (rc != 0) {
        stop_threads(engine);
        free(engine->url);
        free(engine);
        return chassis_error_code(err, rc, "start the threads of engine '%s'", ops->name);
    }
    *ret_engine = &engine->engine;
    return 0;
}
