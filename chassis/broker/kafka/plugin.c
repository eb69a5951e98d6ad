/* broker-kafka.so: the functions of a broker, over a monitor, a producer and the groups. */
#include <errno.h>
#include <stdlib.h>

#include "base/assert.h"
#include "broker/kafka/member.h"

#define GROUP_OF(it) chassis_list_entry(it, struct kafka_group, link)

enum { FILTERS_LEN_MAX = 2000 }; /* half of what Kafka keeps with an offset */

struct kafka_broker {
    struct chassis_broker base;
    struct kafka_context context;
    char *service;
    struct chassis_executor *workers;
    struct kafka_monitor *monitor;
    struct kafka_producer *producer;

    pthread_mutex_t mutex; /* is taken before that of a group */
    pthread_cond_t member_ended;
    struct chassis_list groups; /* those with subscriptions */
    unsigned n_members;         /* threads */
    bool gathering, closing;
};

static struct kafka_broker *broker_of(struct chassis_broker *base)
{
    return chassis_container_of(base, struct kafka_broker, base);
}

static int publish_event(struct chassis_broker *base, const struct chassis_event *event,
                         const struct chassis_publish_options *options, chassis_published_cb done,
                         void *data, struct chassis_error *err)
{
    struct kafka_broker *b = broker_of(base);
    const char *topic = NULL;
    CHASSIS_TRY(kafka_event_validate(event, err));
    CHASSIS_TRY(kafka_choose_topic(&b->context.settings, options != NULL ? options->stream : NULL,
                                   (struct kafka_types){event->type, false}, &topic, err));
    if (options != NULL && options == b->context.settings.caller_resends) {
        CHASSIS_TRY(kafka_producer_require_topic(b->producer, topic, err));
    }
    return kafka_producer_send(b->producer, topic, kafka_event_key(event), event, done, data, err);
}

/* --- subscriptions --- */

static void *run_member(void *group)
{
    struct kafka_group *g = group;
    struct kafka_broker *b = broker_of(g->broker);
    kafka_member_run(g);
    kafka_group_unref(g);
    pthread_mutex_lock(&b->mutex);
    b->n_members--;
    pthread_cond_broadcast(&b->member_ended);
    pthread_mutex_unlock(&b->mutex);
    return NULL;
}

static struct kafka_group *find_group(struct kafka_broker *b, const char *topic, const char *name)
{
    chassis_list_foreach (it, &b->groups) {
        struct kafka_group *g = GROUP_OF(it);
        if (name != NULL && g->name != NULL && strcmp(g->name, name) == 0 &&
            strcmp(g->topic, topic) == 0) {
            return g;
        }
    }
    return NULL;
}

/* `g` has the earlier subscriptions of the group, or is NULL. */
static int check_subscription(const struct kafka_group *g, struct kafka_types types,
                              const struct chassis_subscribe_options *o, struct chassis_error *err)
{
    if (o->group == NULL) {
        return 0;
    }
    if (o->group[0] == '\0') {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "a group needs a name");
    }
    struct kafka_filters all;
    kafka_filters_init(&all);
    kafka_filters_add(&all, types, o->tags, o->n_tags);
    if (g != NULL) {
        chassis_list_foreach (it, &g->subscriptions) {
            const struct kafka_subscription *s =
                chassis_list_entry(it, struct kafka_subscription, link);
            kafka_filters_merge(&all, chassis_buf_view(&s->filter.text), NULL);
        }
    }
    size_t len = all.text.len;
    kafka_filters_fini(&all);
    if (len > FILTERS_LEN_MAX) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE,
                                 "the types and tags of the group '%s' have %zu bytes, and Kafka "
                                 "keeps %d: use a prefix, or several groups",
                                 o->group, len, FILTERS_LEN_MAX);
    }
    if (g != NULL && g->window.ordered != o->ordered_by_key) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the subscriptions of the group '%s' share the partitions of '%s' "
                                 "in Kafka: set ordered_by_key in all of them, or in none",
                                 o->group, g->topic);
    }
    return 0;
}

static int start_group(struct kafka_broker *b, const char *topic,
                       const struct chassis_subscribe_options *o, struct kafka_group **ret_group,
                       struct chassis_error *err)
{
    pthread_t thread;
    struct kafka_group *g = kafka_group_new(&b->context, topic, o->group, o->ordered_by_key);
    if (g == NULL) {
        return chassis_error_code(err, -errno, "subscribe to '%s'", topic);
    }
    g->broker = &b->base;
    g->monitor = b->monitor;
    g->producer = b->producer;
    g->gathering = true; /* until it has its first subscription */
    int rc = kafka_thread_start("kafka-member", run_member, g, &thread, err);
    if (rc != 0) {
        kafka_group_unref(g);
        return rc;
    }
    pthread_detach(thread);
    b->n_members++;
    chassis_list_append(&b->groups, &g->link);
    kafka_monitor_watch(b->monitor, topic, true);
    *ret_group = g;
    return 0;
}

static void set_gathering(struct kafka_group *g, bool gathering)
{
    pthread_mutex_lock(&g->mutex);
    g->gathering = gathering;
    pthread_mutex_unlock(&g->mutex);
    kafka_group_wake_member(g);
}

/* The caller holds the mutex. */
static int add_subscription(struct kafka_broker *b, const char *type,
                            const struct chassis_subscribe_options *o, chassis_event_fn handler,
                            void *data, struct chassis_subscription **ret_subscription,
                            struct chassis_error *err)
{
    struct kafka_types types = kafka_types_parse(chassis_view_str(type));
    const char *topic = NULL;
    if (b->closing) {
        return chassis_error_set(err, CHASSIS_SHUTTING_DOWN, "the broker is closed");
    }
    CHASSIS_TRY(kafka_choose_topic(&b->context.settings, o->stream, types, &topic, err));
    struct kafka_group *g = find_group(b, topic, o->group);
    CHASSIS_TRY(check_subscription(g, types, o, err));
    if (g == NULL) {
        CHASSIS_TRY(start_group(b, topic, o, &g, err));
    }
    struct kafka_subscription *s = kafka_group_subscribe(g, type, o, handler, data);
    if (ret_subscription != NULL) {
        *ret_subscription = &s->base;
    }
    set_gathering(g, b->gathering);
    return 0;
}

static int subscribe(struct chassis_broker *base, const char *type,
                     const struct chassis_subscribe_options *options, chassis_event_fn handler,
                     void *data, struct chassis_subscription **ret_subscription,
                     struct chassis_error *err)
{
    struct kafka_broker *b = broker_of(base);
    struct chassis_subscribe_options o = *options;
    o.executor = o.executor != NULL ? o.executor : b->workers;
    o.earliest = o.earliest || (o.group != NULL &&
                                kafka_settings_property(&b->context.settings, "auto.offset.reset"));
    pthread_mutex_lock(&b->mutex);
    int rc =
        add_subscription(b, o.ignore_type ? "*" : type, &o, handler, data, ret_subscription, err);
    pthread_mutex_unlock(&b->mutex);
    return rc;
}

/* The member commits and leaves in the background. Closing the broker waits for that. */
static void unsubscribe(struct chassis_subscription *base)
{
    struct kafka_subscription *s = chassis_container_of(base, struct kafka_subscription, base);
    struct kafka_broker *b = broker_of(base->broker);
    struct kafka_group *g = s->group;
    kafka_group_await_handlers(s);
    g->references++;
    pthread_mutex_lock(&b->mutex);
    if (kafka_group_unsubscribe(s)) {
        chassis_list_remove(&g->link);
        set_gathering(g, false);
    }
    pthread_mutex_unlock(&b->mutex);
    kafka_group_unref(g);
}

static void gather_subscriptions(struct chassis_broker *base, bool gathering)
{
    struct kafka_broker *b = broker_of(base);
    pthread_mutex_lock(&b->mutex);
    b->gathering = gathering;
    chassis_list_foreach (it, &b->groups) {
        set_gathering(GROUP_OF(it), gathering);
    }
    pthread_mutex_unlock(&b->mutex);
}

/* --- health --- */

static void explain_subscriptions(struct chassis_broker *base, struct chassis_buf *why)
{
    struct kafka_broker *b = broker_of(base);
    pthread_mutex_lock(&b->mutex);
    chassis_list_foreach (it, &b->groups) {
        kafka_group_explain(GROUP_OF(it), why);
    }
    pthread_mutex_unlock(&b->mutex);
}

static void explain_publishing(struct chassis_broker *base, struct chassis_buf *why)
{
    kafka_producer_explain(broker_of(base)->producer, why);
}

/* --- opening and closing --- */

static void free_broker(struct kafka_broker *b)
{
    if (b->monitor != NULL) {
        kafka_monitor_close(b->monitor);
    }
    pthread_cond_destroy(&b->member_ended);
    pthread_mutex_destroy(&b->mutex);
    free(b->service);
    free(b);
}

/* Each step of a leaving member has a limit. The producer outlives the members, for the events of
 * their last handlers and for their dead letters. */
static void close_broker(struct chassis_broker *base, uint64_t flush_ms)
{
    struct kafka_broker *b = broker_of(base);
    kafka_monitor_stop(b->monitor);
    pthread_mutex_lock(&b->mutex);
    b->closing = true;
    while (!chassis_list_empty(&b->groups)) {
        struct chassis_list *first = GROUP_OF(b->groups.next)->subscriptions.next;
        pthread_mutex_unlock(&b->mutex);
        unsubscribe(&chassis_list_entry(first, struct kafka_subscription, link)->base);
        pthread_mutex_lock(&b->mutex);
    }
    while (b->n_members != 0) {
        pthread_cond_wait(&b->member_ended, &b->mutex);
    }
    pthread_mutex_unlock(&b->mutex);
    kafka_producer_close(b->producer, flush_ms);
    free_broker(b);
}

static int open_broker(const struct kafka_host *host, const struct kafka_settings *settings,
                       const struct chassis_broker_options *options,
                       struct chassis_broker **ret_broker, struct chassis_error *err)
{
    static const struct chassis_broker_ops ops = {.publish = publish_event,
                                                  .subscribe = subscribe,
                                                  .unsubscribe = unsubscribe,
                                                  .close = close_broker,
                                                  .problems = explain_subscriptions,
                                                  .outbox_problems = explain_publishing};
    struct kafka_broker *b = chassis_base_zalloc(sizeof *b);
    b->base.ops = &ops;
    b->service = chassis_base_strdup(options->service);
    b->context = (struct kafka_context){.host = host,
                                        .settings = *settings,
                                        .service = b->service,
                                        .ca = settings->ca != NULL ? settings->ca : options->ca,
                                        .loop = options->loop};
    b->workers = options->workers;
    pthread_mutex_init(&b->mutex, NULL);
    pthread_cond_init(&b->member_ended, NULL);
    chassis_list_init(&b->groups);
    int rc = kafka_monitor_open(&b->context, &b->monitor, err);
    if (rc == 0) {
        rc = kafka_producer_open(&b->context, b->monitor, options, &b->producer, err);
    }
    if (rc != 0) {
        free_broker(b);
        return rc;
    }
    *ret_broker = &b->base;
    return 0;
}

static int open_broker_1(const struct kafka_host *host, const struct kafka_settings *shorter,
                         const struct chassis_broker_options *options,
                         struct chassis_broker **ret_broker, struct chassis_error *err)
{
    struct kafka_settings settings = {0};
    memcpy(&settings, shorter, offsetof(struct kafka_settings, reloaded));
    return open_broker(host, &settings, options, ret_broker, err);
}

__attribute__((visibility("default"))) extern const struct kafka_plugin chassis_kafka_plugin_1;
const struct kafka_plugin chassis_kafka_plugin_1 = {open_broker_1, gather_subscriptions};
__attribute__((visibility("default"))) extern const struct kafka_plugin chassis_kafka_plugin_2;
const struct kafka_plugin chassis_kafka_plugin_2 = {open_broker, gather_subscriptions};
