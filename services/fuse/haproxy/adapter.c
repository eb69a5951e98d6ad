#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/backoff.h"
#include "fuse/haproxy/drain.h"
#include "fuse/haproxy/internal.h"
#include "fuse/haproxy/no_answer.h"

enum { WATCH_MS = 250, BACKOFF_MIN_MS = 200, BACKOFF_MAX_MS = 30000, STEADY_S = 10 };
enum { PROBE_MS = 1000, RESUME_MS = 2000 };
/* Each change of a burst adds to the pause that ends it. */
enum { BURST_STEP_MS = 10, BURST_PAUSE_MS = 500, BURST_MAX_MS = 10000 };
enum { MORE_PAUSE_MS = 2000, MORE_MAX_MS = 120000 };

static void on_worker(struct chassis_task *task);

static void on_loop(struct chassis_task *task)
{
    struct fuse_haproxy_job *job = chassis_container_of(task, struct fuse_haproxy_job, task);
    job->busy = false;
    job->done(job->haproxy, job);
    haproxy_schedule(job->haproxy);
}

static void on_worker(struct chassis_task *task)
{
    struct fuse_haproxy_job *job = chassis_container_of(task, struct fuse_haproxy_job, task);
    job->work(job);
    task->run = on_loop;
    chassis_post(job->haproxy->loop, task);
}

void haproxy_job_post(struct fuse_haproxy *h, struct fuse_haproxy_job *job,
                      void (*work)(struct fuse_haproxy_job *job),
                      void (*done)(struct fuse_haproxy *h, struct fuse_haproxy_job *job))
{
    CHASSIS_ASSERT(!job->busy);
    job->busy = true;
    job->posted_ns = chassis_now_ns(h->loop);
    job->haproxy = h;
    job->work = work;
    job->done = done;
    job->rc = 0;
    chassis_error_clear(&job->err);
    job->task.run = on_worker;
    chassis_post(h->options.workers, &job->task);
}

void haproxy_forget(struct fuse_haproxy *h)
{
    fuse_live_free(h->live);
    fuse_plan_free(h->plan);
    free(h->backend_changed);
    h->live = NULL;
    h->plan = NULL;
    h->backend_changed = NULL;
}

void haproxy_adopt(struct fuse_haproxy *h, struct fuse_plan *plan, struct fuse_live *live)
{
    haproxy_forget(h);
    haproxy_accept_versions(h, plan);
    h->plan = plan;
    h->live = live;
    h->backend_changed = chassis_base_alloc(plan->backends.n + 1);
    memset(h->backend_changed, true, plan->backends.n + 1);
    h->servers_changed = true;
}

void haproxy_again_later(struct fuse_haproxy *h, const char *what, const char *words)
{
    uint64_t pause_ms = backoff_ceiling(BACKOFF_MIN_MS, BACKOFF_MAX_MS, h->n_retries++);
    h->not_before_ns = chassis_now_ns(h->loop) + pause_ms * CHASSIS_NS_PER_MS;
    h->changed = h->force = true;
    h->phase = FUSE_HAPROXY_IDLE;
    const char *reason = words[0] != '\0' ? words : what;
    snprintf(h->retry_reason, sizeof h->retry_reason, "%.*s", (int)strcspn(reason, "\n"), reason);
    chassis_log_error(h->options.log, what, chassis_f_str("words", words),
                      chassis_f_u64("again_ms", pause_ms));
    haproxy_schedule(h);
}

/* ---- choosing the next step ---- */

static void finish(struct fuse_haproxy *h)
{
    void (*closed)(void *data) = h->closed;
    void *data = h->closed_data;
    fuse_proxies_remove(h->options.proxies, &h->proxy);
    chassis_cancel(h->loop, &h->iteration);
    chassis_cancel(h->loop, &h->watch);
    haproxy_forget(h);
    haproxy_nack_end(h);
    fuse_plan_free(h->next);
    fuse_plan_free(h->trial);
    struct fuse_haproxy_job *jobs[] = {&h->main, &h->servers};
    for (unsigned i = 0; i < 2; i++) {
        chassis_buf_fini(&jobs[i]->words);
        chassis_buf_fini(&jobs[i]->state);
        fuse_runtime_fini(&jobs[i]->commands);
        fuse_runtime_fini(&jobs[i]->removals);
        chassis_buf_fini(&jobs[i]->lost);
    }
    fuse_requests_close(h->requests);
    free(h->rejected);
    fuse_plan_versions_fini(&h->accepted);
    free(h->directory);
    free(h->program);
    free(h);
    closed(data);
}

static void work_stop(struct fuse_haproxy_job *job)
{
    const struct fuse_haproxy_options *o = &job->haproxy->options;
    pid_t master = job->stop != 0 ? job->stop : fuse_master_of_file(o->directory);
    if (master == 0) {
        return;
    }
    if (o->grace_ms != 0 &&
        fuse_master_drain(o->directory, o->grace_ms, o->stream_grace_ms, &job->err) != 0) {
        chassis_log_warn(o->log, "stopping haproxy with its connections", chassis_f_err(&job->err));
    }
    fuse_master_stop(master);
}

static void on_stopped(struct fuse_haproxy *h, struct fuse_haproxy_job *job)
{
    h->master.pid = 0;
    h->options.stop_with_us = false;
}

static void close_on(struct fuse_haproxy *h)
{
    if (h->run != NULL) {
        fuse_run_cancel(h->run);
        h->run = NULL;
    }
    if (h->main.busy || h->servers.busy || h->probe.busy) {
        return;
    }
    if (h->options.stop_with_us && h->plan != NULL && !h->saved_for_stop) {
        h->saved_for_stop = true;
        haproxy_save(h); /* the drain reloads, and the servers in the file may be outdated */
        haproxy_schedule(h);
        return;
    }
    if (h->options.stop_with_us) {
        bool is_lost = h->master.pid == 0 && h->lost.pid != 0 &&
                       fuse_process_lives(h->lost.pid, &h->lost.start_time);
        h->main.stop = is_lost ? h->lost.pid : h->master.pid;
        haproxy_job_post(h, &h->main, work_stop, on_stopped);
        return;
    }
    finish(h);
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* When the next configuration is due. */
static uint64_t due_ns(const struct fuse_haproxy *h)
{
    const struct fuse_haproxy_burst *b = &h->burst;
    uint64_t pause_ms = earlier((uint64_t)b->n * BURST_STEP_MS, BURST_PAUSE_MS);
    uint64_t due = earlier(b->last_ns + pause_ms * CHASSIS_NS_PER_MS,
                           b->first_ns + BURST_MAX_MS * CHASSIS_NS_PER_MS);
    if (b->more_until_ns > due) {
        due = earlier(b->more_until_ns, b->first_ns + MORE_MAX_MS * CHASSIS_NS_PER_MS);
    }
    return h->plan == NULL || h->force || due < h->not_before_ns ? h->not_before_ns : due;
}

static void resume_when_due(struct fuse_haproxy *h, uint64_t now)
{
    if (h->resume_at_ns > now) {
        chassis_post_after(h->loop, &h->iteration, h->resume_at_ns - now);
    } else if (h->resume_at_ns != 0) {
        h->resume_at_ns = 0;
        haproxy_resume(h);
    }
}

/* Runs from a timer, so that the changes of one loop iteration are coalesced. */
static void on_iteration(struct chassis_timer *timer)
{
    struct fuse_haproxy *h = chassis_container_of(timer, struct fuse_haproxy, iteration);
    if (h->closing) {
        close_on(h);
        return;
    }
    if (h->standing != FUSE_HAPROXY_WANTED && h->phase == FUSE_HAPROXY_IDLE) {
        haproxy_withdraw_step(h);
        return;
    }
    uint64_t now = chassis_now_ns(h->loop);
    if (!h->ready) {
        resume_when_due(h, now);
        return;
    }
    if (h->phase == FUSE_HAPROXY_IDLE && !h->servers.busy && h->must_look) {
        if (now >= h->look_at_ns) {
            haproxy_look(h);
        } else {
            chassis_post_after(h->loop, &h->iteration, h->look_at_ns - now);
        }
    } else if (h->phase == FUSE_HAPROXY_IDLE && !h->must_look &&
               (h->changed || h->master.pid == 0)) {
        if (now < due_ns(h)) {
            chassis_post_after(h->loop, &h->iteration, due_ns(h) - now);
        } else if (h->options.looking_up == NULL || !h->options.looking_up(h->options.data)) {
            haproxy_apply(h);
        }
    } else if (h->phase == FUSE_HAPROXY_CHECKED && !h->servers.busy) {
        haproxy_change(h);
    } else if (h->save_at_ns != 0 && now >= h->save_at_ns && h->plan != NULL &&
               fuse_haproxy_is_current(h)) {
        haproxy_save(h);
    }
    bool steady = h->phase != FUSE_HAPROXY_LOOKING && h->phase != FUSE_HAPROXY_CHANGING &&
                  h->phase != FUSE_HAPROXY_CHECKED && !h->must_look;
    if (h->servers_changed && steady && !h->servers.busy && h->plan != NULL) {
        haproxy_servers(h);
        haproxy_save_later(h);
    }
    fuse_proxies_moved(h->options.proxies);
}

void haproxy_schedule(struct fuse_haproxy *h)
{
    chassis_post_after(h->loop, &h->iteration, 0);
}

/* The master answers also while its worker is frozen. So the worker is asked too: when it is new,
 * after a failure, and otherwise now and then. */
static void work_probe(struct fuse_haproxy_job *job)
{
    enum { WORKER_EVERY = 5 };
    job->rc = fuse_master_probe(job->haproxy->directory, &job->master);
    if (job->rc != 0 || job->master.worker == 0 ||
        (job->master.worker == job->asked && ++job->n_probes % WORKER_EVERY != 0)) {
        return;
    }
    char path[256], command[48], node[32];
    struct chassis_buf info = {0};
    snprintf(path, sizeof path, "%s/%s", job->haproxy->directory, FUSE_PLAN_MASTER_SOCKET);
    snprintf(command, sizeof command, "@!%ld show info", (long)job->master.worker);
    if (fuse_runtime_ask(path, command, PROBE_MS, &info, NULL) == 0 &&
        fuse_runtime_info((const char *)info.data, "node", node, sizeof node)) {
        job->asked = job->master.worker;
        job->lacks_lua = strcmp(node, FUSE_NODE_WITHOUT_LUA) == 0;
    } else {
        job->asked = 0;
        job->rc = CHASSIS_UNAVAILABLE;
    }
    chassis_buf_fini(&info);
}

/* After a reload by somebody else, the new worker has the outdated servers of the file. */
static void on_probed(struct fuse_haproxy *h, struct fuse_haproxy_job *job)
{
    h->probes_failed = job->rc != 0 ? h->probes_failed + 1 : 0;
    h->lacks_lua = job->lacks_lua;
    if (job->rc == 0) {
        chassis_gauge_set(h->old_workers, job->master.n_old);
    }
    if (job->rc == 0 && h->phase == FUSE_HAPROXY_IDLE && job->master.worker != 0 &&
        job->master.worker != h->master.worker) {
        h->must_look = true;
    }
}

/* HAProxy is not our child process, so poll whether it is still alive, and has the same worker. */
static void on_watch(struct chassis_timer *timer)
{
    struct fuse_haproxy *h = chassis_container_of(timer, struct fuse_haproxy, watch);
    chassis_post_after(h->loop, &h->watch, WATCH_MS * CHASSIS_NS_PER_MS);
    if (h->closing || h->master.pid == 0 || h->main.busy || h->servers.busy) {
        return;
    }
    uint64_t now = chassis_now_ns(h->loop);
    if (fuse_process_lives(h->master.pid, &h->start_time)) {
        if (!h->probe.busy && now >= h->probe_at_ns) {
            h->probe_at_ns = now + PROBE_MS * CHASSIS_NS_PER_MS;
            haproxy_job_post(h, &h->probe, work_probe, on_probed);
        }
        return;
    }
    chassis_counter_add(h->restarts, 1);
    h->master.pid = 0;
    haproxy_forget(h);
    if (now - h->started_ns < STEADY_S * CHASSIS_NS_PER_S && h->phase == FUSE_HAPROXY_IDLE) {
        haproxy_again_later(h, "haproxy died soon after its start", "");
        return;
    }
    chassis_log_error(h->options.log, "haproxy died; starting it again");
    h->changed = h->force = true;
    haproxy_schedule(h);
}

void fuse_haproxy_changed(struct fuse_haproxy *h, const struct fuse_change *change)
{
    if (change == NULL || change->service == NULL) {
        struct fuse_haproxy_burst *b = &h->burst;
        uint64_t now = chassis_now_ns(h->loop);
        b->n = h->ready && now - b->last_ns < BURST_PAUSE_MS * CHASSIS_NS_PER_MS ? b->n + 1 : 0;
        b->first_ns = h->changed ? b->first_ns : now;
        b->last_ns = now;
        h->changed = true;
    }
    for (unsigned i = 0; h->plan != NULL && i < h->plan->backends.n; i++) {
        const struct fuse_backend *backend = h->plan->backends.items[i];
        for (unsigned t = 0; t < backend->n_targets && change != NULL && change->service != NULL;
             t++) {
            if (strcmp(backend->targets[t].service, change->service->name) == 0) {
                h->backend_changed[i] = h->servers_changed = true;
            }
        }
    }
    if (h->changed || h->servers_changed) {
        haproxy_schedule(h);
    }
}

void fuse_haproxy_addresses_changed(struct fuse_haproxy *h)
{
    if (h->plan != NULL) {
        memset(h->backend_changed, true, h->plan->backends.n);
        h->servers_changed = true;
    }
    haproxy_schedule(h);
}

void fuse_haproxy_more_follow(struct fuse_haproxy *h, bool more)
{
    if (more) {
        h->burst.more_until_ns = chassis_now_ns(h->loop) + MORE_PAUSE_MS * CHASSIS_NS_PER_MS;
    } else if (h->burst.more_until_ns != 0) {
        h->burst.more_until_ns = 0;
        h->burst.n = 0;
        haproxy_schedule(h);
    }
}

/* ---- lifecycle ---- */

static void make_metrics(struct fuse_haproxy *h)
{
    h->reloads = chassis_counter("fuse_haproxy_reloads_total",
                                 "New configurations HAProxy was given.", NULL, 0);
    h->refused = chassis_counter("fuse_haproxy_refused_total",
                                 "Configurations HAProxy refused when it checked them.", NULL, 0);
    h->commands = chassis_counter("fuse_haproxy_commands_total",
                                  "Commands HAProxy's runtime socket was given.", NULL, 0);
    h->restarts = chassis_counter("fuse_haproxy_restarts_total",
                                  "How often HAProxy was found dead and started again.", NULL, 0);
    h->old_workers =
        chassis_gauge("fuse_haproxy_old_workers",
                      "Replaced workers of HAProxy that still have connections.", NULL, 0);
    h->workers_ended = chassis_counter(
        "fuse_haproxy_workers_ended_total",
        "Replaced workers that were ended with their connections, because there were too many.",
        NULL, 0);
    static const char *const kinds[] = {"configuration", "servers"};
    for (unsigned i = 0; i < 2; i++) {
        struct chassis_label label = {"kind", kinds[i]};
        h->apply_time[i] =
            chassis_histogram("fuse_haproxy_apply_seconds", "From a change to HAProxy having it.",
                              NULL, 0, &label, 1);
    }
}

int fuse_haproxy_open(const struct fuse_haproxy_options *options, struct fuse_haproxy **ret_haproxy,
                      struct chassis_error *err)
{
    size_t len = strlen(options->directory);
    if (options->directory[0] != '/' || len > FUSE_PLAN_DIRECTORY_MAX ||
        !fuse_text_is_plain(options->directory)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "directory of haproxy '%s': must be absolute and at most %d bytes",
                                 options->directory, FUSE_PLAN_DIRECTORY_MAX);
    }
    if (mkdir(options->directory, 0700) != 0 && errno != EEXIST) {
        return chassis_error_code(err, -errno, "make directory of haproxy '%s'",
                                  options->directory);
    }
    struct fuse_requests *requests;
    int rc = fuse_requests_open(options->directory, options->statics,
                                fuse_snapshot_group(options->snapshot), &requests, err);
    if (rc != 0) {
        return rc;
    }
    struct fuse_haproxy *h = chassis_base_zalloc(sizeof *h);
    h->requests = requests;
    h->options = *options;
    h->directory = chassis_base_strdup(options->directory);
    h->program = chassis_base_strdup(options->program);
    h->options.directory = h->directory;
    h->options.program = h->program;
    h->loop = chassis_loop_executor(options->loop);
    h->iteration.run = on_iteration;
    h->watch.run = on_watch;
    h->must_look = h->changed = true;
    if (options->statics->automatic != NULL) {
        h->resume_at_ns = chassis_now_ns(h->loop) + RESUME_MS * CHASSIS_NS_PER_MS;
        haproxy_schedule(h);
    }
    make_metrics(h);
    h->proxy.ops = &haproxy_proxy_ops;
    fuse_proxies_add(options->proxies, &h->proxy, "haproxy");
    *ret_haproxy = h;
    return 0;
}

void fuse_haproxy_ready(struct fuse_haproxy *h)
{
    h->ready = true;
    chassis_post_after(h->loop, &h->watch, WATCH_MS * CHASSIS_NS_PER_MS);
    haproxy_schedule(h);
}

void fuse_haproxy_stop_on_close(struct fuse_haproxy *h)
{
    h->options.stop_with_us = true;
}

void fuse_haproxy_close(struct fuse_haproxy *h, void (*closed)(void *data), void *data)
{
    h->closing = true;
    h->closed = closed;
    h->closed_data = data;
    haproxy_schedule(h);
}
