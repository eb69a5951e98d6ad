/* chassis_with_schedule. The loop owns the state; a worker has a schedule only for its step.
 *
 *     IDLE ──due──▶ CLAIMING ──won──▶ RUNNING ──▶ IDLE        CLAIMING only with `once`
 *                    │   ▲
 *     nobody has     ▼   │ after a pause, or when the next run is due
 *     begun it      PAUSING
 */
#include <stdio.h>
#include <sys/param.h>

#include "base/backoff.h"
#include "base/wire.h"
#include "rpc/context.h"
#include "rpc/exceptions.h"
#include "runtime/claim.h"
#include "runtime/internal.h"
#include "runtime/due.h"

enum {
    SCHEDULES_MAX = 64,
    NAME_MAX_BYTES = 100,
    LOOK_MS = 60000, /* the wall clock may be set while a timer waits */
    PAUSE_MIN_MS = 250,
    PAUSE_MAX_MS = 5000,
    LEASE_LOOK_MS = 500,
    REGISTERING_MS = 5000, /* a process is ready before it has registered */
    SKIPS_SHOWN = 3,       /* so many runs in a row that are left out make the check degraded */
};

struct schedule {
    struct chassis_schedule given;
    struct chassis *c;
    struct when when;
    enum { IDLE, CLAIMING, PAUSING, RUNNING } state;
    struct due times;
    int64_t due_ms;         /* of the run that is claimed */
    unsigned pauses, skips; /* skips: for the sake of the present step */
    struct chassis_timer due, pause, lease;
    struct chassis_call *call; /* of the step, with a reference */
    char pid[64];              /* that claims and runs it */
    uint64_t member_ns;        /* when Blueprint last knew that pid */
    struct chassis_task done;
    int result; /* of the step, with `err` */
    struct chassis_error err;
    int run_failure, claim_failure; /* of the last ones; 0 = none */
    struct chassis_histogram *seconds;
    struct chassis_counter *ok, *failed, *skipped;
    struct chassis_call *asker; /* of RunNow, while it is claimed */
    struct {                    /* for Look; under the chassis' mutex */
        int64_t last_ms, next_ms;
        bool running;
        char error[200];
    } shown;
};

struct runtime_schedules {
    unsigned n;
    bool stopped;
    uint64_t started_ns;
    unsigned n_leased; /* steps under way that need the registry; under the chassis' mutex */
    struct schedule items[];
};

static int64_t wall_ms(void)
{
    return chassis_wall_ns(chassis_clock_posix()) / (int64_t)CHASSIS_NS_PER_MS;
}

static struct chassis_clocks read_clocks(void)
{
    return (struct chassis_clocks){.monotonic_ns = (int64_t)chassis_os_monotonic_ns(),
                                   .wall_ns = chassis_wall_ns(chassis_clock_posix())};
}

static bool is_leased(const struct schedule *s)
{
    return s->given.once && s->c->registry != NULL;
}

static void count_leased(struct schedule *s, int change)
{
    pthread_mutex_lock(&s->c->mutex);
    s->c->schedules->n_leased += is_leased(s) ? (unsigned)change : 0;
    pthread_cond_broadcast(&s->c->background.ended);
    pthread_mutex_unlock(&s->c->mutex);
}

/* ---- steps, on a worker ---- */

static int step_done(struct schedule *s, int rc)
{
    s->result = rc;
    s->err.code = rc;
    chassis_post(chassis_loop(s->c), &s->done);
    return rc;
}

static int claim(void *data)
{
    struct schedule *s = data;
    int rc = s->pid[0] != '\0' ? claim_run(s->c, s->given.name, s->pid, s->due_ms,
                                           chassis_call_arena(s->call), &s->err)
                               : chassis_error_set(&s->err, CHASSIS_UNAVAILABLE,
                                                   "this process is not registered");
    step_done(s, rc);
    return rc == CHASSIS_BUSY || rc == CHASSIS_ALREADY_EXISTS ? 0 : rc;
}

static int run(void *data)
{
    struct schedule *s = data;
    uint64_t began_ns = chassis_os_monotonic_ns();
    int rc = rpc_heed_readers(rpc_run_catching(s->given.run, s->given.data, &s->err), &s->err);
    chassis_histogram_observe(s->seconds, (double)(chassis_os_monotonic_ns() - began_ns) / 1e9);
    chassis_counter_add(rc == 0 ? s->ok : s->failed, 1);
    if (rc != 0) {
        s->err.code = rc;
        chassis_log_warn(chassis_call_logger(s->call), "a run of a schedule failed",
                         chassis_f_err(&s->err), chassis_f_code(rc));
    }
    return step_done(s, rc);
}

/* ---- on the loop ---- */

static void show_run(struct schedule *s, bool running)
{
    pthread_mutex_lock(&s->c->mutex);
    s->shown.running = running;
    if (running) {
        s->shown.last_ms = wall_ms();
    } else {
        snprintf(s->shown.error, sizeof s->shown.error, "%.199s",
                 s->result != 0 ? chassis_error_text(&s->err) : "");
    }
    pthread_mutex_unlock(&s->c->mutex);
}

static void step_start(struct schedule *s, bool runs)
{
    s->state = runs ? RUNNING : CLAIMING;
    if (runs) {
        show_run(s, true);
    }
    s->call = chassis_context_new(
        &(struct chassis_context_options){.kind = runs ? "schedule" : "claim",
                                          .name = s->given.name,
                                          .timeout_ms = runs ? s->given.timeout_ms : 0,
                                          .loop = chassis_loop(s->c),
                                          .data = s->given.data});
    chassis_call_ref(s->call);
    chassis_error_clear(&s->err);
    count_leased(s, 1);
    background_start(s->c, s->call, runs ? run : claim, s);
}

static void claim_start(struct schedule *s)
{
    if (!chassis_runtime_pid(s->c, s->pid)) {
        s->pid[0] = '\0';
    }
    s->member_ns = chassis_now_ns(chassis_loop(s->c));
    step_start(s, false);
}

static void on_pause_over(struct chassis_timer *timer)
{
    claim_start(chassis_container_of(timer, struct schedule, pause));
}

/* By default a lease lasts for three reports. The run is cancelled before that. */
static void on_lease_look(struct chassis_timer *timer)
{
    struct schedule *s = chassis_container_of(timer, struct schedule, lease);
    uint64_t now_ns = chassis_now_ns(chassis_loop(s->c));
    char pid[64];
    bool member = chassis_runtime_pid(s->c, pid);
    s->member_ns = member ? now_ns : s->member_ns;
    if ((member && strcmp(pid, s->pid) != 0) ||
        now_ns - s->member_ns > s->c->settings.report_interval_ms * CHASSIS_NS_PER_MS) {
        chassis_log_warn(s->c->log, "a run is cancelled: Blueprint may give it to another process",
                         chassis_f_str("schedule", s->given.name));
        chassis_call_cancel(s->call);
        return;
    }
    chassis_post_after(chassis_loop(s->c), timer, LEASE_LOOK_MS * CHASSIS_NS_PER_MS);
}

/* False if the run cannot begin. It is not tried again. */
static bool answer_asker(struct schedule *s)
{
    struct chassis_call *call = s->asker;
    s->asker = NULL;
    if (s->result == 0) {
        chassis_call_reply_bytes(call, chassis_view_str(""));
    } else if (s->result == CHASSIS_BUSY || s->result == CHASSIS_ALREADY_EXISTS) {
        chassis_call_fail(call, CHASSIS_FAILED_PRECONDITION,
                          "it is the turn of another process to run '%s': ask that one",
                          s->given.name);
    } else {
        chassis_call_fail_error(call, &s->err);
    }
    return s->result == 0;
}

static void claimed(struct schedule *s)
{
    if (s->asker != NULL && !answer_asker(s)) {
        return;
    }
    bool early = s->pid[0] == '\0' &&
                 s->member_ns - s->c->schedules->started_ns < REGISTERING_MS * CHASSIS_NS_PER_MS;
    bool fine =
        early || s->result == 0 || s->result == CHASSIS_BUSY || s->result == CHASSIS_ALREADY_EXISTS;
    if (!fine && s->claim_failure == 0) {
        chassis_log_warn(s->c->log,
                         "a schedule waits: Blueprint cannot decide which instance runs it",
                         chassis_f_str("schedule", s->given.name), chassis_f_err(&s->err));
    }
    s->claim_failure = fine ? 0 : s->result;
    s->run_failure = s->result == CHASSIS_ALREADY_EXISTS ? 0 : s->run_failure;
    if (s->result == 0) { /* also in a drain: nobody else will run it */
        step_start(s, true);
        on_lease_look(&s->lease);
    } else if (s->result != CHASSIS_ALREADY_EXISTS && !s->c->schedules->stopped) {
        s->state = PAUSING;
        uint64_t ms = backoff_ceiling(PAUSE_MIN_MS, PAUSE_MAX_MS, s->pauses++);
        chassis_post_after(chassis_loop(s->c), &s->pause, ms * CHASSIS_NS_PER_MS);
    }
}

static void on_step_done(struct chassis_task *task)
{
    struct schedule *s = chassis_container_of(task, struct schedule, done);
    bool ran = s->state == RUNNING;
    chassis_call_unref(s->call);
    s->call = NULL;
    s->state = IDLE;
    s->skips = 0;
    if (ran) {
        chassis_cancel(chassis_loop(s->c), &s->lease);
        s->run_failure = s->result;
        show_run(s, false);
    } else {
        claimed(s);
    }
    count_leased(s, -1);
}

static void begin(struct schedule *s, int64_t due_ms)
{
    if (s->state == RUNNING || s->state == CLAIMING) {
        chassis_counter_add(s->skipped, 1);
        s->skips++;
    } else if (is_leased(s)) {
        chassis_cancel(chassis_loop(s->c), &s->pause);
        s->due_ms = due_ms;
        s->pauses = 0;
        claim_start(s);
    } else {
        step_start(s, true);
    }
}

static void on_due(struct chassis_timer *timer)
{
    struct schedule *s = chassis_container_of(timer, struct schedule, due);
    struct chassis_clocks clocks = read_clocks();
    int64_t now_ms = clocks.wall_ns / (int64_t)CHASSIS_NS_PER_MS, due_ms;
    bool was_held = s->times.held;
    if (due_look(&s->times, &s->when, clocks, &due_ms)) {
        begin(s, due_ms);
    }
    if (s->times.held && !was_held) {
        chassis_log_warn(s->c->log, "a schedule waits: the clock went back",
                         chassis_f_str("schedule", s->given.name));
    }
    pthread_mutex_lock(&s->c->mutex);
    s->shown.next_ms = s->times.next_ms;
    pthread_mutex_unlock(&s->c->mutex);
    chassis_post_after(chassis_loop(s->c), timer,
                       (uint64_t)MIN(s->times.next_ms - now_ms, LOOK_MS) * CHASSIS_NS_PER_MS);
}

static bool run_now(struct chassis *c, const char *name, struct chassis_call *call)
{
    struct schedule *s = c->schedules->items, *end = s + c->schedules->n;
    while (s != end && strcmp(s->given.name, name) != 0) {
        s++;
    }
    if (s == end) {
        return false;
    }
    if (s->due.run == NULL || c->schedules->stopped) {
        chassis_call_fail(call, CHASSIS_UNAVAILABLE, "the process is starting or shutting down");
    } else if (s->state != IDLE) {
        chassis_call_fail(call, CHASSIS_FAILED_PRECONDITION, "a run of '%s' is under way", name);
    } else if (is_leased(s)) {
        s->asker = call;
        begin(s, wall_ms());
    } else {
        begin(s, wall_ms());
        chassis_call_reply_bytes(call, chassis_view_str(""));
    }
    return true;
}

static enum chassis_check_state check_runs(void *data, struct chassis_buf *ret_why)
{
    const struct chassis *c = data;
    for (unsigned i = 0; i < c->schedules->n; i++) {
        const struct schedule *s = &c->schedules->items[i];
        int code = s->claim_failure != 0 ? s->claim_failure : s->run_failure;
        if (code != 0) { /* anybody may read this, so the error's text is in the log only */
            chassis_buf_printf(ret_why, "%s'%s' %s: %s", ret_why->len != 0 ? "; " : "",
                               s->given.name,
                               s->claim_failure != 0 ? "waits for Blueprint" : "failed",
                               chassis_status_text(code));
        } else if (s->state == RUNNING &&
                   (s->skips >= SKIPS_SHOWN || chassis_call_time_left_ns(s->call) == 0)) {
            chassis_buf_printf(ret_why, "%s'%s' does not end: %u later runs were left out",
                               ret_why->len != 0 ? "; " : "", s->given.name, s->skips);
        } else if (s->times.held) {
            chassis_buf_printf(ret_why, "%s'%s' waits: the clock went back",
                               ret_why->len != 0 ? "; " : "", s->given.name);
        }
    }
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

static struct chassis_counter *runs_counter(const char *name, const char *result)
{
    const struct chassis_label labels[] = {{"name", name}, {"result", result}};
    return chassis_counter("chassis_schedule_runs_total",
                           "Runs of a schedule: ok, failed, or skipped as the last still worked.",
                           labels, 2);
}

static void start_all(void *data)
{
    struct chassis *c = data;
    c->schedules->started_ns = chassis_now_ns(chassis_loop(c));
    for (unsigned i = 0; i < c->schedules->n; i++) {
        struct schedule *s = &c->schedules->items[i];
        const struct chassis_label label = {"name", s->given.name};
        s->seconds = chassis_histogram("chassis_schedule_seconds", "Runs of a schedule.", NULL, 0,
                                       &label, 1);
        s->ok = runs_counter(s->given.name, "ok");
        s->failed = runs_counter(s->given.name, "failed");
        s->skipped = runs_counter(s->given.name, "skipped");
        s->due.run = on_due;
        s->pause.run = on_pause_over;
        s->lease.run = on_lease_look;
        s->done.run = on_step_done;
        due_init(&s->times, &s->when, read_clocks());
        on_due(&s->due);
    }
}

static void stop_timers(void *data)
{
    struct chassis *c = data;
    c->schedules->stopped = true;
    for (unsigned i = 0; i < c->schedules->n; i++) {
        chassis_cancel(chassis_loop(c), &c->schedules->items[i].due);
        chassis_cancel(chassis_loop(c), &c->schedules->items[i].pause);
    }
}

static void cancel_leased(void *data)
{
    const struct chassis *c = data;
    for (unsigned i = 0; i < c->schedules->n; i++) {
        const struct schedule *s = &c->schedules->items[i];
        if (s->call != NULL && is_leased(s)) {
            chassis_call_cancel(s->call);
        }
    }
}

/* ---- on any thread ---- */

static void encode(struct chassis *c, struct chassis_buf *out)
{
    enum { NAME = 1, WHEN, LAST, NEXT, ERROR, IS_RUNNING };
    pthread_mutex_lock(&c->mutex);
    for (unsigned i = 0; i < c->schedules->n; i++) {
        const struct schedule *s = &c->schedules->items[i];
        struct chassis_buf message = {0};
        process_append_text(&message, NAME, s->given.name);
        process_append_text(&message, WHEN, s->given.when);
        wire_append_nonzero(&message, LAST, (uint64_t)s->shown.last_ms * CHASSIS_NS_PER_MS);
        wire_append_nonzero(&message, NEXT, (uint64_t)s->shown.next_ms * CHASSIS_NS_PER_MS);
        process_append_text(&message, ERROR, s->shown.error);
        wire_append_nonzero(&message, IS_RUNNING, s->shown.running);
        process_append_message(out, LOOK_SCHEDULES, &message);
    }
    pthread_mutex_unlock(&c->mutex);
}

/* ---- on the main thread ---- */

static void start(struct chassis *c)
{
    chassis_os_call(chassis_loop(c), start_all, c);
}

static void stop(struct chassis *c)
{
    chassis_os_call(chassis_loop(c), stop_timers, c);
    background_drain(c);
    pthread_mutex_lock(&c->mutex);
    while (c->schedules->n_leased != 0 &&
           chassis_os_cond_wait_until(&c->background.ended, &c->mutex, c->background.until_ns)) {
    }
    pthread_mutex_unlock(&c->mutex);
    chassis_os_call(chassis_loop(c), cancel_leased, c);
}

static int check_one(struct schedule *s, struct chassis_error *err)
{
    static const char legal[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
    const char *name = s->given.name;
    if (name[0] == '\0' || name[strspn(name, legal)] != '\0' || strlen(name) > NAME_MAX_BYTES) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "its name must be 1 to 100 letters, digits, '.', '_' and '-'");
    }
    for (const struct schedule *other = s->c->schedules->items; other != s; other++) {
        if (strcmp(other->given.name, name) == 0) {
            return chassis_error_set(err, CHASSIS_CONFIG, "another schedule has this name");
        }
    }
    if (s->given.run == NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG, "it has no function `run`");
    }
    if (s->given.once && s->c->settings.entrypoints.n != 0 && !s->c->in_memory &&
        !s->c->wants_registration) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "`once` needs a lease of Blueprint: call chassis_register");
    }
    return when_parse(s->given.when, &s->when, err);
}

static int check(struct chassis *c, struct chassis_buf *problems)
{
    int rc = 0;
    for (unsigned i = 0; i < c->schedules->n; i++) {
        struct schedule *s = &c->schedules->items[i];
        struct chassis_error err;
        if (check_one(s, &err) != 0) {
            rc = CHASSIS_CONFIG;
            chassis_buf_printf(problems, "schedule '%s' at '%s': %s\n", s->given.name,
                               s->given.when, err.text);
        }
    }
    return rc;
}

void chassis_with_schedule(struct chassis *c, const struct chassis_schedule *schedule)
{
    static const struct runtime_schedules_ops ops = {check, start, stop, encode, run_now};
    if (c->schedules == NULL) {
        c->schedules = chassis_base_zalloc(sizeof *c->schedules);
        c->schedules_ops = &ops;
        chassis_with_check(c, "schedules", check_runs, c);
    }
    unsigned n = c->schedules->n++;
    CHASSIS_ASSERT(n < SCHEDULES_MAX);
    c->schedules = chassis_base_realloc(c->schedules,
                                        sizeof *c->schedules + (n + 1) * sizeof(struct schedule));
    struct schedule *s = &c->schedules->items[n];
    *s = (struct schedule){.given = *schedule, .c = c};
    s->given.name = schedule->name != NULL ? schedule->name : "";
    s->given.when = schedule->when != NULL ? schedule->when : "";
}
