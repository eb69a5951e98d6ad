/* chassis_run: from the command line to the last thread's end. */
#include <errno.h>
#include <malloc.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/param.h>

#include "http/disk_jobs.h"
#include "os/disk_activity.h"
#include "os/files.h"
#include "os/future.h"
#include "os/stall.h"
#include "runtime/children.h"
#include "runtime/drain.h"
#include "runtime/hung.h"
#include "runtime/internal.h"
#include "runtime/owner.h"

enum {
    LEAVE_MS = 2500,  /* for Finalize; allows for an election */
    LINGER_MS = 250,  /* for callers to hear from the registry that we left */
    BOOT_MS = 10000,  /* after a signal: for the stage of the boot that is under way */
    CLOSE_MS = 60000, /* for the last syncs, unless a check has found the process stuck */
    LOOK_MS = 100,    /* between two looks at the disk while closing */
    /* After the grace time. The limits of calls and of work come first, as they can say more. */
    LATE_MS = STOP_OVERDUE_MS + 2000,
};

static void move_to(struct chassis *c, enum life_state to)
{
    pthread_mutex_lock(&c->mutex);
    life_move(&c->life, to);
    pthread_mutex_unlock(&c->mutex);
    chassis_log_debug(c->log, "life", chassis_f_str("state", life_name(to)));
}

/* The loop handles signals. Block them before any thread starts, so that all inherit the mask. */
static void block_signals(struct chassis *c)
{
    struct sigaction sighup;
    sigset_t set;
    sigaction(SIGHUP, NULL, &sighup);
    c->ignores_sighup = sighup.sa_handler == SIG_IGN;
    sigemptyset(&set);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    signal(SIGPIPE, SIG_IGN);
    children_reset_signals();
}

static void wait_for_stop(struct chassis *c)
{
    pthread_mutex_lock(&c->mutex);
    while (!c->stop_asked) {
        uint64_t next_ns = chassis_os_monotonic_ns() + CHASSIS_NS_PER_S;
        if (!chassis_os_cond_wait_until(&c->changed, &c->mutex, next_ns)) {
            ready_watch_loop(c);
            c->stop_asked = c->stop_asked || hung_signal_came();
        }
    }
    pthread_mutex_unlock(&c->mutex);
}

static uint64_t ms_until(uint64_t at_ns)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    return (at_ns - MIN(at_ns, now_ns)) / CHASSIS_NS_PER_MS;
}

/* Sends the callers elsewhere, and serves what they have begun. */
static void finish_calls(struct chassis *c)
{
    uint64_t began_ns = chassis_os_monotonic_ns(), grace_ms = c->settings.drain_grace_ms;
    uint64_t last_ms = MIN(grace_ms, STOP_LAST_MS);
    uint64_t unary_ns = began_ns + (grace_ms - last_ms) * CHASSIS_NS_PER_MS;
    uint64_t streams_ns =
        began_ns + (chassis_runtime_work_grace_ms(c) - last_ms) * CHASSIS_NS_PER_MS;
    chassis_http_leave(c->http);
    chassis_server_leave(c->server);
    background_drain(c);
    chassis_http_await_requests(c->http, unary_ns);
    if (c->registry != NULL && c->wants_registration) {
        /* Refuse for a while before closing. A refused call moves elsewhere, and later calls
         * follow. A call that meets a closing connection cannot always be retried. */
        poll(NULL, 0, (int)ms_until(began_ns + LINGER_MS * CHASSIS_NS_PER_MS));
    }
    chassis_server_await_calls(c->server, streams_ns, unary_ns);
    runtime_end_calls(c, ms_until(streams_ns) + last_ms);
}

void chassis_runtime_with_drain(struct chassis *c, void (*finish)(struct chassis *c))
{
    CHASSIS_ASSERT(c->stop_agents == NULL);
    c->stop_agents = finish;
}

/* The order keeps callers away from a process that is about to refuse them. Report not ready. Tell
 * peers and clients. Leave the registry. Hand over leadership while the peers are connected. Serve until no proxy sends
 * requests; each HTTP answer closes its connection. */
static void drain(struct chassis *c)
{
    uint64_t grace_ms = c->settings.drain_grace_ms;
    notify_send("STOPPING=1\nSTATUS=draining");
    ready_refuse(c);
    poll(NULL, 0, (int)c->settings.drain_delay_ms);
    if (c->cluster != NULL) {
        c->cluster_ops->leave(c);
    }
    if (c->stop_agents != NULL) {
        c->stop_agents(c); /* while the registry still vouches for this process */
    }
    if (c->schedules != NULL) {
        c->schedules_ops->stop(c); /* likewise */
    }
    bool left = true;
    if (c->registry != NULL) {
        chassis_registry_leave(c->registry);
        left = chassis_registry_wait_left(c->registry, LEAVE_MS);
        if (!left) {
            chassis_log_warn(
                c->log,
                "Blueprint does not answer: shutting down without a confirmed deregistration");
        }
    }
    if (c->cluster != NULL) {
        c->cluster_ops->hand_over(c);
    }
    struct hung_limit limit = {
        .c = c, .phase = HUNG_PORTS, .ms = grace_ms + RUNTIME_WITHDRAW_MS + LATE_MS};
    hung_limit_begin(&limit);
    chassis_http_quiesce(c->http, RUNTIME_WITHDRAW_MS + grace_ms);
    routes_withdraw(c, left);
    finish_calls(c);
    hung_limit_end(&limit);
}

struct closing {
    struct chassis *c;
    struct chassis_timer look;
    uint64_t until_ns;
    uint64_t late_ns; /* the limit for served files, and for a program that waits */
    struct chassis_stall disk;
};

/* The checks no longer run, so this looks at the disk itself. */
static void look_at_closing(struct chassis_timer *timer)
{
    struct closing *k = chassis_container_of(timer, struct closing, look);
    struct chassis *c = k->c;
    uint64_t now = chassis_os_monotonic_ns();
    struct chassis_disk_activity disk = chassis_disk_activity();
    uint64_t stalled_ns = chassis_stall_look(&k->disk, now, disk.waiting != 0, disk.ended);
    unsigned files = http_disk_jobs;
    if (now >= k->until_ns || (now >= k->late_ns && (files != 0 || runtime_is_embedded())) ||
        stalled_ns / CHASSIS_NS_PER_MS >= c->settings.stall_ms + STOP_OVERDUE_MS) {
        chassis_log_fatal(c->log,
                          disk.waiting != 0 || files != 0
                              ? "closing does not end, as when the disk hangs: ending without it"
                              : "closing does not end: ending without it",
                          chassis_f_str("stage", hung_stage()),
                          chassis_f_u64("served_files", files));
        runtime_give_up();
        return;
    }
    chassis_post_after(c->closing, timer, LOOK_MS * CHASSIS_NS_PER_MS);
}

static void watch_closing(void *data)
{
    struct closing *k = data;
    struct chassis *c = k->c;
    pthread_mutex_lock(&c->mutex);
    uint64_t ms = c->stuck ? STOP_OVERDUE_MS
                           : MAX(CLOSE_MS, 2 * c->settings.drain_grace_ms) + c->settings.stall_ms;
    uint64_t grace_end_ns = c->background.latest_ns, now_ns = chassis_os_monotonic_ns();
    pthread_mutex_unlock(&c->mutex);
    k->late_ns = MAX(grace_end_ns, now_ns) + LATE_MS * CHASSIS_NS_PER_MS;
    k->until_ns = now_ns + ms * CHASSIS_NS_PER_MS;
    look_at_closing(&k->look);
}

/* Closing waits for the disk, on the loop too, so the limit has a thread of its own. Nothing that
 * was acknowledged depends on a clean close. */
static void close_in_time(struct chassis *c)
{
    struct closing k = {.c = c, .look.run = look_at_closing};
    if (chassis_os_thread_start("closing", &c->closing) == 0) {
        chassis_os_call(c->closing, watch_closing, &k);
    }
    runtime_unboot(c);
    chassis_os_thread_stop(c->closing);
}

void runtime_free(struct chassis *c)
{
    for (size_t i = 0; i < c->n_metadata; i++) {
        free((void *)(uintptr_t)c->metadata[i].key);
        free((void *)(uintptr_t)c->metadata[i].value);
    }
    free(c->metadata);
    free(c->extensions);
    chassis_buf_fini(&c->client_interceptors);
    if (c->fetch != NULL) {
        c->free_fetch(c->fetch);
    }
    if (c->databases != NULL) {
        c->databases->free(c);
    }
    if (c->caches != NULL) {
        c->free_caches(c);
    }
    if (c->streams != NULL) {
        c->streams->free(c);
    }
    free(c->schedules);
    chassis_buf_fini(&c->validation.tolerated);
    chassis_buf_fini(&c->checks_encoded);
    background_fini(&c->background);
    free(c->record_watches);
    free(c->group);
    free(c->files);
    runtime_free_declared_clients(c);
    chassis_arena_fini(&c->route_memory);
    free(c->own_table);
    chassis_type_registry_free(c->types);
    chassis_config_free(c->config);
    chassis_buf_fini(&c->checks_json);
    chassis_buf_fini(&c->problems_json);
    chassis_buf_fini(&c->problems_text);
    pthread_cond_destroy(&c->changed);
    pthread_mutex_destroy(&c->mutex);
    pthread_mutex_destroy(&c->shared_mutex);
    free(c);
}

int runtime_serve(struct chassis *c, void (*started)(void), struct chassis_error *err)
{
    struct notify_start *starting = notify_start_begin();
    struct hung_limit limit = {.c = c, .phase = HUNG_BOOT, .ms = BOOT_MS};
    hung_limit_begin(&limit);
    int rc = runtime_boot(c, err);
    hung_limit_end(&limit);
    notify_start_end(starting);
    if (rc != 0 || runtime_only_migrates(c)) {
        bool stopped = rc == CHASSIS_CANCELLED && !runtime_only_migrates(c);
        if (rc == 0) {
            chassis_log_info(c->log, "the databases are up to date");
        } else if (stopped) {
            chassis_log_info(c->log, "stopped while booting");
        } else {
            chassis_log_fatal(c->log, "cannot start", chassis_f_err(err), chassis_f_code(rc));
        }
        if (rc == CHASSIS_NO_SPACE || rc == -ENOSPC || rc == -EDQUOT) {
            chassis_log_fatal(c->log, "this process ends: make room and start it again");
        }
        move_to(c, LIFE_CLOSING);
        move_to(c, LIFE_DONE);
        bool clean = (rc == 0 || stopped) && !c->failed;
        return c->removed || c->hopeless || runtime_restart_is_futile(rc) ? 2 : clean ? 0 : 1;
    }
    move_to(c, LIFE_READY);
    chassis_error_clear(err);
    started();
    wait_for_stop(c);
    move_to(c, LIFE_DRAINING);
    limit = (struct hung_limit){
        .c = c, .phase = HUNG_DRAIN, .ms = chassis_runtime_work_grace_ms(c) + STOP_OVERDUE_MS};
    hung_limit_begin(&limit);
    drain(c);
    hung_limit_end(&limit);
    move_to(c, LIFE_CLOSING);
    close_in_time(c);
    move_to(c, LIFE_DONE);
    chassis_log_info(c->log, "ended");
    return c->removed || c->hopeless ? 2 : c->failed ? 1 : 0;
}

static void notify_ready(void)
{
    notify_send("READY=1");
}

static int serve(struct chassis *c)
{
    chassis_os_files_raise();
    return runtime_serve(c, notify_ready, &(struct chassis_error){0});
}

static int run_survivor(struct chassis *c)
{
    if (c->machine == NULL) {
        fprintf(stderr, "%s: %s: this service is not replicated\n", c->name,
                c->survivor.verb == RUNTIME_LOG_END ? "--log-end" : "--recover");
        return 2;
    }
    return c->cluster_ops->run_survivor(c);
}

int chassis_run(struct chassis *c)
{
    mallopt(M_ARENA_MAX, 2); /* before the first thread: each arena costs memory */
    chassis_os_files_fill_standard();
    int result = runtime_load(c);
    if (result < 0) {
        block_signals(c);
        result = c->survivor.verb != RUNTIME_SERVE ? run_survivor(c) : serve(c);
    }
    runtime_free(c);
    return result;
}
