/* The test's WebSockets: a wire of the HTTP server through memory, and a client that reads at once.
 * The service sees real frames. */
#include "base/view.h"
#include "http/upgrade.h"
#include "os/future.h"
#include "testing/kit/kit.h"
#include "websocket/frames.h"

struct received {
    struct chassis_list link;
    enum ws_kind kind;
    unsigned code;            /* of WS_CLOSE */
    struct chassis_view data; /* or its reason */
};

struct chassis_test_socket {
    struct http_peer peer;
    const char *target;
    struct chassis_buf headers; /* http/pairs.h */
    struct http_exchange *x;    /* NULL once it is closed */
    struct chassis_task task;
    bool posted, is_lost;
    unsigned status;
    const char *refusal;
    struct chassis_buf to_service, from_service;
    struct chassis_list received;
};

/* ---- frames ---- */

static void schedule_step(struct chassis_test_socket *s)
{
    if (!s->posted && s->x != NULL) {
        s->posted = true;
        chassis_post(fakes_loop(), &s->task);
    }
}

static void send_frame(struct chassis_test_socket *s, enum ws_kind kind, struct chassis_view data)
{
    uint8_t head[WS_HEAD_BYTES_MAX + 4] = {0}; /* a mask of zeros changes nothing */
    size_t len = ws_write_head(kind, data.len, head);
    head[1] |= 0x80;
    chassis_buf_append(&s->to_service, head, len + 4);
    chassis_buf_append_view(&s->to_service, data);
    schedule_step(s);
}

static void add_received(struct chassis_test_socket *s, enum ws_kind kind, unsigned code,
                         struct chassis_view data)
{
    struct received *r = chassis_arena_alloc(&kit.arena, sizeof *r);
    *r =
        (struct received){.kind = kind, .code = code, .data = chassis_arena_copy(&kit.arena, data)};
    chassis_list_append(&s->received, &r->link);
    threads_wake(s);
}

/* False if no whole frame is there. */
static bool receive_frame(struct chassis_test_socket *s)
{
    struct chassis_view in = chassis_buf_view(&s->from_service);
    size_t len = in.len >= 2 ? in.data[1] : 0, head_len = 2;
    if (len >= 126) {
        head_len = len == 126 ? 4 : WS_HEAD_BYTES_MAX;
        len = 0;
    }
    for (size_t i = 2; i < head_len && i < in.len; i++) {
        len = len << 8 | in.data[i];
    }
    if (in.len < head_len + len) {
        return false;
    }
    enum ws_kind kind = in.data[0] & 0x0f;
    const uint8_t *data = in.data + head_len;
    if (kind == WS_PING) {
        send_frame(s, WS_PONG, chassis_view(data, len));
    } else if (kind == WS_CLOSE && len >= 2) {
        add_received(s, kind, data[0] * 256U + data[1], chassis_view(data + 2, len - 2));
        send_frame(s, WS_CLOSE, chassis_view(data, 2));
    } else {
        add_received(s, kind, WS_NO_CODE, chassis_view(data, len));
    }
    chassis_buf_consume(&s->from_service, head_len + len);
    return true;
}

/* ---- the wire ---- */

static struct chassis_test_socket *socket_of(const struct http_exchange *x)
{
    return chassis_container_of((uintptr_t)x->from, struct chassis_test_socket, peer);
}

static const char *find_header(const struct http_exchange *x, const char *wanted)
{
    const char *name, *value;
    for (size_t at = 0; http_pairs_next(&socket_of(x)->headers, &at, &name, &value);) {
        if (strcasecmp(name, wanted) == 0) {
            return value;
        }
    }
    return NULL;
}

static size_t each_header(const struct http_exchange *x, http_header_fn visit, void *data)
{
    const char *name, *value;
    size_t n = 0;
    for (size_t at = 0; http_pairs_next(&socket_of(x)->headers, &at, &name, &value); n++) {
        if (visit != NULL) {
            visit(data, name, value);
        }
    }
    return n;
}

static void resume(struct http_exchange *x)
{
    schedule_step(socket_of(x));
}

static enum http_result respond(struct http_exchange *x)
{
    struct chassis_test_socket *s = socket_of(x);
    s->status = x->response.status;
    s->refusal = chassis_arena_text(&kit.arena, x->response.body);
    threads_wake(s);
    resume(x);
    return HTTP_CONTINUE;
}

static void break_off(struct http_exchange *x)
{
    socket_of(x)->is_lost = true;
    resume(x);
}

/* False when the service has finished. */
static bool exchange_frames(struct chassis_test_socket *s)
{
    struct chassis_buf sent =
        chassis_buf_move(&s->to_service); /* the test may add some meanwhile */
    struct chassis_view in = chassis_buf_view(&sent);
    enum http_upgrade_wait wait = s->x->upgrade->step(s->x, &in, &s->from_service);
    chassis_buf_consume(&sent, sent.len - in.len);
    chassis_buf_append_view(&sent, chassis_buf_view(&s->to_service));
    chassis_buf_fini(&s->to_service);
    s->to_service = sent;
    while (receive_frame(s)) {
    }
    if (wait == HTTP_UPGRADE_FOR_NOTHING) {
        schedule_step(s);
    }
    return wait != HTTP_UPGRADE_FINISHED;
}

static void step(struct chassis_task *task)
{
    struct chassis_test_socket *s = chassis_container_of(task, struct chassis_test_socket, task);
    struct http_exchange *x = s->x;
    s->posted = false;
    if (x != NULL && x->phase == HTTP_CALLING) {
        http_rpc_resumed(x);
    } else if (x != NULL && (s->status != 101 || s->is_lost || !exchange_frames(s))) {
        s->x = NULL;
        http_exchange_detach(x);
        chassis_buf_fini(&s->headers);
        chassis_buf_fini(&s->to_service);
        chassis_buf_fini(&s->from_service);
        threads_wake(s);
    }
}

static void send_handshake(void *data)
{
    static const struct http_wire wire = {.header = find_header,
                                          .each_header = each_header,
                                          .respond = respond,
                                          .resume = resume,
                                          .abort = break_off};
    struct chassis_test_socket *s = data;
    s->x = requests_new_exchange(&wire, "GET", s->target);
    s->x->from = &s->peer;
    http_exchange_head(s->x, NULL, 0);
    if (s->x->phase == HTTP_BODY || s->x->phase == HTTP_DECIDED) {
        http_exchange_whole(s->x);
    }
}

/* ---- the test's side ---- */

static void await_news(struct chassis_test_socket *s, const char *complaint)
{
    kit.doing = chassis_test_format(&kit, "the WebSocket %s %s", s->target, complaint);
    threads_wait(s, THREADS_NEVER);
    kit.doing = NULL;
}

struct chassis_test_socket *chassis_test_socket_open(struct chassis_test *t, const char *path,
                                                     unsigned status)
{
    struct chassis_test_socket *s = chassis_arena_zalloc(&kit.arena, sizeof *s);
    s->target = chassis_arena_strdup(&kit.arena, path);
    s->task.run = step;
    chassis_list_init(&s->received);
    requests_prepare(&s->headers, &s->peer);
    http_pairs_add(&s->headers, "connection", "upgrade");
    http_pairs_add(&s->headers, "upgrade", "websocket");
    http_pairs_add(&s->headers, "sec-websocket-version", "13");
    http_pairs_add(&s->headers, "sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA==");
    chassis_os_call(fakes_loop(), send_handshake, s);
    while (s->status == 0) {
        await_news(s, "is neither accepted nor refused");
    }
    if (s->status != status) {
        kit_differs(chassis_test_format(t, "the answer to the WebSocket %s differs", path),
                    chassis_test_format(t, "%u", status),
                    chassis_test_format(t, "%u %s", s->status, s->refusal));
    }
    return s;
}

static void send_or_fail(struct chassis_test_socket *s, enum ws_kind kind, struct chassis_view data)
{
    if (s->x == NULL) {
        kit_fail("the WebSocket %s is closed", s->target);
    }
    send_frame(s, kind, data);
}

void chassis_test_socket_send(struct chassis_test *t, struct chassis_test_socket *socket,
                              const char *text)
{
    send_or_fail(socket, WS_TEXT, chassis_view_str(text));
}

void chassis_test_socket_send_binary(struct chassis_test *t, struct chassis_test_socket *socket,
                                     struct chassis_view data)
{
    send_or_fail(socket, WS_BINARY, data);
}

static const char *describe_frame(enum ws_kind kind, unsigned code, const char *text)
{
    if (kind == WS_CLOSE) {
        return chassis_test_format(&kit, "a close with %u %s", code, text);
    }
    return kind == WS_TEXT ? chassis_test_format(&kit, "a text %s", text) : "a binary message";
}

/* `text` NULL = any. */
static struct chassis_view expect_frame(struct chassis_test_socket *s, enum ws_kind kind,
                                        unsigned code, const char *text)
{
    while (chassis_list_empty(&s->received) && s->x != NULL) {
        await_news(s, "receives nothing");
    }
    if (chassis_list_empty(&s->received)) {
        add_received(s, WS_CLOSE, WS_ABNORMAL, chassis_view_str(""));
    }
    struct received *r = chassis_list_entry(s->received.next, struct received, link);
    chassis_list_remove(&r->link);
    if (r->kind != kind || r->code != code || (text != NULL && !chassis_view_is(r->data, text))) {
        kit_differs(chassis_test_format(&kit, "what the WebSocket %s receives differs", s->target),
                    describe_frame(kind, code, text != NULL ? text : ""),
                    describe_frame(r->kind, r->code, (const char *)r->data.data));
    }
    return r->data;
}

const char *chassis_test_socket_receive(struct chassis_test *t, struct chassis_test_socket *socket,
                                        const char *pattern)
{
    bool is_json = pattern != NULL && pattern[0] == '{';
    struct chassis_view text = expect_frame(socket, WS_TEXT, WS_NO_CODE, is_json ? NULL : pattern);
    if (is_json) {
        match_form_or_fail("the message", (const char *)text.data, pattern);
    }
    return (const char *)text.data;
}

struct chassis_view chassis_test_socket_receive_binary(struct chassis_test *t,
                                                       struct chassis_test_socket *socket)
{
    return expect_frame(socket, WS_BINARY, WS_NO_CODE, NULL);
}

static void await_end(struct chassis_test_socket *s)
{
    while (s->x != NULL) {
        await_news(s, "does not close");
    }
    service_settle();
}

void chassis_test_socket_close(struct chassis_test *t, struct chassis_test_socket *socket,
                               unsigned code)
{
    const uint8_t body[] = {(uint8_t)(code >> 8), (uint8_t)code};
    socket->is_lost = code == WS_ABNORMAL;
    send_or_fail(socket, WS_CLOSE, chassis_view(body, code != WS_NO_CODE ? sizeof body : 0));
    await_end(socket);
}

const char *chassis_test_socket_closed(struct chassis_test *t, struct chassis_test_socket *socket,
                                       unsigned code)
{
    struct chassis_view reason = expect_frame(socket, WS_CLOSE, code, NULL);
    await_end(socket);
    return (const char *)reason.data;
}
