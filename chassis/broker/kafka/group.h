/* The subscriptions of this process to one group and topic, their handlers, and their dead letters.
 * A subscription without a group has a `struct kafka_group` of its own.
 *
 * Threads: the member's thread fills the window, workers run the handlers, and the loop reports
 * dead letters. The mutex guards all fields below it, and those of the subscriptions.
 * Ownership: the member's thread has a reference, and so has each dead letter in flight.
 */
#ifndef CHASSIS_BROKER_KAFKA_GROUP_H
#define CHASSIS_BROKER_KAFKA_GROUP_H

#include "broker/kafka/filters.h"
#include "broker/kafka/losses.h"
#include "broker/kafka/producer.h"
#include "broker/kafka/window.h"

struct kafka_worker {
    struct chassis_task task;
    struct kafka_subscription *subscription;
    bool busy; /* the task is posted or runs */
};

struct kafka_subscription {
    struct chassis_subscription base;
    struct chassis_list link;
    struct kafka_group *group;
    struct kafka_filters filter;
    struct kafka_queue queue;
    struct kafka_handler *handler;
    struct chassis_executor *executor;
    bool stopping;
    unsigned n_busy, n_running, n_workers;
    struct kafka_worker workers[];
};

struct kafka_group {
    struct chassis_list link; /* in the broker, under its mutex */
    struct chassis_broker *broker;
    const struct kafka_context *context;
    struct kafka_monitor *monitor;
    struct kafka_producer *producer;
    char *topic, *name; /* `name` is NULL without a group */
    char *id;           /* the name in Kafka, with the prefix; NULL too */
    char *plain_type;   /* for records that are no CloudEvents, or NULL */
    int wake_fd;        /* an eventfd on which the member's thread waits */
    atomic_uint references;

    pthread_mutex_t mutex;
    pthread_cond_t changed; /* a worker has become idle, or a handler or dead letter is done */
    struct chassis_list subscriptions;
    bool gathering;     /* the member waits for more subscriptions */
    bool resubscribed;  /* they have changed, so the member joins again */
    int64_t since_ms;   /* where a new group begins; 0 = at the oldest record */
    unsigned in_flight; /* items of one partition */
    struct kafka_window window;
    struct kafka_filters wanted; /* by any member of the group, now or earlier */
    bool is_full;                /* records wait for room in the window */
    unsigned refill_below;       /* items in the window */
    struct chassis_buf problems; /* of the member */
    struct kafka_losses losses;
    bool must_log_losses;
    bool has_foreign_member; /* one that is no chassis reads the topic */
    const char *other_topic; /* the table sends the types of a subscription there, or NULL */
};

/* NULL if there is no descriptor left. */
struct kafka_group *kafka_group_new(const struct kafka_context *context, const char *topic,
                                    const char *name, bool ordered);
void kafka_group_unref(struct kafka_group *g);
void kafka_group_wake_member(struct kafka_group *g);

/* The options have an executor. */
struct kafka_subscription *kafka_group_subscribe(struct kafka_group *g, const char *type,
                                                 const struct chassis_subscribe_options *options,
                                                 chassis_event_fn handler, void *data);
/* Starts no more handlers of the subscription, and waits for the running ones. */
void kafka_group_await_handlers(struct kafka_subscription *s);
/* Frees a subscription without running handlers. Returns whether it was the last one. */
bool kafka_group_unsubscribe(struct kafka_subscription *s);

/* For the member. The caller of `dispatch` holds the mutex. */
void kafka_group_dispatch(struct kafka_group *g, struct kafka_item *const *items, size_t n);
/* Notes that Kafka no longer has some records. The caller does not hold the mutex. */
void kafka_group_note_gap(struct kafka_group *g);
/* Logs what `dispatch` has skipped. Returns the backlog that it has skipped in the last hour. */
int64_t kafka_group_review(struct kafka_group *g, uint64_t now_ns);
/* Starts the retries and dead letters that are due. Returns when the next one is. */
uint64_t kafka_group_advance(struct kafka_group *g, uint64_t now_ns);
/* Starts no more handlers, and waits up to `wait_ms` for the running ones. Returns how many remain. */
unsigned kafka_group_drain(struct kafka_group *g, uint64_t wait_ms);

/* Adds why the group gets no events or cannot finish them, if so. */
void kafka_group_explain(struct kafka_group *g, struct chassis_buf *why);

#endif
