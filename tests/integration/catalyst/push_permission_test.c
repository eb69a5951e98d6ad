/* Push subscriptions: nothing is posted to an endpoint that has not allowed it, nor faster than it
 * allows. */
#include "hook.h"

static void nothing_is_posted_before_the_endpoint_allows_it(void **state)
{
    rig_publish("s", 1, 10);
    group->push->token_secret = "hook";
    hook_consent((struct consent){405, NULL, NULL});
    push_group_create();
    test_wait_until(is_refused_with("HTTP 405 to OPTIONS"));
    assert_true(push_status()->next_time_ns != 0);
    test_wait_until(atomic_load(&hook.asked) >= 2); /* again, by itself */
    assert_int_equal(group_of("g")->n_members, 0);
    assert_int_equal(group_of("g")->lag, 10);
    assert_int_equal(atomic_load(&hook.n), 0);
    assert_string_equal(hook_question().origin, "broker.test");
    assert_string_equal(hook_question().authorization, ""); /* it may be a stranger's */
    hook_consent((struct consent){204, "BROKER.test", NULL});
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.n), 10);
    assert_string_equal(hook.hits[0].origin, "broker.test");
    assert_int_equal(push_status()->state, STATE(VERIFIED));
    assert_string_equal(push_status()->reason, "");
}

static void what_is_no_permission_is_said(void **state)
{
    static const struct {
        struct consent consent;
        const char *why;
    } cases[] = {
        {{200, NULL, NULL}, "no webhook-allowed-origin"},
        {{200, "other.test", "*"}, "allows origin 'other.test', not 'broker.test'"},
        {{403, NULL, NULL}, "HTTP 403"},
        {{200, "*", "0"}, "webhook-allowed-rate"},
        {{200, "*", "-5"}, "webhook-allowed-rate"},
        {{200, "*", "a few"}, "webhook-allowed-rate"},
    };
    rig_publish("s", 1, 1);
    push_group_create();
    test_wait_until(group_of("g")->lag == 0);
    for (unsigned i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        unsigned asked = atomic_load(&hook.asked);
        hook_consent(cases[i].consent);
        group->push->url = test_printf("%s?%u", hook.url, i); /* another target is asked anew */
        push_group_update();
        rig_publish("s", 2 + i, 1);
        test_wait_until(is_refused_with(cases[i].why));
        assert_true(atomic_load(&hook.asked) > asked);
        assert_int_equal(group_of("g")->lag, i + 1);
    }
    assert_int_equal(atomic_load(&hook.n), 1);
}

static void an_endpoint_that_does_not_answer_is_unverified(void **state)
{
    group->push->url = test_printf("http://%s/hook", test_dead_address());
    push_group_create();
    test_wait_until(is_refused_with("no answer to OPTIONS: "));
}

static void it_is_asked_once_and_after_a_restart(void **state)
{
    push_group_create();
    rig_publish("s", 1, 20);
    test_wait_until(group_of("g")->lag == 0);
    group->push->concurrency = 2; /* the same target, so still allowed */
    push_group_update();
    rig_publish("s", 21, 20);
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.asked), 1);
    rig_restart();
    rig_publish("s", 41, 1);
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.asked), 2);
}

static void hosts_that_need_not_be_asked_are_not(void **state)
{
    rig.unvalidated_host = "127.0.0.1";
    rig_restart();
    rig_publish("s", 1, 1);
    hook_consent((struct consent){405, NULL, NULL});
    push_group_create();
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(push_status()->state, STATE(EXEMPT));
    assert_int_equal(atomic_load(&hook.asked), 0);
}

static void the_allowed_rate_is_kept(void **state)
{
    hook_consent((struct consent){200, "broker.test", "600"});
    push_group_create();
    test_wait_until(push_status()->state == STATE(VERIFIED));
    assert_int_equal(push_status()->requests_per_minute, 600);
    assert_string_equal(hook_question().type, ""); /* no rate asked for */
    uint64_t begun = hook_now_ms();
    rig_publish("s", 1, 9);
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.n), 9);
    assert_true(hook.hits[8].at_ms - begun >= 7 * 100);
}

static void the_rate_of_the_group_is_asked_for_and_kept(void **state)
{
    group->push->requests_per_minute = 1200;
    push_group_create();
    test_wait_until(push_status()->state == STATE(VERIFIED));
    assert_string_equal(hook_question().type, "1200");
    assert_int_equal(push_status()->requests_per_minute, 1200);
    group->push->requests_per_minute = 6000; /* more than it was asked for */
    hook_consent((struct consent){200, "*", "60"});
    push_group_update();
    test_wait_until(push_status()->requests_per_minute == 60);
    assert_string_equal(hook_question().type, "6000");
}

static void a_request_to_wait_holds_for_all_events(void **state)
{
    group->push->concurrency = 1;
    hook.status[0] = 429;
    hook.retry_after = "1";
    push_group_create();
    rig_publish("s", 1, 5);
    test_wait_until(push_status()->state == STATE(PAUSED) || atomic_load(&hook.n) > 1);
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.n), 6);
    for (unsigned i = 1; i < 6; i++) {
        assert_true(hook.hits[i].at_ms - hook.hits[0].at_ms >= 990);
    }
    assert_int_equal(push_status()->state, STATE(VERIFIED));
}

static void a_request_to_wait_holds_across_a_restart(void **state)
{
    hook.status[0] = 503;
    hook.retry_after = "2";
    push_group_create();
    rig_publish("s", 1, 1);
    test_wait_until(push_status()->state == STATE(PAUSED));
    rig_restart();
    rig_publish("s", 2, 1);
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.n), 3);
    assert_true(hook_question().at_ms - hook.hits[0].at_ms >= 1990);
    assert_true(hook.hits[1].at_ms - hook.hits[0].at_ms >= 1990);
}

static void too_many_requests_never_make_a_dead_letter(void **state)
{
    group->deliveries_max = 2;
    for (unsigned i = 0; i < 10; i++) {
        hook.status[i] = 429;
    }
    push_group_create();
    rig_publish("s", 1, 1);
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(group_of("g")->dead_lettered, 0);
    assert_int_equal(atomic_load(&hook.n), 11);
    assert_string_equal(hook.hits[10].attempt, "1");
}

static void what_the_endpoint_does_not_understand_is_a_dead_letter_at_once(void **state)
{
    hook.status[0] = 415;
    push_group_create();
    rig_publish("s", 1, 1);
    test_wait_until(group_of("g")->dead_lettered == 1);
    rig_publish("s", 2, 1);
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.n), 2);
    assert_string_equal(hook.hits[1].id, "2");
}

static void an_endpoint_that_is_gone_when_asked_is_left_alone(void **state)
{
    hook_consent((struct consent){410, NULL, NULL});
    push_group_create();
    rig_publish("s", 1, 1);
    test_wait_until(push_status()->state == STATE(GONE));
    assert_int_equal(push_status()->next_time_ns, 0);
    hook_consent((struct consent){200, "*", NULL});
    push_group_update();
    test_wait_until(group_of("g")->lag == 0);
    assert_int_equal(atomic_load(&hook.asked), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        HOOK_TEST(nothing_is_posted_before_the_endpoint_allows_it),
        HOOK_TEST(what_is_no_permission_is_said),
        HOOK_TEST(an_endpoint_that_does_not_answer_is_unverified),
        HOOK_TEST(it_is_asked_once_and_after_a_restart),
        HOOK_TEST(hosts_that_need_not_be_asked_are_not),
        HOOK_TEST(the_allowed_rate_is_kept),
        HOOK_TEST(the_rate_of_the_group_is_asked_for_and_kept),
        HOOK_TEST(a_request_to_wait_holds_for_all_events),
        HOOK_TEST(a_request_to_wait_holds_across_a_restart),
        HOOK_TEST(too_many_requests_never_make_a_dead_letter),
        HOOK_TEST(what_the_endpoint_does_not_understand_is_a_dead_letter_at_once),
        HOOK_TEST(an_endpoint_that_is_gone_when_asked_is_left_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
