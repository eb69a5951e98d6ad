/* Internals of a subscription: received events, handlers and answers. */
#ifndef CHASSIS_BROKER_SUBSCRIPTION_H
#define CHASSIS_BROKER_SUBSCRIPTION_H

#include "broker/consumer.h"
#include "broker/filters.h"
#include "broker/internal.h"
#include "metrics/handlers.h"

enum { SUBSCRIPTION_PARALLEL_MAX = 64 };

/* An event that was received. */
struct received {
    struct chassis_list link; /* held or answered */
    struct chassis_arena arena;
    struct chassis_event event;
    uint64_t generation; /* of the stream that delivered it */
    bool begun;          /* a handler has it */
    int result;
    char *reason; /* of a failure; in the arena */
};

struct worker {
    struct chassis_task task;
    struct subscription *subscription;
    bool busy; /* the task is posted or runs */
};

struct subscription {
    struct chassis_subscription base;
    struct chassis_list link; /* in the broker's list */
    struct catalyst_broker *broker;
    char *stream, *group, *what;
    struct chassis_arena arena; /* of the options */
    struct broker_filters filters;
    bool every_type; /* its type is "*" */
    bool names_stream, earliest, reject_invalid, ordered_by_key;
    uint32_t deliveries, *backoff_ms; /* in the arena */
    size_t n_backoff_ms;
    chassis_event_fn handler;
    void *data;
    struct chassis_executor *executor;
    unsigned in_flight;
    struct worker *workers;
    unsigned n_workers;
    struct handler_stats *stats;
    struct chassis_counter *succeeded, *failed;

    struct session session;
    struct chassis_timer still_working;
    struct broker_position position;
    char problem[256];              /* why it gets no events; "" = none */
    struct chassis_buf diverted_to; /* the streams that take its events, as text */
    uint32_t credit_due;
    uint32_t report_ms; /* between two reports of what it still has */
    uint64_t lease_id;  /* 0 = the member has no lease */
    bool lease_due;     /* its keys have changed, or must be renewed */
    bool started;
    bool stopped; /* no new stream is opened */

    /* The broker's mutex guards the fields below. */
    struct chassis_list held;     /* struct received, oldest first */
    struct chassis_list answered; /* handled, but the answer is not sent yet */
    unsigned running;
    bool stopping, answers_posted;
    struct chassis_task answers;
};

/* received.c */
/* Frees the events in `list`. Events that a handler has started are kept unless `begun_too`. The
 * caller holds the mutex, unless the list is private. */
void received_drop(struct chassis_list *list, bool begun_too);
/* Copies the events into `held` and wakes workers. */
void received_take(struct subscription *s, Draft__Events__V1__Delivery *const *deliveries,
                   size_t n);
/* Sends the answers of finished handlers, with one credit each, until the queue is full. */
void received_answer(struct subscription *s);
/* Fills in the keys whose handlers have outlasted their connection, using `hashes`. */
void received_lease(struct subscription *s, Draft__Events__V1__Lease *lease,
                    uint64_t hashes[SUBSCRIPTION_PARALLEL_MAX]);
/* Ends the lease, if there is one. No handler runs, and none will. */
void received_release(struct subscription *s);
/* The task and the timer of a subscription, and of its workers. */
void received_run_worker(struct chassis_task *task);
void received_run_answers(struct chassis_task *task);
void received_still_working(struct chassis_timer *timer);
enum { RECEIVED_STILL_WORKING_MS = 10000 }; /* less than half of the groups' default ack wait */

/* subscription.c */
void subscription_free_if_over(struct subscription *s);

#endif
