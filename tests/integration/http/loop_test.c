/* Methods and routes that run on the loop, with real threads and over every transport. */
#include "rig.h"

#include <chassis/client.h>

#include "examples/echo/v1/echo.chassis.h"
#include "loop/loop.h"

static struct {
    struct chassis_loop *loop;
    struct chassis_client *client;
    atomic_uint prepared, handled, ended;
} world;

struct state {
    char *word; /* made by prepare */
    uint32_t next;
};

static void on_end(struct chassis_call *call, void *data)
{
    assert_true(chassis_is_current(chassis_loop_executor(world.loop)));
    free(data);
    world.ended++;
}

static int prepare(struct chassis_call *call, const void *request, struct chassis_error *err)
{
    struct state *s = chassis_call_state(call);
    assert_true(chassis_is_current(chassis_os_pool_executor(rig.workers)));
    s->word = strdup("prepared");
    chassis_call_on_end(call, on_end, s->word);
    world.prepared++;
    return 0;
}

static struct state *handle(struct chassis_call *call)
{
    assert_true(chassis_is_current(chassis_loop_executor(world.loop)));
    world.handled++;
    return chassis_call_state(call);
}

static void give_up(struct chassis_call *call, void *data)
{
    chassis_call_fail(call, CHASSIS_CANCELLED, "gone");
}

static void speak(struct chassis_call *call, const Examples__Echo__V1__SpeakRequest *req)
{
    Examples__Echo__V1__SpeakResponse res = EXAMPLES__ECHO__V1__SPEAK_RESPONSE__INIT;
    res.output = handle(call)->word;
    if (strcmp(req->input, "wait") == 0) {
        chassis_call_on_cancel(call, give_up, NULL);
    } else {
        echo_speak_reply(call, &res);
    }
}

static void count(const void *handlers, struct chassis_call *call, const void *request)
{
    struct state *s = handle(call);
    assert_view_equal(chassis_call_encoded(call), chassis_view(&s->next, sizeof s->next));
    s->next++;
}

static void follow(struct chassis_call *call, const struct chassis_http_request *request)
{
    chassis_http_begin(call, 200, "text/event-stream");
    handle(call);
}

static struct chassis_call *parked;

static void park(struct chassis_call *call, const struct chassis_http_request *request)
{
    parked = call;
    handle(call);
}

static int answer_parked(void *data)
{
    chassis_http_answer(parked, 201, NULL, V("late"));
    return 0;
}

#define ON_LOOP .runs_on = CHASSIS_ON_LOOP, .state_bytes = sizeof(struct state), .prepare = prepare

static int setup(void **state)
{
    static const struct echo_handlers handlers = {.speak = speak};
    static const struct chassis_method method = {
        .name = "Count", .path = "/S/Count", .service = "S", .kind = CHASSIS_BIDI_STREAM};
    static const struct chassis_method_binding binding = {.method = &method, .message = count};
    static const struct chassis_service_type type = {"S", &binding, 1, NULL, NULL};
    static const struct chassis_method_options options[] = {
        {.method = "*", ON_LOOP, .read_ahead = 16, .request_bytes_max = 100}, {0}};
    static const struct chassis_http_route routes[] = {
        {.method = "GET", .path = "/follow", .handle = follow, .lasting = true, ON_LOOP},
        {.method = "GET", .path = "/park", .handle = park, ON_LOOP},
    };
    struct chassis_error err = {0};
    memset(&world, 0, sizeof world);
    assert_ok(chassis_loop_start("loop", &world.loop, &err));
    const struct chassis_server_options server = {.workers = rig_workers(),
                                                  .loop = chassis_loop_executor(world.loop)};
    struct chassis_service echo = echo_service(&handlers, NULL), counter = {.type = &type};
    echo.options = counter.options = options;
    assert_ok(chassis_server_new(&server, &rig.server, NULL));
    assert_ok(chassis_server_add(rig.server, echo, NULL));
    assert_ok(chassis_server_add(rig.server, counter, NULL));
    const struct chassis_http_options http = {.grpc_address = "127.0.0.1:0",
                                              .routes = routes,
                                              .n_routes = 2,
                                              .name = "test",
                                              .version = "1"};
    rig_start(http);
    return chassis_client_new(
        &(struct chassis_client_options){
            .target = test_printf("127.0.0.1:%u", chassis_http_grpc_port(rig.http))},
        &world.client, &err);
}

static int teardown(void **state)
{
    test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
    chassis_client_free(world.client);
    rig_stop(state);
    chassis_loop_stop(world.loop);
    assert_int_equal(world.ended, world.prepared);
    return 0;
}

struct stream {
    struct chassis_client_stream *stream;
    atomic_int code;
};

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                      void *data)
{
    ((struct stream *)data)->code = status->code;
}

static void open_and_count(struct stream *s, uint32_t n, uint64_t timeout_ms)
{
    static const struct chassis_stream_handlers handlers = {.closed = on_closed};
    const struct chassis_call_options options = {.timeout_ms = timeout_ms,
                                                 .closed_after_half_close = true};
    struct chassis_error err = {0};
    s->code = 0;
    assert_ok(chassis_stream_open_path(world.client, "/S/Count", &options, &handlers, s, &s->stream,
                                       &err));
    for (uint32_t i = 0; i < n; i++) {
        (void)chassis_stream_send_bytes(s->stream, chassis_view(&i, sizeof i));
    }
}

static int code_of(struct stream *s)
{
    test_wait_until(s->code != 0);
    return s->code;
}

static int get(const char *path)
{
    unsigned before = world.handled;
    int fd = send_request("GET", path, "", NULL, 0);
    test_wait_until(world.handled > before);
    return fd;
}

static void json_is_answered_with_what_prepare_made(void **state)
{
    ask(rig.port, "POST", echo_speak_method.path, "Content-Type: application/json\r\n", "{}");
    assert_string_equal(last.body.data, "{\"output\":\"prepared\"}");
}

static void a_deadline_ends_calls_of_every_transport(void **state)
{
    struct stream s;
    open_and_count(&s, 1, 500);
    chassis_stream_half_close(s.stream);
    expect("POST", echo_speak_method.path,
           "Content-Type: application/json\r\nConnect-Timeout-Ms: 500\r\n", "{\"input\":\"wait\"}",
           504, NULL);
    assert_int_equal(code_of(&s), CHASSIS_DEADLINE_EXCEEDED);
}

static void messages_before_a_rejected_one_are_handled_in_order(void **state)
{
    static const char large[101];
    struct stream s;
    open_and_count(&s, 2000, 0);
    assert_ok(chassis_stream_send_bytes(s.stream, chassis_view(large, sizeof large)));
    chassis_stream_half_close(s.stream);
    assert_int_equal(code_of(&s), CHASSIS_RESOURCE_EXHAUSTED);
    assert_int_equal(world.handled, 2000);
}

static void clients_may_go_at_any_moment(void **state)
{
    close(get("/follow"));
    for (uint32_t i = 0; i < 100; i++) {
        struct stream s;
        unsigned before = world.handled;
        open_and_count(&s, 5 * i, 0);
        test_wait_until(world.handled >= before + i % 3);
        chassis_stream_cancel(s.stream);
        assert_int_equal(code_of(&s), CHASSIS_CANCELLED);
    }
}

static void a_drain_ends_streams_and_lets_single_answers_finish(void **state)
{
    struct stream streams[20];
    int following = get("/follow"), waiting = get("/park");
    for (unsigned i = 0; i < 20; i++) {
        open_and_count(&streams[i], 200, 0);
        chassis_stream_half_close(streams[i].stream);
    }
    test_wait_until(world.handled > 100);
    chassis_server_refuse(rig.server);
    for (unsigned i = 0; i < 20; i++) {
        assert_int_equal(code_of(&streams[i]), CHASSIS_UNAVAILABLE);
    }
    receive(following); /* until the server closes */
    chassis_loop_call(world.loop, answer_parked, NULL);
    assert_int_equal(receive(waiting), 201);
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(json_is_answered_with_what_prepare_made),
        T(a_deadline_ends_calls_of_every_transport),
        T(messages_before_a_rejected_one_are_handled_in_order),
        T(clients_may_go_at_any_moment),
        T(a_drain_ends_streams_and_lets_single_answers_finish),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
