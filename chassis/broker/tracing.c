#include "broker/tracing.h"

#include <stdio.h>
#include <stdlib.h>

#include <chassis/log.h>

#include "base/assert.h"
#include "base/scope.h"
#include "base/utf8.h"
#include "os/os.h"
#include "rpc/child.h"
#include "rpc/context.h"
#include "rpc/exceptions.h"
#include "rpc/span.h"

enum { TYPE_SIZE = 256 };

/* ---- publishing ---- */

struct publishing {
    struct chassis_span *span;
    chassis_published_cb done;
    void *data;
};

static void on_published(int status, const char *text, void *data)
{
    struct publishing p = *(struct publishing *)data;
    free(data);
    chassis_span_end(p.span, status);
    if (p.done != NULL) {
        p.done(status, text, p.data);
    } else if (status != 0) { /* a broker logs this only where no callback is given */
        chassis_log_warn(chassis_log_module("broker"), "an event was not stored",
                         chassis_f_code(status), chassis_f_str("text", text));
    }
}

/* The trace never makes an event too large: then it goes without. */
static int publish_with(struct chassis_broker *broker, const struct chassis_event *event,
                        const struct chassis_publish_options *options, struct publishing *p,
                        struct chassis_error *err)
{
    char parent[CHASSIS_TRACEPARENT_SIZE];
    struct chassis_buf state = {0}, all = {0};
    chassis_trace_format(&p->span->trace, parent);
    if (chassis_event_attribute(event, "tracestate").len == 0) {
        rpc_span_state(chassis_current(), &state);
    }
    const struct chassis_event_attribute more[] = {
        {chassis_view_str("traceparent"), chassis_view_str(parent)},
        {chassis_view_str("tracestate"), chassis_buf_view(&state)}};
    size_t n_more = state.len != 0 ? 2 : 1;
    chassis_buf_append(&all, event->attributes, event->n_attributes * sizeof *more);
    chassis_buf_append(&all, more, n_more * sizeof *more);
    struct chassis_event traced = *event;
    struct chassis_error why = {0};
    traced.attributes = (const void *)all.data;
    traced.n_attributes += n_more;
    int rc = broker->ops->publish(broker, &traced, options, on_published, p, &why);
    chassis_buf_fini(&all);
    chassis_buf_fini(&state);
    if (rc == CHASSIS_TOO_LARGE) {
        return broker->ops->publish(broker, event, options, on_published, p, err);
    }
    return rc != 0 ? chassis_error_set(err, rc, "%s", chassis_error_text(&why)) : 0;
}

int broker_publish_traced(struct chassis_broker *broker, const struct chassis_event *event,
                          const struct chassis_publish_options *options, chassis_published_cb done,
                          void *data, struct chassis_error *err)
{
    struct chassis_span *parent = rpc_span_parent(chassis_current());
    if (parent == NULL) {
        return broker->ops->publish(broker, event, options, done, data, err);
    }
    char type[TYPE_SIZE];
    snprintf(type, sizeof type, "publish %.*s", CHASSIS_VIEW_ARG(event->type));
    struct publishing *p = chassis_base_alloc(sizeof *p);
    *p = (struct publishing){trace_span_child(parent, TRACE_PRODUCER, "", type), done, data};
    int rc = chassis_event_attribute(event, "traceparent").len != 0
                 ? broker->ops->publish(broker, event, options, on_published, p, err)
                 : publish_with(broker, event, options, p, err);
    if (rc != 0) {
        chassis_span_end(p->span, rc);
        free(p);
    }
    return rc;
}

/* ---- handling ---- */

static _Thread_local struct chassis_error *explanation; /* of the handler that this thread runs */

void broker_explain_failure(const struct chassis_error *why)
{
    if (explanation != NULL) {
        *explanation = *why;
    }
}

struct handler_call {
    chassis_event_fn handler;
    const struct chassis_event *event;
    void *data;
};

static int invoke_handler(void *data, struct chassis_error *err)
{
    const struct handler_call *call = data;
    return call->handler(call->event, call->data);
}

/* A text that the handler has left for another status is about another failure. */
static int run_explained(struct handler_call *call, struct chassis_error *ret_why)
{
    chassis_error_clear(ret_why);
    explanation = ret_why;
    int rc = rpc_heed_readers(rpc_run_catching(invoke_handler, call, NULL), ret_why);
    explanation = NULL;
    if (rc != 0 && (ret_why->code != rc || ret_why->text[0] == '\0')) {
        chassis_error_set(ret_why, rc, "%s", chassis_status_text(rc));
    }
    chassis_utf8_show(ret_why->text, sizeof ret_why->text);
    return rc;
}

int broker_run_handler(const struct chassis_event *event, const char *group,
                       chassis_event_fn handler, void *data, struct handler_stats *stats,
                       struct chassis_error *ret_why)
{
    char type[TYPE_SIZE] = "";
    if (event->type.len != 0) {
        memcpy(type, event->type.data,
               event->type.len < TYPE_SIZE ? event->type.len : TYPE_SIZE - 1);
    }
    struct chassis_call *call = chassis_context_new(&(struct chassis_context_options){
        .kind = "event",
        .name = type,
        .traceparent = chassis_event_attribute(event, "traceparent"),
        .data = data});
    rpc_span_set_state(call, chassis_event_attribute(event, "tracestate"));
    struct chassis_call *before = chassis_current_swap(call);
    struct scope scope;
    scope_begin(&scope, true);
    struct chassis_event given = *event;
    given.group = chassis_view_str(group != NULL ? group : "");
    struct handler_run run;
    handler_stats_begin(stats, &run, chassis_os_monotonic_ns());
    int rc = run_explained(&(struct handler_call){handler, &given, data}, ret_why);
    uint64_t now_ns = chassis_os_monotonic_ns();
    handler_stats_end(stats, &run, now_ns);
    if (rc == 0) {
        handler_stats_succeed(stats);
    } else if (event->attempt ==
               1) { /* the retries of one bad event say little about the handler */
        handler_stats_fail(stats, now_ns, chassis_status_text(rc), chassis_call_trace_id(call),
                           rpc_children_blame(call, rc));
    }
    scope_end(&scope);
    chassis_current_swap(before);
    struct chassis_span *span = rpc_span_if_kept(call, rc);
    if (span != NULL) {
        trace_span_set_view(span, "messaging.message.id", event->id);
        chassis_span_set_number(span, "draft.delivery", event->attempt);
    }
    if (span != NULL && group != NULL) {
        chassis_span_set_text(span, "messaging.consumer.group.name", group);
    }
    chassis_context_end(call, rc);
    return rc;
}
