/* Events coming in by gRPC: Producer.Produce, EventService.Publish and PublishStream. */
#include "rig.h"

#include "base/bytes.h"
#include "catalyst/rpc/producer_batch.h"
#include "catalyst/event/build.h"

static void send_raw(struct tap *tap, struct chassis_view event)
{
    struct chassis_buf request = {0};
    chassis_buf_append_byte(&request, 1 << 3 | 2);
    chassis_buf_append_block(&request, event);
    tap_send_bytes(tap, chassis_buf_view(&request));
    chassis_buf_fini(&request);
}

static void send_event(struct tap *tap, unsigned n, const char *source, const char *data)
{
    send_raw(tap, rig_event(n, source, NULL, data));
}

/* Events 1 … n. */
static void send_events(struct tap *tap, unsigned n, const char *data)
{
    for (unsigned i = 1; i <= n; i++) {
        send_event(tap, i, NULL, data);
    }
}

/* Answers i … of events numbered from `first`, all stored. */
static void expect_stored(struct tap *tap, size_t i, unsigned first, unsigned n)
{
    for (unsigned k = 0; k < n; k++) {
        char id[16];
        snprintf(id, sizeof id, "%u", first + k);
        const ACTORS(ProduceResponse) *res = tap_message(tap, i + k);
        assert_string_equal(res->id, id);
        assert_null(res->refusal);
    }
}

/* How many events a stream holds, read page by page. Their ids must rise. */
static size_t stored_ids(const char *stream)
{
    size_t n = 0;
    unsigned last = 0;
    for (unsigned from = 1;;) {
        const EV(ReadResponse) *res = rig_call(
            RPC(event, read), "{'stream':'%s','start':{'sequence':%u},'limit':1000}", stream, from);
        if (res->n_deliveries == 0) {
            return n;
        }
        for (size_t i = 0; i < res->n_deliveries; i++, n++) {
            unsigned id = (unsigned)atoi(res->deliveries[i]->event->id);
            assert_true(id > last);
            last = id;
        }
        from = (unsigned)res->next_sequence;
    }
}

static void every_event_is_answered_by_its_id_in_order(void **state)
{
    enum { N = 20000 };
    struct tap tap;
    tap_open(&tap, &actors_producer_produce_method);
    send_events(&tap, N, "some data");
    expect_stored(&tap, 0, 1, N);
    assert_int_equal(tap_end(&tap), 0);
    assert_int_equal(stored_ids("default"), N);
}

static void a_bad_event_is_refused_by_rule_and_the_stream_goes_on(void **state)
{
    struct tap tap;
    struct chassis_buf event = {0};
    tap_open(&tap, &actors_producer_produce_method);
    send_event(&tap, 1, NULL, NULL);
    chassis_buf_append_view(&event, rig_event(2, NULL, NULL, NULL));
    cat_build_attribute(&event, V("Not-A-Name"),
                        &(struct cat_value){.type = CAT_STRING, .text = V("x")});
    send_raw(&tap, chassis_buf_view(&event));
    send_raw(&tap, chassis_view("\xff\xff\xff", 3));
    tap_send_bytes(&tap, chassis_view(NULL, 0));       /* no event at all */
    tap_send_bytes(&tap, chassis_view("\x0a\x7f", 2)); /* no ProduceRequest */
    send_event(&tap, 3, NULL, NULL);
    tap_wait(&tap, 6);
    expect_stored(&tap, 0, 1, 1);
    static const struct {
        const char *id, *text;
    } refused[] = {{"2", "rule 'attribute-name'"},
                   {"", "rule 'wire-format'"},
                   {"", "field 'message' stands in the request 0 times"},
                   {"", "rule 'wire-format'"}};
    for (unsigned i = 0; i < 4; i++) {
        const ACTORS(ProduceResponse) *res = tap_message(&tap, i + 1);
        assert_string_equal(res->id, ""); /* so that nobody takes it for an acknowledgement */
        assert_non_null(res->refusal);
        assert_string_equal(res->refusal->id, refused[i].id);
        assert_int_equal(res->refusal->code, 3);
        assert_contains(res->refusal->text, refused[i].text);
    }
    expect_stored(&tap, 5, 3, 1);
    assert_int_equal(tap_end(&tap), 0);
    assert_int_equal(stored_ids("default"), 2);
    chassis_buf_fini(&event);
}

/* However many are gathered on their way: each is refused for its own size. */
static void an_event_too_large_for_its_stream_is_refused_in_its_place(void **state)
{
    enum { N = 300 };
    struct tap tap;
    rig_call(RPC(stream, create),
             "{'config':{'name':'small','takes':[{'source':'/small'}],'eventBytesMax':200}}");
    tap_open(&tap, &actors_producer_produce_method);
    for (unsigned i = 1; i <= N; i++) { /* every third is too large, none like another */
        send_event(&tap, i, i % 3 == 0 ? "/small" : "/else", test_repeat("x", i));
    }
    tap_wait(&tap, N);
    unsigned refusals = 0;
    for (unsigned i = 1; i <= N; i++) {
        const ACTORS(ProduceResponse) *res = tap_message(&tap, i - 1);
        size_t len = rig_event(i, "/small", NULL, test_repeat("x", i)).len;
        assert_int_equal(res->refusal != NULL, i % 3 == 0 && len > 200);
        if (res->refusal != NULL) {
            const char *expected = test_printf("event_bytes_max: %zu bytes, stream 'small'", len);
            assert_int_equal(atoi(res->refusal->id), i);
            assert_int_equal(strncmp(res->refusal->text, expected, strlen(expected)), 0);
            refusals++;
        } else {
            assert_int_equal(atoi(res->id), i);
        }
    }
    assert_in_range(refusals, 20, 90);
    assert_int_equal(tap_end(&tap), 0);
}

static void an_event_sent_again_is_acknowledged_and_stored_once(void **state)
{
    struct tap tap;
    tap_open(&tap, &actors_producer_produce_method);
    for (unsigned round = 0; round < 3; round++) {
        send_events(&tap, 100, NULL);
        expect_stored(&tap, (size_t)round * 100, 1, 100);
    }
    assert_int_equal(tap_end(&tap), 0);
    assert_int_equal(stored_ids("default"), 100);
}

/* An event whose answer is long: its id is its number in 200 digits. */
static void long_id_request(struct chassis_buf *out, unsigned n)
{
    char id[201];
    struct chassis_buf event = {0};
    snprintf(id, sizeof id, "%0200u", n);
    struct cat_event_parts parts = {.id = V(id), .source = V("/test"), .type = V("test.type")};
    cat_event_build(&parts, &event);
    chassis_buf_clear(out);
    chassis_buf_append_byte(out, 1 << 3 | 2);
    chassis_buf_append_block(out, chassis_buf_view(&event));
    chassis_buf_fini(&event);
}

static void a_client_that_does_not_read_is_held_back_and_loses_nothing(void **state)
{
    enum { N = 100000 };
    static struct tap tap; /* its callback may wait while the test fails */
    struct chassis_buf request = {0};
    unsigned sent = 0;
    tap_open(&tap, &actors_producer_produce_method);
    tap_pause(&tap, true);
    for (unsigned refused = 0; refused < 500 && sent < N;) { /* half a second without room */
        long_id_request(&request, sent + 1);
        int rc = chassis_stream_send_bytes(tap.stream, chassis_buf_view(&request));
        sent += rc == 0;
        refused = rc == 0 ? 0 : refused + 1;
        if (rc != 0) {
            poll(NULL, 0, 1);
        }
    }
    tap_pause(&tap, false);
    assert_true(sent > 0 && sent < N); /* what the server takes in is bounded */
    tap_wait(&tap, sent);
    for (unsigned i = 0; i < sent; i++) {
        const ACTORS(ProduceResponse) *res = tap_message(&tap, i);
        assert_null(res->refusal);
        assert_int_equal(atoi(res->id + 180), i + 1);
    }
    assert_int_equal(tap_end(&tap), 0);
    chassis_buf_fini(&request);
}

static void a_busy_broker_makes_producers_wait_and_keeps_their_order(void **state)
{
    enum { N = 3000, PRODUCERS = 3 };
    static const char *const sources[PRODUCERS] = {"/a", "/b", "/c"};
    struct tap taps[PRODUCERS];
    rig.publish_bytes_max = 20000;
    rig_restart();
    for (unsigned p = 0; p < PRODUCERS; p++) {
        tap_open(&taps[p], &actors_producer_produce_method);
    }
    for (unsigned i = 1; i <= N; i++) {
        for (unsigned p = 0; p < PRODUCERS; p++) {
            send_event(&taps[p], i, sources[p], "a bit of data");
        }
    }
    for (unsigned p = 0; p < PRODUCERS; p++) {
        expect_stored(&taps[p], 0, 1, N);
        assert_int_equal(tap_end(&taps[p]), 0);
    }
    struct tap tap; /* in the stream the events of each stand in the order they were sent */
    tap_open_ending(&tap, RPC(event, subscribe));
    tap_send(&tap, "{" EARLIEST ",'credit':%d,'untilEnd':true}", N * PRODUCERS + 1);
    tap_wait_closed(&tap);
    unsigned last[PRODUCERS] = {0}, total = 0;
    for (size_t i = 0; i < tap.n; i++) {
        const EV(SubscribeResponse) *res = tap_message(&tap, i);
        for (size_t j = 0; j < res->n_deliveries; j++, total++) {
            const ACTORS(CloudEvent) *e = res->deliveries[j]->event;
            unsigned p = (unsigned)(e->source[1] - 'a'), id = (unsigned)atoi(e->id);
            assert_int_equal(id, last[p] + 1);
            last[p] = id;
        }
    }
    assert_int_equal(total, N * PRODUCERS);
    assert_int_equal(tap_closed(&tap), 0);
}

static void what_was_answered_is_there_after_a_restart(void **state)
{
    struct tap tap;
    tap_open(&tap, &actors_producer_produce_method);
    send_events(&tap, 500, NULL);
    expect_stored(&tap, 0, 1, 500);
    assert_int_equal(tap_end(&tap), 0);
    rig_restart();
    assert_int_equal(stored_ids("default"), 500);
}

static void a_drain_answers_what_came_and_ends_the_stream(void **state)
{
    struct tap tap;
    tap_open(&tap, &actors_producer_produce_method);
    send_events(&tap, 100, NULL);
    tap_wait(&tap, 100);
    rig_drain();
    assert_int_equal(tap_end(&tap), CHASSIS_UNAVAILABLE);
    assert_contains(tap.text, "shutting down");
    struct tap late;
    tap_open_ending(&late, &actors_producer_produce_method);
    assert_int_equal(tap_closed(&late), CHASSIS_UNAVAILABLE);
}

static void a_client_that_goes_away_in_the_middle_harms_nobody(void **state)
{
    for (unsigned round = 0; round < 20; round++) {
        struct tap tap;
        tap_open(&tap, &actors_producer_produce_method);
        for (unsigned i = 0; i < 50 * round; i++) {
            send_event(&tap, round * 1000 + i, NULL, NULL);
        }
        tap_cancel(&tap);
    }
    struct tap tap;
    tap_open(&tap, &actors_producer_produce_method);
    send_event(&tap, 77, "/other", NULL);
    expect_stored(&tap, 0, 77, 1);
    assert_int_equal(tap_end(&tap), 0);
}

/* ---- batches ---- */

static void encode_request(struct chassis_buf *out, const char *stream, unsigned first, unsigned n,
                           unsigned request)
{
    struct chassis_buf batch = {0};
    for (unsigned id = first; id < first + n; id++) {
        cat_batch_append(&batch, rig_event(id, id == 13 ? "not a uri %" : NULL, NULL, NULL));
    }
    chassis_buf_clear(out);
    chassis_buf_append_byte(out, 1 << 3 | 2);
    chassis_buf_append_block(out, V(stream));
    chassis_buf_append_byte(out, 2 << 3 | 2);
    chassis_buf_append_block(out, chassis_buf_view(&batch));
    chassis_buf_append_byte(out, 3 << 3);
    chassis_buf_append_varint(out, request);
    chassis_buf_fini(&batch);
}

static void batches_are_answered_one_by_one_in_order(void **state)
{
    enum { N = 300 };
    struct tap tap;
    struct chassis_buf request = {0};
    rig_stream("orders");
    tap_open(&tap, RPC(event, publish_stream));
    for (unsigned i = 0; i < N; i++) {
        encode_request(&request, i == 100 ? "nowhere" : "orders", i * 10 + 1, 10, 1000 + i);
        tap_send_bytes(&tap, chassis_buf_view(&request));
    }
    tap_send_bytes(&tap, chassis_view("\x0a\x7f", 2));
    for (unsigned i = 0; i < N; i++) {
        const EV(PublishResponse) *res = tap_message(&tap, i);
        assert_int_equal(res->request, 1000 + i);
        assert_int_equal(res->n_refusals, i == 1 ? 1 : i == 100 ? 10 : 0);
        assert_int_equal(res->accepted, 10 - res->n_refusals);
        if (i == 1) {
            assert_int_equal(res->refusals[0]->index, 2);
            assert_string_equal(res->refusals[0]->id, "13");
            assert_contains(res->refusals[0]->text, "rule 'source-uri-reference'");
        }
        if (i == 100) {
            assert_int_equal(res->refusals[9]->code, 5);
            assert_contains(res->refusals[9]->text, "nowhere");
        }
    }
    const EV(PublishResponse) *res = tap_message(&tap, N);
    assert_int_equal(res->n_refusals, 1);
    assert_contains(res->refusals[0]->text, "no PublishRequest");
    assert_int_equal(tap_end(&tap), 0);
    assert_int_equal(stored_ids("orders"), 10 * N - 11);
    chassis_buf_fini(&request);
}

static void a_publish_that_cannot_be_is_refused_by_what_is_wrong(void **state)
{
#define EVENT "{'id':'1','source':'/s','specVersion':'1.0','type':'t'}"
    rig_refused(CHASSIS_INVALID_ARGUMENT, "'batch.events' has 0 events", RPC(event, publish), "{}");
    rig_refused(CHASSIS_INVALID_ARGUMENT, "10001 events, must have 1 to 10000", RPC(event, publish),
                "{'batch':{'events':[%s" EVENT "]}}", test_repeat(EVENT ",", 10000));
    rig_refused(CHASSIS_NOT_FOUND, "nowhere", RPC(event, publish),
                "{'stream':'nowhere','batch':{'events':[" EVENT "]}}");
}

/* As if others had all of it under way. */
static void without_memory_batches_are_refused_and_streams_go_on_slowly(void **state)
{
    enum { N = 3000 };
    struct tap tap;
    atomic_fetch_add(&rig.service.batch_memory, CAT_PRODUCER_BATCH_MEMORY_MAX);
    rig_refused(CHASSIS_RESOURCE_EXHAUSTED, "try again later", RPC(event, publish),
                "{'batch':{'events':[{}]}}");
    tap_open(&tap, &actors_producer_produce_method);
    send_events(&tap, N, "some data");
    expect_stored(&tap, 0, 1, N);
    assert_int_equal(tap_end(&tap), 0);
    atomic_fetch_sub(&rig.service.batch_memory, CAT_PRODUCER_BATCH_MEMORY_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_OF(every_event_is_answered_by_its_id_in_order),
        TEST_OF(a_bad_event_is_refused_by_rule_and_the_stream_goes_on),
        TEST_OF(an_event_too_large_for_its_stream_is_refused_in_its_place),
        TEST_OF(an_event_sent_again_is_acknowledged_and_stored_once),
        TEST_OF(a_client_that_does_not_read_is_held_back_and_loses_nothing),
        TEST_OF(a_busy_broker_makes_producers_wait_and_keeps_their_order),
        TEST_OF(what_was_answered_is_there_after_a_restart),
        TEST_OF(a_drain_answers_what_came_and_ends_the_stream),
        TEST_OF(a_client_that_goes_away_in_the_middle_harms_nobody),
        TEST_OF(batches_are_answered_one_by_one_in_order),
        TEST_OF(a_publish_that_cannot_be_is_refused_by_what_is_wrong),
        TEST_OF(without_memory_batches_are_refused_and_streams_go_on_slowly),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
