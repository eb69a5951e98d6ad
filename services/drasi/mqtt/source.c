/* The source MQTT. The broker keeps its session, and a message is acknowledged when it is stored.
 *
 * After a break the broker repeats those whose acknowledgements it has not got. They are the newest
 * stored ones, in their order, and are known by their hashes.
 * The feed's state is a byte of flags, then these hashes, oldest first.
 */
#include <sys/param.h>

#include "base/hash.h"
#include "drasi/connectors/plugin.h"
#include "drasi/connectors/sources/watermark.h"
#include "drasi/mqtt/client.h"

enum {
    BATCH_MAX = 200,
    HASHES_MAX = 256,
    WINDOW_BYTES = 4 * HASHES_MAX,
    REPEATS_BYTES_MAX = 64 << 20,
    LOOK_MS = 100,
    QUIET_MS = 300,    /* without a retained message, before a load may end */
    REPEATS_MS = 2000, /* for the rest of the repeated messages to come */
    DRAIN_MS = 60000,  /* for the queue of a session, if new messages never pause */
    QUEUE_MIN = 20,    /* with fewer messages, the broker's queue has not been full */
    QUEUE_USUAL = 1000,
};

enum flag {
    UNSURE = 1,   /* the broker may have a session without the subscriptions */
    LOST = 2,     /* a session, since the load */
    FITTING = 4,  /* the filters have changed, and nodes or session may not fit them yet */
    QUEUED = 8,   /* so many messages had waited that the broker may have dropped others */
    DOUBLED = 16, /* repeats were stored, since the load */
    QOS_0 = 32,   /* the subscription has no more */
    FETCHED = 64, /* its retained messages did not fit the queue */
};

/* After a subscription, the retained messages come in the session, and then beside it.
 * A session that goes on first brings its queue. If that was long, the nodes are compared with them. */
enum phase { FOLLOWING, DRAINING, RECEIVING, FETCHING, COMPARING };

/* Finds the end of the retained messages of a connection. */
struct lull {
    uint64_t since_ms; /* when the last one came */
    bool asked;        /* for an echo, since then */
};

struct source {
    struct drs_connector *connector;
    struct mqtt_client client;
    struct drs_feed feed;
    uint8_t window[WINDOW_BYTES]; /* the hashes before this connection, if there were that many */
    enum phase phase;
    struct lull lull;
    struct mqtt_seen seen;      /* from RECEIVING on */
    struct mqtt_client fetcher; /* while FETCHING and COMPARING */
    struct mqtt_doubts doubts;
    size_t n_fetched;          /* messages that the session lacked */
    size_t n_queued, n_echoed; /* while DRAINING: messages so far, and up to the last echo */
    uint64_t grace_end_ms; /* until then, senders and broker deliver what an outage has held up */
};

static bool has_flag(const struct source *s, enum flag flag)
{
    return (s->feed.state.data[0] & flag) != 0;
}

static void report_flags(const struct source *s)
{
    if (has_flag(s, QOS_0)) {
        drs_connector_advise(
            s->connector, "the broker grants only QoS 0, so messages are lost while Drasi is away");
    } else if (has_flag(s, FETCHED)) {
        drs_connector_advise(
            s->connector, "the broker's queue is too short for the retained messages, so they were "
                          "fetched with QoS 0, which may lose some: raise max_queued_messages");
    } else {
        drs_connector_advise(s->connector, "");
    }
    if (has_flag(s, LOST)) {
        drs_connector_warn(s->connector, "the broker has lost the session, and with it the "
                                         "messages that came while Drasi was away");
    } else if (has_flag(s, DOUBLED)) {
        drs_connector_warn(
            s->connector,
            "the broker seems to have repeated old messages, which were applied twice");
    }
}

/* The next commit stores it. */
static void raise_flag(struct source *s, enum flag flag)
{
    if (!has_flag(s, flag)) {
        s->feed.state.data[0] |= flag;
        report_flags(s);
    }
}

static int store_flag(struct source *s, enum flag flag, bool on, struct chassis_error *err)
{
    if (has_flag(s, flag) == on) {
        return 0;
    }
    s->feed.state.data[0] ^= flag;
    return drs_feed_commit(&s->feed, true, err);
}

/* --- repeated messages --- */

static size_t count_hashes(const struct source *s)
{
    return (s->feed.state.len - 1) / 4;
}

static uint32_t hash_of(const struct mqtt_message *m)
{
    uint32_t topic = chassis_crc32c(m->packet_id, m->topic.data, m->topic.len + 1);
    return chassis_crc32c(topic, m->payload.data, m->payload.len);
}

static bool ends_with_window(const struct source *s, const struct chassis_buf *hashes)
{
    return hashes->len >= WINDOW_BYTES &&
           memcmp(hashes->data + hashes->len - WINDOW_BYTES, s->window, WINDOW_BYTES) == 0;
}

static void remember(struct source *s, const struct mqtt_message *m)
{
    struct chassis_buf *state = &s->feed.state;
    if (count_hashes(s) == HASHES_MAX) {
        memmove(state->data + 1, state->data + 5, state->len - 5);
        state->len -= 4;
    }
    chassis_buf_append_le32(state, hash_of(m));
    if ((m->resent || s->phase == DRAINING) && ends_with_window(s, state)) {
        raise_flag(s, DOUBLED);
    }
}

/* The length of the run of newest stored messages that the received ones begin with, or that they
 * are the beginning of. A broker may use a packet id again, so a single equal hash proves nothing.
 * But to leave out a whole such run changes no element. */
static size_t count_repeats(const struct source *s)
{
    const struct mqtt_client *m = &s->client;
    uint32_t received[HASHES_MAX] = {0};
    size_t n = MIN(m->n, HASHES_MAX), stored = count_hashes(s);
    for (size_t i = 0; i < n; i++) {
        received[i] = hash_of(&m->messages[i]);
    }
    for (size_t first = 0; first < stored; first++) {
        size_t same = 0, most = MIN(n, stored - first);
        while (same < most &&
               received[same] == chassis_get_le32(s->feed.state.data + 1 + 4 * (first + same))) {
            same++;
        }
        if (same == most) {
            return stored - first;
        }
    }
    return 0;
}

/* More repeats than there are hashes end with all of those. Nothing is sent during the search, not
 * even a ping, so it must be short. */
static int drop_many_repeats(struct source *s, uint64_t until_ms, struct chassis_error *err)
{
    struct mqtt_client *m = &s->client;
    struct chassis_buf hashes = {0};
    size_t n = 0;
    int rc = 0;
    while (rc == 0 && !ends_with_window(s, &hashes)) {
        if (n < m->n && m->messages[n].resent) {
            chassis_buf_append_le32(&hashes, hash_of(&m->messages[n++]));
        } else if (n == m->n && m->bytes < REPEATS_BYTES_MAX && drs_connector_now_ms() < until_ms) {
            rc = mqtt_receive(m, LOOK_MS, n + BATCH_MAX, err);
        } else {
            n = 0;
            break;
        }
    }
    m->messages += n;
    m->n -= n;
    chassis_buf_fini(&hashes);
    return rc;
}

/* With the first messages of a connection. */
static int drop_repeats(struct source *s, struct chassis_error *err)
{
    struct mqtt_client *m = &s->client;
    uint64_t until_ms = drs_connector_now_ms() + REPEATS_MS;
    int rc = 0;
    while (rc == 0 && count_repeats(s) > m->n && drs_connector_now_ms() < until_ms) {
        rc = mqtt_receive(m, LOOK_MS, HASHES_MAX, err);
    }
    size_t n = count_repeats(s);
    if (rc == 0 && n == 0 && count_hashes(s) == HASHES_MAX) {
        memcpy(s->window, s->feed.state.data + 1, WINDOW_BYTES);
        return drop_many_repeats(s, until_ms, err);
    }
    if (n <= m->n) {
        m->messages += n;
        m->n -= n;
    }
    return rc;
}

/* --- following --- */

static int add_message(struct source *s, const struct mqtt_message *message,
                       struct chassis_arena *arena, struct chassis_error *err)
{
    struct drs_feed_change change = {.label = drs_property(s->connector, "label")};
    mqtt_message_read(message, drs_value_get(s->connector->properties, "topics").list, arena,
                      &change);
    s->feed.read = (struct drs_feed_offset){s->feed.read.offset + 1, s->feed.position.load};
    int rc = drs_feed_add(&s->feed, &change, err);
    drs_feed_end_set(&s->feed);
    return rc;
}

static int store_messages(struct source *s, struct chassis_error *err)
{
    struct mqtt_client *m = &s->client;
    int rc = 0;
    if (s->phase == DRAINING && (s->n_queued += m->n) >= QUEUE_MIN) {
        s->feed.state.data[0] |= QUEUED;
    }
    for (size_t i = 0; rc == 0 && i < m->n; i++) {
        rc = add_message(s, &m->messages[i], &m->arena, err);
        if (m->messages[i].packet_id != 0) {
            remember(s, &m->messages[i]);
        }
        if (s->phase >= RECEIVING) {
            mqtt_seen_add(&s->seen, &m->messages[i]);
        }
        if (m->messages[i].retained) {
            s->lull = (struct lull){.since_ms = drs_connector_now_ms()};
        }
    }
    rc = rc == 0 ? drs_feed_commit(&s->feed, m->n != 0, err) : rc;
    mqtt_clear(m);
    return rc;
}

/* Returns 1 when the retained messages have ended, which MQTT does not say. Silence may also be a
 * stall, which an echo rules out. */
static int has_ended(struct lull *lull, struct mqtt_client *m, uint64_t received_ms,
                     struct chassis_error *err)
{
    if (!m->subscribed) {
        lull->since_ms = drs_connector_now_ms();
        return 0;
    }
    if (received_ms < lull->since_ms + QUIET_MS) {
        return 0;
    }
    if (!lull->asked) {
        lull->asked = true;
        return mqtt_echo(m, err);
    }
    return m->echoed;
}

static int begin_fetching(struct source *s, enum phase phase, struct chassis_error *err)
{
    s->phase = phase;
    s->lull = (struct lull){.since_ms = drs_connector_now_ms()};
    int rc = drs_mqtt_open(&s->fetcher, s->connector, MQTT_RETAINED, err);
    if (rc != 0 || (rc = drs_mqtt_log_in(&s->fetcher, err)) != 0) {
        return rc;
    }
    return drs_mqtt_subscribe(&s->fetcher, err);
}

/* Returns 1 when an echo has come back without a message before it. */
static int has_drained(struct source *s, struct chassis_error *err)
{
    if (s->lull.asked && !s->client.echoed) {
        return 0;
    }
    if (s->lull.asked &&
        (s->n_echoed == s->n_queued || drs_connector_now_ms() >= s->lull.since_ms + DRAIN_MS)) {
        return 1;
    }
    s->lull.asked = true;
    s->n_echoed = s->n_queued;
    return mqtt_echo(&s->client, err);
}

static int add_fetched(struct source *s, const struct mqtt_message *message,
                       struct chassis_error *err)
{
    if (s->phase == COMPARING) {
        mqtt_seen_add(&s->seen, &(struct mqtt_message){.topic = message->topic});
        return mqtt_compare(&s->feed, message, &s->fetcher.arena, &s->doubts, err);
    }
    s->n_fetched++;
    return add_message(s, message, &s->fetcher.arena, err);
}

/* One step. Returns 1 at the end. Live messages are the session's. */
static int fetch(struct source *s, struct chassis_error *err)
{
    struct mqtt_client *m = &s->fetcher;
    uint64_t now_ms = drs_connector_now_ms();
    int rc = mqtt_send(m, err);
    rc = rc == 0 ? mqtt_receive(m, LOOK_MS, DRS_WRITES_MAX, err) : rc;
    for (size_t i = 0; rc == 0 && i < m->n; i++) {
        if (!m->messages[i].retained) {
            continue;
        }
        s->lull = (struct lull){.since_ms = drs_connector_now_ms()};
        if (!mqtt_seen_covers(&s->seen, &m->messages[i])) {
            rc = add_fetched(s, &m->messages[i], err);
        }
    }
    mqtt_clear(m);
    return rc == 0 ? has_ended(&s->lull, m, now_ms, err) : rc;
}

/* A node that differs has missed a message, or has had a later one that was not retained. MQTT 3.1.1
 * does not tell which, so it stays. Where nothing is retained, only a very long queue is suspect. */
static int report_doubts(struct source *s, struct chassis_error *err)
{
    struct mqtt_doubts *d = &s->doubts;
    if (d->n_retained == 0 && s->n_queued < QUEUE_USUAL) {
        return 0;
    }
    int rc = mqtt_count_unretained(&s->feed, &s->seen, d, err);
    if (rc == 0 && d->n_differing + d->n_unretained != 0) {
        drs_connector_warn(s->connector,
                           "the broker's queue may have overflowed: %zu nodes differ from their "
                           "retained messages and %zu have none. If all messages are retained, run "
                           "'dctl sources load'. The first is '%s'",
                           d->n_differing, d->n_unretained, d->first);
    }
    return rc;
}

/* A broker may drop even messages with QoS 0 for a client that is slower than itself, and nothing
 * shows that. So a queue that is too short is reported. */
static int end_retained(struct source *s, struct chassis_error *err)
{
    if (s->phase == COMPARING) {
        CHASSIS_TRY(report_doubts(s, err));
    } else if (s->n_fetched >= QUEUE_MIN) {
        raise_flag(s, FETCHED);
    }
    s->phase = FOLLOWING;
    mqtt_close(&s->fetcher);
    mqtt_seen_clear(&s->seen);
    if (s->feed.loading) {
        return drs_feed_end_load(&s->feed, err);
    }
    return store_flag(s, QUEUED, s->doubts.n_differing != 0, err); /* to warn after a restart */
}

static int settle(struct source *s, uint64_t received_ms, struct chassis_error *err)
{
    int rc = 0;
    if (s->client.qos_0) {
        raise_flag(s, QOS_0);
    }
    if (s->phase == DRAINING) {
        rc = has_drained(s, err);
        if (rc > 0) {
            s->phase = FOLLOWING;
            rc = has_flag(s, QUEUED) ? begin_fetching(s, COMPARING, err) : 0;
        }
    } else if (s->phase != FOLLOWING) {
        rc = s->phase == RECEIVING ? has_ended(&s->lull, &s->client, received_ms, err)
                                   : fetch(s, err);
        if (rc <= 0) {
            return rc;
        }
        if (s->phase == RECEIVING && s->seen.n_retained >= QUEUE_MIN) {
            return begin_fetching(s, FETCHING, err);
        }
        rc = end_retained(s, err);
    }
    rc = rc == 0 ? store_flag(s, FITTING, false, err) : rc;
    rc = rc == 0 ? store_flag(s, UNSURE, false, err) : rc;
    if (rc == 0) {
        drs_connector_report(s->connector, NULL);
    }
    return rc;
}

/* A broker has no log to ask. An echo shows at least that the connection is alive. */
static int ask_end(void *data, struct chassis_error *err)
{
    struct source *s = data;
    if (s->phase != FOLLOWING || drs_connector_now_ms() < s->grace_end_ms) {
        return 0;
    }
    int rc = mqtt_echo(&s->client, err);
    return rc == 0 ? 1 : rc;
}

static int is_read(void *data, struct chassis_error *err)
{
    const struct source *s = data;
    return s->client.echoed;
}

static int follow(struct source *s, struct chassis_error *err)
{
    static const struct drs_log_ops log_ops = {ask_end, is_read, NULL};
    struct drs_watermark watermark = {&s->feed, &log_ops, .data = s};
    struct mqtt_client *m = &s->client;
    bool may_repeat = m->has_session;
    int rc = 0;
    s->grace_end_ms = s->feed.first ? 0 : drs_connector_now_ms() + DRS_GRACE_MS;
    if (!s->feed.first &&
        chassis_consensus_version(s->connector->consensus) >= DRS_ENGINE_READINGS) {
        s->feed.resumed_ms = drs_watermark_now_ms(s->connector); /* queued messages come first */
        s->feed.grace_ms = DRS_GRACE_MS;
    }
    while (rc == 0) {
        uint64_t now_ms = drs_connector_now_ms();
        rc = m->n == 0 ? mqtt_send(m, err) : 0;
        rc = rc == 0
                 ? mqtt_receive(m, m->n == 0 && s->phase < FETCHING ? LOOK_MS : 0, BATCH_MAX, err)
                 : rc;
        if (rc == 0 && may_repeat && m->n != 0) {
            may_repeat = false;
            rc = drop_repeats(s, err);
        }
        rc = rc == 0 ? store_messages(s, err) : rc;
        rc = rc == 0 ? settle(s, now_ms, err) : rc;
        if (rc == 0) {
            rc = drs_watermark_poll(&watermark, err);
        }
    }
    return rc;
}

/* --- the session --- */

static int drop_session(struct source *s, struct chassis_error *err)
{
    int rc = drs_mqtt_open(&s->client, s->connector, MQTT_DROP, err);
    rc = rc == 0 ? drs_mqtt_log_in(&s->client, err) : rc;
    mqtt_close(&s->client);
    return rc;
}

static int begin_load(struct source *s, struct chassis_error *err)
{
    chassis_buf_clear(&s->feed.state);
    chassis_buf_append_byte(&s->feed.state, UNSURE);
    int rc = drop_session(s, err);
    return rc == 0 ? drs_feed_begin_load(&s->feed, err) : rc;
}

/* The old session has the old filters. Without a node of its own, a load loses nothing, and
 * removes those of a former label or kind. */
static int change_filters(struct source *s, struct chassis_error *err)
{
    size_t n_nodes = 0;
    s->feed.state.data[0] =
        (uint8_t)((s->feed.state.data[0] & (LOST | DOUBLED)) | UNSURE | FITTING);
    s->feed.state.len = 1;
    int rc = drs_feed_commit(&s->feed, true, err);
    if (rc != 0 || (rc = mqtt_fit_nodes(&s->feed, &n_nodes, err)) != 0) {
        return rc;
    }
    return n_nodes != 0 ? drop_session(s, err) : begin_load(s, err);
}

static int prepare(struct source *s, struct chassis_error *err)
{
    if (!s->feed.loaded || s->feed.state.len == 0) {
        return begin_load(s, err);
    }
    return s->feed.moved || has_flag(s, FITTING) ? change_filters(s, err) : 0;
}

/* A subscription brings the retained messages again, so it is repeated only if it may be missing.
 * That is stored before the broker can make an empty session. */
static int resume(struct source *s, struct chassis_error *err)
{
    struct mqtt_client *m = &s->client;
    struct chassis_error ignored = {0};
    bool was_unsure = has_flag(s, UNSURE);
    int rc = drs_mqtt_open(m, s->connector, MQTT_SESSION, err);
    rc = rc == 0 ? store_flag(s, UNSURE, true, err) : rc;
    rc = rc == 0 ? drs_mqtt_log_in(m, err) : rc;
    if (m->refused) {
        store_flag(s, UNSURE, was_unsure, &ignored);
    }
    if (rc == 0 && !m->has_session && !s->feed.loading && !has_flag(s, FITTING)) {
        rc = store_flag(s, LOST, true, err);
    }
    m->subscribed = m->has_session && !was_unsure;
    if (rc == 0 && !m->subscribed) {
        rc = store_flag(s, QOS_0, false, err); /* the new subscription may get more */
    }
    report_flags(s);
    s->phase = m->subscribed ? DRAINING : RECEIVING;
    s->lull.since_ms = drs_connector_now_ms();
    return rc == 0 && !m->subscribed ? drs_mqtt_subscribe(m, err) : rc;
}

static int mqtt_source(struct drs_connector *c, struct chassis_error *err)
{
    struct source s = {.connector = c, .feed = {.replays = true, .adapts = true}};
    struct chassis_buf origin = {0};
    drs_json_print(drs_value_get(c->properties, "topics"), &origin);
    chassis_buf_append_str(&origin, drs_property(c, "label"));
    int rc = drs_feed_open(&s.feed, c, (const char *)origin.data, err);
    chassis_buf_fini(&origin);
    if (rc == 0 && c->spec.deleting) {
        rc = s.feed.position.load != 0 ? drop_session(&s, err) : 0;
    } else if (rc == 0) {
        rc = prepare(&s, err);
        rc = rc == 0 ? resume(&s, err) : rc;
        rc = rc == 0 ? follow(&s, err) : rc;
    }
    mqtt_close(&s.client);
    mqtt_close(&s.fetcher);
    mqtt_seen_clear(&s.seen);
    drs_feed_close(&s.feed);
    return rc;
}

const struct drs_plugin drs_plugin = {DRS_PLUGIN_VERSION, mqtt_source, NULL};
