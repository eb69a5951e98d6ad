/* Any bytes as a ProduceRequest and as a PublishRequest, which Catalyst takes apart by hand: refused,
 * or protobuf-c reads the same from them, every event is answered once and in its place, and all
 * memory that was counted is given back. */
#include <stdlib.h>

#include "base/assert.h"
#include "catalyst/rpc/convert.h"
#include "catalyst/rpc/producer_batch.h"
#include "core/message_broker/actors/v1/actors.pb-c.h"
#include "draft/events/v1/events.pb-c.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* As if the broker had stored every second of them new, and known the others. */
static void answer_all(struct cat_producer_batch *batch)
{
    for (uint32_t i = 0; i < batch->publish.n_events; i++) {
        batch->publish.events[i].sequence = i + 1;
        batch->publish.events[i].duplicate = i % 2 == 1;
    }
}

static void check_items(const struct cat_producer_batch *batch)
{
    int32_t events = 0;
    for (uint32_t i = 0; i < batch->n_items; i++) {
        struct cat_producer_batch_result r;
        cat_producer_batch_result(batch, i, &r);
        CHASSIS_ASSERT(r.code <= 0 && (r.code == 0 || r.text.len != 0));
        if (batch->items[i].event >= 0) {
            CHASSIS_ASSERT(batch->items[i].event == events && r.code == 0 && r.id.len != 0);
            events++;
        }
    }
    CHASSIS_ASSERT((uint32_t)events == batch->publish.n_events);
}

static void check_response(const struct cat_producer_batch *batch, uint64_t request)
{
    struct chassis_buf out = {0};
    cat_put_publish_response(&out, batch);
    EV(PublishResponse) *res = draft__events__v1__publish_response__unpack(NULL, out.len, out.data);
    CHASSIS_ASSERT(res != NULL && res->request == request);
    CHASSIS_ASSERT(res->accepted == batch->publish.n_events &&
                   res->duplicates == res->accepted / 2);
    CHASSIS_ASSERT(res->accepted + res->n_refusals == batch->n_items);
    draft__events__v1__publish_response__free_unpacked(res, NULL);
    chassis_buf_fini(&out);
}

/* What protobuf-c makes of it, if it takes it at all: an event that it does not is one refused here. */
static void protobuf_agrees(const struct cat_producer_batch *batch, struct chassis_view bytes)
{
    EV(PublishRequest) *req =
        draft__events__v1__publish_request__unpack(NULL, bytes.len, bytes.data);
    if (req == NULL) {
        return;
    }
    CHASSIS_ASSERT(chassis_view_eq(batch->publish.stream, chassis_view_str(req->stream)) ||
                   strlen(req->stream) != batch->publish.stream.len); /* a zero byte ends C's */
    CHASSIS_ASSERT(req->request == batch->request);
    CHASSIS_ASSERT(req->batch != NULL && req->batch->n_events == batch->n_items);
    for (uint32_t i = 0; i < batch->n_items; i++) {
        const struct cat_producer_batch_item *item = &batch->items[i];
        CHASSIS_ASSERT(item->event < 0 ||
                       chassis_view_eq(batch->publish.events[item->event].event.id,
                                       chassis_view_str(req->batch->events[i]->id)));
    }
    draft__events__v1__publish_request__free_unpacked(req, NULL);
}

static void publish(struct chassis_view bytes)
{
    atomic_size_t memory = 0;
    const struct cat_producer_batch_options options = {.memory = &memory};
    struct cat_producer_batch *batch;
    struct chassis_error err = {0};
    uint64_t request;
    if (cat_publish_request_of(&options, bytes, &batch, &request, &err) != 0) {
        CHASSIS_ASSERT(err.code < 0 && err.text[0] != '\0' && atomic_load(&memory) == 0);
        return;
    }
    CHASSIS_ASSERT(batch->n_items >= 1 && batch->n_items <= CAT_BATCH_EVENTS_MAX);
    CHASSIS_ASSERT(batch->publish.stream.len <= CAT_NAME_MAX && request == batch->request);
    answer_all(batch);
    check_items(batch);
    check_response(batch, request);
    protobuf_agrees(batch, bytes);
    cat_producer_batch_free(batch);
    CHASSIS_ASSERT(atomic_load(&memory) == 0);
}

static void produce(struct chassis_view bytes)
{
    typedef Core__MessageBroker__Actors__V1__ProduceRequest message;
    const struct cat_producer_batch_options options = {0};
    struct chassis_error err = {0};
    struct chassis_view event;
    if (cat_produce_request_of(bytes, &event, &err) != 0) {
        CHASSIS_ASSERT(strncmp(err.text, "rule 'wire-format': ", 20) == 0);
        return;
    }
    CHASSIS_ASSERT(event.len == 0 ||
                   (event.data >= bytes.data && event.data + event.len <= bytes.data + bytes.len));
    struct cat_producer_batch *batch = cat_producer_batch_new(&options, 1);
    cat_producer_batch_add(batch, event);
    cat_producer_batch_add(batch, event); /* makes room */
    answer_all(batch);
    check_items(batch);
    CHASSIS_ASSERT(batch->n_items == 2);
    message *m =
        core__message_broker__actors__v1__produce_request__unpack(NULL, bytes.len, bytes.data);
    CHASSIS_ASSERT(m == NULL || m->message != NULL);
    CHASSIS_ASSERT(
        m == NULL || batch->publish.n_events == 0 ||
        chassis_view_eq(batch->publish.events[0].event.id, chassis_view_str(m->message->id)));
    if (m != NULL) {
        core__message_broker__actors__v1__produce_request__free_unpacked(m, NULL);
    }
    cat_producer_batch_reset(batch);
    CHASSIS_ASSERT(batch->n_items == 0 && batch->publish.n_events == 0);
    cat_producer_batch_free(batch);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    publish(chassis_view(data, size));
    produce(chassis_view(data, size));
    return 0;
}
