/* The chassis' broker against one that is stopped, restarted and made to forget: what is published is
 * stored once and in order, subscriptions go on, members answer what their handlers said. */
#include "lib/fake.h"

#include <pthread.h>
#include <stdatomic.h>

#include <chassis/plugin/broker.h>

#include "broker/broker.h"
#include "integration/rpc/tunnel.h"
#include "loop/loop.h"
#include "os/os.h"
#include "test.h"

static struct fake *catalyst;
static struct fake_broker *events;
static struct chassis_loop *loop;
static struct chassis_pool *pool;
static struct chassis_broker *broker;
static struct chassis_error err;
static atomic_uint published, refused;

struct handled {
    pthread_mutex_t mutex;
    atomic_uint running, running_most;
    unsigned n, fail_first;
    uint64_t sequences[8192];
    char last[64];
    atomic_bool block;
};
static struct handled seen;

static void open_broker_at(unsigned port, uint32_t outbox_events_max, uint32_t keepalive_ms)
{
    char url[64];
    snprintf(url, sizeof url, "http://127.0.0.1:%u", port);
    struct chassis_broker_options options = {.url = url,
                                             .service = "tester",
                                             .loop = chassis_loop_executor(loop),
                                             .workers = chassis_os_pool_executor(pool),
                                             .outbox_events_max = outbox_events_max,
                                             .backoff_min_ms = 5,
                                             .backoff_max_ms = 50,
                                             .keepalive_ms = keepalive_ms};
    assert_error(chassis_broker_catalyst.open(&options, &broker, &err), &err, 0, "");
}

static void open_broker(uint32_t outbox_events_max)
{
    open_broker_at(fake_port(catalyst), outbox_events_max, 0);
}

static int setup(void **state)
{
    published = refused = 0;
    memset(&seen, 0, sizeof seen);
    chassis_error_clear(&err);
    catalyst = fake_catalyst_start();
    events = fake_catalyst_broker(catalyst);
    fake_catalyst_create(catalyst, "greetings");
    fake_catalyst_create(catalyst, "orders");
    assert_int_equal(chassis_loop_start("loop", &loop, &err), 0);
    assert_int_equal(chassis_os_pool_start("worker", 4, &pool), 0);
    open_broker(0);
    return 0;
}

static int teardown(void **state)
{
    if (broker != NULL) {
        broker->ops->close(broker, 2000);
    }
    broker = NULL;
    chassis_os_pool_stop(pool);
    chassis_loop_stop(loop);
    fake_free(catalyst);
    return 0;
}

/* --- publishing --- */

static void on_published(int status, const char *text, void *data)
{
    atomic_fetch_add(status == 0 ? &published : &refused, 1);
}

static void publish_number(unsigned n)
{
    char id[32], data[32];
    snprintf(id, sizeof id, "%u", n);
    snprintf(data, sizeof data, "{\"n\":%u}", n);
    struct chassis_event event = {.id = chassis_view_str(id),
                                  .type = chassis_view_str("number"),
                                  .subject = chassis_view_str("s"),
                                  .data = chassis_view_str(data)};
    assert_error(chassis_publish(broker, &event, NULL, on_published, NULL, &err), &err, 0, "");
}

static void publish_numbers(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        publish_number(i);
    }
}

static void assert_stored_in_order(unsigned n)
{
    assert_int_equal(fake_catalyst_stored(catalyst), n);
    for (unsigned i = 0; i < n; i++) {
        assert_int_equal(atoi(fake_catalyst_event(catalyst, i + 1).id), i);
    }
}

static void an_event_is_acknowledged_when_it_is_stored(void **state)
{
    struct chassis_event event = {.type = chassis_view_str("hello"),
                                  .data = chassis_view_str("hi"),
                                  .subject = chassis_view_str("you")};
    struct chassis_publish_options to = {.stream = "greetings"};
    assert_int_equal(chassis_publish_wait(broker, &event, &to, 0, &err), 0);
    assert_int_equal(fake_catalyst_stored(catalyst), 1);
    assert_string_equal(fake_catalyst_event(catalyst, 1).source, "/tester");
    assert_int_equal(strlen(fake_catalyst_event(catalyst, 1).id), 36);
    assert_string_equal(fake_catalyst_event(catalyst, 1).subject, "you");
    assert_string_equal(fake_catalyst_event(catalyst, 1).data, "hi");
    assert_string_equal(fake_last(catalyst, "PublishStream", "stream"), "greetings");
}

static void many_events_are_pipelined_and_stay_in_order(void **state)
{
    publish_numbers(5000);
    test_wait_until(atomic_load(&published) == 5000);
    assert_stored_in_order(5000);
    assert_true(fake_messages(catalyst, "PublishStream") < 5000); /* several in a batch */
}

static void what_was_not_acknowledged_is_sent_again_and_stored_once(void **state)
{
    fake_script(catalyst, "PublishStream", .lose_answer = true, .code = CHASSIS_UNAVAILABLE,
                .times = 3);
    publish_numbers(500);
    test_wait_until(atomic_load(&published) == 500);
    assert_stored_in_order(500);
    assert_true(events->duplicates > 0);
}

static void publishing_outlives_a_restart_of_the_broker(void **state)
{
    for (unsigned i = 0; i < 3000; i++) {
        publish_number(i);
        if (i == 1000) {
            fake_stop(catalyst);
        }
        if (i == 2500) {
            fake_restart(catalyst);
        }
    }
    test_wait_until(atomic_load(&published) == 3000);
    assert_stored_in_order(3000);
}

static void a_full_outbox_refuses_and_takes_again(void **state)
{
    struct chassis_event event = {.type = chassis_view_str("number")};
    broker->ops->close(broker, 2000);
    open_broker(10);
    fake_stop(catalyst);
    publish_numbers(10);
    assert_int_equal(chassis_publish(broker, &event, NULL, NULL, NULL, &err),
                     CHASSIS_RESOURCE_EXHAUSTED);
    fake_restart(catalyst);
    test_wait_until(atomic_load(&published) == 10);
    publish_number(10);
    test_wait_until(atomic_load(&published) == 11);
    assert_stored_in_order(11);
}

static void a_refused_event_is_told_alone(void **state)
{
    struct chassis_event event = {.type = chassis_view_str("bad")};
    FAKE_LOCKED(events->refuse_type = "bad");
    assert_int_equal(chassis_publish_wait(broker, &event, NULL, 0, &err), CHASSIS_INVALID_ARGUMENT);
    assert_string_equal(err.text, "not this one");
    event.type = chassis_view_str("good");
    assert_int_equal(chassis_publish_wait(broker, &event, NULL, 0, &err), 0);
}

static void events_of_an_unavailable_stream_wait_while_others_go_on(void **state)
{
    struct chassis_event other = {.type = chassis_view_str("other")};
    struct chassis_event own = {.type = chassis_view_str("number")};
    FAKE_LOCKED(events->refuse_type = "number");
    FAKE_LOCKED(events->refuse_code = CHASSIS_UNAVAILABLE);
    publish_numbers(1000);
    assert_int_equal(chassis_publish_wait(broker, &other, NULL, 0, &err), 0);
    assert_int_equal(chassis_publish_wait(broker, &own, &broker_caller_resends, 0, &err),
                     CHASSIS_UNAVAILABLE);
    assert_int_equal(atomic_load(&published) + atomic_load(&refused), 0);
    FAKE_LOCKED(events->refuse_type = NULL);
    test_wait_until(atomic_load(&published) == 1000);
    assert_int_equal(atomic_load(&refused), 0);
    assert_int_equal(fake_catalyst_stored(catalyst), 1001);
}

static void a_close_reports_the_events_of_an_unavailable_stream(void **state)
{
    struct chassis_event other = {.type = chassis_view_str("other")};
    FAKE_LOCKED(events->refuse_type = "number");
    FAKE_LOCKED(events->refuse_code = CHASSIS_DEADLINE_EXCEEDED);
    publish_numbers(3);
    assert_int_equal(chassis_publish_wait(broker, &other, NULL, 0, &err), 0);
    assert_int_equal(atomic_load(&refused), 0);
    broker->ops->close(broker, 1);
    broker = NULL;
    assert_int_equal(atomic_load(&refused), 3);
}

static void a_batch_the_broker_never_takes_does_not_block_the_rest(void **state)
{
    struct chassis_event event = {.type = chassis_view_str("x")};
    fake_script(catalyst, "PublishStream", .code = CHASSIS_INVALID_ARGUMENT);
    assert_int_equal(chassis_publish_wait(broker, &event, NULL, 0, &err), CHASSIS_INVALID_ARGUMENT);
    fake_unscript(catalyst, "PublishStream");
    assert_int_equal(chassis_publish_wait(broker, &event, NULL, 0, &err), 0);
}

static void wrong_events_are_refused_before_they_are_sent(void **state)
{
    static char large[(1 << 20) + 1];
    struct chassis_event event = {.data = chassis_view_str("no type")};
    assert_int_equal(chassis_publish(broker, &event, NULL, NULL, NULL, &err),
                     CHASSIS_INVALID_ARGUMENT);
    event.type = chassis_view("\xff\xfe", 2);
    assert_int_equal(chassis_publish(broker, &event, NULL, NULL, NULL, &err),
                     CHASSIS_INVALID_ARGUMENT);
    event.type = chassis_view_str("t");
    event.data = chassis_view(large, sizeof large);
    assert_int_equal(chassis_publish(broker, &event, NULL, NULL, NULL, &err), CHASSIS_TOO_LARGE);
    assert_int_equal(chassis_publish(NULL, &event, NULL, NULL, NULL, &err),
                     CHASSIS_FAILED_PRECONDITION);
    assert_int_equal(fake_messages(catalyst, "PublishStream"), 0);
}

static void closing_flushes_and_says_what_was_not_acknowledged(void **state)
{
    publish_numbers(300);
    broker->ops->close(broker, 10000);
    assert_int_equal(atomic_load(&published), 300);
    open_broker(0);
    fake_mute(catalyst, "PublishStream");
    publish_number(300);
    broker->ops->close(broker, 10);
    broker = NULL;
    assert_int_equal(atomic_load(&refused), 1);
}

/* --- subscriptions --- */

static int handle(const struct chassis_event *event, void *data)
{
    struct handled *h = data;
    int rc = 0;
    pthread_mutex_lock(&h->mutex);
    h->running++;
    h->running_most = h->running > h->running_most ? h->running : h->running_most;
    pthread_mutex_unlock(&h->mutex);
    while (atomic_load(&h->block)) {
        poll(NULL, 0, 1);
    }
    pthread_mutex_lock(&h->mutex);
    if (event->attempt <= h->fail_first) {
        rc = CHASSIS_UNAVAILABLE;
    } else {
        h->sequences[h->n++] = event->sequence;
    }
    snprintf(h->last, sizeof h->last, "%.*s|%.*s", CHASSIS_VIEW_ARG(event->type),
             CHASSIS_VIEW_ARG(event->data));
    h->running--;
    pthread_mutex_unlock(&h->mutex);
    return rc;
}

static unsigned count_of(struct handled *h)
{
    pthread_mutex_lock(&h->mutex);
    unsigned n = h->n;
    pthread_mutex_unlock(&h->mutex);
    return n;
}

static struct chassis_subscription *
subscribe(const char *type, const struct chassis_subscribe_options *options, struct handled *h)
{
    struct chassis_subscription *s;
    pthread_mutex_init(&h->mutex, NULL);
    assert_int_equal(chassis_subscribe(broker, type, options, handle, h, &s, &err), 0);
    return s;
}

static void add_events(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        fake_catalyst_add(catalyst, "/nowhere", "t", "x");
    }
}

static unsigned joins(void)
{
    return fake_calls(catalyst, "Join") + fake_calls(catalyst, "Subscribe");
}

static void a_subscription_gets_what_is_stored_from_now_on_in_order(void **state)
{
    fake_catalyst_add(catalyst, "/nowhere", "before", "0");
    struct chassis_subscription *s = subscribe("number", NULL, &seen);
    test_wait_until(joins() == 1);
    fake_catalyst_add(catalyst, "/nowhere", "other", "0");
    publish_numbers(1000);
    test_wait_until(count_of(&seen) == 1000);
    for (unsigned i = 0; i < 1000; i++) {
        assert_int_equal(seen.sequences[i], i + 3);
    }
    assert_string_equal(seen.last, "number|{\"n\":999}");
    assert_int_equal(seen.running_most, 1);
    chassis_unsubscribe(s);
}

static void a_subscription_goes_on_after_a_restart_without_gap_or_repetition(void **state)
{
    struct chassis_subscribe_options all = {.ignore_type = true, .earliest = true};
    struct chassis_subscription *s = subscribe(NULL, &all, &seen);
    add_events(10);
    test_wait_until(count_of(&seen) == 10);
    fake_stop(catalyst);
    add_events(10);
    fake_restart(catalyst);
    test_wait_until(count_of(&seen) == 20);
    for (unsigned i = 0; i < 20; i++) {
        assert_int_equal(seen.sequences[i], i + 1);
    }
    assert_string_equal(fake_field(catalyst, "Subscribe", -1, "start.sequence"), "11");
    chassis_unsubscribe(s);
}

static void a_member_acknowledges_what_its_handler_took(void **state)
{
    struct chassis_event_attribute tag = {chassis_view_str("region"), chassis_view_str("eu")};
    struct chassis_subscribe_options group = {
        .group = "billing", .earliest = true, .stream = "orders", .tags = &tag, .n_tags = 1};
    struct chassis_subscription *s = subscribe("order.*", &group, &seen);
    test_wait_until(joins() == 1);
    for (unsigned i = 0; i < 500; i++) {
        fake_catalyst_add(catalyst, "/nowhere", i % 2 == 0 ? "order.placed" : "other", "x");
    }
    test_wait_until(fake_catalyst_acked(catalyst) == 250);
    assert_int_equal(count_of(&seen), 250);
    assert_string_equal(fake_field(catalyst, "Join", -1, "group"), "billing");
    assert_string_equal(fake_field(catalyst, "Join", -1, "stream"), "orders");
    assert_string_equal(
        fake_field(catalyst, "Join", -1, "create.filters"),
        "[{'prefix':{'values':{'type':'order.'}}},{'exact':{'values':{'region':'eu'}}}]");
    chassis_unsubscribe(s);
}

static void a_handler_that_fails_gets_the_event_again(void **state)
{
    seen.fail_first = 2;
    struct chassis_subscribe_options group = {.group = "g", .earliest = true};
    struct chassis_subscription *s = subscribe("t", &group, &seen);
    fake_catalyst_add(catalyst, "/nowhere", "t", "x");
    test_wait_until(fake_catalyst_acked(catalyst) == 1);
    assert_int_equal(events->model.nacks, 2);
    assert_int_equal(events->model.acks, 1);
    chassis_unsubscribe(s);
}

static void handlers_run_in_parallel_when_asked(void **state)
{
    atomic_store(&seen.block, true);
    struct chassis_subscribe_options group = {.group = "g", .earliest = true, .parallel = 3};
    struct chassis_subscription *s = subscribe("t", &group, &seen);
    add_events(50);
    test_wait_until(seen.running >= 3);
    atomic_store(&seen.block, false);
    test_wait_until(fake_catalyst_acked(catalyst) == 50);
    assert_int_equal(seen.running_most, 3);
    chassis_unsubscribe(s);
}

static void a_slow_handler_is_sent_no_more_than_it_may_hold(void **state)
{
    atomic_store(&seen.block, true);
    struct chassis_subscribe_options group = {.group = "g", .earliest = true, .in_flight = 8};
    struct chassis_subscription *s = subscribe("t", &group, &seen);
    add_events(100);
    test_wait_until(joins() == 1);
    unsigned given;
    FAKE_LOCKED(given = events->model.deliveries);
    assert_int_equal(given, 8);
    atomic_store(&seen.block, false);
    test_wait_until(fake_catalyst_acked(catalyst) == 100);
    chassis_unsubscribe(s);
}

static void members_go_on_over_restarts_and_no_event_is_left_out(void **state)
{
    struct chassis_subscribe_options group = {.group = "g", .earliest = true, .parallel = 2};
    struct chassis_subscription *s = subscribe("t", &group, &seen);
    for (unsigned round = 0; round < 5; round++) {
        add_events(100);
        fake_stop(catalyst);
        fake_restart(catalyst);
    }
    test_wait_until(fake_catalyst_acked(catalyst) == 500);
    chassis_unsubscribe(s);
}

static void after_unsubscribe_no_handler_runs_and_the_rest_is_given_to_others(void **state)
{
    static struct handled other;
    struct chassis_subscribe_options group = {.group = "g", .earliest = true};
    struct chassis_subscription *s = subscribe("t", &group, &seen);
    add_events(200);
    test_wait_until(count_of(&seen) > 10);
    chassis_unsubscribe(s);
    unsigned handled = count_of(&seen);
    s = subscribe("t", &group, &other);
    test_wait_until(fake_catalyst_acked(catalyst) == 200);
    assert_int_equal(count_of(&seen), handled);
    assert_int_equal(count_of(&other), 200 - handled); /* the answers arrived before the end */
    chassis_unsubscribe(s);
}

static void connections_that_cannot_be_opened_are_tried_again(void **state)
{
    struct chassis_event event = {.type = chassis_view_str("t")};
    struct chassis_subscribe_options group = {.group = "g", .earliest = true};
    chassis_fault_arm("broker.open", 1);
    assert_int_equal(chassis_publish_wait(broker, &event, NULL, 0, &err), 0);
    assert_true(chassis_fault_disarm());
    chassis_fault_arm("broker.open", 1);
    struct chassis_subscription *s = subscribe("t", &group, &seen);
    test_wait_until(fake_catalyst_acked(catalyst) == 1);
    assert_true(chassis_fault_disarm());
    chassis_unsubscribe(s);
}

/* Idle for longer than gRPC by itself looks after a connection. */
static void idle_subscribers_and_members_notice_a_silent_break(void **state)
{
    static const struct chassis_subscribe_options group = {.group = "g", .earliest = true};
    struct handled alone = {0}, member = {0};
    struct tunnel tunnel;
    broker->ops->close(broker, 2000);
    tunnel_start(&tunnel, fake_port(catalyst));
    open_broker_at(tunnel.port, 0, 1000);
    struct chassis_subscription *a = subscribe("t", NULL, &alone);
    struct chassis_subscription *b = subscribe("t", &group, &member);
    test_wait_until(joins() == 2);
    unsigned before = atomic_load(&tunnel.sent);
    test_wait_until(atomic_load(&tunnel.sent) >= before + 4);
    assert_int_equal(joins(), 2);
    tunnel_break(&tunnel);
    test_wait_until(joins() == 4);
    fake_catalyst_add(catalyst, "/nowhere", "t", "here again");
    test_wait_until(count_of(&alone) == 1);
    chassis_unsubscribe(a);
    chassis_unsubscribe(b);
    broker->ops->close(broker, 2000);
    broker = NULL;
    tunnel_stop(&tunnel);
}

static void a_subscription_needs_a_type_or_none_at_all(void **state)
{
    struct chassis_subscription *s;
    assert_int_equal(chassis_subscribe(broker, "", NULL, handle, NULL, &s, &err),
                     CHASSIS_INVALID_ARGUMENT);
}

static void urls_that_name_no_broker_are_refused(void **state)
{
    static const char *const urls[] = {"", "http://", "http://host", "a:1,b"};
    for (unsigned i = 0; i < sizeof urls / sizeof urls[0]; i++) {
        struct chassis_broker *b;
        struct chassis_broker_options options = {.url = urls[i],
                                                 .service = "x",
                                                 .loop = chassis_loop_executor(loop),
                                                 .workers = chassis_os_pool_executor(pool)};
        assert_int_equal(chassis_broker_catalyst.open(&options, &b, &err), CHASSIS_CONFIG);
    }
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(an_event_is_acknowledged_when_it_is_stored),
        TEST(many_events_are_pipelined_and_stay_in_order),
        TEST(what_was_not_acknowledged_is_sent_again_and_stored_once),
        TEST(publishing_outlives_a_restart_of_the_broker),
        TEST(a_full_outbox_refuses_and_takes_again),
        TEST(a_refused_event_is_told_alone),
        TEST(events_of_an_unavailable_stream_wait_while_others_go_on),
        TEST(a_close_reports_the_events_of_an_unavailable_stream),
        TEST(a_batch_the_broker_never_takes_does_not_block_the_rest),
        TEST(wrong_events_are_refused_before_they_are_sent),
        TEST(closing_flushes_and_says_what_was_not_acknowledged),
        TEST(a_subscription_gets_what_is_stored_from_now_on_in_order),
        TEST(a_subscription_goes_on_after_a_restart_without_gap_or_repetition),
        TEST(a_member_acknowledges_what_its_handler_took),
        TEST(a_handler_that_fails_gets_the_event_again),
        TEST(handlers_run_in_parallel_when_asked),
        TEST(a_slow_handler_is_sent_no_more_than_it_may_hold),
        TEST(members_go_on_over_restarts_and_no_event_is_left_out),
        TEST(after_unsubscribe_no_handler_runs_and_the_rest_is_given_to_others),
        TEST(connections_that_cannot_be_opened_are_tried_again),
        TEST(idle_subscribers_and_members_notice_a_silent_break),
        TEST(a_subscription_needs_a_type_or_none_at_all),
        TEST(urls_that_name_no_broker_are_refused),
    };
    return cmocka_run_group_tests_name("broker", tests, NULL, NULL);
}
