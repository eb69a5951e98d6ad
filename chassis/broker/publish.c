/* The public broker functions. They dispatch through the broker's vtable. */
#include <string.h>

#include "broker/data.h"
#include "broker/engines.h"
#include "broker/internal.h"
#include "broker/tracing.h"
#include "rpc/blocking.h"

TAKES_DEAD_STACK int chassis_publish(struct chassis_broker *broker,
                                     const struct chassis_event *event,
                                     const struct chassis_publish_options *options,
                                     chassis_published_cb done, void *data,
                                     struct chassis_error *err)
{
    CHASSIS_TRY(broker_check_live(event, DEAD_STACK(), __func__, err));
    return broker != NULL
               ? broker_publish_traced(broker, event, options, done, data, err)
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "no broker is configured: brokers.<kind>.url names one");
}

int chassis_subscribe(struct chassis_broker *broker, const char *type,
                      const struct chassis_subscribe_options *options, chassis_event_fn handler,
                      void *data, struct chassis_subscription **ret_subscription,
                      struct chassis_error *err)
{
    static const struct chassis_subscribe_options none;
    return broker != NULL
               ? broker->ops->subscribe(broker, type, options != NULL ? options : &none, handler,
                                        data, ret_subscription, err)
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "no broker is configured: brokers.<kind>.url names one");
}

void chassis_unsubscribe(struct chassis_subscription *subscription)
{
    if (subscription != NULL) {
        subscription->broker->ops->unsubscribe(subscription);
    }
}

struct chassis_view chassis_event_attribute(const struct chassis_event *event, const char *name)
{
    for (size_t i = 0; i < event->n_attributes; i++) {
        if (chassis_view_eq(event->attributes[i].name, chassis_view_str(name))) {
            return event->attributes[i].value;
        }
    }
    return (struct chassis_view){0};
}

TAKES_DEAD_STACK int chassis_publish_wait(struct chassis_broker *broker,
                                          const struct chassis_event *event,
                                          const struct chassis_publish_options *options,
                                          uint64_t timeout_ms, struct chassis_error *err)
{
    CHASSIS_TRY(broker_check_live(event, DEAD_STACK(), __func__, err));
    if (rpc_client_on_queue() || broker_is_on_loop(broker)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the call of chassis_publish_wait " RPC_CANNOT_BLOCK);
    }
    struct chassis_future *future = chassis_future_new();
    struct chassis_error refusal = {0};
    int rc = chassis_publish(broker, event, options, chassis_future_complete, future, &refusal);
    if (rc != 0) {
        chassis_future_complete(rc, refusal.text, future);
    }
    return chassis_future_wait_for(future, timeout_ms != 0 ? timeout_ms : 10000,
                                   "the event is not acknowledged yet: it is still being sent",
                                   err);
}
