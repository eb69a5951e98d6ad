#include "events_send.h"

#include <poll.h>

#include "proto/message.h"

typedef Draft__Events__V1__PublishResponse publish_response;

enum { WAIT_MS = 200, INPUT_CHECK_MS = 50, BYTES_MAX = 32 << 20 };

static struct dctl_outbox_batch *batch_at(struct dctl_outbox *o, uint64_t number)
{
    return &o->batches[number % DCTL_OUTBOX_BATCHES];
}

static void show_repeats(struct dctl_outbox *o)
{
    if (o->repeats != 0) {
        dctl_printf(o->d->err, "dctl: %llu more refused for the same reason\n",
                    (unsigned long long)o->repeats);
    }
    o->repeats = 0;
}

static void show_refusal(struct dctl_outbox *o, const char *id, const char *text)
{
    if (o->quiet && text[0] != '\0' && strncmp(text, o->refusal, sizeof o->refusal - 1) == 0) {
        o->repeats++;
        return;
    }
    show_repeats(o);
    snprintf(o->refusal, sizeof o->refusal, "%s", text);
    dctl_printf(o->d->err, "dctl: event '%s' was refused: %s\n", id, text);
}

static void show_answer(struct dctl_outbox *o, const char *id, const publish_response *res)
{
    struct chassis_arena arena;
    for (size_t i = 0; i < res->n_refusals; i++) {
        show_refusal(o, res->refusals[i]->id, res->refusals[i]->text);
    }
    if (o->quiet) {
        return;
    }
    chassis_arena_init(&arena, NULL, 0, 0);
    struct dctl_node *row = dctl_map(&arena);
    dctl_add_text(&arena, row, "id", id);
    dctl_add_u64(&arena, row, "sequence", res->last_sequence);
    dctl_add_u64(&arena, row, "accepted", res->accepted);
    dctl_add_u64(&arena, row, "duplicates", res->duplicates);
    dctl_add_u64(&arena, row, "refused", res->n_refusals);
    dctl_print_next(o->d, row);
    chassis_arena_fini(&arena);
}

static bool on_answer(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    const publish_response *res = message;
    struct dctl_outbox *o = f->data;
    size_t bytes = 0;
    dctl_meter_begin(&o->meter);
    if (o->answered < o->added) {
        const struct dctl_outbox_batch *batch = batch_at(o, o->answered++);
        show_answer(o, batch->id, res);
        bytes = batch->request.len;
        o->refused += res->n_refusals;
    }
    dctl_meter_end(&o->meter, res->accepted, bytes);
    dctl_duplex_poke(f->duplex);
    return true;
}

void dctl_outbox_init(struct dctl_outbox *o, struct dctl *d)
{
    o->d = d;
    o->quiet = dctl_flag(d, "quiet");
    o->follower = (struct dctl_follower){.message = on_answer, .d = d, .data = o};
    o->again = dctl_reconnect_begin(d, " with the events that were not acknowledged");
    o->again.outage_max_ms = DCTL_OUTAGE_MAX_MS;
    dctl_meter_init(&o->meter, d, "produced");
}

/* Frees the batches that are answered, and counts the others. */
static uint64_t unanswered(struct dctl_outbox *o)
{
    pthread_mutex_lock(&o->meter.mutex);
    uint64_t answered = o->answered;
    pthread_mutex_unlock(&o->meter.mutex);
    for (; o->freed < answered; o->freed++) {
        o->bytes -= batch_at(o, o->freed)->request.len;
        chassis_buf_fini(&batch_at(o, o->freed)->request);
    }
    return o->added - answered;
}

static int close_stream(struct dctl_outbox *o, struct chassis_error *err)
{
    int rc = o->follower.duplex != NULL ? dctl_duplex_close(o->follower.duplex, false, err) : 0;
    o->follower.duplex = NULL;
    return rc;
}

void dctl_outbox_fini(struct dctl_outbox *o)
{
    struct chassis_error ignored = {0}; /* a node that stops may fail it after the last answer */
    close_stream(o, &ignored);
    show_repeats(o);
    for (; o->freed < o->added; o->freed++) {
        chassis_buf_fini(&batch_at(o, o->freed)->request);
    }
    dctl_meter_fini(&o->meter);
}

/* Sends what this stream has not had, and waits up to `wait_ms` for an answer. False if it is over. */
static bool exchange(struct dctl_outbox *o, uint64_t wait_ms)
{
    struct dctl_duplex *stream = o->follower.duplex;
    bool open = true;
    while (open && o->sent < o->added) {
        open = dctl_duplex_send_bytes(stream, chassis_buf_view(&batch_at(o, o->sent++)->request));
    }
    open = open && (wait_ms == 0 || dctl_duplex_wait(stream, wait_ms));
    dctl_meter_show(&o->meter);
    return open;
}

static int open_stream(struct dctl_outbox *o, struct chassis_error *err)
{
    int rc = dctl_duplex_open(o->d, &events_event_service_publish_stream_method, &o->again.options,
                              &o->follower, err);
    if (rc != 0) {
        o->follower.duplex = NULL;
        return rc;
    }
    o->sent = o->freed;
    dctl_duplex_expect(o->follower.duplex, "the acknowledgement of events", &o->again);
    return 0;
}

/* One exchange. A stream that breaks is replaced, unless all of its batches were answered. */
static int step(struct dctl_outbox *o, uint64_t wait_ms, struct chassis_error *err)
{
    while (o->follower.duplex == NULL || !exchange(o, wait_ms)) {
        bool broken = o->follower.duplex != NULL;
        int rc = close_stream(o, err);
        uint64_t left = unanswered(o);
        if (left == 0) {
            chassis_error_clear(err);
            o->again.resumable = true;
            o->again.failures = 0;
            return 0;
        }
        if ((broken && !dctl_reconnect(o->d, &o->again, o->follower.messages != 0, rc, err)) ||
            open_stream(o, err) != 0) {
            return chassis_error_wrap(err, "%llu batches were not acknowledged",
                                      (unsigned long long)left);
        }
    }
    return 0;
}

int dctl_outbox_add(struct dctl_outbox *o, char *stream, cloud_event **events, size_t n,
                    struct chassis_error *err)
{
    Draft__Events__V1__PublishRequest req = DRAFT__EVENTS__V1__PUBLISH_REQUEST__INIT;
    Core__MessageBroker__Actors__V1__CloudEventBatch list =
        CORE__MESSAGE_BROKER__ACTORS__V1__CLOUD_EVENT_BATCH__INIT;
    uint64_t waiting;
    while ((waiting = unanswered(o)) == DCTL_OUTBOX_BATCHES || o->bytes > BYTES_MAX) {
        if (step(o, WAIT_MS, err) != 0) {
            return err->code;
        }
    }
    if (waiting == 0 && o->follower.duplex != NULL) { /* the silence so far was ours */
        dctl_duplex_expect(o->follower.duplex, "the acknowledgement of events", &o->again);
    }
    list.events = events;
    list.n_events = n;
    req.stream = stream;
    req.batch = &list;
    req.request = o->added + 1;
    struct dctl_outbox_batch *batch = batch_at(o, o->added);
    chassis_message_encode(&req.base, &batch->request);
    snprintf(batch->id, sizeof batch->id, "%s", events[n - 1]->id);
    o->bytes += batch->request.len;
    pthread_mutex_lock(&o->meter.mutex);
    o->added++;
    pthread_mutex_unlock(&o->meter.mutex);
    return step(o, 0, err);
}

int dctl_outbox_await_input(struct dctl_outbox *o, int fd, struct chassis_error *err)
{
    struct pollfd input = {.fd = fd, .events = POLLIN};
    while (unanswered(o) != 0 && poll(&input, 1, INPUT_CHECK_MS) == 0) {
        if (unanswered(o) != 0 && step(o, 1, err) != 0) {
            return err->code;
        }
    }
    return 0;
}

int dctl_outbox_flush(struct dctl_outbox *o, struct chassis_error *err)
{
    while (unanswered(o) != 0) {
        if (step(o, WAIT_MS, err) != 0) {
            return err->code;
        }
    }
    return 0;
}
