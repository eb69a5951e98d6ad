/* Message brokers: publish events, subscribe to them.
 *
 *     chassis_with_broker(c, &chassis_broker_catalyst);            // brokers.catalyst.url
 *     struct chassis_event event = {.type = chassis_view_str("order.placed"), .data = json};
 *     chassis_publish(chassis_broker(c, "catalyst"), &event, NULL, NULL, NULL, &err);
 *
 * <chassis/events.h> has shorter forms for events whose data is a message.
 *
 * Events are CloudEvents 1.0. A broker reconnects by itself for ever. Published events wait in a
 * bounded outbox and are resent, with the same id, until they are acknowledged. Subscriptions
 * resume at their last position. See docs/guide/events.md.
 *
 * Invariants: `done` runs exactly once for each publish that returned 0. Events from one thread to
 * one stream are stored in order. A subscription without a group gets every event stored while it
 * exists. Members of a consumer group share the events, and an event is redelivered unless its
 * handler returned 0.
 * Threads: any. `done` runs on the broker's own executor and must not block; handlers run on workers,
 * `parallel` at a time per subscription.
 * Ownership: what is passed in is copied; an event given to a handler lives until it returns.
 */
#ifndef CHASSIS_PLUGIN_BROKER_H
#define CHASSIS_PLUGIN_BROKER_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/arena.h>
#include <chassis/buf.h>
#include <chassis/client.h>
#include <chassis/error.h>
#include <chassis/executor.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis_event_attribute {
    struct chassis_view name, value; /* lower-case letters and digits; the value as text */
};

/* Empty views are absent. */
struct chassis_event {
    struct chassis_view id; /* unique within its source; default: a new UUID */
    struct chassis_view
        source; /* the producer's URI reference; default: "/" and the service's name */
    struct chassis_view type; /* "order.placed"; needed */
    struct chassis_view subject;
    struct chassis_view data;
    struct chassis_view content_type; /* "application/json" */
    /* Further context attributes. */
    const struct chassis_event_attribute *attributes;
    size_t n_attributes;
    int64_t time_ns; /* since the epoch; 0 when publishing = now */
    /* Received events only: the position in the stream, the time it was stored, and the number of
     * deliveries including this one. */
    uint64_t sequence, stored_ns;
    uint32_t attempt;
    struct chassis_view group; /* the consumer group that received it; empty = none */
};

struct chassis_broker;
struct chassis_subscription;

/* 0: the event is as durable as its stream says. Else a status: it was refused, or the broker was
 * closed before it was acknowledged (CHASSIS_SHUTTING_DOWN, outcome unknown). */
typedef void (*chassis_published_cb)(int status, const char *text, void *data);
/* 0 = done. Anything else: deliver it again (groups), as the group's backoff says. */
typedef int (*chassis_event_fn)(const struct chassis_event *event, void *data);

struct chassis_publish_options {
    const char *stream; /* NULL = wherever the rules of the streams say */
};

struct chassis_subscribe_options {
    /* NULL = "default". The check `subscriptions` then names the streams whose rules take events
     * of this subscription away from there. */
    const char *stream;
    /* Made if it is not there; NULL = every event to this subscription. Subscriptions of one group
     * may ask for different events: each gets only its own. */
    const char *group;
    /* Attributes that must have exactly these values. */
    const struct chassis_event_attribute *tags;
    size_t n_tags;
    bool ignore_type;   /* events of every type */
    bool earliest;      /* a new group or subscription begins with the oldest event kept */
    unsigned parallel;  /* handlers at a time; 0 = 1, which keeps the order */
    unsigned in_flight; /* events the broker may send ahead; 0 = 64 */
    struct chassis_executor *executor; /* where handlers run; NULL = workers */
    /* Of a group that this subscription makes. An existing group keeps its own. */
    unsigned deliveries; /* of one event before it becomes a dead letter; 0 = 10 */
    /* Pauses before the second, third … delivery, at most 16; the last one repeats.
     * None = 0.1, 0.5, 2, 10, 30 and then 60 s. */
    const uint32_t *backoff_ms;
    size_t n_backoff_ms;
    /* A handler's status of CHASSIS_CLASS_CALLER makes the event a dead letter at once. */
    bool reject_invalid;
    /* Events of one key (the attribute "partitionkey", else the subject) are handled one after the
     * other, by all members together and also across retries and restarts of the broker. The keys
     * of a member that is silent for the group's ack wait go to others. An existing group without
     * this order refuses the subscription. */
    bool ordered_by_key;
};

struct chassis_broker_ops {
    /* CHASSIS_RESOURCE_EXHAUSTED: the outbox is full, try later; CHASSIS_INVALID_ARGUMENT,
     * CHASSIS_TOO_LARGE, CHASSIS_SHUTTING_DOWN. */
    int (*publish)(struct chassis_broker *broker, const struct chassis_event *event,
                   const struct chassis_publish_options *options, chassis_published_cb done,
                   void *data, struct chassis_error *err);
    /* `type` matches exactly, or as a prefix if it ends in '*'. */
    int (*subscribe)(struct chassis_broker *broker, const char *type,
                     const struct chassis_subscribe_options *options, chassis_event_fn handler,
                     void *data, struct chassis_subscription **ret_subscription,
                     struct chassis_error *err);
    /* When it returns, no handler runs or will run. Not from within a handler, nor on its executor. */
    void (*unsubscribe)(struct chassis_subscription *subscription);
    /* Waits up to `flush_ms` for what is in the outbox; subscriptions end. */
    void (*close)(struct chassis_broker *broker, uint64_t flush_ms);
    /* On the broker's executor: appends why subscriptions get no events, if so. May be NULL. */
    void (*problems)(struct chassis_broker *broker, struct chassis_buf *ret_why);
    /* The same for published events that the broker has not taken for seconds. */
    void (*outbox_problems)(struct chassis_broker *broker, struct chassis_buf *ret_why);
};

/* The common part of every engine's broker. */
struct chassis_broker {
    const struct chassis_broker_ops *ops;
};

/* The common part of every engine's subscription. */
struct chassis_subscription {
    struct chassis_broker *broker;
};

/* What an engine is opened with. */
struct chassis_broker_options {
    const char *url;
    const char *service;                     /* name of the service, for sources and members */
    struct chassis_executor *loop;           /* the broker's executor, with timers */
    struct chassis_executor *workers;        /* handlers */
    const struct chassis_tls_files *tls;     /* NULL = plaintext */
    struct chassis_resolver *resolver;       /* for names; NULL: addresses only */
    uint32_t outbox_events_max;              /* 0 = 8,192 */
    size_t outbox_bytes_max;                 /* 0 = 16 MiB */
    uint64_t backoff_min_ms, backoff_max_ms; /* 0 = 100 and 5,000 */
    uint32_t keepalive_ms;                   /* of the connection; 0 = 30,000 */
    const char *ca; /* without `tls`: the authorities for an https:// url; NULL = the system's */
    /* The token of this process, as in struct chassis_client_options; NULL = it has none. */
    void (*token_now)(void *data, struct chassis_buf *out);
    void *token_data;
};

/* Opens one kind of broker. The broker need not be reachable yet. */
struct chassis_broker_plugin {
    const char *kind; /* "catalyst": brokers.catalyst.url */
    int (*open)(const struct chassis_broker_options *options, struct chassis_broker **ret_broker,
                struct chassis_error *err);
};

/* url: "host:port", "http://host:port" (several by commas), or the registered name "catalyst". */
extern const struct chassis_broker_plugin chassis_broker_catalyst;

/* CHASSIS_FAILED_PRECONDITION when `broker` is NULL: none is configured. `options`, `done` and `err`
 * may be NULL. */
int chassis_publish(struct chassis_broker *broker, const struct chassis_event *event,
                    const struct chassis_publish_options *options, chassis_published_cb done,
                    void *data, struct chassis_error *err);
/* Blocks until it is acknowledged: only on workers and in tools. 0 `timeout_ms` = 10,000. */
int chassis_publish_wait(struct chassis_broker *broker, const struct chassis_event *event,
                         const struct chassis_publish_options *options, uint64_t timeout_ms,
                         struct chassis_error *err);
/* `options` may be NULL. */
int chassis_subscribe(struct chassis_broker *broker, const char *type,
                      const struct chassis_subscribe_options *options, chassis_event_fn handler,
                      void *data, struct chassis_subscription **ret_subscription,
                      struct chassis_error *err);
/* NULL is fine. */
void chassis_unsubscribe(struct chassis_subscription *subscription);
/* The value of an attribute of an event, empty if it has none. */
struct chassis_view chassis_event_attribute(const struct chassis_event *event, const char *name);

/* Makes `message` (a protobuf-c struct) the data of the event, as JSON that lives in `arena`, and
 * sets the content type. Errors as of chassis_to_json. */
int chassis_event_set(struct chassis_event *event, const void *message, struct chassis_arena *arena,
                      struct chassis_error *err);
/* Reads the data into `message`, which is initialised, as a literal is. What it then points to
 * lives in `arena`. The content type says whether the data is JSON (also if there is none) or
 * protobuf. Unknown fields are ignored. All errors are of CHASSIS_CLASS_CALLER. */
int chassis_event_get(const struct chassis_event *event, void *message, struct chassis_arena *arena,
                      struct chassis_error *err);

#ifdef __cplusplus
}
#endif

#endif
