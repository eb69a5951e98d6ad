/* Boot stages that open a service's basic resources. */
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/host_port.h"
#include "base/scope.h"
#include "config/warnings.h"
#include "os/future.h"
#include "rpc/context.h"
#include "log/file.h"
#include "rpc/exceptions.h"
#include "runtime/hung.h"
#include "runtime/internal.h"
#include "runtime/owner.h"

enum { ONE_SIGNAL_MS = 1000 };

int stage_log(struct chassis *c, struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    if (c->log_sink != NULL) {
        chassis_log_set_sink(c->log_sink);
    } else if (runtime_logs_for_people(c)) {
        bool colour = isatty(STDERR_FILENO) && getenv("NO_COLOR") == NULL;
        chassis_log_set_sink(chassis_log_sink_console(STDERR_FILENO, colour));
    } else {
        chassis_log_set_sink(chassis_log_sink_json(STDERR_FILENO));
    }
    chassis_log_set_level("", (enum chassis_log_level)s->log_level);
    for (size_t i = 0; i < s->log_modules.n; i++) {
        const char *equals = strchr(s->log_modules.items[i], '=');
        enum chassis_log_level level = CHASSIS_LOG_INFO;
        char module[64];
        snprintf(module, sizeof module, "%.*s", (int)(equals - s->log_modules.items[i]),
                 s->log_modules.items[i]);
        chassis_log_level_parse(equals + 1, &level);
        chassis_log_set_level(module, level);
    }
    struct chassis_config_file file = chassis_config_file(c->config);
    if (file.path != NULL) {
        chassis_log_info(c->log, "configuration read", chassis_f_str("file", file.path));
    }
    for (const char *line = chassis_config_warnings(c->config); *line != '\0';) {
        size_t len = strcspn(line, "\n");
        chassis_log_warn(c->log, "configuration",
                         chassis_f_view("warning", chassis_view(line, len)));
        line += len + 1;
    }
    return 0;
}

static void on_stop_signal(int signal, void *data)
{
    struct chassis *c = data;
    uint64_t now = chassis_os_monotonic_ns();
    pthread_mutex_lock(&c->mutex);
    uint64_t first = c->signal_ns;
    c->signal_ns = first != 0 ? first : now;
    pthread_mutex_unlock(&c->mutex);
    if (first != 0 && now - first < ONE_SIGNAL_MS * CHASSIS_NS_PER_MS) {
        return; /* timeout(1) signals the process and its group; so do terminals and supervisors */
    }
    if (first != 0) {
        chassis_log_warn(c->log, "second signal: ending at once", chassis_f_i64("signal", signal));
        chassis_log_file_flush();
        _exit(1);
    }
    chassis_log_info(c->log, "signal: draining", chassis_f_i64("signal", signal));
    chassis_stop(c);
}

static int stop_on(struct chassis *c, int signal, struct chassis_error *err)
{
    int rc = chassis_loop_on_signal(c->loop, signal, on_stop_signal, c, err);
    if (rc == 0) {
        hung_note_signal(signal);
    }
    return rc;
}

int stage_loop(struct chassis *c, struct chassis_error *err)
{
    int rc = chassis_loop_start("loop", &c->loop, err);
    if (runtime_is_embedded()) {
        return rc;
    }
    rc = rc == 0 ? stop_on(c, SIGTERM, err) : rc;
    rc = rc == 0 ? stop_on(c, SIGINT, err) : rc;
    if (rc == 0 && !c->ignores_sighup) {
        rc = stop_on(c, SIGHUP, err);
    }
    if (rc != 0) {
        unstage_loop(c);
    }
    return rc;
}

void unstage_loop(struct chassis *c)
{
    chassis_loop_stop(c->loop);
    c->loop = NULL;
}

/* A client from before chassis_run was made without the configuration. */
static void warn_of_plain_clients(const struct chassis *c)
{
    for (unsigned i = 0; i < c->n_shared; i++) {
        for (const char *at = c->shared[i].target; at != NULL; at = strchr(at, ',')) {
            at += strspn(at, ", ");
            if (host_port_scheme(chassis_view(at, strcspn(at, ","))) != URL_TLS) {
                chassis_log_warn(c->log,
                                 "a client that was made before chassis_run calls without TLS: "
                                 "call chassis_client in a runner's start",
                                 chassis_f_str("target", c->shared[i].target));
                break;
            }
        }
    }
}

int stage_tls(struct chassis *c, struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    c->tls_files = (struct chassis_tls_files){s->tls_ca, s->tls_certificate, s->tls_key, NULL};
    if (s->tls_certificate == NULL) {
        struct chassis_error ignored = {0}; /* a client that needs the file reports that */
        if (s->tls_ca != NULL) {
            chassis_auth_identity_open_own(s->tls_ca, NULL, NULL, &c->authorities, &ignored);
        }
        return 0;
    }
    warn_of_plain_clients(c);
    const char *plain = settings_key_with_plain_url(s);
    if (plain != NULL) {
        chassis_log_warn(c->log, "a process with a certificate calls with TLS: write https://",
                         chassis_f_str("key", plain));
    }
    c->tls = &c->tls_files;
    return chassis_auth_identity_open_own(s->tls_ca, s->tls_certificate, s->tls_key, &c->identity,
                                          err);
}

void unstage_tls(struct chassis *c)
{
    chassis_auth_identity_close(c->identity);
    c->identity = NULL;
    chassis_auth_identity_close(c->authorities);
    c->authorities = NULL;
}

static void show_workers(int64_t (*read)(void *pool), struct chassis_pool *pool)
{
    chassis_gauge_fn("chassis_workers", "Worker threads.", NULL, 0, read, pool);
}

static int64_t count_workers(void *pool)
{
    return chassis_os_pool_threads(pool);
}

int stage_workers(struct chassis *c, struct chassis_error *err)
{
    unsigned least = (unsigned)c->settings.workers, most = (unsigned)c->settings.workers_max;
    int rc =
        chassis_os_pool_start_growing("worker", least, most > least ? most : least, &c->workers);
    if (rc != 0) {
        return chassis_error_code(err, rc, "start the worker threads");
    }
    show_workers(count_workers, c->workers);
    return 0;
}

void unstage_workers(struct chassis *c)
{
    show_workers(NULL, NULL);
    chassis_os_pool_stop(c->workers);
    c->workers = NULL;
}

static const char *pair_value(const struct chassis_config_pairs *pairs, const char *name)
{
    for (size_t i = 0; i < pairs->n; i++) {
        if (strcmp(pairs->items[i].name, name) == 0) {
            return pairs->items[i].value;
        }
    }
    return NULL;
}

/* The configured engine, else the service's own choice. */
static const struct chassis_repository *engine_of(const struct chassis_settings *s,
                                                  const struct chassis_repository *own)
{
    const char *engine = pair_value(&s->repository_engines, own->kind);
    if (engine != NULL && strcmp(engine, "memory") == 0) {
        return &chassis_repository_memory;
    }
    return engine != NULL && strcmp(engine, "lmdb") == 0 ? &chassis_repository_lmdb : own;
}

int stage_repositories(struct chassis *c, struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    for (unsigned i = 0; i < c->n_repositories; i++) {
        struct runtime_repository *r = &c->repositories[i];
        const char *configured = pair_value(&c->settings.repository_paths, r->repository->kind);
        char path[512];
        if (configured != NULL) {
            snprintf(path, sizeof path, "%s", configured);
        } else {
            disk->ops->mkdir(disk, c->settings.data_directory); /* open below says what is wrong */
            snprintf(path, sizeof path, "%s/%s", c->settings.data_directory, r->repository->kind);
        }
        struct chassis_repository_options options = {
            .path = path, .sync = true, .tables = r->tables, .n_tables = r->n_tables};
        int rc = engine_of(&c->settings, r->repository)->open(&options, &r->store, err);
        if (rc != 0) {
            unstage_repositories(c);
            return rc;
        }
    }
    return 0;
}

void unstage_repositories(struct chassis *c)
{
    for (unsigned i = c->n_repositories; i-- > 0;) {
        chassis_store_close(c->repositories[i].store);
        c->repositories[i].store = NULL;
    }
}

struct runner_call {
    struct chassis *c;
    struct chassis_error *err;
};

struct runner_step {
    int (*run)(struct chassis *c, void *data, struct chassis_error *err);
    struct chassis *c;
    void *data;
};

static int invoke_runner(void *data, struct chassis_error *err)
{
    const struct runner_step *step = data;
    return step->run != NULL ? step->run(step->c, step->data, err) : 0;
}

static int start_runners(void *data)
{
    struct runner_call *call = data;
    struct chassis *c = call->c;
    for (; c->n_runners_started < c->n_runners; c->n_runners_started++) {
        struct chassis_runner *r = &c->runners[c->n_runners_started];
        int rc =
            rpc_run_catching(invoke_runner, &(struct runner_step){r->start, c, r->data}, call->err);
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

static void stop_runners(void *data)
{
    struct chassis *c = data;
    while (c->n_runners_started > 0) {
        struct chassis_runner *r = &c->runners[--c->n_runners_started];
        if (r->stop != NULL) {
            r->stop(c, r->data);
        }
    }
}

static int prepare_runner(struct chassis *c, const struct chassis_runner *r,
                          struct chassis_error *err)
{
    struct chassis_call *call =
        chassis_context_new(&(struct chassis_context_options){.kind = "prepare", .data = r->data});
    struct chassis_call *before = chassis_current_swap(call);
    struct scope scope;
    scope_begin(&scope, true);
    int rc = rpc_run_catching(invoke_runner, &(struct runner_step){r->prepare, c, r->data}, err);
    rc = rpc_heed_readers(rc, err);
    scope_end(&scope);
    chassis_current_swap(before);
    chassis_context_end(call, rc);
    return rc;
}

int stage_runners(struct chassis *c, struct chassis_error *err)
{
    struct runner_call call = {c, err};
    int rc = chassis_loop_call(c->loop, start_runners, &call);
    for (unsigned i = 0; rc == 0 && i < c->n_runners; i++) {
        struct chassis_runner *r = &c->runners[i];
        rc = r->prepare != NULL ? prepare_runner(c, r, err) : 0;
    }
    if (rc != 0) {
        unstage_runners(c);
    }
    return rc;
}

struct closing {
    struct runtime_closer closer;
    struct chassis_future *closed;
};

static void begin_closing(void *data)
{
    struct closing *k = data;
    k->closer.close(k->closer.data, chassis_future_done, k->closed);
}

void unstage_runners(struct chassis *c)
{
    chassis_server_refuse(c->server); /* a boot that failed has had no drain to end its streams */
    if (c->cluster != NULL) {
        c->cluster_ops->leave(c); /* nor the reads that wait for its node to start */
    }
    background_finish(c);
    chassis_os_call(chassis_loop(c), stop_runners, c);
    background_finish(c); /* what they have started */
    while (c->n_closers > 0) {
        struct closing k = {c->closers[--c->n_closers], chassis_future_new()};
        chassis_os_call(chassis_loop(c), begin_closing, &k);
        chassis_future_wait(k.closed);
    }
}
