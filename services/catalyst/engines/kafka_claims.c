/* The admin API is not used for a group: librdkafka uses freed memory when a coordinator comes back
 * after such a request has timed out. */
#include "catalyst/engines/kafka_claims.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "catalyst/engines/kafka_topic.h"
#include "os/os.h"

#define OWNERS "draft-owners" /* the consumer group */

enum { SILENCE_MS = 15000, CLOSE_MS = 1000 };

struct cat_kafka_claims {
    const struct cat_engine_plugin_options *options;
    struct kafka_certificate certificate;
    pthread_mutex_t mutex; /* guards the rest */
    struct kafka_connection *connection;
    uint64_t silent_ns;          /* since when its requests time out; 0 = they do not */
    rd_kafka_resp_err_t refusal; /* Kafka's last answer, which the library does not repeat */
};

static int open_client(struct cat_kafka_claims *c, struct kafka_connection **ret_connection,
                       struct chassis_error *err)
{
    /* clang-format off */
    static const char *const properties[] = {
        "enable.auto.commit", "false",
        "group.id", OWNERS, /* it never joins */
        "session.timeout.ms", "3000", /* for so long a claim waits for a coordinator */
        NULL};
    /* clang-format on */
    struct kafka_connection_options consumer = {.type = RD_KAFKA_CONSUMER,
                                                .properties = properties};
    return cat_kafka_connect(c->options, c->certificate, consumer, ret_connection, err);
}

int cat_kafka_claims_open(const struct cat_engine_plugin_options *options,
                          struct kafka_certificate certificate,
                          struct cat_kafka_claims **ret_claims, struct chassis_error *err)
{
    struct cat_kafka_claims *c = chassis_base_zalloc(sizeof *c);
    c->options = options;
    c->certificate = certificate;
    int rc = open_client(c, &c->connection, err);
    if (rc != 0) {
        free(c);
        return rc;
    }
    pthread_mutex_init(&c->mutex, NULL);
    *ret_claims = c;
    return 0;
}

void cat_kafka_claims_close(struct cat_kafka_claims *c)
{
    (void)kafka_connection_close(c->connection, CLOSE_MS);
    pthread_mutex_destroy(&c->mutex);
    free(c);
}

void cat_kafka_claims_tend(struct cat_kafka_claims *c)
{
    if (pthread_mutex_trylock(&c->mutex) == 0) {
        rd_kafka_poll(kafka_connection_get_client(c->connection), 0);
        kafka_connection_tend(c->connection);
        pthread_mutex_unlock(&c->mutex);
    }
}

/* Takes the mutex. If no new client can be made, the old one stays. */
static rd_kafka_t *begin_request(struct cat_kafka_claims *c)
{
    struct kafka_connection *renewed = NULL;
    struct chassis_error ignored = {0};
    pthread_mutex_lock(&c->mutex);
    if (c->silent_ns != 0 &&
        chassis_os_monotonic_ns() > c->silent_ns + SILENCE_MS * CHASSIS_NS_PER_MS &&
        open_client(c, &renewed, &ignored) == 0) {
        (void)kafka_connection_close(c->connection, CLOSE_MS);
        c->connection = renewed;
        c->silent_ns = 0;
    }
    return kafka_connection_get_client(c->connection);
}

static int end_request(struct cat_kafka_claims *c, rd_kafka_resp_err_t error, const char *what,
                       const char *topic, struct chassis_error *err)
{
    if (error >= 0) { /* the library's own codes are negative */
        c->silent_ns = 0;
        c->refusal = error;
    } else if (c->silent_ns == 0) {
        c->silent_ns = chassis_os_monotonic_ns();
    }
    if (error < 0 && c->refusal == RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED) {
        error = c->refusal;
    }
    int rc = error != 0 ? cat_kafka_failed(c->connection, error, err, what, topic) : 0;
    pthread_mutex_unlock(&c->mutex);
    return rc;
}

static rd_kafka_topic_partition_list_t *list_partition(const char *topic)
{
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, topic, KAFKA_PARTITION);
    return list;
}

/* The library reports a missing right on the group once, and then only waits for a coordinator. */
static rd_kafka_resp_err_t explain_timeout(rd_kafka_t *rk)
{
    rd_kafka_queue_t *queue = rd_kafka_queue_get_consumer(rk);
    rd_kafka_event_t *event = rd_kafka_queue_poll(queue, 0);
    rd_kafka_resp_err_t error = event != NULL ? rd_kafka_event_error(event) : 0;
    rd_kafka_event_destroy(event);
    rd_kafka_queue_destroy(queue);
    return error != 0 ? error : RD_KAFKA_RESP_ERR__TIMED_OUT;
}

static rd_kafka_resp_err_t fetch_claim(rd_kafka_t *rk, const char *topic,
                                       char ret_claim[CAT_REMOTE_CLAIM_MAX])
{
    rd_kafka_topic_partition_list_t *list = list_partition(topic);
    const rd_kafka_topic_partition_t *found = list->elems;
    rd_kafka_resp_err_t error = rd_kafka_committed(rk, list, CAT_REMOTE_CHECK_MS);
    error = error == RD_KAFKA_RESP_ERR__TIMED_OUT ? explain_timeout(rk) : error;
    error = error != 0 ? error : found->err;
    bool some = error == 0 && found->metadata != NULL;
    snprintf(ret_claim, CAT_REMOTE_CLAIM_MAX, "%.*s", some ? (int)found->metadata_size : 0,
             some ? (const char *)found->metadata : "");
    rd_kafka_topic_partition_list_destroy(list);
    return error;
}

static rd_kafka_resp_err_t commit_claim(rd_kafka_t *rk, const char *topic, const char *claim)
{
    rd_kafka_topic_partition_list_t *list = list_partition(topic);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(rk);
    list->elems->offset = 0;
    list->elems->metadata = chassis_base_strdup(claim); /* freed with the list */
    list->elems->metadata_size = strlen(claim);
    rd_kafka_resp_err_t error = rd_kafka_commit_queue(rk, list, queue, NULL, NULL);
    if (error == 0) {
        rd_kafka_event_t *answer = rd_kafka_queue_poll(queue, CAT_REMOTE_CHECK_MS);
        error = answer != NULL ? rd_kafka_event_error(answer) : RD_KAFKA_RESP_ERR__TIMED_OUT;
        rd_kafka_event_destroy(answer);
    }
    rd_kafka_queue_destroy(queue);
    rd_kafka_topic_partition_list_destroy(list);
    return error;
}

int cat_kafka_claims_get(struct cat_kafka_claims *c, const char *topic,
                         char ret_claim[CAT_REMOTE_CLAIM_MAX], struct chassis_error *err)
{
    rd_kafka_resp_err_t error = fetch_claim(begin_request(c), topic, ret_claim);
    return end_request(c, error, "ask group '" OWNERS "' for topic", topic, err);
}

int cat_kafka_claims_set(struct cat_kafka_claims *c, const char *topic, const char *claim,
                         struct chassis_error *err)
{
    rd_kafka_resp_err_t error = commit_claim(begin_request(c), topic, claim);
    return end_request(c, error, "commit in group '" OWNERS "' for topic", topic, err);
}
