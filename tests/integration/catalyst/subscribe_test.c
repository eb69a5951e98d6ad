/* Events going out by gRPC: Subscribe, Read, Consume. */
#include "rig.h"

#include <time.h>

static void subscribe(struct tap *tap, const char *request)
{
    tap_open(tap, RPC(event, subscribe));
    tap_send(tap, "%s", request);
}

/* One that the server ends. */
static void subscribe_ending(struct tap *tap, const char *request)
{
    tap_open_ending(tap, RPC(event, subscribe));
    tap_send(tap, "%s", request);
}

static void wait_deliveries(struct tap *tap, size_t n)
{
    test_wait_until(tap_deliveries(tap) >= n);
    assert_int_equal(tap_deliveries(tap), n);
}

/* ---- Subscribe ---- */

static void no_more_is_sent_than_there_is_credit_for(void **state)
{
    struct tap tap;
    rig_stream("s");
    rig_publish("s", 1, 20);
    subscribe(&tap, "{'stream':'s'," EARLIEST ",'credit':3}");
    wait_deliveries(&tap, 3);
    rig_publish("s", 21, 1); /* nothing comes of it */
    tap_send(&tap, "{'credit':2}");
    assert_string_equal(tap_ids(&tap, 5), "1 2 3 4 5 ");
    tap_send(&tap, "{'credit':100}");
    wait_deliveries(&tap, 21);
    rig_publish("s", 22, 2); /* as they are stored */
    wait_deliveries(&tap, 23);
    tap_cancel(&tap);
}

static void batches_are_no_larger_than_asked_for(void **state)
{
    struct tap tap;
    rig_stream("s");
    rig_publish("s", 1, 1000);
    subscribe_ending(&tap,
                     "{'stream':'s'," EARLIEST ",'credit':1000,'batchMax':7,'untilEnd':true}");
    tap_wait_closed(&tap);
    uint64_t sequence = 0;
    for (size_t i = 0; i < tap.n; i++) {
        const EV(SubscribeResponse) *res = tap_message(&tap, i);
        assert_true(res->n_deliveries <= 7);
        for (size_t j = 0; j < res->n_deliveries; j++) {
            assert_int_equal(res->deliveries[j]->sequence, ++sequence);
            assert_true(res->deliveries[j]->time_ns != 0);
        }
        assert_int_equal(res->next_sequence, sequence + 1);
    }
    assert_int_equal(sequence, 1000);
    assert_int_equal(tap_closed(&tap), 0);
}

static void it_begins_where_it_is_told_to(void **state)
{
    struct tap tap;
    rig_stream("s");
    rig_publish("s", 1, 5);
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    rig_publish("s", 6, 5);

    subscribe(&tap, "{'stream':'s','start':{'sequence':9},'credit':100}");
    assert_string_equal(tap_ids(&tap, 2), "9 10 ");
    tap_cancel(&tap);

    long long ns = now.tv_sec * 1000000000LL + now.tv_nsec;
    subscribe(&tap, test_printf("{'stream':'s','start':{'timeNs':'%lld'},'credit':100}", ns));
    assert_string_equal(tap_ids(&tap, 5), "6 7 8 9 10 ");
    tap_cancel(&tap);

    subscribe(&tap, "{'stream':'s','credit':100,'progressMs':20}");
    const EV(SubscribeResponse) *first = tap_message(&tap, 0); /* it is there when it says where */
    assert_int_equal(first->next_sequence, 11);
    rig_publish("s", 11, 1);
    assert_string_equal(tap_ids(&tap, 1), "11 ");
    tap_cancel(&tap);
}

/* The ids that come until the server ends the subscription. */
static const char *ids_until_end(const char *request)
{
    struct tap tap;
    subscribe_ending(&tap, request);
    tap_wait_closed(&tap);
    const char *ids = tap_ids(&tap, 0);
    assert_int_equal(tap_closed(&tap), 0);
    return ids;
}

static const char all_until_end[] = "{'stream':'s'," EARLIEST ",'credit':100,'untilEnd':true}";

static void until_end_ends_also_when_there_is_nothing(void **state)
{
    rig_stream("s");
    assert_string_equal(ids_until_end(all_until_end), "");
    rig_publish("s", 1, 10);
    assert_string_equal(ids_until_end(all_until_end), "1 2 3 4 5 6 7 8 9 10 ");
    /* From now on: nothing of what is there. */
    assert_string_equal(ids_until_end("{'stream':'s','credit':100,'untilEnd':true}"), "");
}

static void until_end_does_not_wait_for_delayed_events(void **state)
{
    rig_stream("s");
    rig_publish("s", 1, 1);
    rig_publish_json("s",
                     "{'id':'2'," TEST_EVENT ",'attributes':{'delayms':{'ceInteger':3600000}}}");
    rig_publish("s", 3, 2);
    assert_string_equal(ids_until_end(all_until_end), "1 3 4 ");
}

static void only_what_the_filters_let_through_comes(void **state)
{
    struct tap tap;
    rig_stream("s");
    rig_publish("s", 1, 10);
    subscribe(&tap, "{'stream':'s'," EARLIEST ",'credit':100,'filters':"
                    "[{'sql':'INT(id) % 3 = 0'},{'prefix':{'values':{'type':'test.'}}}]}");
    assert_string_equal(tap_ids(&tap, 3), "3 6 9 ");
    tap_cancel(&tap);
}

static void events_that_are_gone_are_told_of(void **state)
{
    struct tap tap;
    rig_stream("s");
    rig_publish("s", 1, 10);
    const EV(PurgeStreamResponse) *purged =
        rig_call(RPC(stream, purge), "{'name':'s','keepFromSequence':8}");
    assert_int_equal(purged->purged, 7);
    assert_int_equal(purged->stream->first_sequence, 8);
    subscribe(&tap, "{'stream':'s','start':{'sequence':3},'credit':100}");
    assert_string_equal(tap_ids(&tap, 3), "8 9 10 ");
    const EV(SubscribeResponse) *first = tap_message(&tap, 0);
    assert_non_null(first->gap);
    assert_int_equal(first->gap->from_sequence, 3);
    assert_int_equal(first->gap->to_sequence, 8);
    assert_int_equal(first->n_deliveries, 0);
    tap_cancel(&tap);
}

static void a_slow_consumer_gets_all_and_holds_up_nobody(void **state)
{
    enum { N = 30000 };
    static struct tap slow;
    struct tap fast;
    const char *all = test_printf("{'stream':'s'," EARLIEST ",'credit':%d}", N);
    rig.queue_bytes_max = 64 * 1024;
    rig_restart();
    rig_stream("s");
    subscribe(&slow, all);
    tap_pause(&slow, true);
    for (unsigned i = 0; i < N / 1000; i++) {
        rig_publish("s", i * 1000 + 1, 1000);
    }
    /* Its callback stands still, and with it everything else of that client: another one reads. */
    struct chassis_client *own = rig.client;
    rig_new_client();
    subscribe(&fast, all);
    wait_deliveries(&fast, N);
    tap_cancel(&fast);
    rig_free_client(own);
    tap_pause(&slow, false);
    wait_deliveries(&slow, N);
    unsigned last = 0;
    for (char *at = tap_ids(&slow, N); *at != '\0';) {
        assert_int_equal(strtoul(at, &at, 10), ++last);
        at++;
    }
    tap_cancel(&slow);
}

static void a_subscription_ends_with_its_stream_and_with_the_service(void **state)
{
    struct tap gone, drained;
    rig_stream("s");
    rig_publish("s", 1, 1);
    subscribe_ending(&gone, "{'stream':'s'," EARLIEST ",'credit':10}");
    tap_wait(&gone, 1);
    rig_call(RPC(stream, delete), "{'name':'s'}");
    assert_int_equal(tap_closed(&gone), CHASSIS_NOT_FOUND);

    rig_publish("default", 1, 1);
    subscribe_ending(&drained, "{" EARLIEST ",'credit':10}");
    tap_wait(&drained, 1);
    rig_drain();
    assert_int_equal(tap_closed(&drained), CHASSIS_UNAVAILABLE);
}

static void half_closing_means_that_no_more_credit_comes(void **state)
{
    struct tap tap;
    rig_stream("s");
    rig_publish("s", 1, 10);
    subscribe(&tap, "{'stream':'s'," EARLIEST ",'credit':4}");
    chassis_stream_half_close(tap.stream);
    tap_wait_closed(&tap);
    assert_string_equal(tap_ids(&tap, 4), "1 2 3 4 ");
    assert_int_equal(tap_closed(&tap), 0);
}

static void what_cannot_be_is_refused_by_field(void **state)
{
    struct tap tap;
    static const struct {
        const char *fields, *text;
        int code;
    } rows[] = {
        {EARLIEST ",'batchMax':10001", "'batch_max' is 10001, the limit is 10000",
         CHASSIS_INVALID_ARGUMENT},
        {EARLIEST ",'progressMs':1", "'progress_ms' is 1", CHASSIS_INVALID_ARGUMENT},
        {"'start':{'sequence':0}", "'start.sequence' is 0", CHASSIS_INVALID_ARGUMENT},
        {EARLIEST ",'stream':'nowhere'", "nowhere", CHASSIS_NOT_FOUND},
        {EARLIEST ",'filters':[{'sql':'1 +'}]", "field 'filters': ", CHASSIS_INVALID_ARGUMENT},
    };
    for (unsigned i = 0; i < TEST_COUNT(rows); i++) {
        subscribe_ending(&tap, test_printf("{%s,'credit':10}", rows[i].fields));
        if (tap_closed(&tap) != rows[i].code || strstr(tap.text, rows[i].text) == NULL) {
            fail_msg("%u: %d %s", i, tap.code, tap.text);
        }
    }
    subscribe(&tap, "{" EARLIEST ",'credit':10}");
    tap_send(&tap, "{" EARLIEST ",'credit':10}"); /* twice */
    assert_int_equal(tap_end(&tap), CHASSIS_INVALID_ARGUMENT);
    assert_contains(tap.text, "only field 'credit'");
}

/* ---- Read ---- */

static void read_gives_pages(void **state)
{
    const char *start = EARLIEST;
    rig_stream("s");
    const EV(ReadResponse) *res = rig_call(RPC(event, read), "{'stream':'s',%s}", start);
    assert_int_equal(res->n_deliveries, 0);
    assert_int_equal(res->next_sequence, 1);
    rig_publish("s", 1, 250);
    uint64_t expected[] = {101, 201, 251, 251};
    for (unsigned page = 0; page < 4; page++) {
        res = rig_call(RPC(event, read), "{'stream':'s',%s}", start);
        assert_int_equal(res->next_sequence, expected[page]);
        start = test_printf("'start':{'sequence':%u}", (unsigned)res->next_sequence);
    }
    assert_int_equal(res->n_deliveries, 0);
    rig_refused(CHASSIS_INVALID_ARGUMENT, "'limit' is 1001, the limit is 1000", RPC(event, read),
                "{'stream':'s',%s,'limit':1001}", start);
}

/* ---- Consume ---- */

/* Waits for n events. The ids of all so far. */
static const char *consumed(struct tap *tap, size_t n)
{
    const char *ids = "";
    tap_wait(tap, n);
    for (size_t i = 0; i < tap->n; i++) {
        const ACTORS(ConsumeResponse) *res = tap_message(tap, i);
        ids = test_printf("%s%s ", ids, res->message->id);
    }
    return ids;
}

static void publish_one(const char *stream, unsigned n, const char *source, const char *type)
{
    const char *event =
        test_printf("{'id':'%u','source':'%s','specVersion':'1.0','type':'%s','textData':'data'}",
                    n, source, type);
    rig_publish_json(stream, event);
}

/* Consumers of everything say nothing when they are there: events until one arrives. */
static void wait_consumers(struct tap *taps, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        for (unsigned id = 1; taps[i].n == 0 && id < 10000; id++) {
            publish_one("", 100000 + id, "/ready", "ready");
            poll(NULL, 0, 1);
        }
        tap_wait(&taps[i], 1);
    }
}

static void every_consumer_gets_every_new_event_of_all_streams(void **state)
{
    enum { N = 10 };
    struct tap taps[N];
    rig_stream("s");
    rig_publish("s", 1, 5); /* before: not for them */
    for (unsigned i = 0; i < N; i++) {
        tap_consume(&taps[i], i % 2 == 0 ? "" : "*", "", NULL);
    }
    wait_consumers(taps, N);
    publish_one("s", 6, "/a", "x");
    publish_one("", 7, "/b", "y");
    for (unsigned i = 0; i < N; i++) {
        unsigned found = 0;
        for (size_t at = 0; found < 2; at++) {
            const ACTORS(ConsumeResponse) *res = tap_message(&taps[i], at);
            if (strcmp(res->message->type, "ready") != 0) {
                assert_string_equal(res->message->id, found == 0 ? "6" : "7");
                found++;
            }
        }
        tap_cancel(&taps[i]);
    }
}

static void a_thousand_consumers_get_all_though_one_of_them_does_not_read(void **state)
{
    enum { N = 1000, EVENTS = 20 };
    static const char *const earliest[] = {"stream", "s", "start", "earliest", NULL};
    static struct tap stuck;
    struct tap *taps = calloc(N, sizeof *taps);
    rig_stream("s");
    tap_consume(&stuck, "", "", earliest);
    tap_pause(&stuck, true);
    struct chassis_client *own = rig.client;
    rig_new_client();
    for (unsigned i = 0; i < N; i++) {
        tap_consume(&taps[i], "", "", earliest);
    }
    for (unsigned i = 0; i < EVENTS; i++) {
        rig_publish("s", i + 1, 1);
    }
    for (unsigned i = 0; i < N; i++) {
        tap_wait(&taps[i], EVENTS);
    }
    for (unsigned i = 0; i < N; i++) {
        tap_cancel(&taps[i]);
    }
    free(taps);
    rig_free_client(own);
    tap_pause(&stuck, false);
    tap_wait(&stuck, EVENTS);
    tap_cancel(&stuck);
}

static void the_template_selects(void **state)
{
    struct tap by_pattern, by_sql, late;
    static const char *const earliest[] = {"stream", "s", "start", "earliest", NULL};
    static const char *const sql[] = {
        "stream", "s", "startsequence", "2", "filtersql", "type = \\u0027b\\u0027", NULL};
    static const char *const from_time[] = {"stream", "s", "start", "2020-01-01T00:00:00Z", NULL};
    rig_stream("s");
    publish_one("s", 1, "/shop/1", "b");
    publish_one("s", 2, "/shop/2", "a.created");
    publish_one("s", 3, "/store/1", "a.created");
    publish_one("s", 4, "/shop/1", "b");
    publish_one("s", 5, "/shop/1", "a.deleted");
    tap_consume(&by_pattern, "/shop/*", "a.>", earliest);
    tap_consume(&by_sql, "", "", sql);
    tap_consume(&late, "", "", from_time);
    assert_string_equal(consumed(&by_pattern, 2), "2 5 ");
    assert_string_equal(consumed(&by_sql, 1), "4 ");
    assert_string_equal(consumed(&late, 5), "1 2 3 4 5 ");
    tap_cancel(&by_pattern);
    tap_cancel(&by_sql);
    tap_cancel(&late);
}

static void a_consumer_is_told_of_what_it_missed_with_the_next_event(void **state)
{
    struct tap tap;
    static const char *const third[] = {"stream", "s", "startsequence", "3", NULL};
    rig_stream("s");
    rig_publish("s", 1, 10);
    rig_call(RPC(stream, purge), "{'name':'s','keepFromSequence':9}");
    tap_consume(&tap, "", "", third);
    assert_string_equal(consumed(&tap, 2), "9 10 ");
    const ACTORS(ConsumeResponse) *res = tap_message(&tap, 0), *second = tap_message(&tap, 1);
    assert_int_equal(res->n_gaps, 1);
    assert_string_equal(res->gaps[0]->stream, "s");
    assert_int_equal(res->gaps[0]->from_sequence, 3);
    assert_int_equal(res->gaps[0]->to_sequence, 9);
    assert_int_equal(second->n_gaps, 0);
    tap_cancel(&tap);
}

static void a_template_that_says_nonsense_is_refused_by_attribute(void **state)
{
    static const struct {
        const char *source;
        const char *options[6];
        const char *text;
    } cases[] = {
        {"", {"colour", "red"}, "attribute 'colour'"},
        {"", {"start", "earliest"}, "needs the attribute 'stream'"},
        {"", {"stream", "default", "start", "tomorrow"}, "attribute 'start'"},
        {"", {"stream", "default", "startsequence", "-3"}, "attribute 'startsequence'"},
        {"", {"filtersql", "1 +"}, "sql"},
        {"a.*b.c", {0}, "'source' of the template"},
    };
    for (unsigned i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct tap tap;
        tap_consume(&tap, cases[i].source, "", cases[i].options);
        tap_wait_closed(&tap);
        if (tap.code != CHASSIS_INVALID_ARGUMENT || strstr(tap.text, cases[i].text) == NULL) {
            fail_msg("%u: %d %s", i, tap.code, tap.text);
        }
        tap_closed(&tap);
    }
}

static void consumers_of_a_group_share_its_events(void **state)
{
    struct tap taps[2];
    static const char *const group[] = {"stream", "s", "group", "g", "start", "earliest", NULL};
    rig_stream("s");
    rig_publish("s", 1, 20);
    tap_consume(&taps[0], "", "", group);
    tap_consume(&taps[1], "", "", group);
    test_wait_until(taps[0].n + taps[1].n >= 20);
    rig_publish("s", 21, 20);
    test_wait_until(taps[0].n + taps[1].n >= 40);
    tap_cancel(&taps[0]);
    tap_cancel(&taps[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_OF(no_more_is_sent_than_there_is_credit_for),
        TEST_OF(batches_are_no_larger_than_asked_for),
        TEST_OF(it_begins_where_it_is_told_to),
        TEST_OF(until_end_ends_also_when_there_is_nothing),
        TEST_OF(until_end_does_not_wait_for_delayed_events),
        TEST_OF(only_what_the_filters_let_through_comes),
        TEST_OF(events_that_are_gone_are_told_of),
        TEST_OF(a_slow_consumer_gets_all_and_holds_up_nobody),
        TEST_OF(a_subscription_ends_with_its_stream_and_with_the_service),
        TEST_OF(half_closing_means_that_no_more_credit_comes),
        TEST_OF(what_cannot_be_is_refused_by_field),
        TEST_OF(read_gives_pages),
        TEST_OF(every_consumer_gets_every_new_event_of_all_streams),
        TEST_OF(a_thousand_consumers_get_all_though_one_of_them_does_not_read),
        TEST_OF(the_template_selects),
        TEST_OF(a_consumer_is_told_of_what_it_missed_with_the_next_event),
        TEST_OF(a_template_that_says_nonsense_is_refused_by_attribute),
        TEST_OF(consumers_of_a_group_share_its_events),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
