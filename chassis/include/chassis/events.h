/* Events whose data is a message. See docs/guide/events.md.
 *
 *     CHASSIS_TRY(chassis_emit(c, "order.placed", order->id, order, err));
 *
 *     static int ship(const struct chassis_event *event, const shop_Order *order,
 *                     struct chassis_error *err);
 *     shop_Order_consume(c, "order.placed", &group, ship);       // before chassis_run
 *
 * These functions use the first broker of chassis_with_broker. The function …_consume is generated for
 * each message (<chassis/short_names.h>). chassis_sql_emit publishes with a transaction, and
 * <chassis/plugin/broker.h> has events of any data, the options, and the guarantees.
 *
 * Threads: consumers run on workers. chassis_emit blocks: only on workers.
 * Ownership: an event and its message live until the consumer returns.
 */
#ifndef CHASSIS_EVENTS_H
#define CHASSIS_EVENTS_H

#include <chassis/cxx.h>
#include <chassis/plugin/broker.h>
#include <chassis/sql.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Publishes `message` as JSON, and waits up to 10 s until the broker has stored it. After
 * CHASSIS_DEADLINE_EXCEEDED it is still being sent. `subject` may be NULL. */
int chassis_emit(struct chassis *c, const char *type, const char *subject, const void *message,
                 struct chassis_error *err);

/* 0 = done. After any other status a group delivers the event again. The text of `err` goes into the
 * log, and is the reason of a dead letter. */
typedef int (*chassis_consumer_fn)(const struct chassis_event *event, void *data,
                                   struct chassis_error *err);
/* As chassis_with_subscription, for events of any data. Call it after chassis_with_broker. */
void chassis_with_consumer(struct chassis *c, const char *type,
                           const struct chassis_subscribe_options *options,
                           chassis_consumer_fn consume, void *data);

/* For the generated …_consume and …_consume_once: `invoke` calls `function` with its true type. */
struct chassis_typed_consumer_ {
    const void *descriptor;
    const struct chassis_message_rules *rules; /* NULL = none */
    int (*invoke)(void (*function)(void), struct chassis_sql *txn,
                  const struct chassis_event *event, const void *message,
                  struct chassis_error *err);
    void (*function)(void);
    struct chassis_sql *db;
    /* chassis_sql_transaction_once, which a service without SQL does not link; or NULL. */
    int (*transact)(struct chassis_sql *db, const struct chassis_event *event,
                    chassis_sql_work work, void *data, struct chassis_error *err);
};
void chassis_with_typed_consumer_(struct chassis *c, const char *type,
                                  const struct chassis_subscribe_options *options,
                                  struct chassis_typed_consumer_ consumer);

#ifdef __cplusplus
}
#endif

#endif
