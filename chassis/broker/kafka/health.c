/* Why a member gets no events, or cannot commit. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "broker/kafka/member_state.h"
#include "os/os.h"

enum {
    TOLERATED_MS = 10000,     /* of failing commits */
    DOWN_TOLERATED_MS = 5000, /* of the connection to the coordinator */
    MISSED_MS = 45000,        /* the library logs a failure that repeats only every 30 s */
    ASK_MS = 5000, /* of waiting for an assignment, between two questions to the coordinator */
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

/* No function of the library tells where it expects the coordinator. */
int kafka_member_note_statistics(rd_kafka_t *rk, char *json, size_t len, void *connection)
{
    struct member_coordinator *c =
        &((struct member *)kafka_connection_get_owner(connection))->coordinator;
    const char *broker = strstr(json, "\"GroupCoordinator\"");
    const char *address = broker != NULL ? strstr(broker, "\"nodename\"") : NULL;
    const char *state = address != NULL ? strstr(address, "\"state\"") : NULL;
    char name[16] = "";
    if (state != NULL) {
        (void)sscanf(address, "\"nodename\" : \"%279[^\"]", c->address);
        (void)sscanf(state, "\"state\" : \"%15[^\"]", name);
    }
    if (strcmp(name, "UP") == 0 || strcmp(name, "UPDATE") == 0) {
        c->down_ns = 0;
    } else if (c->down_ns == 0 && c->address[0] != '\0') {
        c->down_ns = chassis_os_monotonic_ns();
    }
    return 0; /* the library frees the text */
}

static void explain_joining(const struct member *m, uint64_t now_ns, struct chassis_buf *why)
{
    const struct kafka_group *g = m->group;
    const struct chassis_error *failure =
        m->join_failure.code != 0 ? &m->join_failure : &m->silence;
    if (failure->code != 0 || kafka_member_is_overdue(m, now_ns)) {
        kafka_add_problem(why, "the subscription to '%s%s%s' gets no events: %s", g->topic,
                          g->name != NULL ? "/" : "", g->name != NULL ? g->id : "",
                          failure->code != 0 ? failure->text
                                             : "Kafka has not assigned its partitions");
    }
}

static void explain_commits(const struct member *m, uint64_t now_ns, struct chassis_buf *why)
{
    const struct kafka_group *g = m->group;
    const char *name = g->name != NULL ? g->name : "";
    if (m->commit_error == RD_KAFKA_RESP_ERR_OFFSET_METADATA_TOO_LARGE) {
        kafka_add_problem(why,
                          "the group '%s' cannot commit its offsets: the types and tags that it "
                          "remembers for '%s' take %zu bytes, which is more than Kafka's "
                          "offset.metadata.max.bytes. Raise that, or add old types to " KAFKA_KEY
                          "retired_types",
                          name, g->topic, m->note.len);
    } else if (g->name != NULL && now_ns > m->committed_ns + TOLERATED_MS * CHASSIS_NS_PER_MS) {
        kafka_add_problem(why, "the group '%s' cannot commit its offsets: %s", name,
                          m->commit_error != 0 ? rd_kafka_err2str(m->commit_error) : "no answer");
    }
}

/* The library's own texts may lack the address. */
static void explain_coordinator(const struct member *m, uint64_t now_ns, struct chassis_buf *why)
{
    const struct member_coordinator *c = &m->coordinator;
    if (c->address[0] == '\0' ||
        (why->len != 0 && strstr((const char *)why->data, c->address) != NULL)) {
        return;
    }
    if (m->state != MEMBER_STEADY && c->down_ns != 0 &&
        now_ns > c->down_ns + DOWN_TOLERATED_MS * CHASSIS_NS_PER_MS) {
        kafka_add_problem(why, "the coordinator of the group '%s' does not answer at %s",
                          m->group->id, c->address);
    } else if (why->len != 0) {
        kafka_add_problem(why, "the coordinator of the group '%s' is at %s", m->group->id,
                          c->address);
    }
}

static bool lacks_topic(const struct kafka_group *g)
{
    struct chassis_buf why = {0};
    bool lacks = kafka_monitor_explain_topic(g->monitor, g->topic, &why);
    chassis_buf_fini(&why);
    return lacks;
}

static void explain_reading(struct member *m, struct chassis_buf *why)
{
    if (m->gauges.shares[KAFKA_GAUGE_BEHIND] != 0) {
        kafka_add_problem(why,
                          "a subscription to '%s' is more than 5 minutes behind: raise its "
                          "parallel, or add instances",
                          m->group->topic);
    }
    kafka_fetcher_explain(&m->fetcher, why);
}

/* Without its topic, only a problem with the coordinator is one of the member's own. */
void kafka_member_report_problems(struct member *m, uint64_t now_ns)
{
    struct kafka_group *g = m->group;
    struct chassis_buf why = {0};
    bool has_topic = !lacks_topic(g);
    if (has_topic) {
        (m->state == MEMBER_STEADY ? explain_commits : explain_joining)(m, now_ns, &why);
    }
    explain_coordinator(m, now_ns, &why);
    if (has_topic) {
        explain_reading(m, &why);
    }
    pthread_mutex_lock(&g->mutex);
    chassis_buf_fini(&g->problems);
    g->problems = why;
    pthread_mutex_unlock(&g->mutex);
}
