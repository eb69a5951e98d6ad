/* The steps of a connection, and HTTP/1.1 as the wire of an exchange. */
#include <sys/param.h>

#include "http/http1/internal.h"
#include "http/upgrade.h"

/* ---- the wire ---- */

static const char *header(const struct http_exchange *x, const char *name)
{
    const struct http1_request *request = x->connection->turn.request;
    return request != NULL ? http1_request_header(request, name) : NULL;
}

static size_t each_header(const struct http_exchange *x, http_header_fn visit, void *data)
{
    const struct http1_request *request = x->connection->turn.request;
    for (size_t i = 0; visit != NULL && i < request->n_fields; i++) {
        visit(data, request->fields[i].name, request->fields[i].value);
    }
    return request->n_fields;
}

/* A step is running, or follows. */
static enum http_result respond(struct http_exchange *x)
{
    http1_move(x->connection, x->response.status == 101 ? HTTP1_UPGRADED : HTTP1_ANSWER);
    return HTTP_CONTINUE;
}

static void resume(struct http_exchange *x)
{
    http1_schedule(x->connection);
}

static void break_off(struct http_exchange *x)
{
    http1_move(x->connection, HTTP1_OVER);
    resume(x);
}

static struct http_exchange *attach(struct http1_connection *c)
{
    static const struct http_wire wire = {.header = header,
                                          .each_header = each_header,
                                          .respond = respond,
                                          .resume = resume,
                                          .abort = break_off};
    static const struct http1_request malformed = {.method = "", .target = "", .path = ""};
    const struct http1_request *r = c->turn.request != NULL ? c->turn.request : &malformed;
    struct http_exchange *x =
        http_exchange_new(c->listener, &c->h1->home, &wire, r->method, r->path);
    x->connection = c;
    x->from = &c->peer;
    x->target = r->target;
    x->old = r->old;
    x->has_body = !r->whole;
    c->turn.exchange = x;
    return x;
}

static enum http1_wait go_on(struct http1_connection *c, enum http_result result)
{
    return result == HTTP_CONTINUE ? HTTP1_FOR_NOTHING : http1_move(c, HTTP1_OVER);
}

/* Where the next request would begin is unknown, so this one is the last. */
static enum http1_wait refuse(struct http1_connection *c, struct http1_fault fault)
{
    if (c->turn.exchange != NULL) {
        http_exchange_detach(c->turn.exchange);
    }
    c->turn.uploads = false;
    return go_on(c, http_exchange_head(attach(c), fault.why, fault.status));
}

/* ---- the request ---- */

static enum http1_wait read_head(struct http1_connection *c)
{
    struct http1_turn *t = &c->turn;
    while (http1_unread(c) != 0 &&
           (c->in.data[c->in_begin] == '\r' || c->in.data[c->in_begin] == '\n')) {
        c->in_begin++; /* RFC 9112, 2.2 */
    }
    if (http1_unread(c) == 0) {
        return HTTP1_FOR_HEAD;
    }
    if (c->listener->tls && c->net.tls == NULL) {
        return refuse(c, (struct http1_fault){400, "this port speaks TLS: use https://"});
    }
    struct chassis_view in = chassis_view(c->in.data + c->in_begin, http1_unread(c));
    struct http1_fault fault =
        http1_head_find(&t->lines, in, c->listener->http->options.header_bytes_max);
    if (fault.status == 0 && !t->lines.ended) {
        return HTTP1_FOR_HEAD;
    }
    if (fault.status == 0) {
        fault = http1_request_new(&t->lines, in.data, &t->request);
    }
    if (fault.status != 0) {
        return refuse(c, fault);
    }
    c->in_begin += t->lines.bytes;
    http1_admit(c);
    http1_move(c, HTTP1_BODY);
    enum http_result result = http_exchange_head(attach(c), NULL, 0);
    if (t->exchange->upgrade != NULL) {
        return http1_move(c, HTTP1_CALL);
    }
    t->uploads = t->exchange->phase == HTTP_CALLING;
    return t->uploads ? http1_move(c, HTTP1_UPLOAD) : go_on(c, result);
}

/* There may be no data. */
static struct http1_fault take_data(struct http1_connection *c, size_t max,
                                    struct chassis_view *ret_data)
{
    struct http1_turn *t = &c->turn;
    struct http1_fault fault = {0};
    size_t len = MIN(http1_unread(c), max);
    if (!t->continued && http_expects_continue(t->exchange)) {
        net_connection_write(&c->net, chassis_view_str(HTTP1_CONTINUE));
    }
    t->continued = true;
    if (len != 0) {
        fault = http1_request_read(t->request, c->in.data + c->in_begin, &len, ret_data);
        c->in_begin += len;
    }
    return fault;
}

static enum http1_wait read_body(struct http1_connection *c)
{
    struct http_exchange *x = c->turn.exchange;
    struct chassis_view data = {0};
    if (c->turn.request->whole) {
        http1_move(c, HTTP1_CALL);
        go_on(c, http_exchange_whole(x));
        return c->state == HTTP1_CALL ? HTTP1_FOR_CALL : HTTP1_FOR_NOTHING;
    }
    struct http1_fault fault = take_data(c, SIZE_MAX, &data);
    if (fault.status != 0) {
        return refuse(c, fault);
    }
    c->turn.uploaded += data.len;
    if (data.len != 0) {
        return go_on(c, http_exchange_body(x, (const char *)data.data, data.len));
    }
    return c->turn.request->whole ? HTTP1_FOR_NOTHING : HTTP1_FOR_BODY;
}

/* "100 Continue" waits until the route asks for a piece. A call that ends is answered at once, or its
 * client would send gigabytes before it reads 413. */
static enum http1_wait read_piece(struct http1_connection *c)
{
    struct http1_turn *t = &c->turn;
    struct http_exchange *x = t->exchange;
    struct chassis_view data = {0};
    if (t->request->whole || http_is_now(x, http_is_over)) {
        return http1_move(c, HTTP1_CALL);
    }
    if (!http_is_now(x, http_wants_piece)) {
        return HTTP1_FOR_CALL;
    }
    struct http1_fault fault =
        take_data(c, MIN(x->rpc->request_bytes_max, HTTP_PIECE_BYTES), &data);
    if (fault.status != 0) {
        return refuse(c, fault);
    }
    t->uploaded += data.len;
    if (x->body_max != 0 && t->uploaded > x->body_max) {
        http_rpc_cut(x, CHASSIS_RESOURCE_EXHAUSTED, 413, HTTP_UPLOAD_TOO_LARGE);
    } else if (data.len != 0) {
        http_forget_wish(x);
        chassis_call_deliver(x->call, data);
    } else if (http1_unread(c) == 0 && !t->request->whole) {
        return HTTP1_FOR_PIECE;
    }
    return HTTP1_FOR_NOTHING;
}

/* ---- the call and its answer ---- */

static void tell_call(struct http1_turn *t)
{
    struct http_exchange *x = t->exchange;
    http_rpc_offer_room(x);
    if (t->uploads && !http_is_now(x, http_is_over) && http_is_now(x, http_wants_piece)) {
        t->uploads = false;
        http_forget_wish(x);
        chassis_call_deliver_end(x->call);
    }
}

/* Adds the answer 101, and frees both heads: the connection may stay for days. */
static void switch_protocols(struct http1_turn *t, struct chassis_buf *out)
{
    struct http_exchange *x = t->exchange;
    http1_add_upgrade_head(x, out);
    t->head_sent = true;
    x->last = true;
    x->target = x->path;
    chassis_buf_fini(&x->response.headers);
    free(t->request);
    t->request = NULL;
}

static enum http1_wait run_upgraded(struct http1_connection *c)
{
    struct http_exchange *x = c->turn.exchange;
    struct chassis_buf *out = &c->h1->out;
    struct chassis_view in = {c->in.len != 0 ? c->in.data + c->in_begin : NULL, http1_unread(c)};
    out->len = 0;
    if (!c->turn.head_sent) {
        switch_protocols(&c->turn, out);
    }
    x->input_ended = c->input == HTTP1_INPUT_ENDED;
    x->output_failed = c->net.error != 0;
    enum http_upgrade_wait wait = x->upgrade->step(x, &in, out);
    c->in_begin = c->in.len - in.len;
    if (out->len != 0) {
        net_connection_write(&c->net, chassis_buf_view(out));
    }
    if (wait == HTTP_UPGRADE_FINISHED) {
        return http1_move(c, HTTP1_SENT);
    }
    if (wait == HTTP_UPGRADE_FOR_NOTHING || net_connection_unsent(&c->net) != 0) {
        return HTTP1_FOR_NOTHING;
    }
    bool is_gone = wait == HTTP_UPGRADE_FOR_INPUT && c->input == HTTP1_INPUT_ENDED;
    return is_gone ? http1_move(c, HTTP1_OVER) : HTTP1_FOR_CALL;
}

void http1_end_turn(struct http1_connection *c)
{
    if (c->turn.exchange != NULL) {
        http_exchange_detach(c->turn.exchange);
    }
    free(c->turn.request);
    c->turn = (struct http1_turn){0};
    c->wait = HTTP1_FOR_NOTHING;
}

/* RFC 9112, 9.6 */
static enum http1_wait finish(struct http1_connection *c)
{
    bool last = c->turn.exchange->last;
    bool more_comes = c->turn.request == NULL || !c->turn.request->whole || http1_unread(c) != 0;
    if (c->turn.ends_by_close) {
        net_connection_reset_on_close(&c->net, false);
    }
    http1_end_turn(c);
    if (!last) {
        return http1_move(c, HTTP1_HEAD);
    }
    net_connection_shutdown(&c->net);
    return http1_move(c, more_comes || http1_is_delivering(c) ? HTTP1_LINGERING : HTTP1_OVER);
}

enum http1_wait http1_step(struct http1_connection *c)
{
    switch (c->state) {
    case HTTP1_HEAD:
        return read_head(c);
    case HTTP1_BODY:
        return read_body(c);
    case HTTP1_UPLOAD:
        return read_piece(c);
    case HTTP1_CALL:
        tell_call(&c->turn);
        go_on(c, http_rpc_resumed(c->turn.exchange));
        return c->state == HTTP1_CALL ? HTTP1_FOR_CALL : HTTP1_FOR_NOTHING;
    case HTTP1_ANSWER:
        tell_call(&c->turn);
        return http1_write_answer(c);
    case HTTP1_UPGRADED:
        return run_upgraded(c);
    case HTTP1_SENT:
        return finish(c);
    case HTTP1_LINGERING:
    case HTTP1_OVER:
        break;
    }
    c->in_begin = c->in.len;
    return HTTP1_FOR_CLOSE;
}
