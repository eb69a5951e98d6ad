#include "draco/executions/limits.h"

#include "draco/executions/edit.h"
#include "draco/executions/window.h"

#define SCOPE_FORMAT "%s '%.*s'"
#define SCOPE_ARG(s)                                                                               \
    (s)->kind == DRACO_OF_TENANT ? "tenant" : "extension", CHASSIS_VIEW_ARG((s)->name)

struct chassis_view draco_scope_key(struct replica_key *key, enum draco_scope_kind kind,
                                    struct chassis_view name)
{
    key->len = 0;
    replica_key_append(key, &(uint8_t){(uint8_t)kind}, 1);
    replica_key_append(key, name.data, name.len);
    return replica_key_view(key);
}

bool draco_any_limits(struct chassis_txn *txn)
{
    return chassis_txn_count(txn, draco_scope_limits.number) != 0;
}

/* A row that does not exist leaves the record as it is. */
static int read_row(struct chassis_txn *txn, const struct replica_table *table,
                    enum draco_scope_kind kind, struct chassis_view name, void *record,
                    struct chassis_error *err)
{
    struct replica_key key;
    struct chassis_view value;
    int r = chassis_txn_get(txn, table->number, draco_scope_key(&key, kind, name), &value);
    if (r == 0) {
        return replica_store_decode(table, replica_key_view(&key), value, NULL, record, err);
    }
    return r == CHASSIS_NOT_FOUND ? 0 : chassis_error_code(err, r, "read table '%s'", table->name);
}

static void inherit(struct draco_limits *own, const struct draco_limits *each)
{
    own->paused = own->paused || each->paused;
    own->max_running = own->max_running != 0 ? own->max_running : each->max_running;
    own->max_waiting = own->max_waiting != 0 ? own->max_waiting : each->max_waiting;
    own->rate = own->rate.n != 0 ? own->rate : each->rate;
    own->quota = own->quota.n != 0 ? own->quota : each->quota;
}

int draco_read_scope(struct chassis_txn *txn, enum draco_scope_kind kind, struct chassis_view name,
                     struct draco_scope *ret_scope, struct chassis_error *err)
{
    struct draco_limits each = {0};
    *ret_scope = (struct draco_scope){.kind = kind, .name = name};
    int r = read_row(txn, &draco_scope_usage, kind, name, &ret_scope->usage, err);
    if (r != 0 || !draco_any_limits(txn)) {
        return r;
    }
    r = read_row(txn, &draco_scope_limits, kind, name, &ret_scope->limits, err);
    if (r == 0 && kind == DRACO_OF_TENANT) {
        r = read_row(txn, &draco_scope_limits, kind, chassis_view_str(DRACO_EACH_TENANT), &each,
                     err);
        inherit(&ret_scope->limits, &each);
    }
    return r;
}

struct draco_scope draco_change_scope(struct replica_change *change, enum draco_scope_kind kind,
                                      struct chassis_view name)
{
    struct chassis_error err;
    struct draco_scope scope;
    if (draco_read_scope(change->txn, kind, name, &scope, &err) != 0) {
        replica_change_damaged("%s", err.text);
    }
    return scope;
}

int draco_read_oldest_ms(struct chassis_txn *txn, struct chassis_view extension, uint64_t now_ms,
                         uint64_t *ret_ms, struct chassis_error *err)
{
    struct replica_key prefix = {{DRACO_TIME_QUEUED}, 1};
    uint64_t since_ms = 0;
    replica_key_append(&prefix, extension.data, extension.len);
    int r = draco_read_first_time(txn, replica_key_view(&prefix), &since_ms, err);
    *ret_ms = since_ms != 0 && since_ms < now_ms ? now_ms - since_ms : 0;
    return r;
}

/* --- the rules --- */

uint32_t draco_allowance_used(struct draco_allowance allowance, struct draco_period period,
                              uint64_t now_ms)
{
    return period.period_s == allowance.period_s && now_ms < period.end_ms ? period.n : 0;
}

struct chassis_view draco_scope_window(const struct draco_scope *s)
{
    return s->usage.window_s == s->limits.rate.period_s ? s->usage.window : chassis_view(NULL, 0);
}

/* The starts before an upgrade count until their period ends. */
uint32_t draco_scope_rate_used(const struct draco_scope *s, uint64_t now_ms)
{
    return draco_allowance_used(s->limits.rate, s->usage.rate, now_ms) +
           draco_window_count(draco_scope_window(s), now_ms);
}

bool draco_limits_starts(const struct draco_limits *limits)
{
    return limits->paused || limits->max_running != 0 || limits->rate.n != 0;
}

int draco_scope_may_start(const struct draco_scope *s, uint64_t now_ms, struct chassis_error *err)
{
    const struct draco_limits *l = &s->limits;
    if (l->paused) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, SCOPE_FORMAT " is paused",
                                 SCOPE_ARG(s));
    }
    if (l->max_running != 0 && s->usage.running + s->usage.stopping >= l->max_running) {
        return chassis_error_set(
            err, CHASSIS_RESOURCE_EXHAUSTED,
            SCOPE_FORMAT " has reached its limit of %u running attempts%s", SCOPE_ARG(s),
            l->max_running, s->usage.stopping != 0 ? ", with those that are being stopped" : "");
    }
    if (l->rate.n != 0 && draco_scope_rate_used(s, now_ms) >= l->rate.n) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 SCOPE_FORMAT " has reached its rate of %u attempts in %u s",
                                 SCOPE_ARG(s), l->rate.n, l->rate.period_s);
    }
    return 0;
}

int draco_scope_may_wait(const struct draco_scope *s, struct chassis_error *err)
{
    uint32_t max = s->limits.max_waiting;
    if (max == 0 || s->usage.pending + s->usage.delayed + s->usage.queued < max) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                             SCOPE_FORMAT
                             " has reached its limit of %u waiting executions: try again later",
                             SCOPE_ARG(s), max);
}

int draco_scope_may_create(const struct draco_scope *s, uint64_t now_ms, struct chassis_error *err)
{
    struct draco_allowance quota = s->limits.quota;
    if (quota.n == 0 || draco_allowance_used(quota, s->usage.quota, now_ms) < quota.n) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                             SCOPE_FORMAT " has used its quota of %u executions: try again in %u s",
                             SCOPE_ARG(s), s->limits.quota.n,
                             (unsigned)((s->usage.quota.end_ms - now_ms + 999) / 1000));
}

/* --- the command --- */

static struct draco_limits changed(struct draco_limits l, const struct draco_set_limits *c)
{
    l.paused = (c->which & DRACO_SET_PAUSED) != 0 ? c->limits.paused : l.paused;
    l.max_running = (c->which & DRACO_SET_MAX_RUNNING) != 0 ? c->limits.max_running : l.max_running;
    l.max_waiting = (c->which & DRACO_SET_MAX_WAITING) != 0 ? c->limits.max_waiting : l.max_waiting;
    l.rate = (c->which & DRACO_SET_RATE) != 0 ? c->limits.rate : l.rate;
    l.quota = (c->which & DRACO_SET_QUOTA) != 0 ? c->limits.quota : l.quota;
    return l;
}

static bool is_whole(struct draco_allowance allowance)
{
    return (allowance.n == 0) == (allowance.period_s == 0);
}

static int apply_set(struct replica_change *change, const void *command)
{
    const struct draco_set_limits *c = command;
    struct draco_limits old = {0};
    struct draco_usage usage = {0};
    struct replica_key room;
    struct draco_edit x;
    if ((c->kind != DRACO_OF_EXTENSION && c->kind != DRACO_OF_TENANT) ||
        !is_whole(c->limits.rate) || !is_whole(c->limits.quota)) {
        return replica_change_refuse(change, CHASSIS_INVALID_ARGUMENT, "the limits are malformed");
    }
    struct chassis_view key = draco_scope_key(&room, c->kind, c->name);
    bool had = replica_change_get(change, &draco_scope_limits, key, false, &old);
    struct draco_limits limits = changed(old, c);
    bool has = draco_limits_starts(&limits) || limits.max_waiting != 0 || limits.quota.n != 0;
    if (has && !had &&
        chassis_txn_count(change->txn, draco_scope_limits.number) >= DRACO_LIMITS_MAX) {
        return replica_change_refuse(
            change, CHASSIS_FAILED_PRECONDITION,
            "%d extensions and tenants have limits, which is the most: remove some",
            DRACO_LIMITS_MAX);
    }
    if (!has && !had) {
        return 0;
    }
    draco_edit_begin(&x, change);
    if (has) {
        replica_change_put(change, &draco_scope_limits, key, &limits);
    } else {
        replica_change_del(change, &draco_scope_limits, key);
    }
    replica_change_get(change, &draco_scope_usage, key, false, &usage);
    if (draco_limits_starts(&old) && !draco_limits_starts(&limits)) {
        usage.freed_ms = x.totals.time_ms;
    }
    replica_change_put(change, &draco_scope_usage, key, &usage);
    x.totals.resumed++;
    draco_edit_end(&x);
    return 0;
}

/* In a full store the queue has to be resumed, or nothing would end. */
static enum chassis_frees later(const void *command)
{
    return CHASSIS_FREES_LATER;
}

const struct replica_command draco_limit_commands[] = {
    {&draco_set_limits_layout, apply_set, .frees = later},
    {0},
};
