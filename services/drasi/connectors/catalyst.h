/* What sources and reactions share when they talk to Catalyst. Threads: the connector's. */
#ifndef DRS_CONNECTORS_CATALYST_H
#define DRS_CONNECTORS_CATALYST_H

#include "draft/events/v1/events.chassis.h"
#include "drasi/connectors/connector.h"

#define EVENTS(name)      Draft__Events__V1__##name
#define EVENTS_INIT(name) DRAFT__EVENTS__V1__##name##__INIT
typedef Core__MessageBroker__Actors__V1__CloudEvent drs_cloud_event;

enum { DRS_STREAM_SIZE = 129 };

/* As drs_remote_open, for brokers.catalyst.url. */
int drs_catalyst_open(struct drs_remote *remote, struct drs_connector *c, bool streams,
                      struct chassis_error *err);
/* Describes a stream, without its configuration. With `create`, a missing one is made. */
int drs_catalyst_stream(struct drs_remote *remote, const char *name, bool create,
                        Draft__Events__V1__Stream *ret_stream, struct chassis_error *err);
/* An attribute that is a text; "" if there is none. */
const char *drs_catalyst_attribute(const drs_cloud_event *event, const char *name);
/* The attribute `time` as a datetime, or else `stored_ns`. */
struct drs_value drs_catalyst_time(const drs_cloud_event *event, int64_t stored_ns);
/* The name of the stream behind a reaction of kind Http. */
void drs_webhook_stream(const char *container, const char *reaction, char out[DRS_STREAM_SIZE]);

#endif
