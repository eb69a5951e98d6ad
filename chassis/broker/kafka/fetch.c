#include "broker/kafka/fetch.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/array.h"

enum { BATCH = 64 };

void kafka_fetcher_wake(rd_kafka_t *rk, void *group)
{
    kafka_group_wake_member(group);
}

void kafka_fetcher_add(struct kafka_fetcher *f, rd_kafka_t *rk, int32_t partition, int64_t offset)
{
    struct kafka_group *g = f->group;
    rd_kafka_queue_t *queue = rd_kafka_queue_get_partition(rk, g->topic, partition);
    CHASSIS_ASSERT(queue != NULL);
    rd_kafka_queue_forward(queue, NULL); /* keeps the library from merging it into the group's */
    rd_kafka_queue_cb_event_enable(queue, kafka_fetcher_wake, g);
    f->sources = array_grow(f->sources, &f->room, f->n_sources + 1, sizeof *f->sources);
    f->sources[f->n_sources++] =
        (struct kafka_source){.partition = partition, .queue = queue, .committed = -1};
    pthread_mutex_lock(&g->mutex);
    kafka_window_assign(&g->window, partition, offset);
    pthread_mutex_unlock(&g->mutex);
}

void kafka_fetcher_clear(struct kafka_fetcher *f)
{
    struct kafka_group *g = f->group;
    pthread_mutex_lock(&g->mutex);
    kafka_window_revoke(&g->window);
    g->dead_letter_refusal.code = 0;
    pthread_mutex_unlock(&g->mutex);
    for (size_t i = 0; i < f->n_sources; i++) {
        rd_kafka_queue_cb_event_enable(f->sources[i].queue, NULL, NULL);
        rd_kafka_queue_destroy(f->sources[i].queue);
    }
    free(f->sources);
    free(f->headers);
    *f = (struct kafka_fetcher){.group = g, .n_invalid = f->n_invalid};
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

/* The first invalid CloudEvent is a warning, and so are the second, the fourth and so on. */
static struct kafka_item *read_record(struct kafka_fetcher *f, const rd_kafka_message_t *message)
{
    struct kafka_record record = {.topic = f->group->topic,
                                  .partition = message->partition,
                                  .offset = message->offset,
                                  .timestamp_ms = rd_kafka_message_timestamp(message, NULL),
                                  .key = chassis_view(message->key, message->key_len),
                                  .value = chassis_view(message->payload, message->len),
                                  .n_headers = read_headers(f, message)};
    struct chassis_error why;
    why.code = 0;
    record.headers = f->headers;
    f->spent = kafka_items_free(f->spent, 1); /* malloc hands its memory out again at once */
    struct kafka_item *item = kafka_item_new(&record, &why);
    f->n_invalid += why.code != 0;
    if (why.code != 0 && (f->n_invalid & (f->n_invalid - 1)) == 0) {
        kafka_log(f->group->context->host, WARN,
                  "a record is an invalid CloudEvent, so its type is the name of its topic",
                  chassis_f_str("topic", record.topic),
                  chassis_f_i64("partition", record.partition),
                  chassis_f_i64("offset", record.offset), chassis_f_err(&why),
                  chassis_f_u64("records", f->n_invalid));
    }
    return item;
}

/* Reads up to `room` records. Returns their number. `end` gets the partition's end, if the batch
 * stops there. */
static size_t read_batch(struct kafka_fetcher *f, struct kafka_source *source, size_t room,
                         struct kafka_item **items, int64_t *end)
{
    size_t n = 0;
    rd_kafka_message_t *message;
    while (n < room && (message = rd_kafka_consume_queue(source->queue, 0)) != NULL) {
        source->problem[0] = '\0';
        if (message->err == 0) {
            items[n++] = read_record(f, message);
            *end = -1;
        } else if (message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF) {
            *end = message->offset;
        } else {
            snprintf(source->problem, sizeof source->problem, "%s",
                     rd_kafka_message_errstr(message));
        }
        rd_kafka_message_destroy(message);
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
int64_t kafka_fetcher_count_lag(struct kafka_fetcher *f, rd_kafka_t *rk)
{
    struct kafka_group *g = f->group;
    int64_t lag = 0;
    for (const struct kafka_source *s = f->sources; s != NULL && s < f->sources + f->n_sources;
         s++) {
        int64_t first = 0, end = 0;
        (void)rd_kafka_get_watermark_offsets(rk, g->topic, s->partition, &first, &end);
        int64_t monitored = kafka_monitor_get_end(g->monitor, g->topic, s->partition);
        pthread_mutex_lock(&g->mutex);
        const struct kafka_partition *p = g->window.partitions[s->partition];
        lag += p->n_items + MAX(0, MAX(end, monitored) - p->next);
        pthread_mutex_unlock(&g->mutex);
    }
    return lag;
}
