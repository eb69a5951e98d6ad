/* POST: events in any mode of the binding, published as one batch. */
#include "catalyst/event/http.h"

#include "base/utf8.h"
#include "catalyst/rpc/producer_batch.h"
#include "catalyst/event/json.h"
#include "catalyst/rpc/http.h"
#include "http/protocols/connect.h"

/* ---- the answer ---- */

static void put_text(struct chassis_buf *out, const char *name, struct chassis_view text)
{
    struct chassis_buf copy = {0};
    chassis_buf_append_view(&copy, text);
    chassis_buf_append_byte(&copy, '\0');
    chassis_buf_printf(out, "\"%s\":", name);
    connect_json_string((const char *)copy.data, out);
    chassis_buf_fini(&copy);
}

static void put_refusal(struct chassis_buf *out, uint32_t index,
                        const struct cat_producer_batch_result *result)
{
    chassis_buf_printf(out, "{\"index\":%u,", index);
    put_text(out, "id", result->id);
    chassis_buf_printf(out, ",\"code\":\"%s\",", connect_code(result->code));
    put_text(out, "message", result->text);
    chassis_buf_append_byte(out, '}');
}

static unsigned status_of(int code)
{
    switch (code) {
    case CHASSIS_TOO_LARGE:
        return 413;
    case CHASSIS_NO_SPACE:
        return 507;
    case CHASSIS_BUSY:
        return 503;
    default:
        return connect_http_status(code);
    }
}

static void answer(struct chassis_call *call, const struct cat_producer_batch *batch)
{
    if (batch->fate != CAT_BATCH_ANSWERED) {
        cat_producer_batch_fail(batch, call);
        return;
    }
    if (batch->n_items == 0 && batch->publish.status != 0) { /* an empty batch, and no stream */
        chassis_call_fail_error(call, &batch->publish.err);
        return;
    }
    struct chassis_buf out = {0}, refusals = {0};
    unsigned accepted = 0, duplicates = 0, status = 200;
    uint64_t last = 0;
    chassis_buf_append_byte(&out, '{');
    for (uint32_t i = 0; i < batch->n_items; i++) {
        struct cat_producer_batch_result r;
        cat_producer_batch_result(batch, i, &r);
        if (r.code == 0) {
            accepted++;
            duplicates += r.duplicate;
            last = r.duplicate ? last : r.sequence;
            continue;
        }
        if (refusals.len == 0) {
            status = status_of(r.code);
            chassis_buf_printf(&out, "\"code\":\"%s\",", connect_code(r.code));
            put_text(&out, "message", r.text);
            chassis_buf_append_byte(&out, ',');
        } else {
            chassis_buf_append_byte(&refusals, ',');
        }
        put_refusal(&refusals, i, &r);
    }
    chassis_buf_printf(&out,
                       "\"accepted\":%u,\"duplicates\":%u,\"lastSequence\":%llu,\"refusals\":[%s]}",
                       accepted, duplicates, (unsigned long long)last,
                       refusals.len != 0 ? (const char *)refusals.data : "");
    if (status == 503) {
        chassis_call_set_header(call, "retry-after", chassis_view_str("1"));
    }
    cat_http_answer(call, status, "application/json", chassis_buf_view(&out));
    chassis_buf_fini(&refusals);
    chassis_buf_fini(&out);
}

static void published(struct cat_producer_batch *batch)
{
    answer(batch->options.data, batch);
    cat_producer_batch_free(batch);
}

/* ---- the request ---- */

struct reading {
    struct cat_producer_batch *batch;
    bool too_many;
};

static void read_binary(struct cat_producer_batch *batch,
                        const struct chassis_http_request *request)
{
    struct cat_http_header *headers =
        chassis_arena_alloc(&batch->arena, (request->n_headers + 1) * sizeof *headers);
    struct chassis_buf event = {0};
    struct chassis_error err = {0};
    struct chassis_view id = {0};
    for (size_t i = 0; i < request->n_headers; i++) {
        id = strcmp(request->headers[i].key, "ce-id") == 0 ? request->headers[i].value : id;
        headers[i] = (struct cat_http_header){chassis_view_str(request->headers[i].key),
                                              request->headers[i].value};
    }
    if (cat_http_read(headers, request->n_headers, request->body, &event, &err) != 0) {
        id.len = id.len <= CAT_EVENT_TEXT_MAX && chassis_utf8_valid(id) ? id.len : 0;
        cat_producer_batch_refuse(batch, id, &err);
    } else {
        cat_producer_batch_add(batch, chassis_buf_view(&event));
    }
    chassis_buf_fini(&event);
}

static void read_json(struct cat_producer_batch *batch, struct chassis_view body)
{
    struct chassis_buf event = {0};
    struct chassis_error err = {0};
    if (cat_json_read(body, &event, &err) != 0) {
        cat_producer_batch_refuse(batch, chassis_view(NULL, 0), &err);
    } else {
        cat_producer_batch_add(batch, chassis_buf_view(&event));
    }
    chassis_buf_fini(&event);
}

static void read_item(void *data, const struct cat_json_item *item)
{
    struct reading *r = data;
    r->too_many = r->batch->n_items == CAT_BATCH_EVENTS_MAX;
    if (r->too_many) {
        return;
    }
    if (item->status != 0) {
        cat_producer_batch_refuse(r->batch, chassis_view(NULL, 0), item->err);
    } else {
        cat_producer_batch_add(r->batch, item->bytes);
    }
}

static int read_json_batch(struct cat_producer_batch *batch, struct chassis_view body,
                           struct chassis_error *err)
{
    struct reading r = {.batch = batch};
    int rc = cat_json_read_batch(body, read_item, &r, err);
    if (rc == 0 && r.too_many) {
        rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "the batch has more than %d events",
                               CAT_BATCH_EVENTS_MAX);
    }
    return rc;
}

/* Reads the events into a new batch. An invalid event is a refusal in the batch, not a failure. */
static int read_events(const struct cat_producer_batch_options *options,
                       const struct chassis_http_request *request, enum cat_http_mode mode,
                       struct cat_producer_batch **ret_batch, struct chassis_error *err)
{
    if (mode == CAT_HTTP_PROTOBUF_BATCH && request->body.len != 0) {
        return cat_producer_batch_of(options, request->body, ret_batch, err);
    }
    struct cat_producer_batch *batch =
        cat_producer_batch_new(options, mode == CAT_HTTP_JSON_BATCH ? 64 : 1);
    int rc = 0;
    switch (mode) {
    case CAT_HTTP_BINARY:
        read_binary(batch, request);
        break;
    case CAT_HTTP_JSON:
        read_json(batch, request->body);
        break;
    case CAT_HTTP_JSON_BATCH:
        rc = read_json_batch(batch, request->body, err);
        break;
    case CAT_HTTP_PROTOBUF:
        cat_producer_batch_add(batch, request->body);
        break;
    case CAT_HTTP_PROTOBUF_BATCH:
    case CAT_HTTP_UNKNOWN:
        break;
    }
    if (rc != 0) {
        cat_producer_batch_free(batch);
        return rc;
    }
    *ret_batch = batch;
    return 0;
}

void cat_http_post(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct cat_service *service = chassis_call_data(call);
    struct chassis_error err = {0};
    struct cat_producer_batch *batch;
    const char *type = cat_http_request_header(call, "content-type");
    enum cat_http_mode mode = cat_http_mode(chassis_view_str(type));
    struct cat_producer_batch_options options = {.service = service,
                                                 .call = call,
                                                 .loop = service->loop,
                                                 .done = published,
                                                 .data = call,
                                                 .memory = &service->batch_memory};
    if (mode == CAT_HTTP_UNKNOWN) {
        static const char text[] =
            "{\"code\":\"invalid_argument\",\"message\":\"this event format is not known here: "
            "send "
            "application/cloudevents+json, application/cloudevents-batch+json, "
            "application/cloudevents+protobuf, or binary mode\"}";
        cat_http_answer(call, 415, "application/json", chassis_view_str(text));
        return;
    }
    if (strchr(request->rest, '/') != NULL) {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "no such page: '%.200s'", request->path);
        return;
    }
    if (cat_http_check_query(call, (const char *[]){NULL}, &err) != 0 ||
        read_events(&options, request, mode, &batch, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    batch->publish.stream = chassis_arena_copy(&batch->arena, chassis_view_str(request->rest));
    cat_producer_batch_submit(batch);
}
