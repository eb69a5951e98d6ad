#include "controller.h"

#include <chassis/metrics.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/backoff.h"
#include "base/list.h"
#include "base/prng.h"
#include "checks/bypass.h"
#include "guards.h"
#include "record.h"
#include "checks/shadow.h"

CONFIG_TABLE(fuse_controller_keys, fuse_controller_config, FUSE_CONTROLLER_KEYS);

enum {
    ROUTES_MAX = 100000,
    CHANGES_MAX = 1000,
    RETRIES_MIN = 15, /* after write conflicts; more while the caller waits */
    PAUSE_MAX_MS = 100,
    MODEL_WAIT_MS = 4000, /* for a commit to reach the model, even via another node */
};

struct fuse_controller {
    struct fuse_controller_options options;
    struct chassis_list changes; /* in progress */
    struct chassis_list written; /* committed, until the model has them */
    unsigned n_changes;
    struct chassis_prng prng;
    struct chassis_counter *writes, *refusals, *conflicts, *unchanged;
    struct chassis_gauge *routes;
};

struct change {
    struct chassis_list link;
    struct fuse_controller *controller;
    struct fuse_write write; /* points to the three copies below */
    char *name, *actor;
    uint64_t expected;
    enum fuse_record_kind kind;        /* ADDED stands for an upsert */
    const struct fuse_route *route;    /* NULL for a deletion, or until it is read */
    const struct fuse_route *declared; /* as a service has sent it; else NULL */
    struct chassis_buf guarded; /* the stored route whose guards are merged, and its version */
    uint64_t guarded_version;
    struct backoff backoff;
    struct chassis_timer again;   /* retry after a write conflict */
    struct chassis_timer give_up; /* waiting for the model */
    uint64_t version;
    bool unchanged; /* the store had it already */
    struct fuse_problems problems;
};

static void change_free(struct change *ch)
{
    chassis_list_remove(&ch->link);
    ch->controller->n_changes--;
    fuse_route_unref(ch->route);
    fuse_route_unref(ch->declared);
    chassis_buf_fini(&ch->guarded);
    free(ch->name);
    free(ch->actor);
    free(ch);
}

static void log_change(const struct change *ch, int code, const struct chassis_error *err)
{
    struct fuse_controller *c = ch->controller;
    if (code != 0) {
        chassis_counter_add(c->refusals, 1);
        chassis_log_warn(c->options.log, "route refused", chassis_f_str("route", ch->name),
                         chassis_f_str("change", fuse_record_kind_name(ch->kind)),
                         chassis_f_str("actor", ch->actor), chassis_f_code(code),
                         chassis_f_err(err));
    } else if (ch->unchanged) {
        chassis_counter_add(c->unchanged, 1);
        chassis_log_debug(c->options.log, "route is as it was", chassis_f_str("route", ch->name),
                          chassis_f_u64("version", ch->version), chassis_f_str("actor", ch->actor));
    } else {
        chassis_counter_add(c->writes, 1);
        chassis_log_info(c->options.log, "route written", chassis_f_str("route", ch->name),
                         chassis_f_str("change", fuse_record_kind_name(ch->kind)),
                         chassis_f_u64("version", ch->version), chassis_f_str("actor", ch->actor));
    }
}

static void finish(struct change *ch, int code, const struct chassis_error *err)
{
    struct chassis_error none = {0};
    err = err != NULL ? err : &none;
    log_change(ch, code, err);
    struct fuse_result result = {
        .code = code,
        .err = err,
        .version = ch->version,
        .unchanged = ch->unchanged,
        .problems = &ch->problems,
    };
    ch->write.done(&result, ch->write.data);
    change_free(ch);
}

static void fail(struct change *ch, int code, const char *format, ...) CHASSIS_PRINTF(3, 4);
static void fail(struct change *ch, int code, const char *format, ...)
{
    struct chassis_error err = {0};
    va_list args;
    va_start(args, format);
    chassis_error_setv(&err, code, format, args);
    va_end(args);
    finish(ch, code, &err);
}

static void refuse(struct change *ch)
{
    const struct fuse_problem *first = NULL;
    for (unsigned i = 0; i < ch->problems.n && first == NULL; i++) {
        first = ch->problems.items[i].is_error ? &ch->problems.items[i] : NULL;
    }
    fail(ch, CHASSIS_INVALID_ARGUMENT, "route '%s': %s%s%s", ch->name,
         first != NULL ? first->field : "", first != NULL && first->field[0] != '\0' ? ": " : "",
         first != NULL ? first->text : "refused");
}

/* Takes over the route to be written; NULL is an invalid one. False: the change was refused. */
static bool take_route(struct change *ch, const struct fuse_route *route)
{
    fuse_route_unref(ch->route);
    ch->route = route;
    if (route != NULL) {
        fuse_shadow_check(ch->controller->options.model, route, &ch->problems);
    }
    if (route == NULL || ch->problems.n_errors != 0) {
        refuse(ch);
        return false;
    }
    return true;
}

/* ---- committed: wait until the model has it ---- */

static void on_give_up(struct chassis_timer *timer)
{
    finish(chassis_container_of(timer, struct change, give_up), 0, NULL);
}

/* The model has this change, or a later one. */
static bool is_known(const struct change *ch)
{
    const struct fuse_entry *entry = fuse_model_route(ch->controller->options.model, ch->name);
    return entry != NULL ? entry->version >= ch->version : ch->kind == FUSE_RECORD_DELETED;
}

static void on_model_changed(void *data, const struct fuse_change *what)
{
    struct fuse_controller *c = data;
    const struct fuse_entry *entry = what->after != NULL ? what->after : what->before;
    if (entry == NULL) {
        return;
    }
    chassis_gauge_set(c->routes, fuse_model_n_routes(c->options.model));
    chassis_list_foreach_safe (it, &c->written) {
        struct change *ch = chassis_list_entry(it, struct change, link);
        if (strcmp(ch->name, entry->route->name) == 0 && is_known(ch)) {
            chassis_cancel(c->options.loop, &ch->give_up);
            finish(ch, 0, NULL);
        }
    }
}

static void committed(struct change *ch, uint64_t version)
{
    struct fuse_controller *c = ch->controller;
    ch->version = version;
    if (is_known(ch)) {
        finish(ch, 0, NULL);
        return;
    }
    chassis_list_remove(&ch->link);
    chassis_list_append(&c->written, &ch->link);
    ch->give_up.run = on_give_up;
    chassis_post_after(c->options.loop, &ch->give_up, MODEL_WAIT_MS * CHASSIS_NS_PER_MS);
}

/* ---- one attempt ---- */

static void attempt(struct change *ch, uint64_t present, struct chassis_view content, bool certain);

static void on_guard_versions(int code, const struct chassis_error *err,
                              const struct fuse_stored_version *versions, unsigned n, void *data)
{
    struct change *ch = data;
    if (code != 0) {
        finish(ch, code, err);
        return;
    }
    const struct fuse_redeclaration redeclaration = {
        .present = chassis_buf_view(&ch->guarded),
        .declared = ch->declared->encoded,
        .versions = versions,
        .n_versions = n,
        .keeps_own_guards = ch->write.keeps_own_guards,
        .keeps_match = ch->write.keeps_match,
        .actors = {ch->actor, ch->write.service, ch->write.certificate}};
    struct chassis_buf merged = {0};
    ch->problems = (struct fuse_problems){0};
    fuse_guards_merge(&redeclaration, &merged, &ch->problems);
    const struct fuse_route *route =
        ch->controller->options.parse(chassis_buf_view(&merged), &ch->problems);
    chassis_buf_fini(&merged);
    if (take_route(ch, route)) {
        attempt(ch, ch->guarded_version, redeclaration.present, true);
    }
}

/* After one merge each further attempt needs its own, because `route` has the earlier guards. */
static bool needs_merge(const struct change *ch, struct chassis_view content)
{
    return ch->declared != NULL &&
           (ch->route != ch->declared || fuse_guards_differ(content, ch->declared->encoded) ||
            (ch->write.keeps_match && fuse_guards_would_move(content, ch->declared->encoded)));
}

static void merge_guards(struct change *ch, uint64_t present, struct chassis_view content)
{
    struct fuse_store *store = ch->controller->options.store;
    chassis_buf_clear(&ch->guarded);
    chassis_buf_append_view(&ch->guarded, content);
    ch->guarded_version = present;
    store->ops->versions(store, ch->name, on_guard_versions, ch);
}

static void on_read(int code, const struct chassis_error *err, uint64_t version,
                    struct chassis_view encoded, void *data)
{
    struct change *ch = data;
    if (code != 0 && code != CHASSIS_NOT_FOUND) {
        finish(ch, code, err);
    } else if (needs_merge(ch, encoded)) {
        merge_guards(ch, code == 0 ? version : 0, encoded);
    } else {
        attempt(ch, code == 0 ? version : 0, encoded, true);
    }
}

static void ask_store(struct change *ch)
{
    struct fuse_store *store = ch->controller->options.store;
    store->ops->read(store, ch->name, on_read, ch);
}

static void on_again(struct chassis_timer *timer)
{
    ask_store(chassis_container_of(timer, struct change, again));
}

static bool may_retry(const struct change *ch)
{
    return ch->write.expected == NULL && (ch->backoff.attempts < RETRIES_MIN ||
                                          ch->controller->options.caller_waits(ch->write.data));
}

static void on_written(int code, const struct chassis_error *err, uint64_t version, void *data)
{
    struct change *ch = data;
    if (code == 0) {
        committed(ch, version);
    } else if (code == CHASSIS_ABORTED && may_retry(ch)) {
        struct fuse_controller *c = ch->controller;
        chassis_counter_add(c->conflicts, 1);
        ch->again.run = on_again;
        chassis_post_after(c->options.loop, &ch->again, backoff_next_ns(&ch->backoff, &c->prng));
    } else {
        finish(ch, code, err);
    }
}

static void write_change(struct change *ch, uint64_t present, struct chassis_view content)
{
    struct fuse_controller *c = ch->controller;
    struct chassis_buf encoded = {0};
    bool deletion = ch->kind == FUSE_RECORD_DELETED;
    if (ch->kind == FUSE_RECORD_ADDED && present != 0) {
        ch->kind = FUSE_RECORD_CHANGED;
    } else if (ch->kind == FUSE_RECORD_CHANGED && present == 0) {
        ch->kind = FUSE_RECORD_ADDED;
    }
    struct fuse_record record = {
        .route = deletion ? content : ch->route->encoded,
        .kind = ch->kind,
        .actor = chassis_view_str(ch->actor),
        .time_ns = c->options.wall_ns(NULL),
        .rolled_back_to = ch->write.to_version,
    };
    fuse_record_encode(&record, &encoded);
    c->options.store->ops->write(c->options.store, ch->name,
                                 deletion ? chassis_view(NULL, 0) : ch->route->encoded,
                                 chassis_buf_view(&encoded), present,
                                 (unsigned)c->options.config.versions_kept, on_written, ch);
    chassis_buf_fini(&encoded);
}

/* `present` is the current version, 0 = none. Unless `certain`, it is the model's and may be
 * stale. */
static void attempt(struct change *ch, uint64_t present, struct chassis_view content, bool certain)
{
    struct fuse_controller *c = ch->controller;
    bool deletion = ch->kind == FUSE_RECORD_DELETED;
    bool writes_nothing =
        deletion ? present == 0 : present != 0 && chassis_view_eq(content, ch->route->encoded);
    bool unexpected = ch->write.expected != NULL && present != ch->expected;
    if (!certain && (writes_nothing || unexpected)) {
        ask_store(ch);
    } else if (unexpected) {
        fail(ch, CHASSIS_ABORTED, "route '%s' is at version %llu, not %llu", ch->name,
             (unsigned long long)present, (unsigned long long)ch->expected);
    } else if (writes_nothing && deletion) {
        fail(ch, CHASSIS_NOT_FOUND, "there is no route '%s'", ch->name);
    } else if (writes_nothing) {
        ch->unchanged = true;
        committed(ch, present);
    } else if (present == 0 && fuse_model_n_routes(c->options.model) >= c->options.routes_max) {
        fail(ch, CHASSIS_RESOURCE_EXHAUSTED, "there are %u routes, the limit",
             c->options.routes_max);
    } else {
        write_change(ch, present, content);
    }
}

/* ---- the changes ---- */

static void first_attempt(struct change *ch)
{
    const struct fuse_entry *entry = fuse_model_route(ch->controller->options.model, ch->name);
    if (entry != NULL && needs_merge(ch, entry->route->encoded)) {
        ask_store(ch);
        return;
    }
    attempt(ch, entry != NULL ? entry->version : 0,
            entry != NULL ? entry->route->encoded : chassis_view(NULL, 0), false);
}

static void on_versions(int code, const struct chassis_error *err,
                        const struct fuse_stored_version *versions, unsigned n, void *data)
{
    struct change *ch = data;
    struct fuse_record record;
    struct chassis_error own = {0};
    if (code != 0) {
        finish(ch, code, err);
        return;
    }
    const struct fuse_entry *entry = fuse_model_route(ch->controller->options.model, ch->name);
    unsigned i = ch->write.to_version != 0
                     ? fuse_version_index(versions, n, ch->write.to_version)
                     : fuse_version_before(versions, n, entry != NULL ? entry->version : 0);
    const struct fuse_stored_version *v = i < n ? &versions[i] : NULL;
    if (v == NULL && ch->write.to_version == 0) {
        fail(ch, CHASSIS_NOT_FOUND, "route '%s' has %s", ch->name,
             n == 0 ? "no version that is kept" : "only one version that is kept");
        return;
    }
    if (v == NULL) {
        fail(ch, CHASSIS_NOT_FOUND, "version %llu of route '%s' is not among the %u that are kept",
             (unsigned long long)ch->write.to_version, ch->name, n);
        return;
    }
    if (fuse_record_decode(v->encoded, &record, &own) != 0) {
        chassis_error_wrap(&own, "version %llu of route '%s'", (unsigned long long)v->version,
                           ch->name);
        finish(ch, CHASSIS_DATA_LOSS, &own);
        return;
    }
    ch->write.to_version = v->version;
    if (take_route(ch, ch->controller->options.parse(record.route, &ch->problems))) {
        first_attempt(ch);
    }
}

void fuse_controller_write(struct fuse_controller *c, const struct fuse_write *write)
{
    if (c->n_changes >= c->options.changes_max) {
        struct chassis_error err = {0};
        chassis_error_set(&err, CHASSIS_RESOURCE_EXHAUSTED,
                          "%u changes of routes are under way, the limit: try again",
                          c->options.changes_max);
        static const struct fuse_problems none;
        write->done(&(struct fuse_result){.code = err.code, .err = &err, .problems = &none},
                    write->data);
        return;
    }
    struct change *ch = chassis_base_zalloc(sizeof *ch);
    ch->controller = c;
    ch->write = *write;
    ch->write.name = ch->name = chassis_base_strdup(write->name);
    ch->write.actor = ch->actor = chassis_base_strdup(write->actor);
    if (write->expected != NULL) {
        ch->expected = *write->expected;
        ch->write.expected = &ch->expected;
    }
    ch->backoff = (struct backoff){.min_ms = 1, .max_ms = PAUSE_MAX_MS};
    chassis_list_append(&c->changes, &ch->link);
    c->n_changes++;
    switch (write->op) {
    case FUSE_WRITE_PUT:
        ch->kind = FUSE_RECORD_ADDED;
        ch->declared = write->service != NULL ? fuse_route_ref(write->route) : NULL;
        if (take_route(ch, fuse_route_ref(write->route))) {
            first_attempt(ch);
        }
        break;
    case FUSE_WRITE_DELETE:
        ch->kind = FUSE_RECORD_DELETED;
        fuse_bypass_check(c->options.model, ch->name, NULL, &ch->problems);
        first_attempt(ch);
        break;
    case FUSE_WRITE_ROLLBACK:
        ch->kind = FUSE_RECORD_ROLLED_BACK;
        c->options.store->ops->versions(c->options.store, ch->name, on_versions, ch);
        break;
    }
}

/* ---- lifecycle ---- */

struct fuse_controller *fuse_controller_new(const struct fuse_controller_options *options)
{
    struct fuse_controller *c = chassis_base_zalloc(sizeof *c);
    c->options = *options;
    c->options.routes_max = options->routes_max != 0 ? options->routes_max : ROUTES_MAX;
    c->options.changes_max = options->changes_max != 0 ? options->changes_max : CHANGES_MAX;
    chassis_list_init(&c->changes);
    chassis_list_init(&c->written);
    chassis_prng_init(&c->prng, (uint64_t)options->wall_ns(NULL) ^ (uintptr_t)c);
    c->writes = chassis_counter("fuse_route_writes_total", "Changes of routes committed.", NULL, 0);
    c->unchanged = chassis_counter("fuse_route_unchanged_total",
                                   "Routes added again as they were: nothing written.", NULL, 0);
    c->refusals = chassis_counter("fuse_route_refusals_total",
                                  "Changes of routes that were refused or failed.", NULL, 0);
    c->conflicts = chassis_counter("fuse_route_conflicts_total",
                                   "Writes repeated because another writer was faster.", NULL, 0);
    c->routes = chassis_gauge("fuse_routes", "Routes known.", NULL, 0);
    fuse_model_listen(options->model,
                      &(struct fuse_model_listener){.changed = on_model_changed, .data = c});
    return c;
}

void fuse_controller_free(struct fuse_controller *controller)
{
    if (controller == NULL) {
        return;
    }
    chassis_list_foreach_safe (it, &controller->written) {
        struct change *ch = chassis_list_entry(it, struct change, link);
        chassis_cancel(controller->options.loop, &ch->give_up);
        finish(ch, 0, NULL);
    }
    CHASSIS_ASSERT(chassis_list_empty(&controller->changes));
    free(controller);
}
