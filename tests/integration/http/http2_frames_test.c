/* Frames that no library sends on request: floods, and odd ends of requests. */
#include "http2_rig.h"

#define BYTES(s) chassis_view(s, sizeof(s) - 1)
#define NOTHING  BYTES("")
#define PREFACE  "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
/* Headers in HPACK. */
#define HOST          "\x86\x01\x09localhost"
#define GET_LIVEZ     "\x82" HOST "\x04\x06/livez"
#define GET_POUR      "\x82" HOST "\x04\x05/pour"
#define POST_TELL     "\x83" HOST "\x04\x05/tell"
#define PUT_UP        "\x02\x03PUT" HOST "\x04\x03/up"
#define POST_INPUT    "\x83" HOST "\x04\x2c" SERVICE "StreamingInputCall"
#define AS_GRPC       "\x0f\x10\020application/grpc"
#define AS_WEB        "\x0f\x10\024application/grpc-web"
#define AS_CONNECT    "\x0f\x10\031application/connect+proto"
#define FORWARDED     "\0\x0fx-forwarded-for\011192.0.2.1"
#define NO_WINDOW     BYTES("\0\4\0\0\0\0")
#define CANCEL        BYTES("\0\0\0\10")
#define ONE           BYTES("\0\0\0\1")
#define EMPTY_MESSAGE BYTES("\0\0\0\0\0")
enum { END = NGHTTP2_FLAG_END_STREAM, WHOLE = NGHTTP2_FLAG_END_HEADERS, UNKNOWN = 0x77 };
enum { WITHIN = 400, BEYOND = 600 }; /* the budget of a new connection */

/* ---- a client that sends what it is told ---- */

static struct {
    int fd;
    struct chassis_buf out;
    bool closed;
    unsigned seen[NGHTTP2_CONTINUATION + 1], pongs, ends; /* frames of the server */
    uint32_t goaway_code;
    uint8_t ping[8];
} raw = {.fd = -1};

static void add(uint8_t type, uint8_t flags, uint32_t id, struct chassis_view payload)
{
    uint8_t head[HTTP2_FRAME_HEAD_BYTES] = {[4] = flags};
    chassis_put_be32(head, (uint32_t)payload.len << 8 | type);
    chassis_put_be32(head + 5, id);
    chassis_buf_append(&raw.out, head, sizeof head);
    chassis_buf_append_view(&raw.out, payload);
}

static void send_frames(void)
{
    if (raw.out.len != 0) {
        send(raw.fd, raw.out.data, raw.out.len, MSG_NOSIGNAL);
    }
    chassis_buf_fini(&raw.out);
}

static void hang_up(void)
{
    if (raw.fd >= 0) {
        close(raw.fd);
    }
    memset(&raw, 0, sizeof raw);
    raw.fd = -1;
}

static void dial(struct chassis_view settings)
{
    hang_up();
    raw.fd = raw_connect(rig.port);
    chassis_buf_append_str(&raw.out, PREFACE);
    add(NGHTTP2_SETTINGS, 0, 0, settings);
}

static bool take(uint8_t *room, size_t len)
{
    assert_true(len == 0 || poll(&(struct pollfd){.fd = raw.fd, .events = POLLIN}, 1, 60000) == 1);
    raw.closed = len != 0 && recv(raw.fd, room, len, MSG_WAITALL) != (ssize_t)len;
    return !raw.closed;
}

static void read_frame(void)
{
    uint8_t head[HTTP2_FRAME_HEAD_BYTES], payload[16384] = {0};
    if (!take(head, sizeof head) || !take(payload, chassis_get_be32(head) >> 8)) {
        return;
    }
    uint8_t type = head[3], flag = head[4] & 1; /* ACK, or END_STREAM */
    assert_true(type < TEST_COUNT(raw.seen));
    raw.seen[type] += type != NGHTTP2_PING || flag == 0;
    raw.pongs += type == NGHTTP2_PING && flag != 0;
    raw.ends += type <= NGHTTP2_HEADERS && flag != 0;
    if (type == NGHTTP2_GOAWAY) {
        raw.goaway_code = chassis_get_be32(payload + 4);
    } else if (type == NGHTTP2_PING && flag == 0) {
        memcpy(raw.ping, payload, sizeof raw.ping);
    }
}
#define read_until(condition)                                                                      \
    for (send_frames(); !raw.closed && !(condition);)                                              \
    read_frame()

/* The second ping follows the steps that the frames before the first have caused. */
static bool is_served(void)
{
    for (int i = 0; i < 2; i++) {
        unsigned before = raw.pongs;
        add(NGHTTP2_PING, 0, 0, BYTES("pingping"));
        read_until(raw.pongs != before);
    }
    return !raw.closed && raw.seen[NGHTTP2_GOAWAY] == 0;
}

static void assert_cut_off(void)
{
    read_until(false);
    test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
    assert_int_equal(fetch("GET", "/livez", "", V("")), 200);
}

static void assert_calmed(void)
{
    assert_cut_off();
    assert_int_equal(raw.goaway_code, NGHTTP2_ENHANCE_YOUR_CALM);
}

/* ---- floods ---- */

static void frames_without_a_request_have_a_budget(void **state)
{
    const struct {
        uint8_t type, flags;
        uint32_t id; /* 1 is closed, 3 is open */
        struct chassis_view payload;
    } kinds[] = {
        {NGHTTP2_PING, 0, 0, BYTES("pingping")},
        {NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0, BYTES("end\0\0\0\0\3")},
        {NGHTTP2_SETTINGS, 0, 0, NOTHING},
        {NGHTTP2_DATA, 0, 3, NOTHING},
        {NGHTTP2_DATA, NGHTTP2_FLAG_PADDED, 3, BYTES("\1\0")},
        {NGHTTP2_DATA, 0, 1, NOTHING},
        {NGHTTP2_HEADERS, WHOLE, 1, NOTHING},
        {NGHTTP2_RST_STREAM, 0, 1, CANCEL},
        {NGHTTP2_PRIORITY, 0, 3, BYTES("\0\0\0\0\7")},
        {NGHTTP2_PRIORITY_UPDATE, 0, 0, BYTES("\0\0\0\3u=1")},
        {NGHTTP2_WINDOW_UPDATE, 0, 0, ONE},
        {NGHTTP2_WINDOW_UPDATE, 0, 3, ONE},
        {NGHTTP2_GOAWAY, 0, 0, BYTES("\0\0\0\0\0\0\0\0")},
        {UNKNOWN, 0, 0, BYTES("x")},
    };
    START();
    for (size_t k = 0; k < TEST_COUNT(kinds); k++) {
        dial(NOTHING);
        add(NGHTTP2_HEADERS, WHOLE | END, 1, BYTES(GET_LIVEZ));
        read_until(raw.ends == 1);
        add(NGHTTP2_HEADERS, WHOLE, 3, BYTES(PUT_UP));
        for (unsigned i = 0; i < WITHIN + BEYOND; i++) {
            assert_true(i != WITHIN || is_served());
            add(kinds[k].type, kinds[k].flags, kinds[k].id, kinds[k].payload);
        }
        assert_calmed();
    }
}

static void frames_are_counted_however_they_are_cut(void **state)
{
    chassis_buf_append_str(&raw.out, PREFACE);
    add(NGHTTP2_SETTINGS, 0, 0, NOTHING);
    add(NGHTTP2_DATA, 0, 1, BYTES("\0\0\0\6\0\0\0\0\0"));
    add(NGHTTP2_DATA, 0, 1, NOTHING);
    add(UNKNOWN, 0, 0, chassis_view(large, 300));
    for (size_t piece = 1; piece <= raw.out.len; piece++) {
        struct http2_scanner scanner;
        size_t n = 0;
        http2_scanner_init(&scanner);
        for (size_t at = 0; at < raw.out.len; at += piece) {
            n += http2_scan(&scanner, raw.out.data + at, MIN(piece, raw.out.len - at));
        }
        assert_int_equal(n, 3);
    }
    chassis_buf_fini(&raw.out);
}

static void the_budget_is_raised_every_ten_seconds(void **state)
{
    struct http2_budget b;
    http2_budget_init(&b, 0);
    assert_true(http2_budget_spend(&b, 500));
    http2_budget_renew(&b, 9 * CHASSIS_NS_PER_S);
    assert_false(http2_budget_spend(&b, 1));
    http2_budget_renew(&b, 10 * CHASSIS_NS_PER_S);
    assert_true(http2_budget_spend(&b, 500));
    http2_budget_earn(&b, 1000000);
    assert_false(http2_budget_spend(&b, 100001));
}

static void requests_and_data_pay_for_their_frames(void **state)
{
    START();
    dial(NOTHING);
    for (uint32_t id = 1; id < 2 * BEYOND; id += 2) {
        add(NGHTTP2_HEADERS, WHOLE, id, BYTES(PUT_UP));
        add(NGHTTP2_PRIORITY, 0, id, BYTES("\0\0\0\0\7"));
        add(NGHTTP2_WINDOW_UPDATE, 0, id, ONE);
        add(NGHTTP2_RST_STREAM, 0, id, CANCEL);
    }
    assert_true(is_served());
    dial(NOTHING);
    add(NGHTTP2_HEADERS, WHOLE, 1, BYTES(PUT_UP));
    for (unsigned i = 0; i < BEYOND; i++) {
        add(NGHTTP2_DATA, 0, 1, BYTES("x"));
        add(NGHTTP2_WINDOW_UPDATE, 0, 0, ONE);
    }
    assert_true(is_served());
}

/* Returns how many frames the answer had. */
static unsigned read_in_steps(struct chassis_view step)
{
    dial(NO_WINDOW);
    add(NGHTTP2_HEADERS, WHOLE | END, 1, BYTES(GET_POUR));
    for (unsigned i = 0; i < BEYOND && !raw.closed; i++) {
        add(NGHTTP2_WINDOW_UPDATE, 0, 1, step);
        read_until(raw.seen[NGHTTP2_DATA] > i);
    }
    return raw.seen[NGHTTP2_DATA];
}

static void an_answer_is_not_dribbled(void **state)
{
    START();
    assert_int_equal(read_in_steps(BYTES("\0\0\0\x40")), BEYOND);
    assert_true(is_served());
    read_in_steps(ONE);
    for (unsigned i = 0; i < WITHIN; i++) { /* on a slow machine the budget was raised meanwhile */
        add(NGHTTP2_WINDOW_UPDATE, 0, 0, ONE);
    }
    assert_calmed();
}

static void settings_are_few_and_cost_by_the_streams(void **state)
{
    START();
    dial(chassis_view(large + MIB, 33 * 6));
    assert_calmed();
    dial(NOTHING);
    for (uint32_t id = 1; id < 2 * 320; id += 2) {
        add(NGHTTP2_HEADERS, WHOLE, id, BYTES(POST_TELL));
    }
    assert_true(is_served());
    for (unsigned i = 0; i < WITHIN; i++) {
        add(NGHTTP2_SETTINGS, 0, 0, NO_WINDOW);
    }
    assert_cut_off();
}

static void resets_by_the_client_have_a_rate(void **state)
{
    START();
    dial(NOTHING);
    for (uint32_t id = 1; id < 400000 && raw.seen[NGHTTP2_GOAWAY] == 0; id += 2) {
        add(NGHTTP2_HEADERS, WHOLE, id, BYTES(POST_TELL));
        add(NGHTTP2_RST_STREAM, 0, id, CANCEL);
        if (id % 1000 == 999 && !is_served()) {
            assert_true(id > 20000);
            assert_cut_off();
            return;
        }
    }
    fail();
}

static void a_reset_before_its_request_costs_no_other_call(void **state)
{
    START();
    dial(NOTHING);
    add(NGHTTP2_RST_STREAM, 0, 1, CANCEL);
    assert_true(is_served());
    assert_int_equal(raw.seen[NGHTTP2_GOAWAY], 0);
}

static void provoked_resets_have_a_budget(void **state)
{
    START();
    for (int way = 0; way < 3; way++) {
        dial(NOTHING);
        for (uint32_t id = 1; id % 100 != 99 || is_served(); id += 2) {
            assert_true(id < 4 * BEYOND);
            if (way == 0) {
                add(NGHTTP2_HEADERS, WHOLE | END, id, NOTHING);
            } else if (way == 1) {
                add(NGHTTP2_HEADERS, WHOLE, id, BYTES(PUT_UP));
                add(NGHTTP2_WINDOW_UPDATE, 0, id, BYTES("\x7f\xff\xff\xff"));
            } else { /* longer than its content-length */
                add(NGHTTP2_HEADERS, WHOLE, id, BYTES(PUT_UP "\x0f\x0d\0011"));
                add(NGHTTP2_DATA, END, id, BYTES("xx"));
            }
        }
        if (way == 1 && raw.goaway_code == NGHTTP2_FLOW_CONTROL_ERROR) { /* a newer libnghttp2 */
            assert_cut_off();
            continue;
        }
        assert_true(raw.seen[NGHTTP2_RST_STREAM] >= 100);
        assert_calmed();
    }
}

/* The client has not acknowledged the settings, so it may not know the limit. */
static void streams_beyond_the_limit_are_refused_within_the_budget(void **state)
{
    START_SERVER(.streams_max = 4);
    dial(NOTHING);
    for (uint32_t id = 1; id < 2 * (WITHIN + BEYOND); id += 2) {
        if (id == 2 * WITHIN + 1) {
            assert_true(is_served());
            assert_int_equal(raw.seen[NGHTTP2_RST_STREAM], WITHIN - 4);
        }
        add(NGHTTP2_HEADERS, WHOLE, id, BYTES(PUT_UP));
    }
    assert_calmed();
}

static void a_head_has_few_frames(void **state)
{
    START();
    dial(NOTHING);
    for (uint32_t id = 1, n = 18; id <= 3; id += 2, n = 20) {
        assert_true(is_served());
        add(NGHTTP2_HEADERS, END, id, BYTES(GET_LIVEZ));
        for (uint32_t i = 1; i <= n; i++) {
            add(NGHTTP2_CONTINUATION, i == n ? WHOLE : 0, id, NOTHING);
        }
    }
    assert_cut_off();
}

static void the_table_of_headers_does_not_grow(void **state)
{
    START();
    dial(NOTHING);
    add(NGHTTP2_HEADERS, WHOLE | END, 1, BYTES("\x3f\xe2\x1f" GET_LIVEZ)); /* to 4,097 bytes */
    assert_cut_off();
    assert_int_equal(raw.goaway_code, NGHTTP2_COMPRESSION_ERROR);
}

static void trailers_and_empty_headers_are_counted(void **state)
{
    START();
    for (int trailers = 0; trailers < 2; trailers++) {
        struct chassis_buf fields = {0};
        for (int i = 0; i < (trailers ? 1000 : 10000); i++) {
            chassis_buf_append_str(&fields, "\xba"); /* an empty user-agent */
        }
        dial(NOTHING);
        add(NGHTTP2_HEADERS, trailers ? WHOLE : 0, 1, BYTES(PUT_UP));
        add(trailers ? NGHTTP2_HEADERS : NGHTTP2_CONTINUATION, WHOLE | trailers, 1,
            chassis_buf_view(&fields));
        chassis_buf_fini(&fields);
        assert_cut_off();
    }
}

/* ---- clients that hold on ---- */

static void shut_windows_give_way_when_memory_is_short(void **state)
{
    START_SERVER(.call_bytes_max = 4 * MIB);
    dial(NO_WINDOW);
    for (uint32_t id = 1; raw.seen[NGHTTP2_RST_STREAM] == 0; id += 2) {
        assert_true(id < 200000);
        add(NGHTTP2_HEADERS, WHOLE, id, BYTES("\x83" HOST "\x04\x23" SERVICE "UnaryCall" AS_GRPC));
        add(NGHTTP2_DATA, END, id, BYTES("\0\0\0\0\4\x10\xc0\x84\x3d")); /* for 1 MB */
        read_until(raw.seen[NGHTTP2_HEADERS] > id / 2 || raw.seen[NGHTTP2_RST_STREAM] != 0);
        assert_in_range(chassis_server_calls_in_flight(rig.server), 0, 8);
        poll(NULL, 0, raw.ends != 0 ? 10 : 0); /* the pace of refused calls */
    }
    assert_true(is_served());
}

static void a_client_that_does_not_read_its_socket_is_cut_off(void **state)
{
    start_with((struct chassis_http_options){.idle_timeout_ms = 200, .upload_timeout_ms = 600000},
               (struct chassis_server_options){.send_timeout_ms = 200});
    dial(BYTES("\0\4\x7f\0\0\0"));
    add(NGHTTP2_WINDOW_UPDATE, 0, 0, BYTES("\x7f\0\0\0"));
    add(NGHTTP2_HEADERS, WHOLE | END, 1, BYTES(GET_POUR));
    read_until(raw.seen[NGHTTP2_DATA] != 0);
    test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
}

static void a_beginning_that_drips_is_cut_off(void **state)
{
    const struct chassis_view beginnings[] = {
        BYTES(PREFACE "\0\0\xc0\4\0\0\0\0\0"),                             /* settings */
        BYTES(PREFACE "\0\0\0\4\0\0\0\0\0\0\x40\0\1\4\0\0\0\1" GET_LIVEZ), /* a head */
        BYTES(PREFACE "\0\0\0\4\0\0\0\0\0\0\x40\0\x77\0\0\0\0\0"),         /* no request */
    };
    START(.idle_timeout_ms = 100);
    for (size_t k = 0; k < TEST_COUNT(beginnings); k++) {
        hang_up();
        raw.fd = raw_connect(rig.port);
        chassis_buf_append_view(&raw.out, beginnings[k]);
        for (int bytes = 0; !raw.closed; bytes++) {
            assert_true(bytes < 700);
            send_frames();
            chassis_buf_append_str(&raw.out, "\xba");
            if (poll(&(struct pollfd){.fd = raw.fd, .events = POLLIN}, 1, 20) == 1) {
                read_frame();
            }
        }
        chassis_buf_fini(&raw.out);
    }
}

/* ---- the end of a request ---- */

static void the_end_of_a_request_from_a_proxy_is_confirmed(void **state)
{
    const struct chassis_view heads[] = {
        BYTES(POST_INPUT AS_GRPC FORWARDED), BYTES(POST_INPUT AS_CONNECT FORWARDED),
        BYTES(POST_INPUT AS_WEB FORWARDED), BYTES(PUT_UP FORWARDED), BYTES(POST_TELL FORWARDED)};
    START();
    for (size_t k = 0; k < TEST_COUNT(heads); k++) {
        dial(NOTHING);
        for (uint32_t id = 1; id <= 3; id += 2) {
            add(NGHTTP2_HEADERS, WHOLE, id, heads[k]);
            add(NGHTTP2_DATA, 0, id, EMPTY_MESSAGE);
            add(NGHTTP2_DATA, END, id, NOTHING);
            read_until(raw.seen[NGHTTP2_PING] > id / 2 || raw.ends != 0);
            assert_int_equal(raw.ends, 0);
            if (id == 1) {
                add(NGHTTP2_RST_STREAM, 0, id, CANCEL);
            }
            add(NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0, chassis_view(raw.ping, sizeof raw.ping));
        }
        read_until(raw.ends != 0);
        assert_true(is_served());
        assert_int_equal(raw.ends, 1);
    }
}

static void an_early_answer_leaves_the_reset_to_the_client_at_first(void **state)
{
    START();
    dial(NOTHING);
    uint64_t begin_ns = chassis_os_monotonic_ns();
    add(NGHTTP2_HEADERS, WHOLE, 1, BYTES(POST_INPUT AS_GRPC));
    add(NGHTTP2_DATA, 0, 1, BYTES("\0\0\0\0\1\xff"));
    read_until(raw.seen[NGHTTP2_RST_STREAM] != 0);
    assert_int_equal(raw.ends, 1);
    assert_true(chassis_os_monotonic_ns() - begin_ns >= 900 * CHASSIS_NS_PER_MS);
}

static void a_request_that_ends_within_a_message_fails(void **state)
{
    const struct chassis_view cuts[] = {BYTES("\0\0\0\0\0\0\0\0\0\x09\x3a"), BYTES("\0\0\0\0\0\0")};
    START();
    for (size_t k = 0; k < TEST_COUNT(cuts); k++) {
        fetch("POST", SERVICE "StreamingInputCall", GRPC, cuts[k]);
        assert_contains(r->headers, "grpc-status: 13\n");
        fetch("POST", SERVICE "FullDuplexCall", GRPC, cuts[k]);
        assert_contains(r->headers, "grpc-status: 13\n");
        fetch("POST", SERVICE "StreamingInputCall", "content-type: application/connect+proto\n",
              cuts[k]);
        assert_contains(r->body + 5, "ends within a message");
        fetch("POST", SERVICE "StreamingInputCall", "content-type: application/grpc-web\n",
              cuts[k]);
        assert_contains(test_printf("%s%s", r->headers, r->body + 5), "ends within a message");
    }
}

/* ---- requests that HTTP/2 or gRPC forbids ---- */

static void a_malformed_request_fails_alone(void **state)
{
    const struct chassis_view heads[] = {
        BYTES(POST_INPUT AS_GRPC "\0\5Upper\1x"),
        BYTES(POST_INPUT AS_GRPC "\0\010if-match\3x\ny"),
        BYTES(POST_INPUT AS_GRPC "\0\3x y\1x"),
        BYTES(POST_INPUT AS_GRPC "\0\012connection\5close"),
        BYTES("\x83\x86\x01\0\x04\x2c" SERVICE "StreamingInputCall" AS_GRPC),
        BYTES("\x83\x86\x01\x06/run/x\x04\x2c" SERVICE "StreamingInputCall" AS_GRPC)};
    START();
    dial(NOTHING);
    for (uint32_t k = 0; k < TEST_COUNT(heads); k++) {
        add(NGHTTP2_HEADERS, WHOLE | END, 1 + 2 * k, heads[k]);
        assert_true(is_served());
        assert_int_equal(raw.seen[NGHTTP2_RST_STREAM], k + 1);
    }
    fetch("POST", SERVICE "EmptyCall", GRPC "grpc-timeout: soon\n", EMPTY_MESSAGE);
    assert_contains(r->headers, "grpc-status: 13\n");
    fetch("POST", SERVICE "EmptyCall", GRPC "grpc-timeout: 100000000m\n", EMPTY_MESSAGE);
    assert_contains(r->headers, "grpc-status: 0\n");
    fetch("POST", SERVICE "EmptyCall", ":authority: run%2Fx\n" GRPC "x: padded \n", EMPTY_MESSAGE);
    assert_contains(r->headers, "grpc-status: 0\n");
}

/* nghttp2 encodes the first letter with Huffman's code, and the second without. */
static void a_long_header_fails_alone(void **state)
{
    static const size_t sizes[] = {40000, 65536, 65537, 82047, 140000, 250000};
    START();
    struct request *other = begin("PUT", "/up/held", "", V("x"), false);
    for (size_t k = 0; k < 2 * TEST_COUNT(sizes); k++) {
        const char *big = test_printf("x: %s\n", test_repeat(k % 2 ? "~" : "y", sizes[k / 2]));
        fetch("POST", SERVICE "EmptyCall", test_printf("%s" GRPC, big), EMPTY_MESSAGE);
        assert_contains(r->headers, "grpc-status: 8\n");
        assert_int_equal(fetch("GET", "/livez", big, V("")), 431);
        assert_int_equal(fetch("POST", "/tell/a?q=b", "cookie: c=d\n", V("e")), 201);
        assert_string_equal(r->body, "a|b|localhost|c=d|e");
    }
    chassis_call_resume(held);
    assert_int_equal(await(&client, other), 204);
    stop(state);
    START_SERVER(.metadata_bytes_max = 200000); /* the changed value must not reach a handler */
    fetch("POST", SERVICE "EmptyCall", test_printf(GRPC "x: %s\n", test_repeat("~", 70000)),
          EMPTY_MESSAGE);
    assert_contains(r->headers, "grpc-status: 8\n");
}

static int stop_all(void **state)
{
    hang_up();
    return stop(state);
}
#define RAW_TEST(name) cmocka_unit_test_teardown(name, stop_all)

int main(void)
{
    const struct CMUnitTest tests[] = {
        RAW_TEST(frames_without_a_request_have_a_budget),
        cmocka_unit_test(frames_are_counted_however_they_are_cut),
        cmocka_unit_test(the_budget_is_raised_every_ten_seconds),
        RAW_TEST(requests_and_data_pay_for_their_frames),
        RAW_TEST(an_answer_is_not_dribbled),
        RAW_TEST(settings_are_few_and_cost_by_the_streams),
        RAW_TEST(resets_by_the_client_have_a_rate),
        RAW_TEST(a_reset_before_its_request_costs_no_other_call),
        RAW_TEST(provoked_resets_have_a_budget),
        RAW_TEST(streams_beyond_the_limit_are_refused_within_the_budget),
        RAW_TEST(a_head_has_few_frames),
        RAW_TEST(the_table_of_headers_does_not_grow),
        RAW_TEST(trailers_and_empty_headers_are_counted),
        RAW_TEST(shut_windows_give_way_when_memory_is_short),
        RAW_TEST(a_client_that_does_not_read_its_socket_is_cut_off),
        RAW_TEST(a_beginning_that_drips_is_cut_off),
        RAW_TEST(the_end_of_a_request_from_a_proxy_is_confirmed),
        RAW_TEST(an_early_answer_leaves_the_reset_to_the_client_at_first),
        RAW_TEST(a_request_that_ends_within_a_message_fails),
        RAW_TEST(a_long_header_fails_alone),
        RAW_TEST(a_malformed_request_fails_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
