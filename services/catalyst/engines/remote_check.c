/* Who owns a stream on another server, and whether it is well.
 *
 * A Catalyst writes its claim, "OWNER/RUN", at each open. The checker visits the open streams in
 * turn. A claim that has changed means that somebody else has the stream now.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/prng.h"
#include "catalyst/engines/remote_log.h"

enum { PAUSE_MIN_MS = 50 }; /* between two checks, however many streams there are */

static const char unwell[] = "does not answer at its backend";
static const char gone[] =
    "is gone at its backend: restore it there, or " CAT_ENGINE_RESTART " its events";
static const char lost[] = "has lost events at its backend: " CAT_ENGINE_RESTART " them";
static const char not_ours[] = "belongs to another Catalyst";
static const char unread[] = "has a claim that cannot be read: nothing is removed at its backend";

struct check {
    struct chassis_task task, back;
    struct remote_log *log;
    struct chassis_error err, claim_err;
    char claim[CAT_REMOTE_CLAIM_MAX]; /* "" unless it is another's */
};

/* ---- claims ---- */

static bool is_by(const char *claim, const char *owner)
{
    size_t len = strlen(owner);
    return strncmp(claim, owner, len) == 0 && claim[len] == '/';
}

static bool may_replace(const struct engine *engine, const char *claim)
{
    bool may = claim[0] == '\0' || is_by(claim, engine->options.owner);
    for (size_t i = 0; i < engine->options.take_over.n; i++) {
        may = may || is_by(claim, engine->options.take_over.items[i]);
    }
    return may;
}

/* The claim that was found at the open stays if this Catalyst may not write its own. */
static bool is_foreign(const struct remote_log *log, const char *claim)
{
    if (claim[0] == '\0' || strcmp(claim, log->engine->claim) == 0) {
        return false;
    }
    return log->found_known ? strcmp(claim, log->found) != 0 : !may_replace(log->engine, claim);
}

static void mark_taken(struct remote_log *log, const char *claim)
{
    snprintf(log->owner, sizeof log->owner, "%.*s", (int)strcspn(claim, "/"), claim);
    log->taken = true;
}

void cat_remote_claim(struct remote_log *log)
{
    const struct engine *engine = log->engine;
    struct chassis_error err = {0};
    if (engine->claim[0] == '\0') {
        return;
    }
    log->found_known = engine->ops->get_claim(log->stream, log->found, &err) == 0;
    log->claim_unread = !log->found_known;
    if (log->found_known && !may_replace(engine, log->found)) {
        mark_taken(log, log->found);
    } else if (!log->found_known || engine->ops->set_claim(log->stream, engine->claim, &err) != 0) {
        chassis_config_redact_error(&err);
        chassis_log_warn(engine->log, "a stream is not claimed: no second Catalyst must use it",
                         chassis_f_str("stream", log->name), chassis_f_err(&err));
    }
}

int cat_remote_may_remove(struct remote_log *log, struct chassis_error *err)
{
    char claim[CAT_REMOTE_CLAIM_MAX] = "";
    struct chassis_error why = {0};
    if (!log->taken && log->engine->claim[0] != '\0' &&
        log->engine->ops->get_claim(log->stream, claim, &why) != 0) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                 "the owner of stream '%s' is unknown: %s", log->name, why.text);
    }
    return log->taken || is_foreign(log, claim)
               ? chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "stream '%s' %s", log->name,
                                   not_ours)
               : 0;
}

int cat_remote_taken(const struct remote_log *log, int code, struct chassis_error *err)
{
    const struct engine *engine = log->engine;
    if (strcmp(log->owner, engine->options.owner) == 0) {
        return chassis_error_set(
            err, code,
            "stream '%s' at backend '%s' was taken by a copy of this Catalyst, "
            "'%s': stop one of the two and restart the other",
            log->name, engine->ops->name, log->owner);
    }
    return chassis_error_set(err, code,
                             "stream '%s' at backend '%s' belongs to the Catalyst '%s': choose "
                             "another name, or name that Catalyst in catalyst.engines.take-over",
                             log->name, engine->ops->name, log->owner);
}

/* ---- checks ---- */

/* The cause may become clearer with each check. */
static void tell_service(const struct remote_log *log, const char *problem,
                         const struct chassis_error *err)
{
    const struct engine *engine = log->engine;
    char text[2 * CHASSIS_ERROR_TEXT_MAX];
    if (problem == unwell || problem == unread) {
        snprintf(text, sizeof text, "%s (%s)", problem, chassis_error_text(err));
        problem = text;
    }
    if (engine->options.report != NULL) {
        engine->options.report(engine->options.report_data, log->name, problem);
    }
}

static void report(struct remote_log *log, const char *problem, const struct chassis_error *err)
{
    const struct engine *engine = log->engine;
    if (problem != NULL || log->problem != NULL) {
        tell_service(log, problem, err);
    }
    if (problem == log->problem) {
        return;
    }
    log->problem = problem;
    if (problem == unread) {
        chassis_log_warn(engine->log, "the owner of a stream is unknown: no events are removed",
                         chassis_f_str("stream", log->name), chassis_f_err(err));
    } else if (problem != NULL) {
        chassis_log_error(engine->log, "a stream is unavailable: its events are refused",
                          chassis_f_str("stream", log->name), chassis_f_str("problem", problem),
                          chassis_f_err(err));
    } else if (!log->closing) {
        chassis_log_info(engine->log, "a stream answers again", chassis_f_str("stream", log->name));
    }
}

static void report_taken(struct remote_log *log)
{
    struct chassis_error err = {0};
    cat_remote_taken(log, CHASSIS_FAILED_PRECONDITION, &err);
    report(log, not_ours, &err);
}

static void arm(struct engine *engine)
{
    if (engine->n_to_check != 0 && !engine->checking && engine->options.check_interval_ms != 0) {
        uint64_t ms = engine->options.check_interval_ms / engine->n_to_check;
        chassis_post_after(engine->loop, &engine->check_timer,
                           (ms > PAUSE_MIN_MS ? ms : PAUSE_MIN_MS) * CHASSIS_NS_PER_MS);
    }
}

/* On the checker's thread. A claim that is gone is made again: Kafka forgets old ones. */
static void check_run(struct chassis_task *task)
{
    struct check *check = chassis_container_of(task, struct check, task);
    const struct remote_log *log = check->log;
    const struct engine *engine = log->engine;
    struct chassis_error ignored = {0};
    char claim[CAT_REMOTE_CLAIM_MAX];
    if (engine->ops->ping(log->stream, &check->err) == 0 && engine->claim[0] != '\0' &&
        engine->ops->get_claim(log->stream, claim, &check->claim_err) == 0) {
        if (is_foreign(log, claim)) {
            memcpy(check->claim, claim, sizeof claim);
        } else if (claim[0] == '\0') {
            engine->ops->set_claim(log->stream, engine->claim, &ignored);
        }
    }
    chassis_config_redact_error(&check->err);
    chassis_config_redact_error(&check->claim_err);
    chassis_post(engine->loop, &check->back);
}

static void check_back(struct chassis_task *task)
{
    struct check *check = chassis_container_of(task, struct check, back);
    struct remote_log *log = check->log;
    log->n_jobs--;
    log->engine->checking = false;
    log->log.gone = check->err.code == CHASSIS_NOT_FOUND;
    if (check->claim[0] != '\0' && !log->closing) {
        mark_taken(log, check->claim);
        report_taken(log);
    } else if (log->log.lost && !log->closing) {
        report(log, lost, &(struct chassis_error){CHASSIS_DATA_LOSS, CAT_LOG_LOST});
    } else if (check->claim_err.code != 0 && !log->closing) {
        report(log, unread, &check->claim_err);
    } else if (!log->closing) {
        report(log, log->log.gone ? gone : check->err.code != 0 ? unwell : NULL, &check->err);
    }
    log->log.unreachable = log->log.gone || cat_remote_is_outage(check->err.code);
    if (check->err.code == 0) { /* after `taken`, so that no trim slips in between */
        log->claim_unread = check->claim_err.code != 0;
        cat_remote_measure(log);
    }
    free(check);
    arm(log->engine);
    cat_remote_release(log);
}

static void on_check_time(struct chassis_timer *timer)
{
    struct engine *engine = chassis_container_of(timer, struct engine, check_timer);
    struct remote_log *log =
        chassis_list_entry(engine->to_check.next, struct remote_log, check_link);
    chassis_list_remove(&log->check_link);
    chassis_list_append(&engine->to_check, &log->check_link);
    if (log->taken) {
        arm(engine);
        return;
    }
    struct check *check = chassis_base_zalloc(sizeof *check);
    check->task.run = check_run;
    check->back.run = check_back;
    check->log = log;
    log->n_jobs++;
    engine->checking = true;
    chassis_post(engine->checker, &check->task);
}

void cat_remote_check_start(struct remote_log *log)
{
    chassis_list_append(&log->engine->to_check, &log->check_link);
    if (log->engine->n_to_check++ == 0) {
        arm(log->engine);
    }
    if (log->taken) {
        report_taken(log);
    }
}

void cat_remote_check_stop(struct remote_log *log)
{
    chassis_list_remove(&log->check_link);
    if (--log->engine->n_to_check == 0) {
        chassis_cancel(log->engine->loop, &log->engine->check_timer);
    }
    report(log, NULL, NULL);
}

void cat_remote_checks_init(struct engine *engine)
{
    uint32_t run;
    chassis_list_init(&engine->to_check);
    engine->check_timer.run = on_check_time;
    if (engine->options.owner != NULL) {
        chassis_base_random_bytes(&run, sizeof run);
        snprintf(engine->claim, sizeof engine->claim, "%.100s/%08" PRIx32, engine->options.owner,
                 run);
    }
}
