/* Methods called over HTTP, by the Connect protocol. */
#include "services.h"

static void a_unary_method_answers_json(void **state)
{
    expect("POST", SPEAK, JSON, "{\"input\":\"hi\"}", 200, "{\"output\":\"hi\"}");
    expect("POST", SPEAK, "content-type: application/json; charset=utf-8\r\n", "", 200, "{}");
    expect("POST", SPEAK, JSON "X-Say: from a header\r\n", "{}", 200,
           "{\"output\":\"from a header\"}");
}

static void response_headers_and_trailers_come_back(void **state)
{
    expect("POST", SPEAK, CONNECT, "{\"input\":\"hi\"}", 200, NULL);
    assert_header("x-said", "hi");
    assert_header("x-raw-bin", "AQI");
    assert_header("trailer-x-after", "yes");
    expect("POST", SPEAK, CONNECT "X-Say-Bin: AQI, AwQ=\r\n", "{}", 200, NULL);
    assert_header("x-last-bin", "AwQ"); /* joined values are decoded one by one */
}

static void a_typo_is_named_for_people_and_ignored_for_connect_clients(void **state)
{
    expect("POST", SPEAK, JSON, "{\"inptu\":\"hi\"}", 400, NULL);
    assert_contains(last.body.data, "inptu");
    expect("POST", SPEAK, CONNECT, "{\"inptu\":\"hi\",\"input\":\"x\"}", 200, "{\"output\":\"x\"}");
}

static void protobuf_goes_in_and_comes_out(void **state)
{
    int fd = send_request("POST", SPEAK, "Content-Type: application/proto\r\n", "\x0a\x02hi", 4);
    assert_int_equal(receive(fd), 200);
    assert_header("Content-Type", "application/proto");
    assert_int_equal(last.body.len, 4);
    assert_memory_equal(last.body.data, "\x12\x02hi", 4);
    fd = send_request("POST", SPEAK, "Content-Type: application/proto\r\n", "\x0a\x05hi", 4);
    assert_int_equal(receive(fd), 400);
}

static void a_failure_carries_code_text_and_details(void **state)
{
    expect(
        "POST", SPEAK, CONNECT, "{\"input\":\"fail\"}", 400,
        "{\"code\":\"failed_precondition\",\"message\":\"no \\\"speech\\\" today\",\"details\":[{"
        "\"type\":\"examples.echo.v1.SpeakRequest\",\"value\":\"CgRmYWls\"}]}");
    assert_header("trailer-why", "asked \"to\"");
}

static void wrong_requests_are_told_what_is_right(void **state)
{
    /* curl -d */
    expect("POST", SPEAK, "Content-Type: application/x-www-form-urlencoded\r\n", "{}", 415, NULL);
    assert_contains(last.body.data, "send the header Content-Type: application/json");
    assert_header("Accept-Post", "application/json, application/proto");
    expect("GET", SPEAK "?connect=v1&encoding=json&message=%7B%7D", "", NULL, 405, NULL);
    assert_header("Allow", "POST");
    expect("POST", "/no.such.Service/Method", JSON, "{}", 404,
           "{\"code\":\"unimplemented\",\"message\":\"no method '/no.such.Service/Method' is "
           "served here\"}");
    expect("POST", SPEAK, CONNECT "Content-Encoding: br\r\n", "{}", 501, NULL);
    expect("POST", SPEAK, CONNECT "Content-Encoding: gzip\r\n", "{}", 400, NULL);
    expect("POST", SPEAK, JSON "Connect-Protocol-Version: 2\r\n", "{}", 400, NULL);
    expect("POST", SPEAK, CONNECT "Connect-Timeout-Ms: soon\r\n", "{}", 400, NULL);
    expect("POST", SPEAK, JSON, "{\"input\":", 400, NULL);
    expect("POST", TEST "StreamingOutputCall", JSON, "{}", 415, NULL);
    expect("POST", TEST "EmptyCall", JSON, "{}", 501, NULL);
}

static void strange_bytes_are_shown_in_valid_json(void **state)
{
    expect("POST", "/M%FCller", JSON, "{}", 404,
           "{\"code\":\"unimplemented\",\"message\":\"no method '/M\\\\xfcller' is served here\"}");
}

static void an_idempotent_method_can_be_got(void **state)
{
    expect("GET", TEST "CacheableUnaryCall?connect=v1&encoding=json&message=%7B%7D", "", NULL, 200,
           "{}");
    expect("GET", TEST "CacheableUnaryCall?connect=v1&encoding=json&base64=1&message=e30", "", NULL,
           200, "{}");
    expect("GET", TEST "CacheableUnaryCall?encoding=json&message=%7B%7D&more=1", "", NULL, 200,
           "{}");
    expect("GET", TEST "CacheableUnaryCall", "", NULL, 400, NULL);
    expect("GET", TEST "CacheableUnaryCall?encoding=json&message=%7B%7D", "", "ignored", 200, "{}");
    expect("HEAD", TEST "CacheableUnaryCall?encoding=json&message=%7B%7D", "", NULL, 200, "");
    expect("GET", TEST "CacheableUnaryCall?connect=v1&encoding=xml&message=", "", NULL, 415, NULL);
}

static void a_body_beyond_the_limit_is_refused_with_or_without_its_length(void **state)
{
    const char *big = test_repeat(" ", 200000);
    const char *chunked = test_printf("%zx\r\n%s\r\n0\r\n\r\n", strlen(big), big);
    expect("POST", SPEAK, JSON, big, 413, NULL);
    int fd = send_request("POST", SPEAK, JSON "Transfer-Encoding: chunked\r\n", NULL, 0);
    assert_true(send(fd, chunked, strlen(chunked), MSG_NOSIGNAL) > 0);
    assert_int_equal(receive(fd), 413);
}

static void a_method_that_wants_bytes_gets_json_encoded(void **state)
{
    expect("POST", TEST "UnaryCall", JSON, "{\"responseSize\":300}", 200,
           "{\"payload\":{\"body\":\"EKwC\"}}"); /* field 2, varint 300 */
    expect("POST", TEST "UnaryCall", JSON, "{}", 200, "{\"payload\":{}}");
    expect("POST", TEST "UnaryCall", JSON, "{\"nonsense\":1}", 400, NULL);
}

static int stream_begin(const char *json)
{
    struct chassis_buf *body = test_buf();
    uint8_t head[5] = {0};
    chassis_put_be32(head + 1, (uint32_t)strlen(json));
    chassis_buf_append(body, head, 5);
    chassis_buf_append_str(body, json);
    return send_request("POST", TEST "StreamingOutputCall",
                        STREAM "Connect-Protocol-Version: 1\r\n", body->data, body->len);
}

enum { MESSAGE = 0, END_OF_STREAM = 2 };

/* Takes the next envelope off the last answer. It must have these flags. */
static const char *envelope(uint8_t flags)
{
    assert_true(last.body.len >= 5);
    uint32_t len = chassis_get_be32(last.body.data + 1);
    assert_int_equal(last.body.data[0], flags);
    assert_true(last.body.len >= 5 + len);
    const char *text = test_text(chassis_view(last.body.data + 5, len));
    assert_int_equal(strlen(text), len);
    chassis_buf_consume(&last.body, 5 + len);
    return text;
}

/* Twice what the service has for requests: some of them are forgotten, the others and new ones served. */
static void half_sent_requests_share_memory(void **state)
{
    enum { CLIENTS = 24, LEN = 90000, FIRST = LEN - 10 };
    char head[200], *body = test_printf("{%*s", LEN - 1, "}");
    int fds[CLIENTS];
    unsigned refused = 0;
    int n = snprintf(head, sizeof head,
                     "POST %s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n" JSON
                     "Content-Length: %d\r\n\r\n",
                     SPEAK, LEN);
    for (unsigned i = 0; i < CLIENTS; i++) {
        fds[i] = raw_connect(rig.port);
        assert_int_equal(send(fds[i], head, (size_t)n, MSG_NOSIGNAL), n);
        assert_int_equal(send(fds[i], body, FIRST, MSG_NOSIGNAL), FIRST);
    }
    do {
        ask(rig.port, "POST", SPEAK, JSON, body);
        assert_true(last.status == 200 || last.status == 429);
    } while (last.status != 200);
    for (unsigned i = 0; i < CLIENTS; i++) {
        assert_int_equal(send(fds[i], body + FIRST, LEN - FIRST, MSG_NOSIGNAL), LEN - FIRST);
        receive(fds[i]);
        assert_true(last.status == 200 || last.status == 429);
        refused += last.status == 429;
    }
    assert_true(refused >= CLIENTS / 2 && refused < CLIENTS);
}

static void a_server_stream_comes_in_envelopes_and_says_how_it_ended(void **state)
{
    assert_int_equal(receive(stream_begin("{\"responseParameters\":[{\"size\":1},{\"size\":2}]}")),
                     200);
    assert_header("Content-Type", "application/connect+json");
    assert_string_equal(envelope(MESSAGE), "{\"payload\":{\"body\":\"eA==\"}}");
    assert_string_equal(envelope(MESSAGE), "{\"payload\":{\"body\":\"eHg=\"}}");
    assert_string_equal(envelope(END_OF_STREAM),
                        "{\"metadata\":{\"x-part\":[\"a\",\"c\"],\"x-other\":[\"b\"]}}");
    assert_int_equal(last.body.len, 0);

    receive(stream_begin("{\"responseParameters\":[{\"size\":1},{\"size\":-1}]}"));
    envelope(MESSAGE);
    assert_string_equal(envelope(END_OF_STREAM),
                        "{\"error\":{\"code\":\"out_of_range\",\"message\":\"negative\"}}");
}

/* The error that ends the stream of a request with this body. */
static void stream_refused(const void *body, size_t len, const char *code)
{
    int fd = send_request("POST", TEST "StreamingOutputCall", STREAM, body, len);
    assert_int_equal(receive(fd), 200);
    assert_contains(envelope(END_OF_STREAM), code);
}

static void a_server_stream_takes_exactly_one_message(void **state)
{
    stream_refused("", 0, "\"unimplemented\"");
    stream_refused("\0\0\0\0\2{}\0\0\0\0\2{}", 14, "\"unimplemented\"");
    stream_refused("\1\0\0\0\2{}", 7, "\"internal\""); /* compressed, no encoding named */
    stream_refused("\0\0\0\0\3{}", 7, "\"invalid_argument\"");
    stream_refused("\0\0", 2, "\"invalid_argument\"");
}

static void a_long_stream_passes_a_small_queue_whole(void **state)
{
    const char *more = test_repeat(",{'size':20000}", 199);
    receive(stream_begin(test_json("{'responseParameters':[{'size':20000}%s]}", more)));
    for (int i = 0; i < 200; i++) {
        assert_int_equal(strlen(envelope(MESSAGE)),
                         strlen("{\"payload\":{\"body\":\"\"}}") + 26668);
    }
    envelope(END_OF_STREAM);
}

static void streams_from_the_client_are_told_to_use_grpc(void **state)
{
    expect("POST", TEST "StreamingInputCall", STREAM, "", 200, NULL);
    assert_contains(envelope(END_OF_STREAM), "unimplemented");
}

static void end_waiting_call(void)
{
    Examples__Echo__V1__SpeakResponse res = EXAMPLES__ECHO__V1__SPEAK_RESPONSE__INIT;
    res.output = (char *)(uintptr_t) "late";
    echo_speak_reply(wait_call(), &res);
}

static void an_answer_may_come_later_from_another_thread(void **state)
{
    int fd = send_request("POST", SPEAK, JSON, "{\"input\":\"wait\"}", 16);
    end_waiting_call();
    assert_int_equal(receive(fd), 200);
    assert_string_equal(last.body.data, "{\"output\":\"late\"}");
}

static void the_client_hears_of_its_deadline_though_the_handler_goes_on(void **state)
{
    expect("POST", SPEAK, CONNECT "Connect-Timeout-Ms: 2500\r\n", "{\"input\":\"wait\"}", 504,
           "{\"code\":\"deadline_exceeded\",\"message\":\"deadline exceeded\"}");
    test_wait_until(world.cancelled != 0);
    end_waiting_call();
}

static void a_stream_that_sends_at_once_ends_at_its_deadline(void **state)
{
    const char *headers = "Content-Type: application/connect+proto\r\nConnect-Timeout-Ms: 2500\r\n";
    receive(send_request("POST", "/grpc.health.v1.Health/Watch", headers, "\0\0\0\0\0", 5));
    envelope(MESSAGE);
    assert_contains(envelope(END_OF_STREAM), "deadline_exceeded");
}

static void a_client_that_hangs_up_cancels_its_call(void **state)
{
    int fd = send_request("POST", SPEAK, JSON, "{\"input\":\"wait\"}", 16);
    struct chassis_call *call = wait_call();
    assert_false(chassis_call_cancelled(call));
    close(fd);
    test_wait_until(world.cancelled != 0);
    assert_true(chassis_call_cancelled(call));
    Examples__Echo__V1__SpeakResponse res = EXAMPLES__ECHO__V1__SPEAK_RESPONSE__INIT;
    echo_speak_reply(call, &res);
}

static void a_stream_whose_client_hangs_up_is_cancelled(void **state)
{
    int fd = stream_begin("{\"responseParameters\":[{\"size\":5},{\"size\":-2}]}");
    struct chassis_call *call = wait_call();
    char byte;
    assert_int_equal(recv(fd, &byte, 1, 0), 1); /* the first message is on its way */
    close(fd);
    test_wait_until(world.cancelled != 0);
    chassis_call_finish(call);
}

static void browsers_of_allowed_origins_only_may_call(void **state)
{
    expect("OPTIONS", SPEAK,
           "Origin: https://app.example\r\nAccess-Control-Request-Method: POST\r\n"
           "Access-Control-Request-Headers: content-type\r\n",
           NULL, 204, NULL);
    assert_header("Access-Control-Allow-Origin", "https://app.example");
    assert_header("Access-Control-Allow-Headers", "content-type");
    expect("POST", SPEAK, JSON "Origin: https://app.example\r\n", "{}", 200, NULL);
    assert_header("Access-Control-Allow-Origin", "https://app.example");
    assert_contains(raw_header(&last, "Access-Control-Expose-Headers"), "trailer-x-after");
    ask(rig.port, "OPTIONS", SPEAK, "Origin: https://evil.example\r\n", NULL);
    assert_null(raw_header(&last, "Access-Control-Allow-Origin"));
    assert_null(raw_header(&last, "Access-Control-Allow-Methods"));
    /* A page that reaches this machine by a name of its own (DNS rebinding). */
    expect("POST", SPEAK, JSON "Host: evil.example\r\nOrigin: http://evil.example\r\n", "{}", 403,
           NULL);
}

static void a_name_from_the_dns_of_blueprint_is_one_of_this_machine(void **state)
{
    expect("POST", SPEAK, JSON "Host: echo.draft:8091\r\n", "{}", 200, "{}");
    expect("POST", SPEAK, JSON "Host: 5f657bea.Echo.DRAFT.:8091\r\n", "{}", 200, "{}");
    expect("POST", SPEAK, JSON "Host: echo.draft.evil.example\r\n", "{}", 403, NULL);
    expect("POST", SPEAK, JSON "Host: echo.overdraft\r\n", "{}", 403, NULL);
}

static void a_page_behind_a_proxy_on_this_machine_may_call_its_own_site(void **state)
{
    expect("POST", SPEAK,
           JSON "Host: shop.example\r\nOrigin: http://shop.example\r\n"
                "X-Forwarded-For: 192.0.2.7\r\n",
           "{}", 200, "{}");
}

/* Where it listens for both families, 127.0.0.1 arrives as ::ffff:127.0.0.1. */
static void a_listener_for_both_families_knows_this_machine(void **state)
{
    struct chassis_http_options options = http_options();
    struct chassis_http *http;
    struct chassis_error err = {0};
    options.address = "[::ffff:127.0.0.1]:0";
    options.admin_address = NULL;
    options.plaintext_beyond_loopback = true;
    assert_ok(chassis_http_start(&options, &http, &err));
    assert_int_equal(ask(chassis_http_port(http), "POST", SPEAK,
                         JSON "Host: evil.example\r\nOrigin: http://evil.example\r\n", "{}"),
                     403);
    chassis_http_stop(http);
}

static void stopping_cancels_what_waits_and_waits_for_its_handler(void **state)
{
    int fd = send_request("POST", SPEAK, JSON, "{\"input\":\"wait\"}", 16);
    struct chassis_call *call = wait_call();
    chassis_http_quiesce(rig.http, 0); /* no grace */
    test_wait_until(world.cancelled != 0);
    assert_int_equal(receive(fd), 0);
    Examples__Echo__V1__SpeakResponse res = EXAMPLES__ECHO__V1__SPEAK_RESPONSE__INIT;
    echo_speak_reply(call, &res);
}

static void an_address_others_can_reach_needs_tls_or_a_word(void **state)
{
    struct chassis_http_options o = http_options();
    struct chassis_http *http = NULL;
    struct chassis_error err = {0};
    o.address = "0.0.0.0:0";
    assert_error(chassis_http_start(&o, &http, &err), &err, CHASSIS_CONFIG, "in plaintext");
    o.address = "nonsense";
    assert_int_equal(chassis_http_start(&o, &http, &err), CHASSIS_CONFIG);
    assert_null(http);
}

static void start_again(void *data)
{
    struct chassis_http_options o = http_options();
    struct chassis_http *http = NULL;
    struct chassis_error err = {0};
    o.admin_address = "127.0.0.1:0"; /* localhost may have two addresses */
    int rc = chassis_http_start(&o, &http, &err);
    assert_int_equal(rc == 0, http != NULL);
    assert_int_equal(rc != 0, err.text[0] != '\0');
    chassis_http_stop(http);
}
static void every_failure_to_start_is_reported_and_leaks_nothing(void **state)
{
    assert_int_equal(test_each_fault("net.", start_again, NULL), 2);
    assert_int_equal(test_each_fault("loop.", start_again, NULL), 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_OF(a_unary_method_answers_json),
        TEST_OF(a_method_that_wants_bytes_gets_json_encoded),
        TEST_OF(response_headers_and_trailers_come_back),
        TEST_OF(a_typo_is_named_for_people_and_ignored_for_connect_clients),
        TEST_OF(protobuf_goes_in_and_comes_out),
        TEST_OF(a_failure_carries_code_text_and_details),
        TEST_OF(wrong_requests_are_told_what_is_right),
        TEST_OF(strange_bytes_are_shown_in_valid_json),
        TEST_OF(an_idempotent_method_can_be_got),
        TEST_OF(a_body_beyond_the_limit_is_refused_with_or_without_its_length),
        TEST_OF(half_sent_requests_share_memory),
        TEST_OF(a_server_stream_comes_in_envelopes_and_says_how_it_ended),
        TEST_OF(a_server_stream_takes_exactly_one_message),
        TEST_OF(a_long_stream_passes_a_small_queue_whole),
        TEST_OF(streams_from_the_client_are_told_to_use_grpc),
        TEST_OF(an_answer_may_come_later_from_another_thread),
        TEST_OF(the_client_hears_of_its_deadline_though_the_handler_goes_on),
        TEST_OF(a_stream_that_sends_at_once_ends_at_its_deadline),
        TEST_OF(a_client_that_hangs_up_cancels_its_call),
        TEST_OF(a_stream_whose_client_hangs_up_is_cancelled),
        TEST_OF(browsers_of_allowed_origins_only_may_call),
        TEST_OF(a_name_from_the_dns_of_blueprint_is_one_of_this_machine),
        TEST_OF(a_page_behind_a_proxy_on_this_machine_may_call_its_own_site),
        TEST_OF(a_listener_for_both_families_knows_this_machine),
        TEST_OF(stopping_cancels_what_waits_and_waits_for_its_handler),
        TEST_OF(an_address_others_can_reach_needs_tls_or_a_word),
        TEST_OF(every_failure_to_start_is_reported_and_leaks_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
