#include "draco/executions/usage.h"

#include "base/bytes.h"
#include "draco/executions/limits.h"
#include "draco/executions/window.h"

static const struct replica_counter nothing = {0};

/* What has happened to the open execution in this command. */
struct step {
    enum draco_stage from, to;
    bool created, started;
    bool unused;  /* the attempt has ended before any work began */
    uint32_t end; /* the status; 0: it has not just ended */
    uint64_t run_ms;
};

enum draco_stage draco_stage_of(const struct draco_execution *e)
{
    if (e->now.status == DRACO_QUEUED) {
        return e->resume_ms != 0 ? DRACO_STAGE_DELAYED : DRACO_STAGE_QUEUED;
    }
    return e->now.status == DRACO_PENDING    ? DRACO_STAGE_PENDING
           : draco_is_running(e->now.status) ? DRACO_STAGE_RUNNING
           : e->now.dead                     ? DRACO_STAGE_DEAD
                                             : DRACO_STAGE_NONE;
}

static void add(struct draco_usage *u, enum draco_stage stage, uint64_t delta)
{
    uint64_t *const counts[] = {&u->pending, &u->delayed, &u->queued, &u->running, &u->dead};
    if (stage >= DRACO_STAGE_PENDING && stage <= DRACO_STAGE_DEAD) {
        *counts[stage - DRACO_STAGE_PENDING] += delta;
    }
}

/* True if it is the first use in its period. */
static bool use(struct draco_allowance allowance, struct draco_period *period, uint64_t now_ms)
{
    if (allowance.n == 0) {
        return false;
    }
    uint64_t period_ms = UINT64_C(1000) * allowance.period_s;
    *period = (struct draco_period){(now_ms / period_ms + 1) * period_ms, allowance.period_s,
                                    draco_allowance_used(allowance, *period, now_ms) + 1};
    return period->n == 1;
}

/* At such a time a tick wakes the agents. */
static struct chassis_view period_key(struct replica_key *key, uint64_t end_ms,
                                      struct chassis_view scope)
{
    *key = (struct replica_key){{DRACO_TIME_PERIOD}, 1};
    replica_key_append_be64(key, end_ms);
    replica_key_append(key, scope.data, scope.len);
    return replica_key_view(key);
}

/* The usage then points into `w`. A row is written also while the rate is not used up: it may still
 * be lowered. */
static void slide(struct draco_edit *x, struct draco_scope *s, struct chassis_view scope,
                  const struct step *step, struct draco_window *w)
{
    struct replica_key key;
    draco_window_init(w, draco_scope_window(s), s->limits.rate.period_s, x->totals.time_ms);
    if (step->started) {
        uint64_t before_ms = draco_window_add(w), end_ms = w->now_ms + w->period_ms;
        if (before_ms != end_ms && before_ms != 0) {
            replica_change_del(x->change, &draco_times, period_key(&key, before_ms, scope));
        }
        if (before_ms != end_ms) {
            replica_change_put(x->change, &draco_times, period_key(&key, end_ms, scope), &nothing);
        }
    } else if (step->unused) {
        x->totals.resumed += draco_window_take_back(w, w->now_ms - step->run_ms);
    }
    s->usage.window_s = s->limits.rate.period_s;
    s->usage.window = chassis_view(w->data, w->len);
}

static void count(struct draco_edit *x, enum draco_scope_kind kind, struct chassis_view name,
                  const struct step *step)
{
    struct draco_scope s = draco_change_scope(x->change, kind, name);
    struct draco_usage *u = &s.usage;
    struct draco_window window;
    struct replica_key room, key;
    struct chassis_view scope = draco_scope_key(&room, kind, name);
    if (step->from == DRACO_STAGE_RUNNING && u->running + u->stopping == s.limits.max_running) {
        x->totals.resumed++; /* the agents that wait for this may be those of another extension */
    }
    add(u, step->from, UINT64_MAX);
    add(u, step->to, 1);
    u->attempts += step->started;
    u->run_ms += step->run_ms;
    u->succeeded += step->end == DRACO_SUCCEEDED || step->end == DRACO_VALIDATION_SUCCEEDED;
    u->failed += step->end == DRACO_FAILED || step->end == DRACO_TIMED_OUT ||
                 step->end == DRACO_VALIDATION_FAILED;
    if (step->created) {
        use(s.limits.quota, &u->quota, x->totals.time_ms);
    }
    if (s.limits.rate.n == 0) {
        u->window.len = 0;
    } else if (x->change->version >= DRACO_VERSION_5) {
        slide(x, &s, scope, step, &window);
    } else if (step->started && use(s.limits.rate, &u->rate, x->totals.time_ms)) {
        replica_change_put(x->change, &draco_times,
                           period_key(&key, u->rate.end_ms, chassis_view(NULL, 0)), &nothing);
    }
    replica_change_put(x->change, &draco_scope_usage, scope, u);
}

static struct chassis_view queued_key(struct replica_key *key, const struct draco_edit *x)
{
    key->len = 0;
    replica_key_append(key, &(uint8_t){DRACO_TIME_QUEUED}, 1);
    replica_key_append(key, x->id.extension.data, x->id.extension.len);
    replica_key_append_be64(key, x->e.queued_ms);
    replica_key_append(key, x->id.key, sizeof x->id.key);
    return replica_key_view(key);
}

static void take(struct draco_edit *x, const struct step *step, uint64_t at_ms)
{
    struct replica_key key;
    if (x->change->version < DRACO_VERSION_4 || (step->from == step->to && step->end == 0)) {
        return;
    }
    if (step->from == DRACO_STAGE_QUEUED) {
        replica_change_del(x->change, &draco_times, queued_key(&key, x));
    }
    x->e.stage = step->to;
    x->e.queued_ms = step->to == DRACO_STAGE_QUEUED ? at_ms : 0;
    if (step->to == DRACO_STAGE_QUEUED) {
        replica_change_put(x->change, &draco_times, queued_key(&key, x), &nothing);
    }
    count(x, DRACO_OF_EXTENSION, x->id.extension, step);
    count(x, DRACO_OF_TENANT, x->id.tenant, step);
}

void draco_usage_save(struct draco_edit *x)
{
    const struct draco_execution *e = &x->e;
    uint32_t before = x->event.before, status = e->now.status;
    const struct step step = {
        .from = e->stage,
        .to = draco_stage_of(e),
        .created = before == 0,
        .started = draco_is_running(status) && !draco_is_running(before),
        .unused = draco_is_running(before) && !draco_is_running(status) &&
                  e->now.reason == DRACO_REASON_NOT_STARTED,
        .end = draco_has_ended(status) && status != before ? status : 0,
        .run_ms = draco_is_running(before) && !draco_is_running(status) ? x->event.before_ms : 0,
    };
    take(x, &step, step.from == DRACO_STAGE_NONE ? e->since_ms : x->totals.time_ms);
}

void draco_usage_remove(struct draco_edit *x)
{
    take(x, &(struct step){.from = x->e.stage, .to = DRACO_STAGE_NONE}, 0);
}

static void count_stopping(struct draco_edit *x, enum draco_scope_kind kind,
                           struct chassis_view name, bool in)
{
    struct draco_scope s = draco_change_scope(x->change, kind, name);
    struct replica_key key;
    s.usage.stopping += in ? 1 : UINT64_MAX;
    replica_change_put(x->change, &draco_scope_usage, draco_scope_key(&key, kind, name), &s.usage);
}

void draco_usage_stopping(struct draco_edit *x, struct chassis_view extension,
                          struct chassis_view tenant, bool in)
{
    count_stopping(x, DRACO_OF_EXTENSION, extension, in);
    count_stopping(x, DRACO_OF_TENANT, tenant, in);
}

void draco_usage_shift(struct draco_edit *x)
{
    struct replica_key key;
    if (x->e.stage == DRACO_STAGE_QUEUED) {
        replica_change_del(x->change, &draco_times, queued_key(&key, x));
        x->e.queued_ms = x->e.since_ms;
        replica_change_put(x->change, &draco_times, queued_key(&key, x), &nothing);
    }
}

void draco_usage_correct(struct draco_edit *x)
{
    uint64_t now_ms = x->totals.time_ms;
    struct replica_key key = {0}, from = {0};
    while (replica_change_seek(x->change, &draco_scope_usage, replica_key_view(&from), &key)) {
        struct draco_usage u;
        replica_change_get(x->change, &draco_scope_usage, replica_key_view(&key), true, &u);
        if (u.quota.end_ms > now_ms + UINT64_C(1000) * u.quota.period_s) {
            u.quota = (struct draco_period){0};
        }
        u.window = draco_window_until(u.window, now_ms + UINT64_C(1000) * u.window_s);
        replica_change_put(x->change, &draco_scope_usage, replica_key_view(&key), &u);
        from = key;
        replica_key_append(&from, "", 1);
    }
}

void draco_usage_tick(struct draco_edit *x)
{
    const struct chassis_view prefix = chassis_view(&(uint8_t){DRACO_TIME_PERIOD}, 1);
    struct replica_key key;
    for (unsigned n = 0; n < DRACO_TICK_ROWS && x->change->version >= DRACO_VERSION_4; n++) {
        if (!replica_change_seek(x->change, &draco_times, prefix, &key) ||
            key.data[0] != DRACO_TIME_PERIOD ||
            chassis_get_be64(key.data + 1) > x->totals.time_ms) {
            break;
        }
        replica_change_del(x->change, &draco_times, replica_key_view(&key));
        x->totals.resumed++;
    }
}
