#include "drasi/kafka/client.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/host_port.h"
#include "drasi/connectors/plugin.h"
#include "drasi/connectors/secret_hosts.h"
#include "kafka/connection.h"

enum { FIRST_TRY_MS = 500, CLOSE_MS = 5000 };

static int failure(struct kafka_client *k, rd_kafka_resp_err_t error, const char *topic,
                   struct chassis_error *err)
{
    if (topic != NULL) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "Kafka: topic '%s': %s", topic,
                                 rd_kafka_err2str(error));
    }
    /* Without the time that has passed, a failure that repeats is logged once. */
    char text[KAFKA_TEXT_SIZE];
    bool has_failure = kafka_connection_get_failure(k->connection, text);
    char *after = strstr(text, " (after ");
    if (after != NULL) {
        *after = '\0';
    }
    return chassis_error_set(err, CHASSIS_UNAVAILABLE, "Kafka does not answer within %g s: %s",
                             (double)k->connector->options->sources_timeout_ms / 1000,
                             has_failure ? text : rd_kafka_err2str(error));
}

static const char *or_null(const char *text)
{
    return text != NULL && text[0] != '\0' ? text : NULL;
}

static bool uses_tls(const struct drs_connector *c)
{
    return strcmp(drs_property(c, "ssl"), "verify-full") == 0;
}

/* The client certificate logs in as a password does, so drasi.secret-hosts binds it too. */
static int check_credentials(struct drs_connector *c, const struct host_port *broker,
                             struct chassis_error *err)
{
    if (uses_tls(c) && or_null(c->options->kafka_certificate) != NULL) {
        CHASSIS_TRY(drs_secret_hosts_check(c->options->secret_hosts, "drasi", "kafka.certificate",
                                           broker->host, broker->port, err));
    }
    return drs_plugin_check_secrets(c, broker->host, broker->port, err);
}

static int list_brokers(struct drs_connector *c, struct chassis_buf *out, struct chassis_error *err)
{
    struct drs_list brokers = drs_value_get(c->properties, "brokers").list;
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < brokers.count; i++) {
        struct host_port address = {0};
        host_port_split(brokers.items[i].text, &address);
        rc = check_credentials(c, &address, err);
        chassis_buf_printf(out, "%s%.*s", i != 0 ? "," : "",
                           CHASSIS_VIEW_ARG(brokers.items[i].text));
    }
    return rc;
}

static int read_password(void *connector, struct chassis_buf *ret_password,
                         struct chassis_error *err)
{
    return drs_property_secret(connector, "password", ret_password, err);
}

static int open_connection(struct kafka_client *k, const char *brokers, struct chassis_error *err)
{
    /* clang-format off */
    static const char *const properties[] = {
        "auto.commit.enable", "false",
        "enable.auto.offset.store", "false",
        "auto.offset.reset", "error",
        "enable.partition.eof", "true",
        "isolation.level", "read_committed",
        "check.crcs", "true",
        "fetch.wait.max.ms", "100",
        "queued.max.messages.kbytes", "16384",
        NULL};
    /* clang-format on */
    struct drs_connector *c = k->connector;
    CHASSIS_TRY(drs_property_secret(c, "user", &k->user, err));
    struct kafka_access access = {.servers = brokers,
                                  .client_id = "drasi",
                                  .tls = uses_tls(c),
                                  .ca = or_null(c->options->sources_ca),
                                  .mechanism = or_null(drs_property(c, "mechanism")),
                                  .user = or_null((const char *)k->user.data),
                                  .read_password = read_password,
                                  .data = c};
    if (access.mechanism == NULL && access.user != NULL) {
        access.mechanism = "PLAIN";
    }
    if (access.tls) {
        access.certificate = or_null(c->options->kafka_certificate);
        access.key = or_null(c->options->kafka_key);
    }
    if ((access.certificate == NULL) != (access.key == NULL)) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "drasi.kafka.certificate and drasi.kafka.key belong together");
    }
    access.reloaded = k->certificate =
        kafka_certificate_open(access.certificate, access.key, chassis_log_module("drasi"));
    struct kafka_connection_options options = {.type = RD_KAFKA_CONSUMER, .properties = properties};
    CHASSIS_TRY(kafka_connection_open(&access, &options, &k->connection, err));
    k->rk = kafka_connection_get_client(k->connection);
    k->queue = rd_kafka_queue_new(k->rk);
    return 0;
}

/* The library's calls cannot be interrupted. So short tries come first, which a stop can end. */
static int ask(struct kafka_client *k,
               rd_kafka_resp_err_t (*call)(struct kafka_client *k, void *data, int timeout_ms),
               void *data, struct chassis_error *err)
{
    uint64_t now_ms = drs_connector_now_ms();
    uint64_t until_ms = now_ms + k->connector->options->sources_timeout_ms;
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR__TIMED_OUT;
    for (uint64_t try_ms = FIRST_TRY_MS; now_ms < until_ms; try_ms += FIRST_TRY_MS) {
        rd_kafka_poll(k->rk, 0);
        kafka_connection_tend(k->connection);
        error = call(k, data, (int)MIN(try_ms, until_ms - now_ms));
        if (error == RD_KAFKA_RESP_ERR_NO_ERROR) {
            return 0;
        }
        if (drs_connector_wait(k->connector, -1, 0, 100) < 0) {
            return CHASSIS_CANCELLED;
        }
        now_ms = drs_connector_now_ms();
    }
    return failure(k, error, NULL, err);
}

static rd_kafka_resp_err_t ask_metadata(struct kafka_client *k, void *ret_metadata, int timeout_ms)
{
    return rd_kafka_metadata(k->rk, 0, NULL, ret_metadata, timeout_ms); /* of the topics in use */
}

static struct kafka_topic *topic_of(struct kafka_client *k, const char *name)
{
    for (size_t i = 0; i < k->n_topics; i++) {
        if (strcmp(k->topics[i].name, name) == 0) {
            return &k->topics[i];
        }
    }
    return NULL;
}

/* Returns 1 if a number differs from the known one. With `take` it is known from now on. */
static int count_partitions(struct kafka_client *k, bool take, struct chassis_error *err)
{
    const struct rd_kafka_metadata *metadata = NULL;
    int rc = ask(k, ask_metadata, &metadata, err);
    bool differs = false;
    for (int i = 0; rc == 0 && metadata != NULL && i < metadata->topic_cnt; i++) {
        const struct rd_kafka_metadata_topic *told = &metadata->topics[i];
        struct kafka_topic *topic = topic_of(k, told->topic);
        if (told->err != 0 && told->err != RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART) {
            rc = failure(k, told->err, told->topic, err);
        } else if (topic != NULL && topic->n_partitions != (size_t)told->partition_cnt) {
            differs = true;
            topic->n_partitions = take ? (size_t)told->partition_cnt : topic->n_partitions;
        }
    }
    if (metadata != NULL) {
        rd_kafka_metadata_destroy(metadata);
    }
    return rc != 0 ? rc : differs;
}

int kafka_has_changed(struct kafka_client *k, struct chassis_error *err)
{
    return count_partitions(k, false, err);
}

static int add_topics(struct kafka_client *k, struct chassis_error *err)
{
    struct drs_list names = drs_value_get(k->connector->properties, "topics").list;
    for (size_t i = 0; i < names.count; i++) {
        const char *name = (const char *)names.items[i].text.data;
        if (topic_of(k, name) != NULL) {
            continue;
        }
        rd_kafka_topic_t *handle = rd_kafka_topic_new(k->rk, name, NULL);
        if (handle == NULL) {
            return failure(k, rd_kafka_last_error(), name, err);
        }
        k->topics[k->n_topics++] = (struct kafka_topic){.name = name, .handle = handle};
    }
    int rc = count_partitions(k, true, err);
    for (size_t i = 0; i < k->n_topics; i++) {
        k->topics[i].first = k->n_partitions;
        k->n_partitions += k->topics[i].n_partitions;
    }
    if (rc >= 0 && k->n_partitions > KAFKA_PARTITIONS_MAX) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "the topics have more than %d partitions: use several sources",
                                 KAFKA_PARTITIONS_MAX);
    }
    return MIN(rc, 0);
}

int kafka_open(struct kafka_client *k, struct drs_connector *c, struct chassis_error *err)
{
    struct chassis_buf brokers = {0};
    k->connector = c;
    int rc = list_brokers(c, &brokers, err);
    if (rc == 0) {
        rc = open_connection(k, (const char *)brokers.data, err);
    }
    chassis_buf_fini(&brokers);
    return rc == 0 ? add_topics(k, err) : rc;
}

static void drop_message(struct kafka_client *k)
{
    if (k->message != NULL) {
        rd_kafka_message_destroy(k->message);
        k->message = NULL;
    }
}

void kafka_close(struct kafka_client *k)
{
    drop_message(k);
    for (struct kafka_topic *t = k->topics; t < k->topics + k->n_topics; t++) {
        for (size_t p = 0; p < t->n_partitions && t->first + p < k->n_started; p++) {
            rd_kafka_consume_stop(t->handle, (int32_t)p);
        }
        rd_kafka_topic_destroy(t->handle);
    }
    if (k->rk != NULL) {
        rd_kafka_queue_destroy(k->queue);
        (void)kafka_connection_close(k->connection, CLOSE_MS);
    }
    kafka_certificate_close(&k->certificate);
    chassis_secret_wipe(&k->user);
}

struct offsets {
    int64_t which;
    int64_t *found;
};

static rd_kafka_resp_err_t ask_offsets(struct kafka_client *k, void *data, int timeout_ms)
{
    const struct offsets *offsets = data;
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new((int)k->n_partitions);
    for (const struct kafka_topic *t = k->topics; t < k->topics + k->n_topics; t++) {
        for (size_t p = 0; p < t->n_partitions; p++) {
            rd_kafka_topic_partition_list_add(list, t->name, (int32_t)p)->offset = offsets->which;
        }
    }
    rd_kafka_resp_err_t error = rd_kafka_offsets_for_times(k->rk, list, timeout_ms);
    for (int i = 0; error == 0 && i < list->cnt; i++) {
        const rd_kafka_topic_partition_t *p = &list->elems[i];
        offsets->found[topic_of(k, p->topic)->first + (size_t)p->partition] = p->offset;
        error = p->err != 0 || p->offset >= 0 ? p->err : RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE;
    }
    rd_kafka_topic_partition_list_destroy(list);
    return error;
}

int kafka_offsets(struct kafka_client *k, bool ends, int64_t *ret_offsets,
                  struct chassis_error *err)
{
    struct offsets offsets = {ends ? RD_KAFKA_OFFSET_END : RD_KAFKA_OFFSET_BEGINNING, ret_offsets};
    return ask(k, ask_offsets, &offsets, err);
}

bool kafka_extend_ends(struct kafka_client *k, int64_t *ends)
{
    for (const struct kafka_topic *t = k->topics; t < k->topics + k->n_topics; t++) {
        for (size_t p = 0; p < t->n_partitions; p++) {
            int64_t low = -1, high = -1;
            rd_kafka_get_watermark_offsets(k->rk, t->name, (int32_t)p, &low, &high);
            if (high < 0) {
                return false;
            }
            ends[t->first + p] = MAX(ends[t->first + p], high);
        }
    }
    return true;
}

static const char *setting_of(rd_kafka_event_t *answer, const char *name, const char *otherwise)
{
    const rd_kafka_DescribeConfigs_result_t *result =
        answer != NULL ? rd_kafka_event_DescribeConfigs_result(answer) : NULL;
    size_t n = 0;
    const rd_kafka_ConfigResource_t **topics =
        result != NULL ? rd_kafka_DescribeConfigs_result_resources(result, &n) : NULL;
    const rd_kafka_ConfigEntry_t **entries =
        n != 0 ? rd_kafka_ConfigResource_configs(topics[0], &n) : NULL;
    for (size_t i = 0; i < n; i++) {
        const char *value = rd_kafka_ConfigEntry_value(entries[i]);
        if (value != NULL && strcmp(rd_kafka_ConfigEntry_name(entries[i]), name) == 0) {
            return value;
        }
    }
    return otherwise;
}

int64_t kafka_tombstones_ms(struct kafka_client *k, const struct kafka_topic *topic)
{
    struct kafka_topic *t = &k->topics[topic - k->topics];
    if (t->described) {
        return t->tombstones_ms;
    }
    rd_kafka_ConfigResource_t *resource =
        rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, t->name);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(k->rk);
    rd_kafka_DescribeConfigs(k->rk, &resource, 1, NULL, queue);
    rd_kafka_event_t *answer = NULL;
    uint64_t until_ms = drs_connector_now_ms() + k->connector->options->sources_timeout_ms;
    while (answer == NULL && !k->connector->stopping && drs_connector_now_ms() < until_ms) {
        answer = rd_kafka_queue_poll(queue, FIRST_TRY_MS);
    }
    t->described = true;
    t->tombstones_ms =
        strstr(setting_of(answer, "cleanup.policy", "compact"), "compact") != NULL
            ? strtoll(setting_of(answer, "delete.retention.ms", "86400000"), NULL, 10)
            : INT64_MAX;
    rd_kafka_event_destroy(answer);
    rd_kafka_queue_destroy(queue);
    rd_kafka_ConfigResource_destroy(resource);
    return t->tombstones_ms;
}

int kafka_start(struct kafka_client *k, const int64_t *offsets, struct chassis_error *err)
{
    for (const struct kafka_topic *t = k->topics; t < k->topics + k->n_topics; t++) {
        for (size_t p = 0; p < t->n_partitions; p++, k->n_started++) {
            if (rd_kafka_consume_start_queue(t->handle, (int32_t)p, offsets[t->first + p],
                                             k->queue) != 0) {
                return failure(k, rd_kafka_last_error(), t->name, err);
            }
        }
    }
    return 0;
}

int kafka_next(struct kafka_client *k, int timeout_ms, struct kafka_message *ret_message,
               struct chassis_error *err)
{
    drop_message(k);
    rd_kafka_message_t *m = k->message = rd_kafka_consume_queue(k->queue, timeout_ms);
    *ret_message = (struct kafka_message){.kind = KAFKA_NOTHING};
    if (m == NULL || k->connector->stopping) {
        return k->connector->stopping ? CHASSIS_CANCELLED : 0;
    }
    const struct kafka_topic *topic = k->topics, *end = k->topics + k->n_topics;
    while (topic < end && topic->handle != m->rkt) {
        topic++;
    }
    if ((m->err != 0 && m->err != RD_KAFKA_RESP_ERR__PARTITION_EOF) || topic == end ||
        (size_t)m->partition >= topic->n_partitions) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "Kafka: topic '%s': %s",
                                 topic < end ? topic->name : "",
                                 m->err != 0 ? rd_kafka_message_errstr(m) : "unknown partition");
    }
    *ret_message = (struct kafka_message){.kind = m->err != 0 ? KAFKA_END : KAFKA_RECORD,
                                          .topic = topic,
                                          .partition = topic->first + (size_t)m->partition,
                                          .offset = m->offset};
    if (m->err == 0) {
        ret_message->time_ms = rd_kafka_message_timestamp(m, NULL);
        ret_message->key = chassis_view(m->key, m->key_len);
        ret_message->value = chassis_view(m->payload, m->len);
    }
    return 0;
}
