#include "broker/kafka/start.h"

#include <sys/param.h>

#include "base/assert.h"
#include "base/view.h"
#include "os/os.h"

enum {
    TIMEOUT_MS = 3000,
    ORIGIN_TIMEOUT_MS = 1000,
    LISTING_MS = 15000, /* a first request also connects and logs in, which a slow link prolongs */
    LIBRARY_TIMEOUT_MS = 3600 * 1000, /* the longest that it allows */
};

static void ask_for_ends(struct kafka_origin *origin, rd_kafka_t *rk, const char *topic)
{
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(origin->n_partitions);
    for (int32_t i = 0; i < origin->n_partitions; i++) {
        rd_kafka_topic_partition_list_add(list, topic, i)->offset = RD_KAFKA_OFFSET_END;
    }
    (void)rd_kafka_offsets_for_times(rk, list, TIMEOUT_MS); /* a failure leaves them unknown */
    origin->ends = chassis_base_alloc((size_t)list->cnt * sizeof *origin->ends);
    for (int i = 0; i < list->cnt; i++) {
        const rd_kafka_topic_partition_t *p = &list->elems[i];
        origin->ends[p->partition] = p->err == 0 && p->offset >= 0 ? p->offset : INT64_MAX;
    }
    rd_kafka_topic_partition_list_destroy(list);
}

int kafka_origin_find(struct kafka_origin *origin, rd_kafka_t *rk, rd_kafka_topic_t *topic,
                      struct chassis_error *err)
{
    if (origin->known) {
        return 0;
    }
    const rd_kafka_metadata_t *answer = NULL;
    rd_kafka_resp_err_t error = rd_kafka_metadata(rk, 0, topic, &answer, ORIGIN_TIMEOUT_MS);
    if (error == 0) {
        error = answer->topic_cnt == 1 ? answer->topics[0].err : RD_KAFKA_RESP_ERR__BAD_MSG;
        origin->n_partitions = error == 0 ? answer->topics[0].partition_cnt : 0;
        rd_kafka_metadata_destroy(answer);
    }
    if (error != 0 && error != RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "count its partitions: %s",
                                 rd_kafka_err2str(error));
    }
    if (origin->n_partitions != 0) {
        ask_for_ends(origin, rk, rd_kafka_topic_name(topic));
    }
    origin->known = true;
    return 0;
}

void kafka_origin_note_commit(struct kafka_origin *origin, int32_t partition)
{
    if (partition < origin->n_partitions) {
        origin->ends[partition] = 0;
    }
}

/* The error of the request, or else that of its first failed partition. */
static int check_answer(rd_kafka_resp_err_t error, const rd_kafka_topic_partition_list_t *list,
                        const char *what, struct chassis_error *err)
{
    for (int i = 0; error == 0 && i < list->cnt; i++) {
        error = list->elems[i].err;
    }
    return error != 0 ? chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s: %s", what,
                                          rd_kafka_err2str(error))
                      : 0;
}

/* Members of one group may read different topics. `word` is that of a member's client id. */
static bool reads_topic(struct chassis_view word, const char *topic)
{
    size_t len = strlen(topic);
    return word.len > len && word.data[word.len - len - 1] == '/' &&
           memcmp(word.data + word.len - len, topic, len) == 0;
}

/* A member without partitions does not show its topics. */
static bool may_read_topic(const rd_kafka_MemberDescription_t *member, const char *topic)
{
    const rd_kafka_topic_partition_list_t *own =
        rd_kafka_MemberAssignment_partitions(rd_kafka_MemberDescription_assignment(member));
    bool reads = own == NULL || own->cnt == 0;
    for (int i = 0; !reads && i < own->cnt; i++) {
        reads = strcmp(own->elems[i].topic, topic) == 0;
    }
    return reads;
}

static int read_members(rd_kafka_event_t *answer, const char *topic, struct kafka_start *start,
                        struct chassis_error *err)
{
    if (answer == NULL || rd_kafka_event_error(answer) != 0) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "list its members: no answer");
    }
    size_t n = 0;
    const rd_kafka_ConsumerGroupDescription_t **groups =
        rd_kafka_DescribeConsumerGroups_result_groups(answer, &n);
    for (size_t i = 0; i < n; i++) {
        const rd_kafka_error_t *error = rd_kafka_ConsumerGroupDescription_error(groups[i]);
        if (error != NULL) {
            if (rd_kafka_error_code(error) == RD_KAFKA_RESP_ERR_NOT_COORDINATOR) {
                start->listing->until_ns = chassis_os_monotonic_ns();
            }
            return chassis_error_set(err, CHASSIS_UNAVAILABLE, "list its members: %s",
                                     rd_kafka_error_string(error));
        }
        for (size_t k = 0; k < rd_kafka_ConsumerGroupDescription_member_count(groups[i]); k++) {
            struct chassis_view word, filters;
            const rd_kafka_MemberDescription_t *member =
                rd_kafka_ConsumerGroupDescription_member(groups[i], k);
            const char *id = rd_kafka_MemberDescription_client_id(member);
            if (!kafka_note_read(chassis_view_str(id), &word, &filters)) {
                start->has_foreign_member |= may_read_topic(member, topic);
            } else if (reads_topic(word, topic)) {
                kafka_filters_merge(&start->wanted, filters, start->retired_types);
            }
        }
    }
    return 0;
}

void kafka_listing_fini(struct kafka_listing *listing)
{
    if (listing->answers != NULL) {
        rd_kafka_queue_destroy(listing->answers);
        listing->answers = NULL;
    }
}

bool kafka_listing_tend(struct kafka_listing *listing, uint64_t now_ns)
{
    if (listing->answers != NULL && rd_kafka_queue_length(listing->answers) != 0) {
        kafka_listing_fini(listing);
    }
    return listing->until_ns == 0 || now_ns < listing->until_ns;
}

static void send_request(struct kafka_listing *listing, const char *group)
{
    CHASSIS_ASSERT(listing->answers == NULL);
    listing->answers = rd_kafka_queue_new(listing->rk);
    if (listing->until_ns == 0) {
        listing->until_ns = chassis_os_monotonic_ns() + LISTING_MS * CHASSIS_NS_PER_MS;
    }
    rd_kafka_AdminOptions_t *options =
        rd_kafka_AdminOptions_new(listing->rk, RD_KAFKA_ADMIN_OP_DESCRIBECONSUMERGROUPS);
    (void)rd_kafka_AdminOptions_set_request_timeout(options, LIBRARY_TIMEOUT_MS, NULL, 0);
    rd_kafka_DescribeConsumerGroups(listing->rk, &group, 1, options, listing->answers);
    rd_kafka_AdminOptions_destroy(options);
}

/* Adds the filters of the present members. A member that joins later causes a new assignment. */
static int ask_for_members(const char *topic, struct kafka_start *start, struct chassis_error *err)
{
    struct kafka_listing *listing = start->listing;
    rd_kafka_event_t *answer = NULL;
    if (listing->answers == NULL) {
        send_request(listing, start->group);
        answer = rd_kafka_queue_poll(listing->answers, TIMEOUT_MS);
    }
    int rc = read_members(answer, topic, start, err);
    if (answer != NULL) {
        rd_kafka_event_destroy(answer);
        kafka_listing_fini(listing);
    }
    if (rc == 0) {
        listing->until_ns = 0;
    }
    return rc;
}

int kafka_listing_ask(struct kafka_listing *listing, const char *group, struct chassis_error *err)
{
    struct kafka_start start = {.group = group, .listing = listing};
    kafka_filters_init(&start.wanted);
    int rc = ask_for_members("", &start, err);
    kafka_filters_fini(&start.wanted);
    return rc != 0 ? chassis_error_wrap(err, "ask its coordinator") : 0;
}

/* Takes the committed offsets. Their notes have the filters of earlier members, and the group's
 * beginning. A new partition has no note, so those of all lower partitions are read too. */
static int ask_for_commits(rd_kafka_t *rk, struct kafka_start *start,
                           rd_kafka_topic_partition_list_t *partitions, struct chassis_error *err)
{
    const char *topic = partitions->elems[0].topic;
    int32_t highest = 0;
    for (int i = 0; i < partitions->cnt; i++) {
        highest = MAX(highest, partitions->elems[i].partition);
    }
    rd_kafka_topic_partition_list_t *commits = rd_kafka_topic_partition_list_new(highest + 1);
    rd_kafka_topic_partition_list_add_range(commits, topic, 0, highest);
    int rc =
        check_answer(rd_kafka_committed(rk, commits, TIMEOUT_MS), commits, "read its offsets", err);
    struct kafka_beginning noted = {INT64_MAX, INT32_MAX};
    for (int i = 0; rc == 0 && i < commits->cnt; i++) {
        const rd_kafka_topic_partition_t *commit = &commits->elems[i];
        struct chassis_view word = chassis_view("", 0), filters;
        if (kafka_note_read(chassis_view(commit->metadata, commit->metadata_size), &word,
                            &filters)) {
            kafka_filters_merge(&start->wanted, filters, start->retired_types);
        }
        if (commit->offset >= 0) {
            kafka_beginning_merge(&noted, word);
            kafka_origin_note_commit(start->origin, commit->partition);
        }
        (void)rd_kafka_topic_partition_list_set_offset(partitions, topic, commit->partition,
                                                       commit->offset);
    }
    start->beginning = noted.since_ms != INT64_MAX ? noted : start->beginning;
    rd_kafka_topic_partition_list_destroy(commits);
    return rc;
}

/* Sets the offsets that are not known yet to the first record from `time_ms` on. That may also be
 * RD_KAFKA_OFFSET_BEGINNING or RD_KAFKA_OFFSET_END. Without such a record they stay unknown. */
static int ask_for_time(rd_kafka_t *rk, int64_t time_ms,
                        rd_kafka_topic_partition_list_t *partitions, struct chassis_error *err)
{
    rd_kafka_topic_partition_list_t *asked = rd_kafka_topic_partition_list_new(partitions->cnt);
    for (int i = 0; i < partitions->cnt; i++) {
        const rd_kafka_topic_partition_t *p = &partitions->elems[i];
        if (p->offset < 0) {
            rd_kafka_topic_partition_list_add(asked, p->topic, p->partition)->offset = time_ms;
        }
    }
    int rc = asked->cnt == 0 ? 0
                             : check_answer(rd_kafka_offsets_for_times(rk, asked, TIMEOUT_MS),
                                            asked, "find its first offsets", err);
    for (int i = 0; rc == 0 && i < asked->cnt; i++) {
        const rd_kafka_topic_partition_t *p = &asked->elems[i];
        (void)rd_kafka_topic_partition_list_set_offset(partitions, p->topic, p->partition,
                                                       p->offset);
    }
    rd_kafka_topic_partition_list_destroy(asked);
    return rc;
}

/* The latest offset at which a partition without a commit may begin. */
static int64_t limit_beginning(const struct kafka_start *start, int32_t partition)
{
    const struct kafka_origin *origin = start->origin;
    return partition < MIN(start->beginning.n_partitions, origin->n_partitions)
               ? origin->ends[partition]
               : 0;
}

/* The timestamps can only move a beginning back, to records from before Kafka's first answer. The
 * ends are read before them, so a record that arrives between the two questions is not passed. */
static int find_beginnings(rd_kafka_t *rk, struct kafka_start *start,
                           rd_kafka_topic_partition_list_t *partitions, struct chassis_error *err)
{
    const int64_t times[] = {RD_KAFKA_OFFSET_BEGINNING, RD_KAFKA_OFFSET_END,
                             start->beginning.since_ms};
    rd_kafka_topic_partition_list_t *answers[3];
    size_t n = 0;
    int rc = 0;
    for (; rc == 0 && n < 3; n++) {
        answers[n] = rd_kafka_topic_partition_list_copy(partitions);
        rc = ask_for_time(rk, times[n], answers[n], err);
    }
    for (int i = 0; rc == 0 && i < partitions->cnt; i++) {
        rd_kafka_topic_partition_t *p = &partitions->elems[i];
        int64_t first = answers[0]->elems[i].offset, end = answers[1]->elems[i].offset;
        int64_t timed = answers[2]->elems[i].offset >= 0 ? answers[2]->elems[i].offset : end;
        if (p->offset < 0 && first >= 0 && end >= 0) {
            p->offset = MAX(first, MIN(timed, limit_beginning(start, p->partition)));
            start->n_passed += start->group != NULL ? p->offset - first : 0;
        }
    }
    while (n != 0) {
        rd_kafka_topic_partition_list_destroy(answers[--n]);
    }
    return rc;
}

int kafka_start_find(rd_kafka_t *rk, struct kafka_start *start,
                     rd_kafka_topic_partition_list_t *partitions, struct chassis_error *err)
{
    for (int i = 0; i < partitions->cnt; i++) {
        partitions->elems[i].offset = RD_KAFKA_OFFSET_INVALID;
    }
    if (start->group != NULL) {
        CHASSIS_TRY(ask_for_members(partitions->elems[0].topic, start, err));
        CHASSIS_TRY(ask_for_commits(rk, start, partitions, err));
    }
    CHASSIS_TRY(start->beginning.since_ms != 0
                    ? find_beginnings(rk, start, partitions, err)
                    : ask_for_time(rk, RD_KAFKA_OFFSET_BEGINNING, partitions, err));
    for (int i = 0; i < partitions->cnt; i++) {
        if (partitions->elems[i].offset < 0) {
            return chassis_error_set(err, CHASSIS_UNAVAILABLE, "partition %d has no offset yet",
                                     (int)partitions->elems[i].partition);
        }
    }
    return 0;
}
