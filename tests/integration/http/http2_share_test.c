/* One client gets only its share of the server's memory, time and connections. */
#include "http2_rig.h"

#include <errno.h>
#include <sys/ioctl.h>

#include "lib/adopt.h"
#include "net/first_bytes.h"

#define CONNECT               "content-type: application/connect+proto\n"
#define BYTES(s)              chassis_view(s, sizeof(s) - 1)
#define ONE_MILLION_ZEROES    BYTES("\0\0\0\0\4\x10\xc0\x84\x3d")       /* for UnaryCall */
#define STREAM_OF_ONE_MILLION BYTES("\0\0\0\0\6\x12\4\x08\xc0\x84\x3d") /* for the streams */
/* Headers in HPACK. */
#define NO_PATH   "\x83\x86\x01\x09localhost"
#define POST_TELL NO_PATH "\x04\x05/tell"
#define GET_POUR  "\x82\x86\x01\x09localhost\x04\x05/pour"
enum { NEVER_MS = 600000 };

/* ---- what the server holds ---- */

static struct {
    size_t streams, heads, buffers, received, unsent, permitted;
} seen;

static int look_on_loop(void *data)
{
    struct http2 *h2 = rig.http->http2->threads[0];
    memset(&seen, 0, sizeof seen);
    if (h2 == NULL) {
        return 0;
    }
    seen.permitted = h2->permitted_bytes;
    chassis_list_foreach (at, &h2->connections) {
        struct http2_connection *c = chassis_list_entry(at, struct http2_connection, link);
        seen.unsent += net_connection_unsent(&c->net);
        chassis_list_foreach (it, &c->streams) {
            struct http2_stream *s = chassis_list_entry(it, struct http2_stream, link);
            pthread_mutex_lock(&s->lock);
            seen.streams++;
            seen.heads += s->text.len;
            seen.received += s->received;
            seen.buffers += s->in.cap + s->out.cap;
            pthread_mutex_unlock(&s->lock);
            if (s->exchange != NULL) {
                pthread_mutex_lock(&s->exchange->mutex);
                seen.buffers += s->exchange->out.cap;
                pthread_mutex_unlock(&s->exchange->mutex);
            }
        }
    }
    return 0;
}
#define look_until(condition)                                                                      \
    test_wait_until((chassis_loop_call(loop, look_on_loop, NULL), (condition)))

static void start_on_loop(struct chassis_server_options server)
{
    assert_ok(chassis_loop_start("loop", &loop, NULL));
    start_with((struct chassis_http_options){.loop = loop, .idle_timeout_ms = NEVER_MS}, server);
}
#define START_ON_LOOP(...) start_on_loop((struct chassis_server_options){__VA_ARGS__})

/* ---- connections without a client library ---- */

/* The server takes the other end of the result for a client on another machine. */
static int adopt(int *ret_other)
{
    int fds[2];
    assert_ok(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds));
    adopt_socket(rig.http, fds[1], "192.0.2.1");
    if (ret_other != NULL) {
        *ret_other = fds[1];
    }
    return fds[0];
}

static void send_all(int fd, struct chassis_view bytes)
{
    assert_int_equal(send(fd, bytes.data, bytes.len, MSG_NOSIGNAL), bytes.len);
}

/* With the widest windows. */
static void greet(int fd)
{
    send_all(fd, BYTES("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                       "\0\0\6\4\0\0\0\0\0\0\4\x7f\0\0\0"
                       "\0\0\4\10\0\0\0\0\0\x7f\0\0\0"));
}

/* Heads with `times` headers of 4,000 bytes each. Only the first one is spelled out. */
static void send_heads(int fd, uint32_t first_id, unsigned n, const char *fields, unsigned times)
{
    struct chassis_buf out = {0};
    for (unsigned i = 0; i < n; i++) {
        size_t at = out.len;
        chassis_buf_append(&out, "...\1\5....", 9);
        chassis_buf_append_str(&out, fields);
        for (unsigned k = 0; k < times; k++) {
            chassis_buf_append_str(
                &out,
                i + k != 0 ? "\xbe" : test_printf("\x40\1x\x7f\xa1\x1e%s", test_repeat("v", 4000)));
        }
        chassis_put_be32(out.data + at, (uint32_t)(out.len - at - 9) << 8 | NGHTTP2_HEADERS);
        chassis_put_be32(out.data + at + 5, first_id + 2 * i);
    }
    send_all(fd, chassis_buf_view(&out));
    chassis_buf_fini(&out);
}

/* Discards what has come. */
static bool is_closed(int fd)
{
    char bytes[4096];
    ssize_t n;
    while ((n = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT)) > 0) {
    }
    return n == 0 || errno != EAGAIN;
}

/* ---- heads ---- */

static void heads_of_a_client_that_does_not_read_have_a_quota(void **state)
{
    START_ON_LOOP(.partial_bytes_max = MIB);
    int fd = adopt(NULL);
    greet(fd);
    send_heads(fd, 1, 1, GET_POUR, 0);
    look_until(seen.unsent != 0);
    send_heads(fd, 3, 100, POST_TELL, 7);
    send_heads(fd, 203, 100, NO_PATH, 7);
    look_until(seen.streams == 201);
    assert_in_range(seen.heads, 28000, MIB / 4);
    assert_int_equal(fetch("GET", "/livez", test_printf("x: %s\n", test_repeat("v", 20000)), V("")),
                     200);
    close(fd);
}

static void heads_that_expand_cost_their_connection(void **state)
{
    START_ON_LOOP(0);
    int huge = adopt(NULL), many = adopt(NULL);
    greet(huge);
    greet(many);
    send_heads(huge, 1, 40, NO_PATH, 70);
    send_heads(many, 1, 110, NO_PATH, 9);
    test_wait_until(is_closed(huge));
    test_wait_until(is_closed(many));
    close(huge);
    close(many);
}

enum { BUSY = 30 };
static int busy[BUSY], busy_at_server[BUSY];
static atomic_int unread = -1;

static int count_unread(void *data)
{
    int n = 0;
    for (int i = 0, bytes = 0; i < BUSY; i++) {
        n += ioctl(busy_at_server[i], FIONREAD, &bytes) == 0 && bytes != 0;
    }
    return n;
}

static void in_the_next_round(struct chassis_task *task)
{
    unread = count_unread(NULL);
}

static void after_the_connections(struct chassis_task *task)
{
    static struct chassis_task next = {.run = in_the_next_round};
    chassis_post(chassis_loop_executor(loop), &next);
}

static int connect_all_at_once(void *data)
{
    static struct chassis_task after = {.run = after_the_connections};
    for (int i = 0; i < BUSY; i++) {
        busy[i] = adopt(&busy_at_server[i]);
        greet(busy[i]);
        send_heads(busy[i], 1, 25, NO_PATH, 70);
    }
    chassis_post(chassis_loop_executor(loop), &after);
    return 0;
}

static void tasks_of_the_loop_run_between_long_reads(void **state)
{
    START_ON_LOOP(0);
    chassis_loop_call(loop, connect_all_at_once, NULL);
    test_wait_until(unread >= 0);
    assert_true(unread > 0);
    test_wait_until(chassis_loop_call(loop, count_unread, NULL) == 0);
    for (int i = 0; i < BUSY; i++) {
        close(busy[i]);
    }
}

/* ---- buffers ---- */

static void the_last_bytes_of_an_answer_keep_no_large_buffer(void **state)
{
    const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 1000000};
    START_ON_LOOP(0);
    client.deaf = true;
    assert_ok(nghttp2_submit_settings(client.session, 0, &window, 1));
    assert_ok(nghttp2_session_set_local_window_size(client.session, 0, 0, 8 * MIB));
    begin("POST", SERVICE "UnaryCall", GRPC, ONE_MILLION_ZEROES, false);
    pump_until(&client, r->body_len == 1000000);
    begin("POST", SERVICE "StreamingOutputCall", CONNECT, STREAM_OF_ONE_MILLION, false);
    pump_until(&client, r->body_len == 1000000);
    look_until(seen.streams == 2);
    assert_in_range(seen.buffers, 1, 200000);
}

static void the_first_byte_of_a_message_keeps_no_large_buffer(void **state)
{
    START_ON_LOOP(0);
    begin("POST", SERVICE "StreamingInputCall", GRPC, chassis_view(message_of(MIB).data, MIB + 6),
          true);
    pump_until(&client, r->upload.len == 0);
    look_until(seen.received == MIB + 6 && seen.buffers < 100000);
}

static void a_deadline_ends_an_answer_that_is_not_read(void **state)
{
    START();
    client.deaf = true;
    begin("POST", SERVICE "UnaryCall", GRPC "grpc-timeout: 200m\n", ONE_MILLION_ZEROES, false);
    begin("POST", SERVICE "StreamingOutputCall", GRPC "grpc-timeout: 200m\n", STREAM_OF_ONE_MILLION,
          false);
    pump_until(&client, requests[0].closed && requests[1].closed);
    test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
}

/* ---- permits ---- */

static void an_envelope_alone_gets_no_permit(void **state)
{
    START_ON_LOOP(0);
    begin("POST", SERVICE "EmptyCall", GRPC, chassis_view(message_of(MIB).data, 5), true);
    pump_until(&client, r->upload.len == 0);
    assert_int_equal(fetch("GET", "/livez", "", V("")), 200);
    look_until(seen.received == 5);
    assert_int_equal(seen.permitted, 0);
}

/* There are two permits, and 64 streams may wait. */
static void one_connection_cannot_take_all_permits(void **state)
{
    static struct request stalled[80];
    struct client greedy;
    START_ON_LOOP(.call_bytes_max = 4 * MIB);
    struct chassis_view whole = message_of(MIB - 5);
    client_open(&greedy);
    for (size_t i = 0; i < TEST_COUNT(stalled); i++) {
        stalled[i] =
            (struct request){.upload = chassis_view(whole.data, 20000), .stays_open = true};
        submit(&greedy, &stalled[i], "POST", SERVICE "EmptyCall", GRPC);
    }
    await(&greedy, &stalled[TEST_COUNT(stalled) - 1]);
    fetch("POST", SERVICE "EmptyCall", GRPC, whole);
    client_close(&greedy);
    assert_contains(r->headers, "grpc-status: 0\n");
}

/* ---- connections and callers ---- */

static void a_stream_of_connect_ends_when_its_client_is_gone(void **state)
{
    start_with((struct chassis_http_options){.upload_timeout_ms = 50, .idle_timeout_ms = NEVER_MS},
               (struct chassis_server_options){.keepalive_ms = 50, .keepalive_timeout_ms = 50});
    begin("POST", SERVICE "FullDuplexCall", CONNECT, V(""), true);
    pump(&client);
    test_wait_until(is_closed(client.fd));
    test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
}

static void few_connections_wait_beyond_the_limit(void **state)
{
    int fds[400], open = 0;
    START(.connections_max = 1);
    for (size_t i = 0; i < TEST_COUNT(fds); i++) {
        const uint8_t first = i + 1 < TEST_COUNT(fds) ? 'G' : NET_PEER_BYTE;
        fds[i] = raw_connect(rig.port);
        send(fds[i], &first, 1, MSG_NOSIGNAL);
    }
    test_wait_until(is_closed(fds[TEST_COUNT(fds) - 1])); /* all are accepted */
    for (size_t i = 0; i < TEST_COUNT(fds); i++) {
        open += !is_closed(fds[i]);
    }
    for (size_t i = 0; i < TEST_COUNT(fds); i++) {
        close(fds[i]);
    }
    assert_in_range(open, 0, 300);
}

static void a_remote_caller_cannot_choose_its_address(void **state)
{
    START_SERVER(.caller_rate = 1);
    close(client.fd);
    client.fd = adopt(NULL);
    for (int i = 0, status = 200; status != 429; i++) {
        assert_int_equal(status, 200);
        assert_true(i < 50);
        status = fetch("POST", SERVICE "EmptyCall",
                       test_printf(JSON "x-forwarded-for: 198.51.100.%d\n", i), V("{}"));
    }
}

static void only_workers_compress_streams_unasked(void **state)
{
    const struct chassis_view request = BYTES("\0\0\0\0\5\x12\3\x08\x80\x20"); /* 4 KiB */
    START();
    fetch("POST", SERVICE "FullDuplexCall", CONNECT "connect-accept-encoding: gzip\n", request);
    assert_int_equal(r->body[0], CONNECT_COMPRESSED);
    fetch("POST", SERVICE "StreamingOutputCall", CONNECT "connect-accept-encoding: gzip\n",
          request);
    assert_int_equal(r->body[0], 0);
    assert_true(r->body_len > 4096);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(heads_of_a_client_that_does_not_read_have_a_quota),
        TEST(heads_that_expand_cost_their_connection),
        TEST(tasks_of_the_loop_run_between_long_reads),
        TEST(the_last_bytes_of_an_answer_keep_no_large_buffer),
        TEST(the_first_byte_of_a_message_keeps_no_large_buffer),
        TEST(an_envelope_alone_gets_no_permit),
        TEST(one_connection_cannot_take_all_permits),
        TEST(a_stream_of_connect_ends_when_its_client_is_gone),
        TEST(few_connections_wait_beyond_the_limit),
        TEST(a_remote_caller_cannot_choose_its_address),
        TEST(only_workers_compress_streams_unasked),
        TEST(a_deadline_ends_an_answer_that_is_not_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
