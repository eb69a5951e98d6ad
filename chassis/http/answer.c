/* Whole answers, and the head that every answer has. */
#include "http/internal.h"
#include "http/protocols/rest_answer.h"
#include "http/error_page.h"

enum http_result http_send_answer(struct http_exchange *x)
{
    http_move_phase(x, HTTP_ANSWERING);
    return x->wire->respond(x);
}

enum http_result http_queue(struct http_exchange *x, unsigned status)
{
    x->response.status = status;
    http_cors_headers(x);
    http_add_header(x, "X-Content-Type-Options", "nosniff");
    chassis_counter_add(x->http->requests[status / 100 <= 5 ? status / 100 : 5], 1);
    /* Wait for the body: a client that is cut off while sending misses the answer (RFC 9112, 9.6).
     * A client that waits for "100 Continue" is answered at once, and so is one of HTTP/2. */
    if ((x->phase == HTTP_HEAD && !http_expects_continue(x)) || x->phase == HTTP_BODY) {
        http_move_phase(x, HTTP_DECIDED);
        if (!x->wire->duplex) {
            return HTTP_CONTINUE;
        }
    }
    return http_send_answer(x);
}

void http_set_body(struct http_exchange *x, struct chassis_buf *body)
{
    x->response.owned = chassis_buf_move(body);
    x->response.body = chassis_buf_view(&x->response.owned);
}

enum http_result http_answer(struct http_exchange *x, unsigned status, const char *content_type,
                             struct chassis_buf *body)
{
    http_set_body(x, body);
    http_add_header(x, "Content-Type", content_type);
    http_add_header(x, "Cache-Control", "no-store");
    return http_queue(x, status);
}

static enum http_result answer_failure(struct http_exchange *x, unsigned status,
                                       struct chassis_buf *body)
{
    http_set_body(x, body);
    http_add_error_headers(x);
    http_add_header(x, "Cache-Control", "no-store");
    return http_queue(x, status);
}

enum http_result http_answer_text(struct http_exchange *x, unsigned status, const char *format, ...)
{
    struct chassis_buf body = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&body, format, args);
    va_end(args);
    chassis_buf_append_byte(&body, '\n');
    return http_answer(x, status, "text/plain; charset=utf-8", &body);
}

enum http_result http_answer_error(struct http_exchange *x, int code, unsigned status,
                                   const char *text)
{
    struct chassis_buf body = {0};
    if (!x->connect.stream) {
        status = http_error_body(x, &(struct chassis_outcome){.code = code, .text = text}, status,
                                 &body);
        return answer_failure(x, status, &body);
    }
    http_end_stream(x, &(struct chassis_outcome){.code = code, .text = text}, &body);
    return http_answer(x, 200, connect_content_type(&x->connect), &body);
}

enum http_result http_answer_hint(struct http_exchange *x, unsigned status, const char *header,
                                  const char *value, const char *format, ...)
{
    struct chassis_buf text = {0}, body = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&text, format, args);
    va_end(args);
    const struct chassis_outcome outcome = {.code = CHASSIS_UNIMPLEMENTED,
                                            .text = (const char *)text.data};
    status = http_error_body(x, &outcome, status, &body);
    chassis_buf_fini(&text);
    http_add_header(x, header, value);
    return answer_failure(x, status, &body);
}

enum http_result http_wrong_method(struct http_exchange *x, const char *allowed)
{
    return http_answer_hint(x, 405, "Allow", allowed, "%s is not for '%s': use %s", x->method,
                            x->path, allowed);
}
