/* The limits of streams, purges and a full disk, on a simulated machine. */
#include "fixture.h"

static void a_limit_on_bytes_keeps_the_newest(void **state)
{
    fixture_begin(19, 1 << 20);
    make_stream(.name = V("s"), .bytes_max = 20000);
    for (int again = 0; again < 3; again++) {
        publish_many("s", (unsigned)again * 1000, 1000, 50);
        fixture_run_ms(5000);
        struct cat_stream_info info = info_of("s");
        assert_in_range(info.log.bytes, 10000, 21000);
        assert_in_range(info.events, 60, 220);
        assert_int_equal(info.log.last, ((unsigned)again + 1) * 1000);
        fixture_reopen(again == 1);
    }
    fixture_end();
}

static void a_purge_is_durable_and_a_reader_of_a_deleted_stream_ends(void **state)
{
    fixture_begin(10, 1 << 20);
    struct cat_stream_config config = make_stream(.name = V("s"));
    publish_many("s", 1, 50, 10);
    uint64_t purged = 0;
    assert_int_equal(stream_purge("s", 11, 0, &purged), 0);
    assert_int_equal(purged, 10);
    fixture_reopen(true);
    assert_int_equal(info_of("s").log.first, 11);
    assert_int_equal(stream_purge("s", 0, 5, &purged), 0);
    assert_int_equal(purged, 35);
    assert_int_equal(stream_purge("s", 0, 0, &purged), 0);
    assert_int_equal(purged, 5);
    fixture_reopen(true);
    assert_int_equal(sequence_of("s", "next"), 51);
    struct seen *s = seen_open("s", earliest, 100);
    assert_true(seen_wait(s, 1));
    assert_int_equal(stream_delete("s"), 0);
    assert_int_equal(s->ended, CHASSIS_NOT_FOUND);
    seen_close(s);
    assert_int_equal(stream_get("s", &(struct cat_stream_info){0}), CHASSIS_NOT_FOUND);
    assert_int_equal(stream_create(&config), 0);
    assert_int_equal(sequence_of("s", "new"), 1);
    fixture_reopen(true);
    assert_int_equal(info_of("s").events, 1);
    fixture_end();
}

static void a_full_stream_that_refuses_new_events_says_so(void **state)
{
    fixture_begin(11, 1 << 20);
    make_stream(.name = V("s"), .events_max = 3, .when_full = CAT_REFUSE_NEW);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(post_one("s", id_of(i)).status, 0);
    }
    struct post *refused = post_new("s");
    post_add(refused, "x", NULL, NULL, 0);
    post_send(refused);
    post_wait(refused);
    assert_int_equal(refused->events[0].status, CHASSIS_RESOURCE_EXHAUSTED);
    assert_contains(refused->why[0], "events_max: stream 's' is full");
    post_free(refused);
    assert_int_equal(stream_purge("s", 2, 0, NULL), 0);
    assert_int_equal(post_one("s", "x").status, 0);
    assert_int_equal(post_one("s", "y").status, CHASSIS_RESOURCE_EXHAUSTED);
    make_stream(.name = V("bytes"), .bytes_max = 1000, .when_full = CAT_REFUSE_NEW);
    int rc = 0;
    unsigned n = 0;
    for (; rc == 0 && n < 100; n++) {
        rc = post_one("bytes", id_of(n)).status;
    }
    assert_int_equal(rc, CHASSIS_RESOURCE_EXHAUSTED);
    assert_in_range(n, 5, 20);
    fixture_end();
}

static void old_events_go(void **state)
{
    fixture_begin(12, 1 << 20);
    make_stream(.name = V("s"), .age_max_ms = 10000);
    publish_many("s", 1, 10, 5);
    fixture_run_ms(6000);
    publish_many("s", 11, 10, 5);
    fixture_run_ms(6000);
    assert_int_equal(info_of("s").log.first, 11);
    fixture_run_ms(10000);
    assert_int_equal(info_of("s").events, 0);
    fixture_end();
}

static void a_full_disk_refuses_events_and_recovers_by_itself(void **state)
{
    fixture_begin(18, 1 << 20);
    f.rig.options.reserve_bytes = 4 << 20;
    fixture_reopen(false);
    struct seen *s = seen_open("default", earliest, 4000);
    publish_many("default", 0, 10, 5);
    chassis_sim_disk_limit(f.rig.host, chassis_sim_disk_used(f.rig.host) + (1 << 20));
    fixture_run_ms(3000);
    int rc = 0;
    unsigned stored = 10;
    for (unsigned i = 0; rc == 0 && i < 100; i++) {
        rc = post_one("default", id_of(stored)).status;
        stored += rc == 0;
        fixture_run_ms(50);
    }
    assert_int_equal(rc, CHASSIS_NO_SPACE);
    assert_true(seen_wait(s, stored));                        /* reads go on */
    assert_int_equal(stream_purge("default", 0, 0, NULL), 0); /* and so does what makes room */
    chassis_sim_disk_limit(f.rig.host, 0);
    fixture_run_ms(2000);
    assert_int_equal(post_one("default", "after").status, 0);
    assert_true(seen_wait(s, stored + 1));
    seen_close(s);
    fixture_end();
}

/* Publishes an event to "s", always in the same call. Returns its status. */
static int post_in_first_round(const char *id)
{
    static struct cat_publish_order order;
    struct post *post = post_new("s");
    post_add(post, id, NULL, NULL, 0);
    post->publish.order = &order;
    post->publish.round = 1;
    post_send(post);
    post_wait(post);
    int status = post->events[0].status;
    post_free(post);
    return status;
}

/* The preparer stands still, so the purged events keep their room. */
static void events_wait_for_the_room_of_removed_ones(void **state)
{
    unsigned n = 0;
    fixture_begin(19, 16384);
    make_stream(.name = V("s"));
    chassis_sim_disk_limit(f.rig.host, 12 * 16384);
    while (post_one("s", id_of(n)).status == 0) {
        n++;
    }
    uint64_t began_ns = chassis_now_ns(f.rig.options.owner);
    assert_int_equal(post_one("s", "no room").status, CHASSIS_NO_SPACE);
    assert_in_range(chassis_now_ns(f.rig.options.owner) - began_ns, 0, CHASSIS_NS_PER_MS);
    uint64_t last = info_of("s").log.last;
    chassis_sim_executor_freeze(f.rig.options.preparer, 8 * CHASSIS_NS_PER_S);
    assert_ok(stream_purge("s", 0, 0, NULL));
    make_stream(.name = V("rows-do-not-wait"));
    assert_int_equal(post_in_first_round("too late"), CHASSIS_UNAVAILABLE);
    struct post *first = post_new("s");
    post_add(first, "first", NULL, NULL, 0);
    post_send(first);
    fixture_run_ms(1000);
    assert_false(first->done);
    assert_int_equal(sequence_of("s", "second"), last + 2);
    assert_true(first->done && first->publish.status == 0);
    post_free(first);
    assert_int_equal(post_in_first_round("would overtake"), CHASSIS_UNAVAILABLE);
    fixture_end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_limit_on_bytes_keeps_the_newest),
        cmocka_unit_test(a_purge_is_durable_and_a_reader_of_a_deleted_stream_ends),
        cmocka_unit_test(a_full_stream_that_refuses_new_events_says_so),
        cmocka_unit_test(old_events_go),
        cmocka_unit_test(a_full_disk_refuses_events_and_recovers_by_itself),
        cmocka_unit_test(events_wait_for_the_room_of_removed_ones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
