/* Every kind of call goes to the leader as a stream.
 *
 *     ASKING ──▶ TAKEN ──▶ the leader's status ends the call
 *      │  ▲
 *      ▼  │      no leader has run it: again after a pause
 *     PAUSED
 *
 * A stream from the client is not read before the leader has taken it, so nothing must be kept.
 */
#include "catalyst/rpc/relay.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/backoff.h"
#include "base/list.h"
#include "base/view.h"
#include "catalyst/rpc/leader.h"
#include "catalyst/rpc/tunnel.h"
#include "rpc/relay.h"
#include "rpc/slow_clients.h"
#include "rpc/transport.h"

#define TAKEN_HEADER "draft-taken"

enum { PAUSE_MIN_MS = 5, PAUSE_MAX_MS = 40, DRAIN_MS = 1000, READ_AHEAD = 64 };

/* Runs in place of a method of Catalyst. */
struct stand_in {
    struct stand_in *next;
    const struct chassis_server_method *of;
    struct chassis_server_method method;
    struct chassis_method_binding binding;
    struct chassis_service service;
};

struct cat_relays {
    struct chassis_executor *loop;
    struct cat_leader leader;
    struct stand_in *stand_ins;
    struct chassis_counter *relayed;
};

enum phase { ASKING, PAUSED, TAKEN };
enum input { INPUT_OPEN, INPUT_BLOCKED /* the leader takes no more */, INPUT_CLOSED };

struct relay {
    struct cat_relays *all;
    struct chassis_call *call;
    struct chassis_client_stream *stream; /* to the leader; NULL between attempts */
    const struct chassis_client *client;  /* of the last attempt; it may be freed */
    const char *path;
    enum phase phase;
    enum input input;
    struct chassis_view request; /* or the message that is blocked */
    struct chassis_buf packed;   /* the request of an HTTP route */
    struct chassis_buf answer;   /* the only one, or one that the client does not take yet */
    struct cat_tunnel_head head;
    bool output_blocked;
    bool has_input; /* a message of the client's stream has come */
    bool leaving;   /* this node drains */
    uint64_t until_ns;
    unsigned pauses;
    struct chassis_timer again, drain;
};

static bool client_streams(const struct chassis_call *call)
{
    enum chassis_method_kind kind = chassis_call_method(call)->kind;
    return kind == CHASSIS_CLIENT_STREAM || kind == CHASSIS_BIDI_STREAM;
}

static bool has_one_answer(const struct relay *r)
{
    enum chassis_method_kind kind = chassis_call_method(r->call)->kind;
    return r->packed.len != 0 ? !r->head.in_pieces
                              : kind == CHASSIS_UNARY || kind == CHASSIS_CLIENT_STREAM;
}

/* ---- the end ---- */

static void relay_free(struct relay *r)
{
    chassis_cancel(r->all->loop, &r->again);
    chassis_cancel(r->all->loop, &r->drain);
    r->all->leader.users--;
    chassis_buf_fini(&r->packed);
    chassis_buf_fini(&r->answer);
    chassis_call_unref(r->call);
    free(r);
}

static void on_end(struct chassis_call *call, void *data)
{
    struct relay *r = data;
    if (r->stream == NULL) {
        relay_free(r);
        return;
    }
    chassis_stream_cancel(r->stream); /* on_closed frees the relay */
    if (r->output_blocked) {
        r->output_blocked = false;
        rpc_stream_resume(r->stream);
    }
}

static void on_cancel(struct chassis_call *call, void *data)
{
    bool late = chassis_call_time_left_ns(call) == 0;
    chassis_call_fail(call, late ? CHASSIS_DEADLINE_EXCEEDED : CHASSIS_CANCELLED, "%s",
                      late ? "the deadline passed" : "the client went away");
}

static void leave(struct relay *r)
{
    chassis_call_fail(r->call, CHASSIS_SHUTTING_DOWN,
                      "the service is shutting down: go on at another node or later");
}

static void on_drained(struct chassis_timer *timer)
{
    leave(chassis_container_of(timer, struct relay, drain));
}

/* The leader answers what it has got, as this node would. */
static void on_drain(struct chassis_call *call, void *data)
{
    struct relay *r = data;
    if (client_streams(call) && !r->has_input) {
        leave(r); /* the leader would blame the client for an empty stream */
        return;
    }
    if (client_streams(call) && r->input != INPUT_CLOSED) {
        r->leaving = true;
        r->input = INPUT_CLOSED;
        chassis_call_hold(call);
        if (r->stream != NULL) {
            chassis_stream_half_close(r->stream);
        }
    }
    r->drain.run = on_drained;
    chassis_post_after(r->all->loop, &r->drain, DRAIN_MS * CHASSIS_NS_PER_MS);
}

static int status_of(const struct chassis_reply *reply)
{
    static const int finer[] = {CHASSIS_TOO_LARGE, CHASSIS_NO_SPACE, CHASSIS_BUSY,
                                CHASSIS_MALFORMED, CHASSIS_CORRUPT};
    const char *name = reply->trailer(reply, CHASSIS_STATUS_TRAILER);
    for (size_t i = 0; name != NULL && i < sizeof finer / sizeof finer[0]; i++) {
        if (strcmp(name, chassis_status_name(finer[i])) == 0) {
            return finer[i];
        }
    }
    /* The client did not cancel, so the leader has changed or is gone. */
    bool gone = reply->code == CHASSIS_UNAVAILABLE || reply->code == CHASSIS_CANCELLED;
    return gone ? CHASSIS_NOT_LEADER : reply->code;
}

static void fail_as(struct relay *r, const struct chassis_reply *reply, bool not_run)
{
    struct chassis_error err = {0};
    const char *pushback = reply->trailer(reply, "grpc-retry-pushback-ms");
    bool by_leader = reply->trailer(reply, CHASSIS_STATUS_TRAILER) != NULL;
    int code = status_of(reply);
    chassis_error_set(&err, code, "%s%s",
                      code == CHASSIS_NOT_LEADER && !by_leader
                          ? "the leader has changed or cannot be reached, so call again: "
                          : "",
                      reply->text);
    if (pushback != NULL) {
        chassis_call_set_trailer(r->call, "grpc-retry-pushback-ms", chassis_view_str(pushback));
    }
    if (not_run) {
        chassis_call_set_trailer(r->call, CHASSIS_NOT_RUN_TRAILER, chassis_view_str("1"));
    }
    chassis_call_fail_from(r->call, &err);
}

static void succeed(struct relay *r)
{
    if (r->leaving) {
        leave(r);
    } else if (!has_one_answer(r)) {
        chassis_call_finish(r->call);
    } else if (r->packed.len != 0) {
        cat_tunnel_answer(r->call, &r->head, chassis_buf_view(&r->answer));
    } else {
        chassis_call_reply_bytes(r->call, chassis_buf_view(&r->answer));
    }
}

/* False if it has been tried for long enough. */
static bool pause_and_repeat(struct relay *r)
{
    uint64_t now_ns = chassis_now_ns(r->all->loop);
    r->until_ns = r->until_ns != 0 ? r->until_ns : now_ns + CAT_LEADER_WAIT_MS * CHASSIS_NS_PER_MS;
    if (now_ns >= r->until_ns || r->leaving) {
        return false;
    }
    r->phase = PAUSED;
    uint64_t ms = backoff_ceiling(PAUSE_MIN_MS, PAUSE_MAX_MS, r->pauses++);
    chassis_post_after(r->all->loop, &r->again, ms * CHASSIS_NS_PER_MS);
    return true;
}

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *reply,
                      void *data)
{
    struct relay *r = data;
    r->stream = NULL;
    if (chassis_call_ended(r->call)) {
        relay_free(r);
    } else if (chassis_call_cancelled(r->call)) {
        on_cancel(r->call, r);
    } else if (reply->code == 0) {
        succeed(r);
    } else {
        struct cat_leader *leader = &r->all->leader;
        if (r->client == leader->clients[CAT_TRAFFIC_CALLS] ||
            r->client == leader->clients[CAT_TRAFFIC_DELIVERIES]) {
            rpc_relay_learn_clock(r->call, reply, &leader->clock);
        }
        bool not_run = r->phase == ASKING && (reply->not_run || client_streams(r->call));
        bool only_reads = r->phase == ASKING && rpc_relay_method(r->call)->idempotent;
        if (status_of(reply) != CHASSIS_NOT_LEADER || !(not_run || only_reads) ||
            !pause_and_repeat(r)) {
            fail_as(r, reply, not_run);
        }
    }
}

/* ---- from the leader ---- */

static void on_headers(struct chassis_client_stream *stream, const struct chassis_pair *headers,
                       size_t n, void *data)
{
    struct relay *r = data;
    if (chassis_call_ended(r->call)) {
        return;
    }
    if (r->packed.len != 0 && cat_tunnel_read_head(r->call, headers, n, &r->head)) {
        r->phase = TAKEN;
    }
    for (size_t i = 0; i < n && client_streams(r->call); i++) {
        if (strcmp(headers[i].key, TAKEN_HEADER) == 0 && !r->leaving) {
            r->phase = TAKEN;
            chassis_call_resume(r->call);
        }
    }
}

static void on_answer(struct chassis_client_stream *stream, const void *message,
                      struct chassis_view encoded, void *data)
{
    struct relay *r = data;
    if (chassis_call_ended(r->call)) {
        return;
    }
    r->phase = TAKEN;
    bool last = has_one_answer(r);
    if (last || chassis_call_send_bytes(r->call, encoded) == CHASSIS_RESOURCE_EXHAUSTED) {
        chassis_buf_clear(&r->answer);
        chassis_buf_append_view(&r->answer, encoded);
        r->output_blocked = !last;
    }
    if (r->output_blocked) {
        rpc_stream_hold(stream);
    }
}

static void on_client_writable(struct chassis_call *call, void *data)
{
    struct relay *r = data;
    if (r->output_blocked &&
        chassis_call_send_bytes(call, chassis_buf_view(&r->answer)) != CHASSIS_RESOURCE_EXHAUSTED) {
        r->output_blocked = false;
        chassis_buf_fini(&r->answer);
        rpc_stream_resume(r->stream);
    }
}

/* ---- to the leader ---- */

/* A held call keeps its message. */
static void send_input(struct relay *r)
{
    enum input was = r->input;
    bool full = chassis_stream_send_bytes(r->stream, r->request) == CHASSIS_RESOURCE_EXHAUSTED;
    r->input = full ? INPUT_BLOCKED : INPUT_OPEN;
    if (r->input != was) {
        (full ? chassis_call_hold : chassis_call_resume)(r->call);
    }
}

static void on_leader_writable(struct chassis_client_stream *stream, void *data)
{
    struct relay *r = data;
    if (r->input == INPUT_BLOCKED && !chassis_call_ended(r->call)) {
        send_input(r);
    }
}

/* Producers' streams have only small answers. */
static enum cat_traffic traffic_of(const struct relay *r)
{
    const char *name = strrchr(r->path, '/') + 1;
    bool produces = strcmp(name, "PublishStream") == 0 || strcmp(name, "Produce") == 0;
    bool delivers = r->packed.len != 0 ? strcmp(name, "GET") == 0 : !has_one_answer(r) && !produces;
    return delivers ? CAT_TRAFFIC_DELIVERIES : CAT_TRAFFIC_CALLS;
}

static void attempt(struct chassis_timer *timer)
{
    static const struct chassis_stream_handlers handlers = {on_answer, on_leader_writable,
                                                            on_closed};
    struct relay *r = chassis_container_of(timer, struct relay, again);
    struct chassis_client *client = cat_leader_client(&r->all->leader, traffic_of(r));
    struct chassis_pair headers[RPC_RELAY_HEADERS];
    struct chassis_error err = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct chassis_call_options options = {
        .parent = r->call, .headers = headers, .on_headers = on_headers};
    options.n_headers = rpc_relay_headers(r->call, r->path, &r->all->leader.clock, &arena, headers);
    r->client = client;
    r->phase = ASKING;
    int rc = client != NULL ? chassis_stream_open_path(client, r->path, &options, &handlers, r,
                                                       &r->stream, &err)
                            : chassis_error_set(&err, CHASSIS_NOT_LEADER, CAT_NO_LEADER);
    chassis_arena_fini(&arena);
    if (rc == 0 && !client_streams(r->call)) {
        chassis_stream_send_bytes(r->stream, r->request);
        chassis_stream_half_close(r->stream);
    } else if (rc != 0 &&
               (chassis_status_to_grpc(rc) != chassis_status_to_grpc(CHASSIS_NOT_LEADER) ||
                !pause_and_repeat(r))) {
        chassis_call_fail_error(r->call, &err);
    }
}

/* ---- handlers of relayed methods ---- */

/* Only the leader reads the request, which says whether a Consume has a group. */
static bool may_join_group(const char *path)
{
    return strstr(path, ".GroupService/Join") != NULL || strstr(path, ".Consumer/Consume") != NULL;
}

static struct relay *relay_new(const void *handlers, struct chassis_call *call)
{
    struct relay *r = chassis_base_alloc(sizeof *r);
    *r = (struct relay){.all = (struct cat_relays *)(uintptr_t)handlers,
                        .call = call,
                        .path = chassis_call_method(call)->path,
                        .again.run = attempt};
    if (may_join_group(r->path)) {
        rpc_call_set_takes_work(call);
    }
    r->all->leader.users++;
    chassis_counter_add(r->all->relayed, 1);
    chassis_call_ref(call);
    chassis_call_set_state(call, r);
    chassis_call_on_end(call, on_end, r);
    chassis_call_on_cancel(call, on_cancel, r);
    chassis_call_on_drain(call, on_drain, r);
    chassis_call_on_writable(call, on_client_writable, r);
    return r;
}

static void on_request(const void *handlers, struct chassis_call *call, const void *request)
{
    struct relay *r = relay_new(handlers, call);
    if (cat_tunnel_is_route(chassis_call_method(call))) {
        r->path = cat_tunnel_pack(call, request, &r->packed);
        r->request = chassis_buf_view(&r->packed);
    } else {
        r->request = chassis_call_encoded(call);
    }
    attempt(&r->again);
}

static void on_open(const void *handlers, struct chassis_call *call, const void *nothing)
{
    chassis_call_hold(call);
    attempt(&relay_new(handlers, call)->again);
}

static void on_input(const void *handlers, struct chassis_call *call, const void *nothing)
{
    struct relay *r = chassis_call_state(call);
    r->request = chassis_call_encoded(call);
    r->has_input = true;
    send_input(r);
}

static void on_input_end(const void *handlers, struct chassis_call *call, const void *nothing)
{
    struct relay *r = chassis_call_state(call);
    r->input = INPUT_CLOSED;
    chassis_stream_half_close(r->stream);
}

static const struct chassis_server_method *stand_in_for(struct cat_relays *all,
                                                        const struct chassis_call *call)
{
    const struct chassis_server_method *of = rpc_relay_method(call);
    struct stand_in *s = all->stand_ins;
    while (s != NULL && s->of != of) {
        s = s->next;
    }
    if (s != NULL) {
        return &s->method;
    }
    s = chassis_base_alloc(sizeof *s);
    *s = (struct stand_in){all->stand_ins, of, *of, {.method = of->method}, *of->service};
    all->stand_ins = s;
    s->binding.open = client_streams(call) ? on_open : NULL;
    s->binding.message = client_streams(call) ? on_input : on_request;
    s->binding.end = client_streams(call) ? on_input_end : NULL;
    s->service.handlers = all;
    s->method.binding = &s->binding;
    s->method.service = &s->service;
    s->method.runs_on = CHASSIS_ON_LOOP;
    s->method.state_bytes = 0;
    s->method.prepare = NULL;
    s->method.read_ahead = READ_AHEAD;
    s->method.encoded = !cat_tunnel_is_route(of->method);
    s->method.never_shed = true; /* the leader decides that */
    return &s->method;
}

bool cat_relays_divert(struct cat_relays *all, struct chassis_call *call)
{
    if (!cat_leader_is_other(&all->leader)) {
        return false;
    }
    rpc_relay_divert(call, stand_in_for(all, call));
    return true;
}

void cat_relay_taken(struct chassis_call *call)
{
    if (client_streams(call)) {
        chassis_call_set_header(call, TAKEN_HEADER, chassis_view_str("1"));
        chassis_call_send_headers(call);
    }
}

struct cat_relays *cat_relays_new(struct chassis *c)
{
    struct cat_relays *all = chassis_base_zalloc(sizeof *all);
    all->loop = chassis_loop(c);
    all->relayed = chassis_counter("catalyst_relayed_calls_total",
                                   "Calls that this node passed on to the leader.", NULL, 0);
    cat_leader_init(&all->leader, c);
    return all;
}

void cat_relays_stop(struct cat_relays *all)
{
    cat_leader_stop(&all->leader);
}

void cat_relays_free(struct cat_relays *all)
{
    while (all != NULL && all->stand_ins != NULL) {
        struct stand_in *s = all->stand_ins;
        all->stand_ins = s->next;
        free(s);
    }
    free(all);
}
