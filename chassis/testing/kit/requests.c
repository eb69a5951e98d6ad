/* The test's HTTP requests: a wire of the HTTP server that goes through memory. Its home is the fakes'
 * loop. One request is in flight at a time. */
#include <stdio.h>
#include <sys/param.h>

#include "base/view.h"
#include "http/internal.h"
#include "os/future.h"
#include "runtime/internal.h"
#include "testing/kit/kit.h"

static struct {
    struct chassis_http *http; /* NULL before the first request */
    struct http_home home;
    struct chassis_task task;
    bool posted;
} server;

static struct {
    const char *method, *target;
    struct chassis_buf headers, answer_headers; /* http/pairs.h */
    struct chassis_view body;
    struct http_peer peer;
    struct http_exchange *x; /* NULL once it is answered */
    unsigned status;
    struct chassis_buf answer;
} request;

static const char *find_header(const struct chassis_buf *pairs, const char *wanted)
{
    const char *name, *value, *all = NULL;
    for (size_t at = 0; http_pairs_next(pairs, &at, &name, &value);) {
        if (strcasecmp(name, wanted) == 0) {
            all = all != NULL ? chassis_test_format(&kit, "%s, %s", all, value)
                              : chassis_arena_strdup(&kit.arena, value);
        }
    }
    return all;
}

/* ---- the wire ---- */

static const char *header(const struct http_exchange *x, const char *name)
{
    return find_header(&request.headers, name);
}

static size_t each_header(const struct http_exchange *x, http_header_fn visit, void *data)
{
    const char *name, *value;
    size_t n = 0;
    for (size_t at = 0; http_pairs_next(&request.headers, &at, &name, &value); n++) {
        if (visit != NULL) {
            visit(data, name, value);
        }
    }
    return n;
}

static void resume(struct http_exchange *x)
{
    if (!server.posted) {
        server.posted = true;
        chassis_post(server.home.executor, &server.task);
    }
}

static enum http_result respond(struct http_exchange *x)
{
    request.status = x->response.status;
    chassis_buf_append_view(&request.answer_headers, chassis_buf_view(&x->response.headers));
    resume(x);
    return HTTP_CONTINUE;
}

static void break_off(struct http_exchange *x)
{
    kit_fail("the service has broken off its answer to %s %s", request.method, request.target);
}

/* False if more is to come. */
static bool read_answer(struct http_exchange *x)
{
    char room[4096];
    ssize_t n;
    if (strcmp(x->method, "HEAD") == 0 || request.status == 304) {
        return true;
    }
    if (!x->response.in_pieces) {
        chassis_buf_append_view(&request.answer, x->response.body);
        return true;
    }
    while ((n = http_rpc_read(x, room, sizeof room)) > 0) {
        chassis_buf_append(&request.answer, room, (size_t)n);
    }
    if (n == HTTP_READ_FAILED) {
        break_off(x);
    }
    return n == HTTP_READ_END;
}

/* Gives a route that takes its body in pieces the next one. They are small, so that most files need several. */
static void feed_piece(struct http_exchange *x)
{
    enum { PIECE_BYTES = 4096 };
    struct chassis_view rest = request.body;
    size_t len = MIN(rest.len, MIN(x->rpc->request_bytes_max, PIECE_BYTES));
    http_forget_wish(x);
    if (len == 0) {
        chassis_call_deliver_end(x->call);
        return;
    }
    request.body = chassis_view(rest.data + len, rest.len - len);
    chassis_call_deliver(x->call, chassis_view(rest.data, len));
}

static void step(struct chassis_task *task)
{
    struct http_exchange *x = request.x;
    server.posted = false;
    if (x == NULL) {
        return;
    }
    http_rpc_offer_room(x);
    if (x->bytes_per_s_min != 0 && http_is_now(x, http_wants_piece) &&
        !http_is_now(x, http_is_over)) {
        feed_piece(x);
    }
    if (x->phase == HTTP_CALLING && http_rpc_resumed(x) == HTTP_ABORT) {
        break_off(x);
    }
    if (x->phase == HTTP_ANSWERING && read_answer(x)) {
        http_exchange_detach(x);
        request.x = NULL;
        threads_wake(&request);
    }
}

struct http_exchange *requests_new_exchange(const struct http_wire *wire, const char *method,
                                            const char *target)
{
    char *path = chassis_arena_strndup(&kit.arena, target, strcspn(target, "?"));
    http_unescape(path);
    struct http_exchange *x = http_exchange_new(&server.http->listeners[HTTP_PUBLIC_PORT],
                                                &server.home, wire, method, path);
    x->target = target;
    return x;
}

static void send_request(void *data)
{
    static const struct http_wire wire = {.duplex = true,
                                          .header = header,
                                          .each_header = each_header,
                                          .respond = respond,
                                          .resume = resume,
                                          .abort = break_off};
    struct http_exchange *x = requests_new_exchange(&wire, request.method, request.target);
    request.x = x;
    x->from = &request.peer;
    x->has_body = request.body.len != 0;
    http_exchange_head(x, http_path_has_nul(x->target) ? HTTP_NUL_IN_PATH : NULL, 400);
    if (x->phase == HTTP_CALLING && x->route == NULL) {
        kit_fail("'%s' takes a stream: use chassis_test_start", x->path);
    }
    if (x->phase == HTTP_BODY && x->has_body) {
        http_exchange_body(x, (const char *)request.body.data, request.body.len);
    }
    if (x->phase == HTTP_BODY) {
        http_exchange_whole(x);
    }
}

/* ---- the server ---- */

static void open_server(struct chassis *c)
{
    const struct chassis_http_options options = {
        .server = c->server,
        .types = c->types,
        .routes = c->routes,
        .n_routes = c->n_routes,
        .files = c->files,
        .n_files = c->n_files,
        .file_server = c->file_server,
        .origins = c->settings.origins.items,
        .n_origins = c->settings.origins.n,
        .rest_errors = c->rest_errors,
        .rest_errors_data = c->rest_errors_data,
        .error_page = c->error_page,
        .error_page_data = c->error_page_data,
        .name = c->settings.name,
        .version = runtime_version(),
        .body_bytes_max = c->settings.message_bytes_max,
    };
    struct chassis_error err = {0};
    if (chassis_http_new(&options, &server.http, &err) != 0) {
        kit_fail("the service cannot serve HTTP: %s", err.text);
    }
    server.http->listeners[HTTP_PUBLIC_PORT].http = server.http;
    server.home.executor = fakes_loop();
    chassis_list_init(&server.home.exchanges);
    chassis_list_init(&server.home.bodies);
    server.task.run = step;
}

static void cancel_timer(void *data)
{
    chassis_cancel(server.home.executor, &server.home.stalls);
}

void requests_close(struct chassis *c)
{
    if (server.http == NULL) {
        return;
    }
    for (unsigned waited_s = 0; !chassis_list_empty(&server.home.exchanges); waited_s++) {
        if (waited_s == THREADS_PATIENCE_S) {
            kit_stuck();
        }
        threads_sleep(CHASSIS_NS_PER_S);
    }
    chassis_os_call(server.home.executor, cancel_timer, NULL);
    chassis_http_free(server.http);
    chassis_buf_fini(&request.headers);
    chassis_buf_fini(&request.answer_headers);
}

/* ---- the test's side ---- */

void requests_prepare(struct chassis_buf *headers, struct http_peer *ret_peer)
{
    if (server.http == NULL) {
        open_server(service_running());
    }
    const char *certificate = calls_describe_caller(headers);
    *ret_peer = (struct http_peer){.address = KIT_CALLER, .admitted = true};
    server.http->listeners[HTTP_PUBLIC_PORT].tls = certificate != NULL;
    if (certificate != NULL) {
        ret_peer->certificate = NET_GOOD_CERTIFICATE;
        snprintf(ret_peer->caller.name, sizeof ret_peer->caller.name, "%s", certificate);
    }
}

static void prepare(const char *method, const char *target, const char *type,
                    struct chassis_view body)
{
    request.method = method;
    request.target = chassis_arena_strdup(&kit.arena, target);
    request.body = body;
    chassis_buf_clear(&request.headers);
    chassis_buf_clear(&request.answer_headers);
    requests_prepare(&request.headers, &request.peer);
    if (type != NULL && !http_pairs_has(&request.headers, "content-type")) {
        http_pairs_add(&request.headers, "content-type", type);
    }
    if (type != NULL && !http_pairs_has(&request.headers, "content-length")) {
        http_pairs_add(&request.headers, "content-length",
                       chassis_test_format(&kit, "%zu", request.body.len));
    }
}

static bool answer_is_json(void)
{
    const char *type = find_header(&request.answer_headers, "content-type");
    return type != NULL && (strstr(type, "/json") != NULL || strstr(type, "+json") != NULL);
}

const char *requests_send(struct chassis_test *t, const char *method, const char *path,
                          const char *type, struct chassis_view body, unsigned status,
                          const char *pattern)
{
    const char *what = chassis_test_format(t, "the answer to %s %s", method, path);
    prepare(method, path, type, body);
    kit.doing = chassis_test_format(t, "%s has not ended", what);
    chassis_os_call(server.home.executor, send_request, NULL);
    while (request.x != NULL) {
        threads_wait(&request, THREADS_NEVER);
    }
    kit.doing = NULL;
    const char *answer = chassis_arena_text(&kit.arena, chassis_buf_view(&request.answer));
    chassis_buf_fini(&request.answer);
    bool by_members = pattern != NULL && answer[0] != '\0' && answer_is_json();
    if (request.status != status ||
        (pattern != NULL && !by_members && strstr(answer, pattern) == NULL)) {
        kit_differs(chassis_test_format(t, "%s differs", what),
                    chassis_test_format(t, "%u %s", status, pattern != NULL ? pattern : ""),
                    chassis_test_format(t, "%u %s", request.status, answer));
    }
    if (by_members) {
        match_form_or_fail(what, answer, pattern);
    }
    return answer;
}

const char *chassis_test_request(struct chassis_test *t, const char *method, const char *path,
                                 const char *body, unsigned status, const char *pattern)
{
    const char *type = body != NULL ? "application/json" : NULL;
    return requests_send(t, method, path, type, chassis_view_str(body), status, pattern);
}

const char *chassis_test_answer_header(struct chassis_test *t, const char *name)
{
    return find_header(&request.answer_headers, name);
}
