/* EventService: Publish; the table of the service. */
#include "catalyst/rpc/convert.h"
#include "catalyst/rpc/producer_batch.h"
#include "catalyst/rpc/rpc.h"
#include "base/wire.h"

struct fields {
    struct chassis_view stream, batch;
    uint64_t request, round;
    bool stop_at_refusal;
    struct cat_stream_names only;
};

static int fields_of(struct chassis_view encoded, struct fields *ret_fields,
                     struct chassis_error *err)
{
    struct wire_field field;
    const uint8_t *end = wire_end(encoded);
    unsigned batches = 0;
    for (const uint8_t *p = encoded.data; p != end;) {
        p = wire_next(p, end, &field);
        if (p == NULL) {
            return chassis_error_set(err, CHASSIS_MALFORMED,
                                     "rule 'wire-format': the message is no PublishRequest");
        }
        if (field.number == 1 && field.type == WIRE_BYTES) {
            ret_fields->stream = field.bytes;
        } else if (field.number == 2 && field.type == WIRE_BYTES) {
            ret_fields->batch = field.bytes;
            batches++;
        } else if (field.number == 3 && field.type == WIRE_VARINT) {
            ret_fields->request = field.value;
        } else if (field.number == 4 && field.type == WIRE_VARINT) {
            ret_fields->stop_at_refusal = field.value != 0;
        } else if (field.number == 5 && field.type == WIRE_VARINT) {
            ret_fields->round = field.value;
        } else if (field.number == 6 && field.type == WIRE_BYTES) {
            if (ret_fields->only.n == CAT_UNAVAILABLE_MAX) {
                return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                         "field 'only_streams' has more than %d names",
                                         CAT_UNAVAILABLE_MAX);
            }
            ret_fields->only.names[ret_fields->only.n++] = field.bytes;
        }
    }
    if (batches > 1) { /* protobuf allows a split message, but no client sends one */
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'batch' stands in the request %u times, must be once",
                                 batches);
    }
    return 0;
}

static const struct cat_stream_names *copy_names(struct chassis_arena *arena,
                                                 const struct cat_stream_names *names)
{
    struct cat_stream_names *copy = chassis_arena_zalloc(arena, sizeof *copy);
    for (; copy->n < names->n; copy->n++) {
        copy->names[copy->n] = chassis_arena_copy(arena, names->names[copy->n]);
    }
    return copy;
}

int cat_publish_request_of(const struct cat_producer_batch_options *options,
                           struct chassis_view encoded, struct cat_producer_batch **ret_batch,
                           uint64_t *ret_request, struct chassis_error *err)
{
    struct fields fields = {0};
    struct cat_producer_batch *batch;
    int rc = fields_of(encoded, &fields, err);
    *ret_request = fields.request;
    if (rc == 0 && fields.stream.len > CAT_NAME_MAX) {
        rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                               "field 'stream' has %zu bytes, the limit is %d", fields.stream.len,
                               CAT_NAME_MAX);
    }
    rc = rc == 0 ? cat_producer_batch_of(options, fields.batch, &batch, err) : rc;
    if (rc != 0) {
        return rc;
    }
    batch->request = fields.request;
    batch->publish.stream = chassis_arena_copy(&batch->arena, fields.stream);
    batch->publish.stop_at_refusal = fields.stop_at_refusal;
    batch->publish.round = fields.round;
    batch->publish.only = fields.only.n != 0 ? copy_names(&batch->arena, &fields.only) : NULL;
    *ret_batch = batch;
    return 0;
}

static void put_refusal(struct chassis_buf *out, uint32_t index,
                        const struct cat_producer_batch_result *result)
{
    struct chassis_buf refusal = {0};
    wire_append_nonzero(&refusal, 1, index);
    wire_append_bytes(&refusal, 2, result->id);
    wire_append_nonzero(&refusal, 3, (uint64_t)chassis_status_to_grpc(result->code));
    wire_append_bytes(&refusal, 4, result->text);
    for (unsigned i = 0; result->streams != NULL && i < result->streams->n; i++) {
        wire_append_bytes(&refusal, 5, result->streams->names[i]);
    }
    wire_append_bytes(out, 4, chassis_buf_view(&refusal));
    chassis_buf_fini(&refusal);
}

void cat_put_publish_response(struct chassis_buf *out, const struct cat_producer_batch *batch)
{
    uint64_t accepted = 0, duplicates = 0, last = 0;
    for (uint32_t i = 0; i < batch->n_items; i++) {
        struct cat_producer_batch_result r;
        cat_producer_batch_result(batch, i, &r);
        if (r.code != 0) {
            put_refusal(out, i, &r);
            continue;
        }
        accepted++;
        duplicates += r.duplicate;
        last = r.duplicate ? last : r.sequence;
    }
    wire_append_nonzero(out, 1, batch->request);
    wire_append_nonzero(out, 2, accepted);
    wire_append_nonzero(out, 3, duplicates);
    wire_append_nonzero(out, 5, last);
}

static void publish_done(struct cat_producer_batch *batch)
{
    struct chassis_call *call = batch->options.data;
    bool none = true;
    for (uint32_t i = 0; i < batch->publish.n_events && none; i++) {
        none = batch->publish.events[i].status != 0;
    }
    if (batch->fate != CAT_BATCH_ANSWERED) {
        cat_producer_batch_fail(batch, call);
    } else if (batch->publish.status != 0 && none) { /* the publish failed as a whole */
        if (batch->publish.err.code == 0) {
            chassis_error_code(&batch->publish.err, batch->publish.status, "publish");
        }
        chassis_call_fail_error(call, &batch->publish.err);
    } else {
        struct chassis_buf out = {0};
        cat_put_publish_response(&out, batch);
        chassis_call_reply_bytes(call, chassis_buf_view(&out));
        chassis_buf_fini(&out);
    }
    cat_producer_batch_free(batch);
}

static void publish(struct chassis_call *call, const EV(PublishRequest) * req)
{
    struct cat_service *service = chassis_call_data(call);
    struct chassis_error err = {0};
    struct cat_producer_batch *batch;
    uint64_t request;
    struct cat_producer_batch_options options = {.service = service,
                                                 .call = call,
                                                 .loop = service->loop,
                                                 .executor = chassis_call_executor(call),
                                                 .done = publish_done,
                                                 .data = call,
                                                 .memory = &service->batch_memory};
    if (cat_publish_request_of(&options, chassis_call_encoded(call), &batch, &request, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    cat_producer_batch_submit(batch);
}

static const struct events_event_service_handlers handlers = {
    .publish = publish,
    .publish_stream = {.open = cat_publish_stream_open,
                       .message = cat_publish_stream_message,
                       .end = cat_publish_stream_end},
    .subscribe = {.message = cat_subscribe_message, .end = cat_subscribe_end},
    .read = cat_rpc_read,
    .tail = cat_rpc_tail,
};

struct chassis_service cat_event_service(struct cat_service *data)
{
    struct chassis_service service = events_event_service_service(&handlers, data);
    static struct chassis_method_options options[7] = {
        {.method = "Publish",
         .access = CHASSIS_ACCESS_SERVICE,
         .runs_on = CHASSIS_ON_QUEUE,
         .encoded = true},
        {.method = "*", .access = CHASSIS_ACCESS_OPERATOR},
    };
    options[2] = cat_publish_stream_options;
    options[3] = cat_subscribe_options;
    options[4] = cat_read_options;
    options[5] = cat_tail_options;
    service.options = options;
    return service;
}
