#include "draco/rpc/request.h"

#include "draco/catalog/values.h"
#include "draco/node/node.h"

static bool take_period(struct draco_op *op, const char *field, const char *text, uint32_t *ret_s)
{
    *ret_s = text[0] != '\0' ? draco_period_parse(text) : 0;
    if (text[0] != '\0' && *ret_s == 0) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT,
                      "'%s' must be whole seconds from 1s on, as 90s, 5m, 7d or [d.]hh:mm:ss",
                      field);
        return false;
    }
    return true;
}

bool draco_request_take_policy(struct draco_op *op, const EXT(Request) *m,
                               struct draco_retry_policy *p)
{
    *p = (struct draco_retry_policy){.attempts = m->attempts,
                                     .retry_jitter = m->retry_jitter,
                                     .retry_failures = m->retry_failures};
    if (!draco_backoff_parse(m->retry_backoff, &p->backoff)) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT,
                      "'retry_backoff' must be Exponential, Linear or Fixed");
        return false;
    }
    return draco_op_within(op, "attempts", m->attempts, 100) &&
           draco_op_within(op, "retry_jitter", m->retry_jitter, 100) &&
           take_period(op, "retry_pause", m->retry_pause, &p->pause_s) &&
           take_period(op, "retry_pause_max", m->retry_pause_max, &p->pause_max_s);
}

bool draco_request_take_start(struct draco_op *op, const EXT(Request) *m,
                              struct draco_request *request)
{
    const Google__Protobuf__Timestamp *at = m->start_at;
    if (at == NULL && m->delay[0] == '\0') {
        return true;
    }
    if (!take_period(op, "delay", m->delay, &request->delay_s)) {
        return false;
    }
    int64_t now_s =
        chassis_consensus_time_ns(op->draco->replica.consensus) / (int64_t)CHASSIS_NS_PER_S;
    const char *mistake =
        at != NULL && request->delay_s != 0                ? "give 'delay' or 'start_at', not both"
        : at != NULL && (at->seconds < 0 || at->nanos < 0) ? "'start_at' must not be before 1970"
        : request->delay_s > DRACO_DELAY_MAX_S ||
                (at != NULL && at->seconds > now_s + DRACO_DELAY_MAX_S)
            ? "an execution can be delayed by at most 366 days"
            : NULL;
    if (mistake != NULL) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT, "%s", mistake);
    } else if (at != NULL) {
        request->start_ms = (uint64_t)at->seconds * 1000 + (uint64_t)at->nanos / CHASSIS_NS_PER_MS;
    }
    return mistake == NULL;
}

void draco_request_show_policy(struct chassis_arena *arena, const struct draco_retry_policy *p,
                               EXT(Request) *m)
{
    m->attempts = p->attempts;
    m->retry_pause = p->pause_s != 0 ? draco_period_text(arena, p->pause_s) : "";
    m->retry_backoff = chassis_arena_strdup(arena, draco_backoff_name(p->backoff));
    m->retry_pause_max = p->pause_max_s != 0 ? draco_period_text(arena, p->pause_max_s) : "";
    m->retry_jitter = p->retry_jitter;
    m->retry_failures = p->retry_failures;
}
