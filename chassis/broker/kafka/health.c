/* Why a member gets no events, or cannot commit. */
#include <string.h>
#include <sys/param.h>

#include "broker/kafka/member_state.h"
#include "os/os.h"

enum {
    TOLERATED_MS = 10000, /* of failing commits */
    JOIN_TOLERATED_MS = 60000,
    MISSED_MS = 45000, /* the library logs a failure that repeats only every 30 s */
    ASK_MS = 5000,     /* of waiting for an assignment, between two questions to the coordinator */
};

/* The library only logs that it cannot reach the coordinator, and tries again. */
static void note_connection(struct member *m)
{
    char text[KAFKA_TEXT_SIZE];
    if (kafka_connection_get_failure(m->client->connection, text) &&
        strstr(text, "GroupCoordinator") != NULL) {
        m->missed_until_ns = chassis_os_monotonic_ns() + MISSED_MS * CHASSIS_NS_PER_MS;
        if (m->state == MEMBER_WAIT_ASSIGNMENT) {
            chassis_error_set(&m->join_failure, CHASSIS_UNAVAILABLE, "%s", text);
        }
    }
    kafka_connection_forget_failure(m->client->connection);
}

/* A coordinator answers a request to join only when the rebalance is over, but others at once. */
static void ask_coordinator(struct member *m)
{
    struct chassis_buf known = {0};
    struct chassis_error why = {0};
    if (!kafka_monitor_explain_cluster(m->group->monitor, &known) &&
        !kafka_monitor_explain_topic(m->group->monitor, m->group->topic, &known)) {
        (void)kafka_listing_ask(&m->listing, m->group->id, &why);
    }
    chassis_buf_fini(&known);
    m->silence = why;
    m->asked_ns = chassis_os_monotonic_ns();
}

void kafka_member_examine_joining(struct member *m)
{
    note_connection(m);
    if (m->state == MEMBER_WAIT_ASSIGNMENT && m->group->name != NULL && m->join_failure.code == 0 &&
        chassis_os_monotonic_ns() >
            MAX(m->unassigned_ns, m->asked_ns) + ASK_MS * CHASSIS_NS_PER_MS) {
        ask_coordinator(m);
    }
}

static bool is_overdue(const struct member *m, uint64_t now_ns)
{
    return now_ns > m->unassigned_ns + JOIN_TOLERATED_MS * CHASSIS_NS_PER_MS;
}

/* The library looks for a new address only if another broker becomes the coordinator. */
bool kafka_member_has_old_address(struct member *m)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    return m->group->name != NULL && m->state != MEMBER_STEADY &&
           (now_ns < m->missed_until_ns || is_overdue(m, now_ns)) &&
           kafka_monitor_count_moves(m->group->monitor) != m->n_moves;
}

void kafka_member_report_problems(struct member *m, uint64_t now_ns)
{
    struct kafka_group *g = m->group;
    struct chassis_buf why = {0};
    const char *name = g->name != NULL ? g->name : "";
    bool is_steady = m->state == MEMBER_STEADY;
    const struct chassis_error *failure =
        m->join_failure.code != 0 ? &m->join_failure : &m->silence;
    if (!is_steady && (failure->code != 0 || is_overdue(m, now_ns))) {
        kafka_add_problem(&why, "the subscription to '%s%s%s' gets no events: %s", g->topic,
                          g->name != NULL ? "/" : "", g->name != NULL ? g->id : "",
                          failure->code != 0 ? failure->text
                                             : "Kafka has not assigned its partitions");
    }
    if (is_steady && m->commit_error == RD_KAFKA_RESP_ERR_OFFSET_METADATA_TOO_LARGE) {
        kafka_add_problem(&why,
                          "the group '%s' cannot commit its offsets: the types and tags that it "
                          "remembers for '%s' take %zu bytes, which is more than Kafka's "
                          "offset.metadata.max.bytes. Raise that, or add old types to " KAFKA_KEY
                          "retired_types",
                          name, g->topic, m->note.len);
    } else if (is_steady && g->name != NULL &&
               now_ns > m->committed_ns + TOLERATED_MS * CHASSIS_NS_PER_MS) {
        kafka_add_problem(&why, "the group '%s' cannot commit its offsets: %s", name,
                          m->commit_error != 0 ? rd_kafka_err2str(m->commit_error) : "no answer");
    }
    if (m->gauges.shares[KAFKA_GAUGE_BEHIND] != 0) {
        kafka_add_problem(&why,
                          "a subscription to '%s' is more than 5 minutes behind: raise its "
                          "parallel, or add instances",
                          g->topic);
    }
    kafka_fetcher_explain(&m->fetcher, &why);
    pthread_mutex_lock(&g->mutex);
    chassis_buf_fini(&g->problems);
    g->problems = why;
    pthread_mutex_unlock(&g->mutex);
}
