/* What a line makes of a server's frames. Above all, it never takes a call that may have run for one
 * that has not. */
#include "test.h"

#include "base/bytes.h"
#include "lib/scripted_line.h"
#include "os/os.h"

enum { END_STREAM = 1, END_HEADERS = 4 };

static struct scripted_line s;

static void send_frame(uint8_t type, uint8_t flags, uint32_t stream, struct chassis_view payload)
{
    uint8_t head[10] = {[4] = type, [5] = flags};
    struct chassis_buf *frame = test_buf();
    chassis_put_be32(head, (uint32_t)payload.len);
    chassis_put_be32(head + 6, stream);
    chassis_buf_append(frame, head + 1, sizeof head - 1);
    chassis_buf_append_view(frame, payload);
    scripted_send(&s, frame->data, frame->len);
}

static void send_numbers(uint8_t type, uint32_t stream, size_t n, uint32_t first, uint32_t second)
{
    uint8_t bytes[8];
    chassis_put_be32(bytes, first);
    chassis_put_be32(bytes + 4, second);
    send_frame(type, 0, stream, chassis_view(bytes, 4 * n));
}

static void send_field(uint32_t stream, uint8_t flags, const char *name, const char *value)
{
    struct chassis_buf *block = test_buf();
    chassis_buf_append_byte(block, 0);
    chassis_buf_printf(block, "%c%s%c%s", (int)strlen(name), name, (int)strlen(value), value);
    send_frame(NGHTTP2_HEADERS, flags | END_HEADERS, stream, chassis_buf_view(block));
}

static void answer(uint32_t stream, struct chassis_view body)
{
    send_field(stream, 0, ":status", "200");
    send_frame(NGHTTP2_DATA, 0, stream, body);
    send_field(stream, END_STREAM, "grpc-status", "0");
}

static struct rpc_transport_call *send_call(size_t len)
{
    struct rpc_transport_call *call = scripted_call(&s, len);
    line_flush(s.line);
    return call;
}

static void assert_ended(const struct rpc_transport_call *call, int code, bool has_not_run)
{
    struct rpc_status status = line_reply_get_status(&call->reply);
    assert_true(call->is_over);
    assert_int_equal(status.code, code);
    assert_int_equal(call->unsent || status.origin == RPC_REFUSED, has_not_run);
}

static void assert_answered(const struct rpc_transport_call *call, const char *text)
{
    struct chassis_view message;
    assert_ended(call, 0, false);
    assert_true(line_reply_get_message(&call->reply, &message));
    assert_true(chassis_view_eq(message, V(text)));
}

static void answers_find_their_calls_in_any_order(void **state)
{
    const struct rpc_transport_call *first = send_call(1), *second = send_call(0);
    answer(3, chassis_view("\0\0\0\0\1b", 6));
    assert_false(first->is_over);
    answer(1, chassis_view("\0\0\0\0\1a", 6));
    assert_answered(first, "a");
    assert_answered(second, "b");
    assert_true(line_takes_call(s.line));
}

static void only_calls_beyond_a_goaway_have_not_run(void **state)
{
    const struct rpc_transport_call *seen = send_call(1), *unseen = send_call(1);
    send_numbers(NGHTTP2_GOAWAY, 0, 2, INT32_MAX, 0);
    assert_false(line_takes_call(s.line) || unseen->is_over);
    send_numbers(NGHTTP2_GOAWAY, 0, 2, 1, 0);
    assert_ended(unseen, CHASSIS_UNAVAILABLE, true);
    scripted_hang_up(&s);
    assert_ended(seen, CHASSIS_UNAVAILABLE, false);
    assert_int_equal(s.n_losses, 1);
}

static void a_stream_that_is_refused_after_its_head_may_have_run(void **state)
{
    const struct rpc_transport_call *call = send_call(1);
    send_field(1, 0, ":status", "200");
    send_numbers(NGHTTP2_RST_STREAM, 1, 1, NGHTTP2_REFUSED_STREAM, 0);
    assert_ended(call, CHASSIS_INTERNAL, false);
}

static void a_broken_line_has_sent_only_what_its_socket_took(void **state)
{
    const struct rpc_transport_call *whole = send_call(10), *cut = send_call(70000);
    close(s.server);
    s.server = -1;
    const struct rpc_transport_call *late = send_call(0);
    scripted_hang_up(&s);
    assert_ended(whole, CHASSIS_UNAVAILABLE, false);
    assert_ended(cut, CHASSIS_UNAVAILABLE, true);
    assert_ended(late, CHASSIS_UNAVAILABLE, true);
}

static void a_request_that_the_socket_refuses_is_unsent(void **state)
{
    close(s.server);
    s.server = -1;
    const struct rpc_transport_call *call = send_call(10);
    scripted_hang_up(&s);
    assert_ended(call, CHASSIS_UNAVAILABLE, true);
}

/* The line goes on, so those bytes leave later. */
static void a_cancelled_request_behind_a_full_socket_may_still_run(void **state)
{
    struct rpc_transport_call *call = scripted_call(&s, 10);
    while (send(s.line->net.socket.fd, "x", 1, 0) == 1) {
    }
    line_flush(s.line);
    assert_int_not_equal(net_connection_unsent(&s.line->net), 0);
    line_reset_call(call, CHASSIS_UNAVAILABLE, "the server does not answer");
    assert_ended(call, CHASSIS_UNAVAILABLE, false);
    assert_false(line_takes_call(s.line));
}

static void an_answer_without_a_bound_ends_only_its_call(void **state)
{
    const struct rpc_transport_call *large = send_call(1), *two = send_call(1),
                                    *wordy = send_call(1);
    send_field(1, 0, ":status", "200");
    send_frame(NGHTTP2_DATA, 0, 1, chassis_view("\0\xff\xff\xff\xff", 5));
    assert_ended(large, CHASSIS_RESOURCE_EXHAUSTED, false);
    answer(3, chassis_view("\0\0\0\0\0\0\0\0\0\0", 10));
    assert_ended(two, CHASSIS_INTERNAL, false);
    for (unsigned i = 0; i < 3000 && !wordy->is_over; i++) {
        send_field(5, 0, "x-more", test_printf("%100d", 0));
    }
    assert_ended(wordy, CHASSIS_RESOURCE_EXHAUSTED, false);
    assert_true(line_takes_call(s.line));
}

static void an_answer_that_is_not_whole_is_no_success(void **state)
{
    const struct rpc_transport_call *cut = send_call(1), *open = send_call(1), *page = send_call(1);
    answer(1, chassis_view("\0\0\0\0\2a", 6));
    assert_ended(cut, CHASSIS_INTERNAL, false);
    send_field(3, 0, ":status", "200");
    send_frame(NGHTTP2_DATA, END_STREAM, 3, chassis_view("\0\0\0\0\1a", 6));
    assert_ended(open, CHASSIS_UNKNOWN, false);
    send_field(5, 0, ":status", "503");
    send_frame(NGHTTP2_DATA, END_STREAM, 5, V("<html>"));
    assert_ended(page, CHASSIS_UNAVAILABLE, false);
}

static void a_line_keeps_to_the_servers_limit_of_streams(void **state)
{
    send_frame(NGHTTP2_SETTINGS, 0, 0, chassis_view("\0\3\0\0\0\1", 6));
    send_call(1);
    assert_false(line_takes_call(s.line));
    answer(1, chassis_view("\0\0\0\0\0", 5));
    assert_true(line_takes_call(s.line));
}

static void a_line_ends_with_its_last_stream_id(void **state)
{
    assert_ok(nghttp2_session_set_next_stream_id(s.line->session, INT32_MAX));
    const struct rpc_transport_call *call = send_call(1);
    assert_false(line_takes_call(s.line));
    answer(INT32_MAX, chassis_view("\0\0\0\0\1a", 6));
    assert_answered(call, "a");
    assert_false(line_takes_call(s.line));
}

static bool is_after_watch(bool (*holds)(void))
{
    line_watch_silence(s.line);
    line_flush(s.line);
    return holds();
}

static bool is_pinged(void)
{
    return s.line->pinged_ns != 0;
}

static bool is_broken(void)
{
    return s.line->state == LINE_BROKEN;
}

static void a_silent_server_is_pinged_and_then_given_up(void **state)
{
    const struct rpc_transport_call *call = send_call(1);
    test_wait_until(is_after_watch(is_pinged));
    send_frame(NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0, chassis_view("\0\0\0\0\0\0\0\0", 8));
    assert_false(is_pinged() || call->is_over);
    test_wait_until(is_broken() || is_after_watch(is_broken));
    assert_ended(call, CHASSIS_UNAVAILABLE, false);
}

static void a_server_that_breaks_the_protocol_ends_all_calls(void **state)
{
    const struct rpc_transport_call *call = send_call(1);
    send_frame(NGHTTP2_DATA, 0, 0, V("on no stream"));
    assert_ended(call, CHASSIS_UNAVAILABLE, false);
}

static int set_up(void **state)
{
    scripted_open(&s);
    return 0;
}

static int tear_down(void **state)
{
    scripted_close(&s);
    return 0;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(answers_find_their_calls_in_any_order),
        TEST(only_calls_beyond_a_goaway_have_not_run),
        TEST(a_stream_that_is_refused_after_its_head_may_have_run),
        TEST(a_broken_line_has_sent_only_what_its_socket_took),
        TEST(a_request_that_the_socket_refuses_is_unsent),
        TEST(a_cancelled_request_behind_a_full_socket_may_still_run),
        TEST(an_answer_without_a_bound_ends_only_its_call),
        TEST(an_answer_that_is_not_whole_is_no_success),
        TEST(a_line_keeps_to_the_servers_limit_of_streams),
        TEST(a_line_ends_with_its_last_stream_id),
        TEST(a_silent_server_is_pinged_and_then_given_up),
        TEST(a_server_that_breaks_the_protocol_ends_all_calls),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
