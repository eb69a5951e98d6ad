/* The state of the relay, which relay.c and outcome.c share.
 *
 * Threads: the keeper's task. The atomic fields are also for the broker's thread and the checks.
 */
#ifndef CHASSIS_SQL_RELAY_H
#define CHASSIS_SQL_RELAY_H

#include "broker/kafka/settings.h"
#include "sql/backlog.h"
#include "sql/internal.h"
#include "sql/refusals.h"
#include "sql/sent.h"

struct sql_relay {
    struct sql_database *db;
    struct chassis_broker *broker; /* NULL = it has no URL */
    struct chassis_buf lock_name;
    struct sql_slot *lock; /* NULL = not held */
    bool has_sent;         /* under that lock */
    uint64_t locked_ns, sent_ns, measured_ns;
    uint64_t rests_until_ns; /* after Kafka's client has taken no event */
    struct sql_batch batch;
    struct chassis_arena arena; /* has the events of the batch */
    bool keeps_order;           /* of each key */
    struct kafka_settings kafka;
    struct sql_backlog backlog;
    struct sql_sent kept;
    atomic_size_t unanswered;
    _Atomic int64_t suspect;        /* the number of one of this batch, or 0 */
    struct chassis_error suspicion; /* why Kafka has refused the first */
    atomic_bool wanted;             /* the table may have events that are due */
    struct chassis_error failure;   /* of the last step */
    atomic_bool failing;
    struct sql_refusals refusals;
    struct chassis_gauge *events, *age;
    struct chassis_counter *published, *refused;
};

/* Deletes the events of the answered batch that the broker has taken, and postpones or holds the others.
 * CHASSIS_NOT_LEADER: the order of keys needs the lock, and that is lost. */
int sql_relay_store_outcome(struct sql_relay *r, struct sql_wait *wait, struct chassis_error *why);
/* Logs it, and gives it to the check. Any thread. */
void sql_relay_report_refusal(const struct sql_outgoing *sent, const char *text);

#endif
