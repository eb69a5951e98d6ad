/* POST /call/TARGET/SERVICE/METHOD: a call by the Connect protocol with JSON, passed on by gRPC.
 *
 * A worker finds the caller, the target and the types. The rest runs on the loop:
 *
 *     IDLE ──▶ CALLING ◀──▶ HELD        HELD: the browser reads slowly, so the server is not read
 *      ▲          │
 *      └──────────┘ the server's call has ended: the next target is tried, or the browser answered
 *
 * The browser's call may end in any state. What the relay holds is released when both have ended.
 */
#include "base/wire.h"
#include "console/rpc/caller.h"
#include "console/targets/described.h"
#include "console/targets/plan.h"
#include "console/targets/redact.h"
#include "http/protocols/connect.h"
#include "os/os.h"
#include "rpc/relay.h"

enum { UNARY_MS = 10000, RECHECK_MS = 500, DETAILS_MAX = 16, REQUEST_ID_MAX = 256 };

#define OWN_PATH "console/draft.console.v1.ConsoleService/"

enum relay_state { IDLE, CALLING, HELD };

struct relay {
    struct chassis_call *call;
    struct console_caller caller;
    struct console_plan plan;
    struct chassis_buf request; /* encoded */
    struct chassis_error error; /* the console's own, which ends the call */
    uint64_t deadline_ns;       /* UINT64_MAX = none */
    bool enveloped;
    bool any_as_bytes; /* JSON leaves out the fields that the descriptors lack */
    bool whole_json;   /* an answer with such fields is an error */

    enum relay_state state;
    size_t at; /* in plan.targets */
    struct chassis_client *client;
    struct chassis_client_stream *stream; /* of a server stream, unless IDLE */
    uint64_t unary_id;
    uint64_t n_messages;
    struct chassis_buf unsent; /* waits for the browser */
    struct chassis_timer recheck;
    bool last_is_unsent, ended;
};

static void attempt(struct relay *r);

static struct chassis_executor *loop_of(const struct relay *r)
{
    return chassis_loop(((struct console *)chassis_call_data(r->call))->chassis);
}

static void release(struct relay *r)
{
    console_plan_fini(&r->plan);
    chassis_buf_fini(&r->request);
    chassis_buf_fini(&r->unsent);
}

/* Its end is still reported. */
static void cancel_upstream(struct relay *r)
{
    if (r->stream == NULL) {
        chassis_client_cancel(r->client, r->unary_id);
        return;
    }
    chassis_stream_cancel(r->stream);
    if (r->state == HELD) {
        r->state = CALLING;
        rpc_stream_resume(r->stream);
    }
}

static void on_end(struct chassis_call *call, void *data)
{
    struct relay *r = data;
    r->ended = true;
    if (r->recheck.run != NULL) {
        chassis_cancel(loop_of(r), &r->recheck);
    }
    if (r->state == IDLE) {
        release(r);
    } else {
        cancel_upstream(r);
    }
}

/* ---- the request; on a worker ---- */

static int read_headers(struct relay *r, struct chassis_error *err)
{
    const char *timeout = chassis_call_metadata(r->call, "connect-timeout-ms");
    struct connect_request form = {0};
    uint64_t ms = 0;
    if (!connect_parse_content_type(chassis_call_metadata(r->call, "content-type"), &form) ||
        !form.json) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "Content-Type must be application/json, or for a stream "
                                 "application/connect+json");
    }
    if (timeout != NULL && !connect_parse_timeout(timeout, &ms)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "Connect-Timeout-Ms must have 1 to 10 digits");
    }
    ms = timeout != NULL ? ms : UNARY_MS;
    r->enveloped = form.stream;
    r->any_as_bytes = chassis_call_metadata(r->call, "draft-any-as-bytes") != NULL;
    r->whole_json = chassis_call_metadata(r->call, "draft-whole-json") != NULL;
    r->deadline_ns = timeout == NULL && form.stream
                         ? UINT64_MAX
                         : chassis_os_monotonic_ns() + ms * CHASSIS_NS_PER_MS;
    return 0;
}

static int make_plan(struct relay *r, const char *path, struct chassis_error *err)
{
    const struct console *console = chassis_call_data(r->call);
    char *target = chassis_arena_strdup(chassis_call_answer_arena(r->call), path), *parts[2];
    for (size_t i = 2; i-- > 0;) { /* from the end, since a name may have slashes */
        parts[i] = strrchr(target, '/');
        if (parts[i] == NULL || parts[i] == target || parts[i][1] == '\0') {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "the path must be /call/TARGET/SERVICE/METHOD");
        }
        *parts[i]++ = '\0';
    }
    return console_plan_init(&r->plan, console->targets, target, parts[0], parts[1], err);
}

static int check_method(const struct relay *r, struct chassis_error *err)
{
    const struct chassis_dynamic_method *m = &r->plan.method;
    if (r->caller.is.role == CONSOLE_VIEWER && !m->no_side_effects) {
        return console_refuse_viewer(&r->caller, m->path, err);
    }
    if (m->kind != CHASSIS_UNARY && m->kind != CHASSIS_SERVER_STREAM) {
        return chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                                 "'%s' takes a stream, which a browser cannot send: use dctl call",
                                 m->path);
    }
    if (r->enveloped != (m->kind == CHASSIS_SERVER_STREAM)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "'%s' needs the Content-Type %s",
                                 m->path,
                                 r->enveloped ? "application/json" : "application/connect+json");
    }
    return 0;
}

static int read_message(struct relay *r, struct chassis_view json, struct chassis_error *err)
{
    int rc = r->enveloped ? connect_open_envelope(json, &json, err) : 0;
    return rc != 0 ? rc
                   : chassis_json_parse_bytes(
                         r->plan.method.request, json.len != 0 ? json : chassis_view_str("{}"),
                         r->plan.types, false, chassis_call_arena(r->call), &r->request, err);
}

static bool is_own(const struct chassis_http_request *request)
{
    if (strncmp(request->rest, OWN_PATH, strlen(OWN_PATH)) != 0) {
        return false;
    }
    const char *method = request->rest + strlen(OWN_PATH);
    return method[strspn(method, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz")] == '\0';
}

/* `handle` answers a failure, as it does those of the target. */
static int prepare(struct chassis_call *call, const void *message, struct chassis_error *unused)
{
    const struct chassis_http_request *request = message;
    struct relay *r = chassis_call_state(call);
    struct chassis_error err = {0};
    r->call = call;
    chassis_call_on_end(call, on_end, r);
    if (!is_own(request) &&
        (console_identify(call, &r->caller, &err) != 0 || read_headers(r, &err) != 0 ||
         make_plan(r, request->rest, &err) != 0 || check_method(r, &err) != 0 ||
         read_message(r, request->body, &err) != 0)) {
        r->error = err;
    }
    return 0;
}

/* ---- the answer ---- */

/* `status` is a google.rpc.Status. */
static size_t read_details(struct chassis_view status, struct chassis_arena *arena,
                           struct chassis_status_detail details[DETAILS_MAX])
{
    struct chassis_reader all = chassis_reader(status);
    size_t n = 0;
    for (struct wire_field any; n < DETAILS_MAX && wire_read(&all, &any);) {
        struct chassis_reader one = chassis_reader(any.bytes);
        details[n] = (struct chassis_status_detail){0};
        for (struct wire_field part; any.number == 3 && wire_read(&one, &part);) {
            if (part.number == 1 && part.bytes.len != 0) {
                details[n].type_url = chassis_arena_strndup(arena, part.bytes.data, part.bytes.len);
            } else if (part.number == 2) {
                details[n].value = part.bytes;
            }
        }
        n += details[n].type_url != NULL;
    }
    return n;
}

static void print_error(struct relay *r, const struct chassis_reply *reply, struct chassis_buf *out)
{
    struct chassis_status_detail details[DETAILS_MAX];
    size_t n = read_details(reply->details, chassis_call_answer_arena(r->call), details);
    connect_error_json(reply->code, reply->text, details, n, out);
}

static int print_message(struct relay *r, struct chassis_view encoded, struct chassis_buf *out)
{
    struct chassis_buf redacted = {0};
    if (r->caller.is.role == CONSOLE_VIEWER) {
        console_redact(r->plan.method.response, encoded, r->plan.types, &redacted);
        encoded = chassis_buf_view(&redacted);
    }
    const ProtobufCMessageDescriptor *type = r->plan.method.response;
    const struct chassis_type_registry *types = r->any_as_bytes ? NULL : r->plan.types;
    int rc = r->whole_json ? console_check_described(type, encoded, types, &r->error) : 0;
    if (rc == 0 && (rc = chassis_json_print_bytes(type, encoded, types, out, &r->error)) != 0) {
        r->error.code = CHASSIS_INTERNAL;
        chassis_error_wrap(&r->error, "the answer of '%s'", r->plan.method.path);
    }
    chassis_buf_fini(&redacted);
    return rc;
}

static struct chassis_reply own_failure(const struct relay *r)
{
    return (struct chassis_reply){.code = r->error.code, .text = r->error.text, .not_run = true};
}

static void answer_whole(struct relay *r, const struct chassis_reply *reply)
{
    struct chassis_buf json = {0};
    struct chassis_reply result = *reply;
    if (reply->code == 0 && print_message(r, reply->encoded, &json) != 0) {
        result = own_failure(r);
    }
    if (result.code != 0) {
        print_error(r, &result, &json);
    }
    chassis_http_answer(r->call, connect_http_status(result.code), "application/json",
                        chassis_buf_view(&json));
    chassis_buf_fini(&json);
}

/* False while the browser's queue is full. */
static bool flush(struct relay *r)
{
    if (r->unsent.len != 0 && chassis_call_send_bytes(r->call, chassis_buf_view(&r->unsent)) ==
                                  CHASSIS_RESOURCE_EXHAUSTED) {
        return false;
    }
    chassis_buf_clear(&r->unsent);
    if (r->last_is_unsent) {
        chassis_call_finish(r->call);
    }
    return true;
}

static void on_writable(struct chassis_call *call, void *data)
{
    struct relay *r = data;
    bool held = r->state == HELD;
    if (flush(r) && held) {
        r->state = CALLING;
        rpc_stream_resume(r->stream);
    }
}

static void end_stream(struct relay *r, const struct chassis_reply *status)
{
    struct chassis_buf json = {0};
    chassis_buf_append_str(&json, status->code != 0 ? "{\"error\":" : "{");
    if (status->code != 0) {
        print_error(r, status, &json);
    }
    chassis_buf_append_byte(&json, '}');
    connect_envelope(CONNECT_END_STREAM, chassis_buf_view(&json), &r->unsent);
    chassis_buf_fini(&json);
    r->last_is_unsent = true;
    flush(r);
}

/* ---- the target's call ---- */

static void on_reply(const struct chassis_reply *reply, void *data)
{
    struct relay *r = data;
    struct chassis_call *call = r->call;
    struct chassis_reply result = r->error.code != 0 ? own_failure(r) : *reply;
    r->state = IDLE;
    r->stream = NULL;
    console_target_report(r->plan.targets.items[r->at], reply->code);
    bool repeatable = r->error.code == 0 && r->n_messages == 0 &&
                      (reply->not_run || r->plan.method.no_side_effects);
    if (r->ended) {
        release(r);
    } else if (result.code == CHASSIS_UNAVAILABLE && repeatable && r->at + 1 < r->plan.targets.n) {
        r->at++;
        attempt(r);
    } else if (r->enveloped) {
        end_stream(r, &result);
    } else {
        answer_whole(r, &result);
    }
    chassis_call_unref(call);
}

static void on_message(struct chassis_client_stream *stream, const void *message,
                       struct chassis_view encoded, void *data)
{
    struct relay *r = data;
    struct chassis_buf json = {0};
    r->n_messages++;
    if (r->ended || r->error.code != 0) {
        return;
    }
    if (print_message(r, encoded, &json) != 0) {
        cancel_upstream(r);
    } else {
        connect_envelope(0, chassis_buf_view(&json), &r->unsent);
        if (!flush(r)) {
            r->state = HELD;
            rpc_stream_hold(stream);
        }
    }
    chassis_buf_fini(&json);
}

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                      void *data)
{
    on_reply(status, data);
}

static int start(struct relay *r, const struct chassis_call_options *options,
                 struct chassis_error *err)
{
    static const struct chassis_stream_handlers handlers = {on_message, NULL, on_closed};
    const char *path = r->plan.method.path;
    int rc = console_target_client(r->plan.targets.items[r->at], &r->client, err);
    if (rc == 0 && !r->enveloped) {
        chassis_client_call_bytes(r->client, path, chassis_buf_view(&r->request), options, on_reply,
                                  r);
    } else if (rc == 0) {
        rc = chassis_stream_open_path(r->client, path, options, &handlers, r, &r->stream, err);
    }
    if (rc == 0 && r->enveloped) {
        (void)chassis_stream_send_bytes(r->stream,
                                        chassis_buf_view(&r->request)); /* `closed` tells */
        chassis_stream_half_close(r->stream);
    }
    return rc;
}

/* Of the browser's headers only the request id is passed on. */
static void attempt(struct relay *r)
{
    struct chassis_buf actor = {0};
    struct chassis_error err = {0};
    rpc_actor_encode(r->caller.is.name, &actor);
    const char *id = chassis_call_metadata(r->call, "draft-request-id");
    const struct chassis_metadata headers[] = {{CHASSIS_ACTOR_HEADER, (const char *)actor.data},
                                               {"draft-request-id", id}};
    uint64_t now_ns = chassis_os_monotonic_ns();
    uint64_t left_ns = r->deadline_ns > now_ns ? r->deadline_ns - now_ns : 0;
    const struct chassis_call_options options = {
        .timeout_ms = r->deadline_ns != UINT64_MAX ? left_ns / CHASSIS_NS_PER_MS + 1 : 0,
        .idempotent = r->plan.method.no_side_effects,
        .metadata = headers,
        .n_metadata = id != NULL && strlen(id) <= REQUEST_ID_MAX ? 2 : 1,
        .ret_id = &r->unary_id,
        .detached = true,
    };
    r->state = CALLING;
    chassis_call_ref(r->call);
    int rc = start(r, &options, &err);
    chassis_buf_fini(&actor);
    if (rc != 0) {
        on_reply(&(struct chassis_reply){.code = rc, .text = err.text, .not_run = true}, r);
    }
}

/* A stream lasts no longer than its caller's session or role. */
static void on_recheck(struct chassis_timer *timer)
{
    struct relay *r = chassis_container_of(timer, struct relay, recheck);
    struct console_caller now;
    struct chassis_error err = {0};
    if (r->state == IDLE || r->error.code != 0) {
        return;
    }
    if (console_identify(r->call, &now, &err) == 0 && now.is.role < r->caller.is.role) {
        chassis_error_set(&err, CHASSIS_UNAUTHENTICATED, "'%s' is no longer an operator",
                          r->caller.is.name);
    }
    if (err.code != 0) {
        r->error = err;
        cancel_upstream(r);
    } else {
        chassis_post_after(loop_of(r), timer, RECHECK_MS * CHASSIS_NS_PER_MS);
    }
}

static void handle(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct relay *r = chassis_call_state(call);
    chassis_call_set_header(call, "cache-control", chassis_view_str("no-store"));
    if (is_own(request)) { /* those methods must see the browser's session */
        chassis_call_set_header(call, "location", chassis_view_str(strchr(request->rest, '/')));
        chassis_http_answer(call, 307, NULL, chassis_view(NULL, 0));
        return;
    }
    if (r->error.code != 0) {
        struct chassis_reply failure = own_failure(r);
        answer_whole(r, &failure);
        return;
    }
    if (r->enveloped) {
        chassis_call_on_writable(call, on_writable, r);
        chassis_http_begin(call, 200, "application/connect+json");
        r->recheck.run = on_recheck;
        chassis_post_after(loop_of(r), &r->recheck, RECHECK_MS * CHASSIS_NS_PER_MS);
    }
    attempt(r);
}

struct chassis_http_route console_call_route(struct console *console)
{
    return (struct chassis_http_route){.method = "POST",
                                       .path = "/call",
                                       .lasting = true,
                                       .runs_on = CHASSIS_ON_LOOP,
                                       .state_bytes = sizeof(struct relay),
                                       .prepare = prepare,
                                       .handle = handle,
                                       .data = console};
}
