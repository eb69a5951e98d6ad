/* Why a member gets no events, or cannot commit. */
#include <string.h>

#include "broker/kafka/member_state.h"
#include "os/os.h"

enum {
    TOLERATED_MS = 10000, /* of failing commits */
    JOIN_TOLERATED_MS = 60000,
};

/* The library only logs that it cannot reach the coordinator, and tries again. */
void kafka_member_examine_joining(struct member *m)
{
    char text[KAFKA_TEXT_SIZE];
    if (m->state == MEMBER_WAIT_ASSIGNMENT &&
        kafka_connection_get_failure(m->client->connection, text) &&
        strstr(text, "GroupCoordinator") != NULL) {
        chassis_error_set(&m->join_failure, CHASSIS_UNAVAILABLE, "%s", text);
    }
    kafka_connection_forget_failure(m->client->connection);
}

void kafka_member_report_problems(struct member *m, uint64_t now_ns)
{
    struct kafka_group *g = m->group;
    struct chassis_buf why = {0};
    const char *name = g->name != NULL ? g->name : "";
    bool is_steady = m->state == MEMBER_STEADY;
    if (!is_steady && (m->join_failure.code != 0 ||
                       now_ns > m->unassigned_ns + JOIN_TOLERATED_MS * CHASSIS_NS_PER_MS)) {
        kafka_add_problem(&why, "the subscription to '%s%s%s' gets no events: %s", g->topic,
                          g->name != NULL ? "/" : "", g->name != NULL ? g->id : "",
                          m->join_failure.code != 0 ? m->join_failure.text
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
