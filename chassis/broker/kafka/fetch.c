#include "broker/kafka/fetch.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/array.h"
#include "os/os.h"

enum { BATCH = 64, REREAD_MS = 3000, SEEK_MS = 1000 };
enum { STARVED_MS = 15000 }; /* Kafka replaces a dead leader after 9 s */
enum {
    WAKE_RECORDS = 1000,
    WAKE_BYTES = 1 << 19,
    WAKE_MS = 1
}; /* less cannot have filled a queue */

void kafka_fetcher_wake(rd_kafka_t *rk, void *group)
{
    kafka_group_wake_member(group);
}

void kafka_fetcher_add(struct kafka_fetcher *f, int32_t partition, int64_t offset)
{
    struct kafka_group *g = f->group;
    rd_kafka_queue_t *queue = rd_kafka_queue_get_partition(f->rk, g->topic, partition);
    CHASSIS_ASSERT(queue != NULL);
    rd_kafka_queue_forward(queue, NULL); /* keeps the library from merging it into the group's */
    rd_kafka_queue_cb_event_enable(queue, kafka_fetcher_wake, g);
    f->sources = array_grow(f->sources, &f->room, f->n_sources + 1, sizeof *f->sources);
    f->sources[f->n_sources++] =
        (struct kafka_source){.partition = partition, .queue = queue, .committed = -1};
    kafka_probe_init(&f->sources[f->n_sources - 1].probe, f->probed, partition, offset);
    pthread_mutex_lock(&g->mutex);
    kafka_window_assign(&g->window, partition, offset);
    pthread_mutex_unlock(&g->mutex);
}

/* --- pauses --- */

static rd_kafka_topic_partition_list_t *list_source(const struct kafka_fetcher *f,
                                                    const struct kafka_source *source)
{
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, f->group->topic, source->partition);
    return list;
}

/* 0 ends the pause. */
static void pause_source(struct kafka_fetcher *f, struct kafka_source *source, uint64_t until_ns)
{
    rd_kafka_topic_partition_list_t *list = list_source(f, source);
    (void)(until_ns != 0 ? rd_kafka_pause_partitions : rd_kafka_resume_partitions)(f->rk, list);
    rd_kafka_topic_partition_list_destroy(list);
    source->resume_ns = until_ns;
}

/* Only the member's thread changes it, so that needs no mutex to read it. */
static int64_t get_next(const struct kafka_fetcher *f, const struct kafka_source *source)
{
    return f->group->window.partitions[source->partition]->next;
}

/* Goes on behind the last record that the window has got. After a failure the pause lasts. */
static void resume_source(struct kafka_fetcher *f, struct kafka_source *source)
{
    rd_kafka_topic_partition_list_t *list = list_source(f, source);
    int64_t next = get_next(f, source);
    list->elems[0].offset = next != 0 ? next : RD_KAFKA_OFFSET_BEGINNING;
    rd_kafka_error_t *error = rd_kafka_seek_partitions(f->rk, list, SEEK_MS);
    if (error == NULL && list->elems[0].err == 0) {
        pause_source(f, source, 0);
    } else if (source->problem[0] == '\0') {
        snprintf(source->problem, sizeof source->problem, "the client cannot go to that offset");
    }
    rd_kafka_error_destroy(error);
    rd_kafka_topic_partition_list_destroy(list);
}

static void report_gap(const struct kafka_fetcher *f, const struct kafka_source *source,
                       const char *message)
{
    struct kafka_group *g = f->group;
    const struct kafka_host *host = g->context->host;
    host->counter_add(host->gaps, 1);
    kafka_group_note_gap(g);
    kafka_log(host, WARN, message, chassis_f_str("topic", g->topic),
              chassis_f_str("group", g->name), chassis_f_i64("partition", source->partition),
              chassis_f_i64("offset", get_next(f, source)));
}

static void rewind_source(struct kafka_fetcher *f, struct kafka_source *source, uint64_t now_ns)
{
    struct kafka_group *g = f->group;
    report_gap(f, source, "a partition has been replaced, so it is read from its beginning");
    pause_source(f, source, now_ns);
    pthread_mutex_lock(&g->mutex);
    g->window.partitions[source->partition]->next = 0;
    pthread_mutex_unlock(&g->mutex);
}

/* The monitor has connections of its own, so it may reach a leader that the member does not.
 * Aborted transactions give no record, but each answer tells the member's client the end. */
static void note_starving(const struct kafka_fetcher *f, struct kafka_source *source,
                          uint64_t now_ns)
{
    const struct kafka_group *g = f->group;
    int64_t next = get_next(f, source), first = 0, end = 0;
    (void)rd_kafka_get_watermark_offsets(f->rk, g->topic, source->partition, &first, &end);
    if (source->has_more || next != source->awaited || end != source->fetched_end ||
        source->fed_ns == 0 ||
        next >= kafka_monitor_get_end(g->monitor, g->topic, source->partition)) {
        source->fed_ns = now_ns;
    }
    source->is_starved = now_ns > source->fed_ns + STARVED_MS * CHASSIS_NS_PER_MS;
    source->awaited = next;
    source->fetched_end = end;
}

void kafka_fetcher_check(struct kafka_fetcher *f, uint64_t now_ns)
{
    for (size_t i = 0; i < f->n_sources; i++) {
        struct kafka_source *source = &f->sources[i];
        if (kafka_probe_detect_change(&source->probe, now_ns)) {
            rewind_source(f, source, now_ns);
        }
        if (source->resume_ns != 0 && now_ns >= source->resume_ns) {
            resume_source(f, source);
        }
        note_starving(f, source, now_ns);
    }
}

bool kafka_fetcher_names_damaged(const struct kafka_fetcher *f, const char *text)
{
    for (size_t i = 0; i < f->n_sources; i++) {
        char name[300];
        int len = snprintf(name, sizeof name, "%s [%" PRId32 "]", f->group->topic,
                           f->sources[i].partition);
        if (f->sources[i].is_damaged && strncmp(text, name, (size_t)len) == 0) {
            return true;
        }
    }
    return false;
}

/* The log has the cause for each partition. */
void kafka_fetcher_explain(struct kafka_fetcher *f, struct chassis_buf *why)
{
    struct chassis_buf places = {0};
    const char *cause = NULL;
    for (size_t i = 0; i < f->n_sources; i++) {
        const struct kafka_source *source = &f->sources[i];
        if (source->problem[0] != '\0' || source->is_starved) {
            chassis_buf_printf(&places, "%spartition %" PRId32 " at offset %" PRId64,
                               places.len != 0 ? ", " : "", source->partition, get_next(f, source));
            cause = cause == NULL && source->problem[0] != '\0' ? source->problem : cause;
        }
    }
    if (places.len != 0) {
        kafka_add_problem(
            why, "the topic '%s' cannot be read in %s: %s", f->group->topic,
            (const char *)places.data,
            cause != NULL ? cause : "Kafka has further records, but none has arrived for 15 s");
    }
    chassis_buf_fini(&places);
}

/* --- records --- */

void kafka_fetcher_clear(struct kafka_fetcher *f)
{
    struct kafka_group *g = f->group;
    pthread_mutex_lock(&g->mutex);
    kafka_window_revoke(&g->window);
    pthread_mutex_unlock(&g->mutex);
    for (size_t i = 0; i < f->n_sources; i++) {
        if (f->sources[i].resume_ns != 0) { /* the library would keep the pause */
            pause_source(f, &f->sources[i], 0);
        }
        kafka_probe_fini(&f->sources[i].probe);
        rd_kafka_queue_cb_event_enable(f->sources[i].queue, NULL, NULL);
        rd_kafka_queue_destroy(f->sources[i].queue);
    }
    free(f->sources);
    free(f->headers);
    *f = (struct kafka_fetcher){
        .group = g, .rk = f->rk, .probed = f->probed, .n_invalid = f->n_invalid, .n_cut = f->n_cut};
}

static size_t read_headers(struct kafka_fetcher *f, const rd_kafka_message_t *message)
{
    rd_kafka_headers_t *headers = NULL;
    size_t n = rd_kafka_message_headers(message, &headers) == 0 ? rd_kafka_header_cnt(headers) : 0;
    f->headers = array_grow(f->headers, &f->headers_room, n, sizeof *f->headers);
    for (size_t i = 0; i < n; i++) {
        const char *name = NULL;
        const void *value = NULL;
        size_t len = 0;
        (void)rd_kafka_header_get_all(headers, i, &name, &value, &len);
        f->headers[i] =
            (struct chassis_event_attribute){chassis_view_str(name), chassis_view(value, len)};
    }
    return n;
}

/* The first flawed record of a kind is a warning, and so are the second, the fourth and so on. */
static struct kafka_item *read_record(struct kafka_fetcher *f, const rd_kafka_message_t *message)
{
    struct kafka_record record = {.topic = f->group->topic,
                                  .partition = message->partition,
                                  .offset = message->offset,
                                  .timestamp_ms = rd_kafka_message_timestamp(message, NULL),
                                  .key = chassis_view(message->key, message->key_len),
                                  .value = chassis_view(message->payload, message->len),
                                  .n_headers = read_headers(f, message),
                                  .plain_type = f->group->plain_type};
    struct chassis_error why;
    why.code = 0;
    record.headers = f->headers;
    f->spent = kafka_items_free(f->spent, 1); /* malloc hands its memory out again at once */
    struct kafka_item *item = kafka_item_new(&record, &why);
    bool is_cut = why.code == CHASSIS_TOO_LARGE;
    uint64_t n = why.code == 0 ? 0 : is_cut ? ++f->n_cut : ++f->n_invalid;
    if (n != 0 && (n & (n - 1)) == 0) {
        kafka_log(
            f->group->context->host, WARN,
            is_cut ? "a record has too many headers, so its event lacks the first ones"
                   : "a record is an invalid CloudEvent, so its type is the name of its topic",
            chassis_f_str("topic", record.topic), chassis_f_i64("partition", record.partition),
            chassis_f_i64("offset", record.offset), chassis_f_err(&why),
            chassis_f_u64("records", n));
    }
    return item;
}

/* The library may go on behind records that it cannot read, so those pause the partition. */
static void note_failure(struct kafka_fetcher *f, struct kafka_source *source,
                         const rd_kafka_message_t *message)
{
    const struct kafka_group *g = f->group;
    rd_kafka_resp_err_t error = message->err;
    bool is_new = source->problem[0] == '\0';
    snprintf(source->problem, sizeof source->problem, "%s", rd_kafka_message_errstr(message));
    if (is_new) {
        kafka_log(g->context->host, WARN, "a partition cannot be read",
                  chassis_f_str("topic", g->topic), chassis_f_str("group", g->name),
                  chassis_f_i64("partition", source->partition),
                  chassis_f_str("text", source->problem));
    }
    if (error == RD_KAFKA_RESP_ERR__BAD_MSG || error == RD_KAFKA_RESP_ERR__BAD_COMPRESSION ||
        error == RD_KAFKA_RESP_ERR__NOT_IMPLEMENTED || error == RD_KAFKA_RESP_ERR__UNDERFLOW) {
        source->is_damaged = true;
        pause_source(f, source, chassis_os_monotonic_ns() + REREAD_MS * CHASSIS_NS_PER_MS);
    }
}

/* Before version 2.2 the library sleeps for a second once a queue is full, even if that is emptied at
 * once. Any request to the partition's leader wakes its thread. The answer is not awaited. */
static void wake_fetching(struct kafka_fetcher *f, struct kafka_source *source)
{
    int64_t first = 0, end = 0;
    if (source->n_taken < WAKE_RECORDS && source->taken_bytes < WAKE_BYTES) {
        return;
    }
    source->n_taken = source->taken_bytes = 0;
    (void)rd_kafka_get_watermark_offsets(f->rk, f->group->topic, source->partition, &first, &end);
    if (rd_kafka_version() < 0x02020000 && get_next(f, source) + BATCH < end) {
        rd_kafka_topic_partition_list_t *list = list_source(f, source);
        list->elems[0].offset = RD_KAFKA_OFFSET_END;
        (void)rd_kafka_offsets_for_times(f->rk, list, WAKE_MS);
        rd_kafka_topic_partition_list_destroy(list);
    }
}

/* Reads up to `room` records. Returns their number. `end` gets the partition's end, if the batch
 * stops there. */
static size_t read_batch(struct kafka_fetcher *f, struct kafka_source *source, size_t room,
                         struct kafka_item **items, int64_t *end)
{
    size_t n = 0;
    rd_kafka_message_t *message;
    while (n < room && source->resume_ns == 0 &&
           (message = rd_kafka_consume_queue(source->queue, 0)) != NULL) {
        if (message->err == 0 || message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF) {
            if (source->is_damaged && message->offset != get_next(f, source)) {
                report_gap(f, source, "a partition goes on without its damaged records");
            }
            source->is_damaged = false;
            source->problem[0] = '\0';
            kafka_probe_note(&source->probe, message);
            *end = message->err != 0 ? message->offset : -1;
        } else {
            note_failure(f, source, message);
        }
        if (message->err == 0) {
            items[n++] = read_record(f, message);
            source->n_taken++;
            source->taken_bytes += message->len;
        }
        rd_kafka_message_destroy(message);
    }
    if (n < room && source->resume_ns == 0) {
        wake_fetching(f, source);
    }
    return n;
}

static size_t count_room(const struct kafka_group *g, const struct kafka_source *source)
{
    return g->in_flight - g->window.partitions[source->partition]->n_items;
}

bool kafka_fetcher_fill(struct kafka_fetcher *f)
{
    struct kafka_group *g = f->group;
    struct kafka_item *items[BATCH];
    bool more = false;
    pthread_mutex_lock(&g->mutex);
    f->spent = g->window.spent;
    g->window.spent = NULL;
    for (size_t i = 0; i < f->n_sources; i++) {
        size_t room = MIN(count_room(g, &f->sources[i]), BATCH);
        if (room != 0) {
            pthread_mutex_unlock(&g->mutex);
            int64_t end = -1;
            size_t n = read_batch(f, &f->sources[i], room, items, &end);
            pthread_mutex_lock(&g->mutex);
            kafka_group_dispatch(g, items, n);
            if (end >= 0) { /* passes the markers of transactions, and aborted records */
                g->window.partitions[f->sources[i].partition]->next = end;
            }
            room -= n;
        }
        f->sources[i].has_more = room == 0;
    }
    g->is_full = false;
    for (size_t i = 0; i < f->n_sources; i++) {
        const struct kafka_source *source = &f->sources[i];
        more = more || (source->has_more && 2 * count_room(g, source) > g->in_flight);
        g->is_full = g->is_full || source->has_more;
    }
    g->refill_below = g->window.n_items / 2;
    pthread_mutex_unlock(&g->mutex);
    f->spent = kafka_items_free(f->spent, SIZE_MAX);
    return more;
}

/* The library knows a partition's end from its last fetch, which is old while the queue is full. */
int64_t kafka_fetcher_count_lag(struct kafka_fetcher *f)
{
    struct kafka_group *g = f->group;
    int64_t lag = 0;
    for (const struct kafka_source *s = f->sources; s != NULL && s < f->sources + f->n_sources;
         s++) {
        int64_t first = 0, end = 0;
        (void)rd_kafka_get_watermark_offsets(f->rk, g->topic, s->partition, &first, &end);
        int64_t monitored = kafka_monitor_get_end(g->monitor, g->topic, s->partition);
        pthread_mutex_lock(&g->mutex);
        const struct kafka_partition *p = g->window.partitions[s->partition];
        lag += p->n_items + MAX(0, MAX(end, monitored) - p->next);
        pthread_mutex_unlock(&g->mutex);
    }
    return lag;
}

int64_t kafka_fetcher_count_behind(struct kafka_fetcher *f, uint64_t now_ns)
{
    struct kafka_group *g = f->group;
    int64_t n = 0;
    for (size_t i = 0; i < f->n_sources; i++) {
        struct kafka_source *s = &f->sources[i];
        int64_t end = kafka_monitor_get_end(g->monitor, g->topic, s->partition);
        pthread_mutex_lock(&g->mutex);
        int64_t position = kafka_window_position(&g->window, s->partition);
        pthread_mutex_unlock(&g->mutex);
        n += kafka_lag_review(&s->lag, position, end, now_ns);
    }
    return n;
}
