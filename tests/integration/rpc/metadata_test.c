/* What travels beside the messages: headers, trailers, the trace and the details of an error. */
#include "fixture.h"

static struct result r; /* of the latest call */

static void metadata_that_no_header_can_carry_is_dropped(void **state)
{
    static const char bytes[] = {0x01, 0x1f, ' ', '~', 0x7f, (char)0x80, (char)0xff};
    for (size_t at = 1; at <= 10; at += 3) {
        for (size_t i = 0; i < sizeof bytes; i++) {
            char value[] = "twelve bytes";
            value[at] = bytes[i];
            const struct chassis_metadata md = {"x-probe", value};
            const struct chassis_call_options options = {.metadata = &md, .n_metadata = 1};
            assert_ok(probe(rig.client, "Echo", "x", &options, &r));
            assert_string_equal(r.details, bytes[i] == ' ' || bytes[i] == '~' ? value : "");
        }
    }
}

static void metadata_trace_and_details_travel(void **state)
{
    const struct chassis_metadata md[] = {
        {"x-probe", "value"},
        {"traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}};
    const struct chassis_call_options options = {.metadata = md, .n_metadata = 1};
    probe(rig.client, "Echo", "x", &options, &r);
    assert_string_equal(r.details, "value");
    assert_int_equal(strlen(r.trailer), 32);
    assert_int_equal(probe(rig.client, "Fail", "5", NULL, &r), CHASSIS_NOT_FOUND);
    assert_string_equal(r.text, "failed with 5 as asked");
    assert_true(r.details_len > 0);
    probe(rig.client, "Fail", "5\xfc\x1b", NULL, &r); /* what a client sent is shown to it */
    assert_string_equal(r.text, "failed with 5\\xfc\\x1b as asked");
    assert_non_null(memmem(r.details, r.details_len, "google.protobuf.StringValue", 27));
    assert_non_null(memmem(r.details, r.details_len, "detail of it", 12));
}

static void a_handler_sees_every_header_and_passes_on_an_any(void **state)
{
    const struct chassis_metadata md[] = {{"x-many", "one"}, {"x-many", "two"}};
    const struct chassis_call_options options = {.metadata = md, .n_metadata = 2};
    assert_ok(probe(rig.client, "Tell", "", &options, &r));
    assert_string_equal(r.first, "one;two;");
    assert_int_equal(probe(rig.client, "Tell", "", NULL, &r), CHASSIS_NOT_FOUND);
    assert_non_null(memmem(r.details, r.details_len, "type.googleapis.com/a.B\x12\3\1\0\2", 28));
}

/* W3C Trace Context: with the trace it came with, several headers as one. */
static void the_tracestate_goes_on_with_the_trace(void **state)
{
    const struct chassis_metadata md[] = {{"tracestate", "congo=t61rcWkgMzE"},
                                          {"tracestate", "rojo=00f067aa0ba902b7"}};
    const struct chassis_call_options in = {.metadata = md, .n_metadata = 2};
    static struct result parked;
    probe_park(rig.client, &in, &parked);
    const struct chassis_call_options out = {.parent = probe_parked_call()};
    assert_ok(probe(rig.client, "Tell", "", &out, &r));
    assert_string_equal(r.first, "congo=t61rcWkgMzE,rojo=00f067aa0ba902b7;");
    probe_release();
    result_wait(&parked);
}

static void request_headers_may_repeat_and_take_any_bytes(void **state)
{
    const struct chassis_pair headers[] = {
        {"x-many", V("one")}, {"x-many", V("two")}, {"x-raw-bin", chassis_view("\0\1\2", 3)}};
    const struct chassis_call_options options = {.headers = headers, .n_headers = 3};
    struct chassis_client_stream *s = probe_open(rig.client, "Tell", &options, &r);
    assert_ok(chassis_stream_send_bytes(s, V("")));
    chassis_stream_half_close(s);
    assert_ok(result_wait(&r));
    assert_int_equal(r.raw_len, 12);
    assert_memory_equal(r.raw, "one;two;\0\1\2;", 12);
}

struct early {
    struct result r; /* first: what the other callbacks fill in */
    atomic_uint headers, messages_before;
};

static void on_early_headers(struct chassis_client_stream *stream,
                             const struct chassis_pair *headers, size_t n, void *data)
{
    struct early *e = data;
    assert_true(n >= 1);
    assert_string_equal(headers[0].key, "x-early");
    e->messages_before = e->r.messages;
    e->headers++;
}

static void headers_are_read_before_the_first_message(void **state)
{
    const struct chassis_call_options options = {.on_headers = on_early_headers};
    for (unsigned i = 0; i < 2; i++) { /* with nothing behind them yet, and with a message */
        struct early e = {0};
        struct chassis_client_stream *s = NULL;
        result_init(&e.r);
        assert_ok(chassis_stream_open_path(rig.client, "/draft.test.Probe/Early", &options,
                                           &result_stream, &e, &s, NULL));
        assert_ok(chassis_stream_send_bytes(s, V(i == 0 ? "" : "more")));
        test_wait_until(e.headers == 1);
        assert_int_equal(e.messages_before, 0);
        if (i == 0) {
            assert_false(e.r.done);
            chassis_stream_cancel(s);
        }
        assert_int_equal(result_wait(&e.r), i == 0 ? CHASSIS_CANCELLED : 0);
        assert_int_equal(e.r.messages, i);
    }
    test_wait_until(probe_parked() == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(metadata_trace_and_details_travel),
        TEST(metadata_that_no_header_can_carry_is_dropped),
        TEST(the_tracestate_goes_on_with_the_trace),
        TEST(request_headers_may_repeat_and_take_any_bytes),
        TEST(headers_are_read_before_the_first_message),
        TEST(a_handler_sees_every_header_and_passes_on_an_any),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
