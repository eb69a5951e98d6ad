/* Appends to a stream on another server.
 *
 *     loop ──▶ storer ──▶ the library's threads ──▶ loop ──▶ `appended`, in order
 *
 * The manager asks the server in two cases. After a failed append: did it store events all the
 * same? After an acknowledgement without a sequence: where is the event?
 */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include <chassis/config.h>

#include "base/assert.h"
#include "catalyst/engines/remote_log.h"

enum step {
    STEP_HELD,     /* not sent: the end of the stream is not known */
    STEP_BUSY,     /* with another thread */
    STEP_ANSWERED, /* every event has an answer; some may lack a sequence */
    STEP_DONE,
};

struct cat_stored {
    struct remote_append *append;
};

struct remote_append {
    struct chassis_task task, back;
    struct chassis_list link;
    struct remote_log *log;
    struct cat_append *append;
    size_t bytes;
    enum step step;
    bool repeatable;       /* nothing was sent, or the servers detect duplicates */
    uint64_t last;         /* the stream's end, passed to and from the manager */
    uint32_t located;      /* events before this one have a sequence or an error */
    _Atomic uint32_t left; /* events without an answer, and one for the storer itself */
    pthread_mutex_t lock;  /* guards the two errors */
    struct chassis_error err, too_large;
    struct cat_append_result *results;
    struct cat_stored stored[]; /* one each: the library keeps the pointer */
};

static void advance(struct remote_log *log);

static void hand_over(struct remote_append *ra, struct chassis_executor *to,
                      void (*run)(struct chassis_task *), void (*back)(struct chassis_task *))
{
    ra->step = STEP_BUSY;
    ra->last = ra->log->state.last;
    ra->task.run = run;
    ra->back.run = back;
    chassis_post(to, &ra->task);
}

/* Moves `located` to the next event without sequence and error. False if there is none. */
static bool next_unlocated(struct remote_append *ra)
{
    while (ra->located < ra->append->n_events &&
           (ra->results[ra->located].sequence != 0 || ra->results[ra->located].err != NULL)) {
        ra->located++;
    }
    return ra->located < ra->append->n_events;
}

static void fail_unlocated(struct remote_append *ra)
{
    while (next_unlocated(ra)) {
        ra->results[ra->located].err = &ra->err;
    }
}

/* ---- storing ---- */

static void count_answer(struct remote_append *ra)
{
    if (atomic_fetch_sub_explicit(&ra->left, 1, memory_order_acq_rel) == 1) {
        chassis_post(ra->log->engine->loop, &ra->back);
    }
}

void cat_remote_stored(struct cat_stored *stored, uint64_t sequence, bool duplicate)
{
    struct remote_append *ra = stored->append;
    ra->results[stored - ra->stored] = (struct cat_append_result){sequence, duplicate, NULL};
    count_answer(ra);
}

void cat_remote_failed(struct cat_stored *stored, int status, const char *text)
{
    struct remote_append *ra = stored->append;
    bool refused = status == CHASSIS_TOO_LARGE;
    struct chassis_error *err = refused ? &ra->too_large : &ra->err;
    pthread_mutex_lock(&ra->lock);
    if (err->code == 0) {
        chassis_error_set(
            err, status, "backend '%s': %s%s", ra->log->engine->ops->name, text,
            refused ? "" : "; the event may have been stored: send it again with the same id");
    }
    pthread_mutex_unlock(&ra->lock);
    ra->results[stored - ra->stored].err = err;
    count_answer(ra);
}

static void store(struct chassis_task *task)
{
    struct remote_append *ra = chassis_container_of(task, struct remote_append, task);
    const struct cat_backend_ops *ops = ra->log->engine->ops;
    int rc = ops->prepare(ra->log->stream, ra->append, &ra->err);
    ra->repeatable = rc != 0;
    if (rc < 0) {
        chassis_config_redact_error(&ra->err); /* it may name the URL */
        fail_unlocated(ra);
        chassis_post(ra->log->engine->loop, &ra->back);
        return;
    }
    for (uint32_t i = 0; i < ra->append->n_events; i++) {
        ra->stored[i].append = ra;
        ops->store(ra->log->stream, ra->append, i, &ra->stored[i]);
    }
    count_answer(ra);
}

static void on_answered(struct chassis_task *task)
{
    struct remote_append *ra = chassis_container_of(task, struct remote_append, back);
    ra->step = next_unlocated(ra) ? STEP_ANSWERED : STEP_DONE;
    advance(ra->log);
}

/* ---- events that were acknowledged without a sequence ---- */

static int match(void *data, const struct cat_log_event *event)
{
    struct remote_append *ra = data;
    if (chassis_view_eq(event->bytes, ra->append->events[ra->located])) {
        ra->results[ra->located].sequence = event->sequence;
    }
    return next_unlocated(ra) ? 0 : 1;
}

static void locate(struct chassis_task *task)
{
    struct remote_append *ra = chassis_container_of(task, struct remote_append, task);
    const struct cat_backend_ops *ops = ra->log->engine->ops;
    struct cat_log_state state;
    struct chassis_error err = {0};
    for (uint32_t i = 0; i < ra->located; i++) {
        ra->last = ra->results[i].sequence > ra->last ? ra->results[i].sequence : ra->last;
    }
    if (ops->bounds(ra->log->stream, &state, &err) == 0 && state.last > ra->last) {
        ops->read(ra->log->stream, ra->last + 1, state.last, match, ra, &err);
    }
    if (next_unlocated(ra) && ra->err.code == 0) {
        chassis_error_set(&ra->err, CHASSIS_UNAVAILABLE,
                          "backend '%s' acknowledged the event, but it is not found there: "
                          "send it again",
                          ops->name);
    }
    fail_unlocated(ra);
    chassis_post(ra->log->engine->loop, &ra->back);
}

/* ---- the end of the stream ---- */

/* Extends the stream to `last`. Each added event counts as `bytes`. */
static void grow(struct remote_log *log, uint64_t last, size_t bytes, int64_t time_ns)
{
    for (; !log->log.lost && log->state.last < last; log->state.readable = ++log->state.last) {
        log->state.bytes += bytes;
        log->state.last_time_ns = time_ns;
    }
}

/* The server has lost the acknowledged events after `last`. */
static void lose(struct remote_log *log, uint64_t last, struct chassis_error *err)
{
    chassis_error_set(err, CHASSIS_DATA_LOSS, CAT_LOG_LOST);
    if (!log->log.lost) {
        chassis_log_error(log->engine->log, "a stream takes no more events",
                          chassis_f_u64("lost_from", last + 1),
                          chassis_f_u64("lost_through", log->state.last), chassis_f_err(err));
        log->log.lost = true;
        log->state.last = log->state.readable = last;
        log->state.first = log->state.first <= last ? log->state.first : last + 1;
    }
}

static void ask_for_end(struct chassis_task *task)
{
    struct remote_append *ra = chassis_container_of(task, struct remote_append, task);
    struct cat_log_state state;
    if (ra->log->engine->ops->bounds(ra->log->stream, &state, &ra->err) == 0) {
        ra->last = state.last;
    }
    chassis_post(ra->log->engine->loop, &ra->back);
}

/* All appends of the stream are held. If the stream has grown, they may duplicate its new events.
 * Only the broker can detect that, so they are refused. */
static void on_end(struct chassis_task *task)
{
    struct remote_append *first = chassis_container_of(task, struct remote_append, back);
    struct remote_log *log = first->log;
    struct chassis_error err = first->err;
    log->unsure = err.code != 0;
    if (log->log.lost || first->last < log->state.last) {
        lose(log, first->last, &err);
    } else if (first->last > log->state.last && first->append->dedupe_ms != 0) {
        chassis_error_set(&err, CHASSIS_UNAVAILABLE,
                          "backend '%s' has stored events without an answer: send this one again",
                          log->engine->ops->name);
    }
    grow(log, first->last, 0, 0);
    chassis_list_foreach (link, &log->appends) {
        struct remote_append *ra = chassis_list_entry(link, struct remote_append, link);
        ra->err = err;
        if (err.code != 0) {
            fail_unlocated(ra);
            ra->step = STEP_DONE;
        } else {
            hand_over(ra, log->engine->storer, store, on_answered);
        }
    }
    advance(log);
}

/* ---- completion in order ---- */

static void finish(struct remote_append *ra)
{
    struct remote_log *log = ra->log;
    struct cat_append *append = ra->append;
    const struct chassis_error *err = NULL;
    append->first_sequence = log->state.last + 1;
    for (uint32_t i = 0; i < append->n_events; i++) {
        struct cat_append_result *result = &ra->results[i];
        if (result->err == NULL &&
            (log->log.lost || (!result->duplicate && result->sequence <= log->state.last))) {
            lose(log, result->sequence - 1, &ra->err);
            *result = (struct cat_append_result){.err = &ra->err};
        }
        if (result->duplicate || result->sequence != append->first_sequence + i) {
            append->results = ra->results;
        }
        err = err != NULL ? err : result->err;
        grow(log, result->sequence, append->events[i].len, append->time_ns);
    }
    log->log.unreachable =
        cat_remote_is_outage(ra->err.code) && log->engine->options.check_interval_ms != 0;
    log->unsure |= ra->err.code != 0 && !ra->repeatable;
    log->log.pending_events -= append->n_events;
    log->log.pending_bytes -= ra->bytes;
    chassis_list_remove(&ra->link);
    append->appended(append, err != NULL ? err->code : 0, err);
    pthread_mutex_destroy(&ra->lock);
    free(ra->results);
    free(ra);
    log->n_jobs--;
}

static void advance(struct remote_log *log)
{
    chassis_list_foreach_safe (link, &log->appends) {
        struct remote_append *ra = chassis_list_entry(link, struct remote_append, link);
        switch (ra->step) {
        case STEP_HELD:
            hand_over(ra, log->engine->manager, ask_for_end, on_end);
            return;
        case STEP_ANSWERED:
            hand_over(ra, log->engine->manager, locate, on_answered);
            return;
        case STEP_BUSY:
            return;
        case STEP_DONE:
            finish(ra);
        }
    }
    cat_remote_release(log);
}

int cat_remote_append(struct cat_log *base, struct cat_append *append, struct chassis_error *err)
{
    struct remote_log *log = (struct remote_log *)base;
    size_t bytes = 0;
    for (uint32_t i = 0; i < append->n_events; i++) {
        bytes += append->events[i].len;
    }
    if (log->log.lost) {
        return chassis_error_set(err, CHASSIS_DATA_LOSS, CAT_LOG_LOST);
    }
    if (log->taken) {
        return cat_remote_taken(log, CHASSIS_FAILED_PRECONDITION, err);
    }
    if (base->pending_bytes > 0 && base->pending_bytes + bytes > CAT_REMOTE_PENDING_MAX) {
        return chassis_error_set(err, CHASSIS_BUSY,
                                 "%zu bytes of events wait for the backend '%s': try again later",
                                 base->pending_bytes, log->engine->ops->name);
    }
    struct remote_append *ra =
        chassis_base_zalloc(sizeof *ra + append->n_events * sizeof ra->stored[0]);
    ra->results = chassis_base_zalloc(append->n_events * sizeof *ra->results);
    ra->log = log;
    ra->append = append;
    ra->bytes = bytes;
    atomic_init(&ra->left, append->n_events + 1);
    pthread_mutex_init(&ra->lock, NULL);
    base->pending_events += append->n_events;
    base->pending_bytes += bytes;
    log->n_jobs++;
    if (!log->unsure) {
        hand_over(ra, log->engine->storer, store, on_answered);
    } else if (chassis_list_empty(&log->appends)) {
        hand_over(ra, log->engine->manager, ask_for_end, on_end);
    }
    chassis_list_append(&log->appends, &ra->link);
    return 0;
}
