/* Streams in Kafka, by librdkafka: one topic each, "draft-<name>", of one partition. An event is one
 * message, its sequence the offset + 1. The producer is idempotent and waits for all replicas in sync.
 */
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "catalyst/engines/kafka_claims.h"
#include "catalyst/engines/kafka_topic.h"

enum { CLOSE_MS = 5000 };
enum { PEEK_MS = 2000 }; /* short timeout: an offset may have no message */
/* The library fetches ahead for a reader until it has this many KiB or messages. */
#define AHEAD_KIB      "2048"
#define AHEAD_MESSAGES "8192"
enum { AHEAD_WEIGHT = 1 << 20, MESSAGE_WEIGHT = 256, DRY_MS = 20 }; /* see next_message */

/* Kafka does not tell clients the size of a topic. So each message has a header with the bytes of
 * all events before it. */
#define POSITION_HEADER "draft-position"

struct cat_backend {
    const struct cat_engine_plugin_options *options;
    struct kafka_certificate certificate;
    struct kafka_connection *reading, *writing;
    struct cat_kafka_claims *claims;
    rd_kafka_t *consumer; /* of `reading`: the manager's and the checker's */
    rd_kafka_t *producer; /* of `writing`: the storer's; NULL = to be made */
    pthread_t answers;    /* takes the producer's delivery reports */
    atomic_bool stopping;
    int64_t false_offset; /* see on_delivery */
};

struct cat_backend_stream {
    struct cat_backend *backend;
    rd_kafka_topic_t *reading;
    char name[CAT_REMOTE_NAME_MAX];
    uint64_t next;     /* position of `reading`; 0 = not started */
    uint64_t weight;   /* of what was read since it was started */
    uint64_t position; /* the storer's: for POSITION_HEADER */
};

static int failed(struct cat_backend_stream *stream, rd_kafka_resp_err_t error,
                  struct chassis_error *err, const char *what)
{
    return cat_kafka_failed(stream->backend->reading, error, err, what, stream->name);
}

/* ---- connection ---- */

/* A duplicate and an implicit acknowledgement have no offset. The library numbers the messages of
 * such a batch from a negative number on, so its later ones look as if they had offsets. */
static void on_delivery(rd_kafka_t *rk, const rd_kafka_message_t *message, void *opaque)
{
    struct cat_backend *backend = kafka_connection_get_owner(opaque);
    if (message->err != 0) {
        cat_remote_failed(message->_private, cat_kafka_status(message->err),
                          rd_kafka_err2str(message->err));
        return;
    }
    bool unknown = message->offset < 0 || message->offset == backend->false_offset;
    backend->false_offset = unknown ? message->offset + 1 : -1;
    cat_remote_stored(message->_private, unknown ? 0 : (uint64_t)message->offset + 1, false);
}

static void *take_answers(void *data)
{
    struct cat_backend *backend = data;
    while (!atomic_load(&backend->stopping)) {
        rd_kafka_poll(backend->producer, 100);
        kafka_connection_tend(backend->writing);
    }
    return NULL;
}

static void close_connection(struct cat_backend *backend, struct kafka_connection *connection)
{
    if (!kafka_connection_close(connection, CLOSE_MS)) {
        chassis_log_warn(backend->options->log,
                         "the client of Kafka does not end, and is left behind");
    }
}

static int producer_start(struct cat_backend *backend, struct chassis_error *err)
{
    /* clang-format off */
    static const char *const properties[] = {
        "enable.idempotence", "true",
        "linger.ms", "0",
        "delivery.timeout.ms", "10000",
        "message.max.bytes", KAFKA_MESSAGE_BYTES_MAX,
        NULL};
    /* clang-format on */
    struct kafka_connection_options options = {.type = RD_KAFKA_PRODUCER,
                                               .conf = rd_kafka_conf_new(),
                                               .properties = properties,
                                               .owner = backend};
    rd_kafka_conf_set_dr_msg_cb(options.conf, on_delivery);
    CHASSIS_TRY(
        cat_kafka_connect(backend->options, backend->certificate, options, &backend->writing, err));
    backend->producer = kafka_connection_get_client(backend->writing);
    backend->false_offset = -1;
    atomic_store(&backend->stopping, false);
    if (pthread_create(&backend->answers, NULL, take_answers, backend) != 0) {
        close_connection(backend, backend->writing);
        backend->producer = NULL;
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "no thread for the answers of Kafka");
    }
    return 0;
}

/* Every pending message gets its delivery report first. */
static void producer_stop(struct cat_backend *backend)
{
    if (backend->producer == NULL) {
        return;
    }
    atomic_store(&backend->stopping, true);
    pthread_join(backend->answers, NULL);
    do {
        rd_kafka_purge(backend->producer, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
    } while (rd_kafka_flush(backend->producer, PEEK_MS) != 0);
    close_connection(backend, backend->writing);
    backend->producer = NULL;
}

static void backend_disconnect(struct cat_backend *backend)
{
    producer_stop(backend);
    if (backend->claims != NULL) {
        cat_kafka_claims_close(backend->claims);
    }
    if (backend->reading != NULL) {
        close_connection(backend, backend->reading);
    }
    kafka_certificate_close(&backend->certificate);
    free(backend);
}

static int backend_connect(const struct cat_engine_plugin_options *options,
                           struct cat_backend **ret_backend, struct chassis_error *err)
{
    /* clang-format off */
    static const char *const properties[] = {
        "enable.auto.commit", "false",
        "auto.offset.reset", "error",
        "fetch.wait.max.ms", "20",
        "queued.max.messages.kbytes", AHEAD_KIB,
        "queued.min.messages", AHEAD_MESSAGES,
        NULL};
    /* clang-format on */
    struct kafka_connection_options consumer = {.type = RD_KAFKA_CONSUMER,
                                                .properties = properties};
    struct cat_backend *backend = chassis_base_zalloc(sizeof *backend);
    backend->options = options;
    backend->certificate =
        kafka_certificate_open(options->login.certificate, options->login.key, options->log);
    int rc = cat_kafka_connect(options, backend->certificate, consumer, &backend->reading, err);
    if (rc == 0) {
        backend->consumer = kafka_connection_get_client(backend->reading);
        rc = producer_start(backend, err);
    }
    if (rc == 0) {
        rc = cat_kafka_claims_open(options, backend->certificate, &backend->claims, err);
    }
    if (rc != 0) {
        backend_disconnect(backend);
        return rc;
    }
    *ret_backend = backend;
    return 0;
}

/* Takes the consumer's error events off their queue, and renews its login. */
static void tend(struct cat_backend *backend)
{
    rd_kafka_poll(backend->consumer, 0);
    kafka_connection_tend(backend->reading);
    cat_kafka_claims_tend(backend->claims);
}

/* ---- streams ---- */

static int backend_bounds(struct cat_backend_stream *stream, struct cat_log_state *ret_state,
                          struct chassis_error *err)
{
    int64_t low = 0, high = 0;
    rd_kafka_t *rk = stream->backend->consumer;
    rd_kafka_resp_err_t error =
        cat_kafka_topic_offset(rk, stream->name, RD_KAFKA_OFFSET_BEGINNING, KAFKA_ANSWER_MS, &low);
    if (error == 0) {
        error =
            cat_kafka_topic_offset(rk, stream->name, RD_KAFKA_OFFSET_END, KAFKA_ANSWER_MS, &high);
    }
    *ret_state = (struct cat_log_state){
        .first = (uint64_t)low + 1, .last = (uint64_t)high, .readable = (uint64_t)high};
    return error == 0 ? 0 : failed(stream, error, err, "ask for topic");
}

static void stop_reading(struct cat_backend_stream *stream)
{
    if (stream->next != 0) {
        rd_kafka_consume_stop(stream->reading, KAFKA_PARTITION);
        stream->next = 0;
    }
}

struct sample {
    int64_t time_ms; /* 0 = the message cannot be read */
    uint64_t bytes;
    uint64_t position; /* 0 also if it has none */
};

static struct sample sample_at(struct cat_backend_stream *stream, uint64_t sequence)
{
    struct sample sample = {0};
    stop_reading(stream);
    if (rd_kafka_consume_start(stream->reading, KAFKA_PARTITION, (int64_t)sequence - 1) != 0) {
        return sample;
    }
    rd_kafka_message_t *message = rd_kafka_consume(stream->reading, KAFKA_PARTITION, PEEK_MS);
    if (message != NULL && message->err == 0) {
        rd_kafka_headers_t *headers;
        const void *text = NULL; /* the library ends it with a NUL */
        size_t len;
        int64_t ms = rd_kafka_message_timestamp(message, NULL);
        if (rd_kafka_message_headers(message, &headers) == 0) {
            rd_kafka_header_get_last(headers, POSITION_HEADER, &text, &len);
        }
        sample = (struct sample){ms > 0 ? ms : 0, message->len,
                                 text != NULL ? strtoull(text, NULL, 10) : 0};
    }
    if (message != NULL) {
        rd_kafka_message_destroy(message);
    }
    rd_kafka_consume_stop(stream->reading, KAFKA_PARTITION);
    return sample;
}

/* Times and size of a topic that has events, from its first and its last one. Returns the position
 * of the next event. */
static uint64_t measure(struct cat_backend_stream *stream, struct cat_log_state *state)
{
    struct sample first = sample_at(stream, state->first), last = sample_at(stream, state->last);
    state->first_time_ns = first.time_ms * 1000000;
    state->last_time_ns = last.time_ms * 1000000;
    if (first.time_ms != 0 && last.position > first.position) {
        state->bytes = last.position + last.bytes - first.position;
    } else {
        state->bytes = (first.bytes < last.bytes ? first.bytes : last.bytes) *
                       (state->last + 1 - state->first);
    }
    return first.position + state->bytes;
}

static int backend_measure(struct cat_backend_stream *stream, struct cat_log_state *ret_state,
                           struct chassis_error *err)
{
    int rc = backend_bounds(stream, ret_state, err);
    if (rc != 0 || ret_state->first > ret_state->last) {
        return rc;
    }
    measure(stream, ret_state);
    if (ret_state->first_time_ns == 0 || ret_state->last_time_ns == 0) {
        return failed(stream, RD_KAFKA_RESP_ERR__NOENT, err, "read the ends of topic");
    }
    return 0;
}

static void backend_close(struct cat_backend_stream *stream)
{
    stop_reading(stream);
    rd_kafka_topic_destroy(stream->reading);
    free(stream);
}

static int backend_open(struct cat_backend *backend, const char *name,
                        struct cat_backend_stream **ret_stream, struct cat_log_state *ret_state,
                        struct chassis_error *err)
{
    struct cat_backend_stream *stream = chassis_base_zalloc(sizeof *stream);
    stream->backend = backend;
    rd_kafka_resp_err_t error =
        cat_kafka_topic_open(backend->consumer, name, backend->options, stream->name);
    int rc = error != 0 ? failed(stream, error, err, "open topic")
                        : backend_bounds(stream, ret_state, err);
    if (rc != 0) {
        tend(backend);
        free(stream);
        return error == RD_KAFKA_RESP_ERR__TRANSPORT ? CHASSIS_DEADLINE_EXCEEDED : rc;
    }
    stream->reading = rd_kafka_topic_new(backend->consumer, stream->name, NULL);
    if (ret_state->first <= ret_state->last) {
        stream->position = measure(stream, ret_state);
    }
    *ret_stream = stream;
    return 0;
}

static int backend_destroy(struct cat_backend_stream *stream, struct chassis_error *err)
{
    stop_reading(stream);
    rd_kafka_resp_err_t error = cat_kafka_topic_delete(stream->backend->consumer, stream->name);
    int rc = error == 0 ? 0 : failed(stream, error, err, "remove topic");
    backend_close(stream);
    return rc;
}

static int backend_trim(struct cat_backend_stream *stream, uint64_t through,
                        struct chassis_error *err)
{
    rd_kafka_resp_err_t error =
        cat_kafka_topic_trim(stream->backend->consumer, stream->name, (int64_t)through);
    return error == 0 ? 0 : failed(stream, error, err, "remove records of topic");
}

/* ---- checks and claims ---- */

static int backend_ping(struct cat_backend_stream *stream, struct chassis_error *err)
{
    int64_t end;
    rd_kafka_resp_err_t error = cat_kafka_topic_offset(
        stream->backend->consumer, stream->name, RD_KAFKA_OFFSET_END, CAT_REMOTE_CHECK_MS, &end);
    tend(stream->backend);
    if (error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART ||
        error == RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "Kafka has no topic '%s'", stream->name);
    }
    return error == 0 ? 0 : failed(stream, error, err, "ask for topic");
}

static int backend_get_claim(struct cat_backend_stream *stream,
                             char ret_claim[CAT_REMOTE_CLAIM_MAX], struct chassis_error *err)
{
    return cat_kafka_claims_get(stream->backend->claims, stream->name, ret_claim, err);
}

static int backend_set_claim(struct cat_backend_stream *stream, const char *claim,
                             struct chassis_error *err)
{
    return cat_kafka_claims_set(stream->backend->claims, stream->name, claim, err);
}

/* ---- storing ---- */

/* After a fatal error a producer refuses everything. */
static int backend_prepare(struct cat_backend_stream *stream, const struct cat_append *append,
                           struct chassis_error *err)
{
    char why[256];
    struct cat_backend *backend = stream->backend;
    if (backend->producer != NULL &&
        rd_kafka_fatal_error(backend->producer, why, sizeof why) != 0) {
        chassis_log_warn(backend->options->log, "Kafka's producer has given up and is replaced",
                         chassis_f_str("error", why));
        producer_stop(backend);
    }
    return backend->producer != NULL ? 0 : producer_start(backend, err);
}

static void backend_store(struct cat_backend_stream *stream, const struct cat_append *append,
                          uint32_t i, struct cat_stored *stored)
{
    char position[24];
    struct chassis_view event = append->events[i];
    snprintf(position, sizeof position, "%" PRIu64, stream->position);
    stream->position += event.len;
    rd_kafka_resp_err_t error = rd_kafka_producev(
        stream->backend->producer, RD_KAFKA_V_TOPIC(stream->name),
        RD_KAFKA_V_PARTITION(KAFKA_PARTITION),
        RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY | RD_KAFKA_MSG_F_BLOCK),
        RD_KAFKA_V_VALUE((void *)(uintptr_t)event.data, event.len),
        RD_KAFKA_V_HEADER(POSITION_HEADER, position, -1),
        RD_KAFKA_V_TIMESTAMP(append->time_ns / 1000000), RD_KAFKA_V_OPAQUE(stored), RD_KAFKA_V_END);
    if (error != 0) {
        cat_remote_failed(stored, cat_kafka_status(error), rd_kafka_err2str(error));
    }
}

/* ---- reading ---- */

static int seek(struct cat_backend_stream *stream, uint64_t from, struct chassis_error *err)
{
    if (stream->next == from) {
        return 0;
    }
    stop_reading(stream);
    if (rd_kafka_consume_start(stream->reading, KAFKA_PARTITION, (int64_t)from - 1) != 0) {
        return failed(stream, rd_kafka_last_error(), err, "read topic");
    }
    stream->next = from;
    stream->weight = 0;
    return 0;
}

/* When its queue was full, the library looks again only a second later. Starting anew wakes it. */
static rd_kafka_message_t *next_message(struct cat_backend_stream *stream)
{
    rd_kafka_message_t *message = NULL;
    uint64_t next = stream->next;
    struct chassis_error err = {0};
    if (stream->weight >= AHEAD_WEIGHT &&
        (message = rd_kafka_consume(stream->reading, KAFKA_PARTITION, DRY_MS)) == NULL) {
        stop_reading(stream);
        seek(stream, next, &err);
    }
    if (message == NULL && err.code == 0) {
        message = rd_kafka_consume(stream->reading, KAFKA_PARTITION, KAFKA_ANSWER_MS);
    }
    stream->weight += message != NULL ? message->len + MESSAGE_WEIGHT : 0;
    return message;
}

static int read_events(struct cat_backend_stream *stream, uint64_t through,
                       int (*each)(void *data, const struct cat_log_event *event), void *data,
                       struct chassis_error *err)
{
    while (stream->next <= through) {
        rd_kafka_message_t *message = next_message(stream);
        if (message == NULL) {
            return failed(stream, RD_KAFKA_RESP_ERR__TIMED_OUT, err, "read topic");
        }
        if (message->err != 0) {
            int rc = failed(stream, message->err, err, "read topic");
            rd_kafka_message_destroy(message);
            return rc;
        }
        struct cat_log_event event = {
            .sequence = (uint64_t)message->offset + 1,
            .time_ns = rd_kafka_message_timestamp(message, NULL) * 1000000,
            .bytes = chassis_view(message->payload, message->len),
        };
        int stop = each(data, &event);
        stream->next = event.sequence + 1;
        rd_kafka_message_destroy(message);
        if (stop != 0) {
            return 0;
        }
    }
    return 0;
}

static int backend_read(struct cat_backend_stream *stream, uint64_t from, uint64_t through,
                        int (*each)(void *data, const struct cat_log_event *event), void *data,
                        struct chassis_error *err)
{
    int rc = seek(stream, from, err);
    rc = rc == 0 ? read_events(stream, through, each, data, err) : rc;
    if (rc != 0) {
        stop_reading(stream);
    }
    return rc;
}

/* Binary search for the first message at or after a time; times never decrease. Needed for servers
 * without a time index (message formats before 0.10). */
static int search_time(struct cat_backend_stream *stream, int64_t ms, uint64_t *ret_sequence,
                       struct chassis_error *err)
{
    struct cat_log_state state;
    int rc = backend_bounds(stream, &state, err);
    uint64_t low = state.first, high = state.last + 1;
    for (uint64_t at = state.last; rc == 0 && low < high; at = low + (high - low) / 2) {
        int64_t found_ms = sample_at(stream, at).time_ms;
        if (found_ms == 0) { /* treating it as old would let retention remove it */
            rc = failed(stream, RD_KAFKA_RESP_ERR__TIMED_OUT, err, "find a time in topic");
        } else if (found_ms < ms) {
            low = at + 1;
        } else {
            high = at;
        }
    }
    *ret_sequence = high;
    return rc;
}

static int backend_at_time(struct cat_backend_stream *stream, int64_t time_ns,
                           uint64_t *ret_sequence, struct chassis_error *err)
{
    /* Kafka counts milliseconds, and negative ones name the ends of a topic. */
    int64_t ms = time_ns > 0 ? time_ns / 1000000 + (time_ns % 1000000 > 0) : 0;
    int64_t offset;
    rd_kafka_resp_err_t error = cat_kafka_topic_offset(stream->backend->consumer, stream->name, ms,
                                                       KAFKA_ANSWER_MS, &offset);
    if (error != 0) {
        return failed(stream, error, err, "find a time in topic");
    }
    *ret_sequence = (uint64_t)offset + 1;
    return offset >= 0 ? 0 : search_time(stream, ms, ret_sequence, err);
}

static const struct cat_backend_ops ops = {
    .name = "kafka",
    .connect = backend_connect,
    .disconnect = backend_disconnect,
    .open = backend_open,
    .close = backend_close,
    .destroy = backend_destroy,
    .bounds = backend_bounds,
    .measure = backend_measure,
    .read = backend_read,
    .at_time = backend_at_time,
    .trim = backend_trim,
    .ping = backend_ping,
    .get_claim = backend_get_claim,
    .set_claim = backend_set_claim,
    .prepare = backend_prepare,
    .store = backend_store,
};

int cat_engine_plugin_open(const struct cat_engine_plugin_options *options,
                           struct cat_log_engine **ret_engine, struct chassis_error *err)
{
    return cat_remote_open(&ops, options, ret_engine, err);
}
