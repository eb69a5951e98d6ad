/* Push subscriptions: events are posted, and what the answers do. */
#include "hook.h"

#include <chassis/plugin/log_sink.h>

static void events_are_posted_in_binary_mode_and_done_with_2xx(void **state)
{
    bool seen[101] = {false};
    rig_publish("s", 1, 50);
    group->push->token_secret = "hook";
    push_group_create();
    rig_publish("s", 51, 50);
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.n), 100);
    for (unsigned i = 0; i < 100; i++) {
        unsigned id = (unsigned)atoi(hook.hits[i].id);
        assert_true(id >= 1 && id <= 100 && !seen[id]);
        seen[id] = true;
        assert_string_equal(hook.hits[i].type, "test.type");
        assert_string_equal(hook.hits[i].authorization, "Bearer open-sesame");
        assert_string_equal(hook.hits[i].attempt, "1");
    }
}

static void structured_mode_is_one_json_object(void **state)
{
    rig_publish("s", 1, 1);
    group->push->structured = true;
    push_group_create();
    test_wait_until(group_of("g")->lag == 0);
    assert_contains(hook.hits[0].content_type, "application/cloudevents+json");
    assert_contains(hook.hits[0].body, "\"id\":\"1\"");
}

static void an_event_without_a_content_type_is_posted_without_one(void **state)
{
    rig_publish("s", 1, 1);
    push_group_create();
    test_wait_until(group_of("g")->lag == 0);
    assert_string_equal(hook.hits[0].content_type, "");
}

static void a_failed_post_is_made_again_and_in_the_end_a_dead_letter(void **state)
{
    group->deliveries_max = 3;
    group->push->concurrency = 1;
    hook.status[0] = 500;
    hook.status[1] = 400; /* then it goes well */
    hook.status[3] = hook.status[4] = hook.status[5] = 404;
    push_group_create();
    rig_publish("s", 1, 1);
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.n), 3);
    assert_string_equal(hook.hits[2].attempt, "3");
    rig_publish("s", 2, 1);
    test_wait_until(group_of("g")->dead_lettered == 1);
    assert_int_equal(atomic_load(&hook.n), 6);
}

static void retry_after_is_heeded(void **state)
{
    hook.status[0] = 503;
    hook.retry_after = "1";
    push_group_create();
    rig_publish("s", 1, 1);
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.n), 2);
    assert_true(hook.hits[1].at_ms - hook.hits[0].at_ms >= 990);
}

static void an_endpoint_that_is_gone_is_left_alone_until_the_group_is_updated(void **state)
{
    group->push->concurrency = 1;
    hook.status[0] = 410;
    push_group_create();
    rig_publish("s", 1, 5);
    test_wait_until(push_status()->state == STATE(GONE));
    assert_int_equal(group_of("g")->n_members, 0); /* so nothing more can come */
    assert_int_equal(atomic_load(&hook.n), 1);
    assert_int_equal(group_of("g")->lag, 5);
    assert_int_equal(atomic_load(&hook.asked), 1);
    push_group_update();
    test_wait_until(group_of("g")->lag == 0);
}

static void a_post_without_an_answer_ends_in_time(void **state)
{
    group->push->timeout_ms = 2500; /* also of the post that is answered */
    hook.status[0] = 1;
    push_group_create();
    rig_publish("s", 1, 1);
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.n), 2);
    assert_string_equal(hook.hits[1].attempt, "2");
}

static void no_more_requests_are_under_way_than_allowed(void **state)
{
    struct chassis_call *calls[3];
    group->push->concurrency = 3;
    for (unsigned i = 0; i < 3; i++) {
        hook.status[i] = 1;
    }
    push_group_create();
    rig_publish("s", 1, 10);
    test_wait_until(atomic_load(&hook.n) == 3);
    assert_int_equal(group_of("g")->in_flight, 3);
    assert_int_equal(group_of("g")->lag, 10);
    assert_int_equal(atomic_load(&hook.n), 3);
    pthread_mutex_lock(&hook.lock);
    unsigned n = hook.n_parked;
    memcpy(calls, hook.parked, sizeof calls);
    hook.n_parked = 0;
    pthread_mutex_unlock(&hook.lock);
    assert_int_equal(n, 3);
    for (unsigned i = 0; i < n; i++) {
        chassis_http_answer(calls[i], 204, NULL, chassis_view(NULL, 0));
    }
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.n), 10);
}

static void closing_breaks_off_what_hangs_and_a_restart_goes_on(void **state)
{
    group->push->timeout_ms = 20000;
    hook.status[0] = 1;
    push_group_create();
    rig_publish("s", 1, 1);
    test_wait_until(atomic_load(&hook.n) == 1);
    rig_restart();
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.n), 2);
}

static void a_group_that_is_deleted_is_not_pushed_any_more(void **state)
{
    push_group_create();
    rig_publish("s", 1, 3);
    test_wait_until(group_of("g")->lag == 0);
    rig_call(RPC(group, delete), "{'stream':'s','name':'g'}");
    rig_publish("s", 4, 3);
    assert_int_equal(atomic_load(&hook.n), 3);
}

static atomic_uint logged_urls, logged_passwords;

static void count_urls(struct chassis_log_sink *sink, const struct chassis_log_record *record)
{
    logged_passwords += memmem(record->json.data, record->json.len, "sesame", 6) != NULL;
    logged_urls += memmem(record->json.data, record->json.len, "http://127.0.0.1", 16) != NULL;
}

static void flush_nothing(struct chassis_log_sink *sink)
{
}

static void the_password_of_a_url_is_used_and_never_shown(void **state)
{
    static struct chassis_log_sink sink = {count_urls, flush_nothing};
    char *url = test_printf("http://ann:sesame@%s", hook.url + strlen("http://"));
    char *shown = test_printf("http://***@%s", hook.url + strlen("http://"));
    chassis_log_set_sink(&sink);
    hook.status[0] = 410;
    hook_consent((struct consent){.status = 403});
    group->push->url = url;
    push_group_create();
    test_wait_until(logged_urls == 1); /* not allowed */
    hook_consent((struct consent){.status = 200, .origin = "*"});

    group->push->url = shown; /* as Get gave it */
    push_group_update();
    test_wait_until(group_of("g")->n_members == 1);
    assert_string_equal(group_of("g")->config->push->url, shown);
    assert_string_equal(group_of("g")->members[0]->address, shown);
    rig_publish("s", 1, 1);
    test_wait_until(push_status()->state == STATE(GONE));
    assert_string_equal(hook.hits[0].authorization, "Basic YW5uOnNlc2FtZQ==");
    assert_true(logged_urls >= 2);
    assert_int_equal(logged_passwords, 0);

    EV(UpdateGroupRequest) update = EV_INIT(UPDATE_GROUP_REQUEST);
    update.config = group;
    shown[strlen(shown) - 1]++; /* the password does not move to another URL */
    rig_call_message(RPC(group, update), &update, CHASSIS_INVALID_ARGUMENT);
    chassis_log_set_sink(chassis_log_sink_console(2, false));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        HOOK_TEST(events_are_posted_in_binary_mode_and_done_with_2xx),
        HOOK_TEST(structured_mode_is_one_json_object),
        HOOK_TEST(an_event_without_a_content_type_is_posted_without_one),
        HOOK_TEST(a_failed_post_is_made_again_and_in_the_end_a_dead_letter),
        HOOK_TEST(retry_after_is_heeded),
        HOOK_TEST(an_endpoint_that_is_gone_is_left_alone_until_the_group_is_updated),
        HOOK_TEST(a_post_without_an_answer_ends_in_time),
        HOOK_TEST(no_more_requests_are_under_way_than_allowed),
        HOOK_TEST(closing_breaks_off_what_hangs_and_a_restart_goes_on),
        HOOK_TEST(a_group_that_is_deleted_is_not_pushed_any_more),
        HOOK_TEST(the_password_of_a_url_is_used_and_never_shown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
