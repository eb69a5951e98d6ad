/* The waves in which the outbox sends a batch. tests/e2e/kafka has a real Kafka. */
#include "test.h"

#include "sql/batch.h"

static struct sql_batch batch;

static void add_event(uint64_t key, const struct chassis_event *event, size_t size)
{
    batch.items[batch.n] =
        (struct sql_outgoing){.n = (int64_t)batch.n, .event = event, .size = size, .key = key};
    batch.n++;
}

/* The broker takes all events of the next wave but number `refused`. */
static void expect_wave(const char *numbers, int64_t refused)
{
    struct sql_outgoing *wave[SQL_BATCH_EVENTS];
    char found[SQL_BATCH_EVENTS + 1] = "";
    size_t n = sql_batch_choose_wave(&batch, wave);
    for (size_t i = 0; i < n; i++) {
        found[i] = (char)('0' + wave[i]->n);
        wave[i]->state = SQL_SENT;
        wave[i]->status = wave[i]->n == refused ? CHASSIS_TOO_LARGE : 0;
    }
    assert_string_equal(found, numbers);
}

static void only_events_like_a_taken_one_follow_each_other(void **state)
{
    const struct chassis_event a = {.type = chassis_view_str("a")};
    const struct chassis_event b = {.type = chassis_view_str("b")};
    batch.n = 0;
    add_event(1, &a, 10);
    add_event(1, &a, 10);
    add_event(1, &a, 9);
    add_event(1, &b, 5);
    add_event(1, &a, 10);
    add_event(2, &a, 10);
    add_event(2, &a, 11);
    add_event(2, &a, 10);
    add_event(0, &b, 1);
    expect_wave("058", -1);
    expect_wave("12", -1);
    expect_wave("36", 6);
    expect_wave("4", -1);
    expect_wave("", -1);
    assert_true(batch.items[7].state == SQL_KEPT && batch.items[7].status == CHASSIS_BUSY);
}

static void unsent_events_are_not_deleted(void **state)
{
    const struct chassis_event a = {.type = chassis_view_str("a")};
    struct chassis_buf rows = {0};
    batch.n = 0;
    add_event(1, &a, 1);
    add_event(1, &a, 1);
    add_event(2, &a, 1);
    expect_wave("02", -1);
    sql_batch_drop_unsent(&batch);
    sql_batch_write_numbers(&batch, &rows);
    assert_string_equal((const char *)rows.data, "n IN (NULL,0,2)");
    chassis_buf_fini(&rows);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_events_like_a_taken_one_follow_each_other),
        cmocka_unit_test(unsent_events_are_not_deleted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
