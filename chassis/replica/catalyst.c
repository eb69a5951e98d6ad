#include "replica/catalyst.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "broker/broker.h"
#include "draft/events/v1/events.chassis.h"

typedef Draft__Events__V1__Filter filter;
typedef Draft__Events__V1__Filter__Attributes filter_attributes;
typedef Draft__Events__V1__Filter__Attributes__ValuesEntry filter_value;

enum { CHUNK_MIN = 64, CHUNK_MAX = 65536, READ_MAX = 1000, CALL_MS = 10000 };
/* Long enough to drop the duplicates that a long-stalled leader still had in flight. */
#define DEDUPE_MS (3600ULL * 1000)
/* Of a new stream. Without them one record that is rewritten would fill the disk. */
#define AGE_MAX_MS (7 * 24 * 3600ULL * 1000)
#define BYTES_MAX  (1ULL << 30)

enum {
    TAG_STREAM = 0x0a,
    TAG_BATCH = 0x12,
    TAG_REQUEST = 0x18,
    TAG_STOP_AT_REFUSAL = 0x20,
    TAG_EVENT = 0x0a
};

static const struct chassis_call_options call_options = {.timeout_ms = CALL_MS, .idempotent = true};

static struct replica_catalyst *catalyst_of(struct replica_sink *sink)
{
    return chassis_container_of(sink, struct replica_catalyst, sink);
}

static void found(struct replica_catalyst *c)
{
    c->sink.handlers.found(c->sink.data, c->last_id);
}

/* --- finding the newest event of the source, from the stream's end backwards --- */

static void read_chunk(struct replica_catalyst *c, uint64_t from);

static void on_read(const struct chassis_reply *reply, void *data)
{
    struct replica_catalyst *c = data;
    if (reply->code != 0) {
        session_fail(&c->session, reply->code, reply->text);
        return;
    }
    const Draft__Events__V1__ReadResponse *res = reply->message;
    if (res->n_deliveries != 0 && res->deliveries[res->n_deliveries - 1]->event != NULL) {
        snprintf(c->last_id, sizeof c->last_id, "%s",
                 res->deliveries[res->n_deliveries - 1]->event->id);
    }
    if (res->next_sequence <= c->high && res->next_sequence > c->low) {
        c->low = res->next_sequence; /* the answer hit its limit: read on */
        read_chunk(c, c->low);
        return;
    }
    uint64_t begin = c->high + 1 > c->chunk ? c->high + 1 - c->chunk : 0;
    if (c->last_id[0] != '\0' || begin <= c->first) {
        found(c);
        return;
    }
    c->high = begin - 1;
    c->chunk = c->chunk * 4 < CHUNK_MAX ? c->chunk * 4 : CHUNK_MAX;
    begin = c->high + 1 > c->chunk ? c->high + 1 - c->chunk : 0;
    c->low = begin > c->first ? begin : c->first;
    read_chunk(c, c->low);
}

static void read_chunk(struct replica_catalyst *c, uint64_t from)
{
    Draft__Events__V1__ReadRequest req = DRAFT__EVENTS__V1__READ_REQUEST__INIT;
    Draft__Events__V1__Start start = DRAFT__EVENTS__V1__START__INIT;
    filter f = DRAFT__EVENTS__V1__FILTER__INIT, *filters[] = {&f};
    filter_attributes exact = DRAFT__EVENTS__V1__FILTER__ATTRIBUTES__INIT;
    filter_value value = DRAFT__EVENTS__V1__FILTER__ATTRIBUTES__VALUES_ENTRY__INIT,
                 *values[] = {&value};
    value.key = (char *)(uintptr_t) "source";
    value.value = (char *)(uintptr_t)c->source;
    exact.values = values;
    exact.n_values = 1;
    f.dialect_case = DRAFT__EVENTS__V1__FILTER__DIALECT_EXACT;
    f.exact = &exact;
    start.at_case = DRAFT__EVENTS__V1__START__AT_SEQUENCE;
    start.sequence = from;
    req.stream = c->stream;
    req.start = &start;
    req.filters = filters;
    req.n_filters = 1;
    req.limit = READ_MAX;
    session_call(&c->session, &events_event_service_read_method, &req, &call_options, on_read);
}

static void on_created(const struct chassis_reply *reply, void *data)
{
    struct replica_catalyst *c = data;
    if (reply->code != 0) {
        char text[400];
        snprintf(text, sizeof text, "make stream '%s': %s", c->stream, reply->text);
        session_fail(&c->session, reply->code, text);
        return;
    }
    found(c);
}

static void create_stream(struct replica_catalyst *c)
{
    Draft__Events__V1__CreateStreamRequest req = DRAFT__EVENTS__V1__CREATE_STREAM_REQUEST__INIT;
    Draft__Events__V1__StreamConfig config = DRAFT__EVENTS__V1__STREAM_CONFIG__INIT;
    config.name = c->stream;
    config.description = (char *)(uintptr_t)c->description;
    config._dedupe_ms_case = DRAFT__EVENTS__V1__STREAM_CONFIG___DEDUPE_MS_DEDUPE_MS;
    config.dedupe_ms = DEDUPE_MS;
    config.age_max_ms = AGE_MAX_MS;
    config.bytes_max = BYTES_MAX;
    req.config = &config;
    session_call(&c->session, &events_stream_service_create_method, &req, &call_options,
                 on_created);
}

static void on_stream(const struct chassis_reply *reply, void *data)
{
    struct replica_catalyst *c = data;
    if (reply->code == CHASSIS_NOT_FOUND) {
        create_stream(c);
        return;
    }
    if (reply->code != 0) {
        session_fail(&c->session, reply->code, reply->text);
        return;
    }
    const Draft__Events__V1__GetStreamResponse *res = reply->message;
    if (res->stream == NULL || res->stream->first_sequence > res->stream->last_sequence ||
        res->stream->last_sequence == 0) {
        found(c);
        return;
    }
    c->first = res->stream->first_sequence;
    c->high = res->stream->last_sequence;
    c->chunk = CHUNK_MIN;
    uint64_t begin = c->high + 1 > c->chunk ? c->high + 1 - c->chunk : 0;
    c->low = begin > c->first ? begin : c->first;
    read_chunk(c, c->low);
}

static void find(void *data)
{
    struct replica_catalyst *c = data;
    Draft__Events__V1__GetStreamRequest req = DRAFT__EVENTS__V1__GET_STREAM_REQUEST__INIT;
    c->request = c->answered = 0;
    c->last_id[0] = '\0';
    req.name = c->stream;
    session_call(&c->session, &events_stream_service_get_method, &req, &call_options, on_stream);
}

/* --- publishing --- */

/* Only an invalid event is a permanent failure. Any other failure (a full disk, a deleted stream)
 * ends the connection, and the event is resent in order. */
static bool is_final(uint32_t grpc_code)
{
    return (int)grpc_code == chassis_status_to_grpc(CHASSIS_INVALID_ARGUMENT);
}

static void on_response(void *data, const void *message)
{
    struct replica_catalyst *c = data;
    const Draft__Events__V1__PublishResponse *res = message;
    if (res->request != c->answered + 1) {
        session_fail(&c->session, CHASSIS_INTERNAL, "an answer to nothing that was asked");
        return;
    }
    for (size_t i = 0; i < res->n_refusals; i++) {
        if (!is_final(res->refusals[i]->code)) {
            session_fail(&c->session, chassis_status_from_grpc((int)res->refusals[i]->code),
                         res->refusals[i]->text);
            return;
        }
        chassis_log_error(c->sink.log, "a change cannot be published",
                          chassis_f_str("id", res->refusals[i]->id),
                          chassis_f_str("text", res->refusals[i]->text));
    }
    c->answered++;
    session_succeeded(&c->session);
    c->sink.handlers.stored(c->sink.data, (unsigned)res->n_refusals);
}

static void on_writable(void *data)
{
    struct replica_catalyst *c = data;
    c->sink.handlers.writable(c->sink.data);
}

static void on_lost(void *data, int code, const char *text)
{
    struct replica_catalyst *c = data;
    chassis_buf_fini(&c->batch);
    c->sink.handlers.lost(c->sink.data, code, text);
}

static size_t add(struct replica_sink *sink, const struct chassis_event *event)
{
    struct replica_catalyst *c = catalyst_of(sink);
    struct chassis_buf encoded = {0};
    struct chassis_error err = {0};
    if (broker_encode(event, c->source, &encoded, &err) != 0) {
        /* It would fail again each time, and hold up all later changes. */
        struct chassis_event bare = {.id = event->id, .type = event->type};
        chassis_log_error(sink->log, "a change is published with its id and type only",
                          chassis_f_view("id", event->id), chassis_f_err(&err));
        CHASSIS_ASSERT(broker_encode(&bare, c->source, &encoded, NULL) == 0);
    }
    chassis_buf_append_byte(&c->batch, TAG_EVENT);
    chassis_buf_append_block(&c->batch, chassis_buf_view(&encoded));
    chassis_buf_fini(&encoded);
    return c->batch.len;
}

static int send_batch(struct replica_sink *sink)
{
    struct replica_catalyst *c = catalyst_of(sink);
    struct chassis_buf req = {0}; /* a PublishRequest */
    if (c->session.stream == NULL &&
        !session_open(&c->session, &events_event_service_publish_stream_method, NULL)) {
        return CHASSIS_CANCELLED;
    }
    chassis_buf_append_byte(&req, TAG_REQUEST);
    chassis_buf_append_varint(&req, c->request + 1);
    chassis_buf_append(&req, (uint8_t[]){TAG_STOP_AT_REFUSAL, 1}, 2);
    chassis_buf_append_byte(&req, TAG_STREAM);
    chassis_buf_append_block(&req, chassis_view_str(c->stream));
    chassis_buf_append_byte(&req, TAG_BATCH);
    chassis_buf_append_block(&req, chassis_buf_view(&c->batch));
    int rc = chassis_stream_send_bytes(c->session.stream, chassis_buf_view(&req));
    c->request += rc == 0;
    chassis_buf_fini(&req);
    chassis_buf_fini(&c->batch);
    return rc;
}

static void start(struct replica_sink *sink, const char *source)
{
    struct replica_catalyst *c = catalyst_of(sink);
    c->source = source;
    c->session.log = sink->log;
    session_start(&c->session);
}

static void fail(struct replica_sink *sink, const struct chassis_error *err)
{
    session_fail(&catalyst_of(sink)->session, err->code, chassis_error_text(err));
}

static void stop(struct replica_sink *sink)
{
    session_stop(&catalyst_of(sink)->session);
}

void replica_catalyst_init(struct replica_catalyst *c, struct chassis_client *client,
                           struct chassis_executor *loop, const char *stream,
                           const char *description)
{
    static const struct replica_sink_ops ops = {start, add, send_batch, fail, stop};
    static const struct session_ops session_ops = {find, on_response, on_writable, on_lost};
    *c = (struct replica_catalyst){.sink.ops = &ops, .description = description};
    c->session = (struct session){
        .client = client,
        .executor = loop,
        .ops = &session_ops,
        .data = c,
        .backoff = {.min_ms = 100, .max_ms = 5000},
        .level = CHASSIS_LOG_WARN,
        .what = "publishing changes",
    };
    snprintf(c->stream, sizeof c->stream, "%s", stream);
}
