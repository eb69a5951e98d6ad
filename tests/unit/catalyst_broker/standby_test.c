/* What a follower keeps for its broker, and what a deposed broker no longer does.
 * One journal stands for both nodes: the standby is fed what the first broker has stored. */
#include "catalyst/broker/standby.h"

#include "fixture.h"

enum { NUMBER = CAT_FIRST_STREAM + 1, WINDOW_MS = 60000 };

static struct cat_standby *standby;

static int64_t true_time_ns(void *data)
{
    return chassis_wall_ns(f.clock);
}

static void begin(unsigned injected)
{
    fixture_begin(7, 1 << 20);
    standby = cat_standby_new(&(struct cat_standby_options){
        .loop = f.options.loop, .time_ns = true_time_ns, .injected = injected});
    make_stream(.name = V("s"), .dedupe_ms = WINDOW_MS, .age_max_ms = 600000);
    sequence_of("s", "purged"); /* its fingerprint saves the key, as a cluster does at once */
    assert_int_equal(stream_purge("s", 0, 0, NULL), 0);
    fixture_run_ms(100);
}

static void end(void)
{
    fixture_end();
    cat_standby_free(standby);
}

static void hear(void)
{
    struct chassis_buf note = {0};
    rig_enter(&f.rig);
    cat_broker_describe(f.broker, &note);
    cat_standby_heard(standby, chassis_buf_view(&note));
    rig_leave(&f.rig);
    chassis_buf_fini(&note);
}

/* The standby gets an event of this id at `sequence`. The log may have another one there, which
 * shows where a broker has its window from. */
static void feed(uint64_t sequence, const char *id)
{
    struct post *post = post_new("s");
    post_add(post, id, NULL, NULL, 0);
    rig_enter(&f.rig);
    const struct chassis_journal_record record = {.index = sequence,
                                                  .time_ns = chassis_wall_ns(f.clock),
                                                  .payload = chassis_buf_view(&post->bytes[0])};
    cat_standby_committed(standby, NUMBER, WINDOW_MS, &record, 1);
    rig_leave(&f.rig);
    post_free(post);
}

/* The first broker has no standby, as if it were another node's. */
static void take_over(void)
{
    f.options.standby = standby;
    fixture_reopen(false);
}

static void a_ring_counts_if_it_covers_the_window(void **state)
{
    for (unsigned covers = 0; covers < 2; covers++) {
        begin(0);
        hear();
        feed(sequence_of("s", "first"), "first");
        fixture_run_ms(covers ? WINDOW_MS + 1000 : 1000);
        feed(sequence_of("s", "in the log"), "in the ring");
        take_over();
        assert_int_equal(post_one("s", "in the ring").duplicate, covers);
        assert_int_equal(post_one("s", "in the log").duplicate, !covers);
        end();
    }
}

static bool knows_a_missed_event(unsigned injected, bool more)
{
    begin(injected);
    hear();
    feed(sequence_of("s", "first"), "first");
    fixture_run_ms(WINDOW_MS + 1000);
    sequence_of("s", "missed");
    if (more) {
        feed(sequence_of("s", "last"), "last");
    }
    take_over();
    bool known = post_one("s", "missed").duplicate;
    end();
    return known;
}

static void a_ring_with_a_gap_or_without_the_end_does_not(void **state)
{
    assert_true(knows_a_missed_event(0, true));
    assert_true(knows_a_missed_event(0, false));
    assert_false(knows_a_missed_event(CAT_INJECTED_RING_WITH_GAP, true));
}

static void a_lag_is_rounded_up_a_little(void **state)
{
    const int64_t at_ns = CHASSIS_TIME_SET_NS;
    for (int64_t lag_ns = 0; lag_ns < INT64_MAX / 4; lag_ns += lag_ns / 3 + 1) {
        const struct chassis_journal_record record = {.type = cat_clock_lag_mark(lag_ns),
                                                      .time_ns = at_ns};
        assert_int_equal(record.type & ~CAT_MARK_LAG, 0);
        assert_in_range(cat_clock_of_record(&record, INT64_MAX) - at_ns, lag_ns,
                        lag_ns + lag_ns / 31);
        assert_int_equal(cat_clock_of_record(&record, at_ns + lag_ns / 2), at_ns + lag_ns / 2);
    }
    assert_int_equal(cat_clock_lag_mark(-1), 0);
}

static void a_deposed_broker_writes_nothing(void **state)
{
    begin(0);
    struct post *post = post_new("s");
    const struct cat_stream_config other = named("other");
    post_add(post, "gathered", NULL, NULL, 0);
    rig_enter(&f.rig);
    cat_publish(f.broker, &post->publish);
    cat_broker_depose(f.broker);
    rig_leave(&f.rig);
    post_wait(post);
    assert_int_equal(post->events[0].status, CHASSIS_NOT_LEADER);
    assert_int_equal(stream_create(&other), CHASSIS_NOT_LEADER);
    assert_int_equal(stream_delete("s"), CHASSIS_NOT_LEADER);
    post_free(post);
    fixture_reopen(false);
    assert_int_equal(info_of("s").log.last, 1);
    end();
}

static void rings_have_more_room_for_a_while(void **state)
{
    struct dedupe_pool pool = {.max = UINT64_MAX, .roomy_until_ns = 10};
    struct dedupe *d = cat_dedupe_new(&pool, WINDOW_MS, 1);
    uint64_t n = 0, entry;
    while (n < CAT_DEDUPE_EVENTS_MAX + 100) {
        cat_dedupe_add(d, (struct fingerprint){++n * 0x9e3779b97f4a7c15, 1}, 1);
    }
    assert_true(cat_dedupe_find(d, (struct fingerprint){0x9e3779b97f4a7c15, 1}, 1, &entry));
    for (unsigned i = 0; i < 200; i++) {
        cat_dedupe_add(d, (struct fingerprint){++n * 0x9e3779b97f4a7c15, 1}, 10);
    }
    assert_int_equal(cat_dedupe_count(d), CAT_DEDUPE_EVENTS_MAX);
    assert_true(
        cat_dedupe_find(d, (struct fingerprint){(n - 1000) * 0x9e3779b97f4a7c15, 1}, 10, &entry));
    cat_dedupe_free(d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_ring_counts_if_it_covers_the_window),
        cmocka_unit_test(a_ring_with_a_gap_or_without_the_end_does_not),
        cmocka_unit_test(a_lag_is_rounded_up_a_little),
        cmocka_unit_test(a_deposed_broker_writes_nothing),
        cmocka_unit_test(rings_have_more_room_for_a_while),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
