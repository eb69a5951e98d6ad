/* The source Debezium on topics of Kafka.
 *
 * The feed's state has a slot of four numbers for each partition. So an offset is stored in the
 * same command as the changes before it. The slots of heartbeats stay at offset 0: only the newest
 * heartbeats matter, so they may expire, and their topic may be taken out without a load.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/hash.h"
#include "drasi/connectors/plugin.h"
#include "drasi/connectors/sources/debezium.h"
#include "drasi/connectors/sources/repeats.h"
#include "drasi/connectors/sources/watermark.h"
#include "drasi/kafka/client.h"
#include "drasi/kafka/heartbeats.h"

enum { BATCH_MS = 100, IDLE_MS = 100 };

enum field {
    NAME,   /* a hash of topic and partition */
    NEXT,   /* the offset to read */
    NEWEST, /* a hash of the message just below it, or 0 */
    LOST,   /* messages that were dropped unread, also before the load; 0 after a snapshot */
    FIELDS,
};

struct source {
    struct drs_connector *connector;
    struct kafka_client client;
    struct drs_debezium debezium;
    struct drs_feed feed;
    struct drs_watermark watermark;
    enum { FOLLOWING, NEEDS_LOAD, REPARTITIONED } state;
    /* For each partition. `reached` also counts the markers of transactions. */
    int64_t begins[KAFKA_PARTITIONS_MAX], ends[KAFKA_PARTITIONS_MAX], reached[KAFKA_PARTITIONS_MAX];
    int64_t asked[KAFKA_PARTITIONS_MAX];    /* the ends, when a watermark was asked for */
    int64_t times_ms[KAFKA_PARTITIONS_MAX]; /* of the last message, or 0 */
    bool from_start[KAFKA_PARTITIONS_MAX];  /* this run has begun at offset 0 */
    struct heartbeats heartbeats;
    bool has_passed; /* `asked` was renewed after the heartbeats */
    bool extended;   /* `asked` includes open transactions */
    bool has_loaded; /* this run began with a load, and has missed no deletion since */
    bool whole;      /* no message had expired at the start, so a load loses no row */
    uint64_t
        deleted[KAFKA_PARTITIONS_MAX]; /* a hash of the last message's key if it deleted, or 0 */
    size_t n_behind;                   /* partitions that have not reached their ends */
    bool heard;                        /* since the last check */
};

static uint64_t get(const struct chassis_buf *slots, size_t partition, enum field field)
{
    return chassis_get_le64(slots->data + 8 * (FIELDS * partition + field));
}

static void set(struct chassis_buf *slots, size_t partition, enum field field, uint64_t number)
{
    chassis_put_le64(slots->data + 8 * (FIELDS * partition + field), number);
}

static uint64_t name_of(const struct kafka_topic *topic, size_t partition)
{
    return chassis_fnv1a(topic->name, strlen(topic->name)) + partition;
}

static size_t count_slots(const struct chassis_buf *slots)
{
    return slots->len / (sizeof(uint64_t) * FIELDS);
}

/* Returns the number of slots if it is not there. */
static size_t find_slot(const struct chassis_buf *slots, uint64_t name)
{
    size_t i = 0;
    while (i < count_slots(slots) && get(slots, i, NAME) != name) {
        i++;
    }
    return i;
}

/* Debezium makes a topic when its table has a row. So only one that was there is missed. */
static int check_topics(struct source *s, struct chassis_error *err)
{
    const struct kafka_client *k = &s->client;
    struct chassis_buf advice = {0};
    const char *lead = "the source " DRS_NO_TABLES ": ";
    bool is_first = true;
    int rc = 0;
    for (const struct kafka_topic *t = k->topics; t < k->topics + k->n_topics; t++) {
        lead = t->n_partitions != 0 && !heartbeats_are_in(t) ? "" : lead;
    }
    for (const struct kafka_topic *t = k->topics; rc == 0 && t < k->topics + k->n_topics; t++) {
        if (t->n_partitions != 0 || (heartbeats_are_in(t) && k->n_partitions != 0)) {
            continue;
        }
        if (k->n_partitions == 0 ||
            find_slot(&s->feed.state, name_of(t, 0)) < count_slots(&s->feed.state)) {
            rc = chassis_error_set(err, CHASSIS_NOT_FOUND, "topic '%s' does not exist", t->name);
        }
        chassis_buf_printf(&advice, "%stopic '%s' does not exist yet%s", is_first ? lead : "\n",
                           t->name,
                           is_first ? ". If its table has rows, check the name. If the table was "
                                      "added to a running connector, " DRS_LACKS_REMEDY
                                    : "");
        is_first = false;
    }
    drs_connector_advise(s->connector, rc == 0 && advice.len != 0 ? (char *)advice.data : "");
    chassis_buf_fini(&advice);
    return rc;
}

static size_t count_read_slots(const struct chassis_buf *slots)
{
    size_t n = 0;
    for (size_t i = 0; i < count_slots(slots); i++) {
        n += get(slots, i, NEXT) != 0;
    }
    return n;
}

/* Gives each partition its slot. False if one that was read is gone, or is beyond its end. A new slot
 * wants offset 0, so what has expired before a load counts as lost. */
static bool lay_out(struct source *s, const struct chassis_buf *stored)
{
    const struct kafka_client *k = &s->client;
    struct chassis_buf *slots = &s->feed.state;
    size_t kept = 0;
    chassis_buf_clear(slots);
    for (const struct kafka_topic *t = k->topics; t < k->topics + k->n_topics; t++) {
        for (size_t p = 0, i = t->first; p < t->n_partitions; p++, i++) {
            size_t old = find_slot(stored, name_of(t, p));
            uint64_t begin = (uint64_t)s->begins[i], fresh[FIELDS] = {name_of(t, p)};
            bool was_read = old < count_slots(stored) && get(stored, old, NEXT) != 0;
            bool has_offset = !heartbeats_are_in(t);
            for (enum field f = NAME; f < FIELDS; f++) {
                chassis_buf_append_le64(slots,
                                        was_read && has_offset ? get(stored, old, f) : fresh[f]);
            }
            kept += was_read && get(slots, i, NEXT) <= (uint64_t)s->ends[i];
            if (has_offset && get(slots, i, NEXT) < begin) {
                drs_repeats_forget_partition(&s->feed, name_of(t, p));
                set(slots, i, LOST, get(slots, i, LOST) + begin - get(slots, i, NEXT));
                set(slots, i, NEXT, begin);
                set(slots, i, NEWEST, 0);
                drs_snapshots_forget(&s->debezium.snapshots);
            }
        }
    }
    return kept == count_read_slots(stored);
}

static void warn_of_gaps(struct source *s)
{
    const struct kafka_client *k = &s->client;
    char text[CHASSIS_ERROR_TEXT_MAX] = "";
    for (const struct kafka_topic *t = k->topics; t < k->topics + k->n_topics; t++) {
        uint64_t lost = 0;
        for (size_t p = 0; p < t->n_partitions; p++) {
            lost += get(&s->feed.state, t->first + p, LOST);
        }
        if (lost != 0) {
            snprintf(text, sizeof text,
                     "topic '%s' dropped up to %" PRIu64 " messages unread" DRS_DEBEZIUM_GAP_ADVICE
                     ". %s",
                     t->name, lost,
                     t->n_partitions > 1 && !s->has_loaded
                         ? "The topic has several partitions, so run dctl sources load before that"
                         : "If this warning stays, delete the topic before that");
            break;
        }
    }
    drs_connector_report_gap(s->connector, text);
}

/* Notes the topics of a new source, or of one that an older release has stored. True if it has. */
static bool note_first_topics(struct source *s)
{
    const struct kafka_client *k = &s->client;
    if (s->feed.first_topics.len != 0 ||
        chassis_consensus_version(s->connector->consensus) < DRS_ENGINE_PRESENT) {
        return false;
    }
    for (const struct kafka_topic *t = k->topics; t < k->topics + k->n_topics; t++) {
        chassis_buf_append_le64(&s->feed.first_topics, name_of(t, 0));
    }
    return true;
}

/* Whether the topic was added to the source later, and none of its messages has been read. */
static bool is_added_and_unread(const struct source *s, const struct kafka_topic *t)
{
    const struct chassis_buf *first = &s->feed.first_topics;
    for (size_t p = 0; p < t->n_partitions; p++) {
        if (get(&s->feed.state, t->first + p, NEXT) != 0) {
            return false;
        }
    }
    for (size_t at = 0; at + sizeof(uint64_t) <= first->len; at += sizeof(uint64_t)) {
        if (chassis_get_le64(first->data + at) == name_of(t, 0)) {
            return false;
        }
    }
    return first->len != 0;
}

/* The last message is read again, to see whether the topic is still the same. */
static void choose_offsets(struct source *s, const struct kafka_topic *t)
{
    for (size_t i = t->first; i < t->first + t->n_partitions; i++) {
        int64_t next = (int64_t)get(&s->feed.state, i, NEXT);
        int64_t wanted = heartbeats_are_in(t) ? s->ends[i] - HEARTBEATS_RECALLED : next - 1;
        s->whole = s->whole && (s->begins[i] == 0 || heartbeats_are_in(t));
        s->from_start[i] = next == 0;
        s->reached[i] = MAX(wanted, s->begins[i]);
        s->n_behind += s->reached[i] < s->ends[i];
    }
}

static int start(struct source *s, struct chassis_error *err)
{
    struct chassis_buf stored = chassis_buf_move(&s->feed.state);
    int rc = 0;
    if (!s->feed.loaded || !lay_out(s, &stored)) {
        lay_out(s, &(struct chassis_buf){0});
        drs_snapshots_forget(&s->debezium.snapshots);
        s->has_loaded = true;
        note_first_topics(s);
        rc = drs_feed_begin_load(&s->feed, err);
    }
    chassis_buf_fini(&stored);
    s->whole = true;
    for (size_t i = 0; i < s->client.n_topics; i++) {
        choose_offsets(s, &s->client.topics[i]);
    }
    heartbeats_init(&s->heartbeats, &s->client);
    warn_of_gaps(s);
    return rc == 0 ? kafka_start(&s->client, s->reached, err) : rc;
}

static uint64_t hash_of(const struct kafka_message *m)
{
    uint32_t key = chassis_crc32c(0, m->key.data, m->key.len);
    return (uint64_t)m->time_ms << 32 | chassis_crc32c(key, m->value.data, m->value.len) | 1;
}

/* False if the message changes nothing. That includes the tombstone behind a deletion: it names no
 * table, so it could hit the row of another one that has the same key. In a load, compaction has
 * removed the row of a tombstone without a deletion, so its key need not be readable. */
static bool read_record(struct source *s, const struct kafka_message *m,
                        struct chassis_arena *arena, struct drs_feed_change *ret_change)
{
    bool has_time = m->time_ms > 0 && m->time_ms < INT64_MAX / 1000000;
    struct drs_envelope envelope = {m->topic->name, m->key, m->value,
                                    .time_ns = has_time ? m->time_ms * 1000000 : 0};
    bool wanted = drs_debezium_read(&s->debezium, &envelope, arena, ret_change);
    bool tombstone = s->debezium.last.tombstone, dead = ret_change->problem != NULL;
    bool deletes = wanted && ret_change->op == DRS_DELETE && (tombstone || !dead);
    uint64_t key = deletes ? chassis_fnv1a(m->key.data, m->key.len) | 1 : 0;
    bool repeats = deletes && tombstone && s->deleted[m->partition] == key;
    s->deleted[m->partition] = key;
    return wanted && !repeats && !(tombstone && dead && s->feed.loading);
}

/* Forgets the lost messages of a topic whose snapshot begins. With several partitions a snapshot removes
 * no rows, so a load must have removed them. A snapshot within that load may have partly expired. */
static void close_gaps(struct source *s, const struct kafka_topic *t)
{
    if (t->n_partitions > 1 && (!s->has_loaded || s->feed.loading)) {
        return;
    }
    for (size_t p = 0; p < t->n_partitions; p++) {
        set(&s->feed.state, t->first + p, LOST, 0);
    }
    warn_of_gaps(s); /* of another topic */
}

static void await_new_heartbeats(struct source *s)
{
    heartbeats_reset_counts(&s->heartbeats);
    s->has_passed = false;
}

/* A change from before the moment in question may belong to a backlog. */
static void note_progress(struct source *s, const struct drs_feed_change *change)
{
    if (s->watermark.asked_ms != 0 && change->time_ns / 1000000 < s->watermark.asked_ms) {
        await_new_heartbeats(s);
    }
    if (s->debezium.last.snapshot != DRS_SNAPSHOT_NONE) {
        heartbeats_note_snapshot(&s->heartbeats);
    }
}

static void warn_of_truncation(struct source *s, const struct kafka_topic *t, const char *table)
{
    struct chassis_view label = chassis_view_str(table);
    drs_feed_note_omission(&s->feed, (struct drs_omission){.label = label});
    drs_connector_warn_of_label(
        s->connector, label,
        "'%s' was truncated, but topic '%s' has several partitions, which keep "
        "no common order, so rows may be wrong. Stop the connector, delete the topic, "
        "and " DRS_LACKS_REMEDY,
        table, t->name);
}

static int add_change(struct source *s, const struct kafka_message *m,
                      struct drs_feed_change *change, struct chassis_arena *arena,
                      struct chassis_error *err)
{
    struct drs_debezium *d = &s->debezium;
    drs_watermark_check_time(&s->watermark, change);
    d->lacks.has_history = change->op != DRS_INSERT && s->from_start[m->partition] &&
                           kafka_tombstones_ms(&s->client, m->topic) == INT64_MAX;
    d->snapshots.is_compacted = d->last.snapshot == DRS_SNAPSHOT_FIRST &&
                                kafka_tombstones_ms(&s->client, m->topic) != INT64_MAX;
    if (is_added_and_unread(s, m->topic)) {
        drs_debezium_check_added_topic(d, change);
    }
    CHASSIS_TRY(drs_debezium_add(d, *change, m->topic->n_partitions == 1, arena, err));
    if (drs_debezium_begins_snapshot(d)) {
        close_gaps(s, m->topic);
        drs_repeats_forget_partition(&s->feed, d->partition);
    }
    if (change->truncate && m->topic->n_partitions > 1) {
        warn_of_truncation(s, m->topic, change->label);
    }
    return 0;
}

static int take_record(struct source *s, const struct kafka_message *m, struct chassis_error *err)
{
    struct chassis_buf *slots = &s->feed.state;
    uint64_t next = get(slots, m->partition, NEXT), newest = get(slots, m->partition, NEWEST);
    struct drs_feed_change change;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    bool wanted = read_record(s, m, &arena, &change);
    int rc = drs_debezium_note_table(&s->debezium, &change, err);
    if (rc != 0 || (uint64_t)m->offset < next) {
        bool other = (uint64_t)m->offset + 1 == next && newest != 0 && newest != hash_of(m);
        s->state = other ? NEEDS_LOAD : s->state;
        drs_snapshots_recall(&s->debezium.snapshots, &change, s->debezium.last.snapshot);
        chassis_arena_fini(&arena);
        return rc;
    }
    s->debezium.partition = get(slots, m->partition, NAME);
    s->feed.read = (struct drs_feed_offset){(uint64_t)m->offset, s->debezium.partition};
    if (wanted && s->heartbeats.are_read) {
        note_progress(s, &change);
    }
    if (!drs_debezium_skip_repeat(&s->debezium, &change, (uint64_t)m->offset == next) && wanted) {
        rc = add_change(s, m, &change, &arena, err);
    }
    chassis_arena_fini(&arena);
    set(slots, m->partition, NEXT, (uint64_t)m->offset + 1);
    set(slots, m->partition, NEWEST, hash_of(m));
    drs_feed_end_set(&s->feed);
    return rc;
}

/* The offsets before this message at which compaction may have removed a deletion and its tombstone
 * while the source was behind. Those are two; the marker of a transaction is one. */
static int64_t count_compacted(struct source *s, const struct kafka_message *m)
{
    size_t i = m->partition;
    int64_t next = MAX(s->reached[i], (int64_t)get(&s->feed.state, i, NEXT));
    if (s->feed.loading || next >= s->ends[i] || m->offset - next < 2) {
        return 0;
    }
    int64_t age_ms = drs_watermark_now_ms(s->connector) - s->times_ms[i];
    return age_ms >= kafka_tombstones_ms(&s->client, m->topic) ? m->offset - next : 0;
}

static int take(struct source *s, const struct kafka_message *m, struct chassis_error *err)
{
    size_t i = m->partition;
    int64_t compacted = heartbeats_are_in(m->topic) ? 0 : count_compacted(s, m);
    if (compacted != 0 && s->whole) {
        chassis_log_info(s->connector->log, "compaction may have removed deletions unread",
                         chassis_f_str("topic", m->topic->name));
        s->state = NEEDS_LOAD;
        return 0;
    }
    if (compacted != 0) {
        set(&s->feed.state, i, LOST, get(&s->feed.state, i, LOST) + (uint64_t)compacted);
        s->has_loaded = false;
        warn_of_gaps(s);
    }
    s->times_ms[i] = MAX(s->times_ms[i], m->time_ms);
    int64_t reached = MAX(s->reached[i], m->offset + (m->kind == KAFKA_RECORD));
    s->n_behind -= s->reached[i] < s->ends[i] && reached >= s->ends[i];
    s->reached[i] = reached;
    s->heard = true;
    if (m->kind == KAFKA_RECORD && heartbeats_are_in(m->topic)) {
        /* One that was there before the question may be from a clock that is ahead. */
        heartbeats_take(&s->heartbeats, m,
                        m->offset >= s->asked[i] ? s->watermark.asking_ms : INT64_MAX);
        return 0;
    }
    return m->kind == KAFKA_RECORD ? take_record(s, m, err) : 0;
}

/* The library waits for a lost broker for ever, so each partition's leader is asked. */
static int check(struct source *s, struct chassis_error *err)
{
    bool stalled = s->n_behind != 0 && !s->heard;
    int rc = kafka_has_changed(&s->client, err);
    if (rc != 0) {
        s->state = REPARTITIONED;
        return MIN(rc, 0);
    }
    /* A load goes to the ends that it began with. */
    rc = kafka_offsets(&s->client, true, s->feed.loading ? s->begins : s->ends, err);
    if (rc == 0 && !stalled) {
        rc = drs_snapshots_check(&s->debezium.snapshots, err);
    }
    if (rc == 0 && !s->feed.loading &&
        heartbeats_find_silence(&s->heartbeats, s->reached, s->ends)) {
        heartbeats_report_state(&s->heartbeats);
    }
    s->heard = false;
    s->n_behind = 0;
    for (size_t i = 0; i < s->client.n_partitions; i++) {
        s->n_behind += s->reached[i] < s->ends[i];
    }
    return rc == 0 && stalled ? chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED,
                                                  "Kafka has messages, but does not send them")
                              : rc;
}

/* The changes that a timer depends on may be in a topic or partition that is new. */
static int note_ends(struct source *s, struct chassis_error *err)
{
    int rc = kafka_has_changed(&s->client, err);
    if (rc != 0) {
        s->state = REPARTITIONED;
        return MIN(rc, 0);
    }
    s->extended = false;
    rc = kafka_offsets(&s->client, true, s->asked, err);
    return rc == 0 ? 1 : rc;
}

static int ask_end(void *data, struct chassis_error *err)
{
    await_new_heartbeats(data);
    return note_ends(data, err);
}

static bool has_reached_asked(const struct source *s)
{
    for (size_t i = 0; i < s->client.n_partitions; i++) {
        if (s->reached[i] < s->asked[i]) {
            return false;
        }
    }
    return true;
}

/* The ends that Kafka tells lie before the first open transaction, but committed messages may follow
 * it. Fetches show those, and are recent once the backlog is read.
 *
 * With heartbeats the ends are asked for again, when the connectors have sent what came before. */
static int is_read(void *data, struct chassis_error *err)
{
    struct source *s = data;
    if (s->heartbeats.are_read && !s->has_passed) {
        int rc = heartbeats_have_passed(&s->heartbeats) ? note_ends(s, err) : 0;
        if (rc <= 0) {
            return rc;
        }
        s->has_passed = true;
    }
    if (!s->extended && has_reached_asked(s)) {
        s->extended = kafka_extend_ends(&s->client, s->asked);
    }
    return s->extended && has_reached_asked(s);
}

static int follow(struct source *s, struct chassis_error *err)
{
    static const struct drs_log_ops log_ops = {ask_end, is_read, NULL};
    /* With heartbeats an answer takes seconds, so a needless question would delay timers. */
    s->watermark = (struct drs_watermark){&s->feed, &log_ops, .data = s,
                                          .checks_times = !s->heartbeats.are_read};
    uint64_t committed_ms = drs_connector_now_ms(), checked_ms = committed_ms;
    uint64_t timeout_ms = s->connector->options->sources_timeout_ms;
    bool idle = false;
    int rc = 0;
    while (rc == 0 && s->state == FOLLOWING) {
        struct kafka_message m;
        rc = kafka_next(&s->client, idle ? IDLE_MS : 0, &m, err);
        idle = m.kind == KAFKA_NOTHING;
        rc = rc == 0 && !idle ? take(s, &m, err) : rc;
        uint64_t now_ms = drs_connector_now_ms();
        if (rc == 0 && s->feed.loading && s->n_behind == 0) {
            rc = drs_feed_end_load(&s->feed, err);
        }
        if (rc == 0 && !s->feed.loading && (idle || now_ms >= committed_ms + BATCH_MS)) {
            bool moved = s->feed.read.offset != s->feed.committed.offset ||
                         s->feed.read.index != s->feed.committed.index;
            rc = drs_feed_commit(&s->feed, note_first_topics(s) || moved, err);
            committed_ms = drs_connector_now_ms();
            if (rc == 0 && s->heard) {
                heartbeats_report_state(&s->heartbeats);
            }
            if (rc == 0 && s->state == FOLLOWING) {
                rc = drs_watermark_poll(&s->watermark, err);
            }
        }
        if (rc == 0 && s->state == FOLLOWING && now_ms >= checked_ms + timeout_ms) {
            rc = check(s, err);
            checked_ms = drs_connector_now_ms();
        }
    }
    if (rc == 0 && s->state == NEEDS_LOAD) {
        drs_feed_end_set(&s->feed);
        rc = drs_feed_commit(&s->feed, false, err);
        return rc == 0 ? drs_feed_begin_load(&s->feed, err) : rc;
    }
    return rc;
}

/* The caller closes what this has opened, also after a failure. */
static int open_and_follow(struct source *s, struct chassis_error *err)
{
    CHASSIS_TRY(drs_feed_open(&s->feed, s->connector, s->debezium.origin, err));
    CHASSIS_TRY(drs_debezium_resume(&s->debezium, err));
    CHASSIS_TRY(kafka_open(&s->client, s->connector, err));
    CHASSIS_TRY(check_topics(s, err));
    CHASSIS_TRY(kafka_offsets(&s->client, false, s->begins, err));
    CHASSIS_TRY(kafka_offsets(&s->client, true, s->ends, err));
    CHASSIS_TRY(start(s, err));
    return follow(s, err);
}

/* Returns 0 if it has to begin again. */
static int run(struct drs_connector *c, struct chassis_error *err)
{
    struct source *s = chassis_base_zalloc(sizeof *s);
    s->connector = c;
    drs_debezium_init(&s->debezium, c, &s->feed);
    int rc = open_and_follow(s, err);
    heartbeats_fini(&s->heartbeats);
    kafka_close(&s->client);
    drs_feed_close(&s->feed);
    drs_debezium_fini(&s->debezium);
    free(s);
    return rc;
}

static int kafka_source(struct drs_connector *c, struct chassis_error *err)
{
    int rc = run(c, err);
    while (rc == 0) {
        rc = drs_connector_catch_up(c, err);
        rc = rc == 0 ? run(c, err) : rc;
    }
    return rc;
}

const struct drs_plugin drs_plugin = {DRS_PLUGIN_VERSION, kafka_source, NULL};
