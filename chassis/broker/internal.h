/* Internals of the broker "catalyst". The loop owns all fields unless they are marked otherwise. */
#ifndef CHASSIS_BROKER_INTERNAL_H
#define CHASSIS_BROKER_INTERNAL_H

#include <pthread.h>
#include <stdlib.h>

#include <chassis/arena.h>
#include <chassis/log.h>
#include <chassis/metrics.h>
#include <chassis/plugin/broker.h>

#include "base/assert.h"
#include "base/list.h"
#include "draft/events/v1/events.chassis.h"
#include "os/future.h"
#include "rpc/client/session.h"

enum {
    BROKER_EVENT_BYTES_MAX = 1 << 20, /* the wire's limit of one event */
    BROKER_BATCH_EVENTS = 256,
    BROKER_BATCH_BYTES = 256 << 10,
    BROKER_BATCHES_MAX = 64, /* in flight */
};

/* An event that waits to be acknowledged. */
struct broker_outgoing {
    struct chassis_list link;
    struct chassis_buf encoded; /* CloudEvent */
    /* The encoded fields `stream` and `only_streams` of its request. Empty = wherever rules say. */
    struct chassis_buf destination;
    bool resend; /* if its stream is unavailable */
    bool kept;   /* its stream has been unavailable */
    chassis_published_cb done;
    void *data;
};

struct broker_batch {
    struct chassis_list link;
    struct chassis_list events; /* broker_outgoing */
    unsigned n_events;
    uint64_t request;
    bool sent; /* on the present connection */
};

struct broker_publisher {
    struct session session;
    char what[300];              /* name for the log */
    struct chassis_list batches; /* in flight, in order */
    unsigned n_batches;
    uint64_t request;
    bool progress;     /* something was acknowledged on this connection */
    char problem[300]; /* why the last attempt failed; empty after an answer */
    /* Under the broker's mutex: when the outbox last got its first event or lost one. */
    uint64_t moved_ns;

    /* Events whose stream is unavailable wait for the next round. */
    struct chassis_list kept; /* broker_outgoing, in order */
    unsigned n_kept;          /* also those that are on their way again */
    uint64_t kept_since_ns;
    char kept_why[300];
    uint64_t round;
    bool round_is_over; /* the next one begins when all batches are answered */
    struct chassis_timer round_timer;
    struct backoff round_backoff;
};

struct catalyst_broker {
    struct chassis_broker broker;
    struct chassis_executor *loop, *workers;
    struct chassis_client *client;
    struct chassis_logger *log;
    char *url, *service, *source;
    struct backoff backoff; /* the limits, for every session */
    uint32_t outbox_events_max;
    size_t outbox_bytes_max;
    struct broker_publisher publisher;
    struct chassis_list subscriptions;
    bool gathering; /* new subscriptions do not connect yet */
    struct chassis_counter *published, *refused, *received, *failed, *gaps;
    struct chassis_gauge *waiting;

    pthread_mutex_t mutex; /* guards the fields below and marked fields of subscriptions */
    pthread_cond_t changed;
    struct chassis_list outbox; /* broker_outgoing, not in a batch yet */
    uint32_t events;            /* not acknowledged */
    size_t bytes;
    unsigned running;    /* handlers of all subscriptions */
    unsigned subscribed; /* subscriptions that are not freed */
    bool closing, pump_posted;
    struct chassis_task pump;
};

/* catalyst.c */
struct session broker_session(const struct catalyst_broker *b, const char *what,
                              const struct session_ops *ops, void *data);
/* Whether this is Catalyst's client, and the thread is its loop. */
bool catalyst_is_on_loop(struct chassis_broker *broker);
/* See broker_gather_begin. Does nothing unless this is Catalyst's client. */
void catalyst_gather(struct chassis_broker *broker, bool gathering);
/* session_open behind the fault point "broker.open". */
bool broker_open(struct session *s, const struct chassis_method *method);

/* publisher.c */
int publisher_publish(struct chassis_broker *broker, const struct chassis_event *event,
                      const struct chassis_publish_options *options, chassis_published_cb done,
                      void *data, struct chassis_error *err);
void publisher_problems(struct chassis_broker *broker, struct chassis_buf *ret_why);
void publisher_init(struct catalyst_broker *b);
/* Unacknowledged events fail with CHASSIS_SHUTTING_DOWN. */
void publisher_fini(struct catalyst_broker *b);

/* subscription.c */
int subscription_check_options(const char *type, const struct chassis_subscribe_options *options,
                               struct chassis_error *err);
int subscription_open(struct chassis_broker *broker, const char *type,
                      const struct chassis_subscribe_options *options, chassis_event_fn handler,
                      void *data, struct chassis_subscription **ret_subscription,
                      struct chassis_error *err);
void subscription_close(struct chassis_subscription *subscription);
void subscriptions_problems(struct chassis_broker *broker, struct chassis_buf *ret_why);
/* On the loop: see broker_gather_begin. */
void subscriptions_gather(void *broker);
void subscriptions_start(void *broker);
/* On the loop: prevents new handlers from starting. */
void subscriptions_refuse(void *broker);
/* Not on the loop: waits for running handlers to return. */
void subscriptions_quiesce(struct catalyst_broker *b);
/* On the loop: send the answers, then end. */
void subscriptions_stop(void *broker);
/* On the loop: end without waiting. */
void subscriptions_free(struct catalyst_broker *b);

/* convert.c */
/* Copied into the arena. */
void broker_decode(const Core__MessageBroker__Actors__V1__CloudEvent *from,
                   struct chassis_arena *arena, struct chassis_event *ret_event);

#endif
