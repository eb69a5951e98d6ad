/* Producer.Produce and EventService.PublishStream: streams of events coming in.
 *
 *     executor of the call    parse each message into the open batch; submit it after the iteration
 *     loop                    cat_publish, in order
 *     executor of the call    send the answers, in one write
 *
 * Invariants:
 *  - Answers leave in the order of the messages. Nothing that was read is dropped.
 *  - Reading pauses while more than UNDER_WAY_EVENTS or UNDER_WAY_BYTES are unanswered.
 *  - An answer that the client does not take counts as unanswered.
 * Threads: everything here runs on the executor of the call, so there is no lock.
 */
#include <stdlib.h>

#include "base/assert.h"
#include "catalyst/rpc/convert.h"
#include "catalyst/rpc/producer_batch.h"
#include "catalyst/rpc/rpc.h"
#include "base/wire.h"
#include "core/message_broker/actors/v1/actors.chassis.h"
#include "rpc/relay.h"

enum {
    ITERATION_EVENTS = 256, /* most single events of one publish */
    UNDER_WAY_EVENTS = 8192,
    UNDER_WAY_BYTES = 8 << 20,
    SHARE_EVENTS = 128, /* per producer, once all batches use half of their memory limit */
    SHARE_BYTES = 64 << 10,
    SPARE_MAX = 8,
    ROOM_FIRST = 4, /* batch capacity that an idle stream keeps */
    ALONE_MAX = 16, /* this many events take less time than waking a thread */
};

/* Messages from the client.
 *
 *     READING ⇄ PAUSED ──▶ DRAINING ──▶ HALF_CLOSED        a move to the right may skip states
 */
enum input {
    INPUT_READING,
    INPUT_PAUSED,      /* too much is unanswered */
    INPUT_DRAINING,    /* paused for good: the service shuts down */
    INPUT_HALF_CLOSED, /* the client has sent its last message */
};

/* Answers to the client. From CANCELLED on they are dropped.
 *
 *     SENDING ⇄ BLOCKED ──▶ CANCELLED ──▶ CALL_ENDED ──▶ DONE        likewise
 */
enum output {
    OUTPUT_SENDING,
    OUTPUT_BLOCKED,    /* the client does not read */
    OUTPUT_CANCELLED,  /* the client went away */
    OUTPUT_CALL_ENDED, /* by the server, while batches may be under way */
    OUTPUT_DONE,       /* nothing is under way, and the call is released */
};

struct producer {
    struct chassis_call *call;
    struct cat_service *service;
    struct chassis_executor *executor;
    struct cat_ordered_queue queue;
    bool batches;                            /* PublishStream */
    struct cat_producer_batch *open;         /* being filled; NULL = none */
    struct cat_producer_batch *head, **tail; /* submitted, oldest first */
    struct cat_producer_batch *spare;
    unsigned n_spare;
    uint32_t iteration_events; /* in the last iteration; sizes the next batch */
    uint32_t answered;         /* items of `head` */
    size_t bytes;              /* under way */
    uint32_t events;
    enum input input;
    enum output output;
    struct chassis_task iteration;
    struct chassis_buf out;
};

static void answer(struct producer *p);

static void move_input(struct producer *p, enum input to)
{
    enum input from = p->input;
    CHASSIS_ASSERT(to > from || (from == INPUT_PAUSED && to == INPUT_READING));
    p->input = to;
    if (to == INPUT_READING) {
        chassis_call_resume(p->call);
    } else if (from == INPUT_READING && to != INPUT_HALF_CLOSED) {
        chassis_call_hold(p->call);
    }
}

static void move_output(struct producer *p, enum output to)
{
    CHASSIS_ASSERT(to > p->output || (p->output == OUTPUT_BLOCKED && to == OUTPUT_SENDING));
    p->output = to;
}

static void batch_done(struct cat_producer_batch *batch)
{
    answer(batch->options.data);
}

static struct cat_producer_batch_options batch_options(struct producer *p)
{
    return (struct cat_producer_batch_options){.service = p->service,
                                               .call = p->call,
                                               .loop = p->service->loop,
                                               .executor = p->executor,
                                               .done = batch_done,
                                               .data = p,
                                               .queue = &p->queue,
                                               .memory = &p->service->batch_memory};
}

static void submit(struct producer *p, struct cat_producer_batch *batch)
{
    batch->next = NULL;
    batch->alone = p->head == NULL && batch->n_items <= ALONE_MAX;
    *p->tail = batch;
    p->tail = &batch->next;
    cat_producer_batch_submit(batch);
}

static void run_iteration(struct chassis_task *task)
{
    struct producer *p = chassis_container_of(task, struct producer, iteration);
    struct cat_producer_batch *batch = p->open;
    if (batch != NULL) {
        p->open = NULL;
        p->iteration_events = batch->n_items;
        submit(p, batch);
    }
    answer(p);
}

/* ---- ending the call ---- */

static void free_spares(struct producer *p)
{
    while (p->spare != NULL) {
        struct cat_producer_batch *batch = p->spare;
        p->spare = batch->next;
        cat_producer_batch_free(batch);
    }
    p->n_spare = 0;
}

static void end_if_done(struct producer *p)
{
    bool idle = p->head == NULL && p->open == NULL && !p->iteration.queued;
    enum output was = p->output;
    if (!idle || was == OUTPUT_DONE || (p->input < INPUT_DRAINING && was < OUTPUT_CANCELLED)) {
        return;
    }
    move_output(p, OUTPUT_DONE);
    free_spares(p);
    chassis_buf_fini(&p->out);
    if (was == OUTPUT_CALL_ENDED) {
    } else if (was == OUTPUT_CANCELLED) {
        chassis_call_fail(p->call, CHASSIS_CANCELLED, "the client went away");
    } else if (p->input == INPUT_HALF_CLOSED) {
        chassis_call_finish(p->call);
    } else {
        chassis_call_fail(
            p->call, CHASSIS_SHUTTING_DOWN,
            "%s: what was answered is stored, send the rest again, later or elsewhere",
            rpc_relay_is_draining(p->call) ? "the service is shutting down"
                                           : "this node stops leading");
    }
    chassis_call_unref(p->call);
}

/* ---- answers ---- */

static void answer_event(struct producer *p, const struct cat_producer_batch *batch, uint32_t item)
{
    struct cat_producer_batch_result r;
    cat_producer_batch_result(batch, item, &r);
    chassis_buf_clear(&p->out);
    if (r.code == 0) {
        wire_append_bytes(&p->out, 1, r.id);
        return;
    }
    struct chassis_buf refusal = {0};
    wire_append_bytes(&refusal, 1, r.id);
    wire_append_nonzero(&refusal, 2, (uint64_t)chassis_status_to_grpc(r.code));
    wire_append_bytes(&refusal, 3, r.text);
    wire_append_bytes(&p->out, 100, chassis_buf_view(&refusal));
    chassis_buf_fini(&refusal);
}

/* Builds the next answer for `head`. Returns the number of items it covers. */
static uint32_t answer_next(struct producer *p)
{
    if (!p->batches) {
        answer_event(p, p->head, p->answered);
        return 1;
    }
    chassis_buf_clear(&p->out);
    cat_put_publish_response(&p->out, p->head);
    return p->head->n_items;
}

/* Keeps a batch for reuse while the stream is busy. */
static void recycle(struct producer *p, struct cat_producer_batch *batch)
{
    bool idle = p->head == NULL && p->open == NULL;
    if (idle) {
        free_spares(p);
    }
    if (p->batches || p->n_spare == SPARE_MAX || (idle && batch->room > ROOM_FIRST)) {
        cat_producer_batch_free(batch);
        return;
    }
    cat_producer_batch_reset(batch);
    batch->next = p->spare;
    p->spare = batch;
    p->n_spare++;
}

static void head_done(struct producer *p)
{
    struct cat_producer_batch *batch = p->head;
    p->head = batch->next;
    p->tail = p->head != NULL ? p->tail : &p->head;
    p->answered = 0;
    p->events -= batch->n_items;
    p->bytes -= batch->bytes;
    atomic_fetch_sub_explicit(&p->service->batch_memory, batch->bytes, memory_order_relaxed);
    recycle(p, batch);
}

static bool is_full(const struct producer *p, unsigned part)
{
    bool many = atomic_load_explicit(&p->service->batch_memory, memory_order_relaxed) >
                CAT_PRODUCER_BATCH_MEMORY_MAX / 2;
    return p->events > (many ? SHARE_EVENTS : UNDER_WAY_EVENTS) / part ||
           p->bytes > (size_t)(many ? SHARE_BYTES : UNDER_WAY_BYTES) / part;
}

static void answer(struct producer *p)
{
    bool quiet = p->output >= OUTPUT_CANCELLED;
    if (!quiet) {
        chassis_call_cork(p->call);
    }
    while (p->head != NULL && p->head->finished && (quiet || p->output != OUTPUT_BLOCKED)) {
        if (!quiet && p->head->fate != CAT_BATCH_ANSWERED) {
            chassis_call_uncork(p->call);
            chassis_call_fail_error(p->call, &p->head->publish.err); /* on_end follows */
            quiet = true;
        }
        if (!quiet) {
            uint32_t n = answer_next(p);
            int rc = chassis_call_send_bytes(p->call, chassis_buf_view(&p->out));
            if (rc == CHASSIS_RESOURCE_EXHAUSTED) {
                move_output(p, OUTPUT_BLOCKED);
            }
            quiet = rc == CHASSIS_CANCELLED;
            p->answered += rc == 0 ? n : 0;
        }
        if (quiet || p->answered == p->head->n_items) {
            head_done(p);
        }
    }
    if (p->output < OUTPUT_CALL_ENDED) {
        chassis_call_uncork(p->call);
        if (p->input == INPUT_PAUSED && !is_full(p, 2)) {
            move_input(p, INPUT_READING);
        }
    }
    end_if_done(p);
}

static void on_writable(struct chassis_call *call, void *data)
{
    struct producer *p = data;
    if (p->output == OUTPUT_BLOCKED) {
        move_output(p, OUTPUT_SENDING);
    }
    answer(p);
}

static void on_cancel(struct chassis_call *call, void *data)
{
    struct producer *p = data;
    if (p->output < OUTPUT_CANCELLED) {
        move_output(p, OUTPUT_CANCELLED);
    }
    run_iteration(&p->iteration);
}

static void on_end(struct chassis_call *call, void *data)
{
    struct producer *p = data;
    if (p->output != OUTPUT_DONE) { /* a message was too large, or the leader has changed */
        move_output(p, OUTPUT_CALL_ENDED);
        chassis_defer(p->executor, &p->iteration);
    }
}

static void on_drain(struct chassis_call *call, void *data)
{
    struct producer *p = data;
    if (p->input < INPUT_DRAINING) {
        move_input(p, INPUT_DRAINING);
    }
    run_iteration(&p->iteration);
}

/* ---- incoming messages ---- */

static void producer_open(struct chassis_call *call, bool batches)
{
    struct producer *p = chassis_call_state(call);
    p->call = call;
    p->service = chassis_call_data(call);
    p->executor = chassis_call_executor(call);
    CHASSIS_ASSERT(p->executor != NULL); /* streams from the client come by gRPC */
    p->batches = batches;
    p->tail = &p->head;
    p->iteration.run = run_iteration;
    chassis_call_ref(call);
    chassis_call_on_end(call, on_end, p);
    chassis_call_on_writable(call, on_writable, p);
    chassis_call_on_drain(call, on_drain, p);
    chassis_call_on_cancel(call, on_cancel, p);
}

static void open_produce(struct chassis_call *call)
{
    producer_open(call, false);
}

void cat_publish_stream_open(struct chassis_call *call)
{
    producer_open(call, true);
}

static void came(struct producer *p, struct cat_producer_batch *batch, uint32_t items, size_t bytes)
{
    batch->bytes += bytes;
    atomic_fetch_add_explicit(&p->service->batch_memory, bytes, memory_order_relaxed);
    p->bytes += bytes;
    p->events += items;
    if (is_full(p, 1) && p->input == INPUT_READING) {
        move_input(p, INPUT_PAUSED);
    }
    chassis_defer(p->executor, &p->iteration);
}

int cat_produce_request_of(struct chassis_view request, struct chassis_view *ret_event,
                           struct chassis_error *err)
{
    struct wire_field field;
    const uint8_t *end = wire_end(request);
    unsigned n = 0;
    for (const uint8_t *p = request.data; p != end;) {
        p = wire_next(p, end, &field);
        if (p == NULL) {
            return chassis_error_set(err, CHASSIS_MALFORMED,
                                     "rule 'wire-format': the message is no ProduceRequest");
        }
        if (field.number == 1 && field.type == WIRE_BYTES) {
            *ret_event = field.bytes;
            n++;
        }
    }
    return n == 1 ? 0
                  : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                      "rule 'wire-format': field 'message' stands in the request "
                                      "%u times, must be once",
                                      n);
}

static struct cat_producer_batch *batch_with_room(struct producer *p)
{
    if (p->open != NULL && p->open->n_items >= ITERATION_EVENTS) {
        submit(p, p->open);
        p->open = NULL;
    }
    if (p->open == NULL && p->spare != NULL) {
        p->open = p->spare;
        p->spare = p->open->next;
        p->n_spare--;
    }
    if (p->open == NULL) {
        struct cat_producer_batch_options options = batch_options(p);
        p->open = cat_producer_batch_new(
            &options, p->iteration_events > ROOM_FIRST ? p->iteration_events : ROOM_FIRST);
    }
    return p->open;
}

static void on_event(struct chassis_call *call,
                     const Core__MessageBroker__Actors__V1__ProduceRequest *req)
{
    struct producer *p = chassis_call_state(call);
    struct chassis_view request = chassis_call_encoded(call), event;
    struct chassis_error err = {0};
    struct cat_producer_batch *batch = batch_with_room(p);
    if (cat_produce_request_of(request, &event, &err) != 0) {
        cat_producer_batch_refuse(batch, (struct chassis_view){0}, &err);
    } else {
        cat_producer_batch_add(batch, event);
    }
    came(p, batch, 1, request.len);
}

void cat_publish_stream_message(struct chassis_call *call, const EV(PublishRequest) * req)
{
    struct producer *p = chassis_call_state(call);
    struct chassis_view request = chassis_call_encoded(call);
    struct cat_producer_batch_options options = batch_options(p);
    struct cat_producer_batch *batch;
    struct chassis_error err = {0};
    uint64_t number = 0;
    if (cat_publish_request_of(&options, request, &batch, &number, &err) != 0) {
        batch = cat_producer_batch_new(&options, 1);
        batch->request = number;
        cat_producer_batch_refuse(batch, (struct chassis_view){0}, &err);
    }
    came(p, batch, batch->n_items, request.len);
    submit(p, batch);
}

void cat_publish_stream_end(struct chassis_call *call)
{
    struct producer *p = chassis_call_state(call);
    move_input(p, INPUT_HALF_CLOSED);
    run_iteration(&p->iteration);
}

const struct chassis_method_options cat_publish_stream_options = {
    .method = "PublishStream",
    .access = CHASSIS_ACCESS_SERVICE,
    .runs_on = CHASSIS_ON_QUEUE,
    .state_bytes = sizeof(struct producer),
    .encoded = true,
};

static const struct actors_producer_handlers handlers = {
    .produce = {.open = open_produce, .message = on_event, .end = cat_publish_stream_end},
};
static const struct chassis_method_options options[] = {
    {.method = "Produce",
     .access = CHASSIS_ACCESS_SERVICE,
     .runs_on = CHASSIS_ON_QUEUE,
     .state_bytes = sizeof(struct producer),
     .encoded = true},
    {.method = "*", .access = CHASSIS_ACCESS_OPERATOR},
    {.method = NULL},
};

struct chassis_service cat_producer_service(struct cat_service *data)
{
    struct chassis_service service = actors_producer_service(&handlers, data);
    service.options = options;
    return service;
}
