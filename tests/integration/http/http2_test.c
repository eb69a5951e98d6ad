/* What only HTTP/2 can get wrong. The tests of rpc run against this server, too. */
#include "http2_rig.h"

#include "http/protocols/gzip.h"
#include "rpc/load.h"

/* ---- as over HTTP/1.1 ---- */

static void pages_files_and_routes_are_served(void **state)
{
    START();
    assert_int_equal(fetch("GET", "/livez", "", V("")), 200);
    assert_string_equal(r->body, "{\"status\":\"alive\"}\n");
    assert_int_equal(fetch("HEAD", "/a.txt", "", V("")), 200);
    assert_contains(r->headers, "content-length: 7\n");
    assert_int_equal(r->body_len, 0);
    assert_int_equal(fetch("GET", "/a.txt", "if-none-match: *\n", V("")), 304);
    assert_int_equal(fetch("POST", "/tell/a%20b?q=c+d", "cookie: e=1\ncookie: f=2\n", V("g")), 201);
    assert_string_equal(r->body, "a b|c d|localhost|e=1; f=2|g");
    assert_int_equal(fetch("POST", SERVICE "UnaryCall", JSON, V("{\"responseSize\":3}")), 200);
    assert_string_equal(r->body, "{\"payload\":{\"body\":\"AAAA\"}}");
    assert_int_equal(fetch("GET", "/pour/badly", "", V("")), 0); /* it must not look complete */
}

static void rest_bindings_are_served(void **state)
{
    START();
    assert_int_equal(fetch("GET", "/v1/zeroes/3", "", V("")), 200);
    assert_string_equal(r->body, "{\"payload\":{\"body\":\"AAAA\"}}");
    assert_int_equal(fetch("GET", "/v1/zeroes/3?responseStatus.code=5", "", V("")), 404);
    assert_int_equal(fetch("POST", "/v1/zeroes", JSON,
                           V("{\"responseParameters\":[{\"size\":3},{\"size\":6}]}")),
                     200);
    assert_contains(r->body, "\"AAAA\"");
    assert_contains(r->body, "\"AAAAAAAA\"");
}

static void grpc_over_http1_is_told_what_it_needs(void **state)
{
    START();
    assert_int_equal(
        ask(rig.port, "POST", SERVICE "EmptyCall", "Content-Type: application/grpc\r\n", "x"), 415);
    assert_contains((char *)last.body.data, "gRPC needs HTTP/2");
    raw_free(&last);
}

static void the_port_counts_as_a_listener_of_the_server(void **state)
{
    START(.one_port = true);
    assert_false(chassis_server_is_exposed(rig.server));
    stop(state);
    START(.one_port = true, .address = "0.0.0.0:0", .plaintext_beyond_loopback = true);
    assert_true(chassis_server_is_exposed(rig.server));
}

static void the_same_requests_are_refused(void **state)
{
    START();
    assert_int_equal(fetch("GET", "/livez", ":authority: evil.example\n", V("")), 403);
    assert_int_equal(fetch("GET", "/livez", "host: evil.example\n", V("")), 400);
    assert_int_equal(fetch("GET", "/livez%00", "", V("")), 400);
    assert_int_equal(fetch("PUT", "/livez", "", V("x")), 405);
    assert_int_equal(fetch("GET", "/livez", test_printf("x: %s\n", test_repeat("v", 40000)), V("")),
                     431);
    assert_int_equal(fetch("POST", "/tell", "", chassis_view(large, 5 * MIB)), 413);
    assert_int_equal(fetch("OPTIONS", SERVICE "UnaryCall", "origin: https://evil.example\n", V("")),
                     204);
    assert_lacks(r->headers, "access-control");
    assert_int_equal(fetch("OPTIONS", SERVICE "UnaryCall", "origin: https://shop.example\n", V("")),
                     204);
    assert_contains(r->headers, "access-control-allow-origin: https://shop.example\n");
}

static void a_connection_over_the_limit_is_told_so_and_closed(void **state)
{
    struct client second;
    struct request refused = {0};
    START(.connections_max = 1);
    assert_int_equal(fetch("GET", "/livez", "", V("")), 200);
    int status = 0;
    for (int tries = 0; status == 0 && tries < 10; tries++) { /* it has a second for its request */
        refused = (struct request){0};
        client_open(&second);
        submit(&second, &refused, "GET", "/version", "");
        status = await(&second, &refused);
        pump_until(&second, second.closed);
        client_close(&second);
    }
    assert_int_equal(status, 503);
    assert_int_equal(fetch("GET", "/livez", "", V("")), 200);
}

static void an_upload_waits_for_its_handler_and_has_a_limit(void **state)
{
    START();
    struct request *up = begin("PUT", "/up/held", "", chassis_view(large, 5 * MIB), false);
    pump_until(&client, held != NULL);
    for (int i = 0; i < 5; i++) { /* time for a window that should not come */
        assert_int_equal(fetch("GET", "/livez", "", V("")), 200);
    }
    assert_int_equal(up->upload.len, 5 * MIB - 65535);
    chassis_call_resume(held);
    assert_int_equal(await(&client, up), 204);
    assert_int_equal(uploaded, 5 * MIB);
    assert_int_equal(fetch("PUT", "/up", "", chassis_view(large, 7 * MIB)), 413);
}

/* ---- limits ---- */

static void a_compressed_message_is_limited_by_its_real_size(void **state)
{
    struct chassis_buf body = {0};
    START_SERVER(.message_bytes_max = 100000);
    for (uint32_t len = 100000; len <= 100001; len++) {
        struct chassis_view plain = message_of(len);
        chassis_buf_clear(&body);
        chassis_buf_append(&body, "\1....", 5);
        http_compress(chassis_view(plain.data + 5, len), HTTP_GZIP, &body);
        chassis_put_be32(body.data + 1, (uint32_t)body.len - 5);
        fetch("POST", SERVICE "EmptyCall", GRPC "grpc-encoding: gzip\n", chassis_buf_view(&body));
        assert_contains(r->headers, len == 100000 ? "grpc-status: 0\n" : "grpc-status: 8\n");
        assert_int_equal(fetch("POST", SERVICE "EmptyCall",
                               "content-type: application/proto\ncontent-encoding: gzip\n",
                               chassis_view(body.data + 5, body.len - 5)),
                         len == 100000 ? 200 : 429);
    }
    fetch("POST", SERVICE "EmptyCall", GRPC, chassis_buf_view(&body));
    assert_contains(r->headers, "grpc-status: 13\n");
    fetch("POST", SERVICE "EmptyCall", GRPC "grpc-encoding: snappy\n", chassis_buf_view(&body));
    assert_contains(r->headers, "grpc-accept-encoding: gzip, deflate, identity\ngrpc-status: 12\n");
    chassis_buf_fini(&body);
}

/* Half of the memory is two such messages. */
static void stalled_senders_give_way_and_small_calls_go_on(void **state)
{
    START_SERVER(.call_bytes_max = 4 * MIB);
    struct chassis_view whole = message_of(MIB - 5), half = chassis_view(whole.data, MIB / 2);
    struct request *first = begin("POST", SERVICE "EmptyCall", GRPC, half, true);
    begin("POST", SERVICE "EmptyCall", GRPC, half, true);
    pump_until(&client, first->upload.len == 0 && r->upload.len == 0);
    struct request *healthy = begin("POST", SERVICE "EmptyCall", GRPC, whole, false);
    fetch("POST", SERVICE "EmptyCall", GRPC, chassis_view("\0\0\0\0\0", 5));
    assert_contains(r->headers, "grpc-status: 0\n");
    await(&client, healthy);
    assert_contains(healthy->headers, "grpc-status: 0\n");
    assert_contains(first->headers, "grpc-status: 8\n");
}

/* Each connection gets a thread, and no thread has a second stream that would wait. */
static void stalled_senders_give_way_to_other_threads(void **state)
{
    enum { SENDERS = 4 };
    static struct request halves[SENDERS];
    struct client senders[SENDERS];
    start_with((struct chassis_http_options){.n_threads = SENDERS},
               (struct chassis_server_options){.call_bytes_max = 4 * MIB});
    for (size_t i = 0; i < SENDERS; i++) {
        halves[i] = (struct request){.upload = chassis_view(message_of(MIB - 5).data, MIB / 2),
                                     .stays_open = true};
        client_open(&senders[i]);
        submit(&senders[i], &halves[i], "POST", SERVICE "EmptyCall", GRPC);
        pump_until(&senders[i], halves[i].upload.len == 0);
        assert_true(rig.http->http2->permitted_bytes <= 3 * MIB);
    }
    fetch("POST", SERVICE "EmptyCall", GRPC, message_of(1000));
    assert_contains(r->headers, "grpc-status: 0\n");
    size_t turn = 0;
    test_wait_until((pump(&senders[++turn % SENDERS]), halves[turn % SENDERS].answered));
    assert_contains(halves[turn % SENDERS].headers, "grpc-status: 8\n");
    for (size_t i = 0; i < SENDERS; i++) {
        client_close(&senders[i]);
    }
}

/* 64 may wait for a permit, which is 8 for each thread. The method needs no worker, because
 * requests that wait for a slow one would fill the memory. */
static void one_thread_may_use_the_places_of_all(void **state)
{
    start_with((struct chassis_http_options){.n_threads = 8},
               (struct chassis_server_options){.call_bytes_max = 4 * MIB});
    for (size_t i = 0; i < 30; i++) {
        begin("POST", SERVICE "StreamingOutputCall", GRPC, message_of(300000), false);
    }
    for (size_t i = 0; i < n_requests; i++) {
        await(&client, &requests[i]);
        assert_contains(requests[i].headers, "grpc-status: 0\n");
    }
}

static void a_stalled_body_gives_way_to_other_threads(void **state)
{
    struct client other;
    struct request healthy = {.upload = chassis_view(large, MIB)};
    start_with((struct chassis_http_options){.n_threads = 2, .upload_timeout_ms = 600000},
               (struct chassis_server_options){.call_bytes_max = 4 * MIB});
    begin("POST", "/tell", "", chassis_view(large, 4 * MIB - 1000), true);
    assert_int_equal(await(&client, r), 429);
    client_open(&other);
    submit(&other, &healthy, "POST", "/tell", "");
    assert_int_equal(await(&other, &healthy), 201);
    client_close(&other);
}

static void unread_bytes_have_a_quota(void **state)
{
    START_SERVER(.partial_bytes_max = 200000);
    for (int i = 0; i < 8; i++) {
        begin("POST", SERVICE "EmptyCall", GRPC, chassis_view(message_of(60000).data, 50000), true);
    }
    bool reset = false;
    for (size_t i = 0; !reset; i++) {
        pump(&client);
        reset = requests[i % 8].reset == NGHTTP2_ENHANCE_YOUR_CALM;
        assert_true(i < 3000);
    }
    fetch("POST", SERVICE "EmptyCall", GRPC, chassis_view("\0\0\0\0\0", 5));
    assert_contains(r->headers, "grpc-status: 0\n");
}

static void slow_clients_are_cut_off(void **state)
{
    start_with((struct chassis_http_options){.upload_timeout_ms = 100},
               (struct chassis_server_options){.send_timeout_ms = 100});
    client.deaf = true;
    struct request *call = begin("POST", SERVICE "EmptyCall", GRPC, chassis_view("\0\0", 2), true);
    struct request *body = begin("POST", "/tell", "", V("x"), true);
    struct request *upload = begin("PUT", "/up", "", V("x"), true);
    await(&client, call);
    assert_contains(call->headers, "grpc-status: 4\n");
    pump_until(&client, body->closed);
    assert_contains(body->headers, ":status: 408\n");
    pump_until(&client, upload->closed);
    assert_contains(upload->headers, ":status: 408\n");
    assert_int_equal(fetch("GET", "/pour", "", V("")), 0);
    test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
}

static void a_dropped_answer_does_not_look_complete(void **state)
{
    START();
    assert_int_equal(fetch("GET", "/drop/pieces", "", V("")), 0);
    assert_int_equal(fetch("GET", "/drop/whole", "", V("")), 0);
}

static void an_idle_connection_is_closed(void **state)
{
    START(.idle_timeout_ms = 100);
    pump_until(&client, client.closed);
}

/* ---- fairness and the end ---- */

static void an_endless_answer_keeps_no_other_waiting(void **state)
{
    START();
    struct request *endless = begin("GET", "/pour", "", V(""), false);
    pump_until(&client, endless->body_len > 3 * MIB);
    assert_int_equal(pours_outside_steps, 0);
    fetch("POST", SERVICE "EmptyCall", GRPC, chassis_view("\0\0\0\0\0", 5));
    assert_contains(r->headers, "grpc-status: 0\n");
    nghttp2_submit_rst_stream(client.session, 0, endless->id, NGHTTP2_CANCEL);
    pump_until(&client, chassis_server_calls_in_flight(rig.server) == 0);
}

static void timers_of_the_loop_run_between_long_requests(void **state)
{
    assert_ok(chassis_loop_start("loop", &loop, NULL));
    START(.loop = loop);
    for (int i = 0; i < SPINS; i++) {
        begin("GET", "/spin", "", V(""), false);
    }
    assert_int_equal(await(&client, r), 204);
    assert_in_range(spins_before_task, 1, 3);
}

static void *ask_by_http1(void *data)
{
    struct raw_answer answer;
    for (int i = 0; i < SPINS; i++) {
        raw_call(rig.port, "GET", "/spin", "", NULL, &answer);
        raw_free(&answer);
    }
    return NULL;
}

static void routes_on_the_queue_run_one_at_a_time(void **state)
{
    pthread_t thread;
    START();
    assert_ok(pthread_create(&thread, NULL, ask_by_http1, NULL));
    for (int i = 0; i < SPINS; i++) {
        begin("GET", "/spin", "", V(""), false);
    }
    pump_until(&client, spins == 2 * SPINS);
    pthread_join(thread, NULL);
    assert_int_equal(overlaps, 0);
}

static void *drain(void *data)
{
    chassis_server_drain(rig.server, 60000);
    return NULL;
}

static void a_drain_finishes_calls_and_says_goodbye(void **state)
{
    pthread_t thread;
    START();
    struct request *up = begin("PUT", "/up/held", "", V("x"), false);
    pump_until(&client, held != NULL);
    chassis_server_refuse(rig.server);
    assert_ok(pthread_create(&thread, NULL, drain, NULL));
    fetch("POST", SERVICE "EmptyCall", GRPC, chassis_view("\0\0\0\0\0", 5));
    assert_contains(r->headers, CHASSIS_NOT_RUN_TRAILER ": 1\n");
    chassis_call_resume(held);
    assert_int_equal(await(&client, up), 204);
    pump_until(&client, client.closed);
    pthread_join(thread, NULL);
    assert_true(client.goaways != 0);
    assert_int_equal(client.goaway_code, NGHTTP2_NO_ERROR);
}

static void a_server_that_leaves_refuses_only_the_chassis(void **state)
{
    const struct chassis_view empty = chassis_view("\0\0\0\0\0", 5);
    START();
    fetch("POST", SERVICE "EmptyCall", GRPC "user-agent: grpc-c/29.0.0\n", empty);
    chassis_http_leave(rig.http);
    chassis_server_leave(rig.server);
    fetch("POST", SERVICE "EmptyCall", GRPC "user-agent: grpc-c/29.0.0\n", empty);
    assert_contains(r->headers, CHASSIS_NOT_RUN_TRAILER ": 1\n");
    fetch("POST", SERVICE "EmptyCall", GRPC "user-agent: grpc-c++/1.51.1 grpc-c/29.0.0\n", empty);
    assert_contains(r->headers, "grpc-status: 0\n");
    assert_int_equal(client.goaways, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(pages_files_and_routes_are_served),
        TEST(rest_bindings_are_served),
        TEST(grpc_over_http1_is_told_what_it_needs),
        TEST(the_port_counts_as_a_listener_of_the_server),
        TEST(the_same_requests_are_refused),
        TEST(a_connection_over_the_limit_is_told_so_and_closed),
        TEST(an_upload_waits_for_its_handler_and_has_a_limit),
        TEST(a_compressed_message_is_limited_by_its_real_size),
        TEST(stalled_senders_give_way_and_small_calls_go_on),
        TEST(stalled_senders_give_way_to_other_threads),
        TEST(one_thread_may_use_the_places_of_all),
        TEST(a_stalled_body_gives_way_to_other_threads),
        TEST(unread_bytes_have_a_quota),
        TEST(slow_clients_are_cut_off),
        TEST(a_server_that_leaves_refuses_only_the_chassis),
        TEST(a_dropped_answer_does_not_look_complete),
        TEST(an_idle_connection_is_closed),
        TEST(an_endless_answer_keeps_no_other_waiting),
        TEST(timers_of_the_loop_run_between_long_requests),
        TEST(routes_on_the_queue_run_one_at_a_time),
        TEST(a_drain_finishes_calls_and_says_goodbye),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
