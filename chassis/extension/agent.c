#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/backoff.h"
#include "base/utf8.h"
#include "extension/internal.h"
#include "os/os.h"
#include "rpc/context.h"

enum {
    TAKE_MAX = 8, /* so many of the largest jobs fit into an answer */
    TAKE_WAIT_MS = 30000,
    TAKE_SLACK_MS = 10000, /* hooks may delay the answer */
    BEAT_WAIT_MS = 2000,   /* with the 11 s to notice a silent instance, less than a lease */
    BEAT_SLACK_MS = 3000,  /* one heartbeat can be lost within a lease */
    SHORT_JOB_MS = 20,     /* a job that ends sooner needs no heartbeat that waits for a stop */
    LEASE_MS = 15000,
    UPLOAD_GRACE_MS = 5000, /* after the grace time, for work that is done */
    PROGRESS_MS = 200,
    LOG_ROUNDS = 5,     /* a log alone is sent in each fifth round of progress */
    REST_MIN_MS = 1000, /* after a job that could not begin */
    REST_MAX_MS = 60000,
    NAME_MAX_BYTES = 128,
    NEW_TOKEN_MS = 750, /* time for a renewed token file to be read */
};

/* A call that is made again and again. Unlike a session, it gets the answer that a cancellation
 * came too late for. That of a Take holds jobs. */
struct long_poll {
    struct chassis_agent *agent;
    bool open, interrupted, paused;
    uint64_t id;
    struct chassis_timer pause;
    struct backoff backoff;
    int logged; /* the last error in the log */
};

struct chassis_agent {
    struct chassis_agent_options options;
    char name[NAME_MAX_BYTES + 1];
    struct chassis_logger *log;
    struct chassis_pool *pool;
    struct chassis_prng prng;
    struct chassis_list jobs;
    unsigned n_jobs, n_progress_calls, n_rounds;
    bool round_failed; /* so its logs are sent again */
    struct long_poll take, beat;
    bool beat_deferred; /* its pause is SHORT_JOB_MS, not that after a failure */
    bool beat_waits, refused, grace_over;
    bool token_refused; /* in the last Take */
    unsigned n_rests;   /* since a job last began */
    struct chassis_timer progress, grace, rest;
    struct chassis_error refusal; /* of a Take, until one succeeds */
    void (*closed)(void *data);
    void *closed_data;
};

static void step(struct chassis_agent *a);

#define JOB_OF(it) chassis_list_entry(it, struct chassis_job, link)

/* ---- calls ---- */

static struct chassis_call_options poll_begin(struct long_poll *p, uint64_t timeout_ms)
{
    struct chassis_call_options options = {.timeout_ms = timeout_ms};
    options.ret_id = &p->id;
    p->open = true;
    p->interrupted = false;
    return options;
}

static void poll_interrupt(struct long_poll *p)
{
    if (p->open && !p->interrupted) {
        p->interrupted = true;
        chassis_client_cancel(p->agent->options.client, p->id);
    }
}

static void poll_resume(struct chassis_timer *timer)
{
    struct long_poll *p = chassis_container_of(timer, struct long_poll, pause);
    p->paused = false;
    step(p->agent);
}

static void poll_end(struct long_poll *p, const struct chassis_reply *reply, const char *failure)
{
    struct chassis_agent *a = p->agent;
    p->open = false;
    if (reply->code == 0) {
        backoff_reset(&p->backoff);
        p->logged = 0;
    } else if (!p->interrupted) {
        if (p->logged != reply->code) {
            chassis_log_warn(a->log, failure, chassis_f_str("extension", a->options.extension.name),
                             chassis_f_str("error", reply->text), chassis_f_code(reply->code));
        }
        p->logged = reply->code;
        p->paused = true;
        chassis_post_after(a->options.executor, &p->pause, backoff_next_ns(&p->backoff, &a->prng));
    }
}

static void defer_beat(struct chassis_agent *a)
{
    a->beat.paused = a->beat_deferred = true;
    chassis_post_after(a->options.executor, &a->beat.pause, SHORT_JOB_MS * CHASSIS_NS_PER_MS);
}

static void resume_beat(struct chassis_agent *a)
{
    if (a->beat_deferred) {
        chassis_cancel(a->options.executor, &a->beat.pause);
        a->beat.paused = a->beat_deferred = false;
    }
}

/* ---- jobs ---- */

/* Both times are by Draco's clock, so this machine's may be wrong. */
static uint64_t deadline_ns(const EXT(Job) *message)
{
    const Google__Protobuf__Timestamp *from = message->last_updated_date_time_utc;
    const Google__Protobuf__Timestamp *until = message->expiration_date_time_utc;
    if (from == NULL || until == NULL) {
        return UINT64_MAX;
    }
    uint64_t seconds = (uint64_t)until->seconds - (uint64_t)from->seconds;
    return seconds > UINT32_MAX ? UINT64_MAX
                                : chassis_os_monotonic_ns() + seconds * CHASSIS_NS_PER_S;
}

static void job_add(struct chassis_agent *a, const EXT(Job) *message)
{
    struct chassis_job *job = chassis_base_zalloc(sizeof *job);
    struct chassis_error err = {0};
    struct chassis_buf bytes = {0};
    chassis_arena_init(&job->arena, NULL, 0, 0);
    chassis_encode(message, &bytes);
    int rc = draft__extensions__v1__job__decode(chassis_buf_view(&bytes), &job->arena,
                                                &job->message, &err);
    CHASSIS_ASSERT(rc == 0); /* it was decoded before */
    chassis_buf_fini(&bytes);
    job->agent = a;
    job->deadline_ns = deadline_ns(job->message);
    job->options = &a->options;
    job->stopped = a->grace_over;
    job->draining = a->closed != NULL;
    job->leased_ns = chassis_now_ns(a->options.executor);
    job->attempt = (EXT(Attempt))EXT_INIT(ATTEMPT);
    job->attempt.execution_id = job->message->execution_id;
    job->attempt.attempt = job->message->attempt;
    pthread_mutex_init(&job->lock, NULL);
    chassis_list_append(&a->jobs, &job->link);
    a->n_jobs++;
}

/* The deadline is by Draco's clock. One that seems to have passed is left to Draco. */
static struct chassis_call *context_new(const struct chassis_job *job)
{
    const Google__Protobuf__Timestamp *until = job->message->expiration_date_time_utc;
    int64_t now_s = chassis_wall_ns(chassis_clock_posix()) / (int64_t)CHASSIS_NS_PER_S;
    bool has = until != NULL && until->seconds >= now_s;
    return chassis_context_new(&(struct chassis_context_options){
        .kind = "job",
        .name = job->options->extension.name,
        .timeout_ms = has ? (uint64_t)(until->seconds - now_s + 1) * 1000 : 0,
        .loop = job->options->executor,
        .data = job->options->extension.data});
}

static void job_stop(struct chassis_job *job)
{
    job->stopped = true;
    if (job->context != NULL) {
        chassis_call_cancel(job->context);
    }
}

static void job_free(struct chassis_job *job)
{
    if (job->context != NULL) {
        chassis_context_end(job->context, job->error.code); /* if the work was not begun */
    }
    job->agent->n_jobs--;
    chassis_list_remove(&job->link);
    pthread_mutex_destroy(&job->lock);
    chassis_buf_fini(&job->result);
    chassis_buf_fini(&job->json);
    chassis_buf_fini(&job->log);
    chassis_arena_fini(&job->arena);
    free(job);
}

static bool is_resting(const struct chassis_agent *a)
{
    return a->rest.slot != 0;
}

static void rested(struct chassis_timer *timer)
{
    step(chassis_container_of(timer, struct chassis_agent, rest));
}

/* The rest grows only if this machine is at fault. Other jobs may have other storage. */
static void rest(struct chassis_agent *a, const struct chassis_job *job)
{
    uint64_t ms = job->outcome == WORK_DECLINED
                      ? backoff_ceiling(REST_MIN_MS, REST_MAX_MS, a->n_rests++)
                      : REST_MIN_MS;
    chassis_log_warn(a->log, "a job could not be started: pausing before the next one",
                     chassis_f_str("extension", a->options.extension.name),
                     chassis_f_u64("pause_ms", ms), chassis_f_str("why", job->error.text));
    chassis_post_after(a->options.executor, &a->rest, ms * CHASSIS_NS_PER_MS);
    poll_interrupt(&a->take);
}

bool chassis_agent_is_well(const struct chassis_agent *a)
{
    return a->n_rests == 0 || !is_resting(a);
}

const char *chassis_agent_refusal(const struct chassis_agent *a)
{
    return a->refusal.code != 0 ? chassis_error_text(&a->refusal) : NULL;
}

static void job_ended(void *data)
{
    struct chassis_job *job = data;
    struct chassis_agent *a = job->agent;
    if (job->outcome == WORK_BEGUN) {
        a->n_rests = 0;
    } else if (job->error.code == CHASSIS_UNAVAILABLE && !is_resting(a)) {
        rest(a, job);
    }
    job_free(job);
    if (a->n_jobs == 0) {
        resume_beat(a);
        chassis_cancel(a->options.executor, &a->progress);
    }
    step(a);
}

/* ---- Take ---- */

static void taken(const struct chassis_reply *reply, void *data)
{
    struct chassis_agent *a = data;
    const EXT(TakeResponse) *res = reply->message;
    enum chassis_error_class kind = chassis_status_class(reply->code);
    /* A Take ends when its token expires. The client may have a newer one by now. */
    bool again = reply->code == CHASSIS_UNAUTHENTICATED && !a->token_refused;
    a->token_refused = reply->code == CHASSIS_UNAUTHENTICATED;
    if (again) {
        a->take.open = false;
        a->take.paused = true;
        chassis_post_after(a->options.executor, &a->take.pause, NEW_TOKEN_MS * CHASSIS_NS_PER_MS);
        step(a);
        return;
    }
    bool refused = kind == CHASSIS_CLASS_CALLER || kind == CHASSIS_CLASS_GONE;
    if (refused) {
        chassis_error_set(&a->refusal, reply->code, "%s", reply->text);
    } else if (reply->code == 0) {
        chassis_error_clear(&a->refusal);
    }
    if (refused && a->options.refused != NULL) {
        a->refused = a->take.interrupted = true;
        a->options.refused(&a->refusal, a->options.extension.data);
    }
    poll_end(&a->take, reply, "cannot take jobs: trying again");
    for (size_t i = 0;
         res != NULL && i < res->n_jobs && a->n_jobs < a->options.extension.concurrency; i++) {
        job_add(a, res->jobs[i]);
        resume_beat(a);
        if (a->beat_waits) {
            poll_interrupt(&a->beat);
        }
    }
    step(a);
}

static char **list_of(const char *const *texts, size_t *ret_n)
{
    *ret_n = 0;
    while (texts != NULL && texts[*ret_n] != NULL) {
        ++*ret_n;
    }
    return (char **)(uintptr_t)texts;
}

static void take(struct chassis_agent *a)
{
    EXT(TakeRequest) req = EXT_INIT(TAKE_REQUEST);
    char *extension = (char *)(uintptr_t)a->options.extension.name;
    unsigned room = a->options.extension.concurrency - a->n_jobs;
    req.agent = a->name;
    req.extensions = &extension;
    req.n_extensions = 1;
    req.priorities = a->options.priorities;
    req.n_priorities = a->options.n_priorities;
    req.versions = list_of(a->options.extension.versions, &req.n_versions);
    req.profiles = list_of(a->options.extension.profiles, &req.n_profiles);
    req.max = room < TAKE_MAX ? room : TAKE_MAX;
    req.wait_ms = a->refusal.code != 0 ? 0 : TAKE_WAIT_MS; /* only an answer ends a refusal */
    req.without_signatures = true;                         /* the work never sees an accessor */
    struct chassis_call_options options = poll_begin(&a->take, TAKE_WAIT_MS + TAKE_SLACK_MS);
    extensions_agent_service_take(a->options.client, &req, &options, taken, a);
}

/* ---- Beat ---- */

/* While Draco is away the work goes on. If it refuses heartbeats, the lease ends. */
static bool is_lost(const struct chassis_job *job, const struct chassis_reply *reply,
                    uint64_t now_ns)
{
    const EXT(BeatResponse) *res = reply->message;
    for (size_t i = 0; res != NULL && i < res->n_stop; i++) {
        if (res->stop[i]->attempt == job->attempt.attempt &&
            strcmp(res->stop[i]->execution_id, job->attempt.execution_id) == 0) {
            return true;
        }
    }
    return chassis_status_class(reply->code) == CHASSIS_CLASS_CALLER &&
           now_ns - job->leased_ns > LEASE_MS * CHASSIS_NS_PER_MS;
}

static void beaten(const struct chassis_reply *reply, void *data)
{
    struct chassis_agent *a = data;
    uint64_t now_ns = chassis_now_ns(a->options.executor);
    bool all_confirmed = reply->code == 0 && !a->beat_waits;
    poll_end(&a->beat, reply, "cannot send heartbeats: trying again");
    chassis_list_foreach_safe (it, &a->jobs) {
        struct chassis_job *job = JOB_OF(it);
        if (job->state == JOB_TAKEN) {
            all_confirmed = false;
            continue;
        }
        if (is_lost(job, reply, now_ns)) {
            job->lost = true;
            job_stop(job);
            job->abandoned = true;
        }
        if (reply->code != 0 && !a->beat.interrupted &&
            chassis_os_monotonic_ns() >= job->deadline_ns) {
            job->overdue = true;
        }
        job->leased_ns = reply->code == 0 ? now_ns : job->leased_ns;
        if (job->state == JOB_CONFIRMING && reply->code == 0 && !job->lost) {
            job->state = JOB_RUNNING;
            job->context = context_new(job);
            job->work = (struct chassis_work){job_work, job_ended, .data = job};
            chassis_work_post(&job->work, chassis_os_pool_executor(a->pool), a->options.executor);
        } else if (job->state == JOB_CONFIRMING && job->stopped) {
            job_free(job);
        }
    }
    if (all_confirmed) {
        defer_beat(a);
    }
    step(a);
}

static void beat(struct chassis_agent *a)
{
    EXT(BeatRequest) req = EXT_INIT(BEAT_REQUEST);
    EXT(Attempt) *running[CHASSIS_AGENT_JOBS_MAX], *stopping[CHASSIS_AGENT_JOBS_MAX];
    req.agent = a->name;
    req.running = running;
    req.stopping = stopping;
    req.wait_ms = BEAT_WAIT_MS;
    a->beat_deferred = false;
    chassis_list_foreach (it, &a->jobs) {
        struct chassis_job *job = JOB_OF(it);
        if (job->lost) {
            stopping[req.n_stopping++] = &job->attempt;
        } else {
            running[req.n_running++] = &job->attempt;
        }
        if (job->state != JOB_RUNNING) {
            job->state = JOB_CONFIRMING;
            req.wait_ms = 0;
        }
    }
    if (a->n_jobs != 0) {
        struct chassis_call_options options =
            poll_begin(&a->beat, (uint64_t)req.wait_ms + BEAT_SLACK_MS);
        a->beat_waits = req.wait_ms != 0;
        extensions_agent_service_beat(a->options.client, &req, &options, beaten, a);
    }
}

/* ---- progress ---- */

static void progress_sent(const struct chassis_reply *reply, void *data)
{
    struct chassis_agent *a = data;
    a->round_failed = a->round_failed || reply->code != 0;
    a->n_progress_calls--;
    step(a);
}

/* The next round begins when all of this one are answered, so progress never goes back. */
static void send_progress(struct chassis_timer *timer)
{
    struct chassis_agent *a = chassis_container_of(timer, struct chassis_agent, progress);
    struct chassis_call_options options = {.timeout_ms = BEAT_SLACK_MS};
    bool failed = a->round_failed, with_logs = ++a->n_rounds % LOG_ROUNDS == 0;
    a->round_failed = false;
    chassis_list_foreach (it, &a->jobs) {
        struct chassis_job *job = JOB_OF(it);
        pthread_mutex_lock(&job->lock);
        job->log_sent = job->log_stored = failed ? job->log_stored : job->log_sent;
        bool progress = job->progress == PROGRESS_NEW;
        if (!job->lost && (progress || (with_logs && job->log_stored != job->log_end))) {
            EXT(ReportRequest) report = job_report(job, progress ? job->percent : -1);
            if (progress) {
                report.status_message = job->progress_text;
                job->progress = PROGRESS_SENT;
            }
            job_add_log(job, &report);
            job->log_sent = job->log_end;
            a->n_progress_calls++;
            extensions_execution_service_report(a->options.client, &report, &options, progress_sent,
                                                a);
        }
        pthread_mutex_unlock(&job->lock);
    }
    step(a);
}

/* ---- life ---- */

static void agent_free(struct chassis_agent *a)
{
    chassis_cancel(a->options.executor, &a->take.pause);
    chassis_cancel(a->options.executor, &a->beat.pause);
    chassis_cancel(a->options.executor, &a->progress);
    chassis_cancel(a->options.executor, &a->grace);
    chassis_cancel(a->options.executor, &a->rest);
    chassis_os_pool_stop(a->pool);
    a->closed(a->closed_data);
    free(a);
}

/* Starts whatever is due. It may free the agent. */
static void step(struct chassis_agent *a)
{
    if (a->closed != NULL && a->n_jobs == 0) {
        poll_interrupt(&a->beat);
        if (!a->take.open && !a->beat.open && a->n_progress_calls == 0) {
            agent_free(a);
        }
        return;
    }
    if (!a->beat.open && !a->beat.paused) {
        beat(a);
    }
    if (!a->take.open && !a->take.paused && !is_resting(a) && !a->refused && a->closed == NULL &&
        a->n_jobs < a->options.extension.concurrency) {
        take(a);
    }
    if (a->n_jobs != 0 && a->n_progress_calls == 0 && a->progress.slot == 0) {
        chassis_post_after(a->options.executor, &a->progress, PROGRESS_MS * CHASSIS_NS_PER_MS);
    }
}

/* The first time it stops the work, the second time the uploads. */
static void grace_over(struct chassis_timer *timer)
{
    struct chassis_agent *a = chassis_container_of(timer, struct chassis_agent, grace);
    chassis_list_foreach (it, &a->jobs) {
        struct chassis_job *job = JOB_OF(it);
        job_stop(job);
        job->abandoned = job->lost || a->grace_over;
    }
    if (!a->grace_over) {
        a->grace_over = true;
        chassis_post_after(a->options.executor, timer, UPLOAD_GRACE_MS * CHASSIS_NS_PER_MS);
    }
}

void chassis_agent_close(struct chassis_agent *a, uint64_t grace_ms, void (*closed)(void *data),
                         void *data)
{
    a->closed = closed;
    a->closed_data = data;
    chassis_list_foreach (it, &a->jobs) {
        struct chassis_job *job = JOB_OF(it);
        job->draining = true;
        if (job->context != NULL) {
            chassis_context_drain(job->context);
        }
    }
    poll_interrupt(&a->take);
    chassis_post_after(a->options.executor, &a->grace, grace_ms * CHASSIS_NS_PER_MS);
    step(a);
}

static void set_name(struct chassis_agent *a)
{
    char host[64] = "";
    if (a->options.name != NULL) {
        snprintf(a->name, sizeof a->name, "%s", a->options.name);
    } else {
        gethostname(host, sizeof host - 1);
        snprintf(a->name, sizeof a->name, "%s-%d-%.48s", host, (int)getpid(),
                 a->options.extension.name);
    }
    chassis_utf8_show(a->name, sizeof a->name);
}

int chassis_agent_open(const struct chassis_agent_options *options,
                       struct chassis_agent **ret_agent, struct chassis_error *err)
{
    unsigned n = options->extension.concurrency != 0 ? options->extension.concurrency : 1;
    struct chassis_pool *pool;
    if (n > CHASSIS_AGENT_JOBS_MAX) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "an agent runs at most %d jobs at once, not %u",
                                 CHASSIS_AGENT_JOBS_MAX, n);
    }
    int rc = chassis_os_pool_start("job", n, &pool);
    if (rc != 0) {
        return chassis_error_code(err, rc, "start %u threads for jobs", n);
    }
    struct chassis_agent *a = chassis_base_alloc(sizeof *a);
    *a = (struct chassis_agent){
        .options = *options,
        .log = chassis_log_module("agent"),
        .pool = pool,
        .take = {.agent = a, .pause.run = poll_resume, .backoff = {100, 3000, 0}},
        .beat = {.agent = a, .pause.run = poll_resume, .backoff = {100, 1000, 0}},
        .progress.run = send_progress,
        .grace.run = grace_over,
        .rest.run = rested,
    };
    a->options.extension.concurrency = n;
    chassis_prng_init(&a->prng, chassis_os_monotonic_ns());
    chassis_list_init(&a->jobs);
    set_name(a);
    chassis_log_info(a->log, "waiting for jobs",
                     chassis_f_str("extension", options->extension.name),
                     chassis_f_str("agent", a->name));
    *ret_agent = a;
    step(a);
    return 0;
}
