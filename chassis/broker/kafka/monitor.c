#include "broker/kafka/monitor.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "os/os.h"

enum {
    TOPICS_MAX = 1024,
    HEALTHY_PAUSE_MS = 3000,
    UNHEALTHY_PAUSE_MS = 500,
    TIMEOUT_MS = 2000,
    FIRST_ANSWER_MS = 1000,
    SILENCE_TOLERATED_MS = 15000, /* Kafka replaces a dead leader after 9 s */
    FAILURES_TOLERATED = 1,       /* in a row */
    CLOSE_MS = 1000,
};

struct partition {
    int32_t leader;
    int64_t end; /* -1 = unknown */
};

struct topic {
    char *name;
    rd_kafka_topic_t *handle; /* makes the library ask for this topic */
    bool with_ends;
    uint64_t watched_ns;
    enum kafka_presence presence;
    int32_t n_partitions;
    struct partition *partitions;
    char problem[128], replicas[128], silence[400];
    int32_t silent_partition; /* which `silence` names */
    uint64_t tolerated_ns;    /* until when that is no problem */
};

struct address {
    int32_t broker;
    uint32_t hash;
};

struct kafka_monitor {
    const struct kafka_context *context;
    struct kafka_client *client;
    pthread_t thread;
    pthread_mutex_t mutex; /* guards the fields below. Only the thread writes what it has learnt. */
    pthread_cond_t changed;
    bool stopping, has_new_topic, connected;
    unsigned failures;
    unsigned timeouts; /* in a row, of questions that a broker has taken */
    char failure[KAFKA_TEXT_SIZE];
    struct topic *topics[TOPICS_MAX];
    size_t n_topics;
    struct address *addresses; /* of each broker that was ever seen */
    size_t n_addresses;
    unsigned n_moves;
};

void kafka_add_problem(struct chassis_buf *why, const char *format, ...)
{
    struct chassis_buf text = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&text, format, args);
    va_end(args);
    if (why->len == 0 || memmem(why->data, why->len, text.data, text.len) == NULL) {
        chassis_buf_printf(why, "%s%s", why->len != 0 ? "; " : "", (const char *)text.data);
    }
    chassis_buf_fini(&text);
}

static struct topic *find_topic(struct kafka_monitor *m, const char *name)
{
    for (size_t i = 0; i < m->n_topics; i++) {
        if (strcmp(m->topics[i]->name, name) == 0) {
            return m->topics[i];
        }
    }
    return NULL;
}

/* --- the thread --- */

static void note_topic(struct topic *t, const rd_kafka_metadata_topic_t *state)
{
    t->problem[0] = t->replicas[0] = '\0';
    t->presence =
        state->err == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART ? KAFKA_MISSING : KAFKA_NOT_MISSING;
    if (t->presence == KAFKA_MISSING) {
        snprintf(t->problem, sizeof t->problem, "does not exist in Kafka: create it");
    } else if (state->err != 0) {
        snprintf(t->problem, sizeof t->problem, "is not available: %s",
                 rd_kafka_err2str(state->err));
    }
    if (state->partition_cnt > t->n_partitions) {
        t->partitions = chassis_base_realloc(t->partitions,
                                             (size_t)state->partition_cnt * sizeof *t->partitions);
    }
    while (t->n_partitions < state->partition_cnt) {
        t->partitions[t->n_partitions++] = (struct partition){-1, -1};
    }
    for (int i = 0; i < state->partition_cnt; i++) {
        const rd_kafka_metadata_partition_t *p = &state->partitions[i];
        if (p->id >= 0 && p->id < t->n_partitions) {
            t->partitions[p->id].leader = p->leader;
        }
        if (p->leader < 0) {
            snprintf(t->problem, sizeof t->problem, "has no leader for partition %d", (int)p->id);
        } else if (p->isr_cnt < p->replica_cnt) {
            snprintf(t->replicas, sizeof t->replicas,
                     "has %d of %d replicas of partition %d in sync", p->isr_cnt, p->replica_cnt,
                     (int)p->id);
        }
    }
    if (t->problem[0] != '\0' || t->silent_partition >= state->partition_cnt) {
        t->silence[0] = '\0'; /* nobody asks that leader again */
    }
}

static void note_address(struct kafka_monitor *m, const rd_kafka_metadata_broker_t *broker)
{
    uint32_t hash = chassis_crc32c((uint32_t)broker->port, broker->host, strlen(broker->host));
    size_t i = 0;
    while (i < m->n_addresses && m->addresses[i].broker != broker->id) {
        i++;
    }
    if (i == m->n_addresses) {
        m->addresses = chassis_base_realloc(m->addresses, ++m->n_addresses * sizeof *m->addresses);
    } else if (m->addresses[i].hash != hash) {
        m->n_moves++;
    }
    m->addresses[i] = (struct address){broker->id, hash};
}

static void set_connected(struct kafka_monitor *m, bool connected)
{
    const struct kafka_host *host = m->context->host;
    host->gauge_add(host->connected, (int)connected - (int)m->connected);
    m->connected = connected;
}

/* An outage of the cluster is over for a topic only when its leader answers too. */
static void note_outage(struct kafka_monitor *m)
{
    for (size_t i = 0; i < m->n_topics; i++) {
        struct topic *t = m->topics[i];
        if (t->with_ends && t->n_partitions != 0 && t->silence[0] == '\0') {
            snprintf(t->silence, sizeof t->silence, "has not answered since Kafka's outage");
            t->silent_partition = 0;
        }
        t->tolerated_ns = 0;
    }
}

/* Returns the answer, or NULL. */
static const rd_kafka_metadata_t *ask_for_topics(struct kafka_monitor *m)
{
    const rd_kafka_metadata_t *answer = NULL;
    rd_kafka_resp_err_t error = rd_kafka_metadata(m->client->rk, 0, NULL, &answer, TIMEOUT_MS);
    rd_kafka_poll(m->client->rk, 0); /* its log has the cause of a failure */
    pthread_mutex_lock(&m->mutex);
    m->timeouts = error == RD_KAFKA_RESP_ERR__TIMED_OUT ? m->timeouts + 1 : 0;
    m->failures = error != 0 ? m->failures + 1 : 0;
    if (error == 0) {
        kafka_connection_forget_failure(m->client->connection);
    } else if (!kafka_connection_get_failure(m->client->connection, m->failure)) {
        snprintf(m->failure, sizeof m->failure, "%s", rd_kafka_err2str(error));
    }
    if (error == 0 || m->failures > FAILURES_TOLERATED) {
        set_connected(m, error == 0);
    }
    if (m->failures > FAILURES_TOLERATED) {
        note_outage(m);
    }
    for (int i = 0; error == 0 && i < answer->topic_cnt; i++) {
        struct topic *t = find_topic(m, answer->topics[i].topic);
        if (t != NULL) {
            note_topic(t, &answer->topics[i]);
        }
    }
    for (int i = 0; error == 0 && i < answer->broker_cnt; i++) {
        note_address(m, &answer->brokers[i]);
    }
    pthread_cond_broadcast(&m->changed);
    pthread_mutex_unlock(&m->mutex);
    return error == 0 ? answer : NULL;
}

static void note_end(struct topic *t, const rd_kafka_topic_partition_t *p, bool is_silent,
                     const rd_kafka_metadata_broker_t *leader)
{
    if (p->err == 0 && p->offset >= 0) {
        t->partitions[p->partition].end = p->offset;
    }
    if (is_silent) {
        if (t->silence[0] == '\0') {
            t->tolerated_ns = chassis_os_monotonic_ns() + SILENCE_TOLERATED_MS * CHASSIS_NS_PER_MS;
        }
        snprintf(t->silence, sizeof t->silence,
                 "has a leader that does not answer: broker %d at %s:%d, for partition %d",
                 (int)leader->id, leader->host, leader->port, (int)p->partition);
        t->silent_partition = p->partition;
    } else if (t->silent_partition == p->partition) {
        t->silence[0] = '\0';
    }
}

/* Each leader is asked alone, because the library drops all answers if one is missing. */
static void ask_for_ends(struct kafka_monitor *m, const rd_kafka_metadata_broker_t *leader)
{
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(0);
    pthread_mutex_lock(&m->mutex);
    for (size_t i = 0; i < m->n_topics && !m->stopping; i++) {
        const struct topic *t = m->topics[i];
        for (int32_t p = 0; t->with_ends && t->problem[0] == '\0' && p < t->n_partitions; p++) {
            if (t->partitions[p].leader == leader->id) {
                rd_kafka_topic_partition_list_add(list, t->name, p)->offset = RD_KAFKA_OFFSET_END;
            }
        }
    }
    pthread_mutex_unlock(&m->mutex);
    rd_kafka_resp_err_t error =
        list->cnt != 0 ? rd_kafka_offsets_for_times(m->client->rk, list, TIMEOUT_MS) : 0;
    bool is_silent = error == RD_KAFKA_RESP_ERR__TIMED_OUT || error == RD_KAFKA_RESP_ERR__TRANSPORT;
    pthread_mutex_lock(&m->mutex);
    for (int i = 0; i < list->cnt; i++) {
        note_end(find_topic(m, list->elems[i].topic), &list->elems[i], is_silent, leader);
    }
    pthread_mutex_unlock(&m->mutex);
    rd_kafka_topic_partition_list_destroy(list);
}

/* False if the thread is to end. */
static bool await_next_round(struct kafka_monitor *m, bool answered)
{
    pthread_mutex_lock(&m->mutex);
    bool healthy = answered;
    for (size_t i = 0; i < m->n_topics; i++) {
        const struct topic *t = m->topics[i];
        /* That one is watched also by a service that has no use for it, or no right. */
        bool is_spare = !t->with_ends && strcmp(t->name, m->context->settings.dead_letters) == 0;
        healthy = healthy && (is_spare || t->problem[0] == '\0');
    }
    uint64_t until_ns = chassis_os_monotonic_ns() +
                        (healthy ? HEALTHY_PAUSE_MS : UNHEALTHY_PAUSE_MS) * CHASSIS_NS_PER_MS;
    while (!m->stopping && !m->has_new_topic &&
           chassis_os_cond_wait_until(&m->changed, &m->mutex, until_ns)) {
    }
    m->has_new_topic = false;
    bool goes_on = !m->stopping;
    pthread_mutex_unlock(&m->mutex);
    return goes_on;
}

static void *run_monitor(void *data)
{
    struct kafka_monitor *m = data;
    for (bool answered = false; await_next_round(m, answered);) {
        const rd_kafka_metadata_t *cluster = ask_for_topics(m);
        answered = cluster != NULL;
        kafka_connection_tend(m->client->connection);
        if (answered) {
            for (int i = 0; i < cluster->broker_cnt; i++) {
                ask_for_ends(m, &cluster->brokers[i]);
            }
            rd_kafka_metadata_destroy(cluster);
        }
    }
    return NULL;
}

/* --- for the other parts --- */

void kafka_monitor_watch(struct kafka_monitor *m, const char *topic, bool with_ends)
{
    pthread_mutex_lock(&m->mutex);
    struct topic *t = find_topic(m, topic);
    if (t == NULL && m->n_topics < TOPICS_MAX) {
        t = m->topics[m->n_topics++] = chassis_base_zalloc(sizeof *t);
        t->name = chassis_base_strdup(topic);
        t->handle = rd_kafka_topic_new(m->client->rk, topic, NULL);
        t->watched_ns = chassis_os_monotonic_ns();
        m->has_new_topic = true;
        pthread_cond_broadcast(&m->changed);
    }
    if (t != NULL && with_ends) {
        t->with_ends = true;
    }
    pthread_mutex_unlock(&m->mutex);
}

enum kafka_presence kafka_monitor_await_presence(struct kafka_monitor *m, const char *topic)
{
    pthread_mutex_lock(&m->mutex);
    const struct topic *t = find_topic(m, topic);
    while (t != NULL && t->presence == KAFKA_PRESENCE_UNKNOWN && !m->stopping &&
           chassis_os_cond_wait_until(&m->changed, &m->mutex,
                                      t->watched_ns + FIRST_ANSWER_MS * CHASSIS_NS_PER_MS)) {
    }
    enum kafka_presence presence = t != NULL ? t->presence : KAFKA_NOT_MISSING;
    if (presence == KAFKA_PRESENCE_UNKNOWN && m->timeouts > FAILURES_TOLERATED) {
        presence = KAFKA_NOT_MISSING;
    }
    pthread_mutex_unlock(&m->mutex);
    return presence;
}

unsigned kafka_monitor_count_moves(struct kafka_monitor *m)
{
    pthread_mutex_lock(&m->mutex);
    unsigned n = m->n_moves;
    pthread_mutex_unlock(&m->mutex);
    return n;
}

int32_t kafka_monitor_count_partitions(struct kafka_monitor *m, const char *topic)
{
    pthread_mutex_lock(&m->mutex);
    const struct topic *t = find_topic(m, topic);
    int32_t n = t != NULL ? t->n_partitions : 0;
    pthread_mutex_unlock(&m->mutex);
    return n;
}

int64_t kafka_monitor_get_end(struct kafka_monitor *m, const char *topic, int32_t partition)
{
    pthread_mutex_lock(&m->mutex);
    const struct topic *t = find_topic(m, topic);
    int64_t end = t != NULL && partition < t->n_partitions ? t->partitions[partition].end : -1;
    pthread_mutex_unlock(&m->mutex);
    return end;
}

bool kafka_monitor_explain_cluster(struct kafka_monitor *m, struct chassis_buf *why)
{
    pthread_mutex_lock(&m->mutex);
    bool failing = m->failures > FAILURES_TOLERATED;
    if (failing) {
        kafka_add_problem(why, "no broker of Kafka answers: %s", m->failure);
    }
    pthread_mutex_unlock(&m->mutex);
    return failing;
}

static bool explain(struct kafka_monitor *m, const char *topic, bool is_delay,
                    struct chassis_buf *why)
{
    pthread_mutex_lock(&m->mutex);
    const struct topic *t = find_topic(m, topic);
    const char *text = t == NULL               ? ""
                       : !is_delay             ? t->problem
                       : t->silence[0] != '\0' ? t->silence
                                               : t->replicas;
    bool found = text[0] != '\0';
    if (found) {
        kafka_add_problem(why, "the topic '%s' %s", topic, text);
    }
    pthread_mutex_unlock(&m->mutex);
    return found;
}

bool kafka_monitor_explain_topic(struct kafka_monitor *m, const char *topic,
                                 struct chassis_buf *why)
{
    return explain(m, topic, false, why);
}

bool kafka_monitor_explain_delay(struct kafka_monitor *m, const char *topic,
                                 struct chassis_buf *why)
{
    return explain(m, topic, true, why);
}

void kafka_monitor_explain_silence(struct kafka_monitor *m, const char *topic,
                                   struct chassis_buf *why)
{
    pthread_mutex_lock(&m->mutex);
    const struct topic *t = find_topic(m, topic);
    if (t != NULL && t->silence[0] != '\0' && chassis_os_monotonic_ns() > t->tolerated_ns) {
        kafka_add_problem(why, "the topic '%s' %s", topic, t->silence);
    }
    pthread_mutex_unlock(&m->mutex);
}

/* --- opening and closing --- */

static void free_monitor(struct kafka_monitor *m)
{
    for (size_t i = 0; i < m->n_topics; i++) {
        if (m->topics[i]->handle != NULL) {
            rd_kafka_topic_destroy(m->topics[i]->handle);
        }
        free(m->topics[i]->name);
        free(m->topics[i]->partitions);
        free(m->topics[i]);
    }
    if (m->client != NULL) {
        kafka_client_close(m->client, CLOSE_MS);
    }
    pthread_cond_destroy(&m->changed);
    pthread_mutex_destroy(&m->mutex);
    free(m->addresses);
    free(m);
}

/* The client is a consumer without a group. So it needs no right to write, and the library
 * validates the properties of consumers at the start. */
int kafka_monitor_open(const struct kafka_context *context, struct kafka_monitor **ret_monitor,
                       struct chassis_error *err)
{
    static const char *const properties[] = {"session.timeout.ms", KAFKA_SESSION_MS, NULL};
    struct kafka_monitor *m = chassis_base_zalloc(sizeof *m);
    m->context = context;
    pthread_mutex_init(&m->mutex, NULL);
    pthread_cond_init(&m->changed, NULL);
    int rc = kafka_client_open(context, RD_KAFKA_CONSUMER, rd_kafka_conf_new(), properties, m,
                               &m->client, err);
    if (rc == 0) { /* without any topic, the library would ask for all */
        kafka_monitor_watch(m, context->settings.dead_letters, false);
        rc = kafka_thread_start("kafka-monitor", run_monitor, m, &m->thread, err);
    }
    if (rc != 0) {
        free_monitor(m);
        return rc;
    }
    *ret_monitor = m;
    return 0;
}

void kafka_monitor_stop(struct kafka_monitor *m)
{
    pthread_mutex_lock(&m->mutex);
    m->stopping = true;
    pthread_cond_broadcast(&m->changed);
    pthread_mutex_unlock(&m->mutex);
}

void kafka_monitor_close(struct kafka_monitor *m)
{
    kafka_monitor_stop(m);
    pthread_join(m->thread, NULL);
    set_connected(m, false);
    free_monitor(m);
}
