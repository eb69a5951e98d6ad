/* The broker "catalyst": opening, connections, closing. */
#include <stdio.h>

#include "base/fault.h"
#include "base/host_port.h"
#include "broker/broker.h"
#include "broker/internal.h"
#include "broker/kafka/settings.h"
#include "broker/metrics.h"
#include "os/os.h"
#include "rpc/client/cluster.h"
#include "config/redact.h"

enum { TOKEN_ATTEMPTS = 4 }; /* about a second */

struct session broker_session(const struct catalyst_broker *b, const char *what,
                              const struct session_ops *ops, void *data)
{
    return (struct session){.client = b->client,
                            .executor = b->loop,
                            .ops = ops,
                            .data = data,
                            .backoff = b->backoff,
                            .log = b->log,
                            .level = CHASSIS_LOG_WARN,
                            .what = what,
                            .token_attempts = TOKEN_ATTEMPTS};
}

bool broker_open(struct session *s, const struct chassis_method *method)
{
    if (CHASSIS_FAULT("broker.open")) {
        session_fail(s, CHASSIS_UNAVAILABLE, "fault injected");
        return false;
    }
    return session_open(s, method, NULL);
}

/* --- opening --- */

/* "http://host:port,…", "host:port" or a registered name. */
int chassis_broker_target(const char *url, char *out, size_t size, struct chassis_error *err)
{
    size_t n = 0;
    bool name = strchr(url, ':') == NULL;
    if (kafka_is_url(url)) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "brokers.catalyst.url: this program needs Catalyst, and cannot "
            "use Kafka in its place: give Kafka's URL only to your own services");
    }
    if (url[0] == '\0' || strlen(url) + sizeof "draft:///" > size) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "brokers.catalyst.url '%s': must be "
                                 "http://host:port or a registered name",
                                 url);
    }
    if (name || strncmp(url, "draft://", 8) == 0) {
        snprintf(out, size, "%s%s", name ? "draft:///" : "", url);
        return 0;
    }
    for (const char *p = url; *p != '\0';) {
        size_t len = strcspn(p, ",");
        char address[HOST_SIZE];
        if (!host_port_endpoint(chassis_view(p, len), address)) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "brokers.catalyst.url '%s': must be http://host:port",
                                     config_quote_value(url).text);
        }
        if (n + strlen(address) + 2 > size) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "brokers.catalyst.url: too many addresses");
        }
        n += (size_t)snprintf(out + n, size - n, "%s%s", n != 0 ? "," : "", address);
        p += len + (p[len] == ',');
    }
    return 0;
}

void chassis_broker_watch_cluster(struct chassis_client *client)
{
    rpc_client_watch_cluster(client, &(struct rpc_cluster_options){.service = "catalyst"});
}

static void broker_free(struct catalyst_broker *b)
{
    pthread_cond_destroy(&b->changed);
    pthread_mutex_destroy(&b->mutex);
    free(b->url);
    free(b->service);
    free(b->source);
    free(b);
}

static void init_metrics(struct catalyst_broker *b)
{
    struct broker_metrics m = broker_get_metrics();
    b->published = m.published;
    b->refused = m.refused;
    b->received = m.received;
    b->failed = m.failed;
    b->gaps = m.gaps;
    b->waiting = m.waiting;
}

static uint64_t or_default(uint64_t value, uint64_t otherwise)
{
    return value != 0 ? value : otherwise;
}

static void close_broker(struct chassis_broker *broker, uint64_t flush_ms);

bool catalyst_is_on_loop(struct chassis_broker *broker)
{
    return broker->ops->close == close_broker &&
           chassis_is_current(chassis_container_of(broker, struct catalyst_broker, broker)->loop);
}

void catalyst_gather(struct chassis_broker *broker, bool gathering)
{
    if (broker != NULL && broker->ops->close == close_broker) {
        struct catalyst_broker *b = chassis_container_of(broker, struct catalyst_broker, broker);
        chassis_os_call(b->loop, gathering ? subscriptions_gather : subscriptions_start, b);
    }
}

static int open_broker(const struct chassis_broker_options *o, struct chassis_broker **ret_broker,
                       struct chassis_error *err)
{
    static const struct chassis_broker_ops ops = {.publish = publisher_publish,
                                                  .subscribe = subscription_open,
                                                  .unsubscribe = subscription_close,
                                                  .close = close_broker,
                                                  .problems = subscriptions_problems,
                                                  .outbox_problems = publisher_problems};
    char target[1024], source[300];
    int rc = chassis_broker_target(o->url, target, sizeof target, err);
    if (rc != 0) {
        return rc;
    }
    struct catalyst_broker *b = chassis_base_zalloc(sizeof *b);
    b->broker.ops = &ops;
    b->loop = o->loop;
    b->workers = o->workers;
    b->log = chassis_log_module("broker");
    b->url = chassis_base_strdup(o->url);
    b->service = chassis_base_strdup(o->service);
    snprintf(source, sizeof source, "/%s", o->service);
    b->source = chassis_base_strdup(source);
    b->backoff.min_ms = or_default(o->backoff_min_ms, 100);
    b->backoff.max_ms = or_default(o->backoff_max_ms, 5000);
    b->outbox_events_max = (uint32_t)or_default(o->outbox_events_max, 8192);
    b->outbox_bytes_max = or_default(o->outbox_bytes_max, 16 << 20);
    pthread_mutex_init(&b->mutex, NULL);
    pthread_cond_init(&b->changed, NULL);
    chassis_list_init(&b->subscriptions);
    init_metrics(b);
    struct chassis_client_options client = {
        .target = target,
        .target_key = "brokers.catalyst.url",
        .tls = o->tls,
        .ca = o->ca,
        .token_now = o->token_now,
        .token_data = o->token_data,
        .resolver = o->resolver,
        .executor = o->loop,
        .attempts_max = 1, /* the sessions try again */
        .keepalive_ms = (uint32_t)or_default(o->keepalive_ms, CHASSIS_KEEPALIVE_MS),
    };
    rc = chassis_client_new(&client, &b->client, err);
    if (rc != 0) {
        broker_free(b);
        return chassis_error_wrap(err, "brokers.catalyst.url '%s'", o->url);
    }
    chassis_broker_watch_cluster(b->client);
    publisher_init(b);
    *ret_broker = &b->broker;
    return 0;
}

const struct chassis_broker_plugin chassis_broker_catalyst = {.kind = "catalyst",
                                                              .open = open_broker};

/* --- closing --- */

/* Waits until all published events are acknowledged and the subscriptions have ended. */
static void wait_flushed(struct catalyst_broker *b, uint64_t flush_ms)
{
    uint64_t deadline_ns = chassis_os_monotonic_ns() + flush_ms * CHASSIS_NS_PER_MS;
    pthread_mutex_lock(&b->mutex);
    while ((b->events != 0 || b->subscribed != 0) &&
           chassis_os_cond_wait_until(&b->changed, &b->mutex, deadline_ns)) {
    }
    uint32_t left = b->events;
    b->closing = true;
    pthread_mutex_unlock(&b->mutex);
    if (left != 0) {
        chassis_log_warn(b->log, "closing before everything published was acknowledged",
                         chassis_f_u64("events", left), chassis_f_str("url", b->url));
    }
}

static void close_on_loop(void *broker)
{
    publisher_fini(broker);
    subscriptions_free(broker);
}

static void close_broker(struct chassis_broker *broker, uint64_t flush_ms)
{
    struct catalyst_broker *b = chassis_container_of(broker, struct catalyst_broker, broker);
    chassis_os_call(b->loop, subscriptions_refuse, b);
    subscriptions_quiesce(b); /* so events from the last handlers are flushed, too */
    chassis_os_call(b->loop, subscriptions_stop, b);
    wait_flushed(b, flush_ms);
    chassis_os_call(b->loop, close_on_loop, b);
    chassis_client_free(b->client);
    broker_free(b);
}
