#include "broker/kafka/producer.h"

#include <stdio.h>
#include <stdlib.h>

#include <chassis/uuid.h>

#include "base/assert.h"
#include "base/hex.h"
#include "base/list.h"
#include "base/prng.h"
#include "broker/kafka/record.h"
#include "os/future.h"
#include "os/os.h"

enum { STUCK_MS = 3000, REFUSAL_SHOWN_MS = 15000, CLOSE_MS = 1000 };

/* An event that Kafka has not acknowledged. */
struct outgoing {
    struct chassis_list link;
    chassis_published_cb done;
    void *data;
    size_t bytes;
    uint64_t sent_ns;
    struct outgoing *next_answered;
    rd_kafka_resp_err_t answer;
    char topic[];
};

/* A topic of the table. Services may share a table, so it is watched only from its first event on. */
struct listed_topic {
    const char *name;
    atomic_bool is_written;
};

struct kafka_producer {
    const struct kafka_context *context;
    struct kafka_monitor *monitor;
    struct chassis_buf source;
    struct listed_topic *topics; /* one for each rule */
    uint32_t events_max;
    size_t bytes_max;
    struct chassis_task poll;
    atomic_bool poll_posted;
    struct outgoing **answered_end; /* of the answers of the poll that is running */

    pthread_mutex_t mutex; /* guards the fields below */
    pthread_cond_t emptied;
    struct kafka_client *client; /* NULL until it is needed; only the loop takes it away */
    rd_kafka_queue_t *answers;
    struct chassis_list waiting; /* struct outgoing, oldest first */
    uint32_t events;
    size_t bytes;
    bool closing;
    struct chassis_error refusal; /* the last one that was not the event's own fault */
    uint64_t refused_ns;
};

/* --- answers, on the loop --- */

static int status_of(rd_kafka_resp_err_t error)
{
    switch ((int)error) {
    case RD_KAFKA_RESP_ERR__QUEUE_FULL:
        return CHASSIS_RESOURCE_EXHAUSTED;
    case RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE:
    case RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE:
        return CHASSIS_TOO_LARGE;
    case RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC:
    case RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART:
        return CHASSIS_NOT_FOUND;
    case RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED:
    case RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED:
        return CHASSIS_PERMISSION_DENIED;
    case RD_KAFKA_RESP_ERR_INVALID_RECORD:
        return CHASSIS_INVALID_ARGUMENT;
    default:
        return CHASSIS_UNAVAILABLE;
    }
}

static void forget_outgoing(struct kafka_producer *p, struct outgoing *o)
{
    chassis_list_remove(&o->link);
    p->bytes -= o->bytes;
    if (--p->events == 0) {
        pthread_cond_broadcast(&p->emptied);
    }
}

/* Keeps a refusal for the health check, and returns its status. The caller holds the mutex. */
static int note_refusal(struct kafka_producer *p, const char *topic, int status, const char *cause,
                        struct chassis_error *err)
{
    struct chassis_error refusal = {0};
    chassis_error_set(&refusal, status, "the topic '%s' has not taken an event: %s", topic, cause);
    if (status != CHASSIS_TOO_LARGE && status != CHASSIS_INVALID_ARGUMENT) {
        p->refusal = refusal;
        p->refused_ns = chassis_os_monotonic_ns();
    }
    return chassis_error_set(err, status, "%s", refusal.text);
}

static void report_outgoing(const struct kafka_host *host, struct outgoing *o, int status,
                            const char *text)
{
    host->gauge_add(host->waiting, -1);
    host->counter_add(status == 0 ? host->published : host->refused, 1);
    if (o->done != NULL) {
        o->done(status, text, o->data);
    } else if (status != 0) {
        kafka_log(host, WARN, "an event was not stored", chassis_f_code(status),
                  chassis_f_str("text", text));
    }
    free(o);
}

/* The event has left the list. */
static void fail_outgoing(struct kafka_producer *p, struct outgoing *o, int status,
                          const char *cause)
{
    struct chassis_error why = {0};
    pthread_mutex_lock(&p->mutex);
    note_refusal(p, o->topic, status, cause, &why);
    pthread_mutex_unlock(&p->mutex);
    report_outgoing(p->context->host, o, status, why.text);
}

static void on_delivery(rd_kafka_t *rk, const rd_kafka_message_t *message, void *connection)
{
    struct kafka_producer *p = kafka_connection_get_owner(connection);
    struct outgoing *o = message->_private;
    o->answer = message->err;
    *p->answered_end = o;
    p->answered_end = &o->next_answered;
}

/* Takes the mutex once for all answers of a poll, because publishers hold it much of the time. */
static void report_answers(struct kafka_producer *p, rd_kafka_t *rk)
{
    struct outgoing *first = NULL;
    char fatal[KAFKA_TEXT_SIZE];
    p->answered_end = &first;
    rd_kafka_poll(rk, 0);
    p->answered_end = NULL;
    pthread_mutex_lock(&p->mutex);
    for (struct outgoing *o = first; o != NULL; o = o->next_answered) {
        forget_outgoing(p, o);
    }
    pthread_mutex_unlock(&p->mutex);
    while (first != NULL) {
        struct outgoing *o = first;
        first = o->next_answered;
        if (o->answer == 0) {
            report_outgoing(p->context->host, o, 0, "");
        } else if (rd_kafka_fatal_error(rk, fatal, sizeof fatal) != 0) {
            fail_outgoing(p, o, CHASSIS_UNAVAILABLE, fatal);
        } else {
            fail_outgoing(p, o, status_of(o->answer), rd_kafka_err2str(o->answer));
        }
    }
}

/* Takes the client away and fails its events. Returns the client, or NULL. */
static struct kafka_client *detach_client(struct kafka_producer *p, int status, const char *cause)
{
    struct chassis_list failed;
    chassis_list_init(&failed);
    pthread_mutex_lock(&p->mutex);
    struct kafka_client *client = p->client;
    if (client != NULL) {
        rd_kafka_queue_cb_event_enable(p->answers, NULL, NULL);
        rd_kafka_queue_destroy(p->answers);
        rd_kafka_purge(client->rk, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_NON_BLOCKING);
    }
    p->client = NULL;
    chassis_list_foreach_safe (it, &p->waiting) {
        forget_outgoing(p, chassis_list_entry(it, struct outgoing, link));
        chassis_list_append(&failed, it);
    }
    pthread_mutex_unlock(&p->mutex);
    chassis_list_foreach_safe (it, &failed) {
        fail_outgoing(p, chassis_list_entry(it, struct outgoing, link), status, cause);
    }
    return client;
}

/* After a fatal error a producer takes no more events, so the next event gets a new one. */
static void poll_client(struct chassis_task *task)
{
    struct kafka_producer *p = chassis_container_of(task, struct kafka_producer, poll);
    char cause[KAFKA_TEXT_SIZE];
    p->poll_posted = false;
    pthread_mutex_lock(&p->mutex);
    struct kafka_client *client = p->client;
    pthread_mutex_unlock(&p->mutex);
    if (client == NULL) {
        return;
    }
    report_answers(p, client->rk);
    kafka_connection_tend(client->connection);
    if (rd_kafka_fatal_error(client->rk, cause, sizeof cause) != 0) {
        kafka_log(p->context->host, WARN, "the producer has failed, and is replaced",
                  chassis_f_str("text", cause));
        kafka_client_close(detach_client(p, CHASSIS_UNAVAILABLE, cause), 0);
    }
}

/* Runs on the library's threads when its queue of answers stops being empty. */
static void post_poll(rd_kafka_t *rk, void *producer)
{
    struct kafka_producer *p = producer;
    if (!atomic_exchange(&p->poll_posted, true)) {
        chassis_post(p->context->loop, &p->poll);
    }
}

/* --- sending --- */

/* The caller holds the mutex. */
static int open_client(struct kafka_producer *p, struct chassis_error *err)
{
    /* clang-format off */
    static const char *const properties[] = {
        "enable.idempotence", "true",
        "acks", "all",
        "message.timeout.ms", "0", /* an event waits for as long as Kafka is unreachable */
        "partitioner", "murmur2_random", /* that of Java */
        NULL};
    /* clang-format on */
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
    CHASSIS_TRY(
        kafka_client_open(p->context, RD_KAFKA_PRODUCER, conf, properties, p, &p->client, err));
    p->answers = rd_kafka_queue_get_main(p->client->rk);
    rd_kafka_queue_cb_event_enable(p->answers, post_poll, p);
    post_poll(NULL, p);
    return 0;
}

struct headers {
    rd_kafka_headers_t *list;
    size_t bytes;
};

static void add_header(void *data, struct chassis_view name, struct chassis_view value)
{
    struct headers *h = data;
    rd_kafka_header_add(h->list, (const char *)name.data, (ssize_t)name.len, value.data,
                        (ssize_t)value.len);
    h->bytes += name.len + value.len;
}

/* The caller holds the mutex. On success the library owns the headers. */
static int produce_record(struct kafka_producer *p, struct outgoing *o, struct chassis_view key,
                          struct chassis_view value, rd_kafka_headers_t *headers,
                          struct chassis_error *err)
{
    if (p->closing) {
        return chassis_error_set(err, CHASSIS_SHUTTING_DOWN, "the broker is closed");
    }
    if (p->events != 0 && (p->events >= p->events_max || p->bytes + o->bytes > p->bytes_max)) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "%u events wait to be published already: try later, or see why "
                                 "broker '%s' does not take them",
                                 p->events, p->context->settings.url);
    }
    if (p->client == NULL) {
        CHASSIS_TRY(open_client(p, err));
    }
    const rd_kafka_vu_t parts[] = {
        {RD_KAFKA_VTYPE_TOPIC, .u.cstr = o->topic},
        {RD_KAFKA_VTYPE_KEY, .u.mem = {key.len != 0 ? (void *)(uintptr_t)key.data : NULL, key.len}},
        {RD_KAFKA_VTYPE_VALUE,
         .u.mem = {value.len != 0 ? (void *)(uintptr_t)value.data : NULL, value.len}},
        {RD_KAFKA_VTYPE_MSGFLAGS, .u.i = RD_KAFKA_MSG_F_COPY},
        {RD_KAFKA_VTYPE_OPAQUE, .u.ptr = o},
        {RD_KAFKA_VTYPE_HEADERS, .u.headers = headers}};
    rd_kafka_error_t *error =
        rd_kafka_produceva(p->client->rk, parts, sizeof parts / sizeof *parts);
    if (error != NULL) {
        rd_kafka_resp_err_t code = rd_kafka_error_code(error);
        rd_kafka_error_destroy(error);
        return note_refusal(p, o->topic, status_of(code), rd_kafka_err2str(code), err);
    }
    chassis_list_append(&p->waiting, &o->link);
    p->events++;
    p->bytes += o->bytes;
    p->context->host->gauge_add(p->context->host->waiting, 1);
    return 0;
}

/* As chassis_uuid, but with one system call for many. One each would take a seventh of the time. */
static void make_id(char out[CHASSIS_UUID_SIZE])
{
    static _Thread_local uint8_t pool[32][16];
    static _Thread_local size_t left;
    if (left == 0) {
        chassis_base_random_bytes(pool, sizeof pool);
        left = sizeof pool / sizeof *pool;
    }
    uint8_t *b = pool[--left];
    b[6] = (uint8_t)((b[6] & 0x0f) | 0x40);
    b[8] = (uint8_t)((b[8] & 0x3f) | 0x80);
    out = hex_encode(b, 4, out);
    for (size_t i = 4; i <= 10; i += 2) {
        *out++ = '-';
        out = hex_encode(b + i, i < 10 ? 2 : 6, out);
    }
}

static void watch_topic(struct kafka_producer *p, const char *topic)
{
    for (size_t i = 0; i < p->context->settings.topics.n; i++) {
        struct listed_topic *t = &p->topics[i];
        if (!t->is_written && strcmp(t->name, topic) == 0) {
            kafka_monitor_watch(p->monitor, topic, false);
            t->is_written = true;
        }
    }
}

int kafka_producer_require_topic(struct kafka_producer *p, const char *topic,
                                 struct chassis_error *err)
{
    watch_topic(p, topic);
    enum kafka_presence presence = kafka_monitor_await_presence(p->monitor, topic);
    if (presence == KAFKA_PRESENCE_UNKNOWN) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "Kafka has not said yet whether the topic '%s' exists", topic);
    }
    if (presence == KAFKA_MISSING) {
        p->context->host->counter_add(p->context->host->refused, 1);
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "the topic '%s' does not exist in Kafka: create it", topic);
    }
    return 0;
}

int kafka_producer_send(struct kafka_producer *p, const char *topic, struct chassis_view key,
                        const struct chassis_event *event, chassis_published_cb done, void *data,
                        struct chassis_error *err)
{
    char id[CHASSIS_UUID_SIZE];
    struct chassis_event whole = *event;
    if (whole.id.len == 0) {
        make_id(id);
        whole.id = chassis_view(id, sizeof id - 1);
    }
    whole.source = whole.source.len != 0 ? whole.source : chassis_buf_view(&p->source);
    whole.time_ns = whole.time_ns != 0 ? whole.time_ns : chassis_wall_ns(chassis_clock_posix());
    watch_topic(p, topic);
    struct headers headers = {rd_kafka_headers_new(8), 0};
    kafka_record_write(&whole, add_header, &headers);
    size_t size = strlen(topic) + 1;
    struct outgoing *o = chassis_base_alloc(sizeof *o + size);
    *o = (struct outgoing){.done = done,
                           .data = data,
                           .bytes = key.len + whole.data.len + headers.bytes,
                           .sent_ns = chassis_os_monotonic_ns()};
    memcpy(o->topic, topic, size);
    pthread_mutex_lock(&p->mutex);
    int rc = produce_record(p, o, key, whole.data, headers.list, err);
    pthread_mutex_unlock(&p->mutex);
    if (rc != 0) {
        rd_kafka_headers_destroy(headers.list);
        free(o);
    }
    return rc;
}

/* --- health --- */

/* The oldest event counts, because the other partitions may go on. */
static void explain_waiting(struct kafka_producer *p, uint64_t now_ns, struct chassis_buf *why)
{
    char topic[256] = "", cause[KAFKA_TEXT_SIZE] = "";
    pthread_mutex_lock(&p->mutex);
    const struct outgoing *o =
        p->events != 0 ? chassis_list_entry(p->waiting.next, struct outgoing, link) : NULL;
    if (o != NULL && now_ns > o->sent_ns + STUCK_MS * CHASSIS_NS_PER_MS) {
        snprintf(topic, sizeof topic, "%s", o->topic);
        (void)kafka_connection_get_failure(p->client->connection, cause);
    } else if (p->client != NULL && o == NULL) {
        kafka_connection_forget_failure(p->client->connection);
    }
    pthread_mutex_unlock(&p->mutex);
    if (topic[0] == '\0') {
        return;
    }
    kafka_monitor_watch(p->monitor, topic, true);
    if (!kafka_monitor_explain_topic(p->monitor, topic, why) &&
        !kafka_monitor_explain_delay(p->monitor, topic, why) && cause[0] != '\0') {
        kafka_add_problem(why, "%s", cause);
    }
    kafka_add_problem(why, "published events wait for the topic '%s'", topic);
}

void kafka_producer_explain(struct kafka_producer *p, struct chassis_buf *why)
{
    const struct chassis_config_list *table = &p->context->settings.topics;
    uint64_t now_ns = chassis_os_monotonic_ns();
    post_poll(NULL, p); /* renews the login also while the library is silent */
    if (kafka_monitor_explain_cluster(p->monitor, why)) {
        return;
    }
    for (size_t i = 0; i < table->n; i++) {
        if (p->topics[i].is_written) {
            kafka_monitor_explain_topic(p->monitor, p->topics[i].name, why);
        }
    }
    explain_waiting(p, now_ns, why);
    pthread_mutex_lock(&p->mutex);
    if (p->refused_ns != 0 && now_ns < p->refused_ns + REFUSAL_SHOWN_MS * CHASSIS_NS_PER_MS) {
        kafka_add_problem(why, "%s", p->refusal.text);
    }
    pthread_mutex_unlock(&p->mutex);
}

/* --- opening and closing --- */

static void free_producer(struct kafka_producer *p)
{
    pthread_cond_destroy(&p->emptied);
    pthread_mutex_destroy(&p->mutex);
    chassis_buf_fini(&p->source);
    free(p->topics);
    free(p);
}

/* Without a table the client is made for the first event. An idempotent producer needs the right to
 * write as soon as it connects, and a service that only reads may lack that right. */
int kafka_producer_open(const struct kafka_context *context, struct kafka_monitor *monitor,
                        const struct chassis_broker_options *options,
                        struct kafka_producer **ret_producer, struct chassis_error *err)
{
    const struct chassis_config_list *table = &context->settings.topics;
    struct kafka_producer *p = chassis_base_zalloc(sizeof *p);
    p->context = context;
    p->monitor = monitor;
    p->events_max = options->outbox_events_max != 0 ? options->outbox_events_max : 8192;
    p->bytes_max = options->outbox_bytes_max != 0 ? options->outbox_bytes_max : 16 << 20;
    p->poll.run = poll_client;
    chassis_buf_printf(&p->source, "/%s", context->service);
    pthread_mutex_init(&p->mutex, NULL);
    pthread_cond_init(&p->emptied, NULL);
    chassis_list_init(&p->waiting);
    p->topics = chassis_base_zalloc((table->n + 1) * sizeof *p->topics);
    for (size_t i = 0; i < table->n; i++) {
        p->topics[i].name = kafka_rule_topic(table->items[i]);
    }
    pthread_mutex_lock(&p->mutex);
    int rc = table->n != 0 ? open_client(p, err) : 0;
    pthread_mutex_unlock(&p->mutex);
    if (rc != 0) {
        free_producer(p);
        return rc;
    }
    *ret_producer = p;
    return 0;
}

struct closing {
    struct kafka_producer *producer;
    struct kafka_client *client;
};

static void detach_on_loop(void *data)
{
    struct closing *c = data;
    c->client = detach_client(c->producer, CHASSIS_SHUTTING_DOWN,
                              "it was not acknowledged before the broker was closed");
}

static void do_nothing(void *data)
{
}

void kafka_producer_close(struct kafka_producer *p, uint64_t flush_ms)
{
    uint64_t until_ns = chassis_os_monotonic_ns() + flush_ms * CHASSIS_NS_PER_MS;
    pthread_mutex_lock(&p->mutex);
    while (p->events != 0 && chassis_os_cond_wait_until(&p->emptied, &p->mutex, until_ns)) {
    }
    uint32_t left = p->events;
    p->closing = true;
    pthread_mutex_unlock(&p->mutex);
    if (left != 0) {
        kafka_log(p->context->host, WARN, "closing before everything published was acknowledged",
                  chassis_f_u64("events", left), chassis_f_str("url", p->context->settings.url));
    }
    struct closing closing = {p, NULL};
    chassis_os_call(p->context->loop, detach_on_loop, &closing);
    chassis_os_call(p->context->loop, do_nothing, NULL); /* a poll may still have been posted */
    if (closing.client != NULL) {
        kafka_client_close(closing.client, CLOSE_MS);
    }
    free_producer(p);
}
