/* Traces through events: the CloudEvents extension "Distributed Tracing".
 *
 * Threads: any.
 */
#ifndef CHASSIS_BROKER_TRACING_H
#define CHASSIS_BROKER_TRACING_H

#include <chassis/plugin/broker.h>

#include "metrics/handlers.h"

/* The broker's `publish`. Within a trace it makes a span, and gives that to the event as its
 * attribute `traceparent`. An event that has this attribute keeps it. */
int broker_publish_traced(struct chassis_broker *broker, const struct chassis_event *event,
                          const struct chassis_publish_options *options, chassis_published_cb done,
                          void *data, struct chassis_error *err);
/* Runs the handler in a context that continues the event's trace. `group` may be NULL. After a failure
 * `ret_why` has its status and a text in UTF-8. */
int broker_run_handler(const struct chassis_event *event, const char *group,
                       chassis_event_fn handler, void *data, struct handler_stats *stats,
                       struct chassis_error *ret_why);
/* Within a handler: gives the text for the status that it is about to return. */
void broker_explain_failure(const struct chassis_error *why);

#endif
