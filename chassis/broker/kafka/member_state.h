/* The state of a member, which member.c and health.c share.
 *
 * Threads: the member's.
 */
#ifndef CHASSIS_BROKER_KAFKA_MEMBER_STATE_H
#define CHASSIS_BROKER_KAFKA_MEMBER_STATE_H

#include "broker/kafka/fetch.h"
#include "broker/kafka/gauges.h"
#include "broker/kafka/start.h"
#include "os/os.h"

enum { MEMBER_JOIN_TOLERATED_MS = 60000 };

enum member_state {
    MEMBER_WAIT_ASSIGNMENT, /* it has no partitions */
    MEMBER_WAIT_OFFSETS,    /* it has been offered partitions, and asks where they begin */
    MEMBER_STEADY,          /* it reads them */
    MEMBER_LEAVING,
};

/* As the library's statistics have it. */
struct member_coordinator {
    char address[280]; /* the last one that was known */
    uint64_t down_ns;  /* since when there is no connection; 0 = there is one */
};

struct member {
    enum member_state state;
    struct kafka_group *group;
    struct kafka_client *client, *prober;
    struct kafka_origin *origin;  /* it outlasts a membership */
    struct kafka_listing listing; /* by the prober, whose end costs the group no rebalance */
    rd_kafka_queue_t *events, *commits;
    rd_kafka_topic_t *topic; /* only without a group */
    struct kafka_filters own;
    struct kafka_fetcher fetcher;
    rd_kafka_topic_partition_list_t *offered; /* only in MEMBER_WAIT_OFFSETS */
    uint64_t unassigned_ns, retry_ns, tick_ns;
    struct chassis_error join_failure;
    struct chassis_error silence; /* of the coordinator, when the prober last asked it */
    struct member_coordinator coordinator;
    uint64_t asked_ns;
    uint64_t missed_until_ns; /* until then, a failed connection to the coordinator counts */
    unsigned n_moves;         /* of brokers, when the client was opened */

    struct chassis_buf note; /* for its commits */
    unsigned n_commits;      /* in flight */
    rd_kafka_resp_err_t commit_error;
    uint64_t committed_ns; /* when Kafka last had all positions */

    struct kafka_gauges gauges;
};

static inline bool kafka_member_is_overdue(const struct member *m, uint64_t now_ns)
{
    return now_ns > m->unassigned_ns + MEMBER_JOIN_TOLERATED_MS * CHASSIS_NS_PER_MS;
}

/* Whether only a new client can reach the coordinator. The library looks for a new address only if
 * another broker becomes the coordinator. `n_moves` is the monitor's. */
static inline bool kafka_member_has_old_address(const struct member *m, unsigned n_moves,
                                                uint64_t now_ns)
{
    return m->group->name != NULL && m->state != MEMBER_STEADY && n_moves != m->n_moves &&
           (now_ns < m->missed_until_ns || kafka_member_is_overdue(m, now_ns));
}

/* Looks for the reason why a member has no partitions. */
void kafka_member_examine_joining(struct member *m);
/* The library's callback for its statistics. */
int kafka_member_note_statistics(rd_kafka_t *rk, char *json, size_t len, void *connection);
/* Gives the group the member's problems, for the check. */
void kafka_member_report_problems(struct member *m, uint64_t now_ns);

#endif
