#include "broker/engines.h"

#include <stdatomic.h>
#include <sys/param.h>

#include "broker/broker.h"
#include "broker/kafka.h"
#include "broker/subscription.h"

struct engine {
    struct chassis_broker *broker;
    const struct kafka_plugin *kafka; /* NULL = it is Catalyst's client */
};

struct engines {
    struct chassis_broker base;
    struct chassis_executor *loop, *workers;
    struct engine items[2];
    size_t n;
    struct kafka_certificate certificate;
    pthread_mutex_t mutex;     /* guards the list and its elements */
    pthread_cond_t idle;       /* a slot has become so */
    struct chassis_list pairs; /* struct pair */
};

struct slot {
    struct chassis_task task;
    struct pair *pair;
    bool busy;
};

/* A subscription at both engines. Both post to `limited`, which runs one task in each slot. */
struct pair {
    struct chassis_subscription base;
    struct chassis_list link;
    struct chassis_subscription *parts[2];
    chassis_event_fn handler;
    _Atomic uint64_t catalyst_sequence; /* of its last event */
    atomic_bool has_warned;
    struct chassis_executor limited, *executor;
    struct chassis_task *first, *last; /* they wait for a slot */
    unsigned n_busy, n_slots;
    struct slot slots[];
};

static struct engines *engines_of(struct chassis_broker *base)
{
    return chassis_container_of(base, struct engines, base);
}

/* --- sequences during a move --- */

/* The pair whose task runs on this thread. A handler's `data` must stay the subscriber's own, because
 * chassis_call_data gives it too. */
static _Thread_local struct pair *running;

static int handle_of_catalyst(const struct chassis_event *event, void *data)
{
    running->catalyst_sequence = event->sequence;
    return running->handler(event, data);
}

static int handle_of_kafka(const struct chassis_event *event, void *data)
{
    uint64_t before = running->catalyst_sequence;
    if (event->sequence <= before && !atomic_exchange(&running->has_warned, true)) {
        chassis_log_warn(chassis_log_module("broker"),
                         "Kafka's sequences are lower than Catalyst's: a handler that skips events "
                         "by their sequence must compare a version in their data instead",
                         chassis_f_view("type", event->type), chassis_f_view("group", event->group),
                         chassis_f_u64("catalyst", before),
                         chassis_f_u64("kafka", event->sequence));
    }
    return running->handler(event, data);
}

/* --- the limit of a pair's handlers --- */

static void run_slot(struct chassis_task *task)
{
    struct slot *slot = chassis_container_of(task, struct slot, task);
    struct pair *p = slot->pair;
    struct engines *e = engines_of(p->base.broker);
    pthread_mutex_lock(&e->mutex);
    struct chassis_task *next = p->first;
    if (next != NULL) {
        p->first = next->next;
        pthread_mutex_unlock(&e->mutex);
        struct pair *outer = running;
        running = p;
        next->run(next);
        running = outer;
        pthread_mutex_lock(&e->mutex);
    }
    if (p->first != NULL) {
        chassis_post(p->executor, task);
    } else {
        slot->busy = false;
        p->n_busy--;
        pthread_cond_broadcast(&e->idle);
    }
    pthread_mutex_unlock(&e->mutex);
}

static void post_limited(struct chassis_executor *limited, struct chassis_task *task)
{
    struct pair *p = chassis_container_of(limited, struct pair, limited);
    struct engines *e = engines_of(p->base.broker);
    pthread_mutex_lock(&e->mutex);
    task->next = NULL;
    *(p->first != NULL ? &p->last->next : &p->first) = task;
    p->last = task;
    for (struct slot *slot = p->slots; slot < p->slots + p->n_slots; slot++) {
        if (!slot->busy) {
            slot->busy = true;
            p->n_busy++;
            chassis_post(p->executor, &slot->task);
            break;
        }
    }
    pthread_mutex_unlock(&e->mutex);
}

/* --- subscriptions --- */

static struct pair *new_pair(struct engines *e, const struct chassis_subscribe_options *o)
{
    static const struct chassis_executor_ops ops = {.post = post_limited};
    unsigned n = MIN(MAX(o->parallel, 1), SUBSCRIPTION_PARALLEL_MAX);
    struct pair *p = chassis_base_zalloc(sizeof *p + n * sizeof *p->slots);
    p->base.broker = &e->base;
    p->executor = o->executor != NULL ? o->executor : e->workers;
    p->limited = (struct chassis_executor){&ops, p->executor->name};
    for (; p->n_slots < n; p->n_slots++) {
        p->slots[p->n_slots] = (struct slot){.task.run = run_slot, .pair = p};
    }
    pthread_mutex_lock(&e->mutex);
    chassis_list_append(&e->pairs, &p->link);
    pthread_mutex_unlock(&e->mutex);
    return p;
}

/* Its parts have ended, so the slots have no more than their own ends to run. */
static void free_pair(struct engines *e, struct pair *p)
{
    pthread_mutex_lock(&e->mutex);
    while (p->n_busy != 0) {
        pthread_cond_wait(&e->idle, &e->mutex);
    }
    chassis_list_remove(&p->link);
    pthread_mutex_unlock(&e->mutex);
    free(p);
}

static void unsubscribe(struct chassis_subscription *base)
{
    struct pair *p = chassis_container_of(base, struct pair, base);
    chassis_unsubscribe(p->parts[0]);
    chassis_unsubscribe(p->parts[1]);
    free_pair(engines_of(base->broker), p);
}

static int subscribe(struct chassis_broker *base, const char *type,
                     const struct chassis_subscribe_options *options, chassis_event_fn handler,
                     void *data, struct chassis_subscription **ret_subscription,
                     struct chassis_error *err)
{
    struct engines *e = engines_of(base);
    CHASSIS_TRY(subscription_check_options(type, options, err));
    if (e->n == 1) {
        struct chassis_broker *only = e->items[0].broker;
        return only->ops->subscribe(only, type, options, handler, data, ret_subscription, err);
    }
    struct pair *p = new_pair(e, options);
    struct chassis_subscribe_options limited = *options;
    limited.executor = &p->limited;
    p->handler = handler;
    /* Kafka is asked first. Only it can still refuse, and then nothing has to be undone. */
    for (size_t i = 0, first = e->items[1].kafka != NULL; i < 2; i++) {
        struct chassis_broker *b = e->items[i ^ first].broker;
        chassis_event_fn fn =
            e->items[i ^ first].kafka != NULL ? handle_of_kafka : handle_of_catalyst;
        int rc = b->ops->subscribe(b, type, &limited, fn, data, &p->parts[i], err);
        if (rc != 0) {
            unsubscribe(&p->base);
            return rc;
        }
    }
    if (ret_subscription != NULL) {
        *ret_subscription = &p->base;
    }
    return 0;
}

/* --- the other functions of a broker --- */

static int publish(struct chassis_broker *base, const struct chassis_event *event,
                   const struct chassis_publish_options *options, chassis_published_cb done,
                   void *data, struct chassis_error *err)
{
    struct chassis_broker *first = engines_of(base)->items[0].broker;
    return first->ops->publish(first, event, options, done, data, err);
}

static void explain_subscriptions(struct chassis_broker *base, struct chassis_buf *ret_why)
{
    struct engines *e = engines_of(base);
    for (size_t i = 0; i < e->n; i++) {
        e->items[i].broker->ops->problems(e->items[i].broker, ret_why);
    }
}

static void explain_publishing(struct chassis_broker *base, struct chassis_buf *ret_why)
{
    struct chassis_broker *first = engines_of(base)->items[0].broker;
    first->ops->outbox_problems(first, ret_why);
}

/* The first engine is closed last, because the handlers of the second publish through it. */
static void close_engines(struct chassis_broker *base, uint64_t flush_ms)
{
    struct engines *e = engines_of(base);
    for (size_t i = e->n; i-- > 0;) {
        e->items[i].broker->ops->close(e->items[i].broker, flush_ms);
    }
    chassis_list_foreach_safe (it, &e->pairs) {
        free_pair(e, chassis_list_entry(it, struct pair, link));
    }
    kafka_certificate_close(&e->certificate);
    pthread_cond_destroy(&e->idle);
    pthread_mutex_destroy(&e->mutex);
    free(e);
}

static int add_engine(struct engines *e, const char *url, const struct broker_engines_options *o,
                      struct chassis_error *err)
{
    struct engine *engine = &e->items[e->n];
    struct chassis_broker_options options = *o->broker;
    options.url = url;
    if (kafka_is_url(url)) {
        struct kafka_settings s = *o->kafka;
        s.reloaded = e->certificate =
            kafka_certificate_open(s.certificate, s.key, chassis_log_module("broker"));
        CHASSIS_TRY(
            broker_kafka_open(o->kafka_plugin, &s, &options, &engine->broker, &engine->kafka, err));
    } else {
        CHASSIS_TRY(chassis_broker_catalyst.open(&options, &engine->broker, err));
    }
    e->n++;
    return 0;
}

int broker_engines_open(const struct broker_engines_options *o, struct chassis_broker **ret_broker,
                        struct chassis_error *err)
{
    static const struct chassis_broker_ops ops = {.publish = publish,
                                                  .subscribe = subscribe,
                                                  .unsubscribe = unsubscribe,
                                                  .close = close_engines,
                                                  .problems = explain_subscriptions,
                                                  .outbox_problems = explain_publishing};
    struct engines *e = chassis_base_zalloc(sizeof *e);
    e->base.ops = &ops;
    e->loop = o->broker->loop;
    e->workers = o->broker->workers;
    pthread_mutex_init(&e->mutex, NULL);
    pthread_cond_init(&e->idle, NULL);
    chassis_list_init(&e->pairs);
    int rc = add_engine(e, o->broker->url, o, err);
    if (rc == 0 && o->second_url != NULL && add_engine(e, o->second_url, o, err) != 0) {
        rc = chassis_error_wrap(err, KAFKA_KEY "also_subscribe");
    }
    if (rc != 0) {
        close_engines(&e->base, 0);
        return rc;
    }
    *ret_broker = &e->base;
    return 0;
}

/* --- for any broker --- */

static struct engines *find_engines(struct chassis_broker *broker)
{
    return broker != NULL && broker->ops->close == close_engines ? engines_of(broker) : NULL;
}

bool broker_is_on_loop(struct chassis_broker *broker)
{
    const struct engines *e = find_engines(broker);
    return e != NULL ? chassis_is_current(e->loop) : broker != NULL && catalyst_is_on_loop(broker);
}

static void set_gathering(struct chassis_broker *broker, bool gathering)
{
    const struct engines *e = find_engines(broker);
    catalyst_gather(broker, gathering);
    for (size_t i = 0; e != NULL && i < e->n; i++) {
        if (e->items[i].kafka != NULL) {
            e->items[i].kafka->gather(e->items[i].broker, gathering);
        } else {
            catalyst_gather(e->items[i].broker, gathering);
        }
    }
}

void broker_gather_begin(struct chassis_broker *broker)
{
    set_gathering(broker, true);
}

void broker_gather_end(struct chassis_broker *broker)
{
    set_gathering(broker, false);
}
