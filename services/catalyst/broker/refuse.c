/* Events that are not stored, and why. Their publishes go on with the others. */
#include <stdio.h>

#include "catalyst/broker/internal.h"

enum { TEXT_MAX = 256 };

void cat_refuse_event(struct cat_broker *b, struct item item, int status, const char *text)
{
    struct cat_publish *p = item.publish;
    struct cat_publish_event *e = &p->events[item.event];
    e->status = status;
    if (p->stop_at_refusal) {
        p->order->stopped = true;
    }
    chassis_counter_add(b->refused, 1);
    if (p->refused != NULL) {
        p->refused(p, item.event, text);
    }
    if (p->err.code == 0) {
        chassis_error_set(&p->err, status, "event %u, id '%.*s': %s", item.event,
                          (int)(e->event.id.len < 64 ? e->event.id.len : 64),
                          (const char *)e->event.id.data, text);
    }
}

bool cat_stream_is_blocked(const struct cat_publish *p, const struct stream *s)
{
    for (unsigned i = 0; p->round != 0 && i < p->order->n_blocked; i++) {
        if (i == CAT_UNAVAILABLE_MAX || p->order->blocked[i] == s->number) {
            return true;
        }
    }
    return false;
}

/* Whether the client sends an event with this refusal again in its next round. */
static bool is_resent(const struct cat_publish *p, int status)
{
    return p->round != 0 && (status == CHASSIS_UNAVAILABLE || status == CHASSIS_DEADLINE_EXCEEDED);
}

bool cat_block_stream(struct cat_publish *p, const struct stream *s, int status)
{
    if (!is_resent(p, status)) {
        return false;
    }
    if (!cat_stream_is_blocked(p, s) && p->order->n_blocked++ < CAT_UNAVAILABLE_MAX) {
        p->order->blocked[p->order->n_blocked - 1] = s->number;
    }
    return true;
}

void cat_refuse_unavailable(struct stream *s, struct item item, int status, const char *text)
{
    struct cat_publish *p = item.publish;
    int earlier = p->events[item.event].status;
    if (cat_block_stream(p, s, status)) {
        if (earlier != 0 && !is_resent(p, earlier)) {
            return; /* another stream's refusal stays, or the resent event would count as stored */
        }
        if (p->unavailable != NULL) {
            p->unavailable(p, item.event, stream_name(s));
        }
    }
    cat_refuse_event(s->broker, item, status, text);
}

void cat_fail_event(struct stream *s, struct item item, int status, const struct chassis_error *err)
{
    struct cat_publish *p = item.publish;
    /* A busy publish is tried again. A client would take BUSY for a refusal for good. */
    if (p->status == 0 || (status == CHASSIS_BUSY && is_resent(p, p->status))) {
        p->status = status;
        p->err = *err;
    }
    cat_refuse_unavailable(s, item, status, chassis_error_text(err));
}

void cat_refuse_whole(struct cat_publish *p, int status)
{
    p->status = status;
    if (p->stop_at_refusal && status != CHASSIS_BUSY) { /* BUSY is retried, in order */
        p->order->stopped = true;
    }
    for (uint32_t i = 0; i < p->n_events; i++) {
        p->events[i].status = status;
    }
}

void cat_refuse_away(struct stream *s, struct item item)
{
    char text[TEXT_MAX];
    snprintf(text, sizeof text, "stream '%.*s' is away: its backend '%.*s' %s",
             CHASSIS_VIEW_ARG(stream_name(s)), CHASSIS_VIEW_ARG(s->config->is.backend),
             s->log->gone ? "no longer has it" : "does not answer");
    cat_refuse_unavailable(s, item, CHASSIS_UNAVAILABLE, text);
}

void cat_refuse_too_large(struct stream *s, struct item item)
{
    char text[TEXT_MAX];
    snprintf(text, sizeof text, "event_bytes_max: %zu bytes, stream '%.*s' takes at most %u",
             item.publish->events[item.event].event.bytes.len, CHASSIS_VIEW_ARG(stream_name(s)),
             s->config->is.event_bytes_max);
    cat_refuse_event(s->broker, item, CHASSIS_TOO_LARGE, text);
}

void cat_refuse_full(struct stream *s, struct item item, const char *limit)
{
    char text[TEXT_MAX];
    snprintf(text, sizeof text, "%s: stream '%.*s' is full and refuses new events", limit,
             CHASSIS_VIEW_ARG(stream_name(s)));
    cat_refuse_event(s->broker, item, CHASSIS_RESOURCE_EXHAUSTED, text);
}
