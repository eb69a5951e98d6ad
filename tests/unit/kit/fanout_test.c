/* A handler that makes several calls at once. */
#include <poll.h>

#include <chassis/fanout.h>
#include <chassis/test.h>

#include "bank.h"

enum { CALLS = 4 };
static struct chassis *service;
static struct {
    const char *how; /* "" = it succeeds */
    int64_t ms, answer;
    uint64_t timeout_ms;
    struct chassis_error err;
    char trace[33];
} calls[CALLS] = {{.how = "", .ms = 4000},
                  {.how = "", .ms = 3000},
                  {.how = "", .ms = 2000},
                  {.how = "", .ms = 1000}};

static void fake_book(struct chassis_call *call, const order *req)
{
    account res = KIT__V1__ACCOUNT__INIT;
    memcpy(calls[req->cents].trace, chassis_call_traceparent(call) + 3, 32);
    res.cents = calls[req->cents].ms;
    poll(NULL, 0, (int)res.cents);
    if (req->how[0] == '\0') {
        chassis_call_reply(call, &res);
        return;
    }
    chassis_call_add_detail_any(call, req->how, chassis_view_str(""));
    chassis_call_fail(call, CHASSIS_NOT_FOUND, "call %d", (int)req->cents);
}

static void get(struct chassis_call *call, const order *req)
{
    struct chassis_fanout fanout = {0};
    struct chassis_error err = {0};
    account *answers[CALLS];
    for (int i = 0; i < CALLS; i++) {
        struct chassis_client *client = NULL;
        order book = KIT__V1__ORDER__INIT;
        book.cents = i;
        book.how = (char *)(uintptr_t)calls[i].how;
        chassis_client(service, i % 2 == 0 ? "north" : "south", &client, &err);
        CHASSIS_FANOUT_ADD(
            &fanout, kit_ledger_book, client, &book,
            &(struct chassis_call_options){.timeout_ms = calls[i].timeout_ms, .idempotent = true},
            chassis_call_arena(call), &answers[i], &calls[i].err);
    }
    int rc = chassis_fanout_run(&fanout, &err);
    for (int i = 0; i < CALLS; i++) {
        calls[i].answer = answers[i] != NULL ? answers[i]->cents : -1;
    }
    if (rc != 0 || chassis_fanout_run(&fanout, &err) != 0) { /* the second run has no calls */
        chassis_call_fail_from(call, &err);
    } else {
        chassis_call_reply(call, answers[0]);
    }
}

static void setup_fanout(struct chassis *c)
{
    static const struct kit_bank_handlers handlers = {.get = get};
    service = c;
    chassis_with_rpc_handler(c, kit_bank_service(&handlers, NULL));
}

static void serve(struct chassis_test *t)
{
    static const struct kit_ledger_handlers ledger = {.book = fake_book};
    chassis_test_serve(t, "north", kit_ledger_service(&ledger, NULL));
    chassis_test_serve(t, "south", kit_ledger_service(&ledger, NULL));
}

static void expect(struct chassis_test *t, const int codes[CALLS])
{
    for (int i = 0; i < CALLS; i++) {
        chassis_test_equal(t, calls[i].err.code, codes[i]);
        chassis_test_equal(t, calls[i].answer, codes[i] == 0 ? calls[i].ms : -1);
    }
}

static void calls_overlap_are_retried_and_continue_the_trace(struct chassis_test *t)
{
    const char *trace = "4bf92f3577b34da6a3ce929d0e0e4736";
    serve(t);
    chassis_test_fault(t, "south", CHASSIS_UNAVAILABLE, 1);
    chassis_test_header(t, "traceparent",
                        chassis_test_format(t, "00-%s-00f067aa0ba902b7-01", trace));
    chassis_test_timeout(t, 4500);
    chassis_test_call(t, "Get", "{}", 0, "{\"cents\":4000}");
    expect(t, (int[]){0, 0, 0, 0});
    chassis_test_called(t, "north", &kit_ledger_book_method, NULL, 2);
    chassis_test_called(t, "south", &kit_ledger_book_method, NULL, 3);
    for (int i = 0; i < CALLS; i++) {
        chassis_test_check(t, strcmp(calls[i].trace, trace) == 0);
    }
}

static void the_first_failure_is_passed_on_with_its_details(struct chassis_test *t)
{
    serve(t);
    calls[1].how = "detail.One";
    calls[2].how = "detail.Late";
    calls[2].ms = 5000;
    calls[3].how = "detail.Early";
    chassis_test_request(t, "POST", "/kit.v1.Bank/Get", "{}", 404,
                         "{\"message\":\"call 1\",\"details\":[{\"type\":\"detail.One\"}]}");
    expect(t, (int[]){0, CHASSIS_NOT_FOUND, CHASSIS_NOT_FOUND, CHASSIS_NOT_FOUND});
}

static void an_invalid_request_fails_alone(struct chassis_test *t)
{
    serve(t);
    calls[1].how = "\xff";
    calls[2].how = "missing";
    chassis_test_call(t, "Get", "{}", CHASSIS_INVALID_ARGUMENT, "request of");
    expect(t, (int[]){0, CHASSIS_INVALID_ARGUMENT, CHASSIS_NOT_FOUND, 0});
    calls[0].how = "missing";
    chassis_test_call(t, "Get", "{}", CHASSIS_NOT_FOUND, "call 0");
}

static void the_earlier_deadline_applies(struct chassis_test *t)
{
    serve(t);
    calls[3].timeout_ms = 500;
    chassis_test_timeout(t, 3500);
    chassis_test_call(t, "Get", "{}", CHASSIS_DEADLINE_EXCEEDED, NULL);
    chassis_test_advance(t, 100);
    expect(t, (int[]){CHASSIS_DEADLINE_EXCEEDED, 0, 0, CHASSIS_DEADLINE_EXCEEDED});
}

static void calls_are_cancelled_with_their_handler(struct chassis_test *t)
{
    serve(t);
    struct chassis_test_call *call = chassis_test_start(t, "Get", "{}");
    chassis_test_advance(t, 2500);
    chassis_test_cancel(t, call);
    chassis_test_advance(t, 100);
    expect(t, (int[]){CHASSIS_CANCELLED, CHASSIS_CANCELLED, 0, 0});
}

static void a_full_arena_fails_the_call(struct chassis_test *t)
{
    struct chassis_fanout fanout = {0};
    struct chassis_client *client = NULL;
    struct chassis_arena arena;
    account *answer;
    serve(t);
    chassis_client(chassis_test_chassis(t), "north", &client, NULL);
    chassis_arena_init(&arena, NULL, 0, 1);
    CHASSIS_FANOUT_ADD(&fanout, kit_ledger_book, client, &(order)KIT__V1__ORDER__INIT, NULL, &arena,
                       &answer, NULL);
    chassis_test_equal(t, chassis_fanout_run(&fanout, NULL), CHASSIS_RESOURCE_EXHAUSTED);
    chassis_test_check(t, answer == NULL);
    chassis_arena_fini(&arena);
}

static void a_response_may_be_ignored(struct chassis_test *t)
{
    struct chassis_fanout fanout = {0};
    struct chassis_client *client = NULL;
    struct chassis_arena arena;
    serve(t);
    calls[0].ms = 0;
    calls[0].trace[0] = '\0';
    chassis_client(chassis_test_chassis(t), "north", &client, NULL);
    chassis_arena_init(&arena, NULL, 0, 0);
    CHASSIS_FANOUT_ADD(&fanout, kit_ledger_book, client, &(order)KIT__V1__ORDER__INIT, NULL, &arena,
                       NULL, NULL);
    chassis_test_equal(t, chassis_fanout_run(&fanout, NULL), 0);
    chassis_test_check(t, calls[0].trace[0] != '\0');
    chassis_arena_fini(&arena);
}

CHASSIS_TEST_MAIN(setup_fanout, calls_overlap_are_retried_and_continue_the_trace,
                  the_first_failure_is_passed_on_with_its_details, an_invalid_request_fails_alone,
                  the_earlier_deadline_applies, calls_are_cancelled_with_their_handler,
                  a_full_arena_fails_the_call, a_response_may_be_ignored)
