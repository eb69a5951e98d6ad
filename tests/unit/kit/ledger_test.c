#include <chassis/test.h>

#include "bank.h"

#define TEA "{\"how\":\"tea\",\"cents\":5}"

static void only_commits_are_stored_and_published(struct chassis_test *t)
{
    chassis_test_config(t, "databases.main.url", "postgres://nobody@db.invalid/none");
    struct chassis_test_call *a = chassis_test_start(t, "Book", TEA);
    struct chassis_test_call *b = chassis_test_start(t, "Book", TEA);
    chassis_test_equal(t, chassis_test_wait(t, a) + chassis_test_wait(t, b),
                       CHASSIS_ALREADY_EXISTS);
    chassis_test_query(t, "main", "SELECT *, NULL AS no, 0.5 AS half FROM entries",
                       "[{\"how\":\"tea\",\"cents\":5,\"made\":\"2030-01-01 "
                       "00:00:00\",\"no\":null,\"half\":0.5}]");
    chassis_test_match(t, chassis_test_published(t, "booked", 1), TEA);
}

static void the_outbox_outlasts_the_broker(struct chassis_test *t)
{
    chassis_test_fault(t, "catalyst", CHASSIS_UNAVAILABLE, 10);
    chassis_test_call(t, "Book", TEA, 0, NULL);
    chassis_test_published(t, "booked", 0);
    chassis_test_advance(t, 300000);
    chassis_test_published(t, "booked", 1);
    chassis_test_query(t, "main", "SELECT * FROM draft_outbox", "[]");
}

static void rules_and_interceptors_run(struct chassis_test *t)
{
    chassis_test_call(t, "Book", "{\"cents\":-1}", CHASSIS_INVALID_ARGUMENT, "cents");
    chassis_test_header(t, "x-banned", "1");
    chassis_test_call(t, "Book", TEA, CHASSIS_PERMISSION_DENIED, "banned");
}

static void the_cache_expires(struct chassis_test *t)
{
    chassis_test_config(t, "caches.sums.url", "redis://cache.invalid:6379");
    chassis_test_call(t, "Balance", NULL, 0, "{\"cents\":0}");
    chassis_test_query(t, "main", "INSERT INTO entries (how, cents) VALUES ('tea', 5)", NULL);
    chassis_test_advance(t, 59000);
    chassis_test_call(t, "Balance", NULL, 0, "{\"cents\":0}");
    chassis_test_advance(t, 1000);
    chassis_test_call(t, "Balance", NULL, 0, "{\"cents\":5}");
}

static void schedules_and_background_work_run(struct chassis_test *t)
{
    chassis_test_call(t, "Book", "{\"how\":\"abroad\"}", 0, NULL);
    chassis_test_advance(t, 3 * 3600 * 1000 - 1000);
    chassis_test_query(t, "main", "SELECT how FROM entries ORDER BY 1",
                       "[{\"how\":\"abroad\"},{\"how\":\"fee\"}]");
    chassis_test_advance(t, 1000);
    chassis_test_query(t, "main", "SELECT how FROM entries", "[]");
    chassis_test_call(t, "Book", "{\"how\":\"abroad\"}", 0, NULL); /* the drain waits for its fee */
}

CHASSIS_TEST_MAIN(setup, only_commits_are_stored_and_published, the_outbox_outlasts_the_broker,
                  rules_and_interceptors_run, the_cache_expires, schedules_and_background_work_run)
