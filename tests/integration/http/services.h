/* A server with two services, a web application and an admin port. */
#ifndef TESTS_INTEGRATION_HTTP_SERVICES_H
#define TESTS_INTEGRATION_HTTP_SERVICES_H

#include "rig.h"

#include <examples/echo/v1/echo.chassis.h>
#include <grpc/testing/test.chassis.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "proto/message.h"

#define SPEAK   "/examples.echo.v1.EchoService/Speak"
#define TEST    "/grpc.testing.TestService/"
#define JSON    "Content-Type: application/json\r\n"
#define STREAM  "Content-Type: application/connect+json\r\n"
#define CONNECT JSON "Connect-Protocol-Version: 1\r\n"

static struct {
    struct chassis_call *_Atomic waiting; /* a call whose handler has not ended it */
    atomic_uint cancelled;
    atomic_bool ready;
} world;

static inline struct chassis_call *wait_call(void)
{
    test_wait_until(world.waiting != NULL);
    return atomic_exchange(&world.waiting, NULL);
}

static void on_cancel(struct chassis_call *call, void *data)
{
    world.cancelled++;
}
static void keep(struct chassis_call *call)
{
    chassis_call_on_cancel(call, on_cancel, NULL);
    world.waiting = call;
}

static void speak(struct chassis_call *call, const Examples__Echo__V1__SpeakRequest *req)
{
    Examples__Echo__V1__SpeakResponse res = EXAMPLES__ECHO__V1__SPEAK_RESPONSE__INIT;
    if (strcmp(req->input, "wait") == 0) {
        keep(call);
        return;
    }
    if (strcmp(req->input, "fail") == 0) {
        chassis_call_add_detail(call, req);
        chassis_call_set_trailer(call, "why", V("asked \"to\""));
        chassis_call_fail(call, CHASSIS_FAILED_PRECONDITION, "no \"speech\" today");
        return;
    }
    const char *header = chassis_call_metadata(call, "x-say");
    chassis_call_set_header(call, "x-said", V(req->input));
    chassis_call_set_header(call, "x-raw-bin", chassis_view("\x01\x02", 2));
    size_t n = 0;
    const struct chassis_pair *all = chassis_call_all_metadata(call, &n);
    while (n != 0 && strcmp(all[n - 1].key, "x-say-bin") != 0) {
        n--;
    }
    if (n != 0) {
        chassis_call_set_header(call, "x-last-bin", all[n - 1].value);
    }
    chassis_call_set_trailer(call, "x-after", V("yes"));
    res.output = header != NULL ? (char *)(uintptr_t)header : req->input;
    echo_speak_reply(call, &res);
}

/* One message per parameter: `size` bytes of 'x'; a size of -1 fails the stream. */
struct flow {
    struct chassis_task task;
    struct chassis_call *call;
    const Grpc__Testing__StreamingOutputCallRequest *req;
    size_t next;
};
static void flow_on(struct flow *flow)
{
    for (; flow->next < flow->req->n_response_parameters; flow->next++) {
        int32_t size = flow->req->response_parameters[flow->next]->size;
        Grpc__Testing__StreamingOutputCallResponse res =
            GRPC__TESTING__STREAMING_OUTPUT_CALL_RESPONSE__INIT;
        Grpc__Testing__Payload payload = GRPC__TESTING__PAYLOAD__INIT;
        if (size == -1) {
            chassis_call_fail(flow->call, CHASSIS_OUT_OF_RANGE, "negative");
            return;
        }
        if (size == -2) {
            keep(flow->call);
            return;
        }
        payload.body.len = (size_t)size;
        payload.body.data = (uint8_t *)test_repeat("x", (size_t)size);
        res.payload = &payload;
        int rc = interop_test_service_streaming_output_call_send(flow->call, &res);
        if (rc == CHASSIS_RESOURCE_EXHAUSTED) {
            return; /* on_writable goes on */
        }
        if (rc != 0) {
            break;
        }
    }
    struct chassis_call *call = flow->call;
    chassis_call_set_trailer(call, "x-part", V("a"));
    chassis_call_set_trailer(call, "x-other", V("b"));
    chassis_call_set_trailer(call, "x-part", V("c"));
    chassis_call_finish(call);
}
static void flow_task(struct chassis_task *task)
{
    flow_on(chassis_container_of(task, struct flow, task));
}
static void flow_writable(struct chassis_call *call, void *data)
{
    struct flow *flow = data;
    chassis_post(chassis_os_pool_executor(rig.workers), &flow->task);
}
static void stream_out(struct chassis_call *call,
                       const Grpc__Testing__StreamingOutputCallRequest *req)
{
    struct flow *flow = chassis_arena_zalloc(chassis_call_arena(call), sizeof *flow);
    *flow = (struct flow){.task.run = flow_task, .call = call, .req = req};
    chassis_call_on_writable(call, flow_writable, flow);
    flow_on(flow);
}
static void input_message(struct chassis_call *call,
                          const Grpc__Testing__StreamingInputCallRequest *req)
{
}
static void cacheable(struct chassis_call *call, const Grpc__Testing__SimpleRequest *req)
{
    Grpc__Testing__SimpleResponse res = GRPC__TESTING__SIMPLE_RESPONSE__INIT;
    interop_test_service_cacheable_unary_call_reply(call, &res);
}

/* Encoded: the answer's payload is the request as it would have come in protobuf form. */
static void encoded(struct chassis_call *call, const Grpc__Testing__SimpleRequest *req)
{
    Grpc__Testing__SimpleResponse res = GRPC__TESTING__SIMPLE_RESPONSE__INIT;
    Grpc__Testing__Payload payload = GRPC__TESTING__PAYLOAD__INIT;
    struct chassis_view bytes = chassis_call_encoded(call);
    CHASSIS_ASSERT(req == NULL);
    payload.body.len = bytes.len;
    payload.body.data = (uint8_t *)(uintptr_t)bytes.data;
    res.payload = &payload;
    interop_test_service_unary_call_reply(call, &res);
}

static const struct echo_handlers echo = {.speak = speak};
static const struct interop_test_service_handlers interop = {
    .unary_call = encoded,
    .cacheable_unary_call = cacheable,
    .streaming_output_call = stream_out,
    .streaming_input_call = {.message = input_message},
};
static const struct chassis_method_options interop_options[] = {
    {.method = "UnaryCall", .encoded = true}, {.method = NULL}};
static const char *const origins[] = {"https://app.example"};
static const struct chassis_http_file files[] = {
    {"/index.html", "text/html", "<h1>app</h1>", 12},
    {"/main.js", "text/javascript", "1", 1},
};

static bool is_ready(void *data, struct chassis_buf *ret_checks, struct chassis_buf *ret_problems)
{
    chassis_buf_printf(ret_checks, "{\"store\":%s}", world.ready ? "true" : "false");
    return world.ready;
}

static struct chassis_http_options http_options(void)
{
    return (struct chassis_http_options){
        .address = "127.0.0.1:0",
        .admin_address = "localhost:0",
        .server = rig.server,
        .files = files,
        .n_files = 2,
        .file_server = &chassis_http_file_server,
        .origins = origins,
        .n_origins = 1,
        .name = "test",
        .version = "1.2.3",
        .ready = is_ready,
        .body_bytes_max = 100000,
    };
}

static int setup(void **state)
{
    memset(&world, 0, sizeof world);
    struct chassis_server_options options = {
        .workers = rig_workers(), .queue_bytes_max = 64 * 1024, .call_bytes_max = 1 << 20};
    assert_ok(chassis_server_new(&options, &rig.server, NULL));
    struct chassis_service service = interop_test_service_service(&interop, NULL);
    service.options = interop_options;
    assert_ok(chassis_server_add(rig.server, echo_service(&echo, NULL), NULL));
    assert_ok(chassis_server_add(rig.server, service, NULL));
    return rig_start(http_options());
}

#define TEST_OF(name) cmocka_unit_test_setup_teardown(name, setup, rig_stop)

#endif
