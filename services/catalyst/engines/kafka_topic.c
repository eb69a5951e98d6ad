#include "catalyst/engines/kafka_topic.h"

#include <inttypes.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash.h"

enum { N_SETTINGS = 4, ELECTION_PAUSE_MS = 100, OPERATION_MS = 5000, CLUSTER_REPLICAS = 3 };

/* Catalyst alone removes events. */
static const char *const settings[N_SETTINGS][2] = {
    {"retention.ms", "-1"},
    {"retention.bytes", "-1"},
    {"cleanup.policy", "delete"},
    {"max.message.bytes", KAFKA_MESSAGE_BYTES_MAX},
};

/* One request of the admin API. */
struct request {
    rd_kafka_queue_t *queue;
    rd_kafka_AdminOptions_t *options;
    rd_kafka_event_t *answer;
};

/* `broker` -1: the library chooses. */
static struct request request_begin(rd_kafka_t *rk, int32_t broker)
{
    char text[256];
    struct request r = {.queue = rd_kafka_queue_new(rk),
                        .options = rd_kafka_AdminOptions_new(rk, RD_KAFKA_ADMIN_OP_ANY)};
    rd_kafka_AdminOptions_set_request_timeout(r.options, KAFKA_ANSWER_MS, text, sizeof text);
    rd_kafka_AdminOptions_set_operation_timeout(r.options, OPERATION_MS, text, sizeof text);
    if (broker >= 0) {
        rd_kafka_AdminOptions_set_broker(r.options, broker, text, sizeof text);
    }
    return r;
}

static rd_kafka_resp_err_t request_wait(struct request *r)
{
    r->answer = rd_kafka_queue_poll(r->queue, 2 * KAFKA_ANSWER_MS);
    return r->answer != NULL ? rd_kafka_event_error(r->answer) : RD_KAFKA_RESP_ERR__TIMED_OUT;
}

static rd_kafka_resp_err_t request_end(struct request *r, rd_kafka_resp_err_t error)
{
    rd_kafka_event_destroy(r->answer);
    rd_kafka_AdminOptions_destroy(r->options);
    rd_kafka_queue_destroy(r->queue);
    return error;
}

struct placement {
    int32_t leader;
    int n_replicas, n_brokers; /* only brokers that are up count */
};

static rd_kafka_resp_err_t find_leader(rd_kafka_t *rk, const char *name, struct placement *ret_at)
{
    const rd_kafka_metadata_t *metadata = NULL;
    rd_kafka_topic_t *topic = rd_kafka_topic_new(rk, name, NULL);
    rd_kafka_resp_err_t error = rd_kafka_metadata(rk, 0, topic, &metadata, KAFKA_ANSWER_MS);
    rd_kafka_topic_destroy(topic);
    if (error != 0) {
        return error;
    }
    error = metadata->topic_cnt > 0 ? metadata->topics[0].err : RD_KAFKA_RESP_ERR__BAD_MSG;
    *ret_at = (struct placement){.leader = -1, .n_brokers = metadata->broker_cnt};
    if (error == 0 && metadata->topics[0].partition_cnt > 0) {
        ret_at->leader = metadata->topics[0].partitions[0].leader;
        ret_at->n_replicas = metadata->topics[0].partitions[0].replica_cnt;
    }
    rd_kafka_metadata_destroy(metadata);
    return error == 0 && ret_at->leader < 0 ? RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE : error;
}

/* Brokers learn of a new topic one after the other, and its leader may be the last. */
static bool is_still_coming(rd_kafka_t *rk, const char *name, struct placement *ret_at)
{
    int64_t end;
    rd_kafka_resp_err_t error = find_leader(rk, name, ret_at);
    if (error == 0) {
        error = cat_kafka_topic_offset(rk, name, RD_KAFKA_OFFSET_END, KAFKA_ANSWER_MS, &end);
    }
    return error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART ||
           error == RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION ||
           error == RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE ||
           error == RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION;
}

static rd_kafka_resp_err_t create(rd_kafka_t *rk, const char *name, int replicas,
                                  struct placement *ret_at)
{
    char text[256];
    size_t n = 0;
    struct request r = request_begin(rk, -1);
    rd_kafka_NewTopic_t *topic = rd_kafka_NewTopic_new(name, 1, replicas, text, sizeof text);
    for (size_t i = 0; i < N_SETTINGS; i++) {
        rd_kafka_NewTopic_set_config(topic, settings[i][0], settings[i][1]);
    }
    rd_kafka_CreateTopics(rk, &topic, 1, r.options, r.queue);
    rd_kafka_NewTopic_destroy(topic);
    rd_kafka_resp_err_t error = request_wait(&r);
    if (error == 0) {
        const rd_kafka_topic_result_t **results = rd_kafka_CreateTopics_result_topics(r.answer, &n);
        error = n > 0 ? rd_kafka_topic_result_error(results[0]) : error;
    }
    for (int ms = 0; error == 0 && ms < KAFKA_ANSWER_MS && is_still_coming(rk, name, ret_at);
         ms += ELECTION_PAUSE_MS) {
        rd_kafka_event_destroy(rd_kafka_queue_poll(r.queue, ELECTION_PAUSE_MS));
    }
    return request_end(&r, error);
}

/* Only the controller knows how many brokers there are: the metadata lacks those that are down.
 * -1 leaves the number to the brokers, whose own default is one. */
static rd_kafka_resp_err_t create_replicated(rd_kafka_t *rk, const char *name, unsigned wanted,
                                             struct placement *ret_at)
{
    rd_kafka_resp_err_t error =
        create(rk, name, wanted != 0 ? (int)wanted : CLUSTER_REPLICAS, ret_at);
    bool too_many = error == RD_KAFKA_RESP_ERR_INVALID_REPLICATION_FACTOR ||
                    error == RD_KAFKA_RESP_ERR_POLICY_VIOLATION;
    return wanted == 0 && too_many ? create(rk, name, -1, ret_at) : error;
}

static void check_replicas(const struct cat_engine_plugin_options *options, const char *topic,
                           const struct placement *at)
{
    int wanted = options->replicas != 0 ? (int)options->replicas : at->n_brokers > 1 ? 2 : 1;
    if (at->n_replicas != 0 && at->n_replicas < wanted) {
        chassis_log_warn(options->log,
                         "a topic has too few replicas: add some with kafka-reassign-partitions, "
                         "or set catalyst.engines.kafka.replicas to their number",
                         chassis_f_str("topic", topic),
                         chassis_f_u64("replicas", (uint64_t)at->n_replicas));
    }
}

/* AlterConfigs resets what it does not name, so the topic's other settings go into `wanted`, too.
 * True if something changes. */
static bool merge_settings(const rd_kafka_ConfigResource_t *now, rd_kafka_ConfigResource_t *wanted)
{
    size_t n = 0;
    bool changes = false;
    const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(now, &n);
    for (size_t i = 0; i < n; i++) {
        const char *name = rd_kafka_ConfigEntry_name(entries[i]);
        const char *value = rd_kafka_ConfigEntry_value(entries[i]);
        bool set =
            rd_kafka_ConfigEntry_source(entries[i]) == RD_KAFKA_CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG;
        for (size_t k = 0; k < N_SETTINGS; k++) {
            if (strcmp(name, settings[k][0]) == 0) {
                changes |= value == NULL || strcmp(value, settings[k][1]) != 0;
                value = settings[k][1];
                set = true;
            }
        }
        if (set && value != NULL) {
            rd_kafka_ConfigResource_set_config(wanted, name, value);
        }
    }
    return changes;
}

static rd_kafka_resp_err_t alter(rd_kafka_t *rk, int32_t broker, rd_kafka_ConfigResource_t *wanted)
{
    size_t n = 0;
    struct request r = request_begin(rk, broker);
    rd_kafka_AlterConfigs(rk, &wanted, 1, r.options, r.queue);
    rd_kafka_resp_err_t error = request_wait(&r);
    if (error == 0) {
        const rd_kafka_ConfigResource_t **results =
            rd_kafka_AlterConfigs_result_resources(r.answer, &n);
        error = n > 0 ? rd_kafka_ConfigResource_error(results[0]) : error;
    }
    return request_end(&r, error);
}

static rd_kafka_resp_err_t configure(rd_kafka_t *rk, int32_t broker, const char *name)
{
    size_t n = 0;
    struct request r = request_begin(rk, broker);
    rd_kafka_ConfigResource_t *wanted = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, name);
    rd_kafka_DescribeConfigs(rk, &wanted, 1, r.options, r.queue);
    rd_kafka_resp_err_t error = request_wait(&r);
    if (error == 0) {
        const rd_kafka_ConfigResource_t **now =
            rd_kafka_DescribeConfigs_result_resources(r.answer, &n);
        error = n > 0 ? rd_kafka_ConfigResource_error(now[0]) : RD_KAFKA_RESP_ERR__BAD_MSG;
        if (error == 0 && merge_settings(now[0], wanted)) {
            error = alter(rk, broker, wanted);
        }
    }
    rd_kafka_ConfigResource_destroy(wanted);
    return request_end(&r, error);
}

/* Kafka refuses a topic whose name differs from another only in '.' and '_'. Such a stream gets its
 * second name. No first name looks like it, because no stream's name begins with '-'. */
static void name_topic(const char *stream, bool second, char out[CAT_REMOTE_NAME_MAX])
{
    if (second) {
        snprintf(out, CAT_REMOTE_NAME_MAX, "draft--%.200s-%016" PRIx64, stream,
                 chassis_fnv1a(stream, strlen(stream)));
    } else {
        snprintf(out, CAT_REMOTE_NAME_MAX, "draft-%.200s", stream);
    }
}

rd_kafka_resp_err_t cat_kafka_topic_open(rd_kafka_t *rk, const char *stream,
                                         const struct cat_engine_plugin_options *options,
                                         char ret_topic[CAT_REMOTE_NAME_MAX])
{
    struct placement at = {.leader = -1};
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
    int n_names = strpbrk(stream, "._") != NULL ? 2 : 1;
    for (int i = 0; i < n_names && error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART; i++) {
        name_topic(stream, i == 1, ret_topic);
        error = find_leader(rk, ret_topic, &at);
    }
    if (error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART) {
        error = RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION;
        for (int i = 0; i < n_names && error == RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION; i++) {
            name_topic(stream, i == 1, ret_topic);
            error = create_replicated(rk, ret_topic, options->replicas, &at);
        }
        check_replicas(options, ret_topic, &at);
        return error;
    }
    check_replicas(options, ret_topic, &at);
    rd_kafka_resp_err_t unset = error == 0 ? configure(rk, at.leader, ret_topic) : 0;
    if (unset == RD_KAFKA_RESP_ERR__TIMED_OUT || unset == RD_KAFKA_RESP_ERR__TRANSPORT) {
        return unset; /* the leader does not answer, which says nothing about the settings */
    }
    if (unset != 0) {
        chassis_log_warn(options->log,
                         "Kafka may remove events by itself: set retention.ms and retention.bytes "
                         "of the topic to -1",
                         chassis_f_str("topic", ret_topic),
                         chassis_f_str("error", rd_kafka_err2str(unset)));
    }
    return error;
}

/* rd_kafka_query_watermark_offsets ignores its timeout before librdkafka 2.3. */
rd_kafka_resp_err_t cat_kafka_topic_offset(rd_kafka_t *rk, const char *topic, int64_t which,
                                           int timeout_ms, int64_t *ret_offset)
{
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_t *partition =
        rd_kafka_topic_partition_list_add(list, topic, KAFKA_PARTITION);
    partition->offset = which;
    rd_kafka_resp_err_t error = rd_kafka_offsets_for_times(rk, list, timeout_ms);
    error = error == 0 ? partition->err : error;
    if (error == 0 && which < 0 && partition->offset < 0) {
        error = RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE;
    }
    *ret_offset = error == 0 ? partition->offset : 0;
    rd_kafka_topic_partition_list_destroy(list);
    return error;
}

rd_kafka_resp_err_t cat_kafka_topic_trim(rd_kafka_t *rk, const char *topic, int64_t offset)
{
    struct request r = request_begin(rk, -1);
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, topic, KAFKA_PARTITION)->offset = offset;
    rd_kafka_DeleteRecords_t *records = rd_kafka_DeleteRecords_new(list);
    rd_kafka_DeleteRecords(rk, &records, 1, r.options, r.queue);
    rd_kafka_DeleteRecords_destroy(records);
    rd_kafka_topic_partition_list_destroy(list);
    rd_kafka_resp_err_t error = request_wait(&r);
    if (error == 0) {
        const rd_kafka_topic_partition_list_t *done =
            rd_kafka_DeleteRecords_result_offsets(r.answer);
        error = done->cnt > 0 ? done->elems[0].err : error;
    }
    return request_end(&r, error);
}

rd_kafka_resp_err_t cat_kafka_topic_delete(rd_kafka_t *rk, const char *topic)
{
    size_t n = 0;
    struct request r = request_begin(rk, -1);
    rd_kafka_DeleteTopic_t *which = rd_kafka_DeleteTopic_new(topic);
    rd_kafka_DeleteTopics(rk, &which, 1, r.options, r.queue);
    rd_kafka_DeleteTopic_destroy(which);
    rd_kafka_resp_err_t error = request_wait(&r);
    if (error == 0) {
        const rd_kafka_topic_result_t **results = rd_kafka_DeleteTopics_result_topics(r.answer, &n);
        error = n > 0 ? rd_kafka_topic_result_error(results[0]) : error;
    }
    return request_end(&r, error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART ? 0 : error);
}
