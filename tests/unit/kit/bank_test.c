/* Tests with the kit that pass. mistakes.c has those that must fail. */
#include <stdlib.h>

#include <chassis/records.h>
#include <chassis/test.h>

#include "bank.h"

static void answers_match_in_part(struct chassis_test *t)
{
    const char *json =
        chassis_test_call(t, "Get", "{\"how\":\"a \\\"b\\\"\"}", 0, "{\"cents\":100}");
    chassis_test_call(t, "Bank/Get", NULL, 0, "{\"owner_name\":\"Ann\",\"state\":\"OPEN\"}");
    chassis_test_call(t, "kit.v1.Bank/Get", "{\"cents\":7}", 0,
                      "{\"cents\":\"100\",\"orders\":[{\"cents\":7,\"how\":\"\"}]}");
    chassis_test_check(t, strcmp(chassis_test_value(t, json, "orders.0.how"), "a \"b\"") == 0);
    chassis_test_call(t, "Get", "{\"to\":\"Bo\"}", 0, "{\"orders\":[{\"payee\":\"Bo\"}]}");
    chassis_test_call(t, "Withdraw", "{\"cents\":101}", CHASSIS_FAILED_PRECONDITION, "too little");
}

static void settings_reach_the_service(struct chassis_test *t)
{
    chassis_test_config(t, "bank.fee", "5");
    chassis_test_date(t, "2040-01-01T00:00:00Z");
    chassis_test_answer(t, "ledger", &kit_ledger_book_method, "{}");
    chassis_test_call(t, "Withdraw", "{\"cents\":10}", 0, "{\"cents\":85}");
    chassis_test_call(t, "Try", "{\"how\":\"secret\"}", CHASSIS_NOT_FOUND, "pin");
    chassis_test_secret(t, "pin", "1234");
    chassis_test_call(t, "Try", "{\"how\":\"secret\"}", 0,
                      "{\"ownerName\":\"1234\",\"cents\":2208988800}");
    chassis_test_header(t, "X-Tenant", "north");
    chassis_test_call(t, "Try", "{\"how\":\"header\"}", 0, "{\"ownerName\":\"north\"}");
    chassis_test_header(t, "X-Tenant", NULL);
    chassis_test_call(t, "Try", "{\"how\":\"header\"}", 0, "{\"ownerName\":\"\"}");
}

static void access_and_scopes_are_checked(struct chassis_test *t)
{
    chassis_test_call(t, "Audit", NULL, CHASSIS_UNAUTHENTICATED, NULL);
    chassis_test_call(t, "Whoami", NULL, CHASSIS_UNAUTHENTICATED, NULL);
    chassis_test_caller(t, CHASSIS_ACCESS_SERVICE, NULL);
    chassis_test_call(t, "Audit", NULL, CHASSIS_PERMISSION_DENIED, NULL);
    chassis_test_caller(t, CHASSIS_ACCESS_OPERATOR, "{\"sub\":\"ann\",\"scope\":\"shop\"}");
    chassis_test_call(t, "Audit", NULL, 0, NULL);
    chassis_test_call(t, "Whoami", NULL, CHASSIS_PERMISSION_DENIED, "scope 'bank'");
    chassis_test_caller(t, CHASSIS_ACCESS_PUBLIC, "{\"sub\":\"ann\",\"scope\":\"shop bank\"}");
    chassis_test_call(t, "Whoami", NULL, 0, "{\"ownerName\":\"ann\"}");
}

static unsigned booked;

static void fake_book(struct chassis_call *call, const order *req)
{
    booked++;
    chassis_call_reply(call, &(account)KIT__V1__ACCOUNT__INIT);
}

static void the_real_client_meets_faults_and_delays(struct chassis_test *t)
{
    static const struct kit_ledger_handlers ledger = {.book = fake_book};
    chassis_test_serve(t, "ledger", kit_ledger_service(&ledger, NULL));
    chassis_test_fault(t, "ledger", CHASSIS_UNAVAILABLE, 2);
    chassis_test_call(t, "Withdraw", "{\"cents\":1}", 0, "{\"cents\":99}");
    chassis_test_called(t, "ledger", &kit_ledger_book_method, "{\"cents\":1}", 3);
    chassis_test_equal(t, booked, 1);
    chassis_test_fault(t, "ledger", CHASSIS_NOT_FOUND, 1);
    chassis_test_call(t, "Withdraw", "{\"cents\":2}", CHASSIS_NOT_FOUND, NULL);
    chassis_test_lose(t, "ledger", 1);
    chassis_test_call(t, "Withdraw", "{\"cents\":3}", CHASSIS_UNAVAILABLE, "lost");
    chassis_test_equal(t, booked, 2);
    chassis_test_delay(t, "ledger", 9000);
    chassis_test_call(t, "Withdraw", "{\"cents\":4}", 0, "{\"cents\":95}");
    chassis_test_timeout(t, 8000);
    chassis_test_call(t, "Withdraw", "{\"cents\":5}", CHASSIS_DEADLINE_EXCEEDED, NULL);
    chassis_test_advance(t, 60000);
    chassis_test_equal(t, booked, 3);
    chassis_test_match(t, chassis_test_published(t, "money.withdrawn", 2), "{\"cents\":4}");
}

static void a_lock_may_be_held_across_a_call(struct chassis_test *t)
{
    chassis_test_answer(t, "ledger", &kit_ledger_book_method, "{}");
    struct chassis_test_call *a =
        chassis_test_start(t, "Withdraw", "{\"how\":\"locked\",\"cents\":60}");
    struct chassis_test_call *b =
        chassis_test_start(t, "Withdraw", "{\"how\":\"locked\",\"cents\":60}");
    chassis_test_equal(t, chassis_test_wait(t, a) + chassis_test_wait(t, b),
                       CHASSIS_FAILED_PRECONDITION);
}

static void many_handlers_block_at_once(struct chassis_test *t)
{
    struct chassis_test_call *calls[12];
    for (size_t i = 0; i < 12; i++) {
        calls[i] = chassis_test_start(t, "Try", "{\"how\":\"wait\",\"cents\":30000}");
    }
    for (size_t i = 0; i < 12; i++) {
        chassis_test_finish(t, calls[i], 0, "{\"cents\":1893456030}");
    }
}

static void streams_run_both_ways(struct chassis_test *t)
{
    struct chassis_test_call *call = chassis_test_start(t, "Count", "{\"cents\":2}");
    chassis_test_receive(t, call, "{\"cents\":1}");
    chassis_test_receive(t, call, "{\"cents\":2}");
    chassis_test_finish(t, call, 0, NULL);
    call = chassis_test_start(t, "Sum", "{\"cents\":2}");
    chassis_test_send(t, call, "{\"cents\":3}");
    chassis_test_finish(t, call, 0, "{\"cents\":5}");
    /* More than the send queue holds. */
    const char *large = chassis_test_format(t, "{\"cents\":20,\"how\":\"%*s\"}", 100000, "");
    chassis_test_call(t, "Count", large, 0, "{\"cents\":20}");
    call = chassis_test_start(t, "Count", large);
    chassis_test_receive(t, call, NULL);
    chassis_test_cancel(t, call);
    chassis_test_finish(t, call, CHASSIS_CANCELLED, NULL);
    chassis_test_start(t, "Sum", NULL); /* stays open */
    chassis_test_advance(t, 1);
}

static void deposit(struct chassis_test *t, const char *json)
{
    chassis_test_event(t,
                       &(struct chassis_event){.type = chassis_view_str("money.deposited"),
                                               .content_type = chassis_view_str("application/json"),
                                               .data = chassis_view_str(json)});
}

static void events_come_again_after_a_failure(struct chassis_test *t)
{
    deposit(t, "{\"cents\":2}");
    chassis_test_equal(t, bank.deliveries, 1);
    chassis_test_advance(t, 3200); /* a pause of 0.1 s, and the handler's 3 s */
    chassis_test_equal(t, bank.deliveries, 2);
    chassis_test_advance(t, 60000);
    chassis_test_equal(t, bank.deliveries, 3);
    chassis_test_dead_letters(t, 0);
    deposit(t, "no JSON");
    chassis_test_dead_letters(t, 1);
    deposit(t, "{\"cents\":99}");
    chassis_test_advance(t, 600000);
    chassis_test_equal(t, bank.deliveries, 14);
    chassis_test_dead_letters(t, 2);
    chassis_test_event(t, &(struct chassis_event){.type = chassis_view_str("notice.one")});
    chassis_test_equal(t, bank.notices, 1);
}

static void events_wait_out_a_failure_of_the_broker(struct chassis_test *t)
{
    chassis_test_answer(t, "ledger", &kit_ledger_book_method, "{}");
    chassis_test_chassis(t);
    chassis_test_fault(t, "catalyst", CHASSIS_UNAVAILABLE, 3);
    chassis_test_call(t, "Withdraw", "{\"cents\":1}", 0, NULL);
    chassis_test_published(t, "money.withdrawn", 0);
    chassis_test_advance(t, 10000);
    chassis_test_published(t, "money.withdrawn", 1);
}

static void records_are_in_memory(struct chassis_test *t)
{
    struct chassis *c = chassis_test_chassis(t);
    const void *type = &kit__v1__order__descriptor;
    struct chassis_record *list;
    size_t n;
    order limit = KIT__V1__ORDER__INIT;
    struct chassis_arena arena;
    struct chassis_record_options absent = {.absent = true, .leased = true};
    chassis_arena_init(&arena, NULL, 0, 0);
    limit.cents = 7;
    chassis_test_lose(t, "blueprint", 1);
    chassis_test_equal(t, chassis_record_set(c, "limit", &limit, &absent, NULL, NULL), 0);
    chassis_test_equal(t, chassis_record_set(c, "limit", &limit, &absent, NULL, NULL),
                       CHASSIS_ABORTED);
    chassis_test_equal(t, chassis_record_set(c, "lid", &limit, NULL, NULL, NULL), 0);
    chassis_test_equal(t, chassis_record_list(c, type, "li*", NULL, &arena, &list, &n, NULL), 0);
    chassis_test_check(t, n == 2 && strcmp(list[0].key, "lid") == 0);
    chassis_test_advance(t, 0);
    chassis_test_equal(t, bank.limit, 7);
    chassis_test_equal(t, chassis_record_delete(c, type, "limit", NULL, NULL), 0);
    chassis_test_equal(t, chassis_record_get(c, type, "limit", NULL, &arena, list, NULL),
                       CHASSIS_NOT_FOUND);
    chassis_test_advance(t, 0);
    chassis_test_equal(t, bank.limit, -1);
    chassis_arena_fini(&arena);
}

static void http_requests_are_faked(struct chassis_test *t)
{
    const char *get = "{\"how\":\"GET\"}", *post = "{\"how\":\"POST\"}";
    chassis_test_http(t, "GET", "https://rates.invalid/*", 200, "1.08");
    chassis_test_http(t, "POST", "https://rates.invalid/eur?day=1", 404, NULL);
    chassis_test_lose(t, "rates.invalid", 1);
    chassis_test_call(t, "Rate", get, 0, "{\"cents\":200,\"ownerName\":\"1.08\"}");
    chassis_test_fetched(t, "GET", "https://rates.invalid/eur*", 2);
    chassis_test_lose(t, "rates.invalid", 1);
    chassis_test_call(t, "Rate", post, CHASSIS_UNAVAILABLE, NULL);
    chassis_test_fault(t, "rates.invalid", CHASSIS_UNAVAILABLE, 1);
    chassis_test_call(t, "Rate", post, 0, "{\"cents\":404}");
    chassis_test_check(t, strcmp(chassis_test_fetched(t, "POST", "*", 3), "hello") == 0);
    chassis_test_delay(t, "rates.invalid", 11000);
    chassis_test_call(t, "Rate", get, CHASSIS_DEADLINE_EXCEEDED, NULL);
}

static void a_day_passes_at_once(struct chassis_test *t)
{
    chassis_test_advance(t, 24 * 3600 * 1000 + 1000);
    chassis_test_equal(t, bank.ticks, 25);
    chassis_test_call(t, "Try", NULL, 0, "{\"cents\":1893542401}");
}

CHASSIS_TEST_MAIN(setup, answers_match_in_part, settings_reach_the_service,
                  access_and_scopes_are_checked, the_real_client_meets_faults_and_delays,
                  a_lock_may_be_held_across_a_call, many_handlers_block_at_once,
                  streams_run_both_ways, events_come_again_after_a_failure,
                  events_wait_out_a_failure_of_the_broker, records_are_in_memory,
                  http_requests_are_faked, a_day_passes_at_once)
