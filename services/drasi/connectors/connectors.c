/* The life of connectors: their threads, attempts and reports. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/backoff.h"
#include "base/hash.h"
#include "base/hex.h"
#include "base/utf8.h"
#include "drasi/connectors/connector.h"
#include "replica/store.h"

enum { STACK_BYTES = 1 << 20, STEADY_MS = 1000 };

struct drs_connectors {
    struct drs_connectors_options options;
    struct chassis_list list; /* oldest first; stopped ones until their threads end */
    size_t n_readers;         /* of queries */
    void (*closed)(void *data);
    void *closed_data;
};

static struct drs_connector *connector_of(struct chassis_list *link)
{
    return chassis_list_entry(link, struct drs_connector, link);
}

/* --- on a connector's thread --- */

static void notify_and_unlock(struct drs_connector *c)
{
    if (!c->posted) {
        c->posted = true;
        chassis_post(chassis_loop(c->options->chassis), &c->task);
    }
    pthread_mutex_unlock(&c->mutex);
}

/* Sets a text of the report, and the state unless it is NULL. False if nothing has changed. */
static bool update(struct drs_connector *c, const enum drs_state *state, char *field,
                   const char *text)
{
    char shown[CHASSIS_ERROR_TEXT_MAX];
    snprintf(shown, sizeof shown, "%s", text);
    chassis_utf8_show(shown, sizeof shown);
    pthread_mutex_lock(&c->mutex);
    enum drs_state next = state != NULL ? *state : c->report.state;
    if (next == c->report.state && strcmp(field, shown) == 0) {
        pthread_mutex_unlock(&c->mutex);
        return false;
    }
    c->report.state = next;
    chassis_gauge_set(c->failing, next == DRS_STATE_FAILING);
    strcpy(field, shown);
    notify_and_unlock(c);
    return true;
}

void drs_connector_report(struct drs_connector *c, const struct chassis_error *failure)
{
    enum drs_state state = failure == NULL ? DRS_STATE_RUNNING : DRS_STATE_FAILING;
    if (failure == NULL) {
        c->failures = c->spec.role == DRS_KIND_SOURCE ? c->failures : 0;
        if (update(c, &state, c->report.error, "")) {
            chassis_log_info(c->log, "running");
        }
    } else if (update(c, &state, c->report.error, chassis_error_text(failure))) {
        chassis_log_warn(c->log, "failing: trying again", chassis_f_err(failure));
    }
}

void drs_connector_report_start(struct drs_connector *c)
{
    update(c, &(enum drs_state){DRS_STATE_STARTING}, c->report.error, "");
}

static void set_warning(struct drs_connector *c, char *field, const char *text)
{
    if (update(c, NULL, field, text) && text[0] != '\0') {
        chassis_log_warn(c->log, "warning", chassis_f_str("text", text));
    }
}

void drs_connector_advise(struct drs_connector *c, const char *lines)
{
    set_warning(c, c->report.advice, lines);
    set_warning(c, c->report.sharing, "");
    set_warning(c, c->report.delay, "");
}

void drs_connector_advise_on_sharing(struct drs_connector *c, const char *text)
{
    set_warning(c, c->report.sharing, text);
}

void drs_connector_advise_on_delay(struct drs_connector *c, const char *text)
{
    set_warning(c, c->report.delay, text);
}

void drs_connector_report_gap(struct drs_connector *c, const char *text)
{
    set_warning(c, c->report.gap, text);
}

static void CHASSIS_PRINTF(3, 0)
    print_warning(struct drs_connector *c, uint64_t label, const char *format, va_list args)
{
    char text[CHASSIS_ERROR_TEXT_MAX];
    vsnprintf(text, sizeof text, format, args);
    c->warned_label = label;
    set_warning(c, c->report.warning, text);
}

void drs_connector_warn(struct drs_connector *c, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    print_warning(c, 0, format, args);
    va_end(args);
}

void drs_connector_warn_of_label(struct drs_connector *c, struct chassis_view label,
                                 const char *format, ...)
{
    va_list args;
    va_start(args, format);
    print_warning(c, chassis_fnv1a(label.data, label.len), format, args);
    va_end(args);
}

void drs_connector_end_warning(struct drs_connector *c, struct chassis_view label)
{
    if (c->warned_label == chassis_fnv1a(label.data, label.len)) {
        set_warning(c, c->report.warning, "");
    }
}

static int attempt(struct drs_connector *c, struct chassis_error *err)
{
    struct chassis_consensus_status status;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = drs_connector_properties(&c->spec, &arena, &c->properties, err);
    rc = rc == 0 ? drs_connector_catch_up(c, err) : rc;
    if (rc == 0) {
        chassis_consensus_status(c->consensus, &status);
        hex_encode(status.cluster_id, sizeof status.cluster_id, c->cluster_id);
        c->term = status.term;
        rc = drs_connector_attempt(&c->spec)(c, err);
    }
    chassis_arena_fini(&arena);
    return rc;
}

static void back_off(struct drs_connector *c)
{
    bool consumer = drs_connector_attempt(&c->spec) == drs_grpc_reaction;
    uint64_t now_ms = drs_connector_now_ms();
    uint64_t until_ms =
        now_ms + backoff_ceiling(consumer ? 1000 : 100, consumer ? 60000 : 5000, c->failures++);
    while (now_ms < until_ms && drs_connector_wait(c, -1, 0, (int)(until_ms - now_ms)) == 0) {
        now_ms = drs_connector_now_ms();
    }
}

static void *run(void *data)
{
    struct drs_connector *c = data;
    pthread_setname_np(pthread_self(), "connector");
    while (!c->stopping) {
        struct chassis_error err = {0};
        uint64_t steady_ms = drs_connector_now_ms() + STEADY_MS;
        err.code = attempt(c, &err);
        /* A source that fails at its first change has run, too, but it has not got on. */
        if (drs_connector_now_ms() >= steady_ms && c->report.state == DRS_STATE_RUNNING) {
            c->failures = 0;
        }
        if (err.code == 0) {
            CHASSIS_ASSERT(c->spec.deleting);
            pthread_mutex_lock(&c->mutex);
            c->cleaned = true;
            notify_and_unlock(c);
        } else if (!c->stopping) {
            if (c->spec.deleting) {
                chassis_error_wrap(&err, "the deletion waits");
            }
            drs_connector_report(c, &err);
        }
        back_off(c);
    }
    pthread_mutex_lock(&c->mutex);
    c->ended = true;
    notify_and_unlock(c);
    return NULL;
}

/* --- on the loop --- */

static void connector_free(struct drs_connector *c)
{
    if (c->started) {
        pthread_join(c->thread, NULL);
        close(c->wake_fd);
    }
    c->all->n_readers -= c->spec.n_queries != 0;
    chassis_list_remove(&c->link);
    chassis_gauge_set(c->behind, 0);
    chassis_gauge_set(c->failing, 0);
    chassis_log_free(c->log);
    pthread_mutex_destroy(&c->mutex);
    chassis_buf_fini(&c->token);
    chassis_arena_fini(&c->arena);
    free(c);
}

/* One that cannot start is tried again when the resources change. */
static void start(struct drs_connector *c)
{
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_BYTES);
    c->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    int rc = c->wake_fd < 0 ? errno : pthread_create(&c->thread, &attributes, run, c);
    pthread_attr_destroy(&attributes);
    c->started = rc == 0;
    if (rc != 0) {
        struct chassis_error err;
        chassis_error_code(&err, -rc, "start the thread of the connector");
        if (c->wake_fd >= 0) {
            close(c->wake_fd);
        }
        drs_connector_report(c, &err);
    }
}

static bool same_name(const struct drs_connector_spec *a, const struct drs_connector_spec *b)
{
    return a->role == b->role && strcmp(a->name, b->name) == 0;
}

/* A connector starts when the former one of its name has ended. */
static void start_waiting(struct drs_connectors *all)
{
    chassis_list_foreach (it, &all->list) {
        struct drs_connector *c = connector_of(it);
        bool may = !c->started && !c->stopping;
        for (struct chassis_list *older = all->list.next; may && older != it; older = older->next) {
            may = !same_name(&connector_of(older)->spec, &c->spec);
        }
        if (may) {
            start(c);
        }
    }
    if (all->closed != NULL && chassis_list_empty(&all->list)) {
        all->closed(all->closed_data);
        free(all);
    }
}

static void on_notified(struct chassis_task *task)
{
    struct drs_connector *c = chassis_container_of(task, struct drs_connector, task);
    struct drs_connectors *all = c->all;
    pthread_mutex_lock(&c->mutex);
    struct drs_connector_status status = c->report;
    bool cleaned = c->cleaned, ended = c->ended;
    c->posted = false;
    pthread_mutex_unlock(&c->mutex);
    if (ended) {
        connector_free(c);
        start_waiting(all);
    } else if (!c->stopping && cleaned) {
        all->options.cleaned(all->options.data, &c->spec);
    } else if (!c->stopping) {
        all->options.status(all->options.data, &c->spec, &status);
    }
}

static struct drs_connector *connector_new(struct drs_connectors *all,
                                           const struct drs_connector_spec *spec)
{
    struct drs_connector *c = chassis_base_zalloc(sizeof *c);
    bool source = spec->role == DRS_KIND_SOURCE;
    struct chassis_log_field name = chassis_f_str(source ? "source" : "reaction", spec->name);
    chassis_arena_init(&c->arena, NULL, 0, 0);
    const char **queries = DRS_NEW(&c->arena, const char *, spec->n_queries);
    c->query_numbers = DRS_NEW(&c->arena, uint64_t, spec->n_queries);
    for (size_t i = 0; i < spec->n_queries; i++) {
        queries[i] = chassis_arena_strdup(&c->arena, spec->queries[i]);
        c->query_numbers[i] = 0;
    }
    c->spec = *spec;
    c->spec.name = chassis_arena_strdup(&c->arena, spec->name);
    c->spec.kind = chassis_arena_strdup(&c->arena, spec->kind);
    c->spec.properties = chassis_arena_copy(&c->arena, spec->properties);
    c->spec.queries = queries;
    c->all = all;
    c->options = &all->options;
    c->consensus = chassis_consensus(all->options.chassis);
    c->log = chassis_log_child(chassis_log_module("drasi.connectors"), &name, 1);
    c->behind = chassis_gauge(
        source ? "drasi_source_behind_seconds" : "drasi_reaction_behind_events",
        source ? "Age of the newest change when it was applied." : "Events not delivered yet.",
        &(struct chassis_label){name.key, spec->name}, 1);
    c->failing = chassis_gauge(source ? "drasi_source_failing" : "drasi_reaction_failing",
                               "1 while its state is Failing.",
                               &(struct chassis_label){name.key, spec->name}, 1);
    c->report.state = DRS_STATE_STARTING;
    c->task.run = on_notified;
    pthread_mutex_init(&c->mutex, NULL);
    chassis_list_append(&all->list, &c->link);
    all->n_readers += spec->n_queries != 0;
    return c;
}

static struct drs_connector *find(struct drs_connectors *all, const struct drs_connector_spec *spec)
{
    chassis_list_foreach (it, &all->list) {
        struct drs_connector *c = connector_of(it);
        if (c->spec.id == spec->id && c->spec.reloads == spec->reloads &&
            c->spec.deleting == spec->deleting && !c->stopping) {
            return c;
        }
    }
    return NULL;
}

static void stop(struct drs_connector *c)
{
    c->stopping = true;
    if (c->started) {
        drs_connector_wake(c);
    } else {
        pthread_mutex_lock(&c->mutex);
        c->ended = true;
        notify_and_unlock(c);
    }
}

void drs_connectors_set(struct drs_connectors *all, const struct drs_connector_spec *specs,
                        size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (drs_connector_attempt(&specs[i]) != NULL) {
            struct drs_connector *c = find(all, &specs[i]);
            (c != NULL ? c : connector_new(all, &specs[i]))->wanted = true;
        }
    }
    chassis_list_foreach (it, &all->list) {
        struct drs_connector *c = connector_of(it);
        if (!c->wanted && !c->stopping) {
            stop(c);
        }
        c->wanted = false;
    }
    start_waiting(all);
}

/* Wakes only the connectors whose queries have new events. */
static int wake_readers(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct drs_connectors *all = data;
    chassis_list_foreach (it, &all->list) {
        struct drs_connector *c = connector_of(it);
        uint64_t sequences = 0;
        pthread_mutex_lock(&c->mutex);
        for (size_t i = 0; i < c->spec.n_queries; i++) {
            struct drs_query_progress progress;
            if (drs_read_query(txn, c->query_numbers[i], &progress, err) == 0) {
                sequences += progress.sequence;
            }
        }
        pthread_mutex_unlock(&c->mutex);
        if (sequences != c->sequences) {
            c->sequences = sequences;
            drs_connector_wake(c);
        }
    }
    return 0;
}

void drs_connectors_wake(struct drs_connectors *all, uint64_t requests)
{
    struct chassis_error err = {0}; /* a connector also looks by itself, and reports it */
    uint64_t now_ms = drs_connector_now_ms();
    chassis_list_foreach (it, &all->list) {
        struct drs_connector *c = connector_of(it);
        if (now_ms > c->stepped_ms + DRS_STANDSTILL_MS) {
            c->resumed_ms = now_ms;
        }
        c->stepped_ms = now_ms;
        if (c->spec.role == DRS_KIND_SOURCE && c->requests != (unsigned)requests) {
            c->requests = (unsigned)requests;
            if (c->started) {
                drs_connector_wake(c);
            }
        }
    }
    if (all->n_readers != 0) {
        replica_store_read(chassis_consensus(all->options.chassis), wake_readers, all, &err);
    }
}

struct drs_connectors *drs_connectors_new(const struct drs_connectors_options *options)
{
    struct drs_connectors *all = chassis_base_zalloc(sizeof *all);
    all->options = *options;
    chassis_list_init(&all->list);
    return all;
}

void drs_connectors_close(struct drs_connectors *all, void (*closed)(void *data), void *data)
{
    all->closed = closed;
    all->closed_data = data;
    drs_connectors_set(all, NULL, 0);
}
