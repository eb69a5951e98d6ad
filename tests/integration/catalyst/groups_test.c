/* Streams and groups as clients see them: StreamService, GroupService, Join, DeadLetterService. */
#include "rig.h"

#include "catalyst/rpc/convert.h"
#include "lib/metrics_page.h"

/* ---- streams ---- */

static void a_stream_is_described_as_it_was_asked_for(void **state)
{
    const char *config =
        "{'name':'orders','takes':[{'type':'order.*'}],'eventsMax':100,'description':'all orders'}";
    rig_call(RPC(stream, create), "{'config':%s}", config);
    rig_call(RPC(stream, create), "{'config':%s}", config); /* the same again is fine */
    rig_publish("orders", 1, 7);
    const EV(Stream) *stream = stream_of("orders");
    assert_string_equal(stream->config->name, "orders");
    assert_string_equal(stream->config->takes[0]->type, "order.*");
    assert_string_equal(stream->config->description, "all orders");
    assert_string_equal(stream->config->backend, "journal");
    assert_int_equal(stream->config->dedupe_ms, 120000);
    assert_int_equal(stream->config->event_bytes_max, 1 << 20);
    assert_int_equal(stream->first_sequence, 1);
    assert_int_equal(stream->last_sequence, 7);
    assert_int_equal(stream->events, 7);
    assert_true(stream->created_time_ns != 0 && stream->last_time_ns >= stream->first_time_ns);
}

static void a_wrong_configuration_is_refused_by_field(void **state)
{
    static const struct {
        const char *request, *text;
    } rows[] = {
        {"{}", "'config'"},
        {"{'config':{'name':'no spaces'}}", "name"},
        {"{'config':{'name':'good','eventBytesMax':1048577}}", "1048576"},
        {"{'config':{'name':'good','durability':9}}", "'durability' is 9"},
        {"{'config':{'name':'good','durability':1,'whenFull':7}}", "'when_full' is 7"},
    };
    for (unsigned i = 0; i < TEST_COUNT(rows); i++) {
        rig_refused(CHASSIS_INVALID_ARGUMENT, rows[i].text, RPC(stream, create), "%s",
                    rows[i].request);
    }
    rig_refused(CHASSIS_UNIMPLEMENTED, "punchcards", RPC(stream, create),
                "{'config':{'name':'good','durability':1,'whenFull':1,'backend':'punchcards'}}");
}

static void a_stream_is_changed_while_it_is_used(void **state)
{
    rig_stream("s");
    rig_publish("s", 1, 100);
    const EV(UpdateStreamResponse) *res =
        rig_call(RPC(stream, update), "{'config':{'name':'s','eventsMax':30}}");
    assert_int_equal(res->stream->events, 30);
    assert_int_equal(res->stream->first_sequence, 71);
    assert_int_equal(res->stream->last_sequence, 100);
    assert_true(res->stream->rate > 0);
    rig_refused(CHASSIS_FAILED_PRECONDITION, "durability", RPC(stream, update),
                "{'config':{'name':'s','eventsMax':30,'durability':'DURABILITY_MEMORY'}}");
    rig_refused(CHASSIS_NOT_FOUND, "nowhere", RPC(stream, update),
                "{'config':{'name':'nowhere','eventsMax':30,'durability':'DURABILITY_FSYNC'}}");
}

static void streams_are_listed_page_by_page(void **state)
{
    const char *token = "";
    unsigned seen = 0;
    for (unsigned i = 0; i < 25; i++) {
        rig_stream(test_printf("p.%02u", i));
    }
    for (unsigned page = 0; page < 3; page++) {
        const EV(ListStreamsResponse) *res =
            rig_call(RPC(stream, list), "{'namePrefix':'p.','limit':10,'pageToken':'%s'}", token);
        for (size_t i = 0; i < res->n_streams; i++, seen++) {
            assert_string_equal(res->streams[i]->config->name, test_printf("p.%02u", seen));
        }
        token = res->next_page_token;
        assert_int_equal(token[0] == '\0', page == 2);
    }
    assert_int_equal(seen, 25);
}

static void the_default_stream_stays(void **state)
{
    rig_publish("default", 1, 1); /* it is there */
    rig_refused(CHASSIS_FAILED_PRECONDITION, "", RPC(stream, delete), "{'name':'default'}");
}

/* ---- groups ---- */

static void join(struct tap *m, const char *stream, const char *group, unsigned credit)
{
    tap_open(m, RPC(group, join));
    tap_send(m,
             "{'stream':'%s','group':'%s','create':{" EARLIEST ",'deliveriesMax':2},'credit':%u}",
             stream, group, credit);
}

static void answer(struct tap *m, const char *json)
{
    tap_send(m, "{'answers':[%s]}", json);
}

static void wait_floor(const char *group, uint64_t floor)
{
    test_wait_until(group_of(group)->ack_floor >= floor);
    assert_int_equal(group_of(group)->ack_floor, floor);
}

static void a_member_gets_events_and_answers_for_them(void **state)
{
    struct tap m;
    rig_stream("s");
    rig_publish("s", 1, 10);
    join(&m, "s", "g", 4);
    assert_string_equal(tap_ids(&m, 4), "1 2 3 4 "); /* as much as the credit allows */
    const EV(JoinResponse) *res = tap_message(&m, 0);
    assert_int_equal(res->next_sequence, 1);
    answer(&m, "{'sequence':4,'kind':'ACK','through':true}");
    wait_floor("g", 5);
    const EV(Group) *group = group_of("g");
    assert_int_equal(group->lag, 6);
    assert_int_equal(group->n_members, 1);
    assert_int_equal(group->config->deliveries_max, 2);
    tap_send(&m, "{'credit':100}");
    test_wait_until(tap_deliveries(&m) >= 10);
    answer(&m, "{'sequence':77,'kind':'ACK'}"); /* never delivered */
    for (size_t i = 1; res->n_stale == 0; i++) {
        res = tap_message(&m, i);
    }
    assert_int_equal(res->stale[0], 77);
    answer(&m, "{'sequence':10,'kind':'ACK','through':true}");
    wait_floor("g", 11);
    assert_int_equal(tap_end(&m), 0);
}

static void make_group(const char *name)
{
    rig_call(RPC(group, create), "{'config':{'stream':'s','name':'%s'," EARLIEST "}}", name);
}

static void who_reads_a_stream_is_counted(void **state)
{
    struct tap members[3];
    struct tap tap;
    rig_stream("s");
    rig_publish("s", 1, 1);
    make_group("idle");
    join(&members[0], "s", "g", 10);
    join(&members[1], "s", "g", 10);
    join(&members[2], "s", "h", 10);
    for (unsigned i = 0; i < 3; i++) {
        tap_wait(&members[i], 1); /* it is in */
    }
    tap_open(&tap, RPC(event, subscribe));
    tap_send(&tap, "{'stream':'s'," EARLIEST "}");
    test_wait_until(tap_deliveries(&tap) == 1);
    assert_int_equal(stream_of("s")->groups, 3);
    assert_int_equal(stream_of("s")->consumers, 4);
    const EV(ListStreamsResponse) *listed = rig_call(RPC(stream, list), "{'namePrefix':'s'}");
    assert_int_equal(listed->streams[0]->groups, 3);
    tap_cancel(&tap);
    for (unsigned i = 0; i < 3; i++) {
        tap_cancel(&members[i]);
    }
}

static void members_of_a_group_that_fell_off_the_log_are_told(void **state)
{
    struct tap m;
    struct tap tap;
    unsigned gaps = 0;
    rig_stream("s");
    rig_publish("s", 1, 10);
    make_group("g");
    make_group("h");
    rig_call(RPC(stream, purge), "{'name':'s','keepFromSequence':8}");
    join(&m, "s", "g", 100);
    assert_string_equal(tap_ids(&m, 3), "8 9 10 ");
    for (size_t i = 0; i < m.n; i++) {
        const EV(JoinResponse) *res = tap_message(&m, i);
        if (res->gap != NULL) {
            assert_int_equal(res->gap->from_sequence, 1);
            assert_int_equal(res->gap->to_sequence, 8);
            assert_int_equal(res->n_deliveries, 0);
            gaps++;
        }
    }
    assert_int_equal(gaps, 1);
    assert_int_equal(group_of("g")->lost, 7);
    tap_cancel(&m);
    /* By Consumer.Consume: with the first event. */
    tap_consume(&tap, "", "", (const char *[]){"stream", "s", "group", "h", NULL});
    for (unsigned i = 0; i < 3; i++) {
        const ACTORS(ConsumeResponse) *res = tap_message(&tap, i);
        assert_int_equal(atoi(res->message->id), 8 + i);
        assert_int_equal(res->n_gaps, i == 0);
        if (i == 0) {
            assert_string_equal(res->gaps[0]->stream, "s");
            assert_int_equal(res->gaps[0]->from_sequence, 1);
            assert_int_equal(res->gaps[0]->to_sequence, 8);
        }
    }
    tap_cancel(&tap);
}

static void what_a_member_leaves_goes_to_another(void **state)
{
    struct tap first, second;
    rig_stream("s");
    rig_publish("s", 1, 5);
    join(&first, "s", "g", 5);
    test_wait_until(tap_deliveries(&first) == 5);
    answer(&first, "{'sequence':2,'kind':'ACK','through':true}");
    wait_floor("g", 3);
    assert_int_equal(tap_end(&first), 0);
    join(&second, "s", "g", 100);
    assert_string_equal(tap_ids(&second, 3), "3 4 5 ");
    tap_cancel(&second);
}

static void dead_letters_can_be_seen_replayed_and_purged(void **state)
{
    struct tap m;
    rig_stream("s");
    rig_publish("s", 1, 2);
    join(&m, "s", "g", 100);
    test_wait_until(tap_deliveries(&m) == 2);
    answer(&m, "{'sequence':1,'kind':'TERM','reason':'cannot be'}");
    answer(&m, "{'sequence':2,'kind':'NACK','reason':'not now'}"); /* again … */
    test_wait_until(tap_deliveries(&m) == 3);
    answer(&m, "{'sequence':2,'kind':'NACK','reason':'not ever'}"); /* … and that was the last */
    wait_floor("g", 3);

    const EV(ListDeadLettersResponse) *listed = rig_call(RPC(dead_letter, list), "{}");
    assert_int_equal(listed->n_dead_letters, 1);
    assert_string_equal(listed->dead_letters[0]->group, "g");
    assert_int_equal(listed->dead_letters[0]->events, 2);

    const EV(PeekDeadLettersResponse) *peeked =
        rig_call(RPC(dead_letter, peek), "{'stream':'s','group':'g'}");
    assert_int_equal(peeked->n_deliveries, 2);
    assert_string_equal(peeked->deliveries[0]->event->id, "1");

    rig_refused(CHASSIS_INVALID_ARGUMENT, "'sequences' must rise", RPC(dead_letter, replay),
                "{'stream':'s','group':'g','sequences':[2,1]}");
    const EV(ReplayDeadLettersResponse) *replayed =
        rig_call(RPC(dead_letter, replay), "{'stream':'s','group':'g','sequences':[%u]}",
                 (unsigned)peeked->deliveries[0]->sequence);
    assert_int_equal(replayed->replayed, 1);
    test_wait_until(tap_deliveries(&m) == 4); /* it comes once more */

    const EV(PurgeDeadLettersResponse) *purged =
        rig_call(RPC(dead_letter, purge), "{'stream':'s','group':'g'}");
    assert_int_equal(purged->purged, 1);
    tap_cancel(&m);
}

static void metrics_tell_what_the_broker_does(void **state)
{
    static const struct {
        const char *name;
        double least;
    } grow[] = {
        {"catalyst_events_stored_total", 21}, /* the dead letter too */
        {"catalyst_stored_bytes_total", 400},
        {"catalyst_events_delivered_total", 20},
        {"catalyst_delivered_bytes_total", 400},
        {"catalyst_duplicates_total", 20},
        {"catalyst_events_refused_total", 1},
        {"catalyst_batch_events_count", 2},
        {"catalyst_batch_events_sum", 21},
        {"chassis_journal_sync_seconds_count", 2}, /* how long the disk takes */
    };
    enum { N = sizeof grow / sizeof grow[0] };
    struct tap m;
    double before[N];
    rig_stream("s");
    for (unsigned i = 0; i < N; i++) {
        before[i] = test_metric(grow[i].name);
    }
    rig_publish("s", 1, 20);
    rig_publish("s", 1, 20); /* duplicates */
    struct tap tap;
    struct chassis_buf request = {0};
    wire_append_bytes(&request, 1, rig_event(99, NULL, NULL, test_repeat("x", (1 << 20) + 99)));
    tap_open(&tap, &actors_producer_produce_method);
    tap_send_bytes(&tap, chassis_buf_view(&request));
    tap_wait(&tap, 1);
    tap_end(&tap);
    join(&m, "s", "metered", 100); /* deliveries_max 2 */
    test_wait_until(tap_deliveries(&m) == 20);
    answer(&m, "{'sequence':1,'kind':'NACK'}");
    test_wait_until(tap_deliveries(&m) == 21);
    answer(&m, "{'sequence':1,'kind':'NACK'}");
    answer(&m, "{'sequence':15,'kind':'ACK','through':true}");
    wait_floor("metered", 16);
    for (unsigned i = 0; i < N; i++) {
        double now = test_metric(grow[i].name);
        if (now < 0 || now - before[i] < grow[i].least) {
            fail_msg("%s: %g before, %g now", grow[i].name, before[i], now);
        }
    }
#define OF "{stream=\"s\",group=\"metered\"}"
    test_wait_until(test_metric("catalyst_group_delivered_total" OF) == 21);
    assert_true(test_metric("catalyst_group_redelivered_total" OF) == 1);
    assert_true(test_metric("catalyst_group_nacks_total" OF) == 2);
    test_wait_until(test_metric("catalyst_group_acks_total" OF) == 14);
    test_wait_until(test_metric("catalyst_group_dead_letters_total" OF) == 1);
    test_wait_until(test_metric("catalyst_group_lag" OF) == 5);
    tap_cancel(&m);
    chassis_buf_fini(&request);
}

static void groups_are_managed(void **state)
{
#define CONFIG "'stream':'s','name':'g','filters':[{'sql':'type = \\u0027x\\u0027'}]"
    rig_refused(CHASSIS_INVALID_ARGUMENT, "'config'", RPC(group, create), "{}");
    rig_stream("s");
    rig_publish("s", 1, 5);
    const EV(CreateGroupResponse) *created =
        rig_call(RPC(group, create), "{'config':{" CONFIG "}}");
    assert_string_equal(created->group->config->filters[0]->sql, "type = 'x'");
    assert_int_equal(created->group->config->ack_wait_ms, 30000);
    assert_int_equal(created->group->next_sequence, 6);
    rig_refused(CHASSIS_INVALID_ARGUMENT, "deliveries_max", RPC(group, create),
                "{'config':{" CONFIG ",'deliveriesMax':5000}}");
    const EV(UpdateGroupResponse) *updated = rig_call(
        RPC(group, update), "{'config':{" CONFIG ",'deliveriesMax':7,'description':'changed'}}");
    assert_int_equal(updated->group->config->deliveries_max, 7);
    const EV(SeekGroupResponse) *sought =
        rig_call(RPC(group, seek), "{'stream':'s','name':'g','start':{'sequence':2}}");
    assert_int_equal(sought->group->next_sequence, 2);
    const EV(ListGroupsResponse) *listed = rig_call(RPC(group, list), "{}");
    assert_int_equal(listed->n_groups, 1);
    rig_call(RPC(group, delete), "{'stream':'s','name':'g'}");
    rig_refused(CHASSIS_NOT_FOUND, "", RPC(group, delete), "{'stream':'s','name':'g'}");
}

static void messages_wait_while_the_group_is_created(void **state)
{
    rig_stream("s");
    rig_publish("s", 1, 50);
    for (char name[] = "a"; name[0] <= 'z'; name[0]++) {
        struct tap gone, m;
        join(&gone, "default", name, 1);
        tap_cancel(&gone);
        join(&m, "s", name, 1);
        for (unsigned i = 1; i < 40; i++) { /* more than are read ahead */
            tap_send(&m, "{'credit':1}");
        }
        test_wait_until(tap_deliveries(&m) == 40);
        assert_int_equal(tap_end(&m), 0);
    }
}

static void a_join_that_cannot_be_is_refused(void **state)
{
    struct tap m;
    struct tap tap;
    tap_open_ending(&tap, RPC(group, join));
    tap_send(&tap, "{'group':'nobody'}");
    assert_int_equal(tap_closed(&tap), CHASSIS_NOT_FOUND);
    join(&m, "default", "g", 1);
    tap_wait(&m, 1);
    answer(&m, "{'sequence':1,'kind':'NACK','through':true}");
    assert_int_equal(tap_end(&m), CHASSIS_INVALID_ARGUMENT);
    assert_contains(m.text, "'answers.through'");
}

static void a_group_goes_on_after_a_restart(void **state)
{
    struct tap m;
    rig_stream("s");
    rig_publish("s", 1, 10);
    join(&m, "s", "g", 100);
    test_wait_until(tap_deliveries(&m) == 10);
    answer(&m, "{'sequence':6,'kind':'ACK','through':true}");
    wait_floor("g", 7);
    assert_int_equal(tap_end(&m), 0);
    rig_restart();
    join(&m, "s", "g", 100);
    assert_string_equal(tap_ids(&m, 4), "7 8 9 10 ");
    tap_cancel(&m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_OF(a_stream_is_described_as_it_was_asked_for),
        TEST_OF(a_wrong_configuration_is_refused_by_field),
        TEST_OF(a_stream_is_changed_while_it_is_used),
        TEST_OF(streams_are_listed_page_by_page),
        TEST_OF(the_default_stream_stays),
        TEST_OF(a_member_gets_events_and_answers_for_them),
        TEST_OF(who_reads_a_stream_is_counted),
        TEST_OF(members_of_a_group_that_fell_off_the_log_are_told),
        TEST_OF(what_a_member_leaves_goes_to_another),
        TEST_OF(dead_letters_can_be_seen_replayed_and_purged),
        TEST_OF(metrics_tell_what_the_broker_does),
        TEST_OF(groups_are_managed),
        TEST_OF(messages_wait_while_the_group_is_created),
        TEST_OF(a_join_that_cannot_be_is_refused),
        TEST_OF(a_group_goes_on_after_a_restart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
