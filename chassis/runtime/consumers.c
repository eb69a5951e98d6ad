/* <chassis/events.h>: events with messages, and handlers that say why they have failed. */
#include <chassis/events.h>

#include <chassis/contract.h>

#include "broker/data.h"
#include "broker/tracing.h"
#include "proto/new.h"
#include "rpc/exceptions.h"
#include "runtime/internal.h"

static const char *first_broker(const struct chassis *c)
{
    return c->n_brokers != 0 ? c->brokers[0].plugin->kind : NULL;
}

TAKES_DEAD_STACK int chassis_emit(struct chassis *c, const char *type, const char *subject,
                                  const void *message, struct chassis_error *err)
{
    if (c == NULL || first_broker(c) == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "chassis_emit needs a chassis with chassis_with_broker");
    }
    CHASSIS_TRY(broker_check_texts(type, subject, DEAD_STACK(), __func__, err));
    struct chassis_event event = {.type = chassis_view_str(type),
                                  .subject = chassis_view_str(subject)};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = broker_set_data(&event, message, DEAD_STACK(), &arena, err);
    if (rc == 0) {
        rc = chassis_publish_wait(chassis_broker(c, first_broker(c)), &event, NULL, 0, err);
    }
    chassis_arena_fini(&arena);
    return rc;
}

/* ---- consumers of any data ---- */

struct consumer {
    chassis_consumer_fn consume;
    void *data;
};

static int run_consumer(const struct chassis_event *event, void *data)
{
    const struct consumer *consumer = data;
    struct chassis_error err;
    chassis_error_clear(&err);
    int rc = consumer->consume(event, consumer->data, &err);
    if (rc != 0) {
        broker_explain_failure(&err);
    }
    return rc;
}

void chassis_with_consumer(struct chassis *c, const char *type,
                           const struct chassis_subscribe_options *options,
                           chassis_consumer_fn consume, void *data)
{
    if (first_broker(c) == NULL) {
        CHASSIS_PANIC("the consumer of '%s' has no broker: call chassis_with_broker before",
                      type != NULL ? type : "*");
    }
    struct consumer *consumer = chassis_arena_alloc(&c->route_memory, sizeof *consumer);
    *consumer = (struct consumer){consume, data};
    chassis_with_subscription(c, first_broker(c), type, options, run_consumer, consumer);
}

/* ---- consumers of messages ---- */

struct delivery {
    const struct chassis_typed_consumer_ *consumer;
    const struct chassis_event *event;
    const void *message;
};

static int deliver(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    const struct delivery *d = data;
    int rc = d->consumer->invoke(d->consumer->function, txn, d->event, d->message, err);
    return rpc_heed_readers(rc, err); /* before the commit */
}

/* Not every plugin gives its handlers a call, so the message has an arena of its own. */
static int consume_in(struct chassis_arena *arena, const struct chassis_typed_consumer_ *consumer,
                      const struct chassis_event *event, struct chassis_error *err)
{
    void *message = chassis_message_new(arena, consumer->descriptor);
    CHASSIS_TRY(chassis_event_get(event, message, arena, err));
    if (consumer->rules != NULL && chassis_validate(consumer->rules, message, err) != 0) {
        return chassis_error_wrap(err, "data of event '%.*s'", CHASSIS_VIEW_ARG(event->type));
    }
    struct delivery delivery = {consumer, event, message};
    return consumer->transact != NULL
               ? consumer->transact(consumer->db, event, deliver, &delivery, err)
               : deliver(NULL, &delivery, err);
}

static int consume_message(const struct chassis_event *event, void *data, struct chassis_error *err)
{
    _Alignas(max_align_t) uint8_t first[1024];
    struct chassis_arena arena;
    chassis_arena_init(&arena, first, sizeof first, 0);
    int rc = consume_in(&arena, data, event, err);
    chassis_arena_fini(&arena);
    return rc;
}

void chassis_with_typed_consumer_(struct chassis *c, const char *type,
                                  const struct chassis_subscribe_options *options,
                                  struct chassis_typed_consumer_ consumer)
{
    struct chassis_typed_consumer_ *kept = chassis_arena_alloc(&c->route_memory, sizeof *kept);
    *kept = consumer;
    chassis_with_consumer(c, type, options, consume_message, kept);
}
