#include "drasi/kafka/heartbeats.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "drasi/connectors/sources/envelope.h"

enum {
    JITTER_MS = 1000,
    INTERVAL_MAX_MS = 300000, /* so that a connector that fails again and again is still missed */
    GAP_MAX_MS = 2 * INTERVAL_MAX_MS + JITTER_MS, /* a longer one is always a pause */
    MISSED_MAX = 3,
    COUNT_NEEDED = 2,
};

struct heartbeat_sender {
    uint64_t heard_ms;   /* monotonic: the last sign of life */
    int64_t sent_ms;     /* of the newest heartbeat */
    int64_t gap_ms;      /* before that */
    int64_t interval_ms; /* the longest gap that came twice in a row */
    int64_t steady_ms;   /* those sent earlier follow a pause too closely to count */
    uint64_t count;
    bool is_too_rare; /* the last two gaps were above GAP_MAX_MS, so no heartbeat counts */
};

bool heartbeats_are_in(const struct kafka_topic *topic)
{
    return strncmp(topic->name, DRS_HEARTBEAT_PREFIX, strlen(DRS_HEARTBEAT_PREFIX)) == 0;
}

void heartbeats_init(struct heartbeats *h, const struct kafka_client *client)
{
    *h = (struct heartbeats){client,
                             .senders = chassis_base_zalloc(client->n_topics * sizeof *h->senders)};
    for (size_t i = 0; i < client->n_topics; i++) {
        h->are_read = h->are_read || heartbeats_are_in(&client->topics[i]);
        h->senders[i].heard_ms = drs_connector_now_ms();
    }
}

void heartbeats_fini(struct heartbeats *h)
{
    free(h->senders);
}

static int64_t get_timeout_ms(const struct heartbeats *h)
{
    return (int64_t)h->client->connector->options->sources_timeout_ms;
}

/* Returns 0 if the message is no heartbeat. */
static int64_t read_sent_ms(const struct kafka_message *m)
{
    struct drs_feed_change change;
    struct drs_envelope_facts facts;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    drs_envelope_read(&(struct drs_envelope){m->topic->name, .value = m->value}, drs_null(), &arena,
                      &change, &facts);
    chassis_arena_fini(&arena);
    return facts.heartbeat_ms;
}

/* A connector that starts sends heartbeats while it still looks for its place in the log. So those
 * that follow a pause do not count for a while. */
void heartbeats_take(struct heartbeats *h, const struct kafka_message *m, int64_t moment_ms)
{
    struct heartbeat_sender *s = &h->senders[m->topic - h->client->topics];
    int64_t sent_ms = read_sent_ms(m);
    if (sent_ms == 0) {
        return;
    }
    int64_t gap_ms = s->sent_ms != 0 ? sent_ms - s->sent_ms : 0;
    int64_t repeated_ms = MIN(gap_ms, s->gap_ms);
    s->interval_ms = MAX(s->interval_ms, MIN(repeated_ms, INTERVAL_MAX_MS));
    if (gap_ms < -JITTER_MS || gap_ms > 2 * s->interval_ms + JITTER_MS) {
        s->steady_ms = sent_ms + get_timeout_ms(h);
        s->count = 0;
    }
    s->count += sent_ms >= MAX(moment_ms, s->steady_ms);
    s->is_too_rare = repeated_ms > GAP_MAX_MS;
    s->sent_ms = sent_ms;
    s->gap_ms = gap_ms;
    s->heard_ms = drs_connector_now_ms();
    h->silent = h->silent != m->topic ? h->silent : NULL;
}

void heartbeats_note_snapshot(struct heartbeats *h)
{
    uint64_t now_ms = drs_connector_now_ms();
    for (size_t i = 0; i < h->client->n_topics; i++) {
        h->senders[i].heard_ms = now_ms;
    }
    h->silent = NULL;
}

void heartbeats_reset_counts(struct heartbeats *h)
{
    for (size_t i = 0; i < h->client->n_topics; i++) {
        h->senders[i].count = 0;
    }
}

bool heartbeats_have_passed(const struct heartbeats *h)
{
    for (size_t i = 0; i < h->client->n_topics; i++) {
        if (h->senders[i].count < COUNT_NEEDED && heartbeats_are_in(&h->client->topics[i])) {
            return false;
        }
    }
    return true;
}

/* Debezium sends all heartbeats to the first partition. Unread ones show that it is Drasi that lags. */
bool heartbeats_find_silence(struct heartbeats *h, const int64_t *reached, const int64_t *ends)
{
    h->silent = NULL;
    for (size_t i = 0; h->silent == NULL && i < h->client->n_topics; i++) {
        const struct kafka_topic *t = &h->client->topics[i];
        const struct heartbeat_sender *s = &h->senders[i];
        uint64_t limit_ms = MISSED_MAX * (uint64_t)MAX(get_timeout_ms(h), s->interval_ms);
        if (heartbeats_are_in(t) && drs_connector_now_ms() > s->heard_ms + limit_ms &&
            (t->n_partitions == 0 || reached[t->first] >= ends[t->first])) {
            h->silent = t;
        }
    }
    return h->silent != NULL;
}

static const struct kafka_topic *find_rare_topic(const struct heartbeats *h)
{
    for (size_t i = 0; i < h->client->n_topics; i++) {
        if (h->senders[i].is_too_rare) {
            return &h->client->topics[i];
        }
    }
    return NULL;
}

/* The source goes on reading while it is Failing, because other connectors may still run. */
void heartbeats_report_state(const struct heartbeats *h)
{
    struct chassis_error failure = {0};
    const struct kafka_topic *rare = find_rare_topic(h);
    if (rare != NULL) {
        chassis_error_set(&failure, CHASSIS_UNAVAILABLE,
                          "topic '%s' gets heartbeats more than %d minutes apart, so no timer can "
                          "run: set heartbeat.interval.ms=1000, and see the connector's status in "
                          "Kafka Connect",
                          rare->name, GAP_MAX_MS / 60000);
    } else if (h->silent != NULL && h->silent->n_partitions == 0) {
        chassis_error_set(&failure, CHASSIS_NOT_FOUND,
                          "topic '%s' does not exist: its name must end with the connector's "
                          "topic.prefix, and the connector must run with heartbeat.interval.ms",
                          h->silent->name);
    } else if (h->silent != NULL) {
        chassis_error_set(&failure, CHASSIS_UNAVAILABLE,
                          "topic '%s' gets no heartbeats, so Debezium's connector has failed, is "
                          "paused or lacks heartbeat.interval.ms: see its status in Kafka Connect",
                          h->silent->name);
    }
    drs_connector_report(h->client->connector, failure.code != 0 ? &failure : NULL);
}
