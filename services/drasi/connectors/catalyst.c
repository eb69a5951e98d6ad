#include "drasi/connectors/catalyst.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/hash.h"
#include "broker/broker.h"
#include "runtime/runtime.h"

enum {
    DEDUPE_MS = 3600 * 1000, /* covers what a former leader still has under way */
    AGE_MAX_MS = 7 * 24 * 3600 * 1000,
};

int drs_catalyst_open(struct drs_remote *remote, struct drs_connector *c, bool streams,
                      struct chassis_error *err)
{
    char target[1024];
    const char *url = chassis_runtime_broker_url(c->options->chassis, "catalyst");
    if (url == NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "Catalyst is not known: set brokers.catalyst.url");
    }
    int rc = chassis_broker_target(url, target, sizeof target, err);
    rc = rc == 0 ? drs_remote_open(remote, c, target, streams, err) : rc;
    if (rc == 0) {
        chassis_broker_watch_cluster(remote->client);
    }
    return rc;
}

static int create_stream(struct drs_remote *remote, const char *name, struct chassis_error *err)
{
    EVENTS(CreateStreamRequest) request = EVENTS_INIT(CREATE_STREAM_REQUEST);
    EVENTS(StreamConfig) config = EVENTS_INIT(STREAM_CONFIG);
    request.config = &config;
    config.name = drs_unconst(name);
    config.description = drs_unconst("Made by Drasi.");
    config.age_max_ms = AGE_MAX_MS;
    config.dedupe_ms = DEDUPE_MS;
    config._dedupe_ms_case = DRAFT__EVENTS__V1__STREAM_CONFIG___DEDUPE_MS_DEDUPE_MS;
    int rc = drs_remote_call(remote, &events_stream_service_create_method, &request, NULL, err);
    if (rc == CHASSIS_PERMISSION_DENIED || rc == CHASSIS_UNAUTHENTICATED) {
        chassis_error_set(err, rc, "an operator has to run: dctl streams create %s", name);
    }
    return rc;
}

int drs_catalyst_stream(struct drs_remote *remote, const char *name, bool create,
                        Draft__Events__V1__Stream *ret_stream, struct chassis_error *err)
{
    EVENTS(GetStreamRequest) request = EVENTS_INIT(GET_STREAM_REQUEST);
    void *message;
    request.name = drs_unconst(name);
    request.availability = true;
    int rc = drs_remote_call(remote, &events_stream_service_get_method, &request, &message, err);
    if (rc == CHASSIS_NOT_FOUND && create) {
        rc = create_stream(remote, name, err);
        return rc == 0 ? drs_catalyst_stream(remote, name, false, ret_stream, err) : rc;
    }
    if (rc != 0) {
        return chassis_error_wrap(err, "ask Catalyst for stream '%s'", name);
    }
    const EVENTS(GetStreamResponse) *response = message;
    if (response->stream == NULL) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "Catalyst's answer has no stream");
    }
    *ret_stream = *response->stream;
    ret_stream->config = NULL;
    return 0;
}

const char *drs_catalyst_attribute(const drs_cloud_event *event, const char *name)
{
    for (size_t i = 0; i < event->n_attributes; i++) {
        if (strcmp(event->attributes[i]->key, name) == 0 && event->attributes[i]->value != NULL &&
            event->attributes[i]->value->attr_case ==
                CORE__MESSAGE_BROKER__ACTORS__V1__CLOUD_EVENT__CLOUD_EVENT_ATTRIBUTE_VALUE__ATTR_CE_STRING) {
            return event->attributes[i]->value->ce_string;
        }
    }
    return "";
}

struct drs_value drs_catalyst_time(const drs_cloud_event *event, int64_t stored_ns)
{
    for (size_t i = 0; i < event->n_attributes; i++) {
        if (strcmp(event->attributes[i]->key, "time") == 0 && event->attributes[i]->value != NULL &&
            event->attributes[i]->value->attr_case ==
                CORE__MESSAGE_BROKER__ACTORS__V1__CLOUD_EVENT__CLOUD_EVENT_ATTRIBUTE_VALUE__ATTR_CE_TIMESTAMP) {
            const Google__Protobuf__Timestamp *time = event->attributes[i]->value->ce_timestamp;
            bool fits = time->seconds > INT64_MIN / 2000 && time->seconds < INT64_MAX / 2000;
            return fits ? drs_datetime(time->seconds * 1000 + time->nanos / 1000000) : drs_null();
        }
    }
    return drs_datetime(stored_ns / 1000000);
}

void drs_webhook_stream(const char *container, const char *reaction, char out[DRS_STREAM_SIZE])
{
    enum { KEPT = 100 }; /* leaves room for the name of its dead letters */
    char whole[2 * DRS_RESOURCE_NAME_MAX + 8];
    snprintf(whole, sizeof whole, "drasi.%s.%s", container, reaction);
    snprintf(out, DRS_STREAM_SIZE, "%.*s", KEPT, whole);
    if (strlen(whole) > KEPT) {
        snprintf(out + KEPT, DRS_STREAM_SIZE - KEPT, "-%08" PRIx32,
                 chassis_crc32c(0, whole, strlen(whole)));
    }
}
