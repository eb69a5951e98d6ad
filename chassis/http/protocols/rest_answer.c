#include "http/protocols/rest_answer.h"

#include "base/utf8.h"
#include "base/view.h"
#include "base/wire.h"
#include "http/error_page.h"
#include "log/mistake.h"
#include "proto/validate.h"
#include "rpc/call_impl.h"
#include "rpc/exceptions.h"

enum { VIOLATIONS_MAX = 100 };

void chassis_call_set_http_status(struct chassis_call *call, unsigned status)
{
    if (strcmp(call->ops->name, "rest") != 0 || chassis_call_ended(call)) {
        return;
    }
    if (status < 200 || status > 599) {
        struct chassis_error why;
        chassis_error_set(&why, CHASSIS_INTERNAL, "%u is no HTTP status from 200 to 599", status);
        rpc_call_refuse_answer(call, &why);
        return;
    }
    if (status >= 500) {
        rpc_span_fail(call, CHASSIS_INTERNAL);
    }
    struct http_exchange *x = chassis_call_transport(call);
    pthread_mutex_lock(&x->mutex);
    if (!http_is_cut(x) && x->headers_state == HTTP_HEADERS_OPEN) {
        x->status = status;
    }
    pthread_mutex_unlock(&x->mutex);
}

unsigned http_call_status(const struct http_exchange *x, int code)
{
    if (code != 0) {
        return x->rest != NULL && x->status >= 400 ? x->status : connect_http_status(code);
    }
    if (x->status != 0) {
        return x->status;
    }
    return x->rest != NULL && x->rpc->method->http_status != 0 ? x->rpc->method->http_status : 200;
}

static struct chassis_field_violation read_violation(struct chassis_view encoded,
                                                     struct chassis_arena *arena)
{
    const char *parts[] = {"", "", ""};
    struct chassis_reader reader = chassis_reader(encoded);
    for (struct wire_field part; wire_read(&reader, &part);) {
        if (part.type == WIRE_BYTES && part.number >= 1 && part.number <= 3 &&
            chassis_utf8_valid(part.bytes)) {
            parts[part.number - 1] = chassis_arena_text(arena, part.bytes);
        }
    }
    return (struct chassis_field_violation){parts[0], parts[1], parts[2]};
}

static size_t read_violations(const struct chassis_outcome *outcome, struct chassis_arena *arena,
                              struct chassis_field_violation ret_violations[VIOLATIONS_MAX])
{
    size_t n = 0;
    for (size_t i = 0; i < outcome->n_details; i++) {
        if (strcmp(outcome->details[i].type_url, VALIDATE_DETAIL_TYPE) != 0) {
            continue;
        }
        struct chassis_reader reader = chassis_reader(outcome->details[i].value);
        for (struct wire_field one; n < VIOLATIONS_MAX && wire_read(&reader, &one);) {
            if (one.type == WIRE_BYTES && one.number == 1) {
                ret_violations[n++] = read_violation(one.bytes, arena);
            }
        }
    }
    return n;
}

struct writer_call {
    const struct chassis_http_options *options;
    const struct chassis_failure *failure;
    struct chassis_json *body;
    unsigned status; /* stays 0 after an exception */
};

static int invoke_writer(void *data, struct chassis_error *err)
{
    struct writer_call *w = data;
    w->status = w->options->rest_errors(w->failure, w->body, w->options->rest_errors_data);
    return 0;
}

/* 0 if nothing is written. */
static unsigned ask_writer(const struct chassis_http_options *o,
                           const struct chassis_outcome *outcome, unsigned usual,
                           struct chassis_buf *out)
{
    struct chassis_field_violation violations[VIOLATIONS_MAX];
    struct chassis_error error;
    struct chassis_arena arena;
    struct chassis_view text = {0};
    chassis_arena_init(&arena, NULL, 0, 0);
    chassis_error_set(&error, chassis_status_from_grpc(chassis_status_to_grpc(outcome->code)), "%s",
                      outcome->text);
    chassis_utf8_show(error.text, sizeof error.text);
    const struct chassis_failure failure = {&error, violations,
                                            read_violations(outcome, &arena, violations), usual};
    struct chassis_json *body = chassis_json_new(&arena);
    struct writer_call writer = {.options = o, .failure = &failure, .body = body};
    (void)rpc_run_catching(invoke_writer, &writer, NULL);
    unsigned status = writer.status;
    if (status >= 400 && status <= 599 && chassis_json_finish(body, &text, NULL) == 0) {
        chassis_buf_append_view(out, text);
    } else if (status != 0) {
        log_mistake("the writer of REST errors must fill its body with valid JSON, and return 0 or "
                    "a status "
                    "from 400 to 599: the usual answer is sent",
                    "code", chassis_status_name(error.code));
        status = 0;
    }
    chassis_arena_fini(&arena);
    return status;
}

unsigned http_error_body(struct http_exchange *x, const struct chassis_outcome *outcome,
                         unsigned status, struct chassis_buf *out)
{
    const struct chassis_http_options *o = &x->http->options;
    bool unknown_path = x->rpc == NULL && !x->listener->admin;
    status = status != 0 ? status : connect_http_status(outcome->code);
    bool unknown_file = (status == 404 && x->in_root_folder) || x->refuse != NULL;
    if (o->error_page != NULL && x->rest == NULL && x->upgrade == NULL &&
        (x->route != NULL || unknown_path)) {
        unsigned chosen = http_write_error_page(x, outcome, status, out);
        if (chosen != 0) {
            return chosen;
        }
    }
    if (o->rest_errors != NULL && (x->rest != NULL || unknown_path || unknown_file)) {
        unsigned chosen = ask_writer(o, outcome, status, out);
        if (chosen != 0) {
            return chosen;
        }
    }
    connect_error_json(outcome->code, outcome->text, outcome->details, outcome->n_details, out);
    return status;
}

/* ---- messages and streams; on the handler's thread ---- */

bool http_rest_encode_raw(struct chassis_call *call, const void *message,
                          struct chassis_view encoded, struct chassis_buf *out)
{
    const struct http_exchange *x = chassis_call_transport(call);
    if (x->rest == NULL || !x->rest->raw_response) {
        return false;
    }
    struct chassis_buf bytes = {0};
    if (message != NULL) {
        chassis_message_encode(message, &bytes);
        encoded = chassis_buf_view(&bytes);
    }
    struct rest_raw_body body = rest_raw_body(chassis_message_descriptor(x->rpc->method->response),
                                              x->rest->binding->response_body, encoded);
    chassis_call_set_header(call, "content-type",
                            body.content_type.len != 0
                                ? body.content_type
                                : chassis_view_str("application/octet-stream"));
    chassis_buf_append_view(out, body.data);
    chassis_buf_fini(&bytes);
    return true;
}

void http_rest_select(const struct http_exchange *x, struct chassis_buf *json)
{
    if (x->rest != NULL && x->rest->binding->response_body[0] != '\0') {
        rest_keep_field(chassis_message_descriptor(x->rpc->method->response),
                        x->rest->binding->response_body, x->rpc->method->json, json);
    }
}

const char *http_rest_pattern(const struct http_exchange *x)
{
    return x->rest->binding->pattern;
}

/* Printed JSON has no line breaks. */
void http_rest_frame(const struct http_exchange *x, struct chassis_view json,
                     struct chassis_buf *out)
{
    bool events = x->frames == HTTP_FRAMES_EVENTS;
    chassis_buf_append_str(out, events ? "data: " : "{\"result\":");
    chassis_buf_append_view(out, json);
    chassis_buf_append_str(out, events ? "\n\n" : "}\n");
}

/* A browser's EventSource connects again unless the page closes it. The event "end" tells it to. */
void http_rest_end_stream(struct http_exchange *x, const struct chassis_outcome *outcome,
                          struct chassis_buf *out)
{
    bool events = x->frames == HTTP_FRAMES_EVENTS;
    if (outcome->code == 0) {
        chassis_buf_append_str(out, events ? "event: end\ndata: {}\n\n" : "");
        return;
    }
    chassis_buf_append_str(out, events ? "event: error\ndata: " : "{\"error\":");
    http_error_body(x, outcome, 0, out);
    chassis_buf_append_str(out, events ? "\n\n" : "}\n");
}

void http_rest_stream_headers(struct http_exchange *x)
{
    http_add_header(x, "Content-Type",
                    x->frames == HTTP_FRAMES_EVENTS ? "text/event-stream" : "application/x-ndjson");
    http_add_header(x, "Cache-Control", "no-store");
}
