#include "catalyst/rpc/producer_batch.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/utf8.h"
#include "catalyst/event/fields.h"
#include "rpc/transport.h"
#include "rpc/access/guard.h"

/* The memory for `room` parsed items. */
static size_t cost(uint32_t room)
{
    return room * (sizeof(struct cat_producer_batch_item) + sizeof(struct cat_publish_event));
}

static void count(struct cat_producer_batch *batch, size_t bytes)
{
    if (batch->options.memory != NULL) {
        atomic_fetch_add(batch->options.memory, bytes - batch->counted);
        batch->counted = bytes;
    }
}

struct cat_producer_batch *cat_producer_batch_new(const struct cat_producer_batch_options *options,
                                                  uint32_t room)
{
    struct cat_producer_batch *batch = chassis_base_zalloc(sizeof *batch);
    batch->options = *options;
    batch->room = room;
    batch->items = chassis_base_alloc(room * sizeof *batch->items);
    batch->publish.events = chassis_base_alloc(room * sizeof *batch->publish.events);
    chassis_arena_init(&batch->arena, NULL, 0, 0); /* bounded by what one request may carry */
    count(batch, cost(room));
    return batch;
}

void cat_producer_batch_reset(struct cat_producer_batch *batch)
{
    struct cat_publish_event *events = batch->publish.events;
    batch->publish = (struct cat_publish){.events = events};
    batch->n_items = 0;
    batch->bytes = 0;
    batch->texts = NULL;
    batch->unavailable = NULL;
    batch->finished = false;
    batch->fate = CAT_BATCH_ANSWERED;
    chassis_arena_fini(&batch->arena);
    chassis_arena_init(&batch->arena, NULL, 0, 0);
}

void cat_producer_batch_free(struct cat_producer_batch *batch)
{
    if (batch != NULL) {
        count(batch, 0);
        chassis_arena_fini(&batch->arena);
        free(batch->publish.events);
        free(batch->items);
        free(batch);
    }
}

/* ---- adding events ---- */

/* The id of an invalid event, for the refusal. Empty if the id is invalid too. */
static struct chassis_view id_of(struct chassis_view event)
{
    struct chassis_view id = {0};
    struct wire_field field;
    const uint8_t *end = wire_end(event);
    for (const uint8_t *p = event.data; p != end && (p = wire_next(p, end, &field)) != NULL;) {
        if (field.number == CAT_FIELD_ID && field.type == WIRE_BYTES) {
            id = field.bytes;
        }
    }
    bool fit = id.len <= CAT_EVENT_TEXT_MAX && chassis_utf8_valid(id);
    return fit ? id : (struct chassis_view){0};
}

/* Makes room for one more item and its event. */
static void make_room(struct cat_producer_batch *batch)
{
    if (batch->n_items == batch->room) {
        struct cat_publish *publish = &batch->publish;
        batch->room *= 2;
        batch->items = chassis_base_realloc(batch->items, batch->room * sizeof *batch->items);
        publish->events =
            chassis_base_realloc(publish->events, batch->room * sizeof *publish->events);
        count(batch, cost(batch->room));
    }
}

void cat_producer_batch_refuse(struct cat_producer_batch *batch, struct chassis_view id,
                               const struct chassis_error *err)
{
    make_room(batch);
    batch->items[batch->n_items++] = (struct cat_producer_batch_item){
        .event = -1,
        .code = err->code,
        .id = chassis_arena_copy(&batch->arena, id),
        .text = chassis_arena_copy(&batch->arena, chassis_view_str(chassis_error_text(err)))};
}

void cat_producer_batch_add(struct cat_producer_batch *batch, struct chassis_view event)
{
    struct chassis_error err;
    make_room(batch);
    struct chassis_view bytes = chassis_arena_copy(&batch->arena, event);
    struct cat_publish_event *e = &batch->publish.events[batch->publish.n_events];
    chassis_error_clear(&err);
    if (cat_event_parse(bytes, &e->event, &err) != 0) {
        cat_producer_batch_refuse(batch, id_of(bytes), &err);
        return;
    }
    e->status = 0;
    e->duplicate = e->copied = false;
    e->sequence = 0;
    batch->items[batch->n_items++] =
        (struct cat_producer_batch_item){.event = (int32_t)batch->publish.n_events++};
}

int cat_producer_batch_of(const struct cat_producer_batch_options *options,
                          struct chassis_view encoded, struct cat_producer_batch **ret_batch,
                          struct chassis_error *err)
{
    struct chassis_view rest = encoded, event;
    uint32_t n = 0;
    int rc;
    while ((rc = cat_batch_next(&rest, &event, err)) == 1) {
        n++;
    }
    if (rc != 0) {
        return rc;
    }
    if (n == 0 || n > CAT_BATCH_EVENTS_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'batch.events' has %u events, must have 1 to %d", n,
                                 CAT_BATCH_EVENTS_MAX);
    }
    if (options->queue == NULL && options->memory != NULL &&
        atomic_load(options->memory) + cost(n) > CAT_PRODUCER_BATCH_MEMORY_MAX) {
        return chassis_error_set(err, CHASSIS_BUSY,
                                 "events under way need %zu bytes of memory, the limit is %d: try "
                                 "again later",
                                 atomic_load(options->memory), CAT_PRODUCER_BATCH_MEMORY_MAX);
    }
    struct cat_producer_batch *batch = cat_producer_batch_new(options, n);
    rest = encoded;
    while (cat_batch_next(&rest, &event, err) == 1) {
        cat_producer_batch_add(batch, event);
    }
    *ret_batch = batch;
    return 0;
}

/* ---- to the loop and back ---- */

static void publish_done(struct cat_publish *publish);

static void event_refused(struct cat_publish *publish, uint32_t event, const char *text)
{
    struct cat_producer_batch *batch =
        chassis_container_of(publish, struct cat_producer_batch, publish);
    if (batch->options.queue != NULL && cat_is_change_of_leader(publish->events[event].status)) {
        batch->options.queue->lost = true; /* now, before a later batch is stored */
    }
    if (batch->texts == NULL) {
        batch->texts =
            chassis_arena_zalloc(&batch->arena, publish->n_events * sizeof *batch->texts);
    }
    batch->texts[event] = chassis_arena_copy(&batch->arena, chassis_view_str(text));
}

/* Adds a stream to those that the client must send the event to again. */
static void note_unavailable(struct cat_publish *publish, uint32_t event,
                             struct chassis_view stream)
{
    struct cat_producer_batch *batch =
        chassis_container_of(publish, struct cat_producer_batch, publish);
    if (batch->unavailable == NULL) {
        batch->unavailable =
            chassis_arena_zalloc(&batch->arena, publish->n_events * sizeof(void *));
    }
    struct cat_stream_names **streams = &batch->unavailable[event];
    if (*streams == NULL) {
        *streams = chassis_arena_zalloc(&batch->arena, sizeof **streams);
    }
    if ((*streams)->n++ < CAT_UNAVAILABLE_MAX) {
        (*streams)->names[(*streams)->n - 1] = chassis_arena_copy(&batch->arena, stream);
    }
}

static int admits(struct cat_publish *publish, struct chassis_view stream,
                  struct chassis_error *err)
{
    struct cat_producer_batch *batch =
        chassis_container_of(publish, struct cat_producer_batch, publish);
    return access_check(batch->options.call,
                        &(struct access_need){ACCESS_PRODUCE_STREAMS, .name = stream}, err);
}

static void run_done(struct chassis_task *task)
{
    struct cat_producer_batch *batch = chassis_container_of(task, struct cat_producer_batch, task);
    batch->finished = true;
    batch->options.done(batch);
}

static void pass_on(struct cat_producer_batch *batch, struct chassis_executor *to)
{
    (batch->alone ? chassis_dispatch : chassis_post)(to, &batch->task);
}

static void complete(struct cat_producer_batch *batch)
{
    struct chassis_executor *executor = batch->options.executor;
    batch->task.run = run_done;
    pass_on(batch, executor != NULL ? executor : batch->options.loop);
}

/* ---- a change of leader ---- */

/* Clients take the refusal of an event as final, so the call fails instead. */
static void lose(struct cat_producer_batch *batch, bool published)
{
    batch->fate = published ? CAT_BATCH_LOST : CAT_BATCH_NOT_RUN;
    chassis_error_set(&batch->publish.err, CHASSIS_NOT_LEADER,
                      "the leader has changed: what was answered is stored, send the rest again");
    if (batch->options.queue != NULL) {
        batch->options.queue->lost = true;
    }
}

static bool met_change_of_leader(const struct cat_publish *publish)
{
    for (uint32_t i = 0; publish->err.code != 0 && i < publish->n_events; i++) {
        if (cat_is_change_of_leader(publish->events[i].status)) {
            return true;
        }
    }
    return cat_is_change_of_leader(publish->status);
}

struct barrier {
    struct chassis_streams_barrier base;
    struct cat_producer_batch *batch;
};

static void on_confirmed(struct chassis_streams_barrier *base)
{
    struct barrier *b = chassis_container_of(base, struct barrier, base);
    struct cat_producer_batch *batch = b->batch;
    if (base->status != 0) {
        lose(batch, true);
    }
    free(b);
    complete(batch);
}

/* A refusal follows no commit, so a deposed leader could give an outdated one. */
static void complete_refused(struct cat_producer_batch *batch)
{
    struct chassis_streams *streams = batch->options.service->streams;
    struct barrier *b = chassis_base_alloc(sizeof *b);
    *b = (struct barrier){.base.done = on_confirmed, .batch = batch};
    if (streams == NULL || chassis_streams_confirm(streams, &b->base)) {
        on_confirmed(&b->base);
    }
}

void cat_producer_batch_fail(const struct cat_producer_batch *batch, struct chassis_call *call)
{
    if (batch->fate == CAT_BATCH_NOT_RUN) {
        chassis_call_set_trailer(call, CHASSIS_NOT_RUN_TRAILER, chassis_view_str("1"));
    }
    chassis_call_fail_error(call, &batch->publish.err);
}

/* ---- publishing ---- */

static void publish_again(struct cat_producer_batch *batch)
{
    struct cat_publish *publish = &batch->publish;
    struct cat_ordered_queue *queue = batch->options.queue;
    if (batch->options.service->closed || (queue != NULL && queue->lost)) {
        lose(batch, false);
        complete(batch);
        return;
    }
    batch->texts = NULL;
    batch->unavailable = NULL;
    *publish = (struct cat_publish){.stream = publish->stream,
                                    .events = publish->events,
                                    .n_events = publish->n_events,
                                    .stop_at_refusal = batch->publish.stop_at_refusal,
                                    .order = queue != NULL ? &queue->order : &batch->order,
                                    .tried_once = queue == NULL,
                                    .takes_doubt = true,
                                    .round = publish->round,
                                    .only = publish->only,
                                    .unavailable = note_unavailable,
                                    .refused = event_refused,
                                    .admits = batch->checked ? admits : NULL,
                                    .done = publish_done};
    cat_publish(batch->options.service->broker, publish);
    if (met_change_of_leader(publish)) {
        lose(batch, true); /* now, before a later batch is stored */
    }
    if (queue != NULL && publish->status == CHASSIS_BUSY) {
        queue->stalled = true; /* later batches must not overtake this one */
    }
}

/* Inserts a batch into the waiting list, in order of submission. */
static void queue_wait(struct cat_ordered_queue *queue, struct cat_producer_batch *batch)
{
    struct cat_producer_batch **at = &queue->head;
    while (*at != NULL && (*at)->number < batch->number) {
        at = &(*at)->waiting;
    }
    batch->waiting = *at;
    *at = batch;
}

static void queue_retry(struct chassis_timer *timer)
{
    struct cat_ordered_queue *queue = chassis_container_of(timer, struct cat_ordered_queue, timer);
    struct cat_producer_batch *all = queue->head;
    queue->head = NULL;
    while (all != NULL) {
        struct cat_producer_batch *batch = all;
        all = batch->waiting;
        if (queue->stalled) { /* an earlier batch found the broker busy again */
            queue_wait(queue, batch);
        } else {
            publish_again(batch);
        }
    }
}

static void publish_done(struct cat_publish *publish)
{
    struct cat_producer_batch *batch =
        chassis_container_of(publish, struct cat_producer_batch, publish);
    struct cat_ordered_queue *queue = batch->options.queue;
    if (met_change_of_leader(publish)) {
        lose(batch, true);
        complete(batch);
        return;
    }
    if (publish->status != CHASSIS_BUSY || queue == NULL) {
        (publish->err.code != 0 ? complete_refused : complete)(batch);
        return;
    }
    queue->timer.run = queue_retry;
    queue->stalled = false;
    queue_wait(queue, batch);
    chassis_post_after(batch->options.loop, &queue->timer,
                       CAT_ORDERED_QUEUE_RETRY_MS * CHASSIS_NS_PER_MS);
}

static void run_publish(struct chassis_task *task)
{
    struct cat_producer_batch *batch = chassis_container_of(task, struct cat_producer_batch, task);
    struct cat_ordered_queue *queue = batch->options.queue;
    if (queue != NULL && (queue->head != NULL || queue->stalled)) {
        queue_wait(queue, batch);
        return;
    }
    publish_again(batch);
}

void cat_producer_batch_submit(struct cat_producer_batch *batch)
{
    struct cat_ordered_queue *queue = batch->options.queue;
    if (queue != NULL) {
        batch->number = queue->next++;
    }
    if (batch->publish.n_events == 0 && batch->n_items != 0) { /* all were refused */
        complete(batch);
        return;
    }
    batch->checked = batch->options.call != NULL && access_is_on(batch->options.call);
    batch->task.run = run_publish;
    pass_on(batch, batch->options.loop);
}

void cat_producer_batch_result(const struct cat_producer_batch *batch, uint32_t item,
                               struct cat_producer_batch_result *ret_result)
{
    const struct cat_producer_batch_item *it = &batch->items[item];
    const struct cat_publish *publish = &batch->publish;
    if (it->event < 0) {
        *ret_result =
            (struct cat_producer_batch_result){.code = it->code, .id = it->id, .text = it->text};
        return;
    }
    const struct cat_publish_event *e = &publish->events[it->event];
    *ret_result = (struct cat_producer_batch_result){
        .code = e->status, .id = e->event.id, .duplicate = e->duplicate, .sequence = e->sequence};
    bool own = batch->texts != NULL && batch->texts[it->event].data != NULL;
    if (e->status != 0) { /* its own text, or else that of the publish */
        ret_result->text =
            own ? batch->texts[it->event] : chassis_view_str(chassis_error_text(&publish->err));
    }
    /* After any other refusal, such as that of a stop, more streams than these lack the event. */
    bool is_unavailable =
        e->status == CHASSIS_UNAVAILABLE || e->status == CHASSIS_DEADLINE_EXCEEDED;
    const struct cat_stream_names *streams =
        e->copied && is_unavailable && batch->unavailable != NULL ? batch->unavailable[it->event]
                                                                  : NULL;
    if (streams != NULL && streams->n <= CAT_UNAVAILABLE_MAX) {
        ret_result->streams = streams;
    }
}
