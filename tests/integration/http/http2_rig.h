/* A server with TestService and some routes, and one client of HTTP/2. */
#ifndef TESTS_INTEGRATION_HTTP_HTTP2_RIG_H
#define TESTS_INTEGRATION_HTTP_HTTP2_RIG_H

#include "http2_client.h"

#include "base/bytes.h"
#include <chassis/contract.h>

#include "http/http2/internal.h"
#include "loop/loop.h"
#include "rpc/transport.h"
#include "test_service.h"

#define SERVICE "/grpc.testing.TestService/"
#define GRPC    "content-type: application/grpc\n"
#define JSON    "content-type: application/json\n"
enum { MIB = 1 << 20, SPINS = 20 };

static struct client client;
static struct request requests[64], *r; /* `r` is the latest */
static size_t n_requests;
static struct chassis_loop *loop;
static struct chassis_call *_Atomic held;
static atomic_size_t uploaded;
static atomic_uint spins, spins_before_task, spinning, overlaps;
static atomic_uint pours_outside_steps;
static uint8_t large[8 * MIB];

/* ---- routes ---- */

static void tell(struct chassis_call *call, const struct chassis_http_request *request)
{
    char text[256];
    snprintf(text, sizeof text, "%s|%s|%s|%s|%.*s", request->rest, chassis_http_query(call, "q"),
             chassis_call_metadata(call, "host"), chassis_call_metadata(call, "cookie"),
             CHASSIS_VIEW_ARG(request->body));
    chassis_call_set_header(call, "connection", V("close")); /* HTTP/2 forbids it */
    chassis_http_answer(call, 201, "text/plain", V(text));
}

static void pour_on(struct chassis_call *call, void *data)
{
    const struct http_exchange *x = chassis_call_transport(call);
    pours_outside_steps += x->stream != NULL && x->stream->h2->stepping == NULL;
    while (chassis_call_send_bytes(call, chassis_view(large, 16384)) == 0) {
    }
}

static void give_up(struct chassis_call *call, void *data)
{
    chassis_call_fail(call, CHASSIS_CANCELLED, "cancelled");
}

static void pour(struct chassis_call *call, const struct chassis_http_request *request)
{
    chassis_http_begin(call, 200, "text/plain");
    if (strcmp(request->rest, "badly") == 0) {
        give_up(call, NULL);
        return;
    }
    chassis_call_on_cancel(call, give_up, NULL);
    chassis_call_on_writable(call, pour_on, NULL);
    pour_on(call, NULL);
}

/* Drops its answer as a shortage of memory does. The wire reads it before that news arrives. */
static void drop(struct chassis_call *call, const struct chassis_http_request *request)
{
    if (strcmp(request->rest, "whole") == 0) {
        chassis_http_answer(call, 200, "text/plain", V("lost"));
    } else {
        chassis_http_begin(call, 200, "text/plain");
        chassis_call_send_bytes(call, V("lost"));
        chassis_call_finish(call);
    }
    http_ops_route.drop(call);
}

static void hold(struct chassis_call *call, const struct chassis_http_request *request)
{
    if (strcmp(request->rest, "held") == 0) {
        chassis_call_hold(call);
        held = call;
    }
}

static void count(struct chassis_call *call, struct chassis_view piece)
{
    uploaded += piece.len;
}

static void note_spins(struct chassis_timer *timer)
{
    spins_before_task = spins;
}

/* Takes as long as a large message. */
static void spin(struct chassis_call *call, const struct chassis_http_request *request)
{
    static struct chassis_timer heartbeat = {.run = note_spins};
    overlaps += spinning++;
    if (spins++ == 0 && loop != NULL) {
        chassis_post_after(chassis_loop_executor(loop), &heartbeat, 1);
    }
    for (uint64_t end = chassis_os_monotonic_ns() + 6000000; chassis_os_monotonic_ns() < end;) {
    }
    spinning--;
    chassis_call_finish(call);
}

static const struct chassis_http_route routes[] = {
    {.method = "POST", .path = "/tell", .handle = tell},
    {.method = "GET", .path = "/pour", .handle = pour, .lasting = true, .never_blocks = true},
    {.method = "GET", .path = "/drop", .handle = drop, .never_blocks = true},
    {.method = "GET", .path = "/spin", .handle = spin, .never_blocks = true},
    {.method = "PUT",
     .path = "/up",
     .open = hold,
     .piece = count,
     .end = chassis_call_finish,
     .body_bytes_max = 6 * MIB},
};

/* ---- the rig ---- */

/* TestService with two REST bindings, and a stream whose handler is not on a worker. */
static struct chassis_service service(void)
{
    static const struct chassis_rest_binding one = {"GET", "/v1/zeroes/{response_size}", "", ""},
                                             many = {"POST", "/v1/zeroes", "*", ""};
    static const struct chassis_method_options options[] = {
        {.method = "StreamingOutputCall", .never_blocks = true}, {.method = NULL}};
    static struct chassis_method methods[16];
    static struct chassis_method_binding bindings[16];
    static struct chassis_service_type type;
    struct chassis_service s = test_service();
    type = *s.type;
    for (size_t i = 0; i < type.n_methods; i++) {
        bindings[i] = type.methods[i];
        methods[i] = *bindings[i].method;
        methods[i].rest = strcmp(methods[i].name, "UnaryCall") == 0             ? &one
                          : strcmp(methods[i].name, "StreamingOutputCall") == 0 ? &many
                                                                                : NULL;
        methods[i].n_rest = methods[i].rest != NULL;
        bindings[i].method = &methods[i];
    }
    type.methods = bindings;
    s.type = &type;
    s.options = options;
    return s;
}

static void start_with(struct chassis_http_options options, struct chassis_server_options server)
{
    static const struct chassis_http_file file = {"/a.txt", "text/plain", "letters", 7};
    static const char *const origin = "https://shop.example";
    server.workers = rig_workers();
    assert_ok(chassis_server_new(&server, &rig.server, NULL));
    assert_ok(chassis_server_add(rig.server, service(), NULL));
    options.routes = routes;
    options.n_routes = TEST_COUNT(routes);
    options.files = &file;
    options.origins = &origin;
    options.n_files = options.n_origins = 1;
    options.file_server = &chassis_http_file_server;
    rig_start(options);
    client_open(&client);
}
#define START(...)                                                                                 \
    start_with((struct chassis_http_options){__VA_ARGS__}, (struct chassis_server_options){0})
#define START_SERVER(...)                                                                          \
    start_with((struct chassis_http_options){0}, (struct chassis_server_options){__VA_ARGS__})

static int stop(void **state)
{
    client_close(&client);
    rig_stop(state);
    chassis_loop_stop(loop);
    loop = NULL;
    held = NULL;
    n_requests = 0;
    uploaded = 0;
    spins = 0;
    return 0;
}

static struct request *begin(const char *method, const char *path, const char *headers,
                             struct chassis_view body, bool stays_open)
{
    assert_true(n_requests < TEST_COUNT(requests));
    r = &requests[n_requests++];
    *r = (struct request){.upload = body, .stays_open = stays_open};
    submit(&client, r, method, path, headers);
    return r;
}

static int fetch(const char *method, const char *path, const char *headers,
                 struct chassis_view body)
{
    return await(&client, begin(method, path, headers, body, false));
}

/* A request of TestService in its envelope, which is all one field that it does not know. */
static inline struct chassis_view message_of(uint32_t len)
{
    uint32_t n = len - 6;
    const uint8_t field[] = {0xfa,
                             0x7f,
                             (uint8_t)(n | 128),
                             (uint8_t)(n >> 7 | 128),
                             (uint8_t)(n >> 14 | 128),
                             (uint8_t)(n >> 21)};
    chassis_put_be32(large + 1, len);
    memcpy(large + 5, field, sizeof field);
    return chassis_view(large, 5 + len);
}

#define TEST(name) cmocka_unit_test_teardown(name, stop)

#endif
