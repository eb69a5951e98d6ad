#include "rpc/client/session.h"

#include <stdlib.h>

#include "base/assert.h"
#include "rpc/client/denials.h"
#include "rpc/client/failover.h"

/* What the client's callbacks get. It lives until the last of them, which may outlast the session. */
struct session_handle {
    struct session *session;       /* NULL: the attempt is over */
    struct chassis_client *client; /* this and the rest: calls only */
    uint64_t id;
    chassis_reply_cb done;
};

static struct session_handle *handle_new(struct session *s)
{
    struct session_handle *handle = chassis_base_zalloc(sizeof *handle);
    CHASSIS_ASSERT(chassis_is_current(s->executor) && !session_is_paused(s));
    handle->session = s;
    return handle;
}

static void expect_nothing(struct session *s)
{
    if (s->silence.due_ns != 0) {
        chassis_cancel(s->executor, &s->silence);
    }
}

void session_stop(struct session *s)
{
    expect_nothing(s);
    if (session_is_paused(s)) {
        chassis_cancel(s->executor, &s->timer);
    }
    if (s->call_handle != NULL) {
        s->call_handle->session = NULL;
        chassis_client_cancel(s->call_handle->client, s->call_handle->id);
        s->call_handle = NULL;
    }
    if (s->stream != NULL) {
        s->stream_handle->session = NULL;
        chassis_stream_cancel(s->stream);
        s->stream = NULL;
    }
}

static void on_timer(struct chassis_timer *timer)
{
    struct session *s = chassis_container_of(timer, struct session, timer);
    s->ops->connect(s->data);
}

void session_start(struct session *s)
{
    uint64_t seed;
    chassis_base_random_bytes(&seed, sizeof seed);
    chassis_prng_init(&s->prng, seed);
    session_stop(s);
    s->ops->connect(s->data);
}

void session_pause(struct session *s, uint64_t pause_ns)
{
    session_stop(s);
    s->pause_ns = pause_ns;
    s->timer.run = on_timer;
    chassis_post_after(s->executor, &s->timer, pause_ns);
}

/* `at_once`: the next attempt goes to another node, so there is nothing to wait for. */
static void fail(struct session *s, int code, const char *text, bool at_once)
{
    bool outage = code != 0 || s->backoff.attempts != 0; /* one clean end is no outage */
    if (code == 0) {
        code = CHASSIS_UNAVAILABLE;
        text = "the server ended the stream";
    }
    uint64_t pause_ns = backoff_next_ns(&s->backoff, &s->prng);
    if (s->log != NULL && outage && code != s->logged_code && !session_awaits_token(s, code)) {
        s->logged_code = code;
        chassis_log_at(s->log, s->level, "broken off: trying again", chassis_f_str("what", s->what),
                       chassis_f_code(code), chassis_f_str("text", text));
    }
    if (rpc_is_denial(code, text)) {
        rpc_denial_note(s, text, pause_ns);
    }
    session_pause(s, at_once ? 0 : pause_ns);
    if (s->ops->lost != NULL) {
        s->ops->lost(s->data, code, text);
    }
}

void session_fail(struct session *s, int code, const char *text)
{
    fail(s, code, text, false);
}

/* In two halves, so that one stall of this process is not taken for the server's silence. */
static void on_silence(struct chassis_timer *timer)
{
    struct session *s = chassis_container_of(timer, struct session, silence);
    if (s->second_half_ns != 0) {
        chassis_post_after(s->executor, timer, s->second_half_ns);
        s->second_half_ns = 0;
        return;
    }
    rpc_stream_avoid_endpoint(s->stream);
    session_fail(s, CHASSIS_DEADLINE_EXCEEDED, "the server does not answer");
}

void session_expect(struct session *s, uint64_t ms)
{
    CHASSIS_ASSERT(s->stream != NULL);
    if (s->silence.due_ns == 0) {
        s->silence.run = on_silence;
        s->second_half_ns = ms * CHASSIS_NS_PER_MS / 2;
        chassis_post_after(s->executor, &s->silence, s->second_half_ns);
    }
}

void session_succeeded(struct session *s)
{
    if (s->log != NULL && s->logged_code != 0) {
        chassis_log_info(s->log, "connected again", chassis_f_str("what", s->what));
    }
    s->logged_code = 0;
    rpc_denial_end(s);
    backoff_reset(&s->backoff);
}

static void on_reply(const struct chassis_reply *reply, void *data)
{
    struct session_handle *handle = data;
    if (handle->session != NULL) {
        handle->session->call_handle = NULL;
        handle->done(reply, handle->session->data);
    }
    free(handle);
}

void session_call(struct session *s, const struct chassis_method *method, const void *request,
                  const struct chassis_call_options *options, chassis_reply_cb done)
{
    struct chassis_call_options o = options != NULL ? *options : (struct chassis_call_options){0};
    CHASSIS_ASSERT(!session_is_calling(s));
    s->call_handle = handle_new(s);
    s->call_handle->client = s->client;
    s->call_handle->done = done;
    o.detached = true;
    o.ret_id = &s->call_handle->id;
    chassis_client_call(s->client, method, request, &o, on_reply, s->call_handle);
}

static void on_message(struct chassis_client_stream *stream, const void *message,
                       struct chassis_view encoded, void *data)
{
    struct session *s = ((struct session_handle *)data)->session;
    if (s != NULL) {
        expect_nothing(s);
        s->ops->message(s->data, message);
    }
}

static void on_writable(struct chassis_client_stream *stream, void *data)
{
    struct session *s = ((struct session_handle *)data)->session;
    if (s != NULL && s->ops->writable != NULL) {
        s->ops->writable(s->data);
    }
}

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                      void *data)
{
    struct session *s = ((struct session_handle *)data)->session;
    free(data);
    if (s != NULL) {
        s->stream = NULL;
        fail(s, status->code, status->text, rpc_stream_was_moved(stream));
    }
}

bool session_open(struct session *s, const struct chassis_method *method, const void *first)
{
    static const struct chassis_stream_handlers handlers = {on_message, on_writable, on_closed};
    static const struct chassis_call_options detached = {.detached = true};
    struct chassis_error err = {0};
    CHASSIS_ASSERT(s->stream == NULL);
    s->stream_handle = handle_new(s);
    int rc = chassis_stream_open(s->client, method, &detached, &handlers, s->stream_handle,
                                 &s->stream, &err);
    if (rc != 0) {
        free(s->stream_handle);
        session_fail(s, rc, chassis_error_text(&err));
        return false;
    }
    s->generation++;
    rpc_stream_may_move(s->stream);
    if (first != NULL) {
        (void)chassis_stream_send(s->stream, first); /* fails only if on_closed is due */
    }
    if (method->kind == CHASSIS_SERVER_STREAM) {
        chassis_stream_half_close(s->stream);
    }
    return true;
}
