/* What a client does about failures, against real servers: relaying, ejection, pushback, throttling,
 * the budget of retries, and hedging. tests/unit/rpc/calling_test.c has the algorithms. */
#include "nodes.h"

/* ---- failures ---- */

/* client ──▶ nodes 0 and 1 ──▶ nodes 2 and 3 ──▶ node 4 */
static void a_failing_last_service_ejects_nobody_and_multiplies_no_calls(void **state)
{
    client = CLIENT(nodes, 2);
    for (int i = 0; i < 4; i++) {
        nodes[i].act = forward;
        nodes[i].code = i % 2 == 0 ? BY_ERROR : BY_CODE;
        nodes[i].next = i < 2 ? CLIENT(nodes + 2, 2) : CLIENT(nodes + 4, 1, .attempts_max = 1);
    }
    nodes[4].code = CHASSIS_UNAVAILABLE;
    for (int i = 0; i < 100; i++) {
        assert_int_equal(CALL(&put, 0), CHASSIS_UNAVAILABLE);
    }
    assert_int_equal(nodes[4].calls, 100);
    assert_int_equal(metric("endpoints", nodes, 2, "state=\"used\""), 2);
    assert_int_equal(metric("endpoints", nodes + 2, 2, "state=\"used\""), 4);
    assert_int_equal(metric("seconds_count", nodes, 2, "method=\"/t.Node/Put\""), 100);
}

static void only_the_status_of_the_failed_call_is_relayed(void **state)
{
    client = CLIENT(a, 1);
    a->next = CLIENT(b, 1);
    a->act = forward;
    b->code = CHASSIS_NOT_FOUND;
    assert_int_equal(CALL(&put, 0), CHASSIS_NOT_FOUND);
    assert_int_equal(r.details_len, 0);
    a->code = WITH_DETAILS;
    assert_int_equal(CALL(&put, 0), CHASSIS_NOT_FOUND);
    assert_non_null(memmem(r.details, r.details_len, "the last one's detail", 21));
    a->code = WITH_ANOTHER_STATUS;
    assert_int_equal(CALL(&put, 0), CHASSIS_UNAVAILABLE);
    assert_int_equal(a->calls, 2 + 3);
    assert_int_equal(a->retried, 1 + 2);
}

/* `b` answers nothing, so even a failing `a` is the cheaper. */
static long ejected_by(int code)
{
    static struct result open[100];
    unsigned n = 0;
    chassis_client_free(client);
    client = CLIENT(a, 2);
    a->code = code;
    a->calls = b->calls = 0;
    b->act = hang;
    for (; a->calls < 25 && metric("endpoints", a, 2, "state=\"ejected\"") == 0; n++) {
        unsigned before = b->calls;
        assert_true(n < TEST_COUNT(open));
        start(&post, (struct chassis_call_options){0}, &open[n]);
        test_wait_until(open[n].done || b->calls != before);
    }
    return metric("endpoints", a, 2, "state=\"ejected\"");
}

static void failures_eject_an_instance_and_answers_do_not(void **state)
{
    assert_int_equal(ejected_by(CHASSIS_INTERNAL), 1);
    assert_int_equal(a->calls, 20);
    assert_int_equal(ejected_by(CHASSIS_NOT_FOUND), 0);
    assert_int_equal(ejected_by(CHASSIS_INVALID_ARGUMENT), 0);
    assert_int_equal(ejected_by(CHASSIS_CANCELLED), 0);
}

static void the_server_says_when_to_retry(void **state)
{
    client = CLIENT(a, 1);
    a->code = CHASSIS_UNAVAILABLE;
    a->pushback = "200";
    uint64_t start_ns = chassis_os_monotonic_ns();
    assert_int_equal(CALL(&put, 0), CHASSIS_UNAVAILABLE);
    assert_true(chassis_os_monotonic_ns() - start_ns >= 400 * CHASSIS_NS_PER_MS);
    assert_int_equal(a->calls, 3);
    static const char *const never[] = {"-1", "100000" /* after the deadline */, "soon"};
    for (unsigned i = 0; i < TEST_COUNT(never); i++) {
        a->pushback = never[i];
        int code = CALL(&put, 0); /* newer releases of gRPC refuse a value that is no number */
        assert_true(code == CHASSIS_UNAVAILABLE || (code == CHASSIS_INTERNAL && i == 2));
        assert_int_equal(a->calls, 4 + i);
    }
}

static void a_refused_call_tries_one_other_instance_and_then_fewer_are_sent(void **state)
{
    client = CLIENT(a, 2);
    a->code = b->code = CHASSIS_RESOURCE_EXHAUSTED;
    assert_int_equal(CALL(&post, 0), CHASSIS_RESOURCE_EXHAUSTED);
    assert_true(r.not_run && a->calls == 1 && b->calls == 1);
    test_wait_until(CALL(&post, 0) != 0 && strstr(r.text, "are not sent now") != NULL);
    assert_true(r.not_run && r.code == CHASSIS_RESOURCE_EXHAUSTED);
    assert_int_equal(metric("failed_fast_total", a, 2, "why=\"throttled\""), 1);
    a->code = b->code = 0;
    for (int i = 0; i < 20; i++) { /* each priority has its own throttle */
        assert_ok(CALL(&post, .metadata = &(struct chassis_metadata){"draft-priority", "high"},
                       .n_metadata = 1));
    }
}

static void fail_and_then_refuse(struct node *node, struct chassis_call *call)
{
    bool first = chassis_call_metadata(call, "grpc-previous-rpc-attempts") == NULL;
    node->code = first ? CHASSIS_UNAVAILABLE : CHASSIS_RESOURCE_EXHAUSTED;
    answer(node, call);
}

static void a_refused_retry_does_not_hide_an_attempt_that_ran(void **state)
{
    client = CLIENT(a, 1);
    a->act = fail_and_then_refuse;
    assert_int_equal(CALL(&put, 0), CHASSIS_RESOURCE_EXHAUSTED);
    assert_int_equal(a->calls, 2);
    assert_false(r.not_run);
}

/* ---- the budget ---- */

static void hold(struct node *node, struct chassis_call *call)
{
    node->held[node->n_held++] = call;
}

static unsigned count_ended(const struct result *results)
{
    unsigned n = 0;
    for (unsigned i = 0; i < HELD_MAX; i++) {
        n += results[i].done;
    }
    return n;
}

/* One at a time, so that the retries overload no node on a slow machine. */
static void answer_held_calls(struct node *node, const struct result *results)
{
    for (unsigned i = 0; i < node->n_held; i++) {
        unsigned before = count_ended(results);
        test_wait_until(node->held[i] != NULL);
        answer(node, node->held[i]);
        test_wait_until(count_ended(results) > before);
    }
}

/* The budget has about 11 retries, and the instance that leaves has at least 32 calls. */
static void calls_that_a_leaving_instance_refuses_need_no_budget(void **state)
{
    static struct result results[HELD_MAX];
    client = CLIENT(a, 2, .retries_percent = 1);
    test_wait_until(CALL(&post, 0) == 0 && a->calls != 0 && b->calls != 0); /* both offer lines */
    a->act = b->act = hold;
    for (unsigned i = 0; i < HELD_MAX; i++) {
        start(&post, (struct chassis_call_options){0}, &results[i]);
        test_wait_until(a->n_held + b->n_held == i + 1);
    }
    struct node *goes = a->n_held > b->n_held ? a : b, *stays = goes == a ? b : a;
    stays->act = answer;
    answer_held_calls(stays, results);
    goes->code = CHASSIS_SHUTTING_DOWN;
    goes->leaves = true;
    answer_held_calls(goes, results);
    unsigned n_failed = 0;
    for (unsigned i = 0; i < HELD_MAX; i++) {
        n_failed += result_wait(&results[i]) != 0;
    }
    assert_int_equal(n_failed, 0);
    assert_int_equal(stays->retried, goes->n_held);
}

/* Only the budget can end these calls in time. */
static void refusals_need_the_budget_in_overload_or_when_all_instances_leave(void **state)
{
    static const int codes[] = {CHASSIS_RESOURCE_EXHAUSTED, CHASSIS_UNAVAILABLE};
    a->pushback = b->pushback = "0";
    a->leaves = b->leaves = true;
    for (unsigned i = 0; i < TEST_COUNT(codes); i++) {
        chassis_client_free(client);
        client = CLIENT(a, 2, .attempts_max = UINT32_MAX / 2);
        long before = metric("failed_fast_total", a, 2, "why=\"budget\"");
        a->code = b->code = codes[i];
        assert_int_equal(CALL(&post, 0), codes[i]);
        assert_int_equal(metric("failed_fast_total", a, 2, "why=\"budget\""), before + 1);
    }
}

static void a_client_without_retries_makes_no_free_one(void **state)
{
    client = CLIENT(a, 2, .retries_percent = -1);
    a->code = b->code = CHASSIS_SHUTTING_DOWN;
    a->leaves = b->leaves = true;
    assert_int_equal(CALL(&post, 0), CHASSIS_UNAVAILABLE);
    assert_int_equal(a->calls + b->calls, 1);
}

/* ---- hedging ---- */

static void hang_at_first(struct node *node, struct chassis_call *call)
{
    (chassis_call_metadata(call, "grpc-previous-rpc-attempts") == NULL ? hang : answer)(node, call);
}

static void put_off_at_first(struct node *node, struct chassis_call *call)
{
    if (chassis_call_metadata(call, "grpc-previous-rpc-attempts") != NULL) {
        answer(node, call);
        return;
    }
    chassis_call_set_trailer(call, "grpc-retry-pushback-ms", V("100"));
    chassis_call_fail(call, CHASSIS_UNAVAILABLE, "as the test wishes");
}

/* Two calls of 100 ms set the hedge's delay. At its minimum of 2 ms, it may be over before this
 * thread has sent the first attempt, and then there is no hedge. */
static void learn_what_is_slow(const struct chassis_method *method)
{
    for (int i = 0; i < 20; i++) { /* the last of them makes hedges possible */
        a->act = b->act = i < 2 ? put_off_at_first : answer;
        assert_ok(CALL(method, 0));
    }
    a->act = b->act = hang_at_first;
    a->calls = b->calls = 0;
}

static void a_hedged_call_is_answered_once(void **state)
{
    client = CLIENT(a, 2, .hedges_percent = 100);
    learn_what_is_slow(&get);
    assert_ok(CALL(&get, 0));
    assert_int_equal(metric("attempts_total", a, 2, "kind=\"hedge\""), 1);
    test_wait_until(
        chassis_server_calls_in_flight(a->server) + chassis_server_calls_in_flight(b->server) == 0);
    chassis_client_free(client);
    client = NULL;
    assert_int_equal(r.times, 1);
}

static void both_attempts_end_with_the_call(void **state)
{
    uint64_t id;
    client = CLIENT(a, 2, .hedges_percent = 100);
    learn_what_is_slow(&get);
    a->act = b->act = hang;
    START(&get, .ret_id = &id);
    test_wait_until(a->calls == 1 && b->calls == 1);
    chassis_client_cancel(client, id);
    assert_int_equal(result_wait(&r), CHASSIS_CANCELLED);
    test_wait_until(a->cancels == 1 && b->cancels == 1);
    START(&get, 0);
    test_wait_until(a->calls == 2 && b->calls == 2);
    chassis_client_free(client);
    client = NULL;
    assert_true(r.times == 1 && r.code == CHASSIS_CANCELLED);
}

static void a_failed_hedge_leaves_the_first_attempt_running(void **state)
{
    client = CLIENT(a, 2, .hedges_percent = 100);
    learn_what_is_slow(&get);
    a->code = b->code = CHASSIS_UNAVAILABLE;
    assert_int_equal(CALL(&get, .timeout_ms = 1000), CHASSIS_DEADLINE_EXCEEDED);
}

/* The first attempt fails after the hedge. */
static void forbid_a_retry_in_the_hedge(struct node *node, struct chassis_call *call)
{
    if (chassis_call_metadata(call, "grpc-previous-rpc-attempts") != NULL) {
        chassis_call_set_trailer(call, "grpc-retry-pushback-ms", V("-1"));
    } else {
        const struct node *other = node == a ? b : a;
        test_wait_until(other->calls != 0 && chassis_server_calls_in_flight(other->server) == 0);
    }
    chassis_call_fail(call, CHASSIS_UNAVAILABLE, "as the test wishes");
}

static void a_hedge_can_forbid_the_retry(void **state)
{
    client = CLIENT(a, 2, .hedges_percent = 100);
    learn_what_is_slow(&get);
    a->act = b->act = forbid_a_retry_in_the_hedge;
    assert_int_equal(CALL(&get, 0), CHASSIS_UNAVAILABLE);
    assert_int_equal(a->calls + b->calls, 2);
}

static void only_methods_without_side_effects_are_hedged(void **state)
{
    client = CLIENT(a, 2, .hedges_percent = 100);
    learn_what_is_slow(&put);
    assert_int_equal(CALL(&put, .timeout_ms = 300), CHASSIS_DEADLINE_EXCEEDED);
    chassis_client_free(client);
    client = CLIENT(a, 2, .hedges_percent = -1);
    learn_what_is_slow(&get);
    assert_int_equal(CALL(&get, .timeout_ms = 300), CHASSIS_DEADLINE_EXCEEDED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_failing_last_service_ejects_nobody_and_multiplies_no_calls),
        TEST(only_the_status_of_the_failed_call_is_relayed),
        TEST(failures_eject_an_instance_and_answers_do_not),
        TEST(the_server_says_when_to_retry),
        TEST(a_refused_call_tries_one_other_instance_and_then_fewer_are_sent),
        TEST(a_refused_retry_does_not_hide_an_attempt_that_ran),
        TEST(calls_that_a_leaving_instance_refuses_need_no_budget),
        TEST(refusals_need_the_budget_in_overload_or_when_all_instances_leave),
        TEST(a_client_without_retries_makes_no_free_one),
        TEST(a_hedged_call_is_answered_once),
        TEST(both_attempts_end_with_the_call),
        TEST(a_failed_hedge_leaves_the_first_attempt_running),
        TEST(a_hedge_can_forbid_the_retry),
        TEST(only_methods_without_side_effects_are_hedged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
