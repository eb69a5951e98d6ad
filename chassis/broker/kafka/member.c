#include "broker/kafka/member.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include "base/assert.h"
#include "broker/kafka/member_state.h"
#include "os/os.h"

enum {
    TICK_MS = 250, /* between two commits, and two polls of the group at most */
    RETRY_MS = 1000,
    DRAIN_MS = 10000, /* for the handlers of an unordered group, at a rebalance */
    LAST_COMMIT_MS = 3000,
    LEAVE_MS = 2000,
    CLOSE_MS = 1000,
    POLL_INTERVAL_MS = 300000, /* the library's default */
};

static uint64_t time_after(uint64_t ms)
{
    return chassis_os_monotonic_ns() + ms * CHASSIS_NS_PER_MS;
}

/* `offer` is taken over. A rebalance may come in any state, and leaving is final. */
static void enter_state(struct member *m, enum member_state state,
                        rd_kafka_topic_partition_list_t *offer)
{
    CHASSIS_ASSERT(m->state != MEMBER_LEAVING);
    CHASSIS_ASSERT(state != MEMBER_STEADY || m->state == MEMBER_WAIT_OFFSETS);
    CHASSIS_ASSERT((offer != NULL) == (state == MEMBER_WAIT_OFFSETS));
    if (m->offered != NULL) {
        rd_kafka_topic_partition_list_destroy(m->offered);
    }
    if (m->state == MEMBER_STEADY || state == MEMBER_STEADY) { /* a failure was of another time */
        m->join_failure.code = 0;
    }
    m->missed_until_ns = state != MEMBER_STEADY ? m->missed_until_ns : 0;
    m->silence.code = 0;
    m->offered = offer;
    m->state = state;
    m->unassigned_ns = chassis_os_monotonic_ns();
    m->retry_ns = 0;
}

/* --- commits --- */

static void on_committed(rd_kafka_t *rk, rd_kafka_resp_err_t error,
                         rd_kafka_topic_partition_list_t *offsets, void *member)
{
    struct member *m = member;
    for (int i = 0; error == 0 && offsets != NULL && i < offsets->cnt; i++) {
        error = offsets->elems[i].err;
        if (error == 0) {
            kafka_origin_note_commit(m->origin, offsets->elems[i].partition);
        }
    }
    m->n_commits--;
    m->commit_error = error;
    m->committed_ns = error == 0 ? chassis_os_monotonic_ns() : m->committed_ns;
}

/* Sends the positions that have changed, or all after a failure. */
static void commit_positions(struct member *m)
{
    struct kafka_group *g = m->group;
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(0);
    pthread_mutex_lock(&g->mutex);
    for (size_t i = 0; i < m->fetcher.n_sources; i++) {
        struct kafka_source *source = &m->fetcher.sources[i];
        int64_t position = kafka_window_position(&g->window, source->partition);
        if (position != source->committed || m->commit_error != 0 || m->n_commits != 0) {
            rd_kafka_topic_partition_t *p =
                rd_kafka_topic_partition_list_add(list, g->topic, source->partition);
            p->offset = source->committed = position;
            p->metadata = chassis_base_strdup((const char *)m->note.data);
            p->metadata_size = m->note.len;
        }
    }
    pthread_mutex_unlock(&g->mutex);
    if (list->cnt == 0) {
        m->committed_ns = chassis_os_monotonic_ns();
        m->commit_error = 0;
    } else { /* the last refusal stays until Kafka answers, so that the check can name it */
        rd_kafka_resp_err_t error =
            rd_kafka_commit_queue(m->client->rk, list, m->commits, on_committed, m);
        m->commit_error = error != 0 ? error : m->commit_error;
        m->n_commits += error == 0;
    }
    rd_kafka_topic_partition_list_destroy(list);
}

/* --- partitions --- */

/* Kafka removes a member that takes the poll interval to give up its partitions. An ordered group
 * uses most of that time, because the next member would overtake a running handler. */
static uint64_t choose_drain_ms(const struct member *m)
{
    const char *interval =
        kafka_settings_property(&m->group->context->settings, "max.poll.interval.ms");
    uint64_t ms = (interval != NULL ? strtoull(interval, NULL, 0) : POLL_INTERVAL_MS) / 2;
    return m->group->window.ordered ? ms : MIN(ms, DRAIN_MS);
}

/* Lets the handlers finish, commits, and drops the partitions. */
static void release_partitions(struct member *m)
{
    struct kafka_group *g = m->group;
    bool is_owner = g->name != NULL && !rd_kafka_assignment_lost(m->client->rk);
    unsigned left = kafka_group_drain(g, is_owner ? choose_drain_ms(m) : 0);
    if (left != 0 || (!is_owner && g->name != NULL && m->fetcher.n_sources != 0)) {
        kafka_log(g->context->host, WARN,
                  is_owner ? "handlers outlast a rebalance: their events are delivered again"
                           : "the group has removed this member: some events are delivered again",
                  chassis_f_str("topic", g->topic), chassis_f_str("group", g->name),
                  chassis_f_u64("running", left));
    }
    if (is_owner) {
        commit_positions(m);
        for (uint64_t until_ns = time_after(LAST_COMMIT_MS);
             m->n_commits != 0 && chassis_os_monotonic_ns() < until_ns;) {
            rd_kafka_queue_poll_callback(m->commits, TICK_MS);
        }
    }
    for (size_t i = 0; m->topic != NULL && i < m->fetcher.n_sources; i++) {
        rd_kafka_consume_stop(m->topic, m->fetcher.sources[i].partition);
    }
    kafka_fetcher_clear(&m->fetcher);
}

/* The protocol is the eager one, so a rebalance revokes all partitions. The cooperative one can lose
 * its assignment, or hang, in the librdkafka of Debian 12. */
static void on_rebalance(rd_kafka_t *rk, rd_kafka_resp_err_t change,
                         rd_kafka_topic_partition_list_t *partitions, void *connection)
{
    struct member *m = kafka_connection_get_owner(connection);
    release_partitions(m);
    if (m->state == MEMBER_LEAVING) {
        rd_kafka_assign(rk, NULL);
    } else if (change == RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS) {
        enter_state(m, MEMBER_WAIT_OFFSETS, rd_kafka_topic_partition_list_copy(partitions));
    } else {
        enter_state(m, MEMBER_WAIT_ASSIGNMENT, NULL);
        if (rd_kafka_assignment_lost(rk)) {
            chassis_error_set(&m->join_failure, CHASSIS_UNAVAILABLE,
                              "it has lost its coordinator or its membership, and joins again");
        }
        rd_kafka_assign(rk, NULL);
    }
}

static int find_origin(struct member *m, struct chassis_error *err)
{
    return kafka_origin_find(m->origin, m->prober->rk, m->fetcher.probed, err);
}

/* Finds the offsets of the offered partitions, and what the group wants. */
static int prepare_offer(struct member *m, struct chassis_error *err)
{
    struct kafka_group *g = m->group;
    CHASSIS_TRY(find_origin(m, err));
    struct kafka_start start = {.group = g->id,
                                .origin = m->origin,
                                .listing = &m->listing,
                                .retired_types = &g->context->settings.retired_types};
    kafka_filters_init(&start.wanted);
    kafka_filters_merge(&start.wanted, chassis_buf_view(&m->own.text), NULL);
    pthread_mutex_lock(&g->mutex);
    start.beginning = (struct kafka_beginning){g->since_ms, m->origin->n_partitions};
    pthread_mutex_unlock(&g->mutex);
    int rc = m->offered->cnt != 0 ? kafka_start_find(m->client->rk, &start, m->offered, err) : 0;
    if (rc != 0) {
        kafka_filters_fini(&start.wanted);
        return rc;
    }
    if (start.n_passed != 0) {
        kafka_log(g->context->host, WARN,
                  "the group is new, or Kafka has forgotten it, so it skips the records that "
                  "exist: to read them, subscribe with earliest and reset its offsets",
                  chassis_f_str("topic", g->topic), chassis_f_str("group", g->name),
                  chassis_f_i64("records", start.n_passed));
    }
    char word[40];
    snprintf(word, sizeof word, "%" PRId64 "/%" PRId32, start.beginning.since_ms,
             start.beginning.n_partitions);
    chassis_buf_clear(&m->note);
    kafka_note_write(word, &start.wanted, &m->note);
    pthread_mutex_lock(&g->mutex);
    kafka_filters_fini(&g->wanted);
    g->wanted = start.wanted;
    g->has_foreign_member = start.has_foreign_member;
    if (start.n_passed != 0) {
        (void)kafka_losses_add(&g->losses, KAFKA_LOSS_BACKLOG, (uint64_t)start.n_passed,
                               chassis_os_monotonic_ns());
    }
    pthread_mutex_unlock(&g->mutex);
    return 0;
}

/* The first commit is sent at once. It makes the group's beginning and its filters durable. */
static void accept_offer(struct member *m)
{
    struct kafka_group *g = m->group;
    if (prepare_offer(m, &m->join_failure) != 0) {
        m->retry_ns = time_after(RETRY_MS);
        return;
    }
    for (int i = 0; i < m->offered->cnt; i++) {
        const rd_kafka_topic_partition_t *p = &m->offered->elems[i];
        kafka_fetcher_add(&m->fetcher, p->partition, p->offset);
        if (m->topic != NULL) {
            rd_kafka_consume_start(m->topic, p->partition, p->offset);
        }
    }
    if (g->name != NULL) {
        rd_kafka_assign(m->client->rk, m->offered);
        m->committed_ns = chassis_os_monotonic_ns();
        commit_positions(m);
    }
    kafka_log(g->context->host, INFO, "a subscription has its partitions",
              chassis_f_str("topic", g->topic), chassis_f_str("group", g->name),
              chassis_f_u64("partitions", m->fetcher.n_sources));
    enter_state(m, MEMBER_STEADY, NULL);
}

/* A subscription without a group reads every partition, also those that are added later. */
static void offer_new_partitions(struct member *m)
{
    struct kafka_group *g = m->group;
    int32_t n = kafka_monitor_count_partitions(g->monitor, g->topic);
    if (m->state != MEMBER_WAIT_OFFSETS && (size_t)n > m->fetcher.n_sources) {
        rd_kafka_topic_partition_list_t *offer = rd_kafka_topic_partition_list_new(n);
        rd_kafka_topic_partition_list_add_range(offer, g->topic, (int32_t)m->fetcher.n_sources,
                                                n - 1);
        enter_state(m, MEMBER_WAIT_OFFSETS, offer);
    }
}

/* --- the loop --- */

static void close_prober(struct member *m)
{
    if (m->prober != NULL) {
        kafka_listing_fini(&m->listing);
        rd_kafka_topic_destroy(m->fetcher.probed);
        kafka_client_close(m->prober, CLOSE_MS);
    }
}

/* If that fails, the present one stays. */
static int renew_prober(struct member *m, struct chassis_error *err)
{
    CHASSIS_ASSERT(m->fetcher.n_sources == 0);
    struct kafka_client *prober;
    CHASSIS_TRY(kafka_probe_open_client(m->group->context, &prober, err));
    close_prober(m);
    m->prober = prober;
    m->listing = (struct kafka_listing){.rk = prober->rk};
    m->fetcher.probed = rd_kafka_topic_new(prober->rk, m->group->topic, NULL);
    CHASSIS_ASSERT(m->fetcher.probed != NULL);
    return 0;
}

/* Runs the library's callbacks. Records never come this way. */
static void poll_client(struct member *m, int wait_ms)
{
    if (m->group->name == NULL) {
        rd_kafka_poll(m->client->rk, 0);
        return;
    }
    rd_kafka_message_t *message;
    while ((message = rd_kafka_consumer_poll(m->client->rk, wait_ms)) != NULL) {
        CHASSIS_ASSERT(message->err != 0);
        chassis_error_set(&m->join_failure, CHASSIS_UNAVAILABLE, "%s",
                          rd_kafka_message_errstr(message));
        rd_kafka_message_destroy(message);
        wait_ms = 0;
    }
}

static void run_tick(struct member *m, uint64_t now_ns)
{
    if (m->group->name == NULL) {
        offer_new_partitions(m);
    } else {
        rd_kafka_queue_poll_callback(m->commits, 0);
        if (m->n_commits == 0) {
            commit_positions(m);
        }
    }
    (void)find_origin(m, NULL); /* long before the group has assigned its partitions */
    rd_kafka_poll(m->prober->rk, 0);
    kafka_fetcher_check(&m->fetcher, now_ns);
    kafka_connection_tend(m->client->connection);
    kafka_connection_tend(m->prober->connection);
    const int64_t shares[KAFKA_GAUGES] = {
        [KAFKA_GAUGE_LAG] = kafka_fetcher_count_lag(&m->fetcher),
        [KAFKA_GAUGE_PARTITIONS] = (int64_t)m->fetcher.n_sources,
        [KAFKA_GAUGE_BEHIND] = kafka_fetcher_count_behind(&m->fetcher, now_ns),
        [KAFKA_GAUGE_SKIPPED] = kafka_group_review(m->group, now_ns)};
    kafka_gauges_set(&m->gauges, shares);
    kafka_member_examine_joining(m);
    kafka_member_report_problems(m, now_ns);
    m->tick_ns = now_ns + TICK_MS * CHASSIS_NS_PER_MS;
}

static void await_wake(struct kafka_group *g, uint64_t until_ns)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    eventfd_t n;
    if (until_ns > now_ns && poll(&(struct pollfd){g->wake_fd, POLLIN, 0}, 1,
                                  (int)((until_ns - now_ns) / CHASSIS_NS_PER_MS + 1)) > 0) {
        (void)eventfd_read(g->wake_fd, &n);
    }
}

/* Returns 0 when the subscriptions have changed, or why the client must be replaced. */
static int consume_events(struct member *m, struct chassis_error *err)
{
    struct kafka_group *g = m->group;
    for (;;) {
        pthread_mutex_lock(&g->mutex);
        bool is_over = g->resubscribed;
        pthread_mutex_unlock(&g->mutex);
        char fatal[KAFKA_TEXT_SIZE];
        if (is_over) {
            return 0;
        }
        if (rd_kafka_fatal_error(m->client->rk, fatal, sizeof fatal) != 0) {
            return chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s", fatal);
        }
        if (kafka_member_has_old_address(m, kafka_monitor_count_moves(g->monitor),
                                         chassis_os_monotonic_ns())) {
            kafka_log(g->context->host, INFO, "a broker has a new address: the member joins again",
                      chassis_f_str("topic", g->topic), chassis_f_str("group", g->name));
            return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                     "a broker has a new address, so it joins again");
        }
        poll_client(m, 0);
        uint64_t now_ns = chassis_os_monotonic_ns();
        CHASSIS_TRY(kafka_listing_tend(&m->listing, now_ns) ? 0 : renew_prober(m, err));
        if (now_ns >= m->tick_ns) {
            run_tick(m, now_ns);
        }
        if (m->state == MEMBER_WAIT_OFFSETS && now_ns >= m->retry_ns) {
            accept_offer(m);
        }
        bool more = kafka_fetcher_fill(&m->fetcher);
        uint64_t due_ns = kafka_group_advance(g, now_ns);
        await_wake(g, more ? 0 : MIN(due_ns, m->tick_ns));
    }
}

/* --- joining and leaving --- */

static int open_client(struct member *m, struct chassis_error *err)
{
    struct kafka_group *g = m->group;
    struct chassis_buf word = {0}, id = {0};
    chassis_buf_printf(&word, "%s/%s", g->context->service, g->topic);
    kafka_note_write((const char *)word.data, &m->own, &id);
    chassis_buf_fini(&word);
    /* clang-format off */
    const char *const properties[] = {
        "group.id", g->id,
        "client.id", g->name != NULL ? (const char *)id.data : NULL,
        "enable.auto.commit", "false",
        "enable.auto.offset.store", "false",
        "enable.partition.eof", "true",
        "auto.offset.reset", "earliest", /* after retention has removed the position */
        "session.timeout.ms", KAFKA_SESSION_MS,
        "heartbeat.interval.ms", "1000", /* members learn of a rebalance by it */
        "queued.min.messages", "10000", /* of each partition, as the next */
        "queued.max.messages.kbytes", "4096",
        "statistics.interval.ms", g->name != NULL ? "2000" : NULL, /* they name the coordinator */
        NULL};
    /* clang-format on */
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    rd_kafka_conf_set_rebalance_cb(conf, on_rebalance);
    rd_kafka_conf_set_stats_cb(conf, kafka_member_note_statistics);
    int rc = kafka_client_open(g->context, RD_KAFKA_CONSUMER, conf, properties, m, &m->client, err);
    chassis_buf_fini(&id);
    return rc;
}

static bool excuses_reset(void *member, const char *text)
{
    struct member *m = member;
    bool is_excused = kafka_fetcher_names_damaged(&m->fetcher, text);
    if (!is_excused) {
        kafka_group_note_gap(m->group);
    }
    return is_excused;
}

static void join_group(struct member *m)
{
    struct kafka_group *g = m->group;
    rd_kafka_t *rk = m->fetcher.rk = m->client->rk;
    if (g->name == NULL) {
        m->topic = rd_kafka_topic_new(rk, g->topic, NULL);
        CHASSIS_ASSERT(m->topic != NULL);
        return;
    }
    rd_kafka_poll_set_consumer(rk);
    m->events = rd_kafka_queue_get_consumer(rk);
    m->commits = rd_kafka_queue_new(rk);
    rd_kafka_queue_cb_event_enable(m->events, kafka_fetcher_wake, g);
    rd_kafka_topic_partition_list_t *topics = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(topics, g->topic, RD_KAFKA_PARTITION_UA);
    rd_kafka_resp_err_t error = rd_kafka_subscribe(rk, topics);
    if (error != 0) {
        chassis_error_set(&m->join_failure, CHASSIS_UNAVAILABLE, "%s", rd_kafka_err2str(error));
    }
    rd_kafka_topic_partition_list_destroy(topics);
}

/* A member that says goodbye spares the group the session timeout. */
static void leave_group(struct member *m)
{
    rd_kafka_t *rk = m->client->rk;
    bool owes_answer = m->state == MEMBER_WAIT_OFFSETS; /* to the rebalance */
    enter_state(m, MEMBER_LEAVING, NULL);
    release_partitions(m);
    if (m->topic != NULL) {
        rd_kafka_topic_destroy(m->topic);
    } else {
        if (owes_answer) {
            rd_kafka_assign(rk, NULL);
        }
        rd_kafka_error_t *error = rd_kafka_consumer_close_queue(rk, m->events);
        for (uint64_t until_ns = time_after(LEAVE_MS);
             error == NULL && !rd_kafka_consumer_closed(rk) && time_after(0) < until_ns;) {
            poll_client(m, 10);
        }
        rd_kafka_error_destroy(error);
        rd_kafka_queue_cb_event_enable(m->events, NULL, NULL);
        rd_kafka_queue_destroy(m->events);
        rd_kafka_queue_destroy(m->commits);
    }
    kafka_gauges_set(&m->gauges, (const int64_t[KAFKA_GAUGES]){0});
    kafka_client_close(m->client, CLOSE_MS);
}

/* Takes the filters of the subscriptions once they are all there. False if there is none left. */
static bool await_subscriptions(struct kafka_group *g, struct kafka_filters *own)
{
    pthread_mutex_lock(&g->mutex);
    while (g->gathering) {
        pthread_mutex_unlock(&g->mutex);
        await_wake(g, time_after(RETRY_MS));
        pthread_mutex_lock(&g->mutex);
    }
    chassis_list_foreach (it, &g->subscriptions) {
        const struct kafka_subscription *s =
            chassis_list_entry(it, struct kafka_subscription, link);
        kafka_filters_merge(own, chassis_buf_view(&s->filter.text), NULL);
    }
    g->resubscribed = false;
    pthread_mutex_unlock(&g->mutex);
    return own->first != NULL;
}

static int run_client(struct member *m, struct chassis_error *err)
{
    CHASSIS_TRY(open_client(m, err));
    m->client->excuses_reset = excuses_reset;
    m->n_moves = kafka_monitor_count_moves(m->group->monitor);
    join_group(m);
    int rc = consume_events(m, err);
    leave_group(m);
    return rc;
}

/* Returns why it has ended; the code is 0 if the subscriptions have changed. */
static struct chassis_error run_membership(struct member *m)
{
    struct kafka_group *g = m->group;
    kafka_gauges_open(&m->gauges, g);
    struct chassis_error failure = {0};
    int rc = renew_prober(m, &failure);
    if (rc == 0) {
        rc = run_client(m, &failure);
        close_prober(m);
    }
    if (rc != 0) {
        m->join_failure = failure;
        kafka_member_report_problems(m, chassis_os_monotonic_ns());
        await_wake(g, time_after(RETRY_MS));
    }
    return failure;
}

void kafka_member_run(struct kafka_group *g)
{
    struct kafka_origin origin = {0};
    struct chassis_error failure = {
        0}; /* the check names it until the next member has partitions */
    for (bool subscribed = true; subscribed;) {
        struct member m = {.group = g,
                           .origin = &origin,
                           .fetcher.group = g,
                           .unassigned_ns = time_after(0),
                           .join_failure = failure};
        kafka_filters_init(&m.own);
        subscribed = await_subscriptions(g, &m.own);
        if (subscribed) {
            failure = run_membership(&m);
        }
        kafka_filters_fini(&m.own);
        chassis_buf_fini(&m.note);
    }
    free(origin.ends);
}
