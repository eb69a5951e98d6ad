/* Boot stages for brokers and subscriptions. */
#include "broker/broker.h"
#include "broker/broker.h"
#include "broker/engines.h"
#include "runtime/internal.h"
#include "runtime/kafka_keys.h"

enum { FLUSH_MS = 2000 };

const char *chassis_runtime_broker_url(struct chassis *c, const char *kind)
{
    const struct chassis_config_pairs *urls = &c->settings.broker_urls;
    for (size_t i = 0; i < urls->n; i++) {
        if (strcmp(urls->items[i].name, kind) == 0 && urls->items[i].value[0] != '\0') {
            return urls->items[i].value;
        }
    }
    return NULL;
}

static int read_secret(void *c, const char *name, struct chassis_buf *ret_secret,
                       struct chassis_error *err)
{
    return chassis_secret(c, name, ret_secret, err);
}

/* The scheme of brokers.catalyst.url chooses the engine. Draft's own services need Catalyst, and a
 * service in the test kit has no other. */
static int open_broker(struct chassis *c, struct runtime_broker *b,
                       const struct chassis_broker_options *options, struct chassis_error *err)
{
    char plugin[PATH_MAX];
    struct kafka_settings kafka = runtime_kafka_settings(options->url);
    kafka.read_secret = read_secret;
    kafka.data = c;
    kafka.caller_resends = &broker_caller_resends;
    struct broker_engines_options engines = {options, runtime_second_broker_url(), &kafka, plugin};
    if (strcmp(b->plugin->kind, "catalyst") != 0 || c->platform || c->in_memory ||
        (kafka.url == NULL && engines.second_url == NULL)) {
        return b->plugin->open(options, &b->broker, err);
    }
    runtime_plugin_path(KAFKA_PLUGIN_FILE, plugin);
    return broker_engines_open(&engines, &b->broker, err);
}

int stage_brokers(struct chassis *c, struct chassis_error *err)
{
    for (unsigned i = 0; i < c->n_brokers; i++) {
        struct runtime_broker *b = &c->brokers[i];
        const char *url = chassis_runtime_broker_url(c, b->plugin->kind);
        if (url == NULL) {
            continue;
        }
        struct chassis_broker_options options = {
            .url = url,
            .service = c->settings.name,
            .loop = chassis_loop_executor(c->loop),
            .workers = chassis_os_pool_executor(c->workers),
            .tls = c->tls,
            .ca = c->tls_files.ca,
            .resolver = c->resolver,
            .token_now = c->token_now,
            .token_data = c->registry,
        };
        int rc = open_broker(c, b, &options, err);
        if (rc != 0) {
            unstage_brokers(c);
            return rc;
        }
    }
    return 0;
}

void unstage_brokers(struct chassis *c)
{
    for (unsigned i = 0; i < c->n_brokers; i++) {
        struct chassis_broker *broker = c->brokers[i].broker;
        if (broker != NULL) {
            broker->ops->close(broker, FLUSH_MS);
            c->brokers[i].broker = NULL;
        }
    }
}

/* The service stays ready: its calls may work, and what it misses waits in the stream. */
static enum chassis_check_state check_subscriptions(void *data, struct chassis_buf *ret_why)
{
    struct chassis *c = data;
    for (unsigned i = 0; i < c->n_brokers; i++) {
        struct chassis_broker *broker = c->brokers[i].broker;
        if (broker != NULL && broker->ops->problems != NULL) {
            broker->ops->problems(broker, ret_why);
        }
    }
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

static enum chassis_check_state check_publishing(void *data, struct chassis_buf *ret_why)
{
    struct chassis *c = data;
    for (unsigned i = 0; i < c->n_brokers; i++) {
        struct chassis_broker *broker = c->brokers[i].broker;
        if (broker != NULL && broker->ops->outbox_problems != NULL) {
            broker->ops->outbox_problems(broker, ret_why);
        }
    }
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

static int subscribe_all(struct chassis *c, struct chassis_error *err)
{
    for (unsigned i = 0; i < c->n_subscriptions; i++) {
        struct runtime_subscription *s = &c->subscriptions[i];
        struct chassis_broker *broker = chassis_broker(c, s->kind);
        int rc = broker != NULL
                     ? chassis_subscribe(broker, s->type, &s->options, s->handler, s->data,
                                         &s->subscription, err)
                     : chassis_error_set(err, CHASSIS_CONFIG,
                                         "brokers.%s.url is not set, and this service lives on "
                                         "events ('%s')",
                                         s->kind, s->type != NULL ? s->type : "*");
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

int stage_subscriptions(struct chassis *c, struct chassis_error *err)
{
    for (unsigned i = 0; i < c->n_brokers; i++) {
        if (c->brokers[i].broker != NULL) {
            chassis_with_check(c, "subscriptions", check_subscriptions, c);
            chassis_with_check(c, "publishing", check_publishing, c);
            break;
        }
    }
    if (c->n_subscriptions == 0) {
        return 0;
    }
    broker_gather_begin(chassis_broker(c, "catalyst"));
    int rc = subscribe_all(c, err);
    if (rc != 0) {
        unstage_subscriptions(c);
    }
    broker_gather_end(chassis_broker(c, "catalyst"));
    return rc;
}

void unstage_subscriptions(struct chassis *c)
{
    for (unsigned i = c->n_subscriptions; i-- > 0;) {
        chassis_unsubscribe(c->subscriptions[i].subscription);
        c->subscriptions[i].subscription = NULL;
    }
}
