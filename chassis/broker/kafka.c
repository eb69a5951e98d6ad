#include "broker/kafka.h"

#include <pthread.h>

#include "base/assert.h"
#include "broker/metrics.h"
#include "broker/tracing.h"
#include "os/plugins.h"

struct kafka_handler {
    chassis_event_fn fn;
    void *data;
    const char *group; /* the plugin's, which outlives the handler */
    struct broker_handler_metrics metrics;
    char name[];
};

static struct kafka_host host;
static struct broker_metrics metrics;

static struct kafka_handler *new_handler(const char *name, const char *group, chassis_event_fn fn,
                                         void *data)
{
    size_t size = strlen(name) + 1;
    struct kafka_handler *h = chassis_base_alloc(sizeof *h + size);
    *h = (struct kafka_handler){fn, data, group, broker_get_handler_metrics(name)};
    memcpy(h->name, name, size);
    return h;
}

/* The first failure is a warning, and so are the second, the fourth and so on. */
static int run_handler(struct kafka_handler *h, const struct chassis_event *event,
                       struct chassis_error *why)
{
    chassis_counter_add(metrics.received, 1);
    int rc = broker_run_handler(event, h->group, h->fn, h->data, h->metrics.stats, why);
    chassis_counter_add(rc == 0 ? h->metrics.succeeded : h->metrics.failed, 1);
    if (rc == 0) {
        return 0;
    }
    chassis_counter_add(metrics.failed, 1);
    uint64_t n = chassis_counter_value(h->metrics.failed);
    chassis_log_at(host.log, (n & (n - 1)) == 0 ? CHASSIS_LOG_WARN : CHASSIS_LOG_DEBUG,
                   "a handler did not take an event", chassis_f_str("what", h->name),
                   chassis_f_view("id", event->id), chassis_f_code(rc), chassis_f_err(why),
                   chassis_f_u64("failures", n));
    return rc;
}

static void init_host(void)
{
    metrics = broker_get_metrics();
    host = (struct kafka_host){
        .log = chassis_log_module("broker"),
        .log_write = chassis_log_write,
        .gauge = chassis_gauge,
        .gauge_add = chassis_gauge_add,
        .counter_add = chassis_counter_add,
        .published = metrics.published,
        .refused = metrics.refused,
        .gaps = metrics.gaps,
        .waiting = metrics.waiting,
        .dead_letters = chassis_counter("chassis_broker_dead_letters_total",
                                        "Dead letters that Kafka has stored.", NULL, 0),
        .connected = chassis_gauge("chassis_broker_connected",
                                   "1 while a broker of Kafka answers this process.", NULL, 0),
        .handler_new = new_handler,
        .handler_run = run_handler};
}

int broker_kafka_open(const char *path, const struct kafka_settings *settings,
                      const struct chassis_broker_options *options,
                      struct chassis_broker **ret_broker, const struct kafka_plugin **ret_plugin,
                      struct chassis_error *err)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct chassis_error failure = {0};
    void *entry = NULL;
    if (chassis_os_plugin_load(path, KAFKA_PLUGIN_SYMBOL, &entry, &failure) != 0) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "load the plugin for Kafka: %s; install the package "
            "draft-broker-kafka of this release or a later one, or put the file "
            "into ../lib/draft of the program",
            failure.text);
    }
    const struct kafka_plugin *plugin = entry;
    pthread_once(&once, init_host);
    CHASSIS_TRY(plugin->open(&host, settings, options, ret_broker, err));
    *ret_plugin = plugin;
    return 0;
}
