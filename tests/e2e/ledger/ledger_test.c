/* Outbox and inbox in virtual time. */
#include <stdlib.h>

#include <chassis/test.h>

#include "ledger.h"
#include "ledger/v1/ledger.chassis.h"

enum { DAY_MS = 24 * 60 * 60 * 1000 };

static void setup(struct chassis *c)
{
    setenv("LEDGER_SUBSCRIBE", "1", 1);
    ledger_setup(c);
}

static void an_event_leaves_at_its_commit_without_waiting_for_a_timer(struct chassis_test *t)
{
    chassis_test_call(t, "Run", "{\"transaction\":true,\"statements\":[{\"publish\":\"a\"}]}", 0,
                      NULL);
    chassis_test_published(t, "noted", 1);
    chassis_test_call(
        t, "Run", "{\"transaction\":true,\"statements\":[{\"publish\":\"b\"},{\"text\":\"x\"}]}",
        CHASSIS_INTERNAL, NULL);
    chassis_test_advance(t, 5000);
    chassis_test_published(t, "noted", 1);
    chassis_test_query(t, "main", "SELECT * FROM draft_outbox", "[]");
}

static void each_group_handles_an_event_once_in_seven_days(struct chassis_test *t)
{
    struct chassis_event event = {.id = chassis_view_str("1"),
                                  .source = chassis_view_str("/till"),
                                  .type = chassis_view_str("count"),
                                  .subject = chassis_view_str("a")};
    chassis_test_query(t, "main", "INSERT INTO notes (id) VALUES ('a')", NULL);
    chassis_test_event(t, &event);
    chassis_test_event(t, &event);
    chassis_test_query(t, "main", "SELECT n FROM notes", "[{\"n\":2}]");
    chassis_test_query(
        t, "main",
        chassis_test_format(t, "UPDATE draft_inbox SET seen_ms = seen_ms - %d", 6 * DAY_MS), NULL);
    chassis_test_event(t, &event);
    chassis_test_query(t, "main", "SELECT n FROM notes", "[{\"n\":2}]");
    chassis_test_query(
        t, "main",
        chassis_test_format(t, "UPDATE draft_inbox SET seen_ms = seen_ms - %d", 2 * DAY_MS), NULL);
    chassis_test_event(t, &event);
    chassis_test_query(t, "main", "SELECT n FROM notes", "[{\"n\":4}]");
    event.source = chassis_view_str("/web");
    chassis_test_event(t, &event);
    chassis_test_query(t, "main", "SELECT n FROM notes", "[{\"n\":6}]");
}

static void an_event_whose_work_failed_is_not_in_the_inbox(struct chassis_test *t)
{
    chassis_test_event(t, &(struct chassis_event){.id = chassis_view_str("1"),
                                                  .type = chassis_view_str("count"),
                                                  .subject = chassis_view_str("late")});
    chassis_test_query(t, "main", "INSERT INTO notes (id) VALUES ('late')", NULL);
    chassis_test_advance(t, 5000);
    chassis_test_query(t, "main", "SELECT n FROM notes", "[{\"n\":2}]");
}

static void a_message_outlives_its_result(struct chassis_test *t)
{
    struct chassis_arena first, second;
    struct chassis_sql_result result;
    uint8_t room[1024];
    void *message = NULL;
    chassis_arena_init(&first, room, sizeof room, 0);
    chassis_arena_init(&second, NULL, 0, 0);
    chassis_test_equal(t,
                       chassis_sql(chassis_database(chassis_test_chassis(t), "main"),
                                   CHASSIS_SQL("SELECT 'a' AS text UNION SELECT $1", "b"), &first,
                                   &result, NULL),
                       0);
    chassis_test_equal(t,
                       chassis_sql_message(&result, 1, &ledger__v1__everything__descriptor, &second,
                                           &message, NULL),
                       0);
    chassis_arena_fini(&first);
    memset(room, 0, sizeof room);
    chassis_test_check(t, strcmp(((Ledger__V1__Everything *)message)->text, "b") == 0);
    chassis_arena_fini(&second);
}

CHASSIS_TEST_MAIN(setup, a_message_outlives_its_result,
                  an_event_leaves_at_its_commit_without_waiting_for_a_timer,
                  each_group_handles_an_event_once_in_seven_days,
                  an_event_whose_work_failed_is_not_in_the_inbox)
