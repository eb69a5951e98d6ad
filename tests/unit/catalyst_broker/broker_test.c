/* Streams, publishing and reading, on a simulated machine. */
#include "fixture.h"

static void assert_ids(const struct seen *s, unsigned first, unsigned n)
{
    assert_int_equal(s->n, n);
    for (unsigned i = 0; i < n; i++) {
        assert_int_equal(strtoul(s->ids[i], NULL, 10), first + i);
    }
}

static void events_are_numbered_and_come_back_after_a_crash(void **state)
{
    fixture_begin(1, 1 << 20);
    make_stream(.name = V("orders"));
    publish_many("orders", 1, 100, 7);
    for (int crash = 0; crash < 2; crash++) {
        fixture_reopen(crash);
        struct seen *s = seen_open("orders", earliest, 1000);
        assert_true(seen_wait(s, 100));
        assert_ids(s, 1, 100);
        assert_int_equal(s->sequences[99], 100);
        assert_int_equal(s->next, 101);
        seen_close(s);
    }
    assert_int_equal(sequence_of("orders", "more"), 101);
    struct cat_stream_info info = info_of("orders");
    assert_int_equal(info.events, 101);
    assert_int_equal(info.log.first, 1);
    assert_true(info.log.bytes > 101 * 20);
    assert_true(info.log.first_time_ns > 0 && info.log.first_time_ns <= info.log.last_time_ns);
    fixture_end();
}

static void publishes_of_one_order_are_done_in_order(void **state)
{
    fixture_begin(2, 1 << 20);
    struct post *posts[30];
    struct cat_publish_order order = {0};
    for (unsigned i = 0; i < 30; i++) {
        posts[i] = post_new(i % 7 == 3 ? "absent" : "default");
        posts[i]->publish.order = i % 2 ? &order : NULL;
        post_add(posts[i], id_of(i), NULL, NULL, 0);
        post_send(posts[i]);
        assert_false(posts[i]->done && i % 7 != 3);
    }
    post_wait(posts[28]);
    post_wait(posts[29]);
    for (unsigned i = 2; i < 30; i++) {
        assert_true(posts[i]->done && posts[i]->turn > posts[i - 2]->turn);
        assert_int_equal(posts[i]->publish.status, i % 7 == 3 ? CHASSIS_NOT_FOUND : 0);
    }
    for (unsigned i = 0; i < 30; i++) {
        post_free(posts[i]);
    }
    fixture_end();
}

static void the_same_event_is_stored_once_also_in_flight_and_after_a_restart(void **state)
{
    fixture_begin(3, 1 << 20);
    make_stream(.name = V("s"), .dedupe_ms = 60000);
    struct post *a = post_new("s"), *b = post_new("s");
    post_add(a, "x", NULL, NULL, 0);
    post_add(a, "y", NULL, NULL, 0);
    post_add(a, "x", NULL, NULL, 0);
    post_add(b, "y", NULL, NULL, 0);
    post_send(a);
    post_send(b);
    post_wait(b);
    assert_true(a->done);
    assert_false(a->events[0].duplicate);
    assert_true(a->events[2].duplicate);
    assert_int_equal(a->events[2].sequence, 1);
    assert_true(b->events[0].duplicate);
    assert_int_equal(b->events[0].sequence, 2);
    post_free(a);
    post_free(b);
    for (int crash = 0; crash < 2; crash++) {
        fixture_reopen(crash);
        assert_int_equal(sequence_of("s", "y"), 2);
    }
    fixture_run_ms(61000);
    assert_int_equal(sequence_of("s", "y"), 3); /* the window has passed */
    fixture_end();
}

static void a_duplicate_of_a_purged_event_has_no_sequence(void **state)
{
    fixture_begin(4, 1 << 20);
    assert_int_equal(post_one("", "x").status, 0);
    assert_int_equal(stream_purge("default", 0, 0, NULL), 0);
    assert_int_equal(sequence_of("default", "x"), 0);
    fixture_end();
}

static void refusals_name_the_rule(void **state)
{
    fixture_begin(5, 1 << 20);
    struct cat_stream_config config;
    make_stream(.name = V("small"), .event_bytes_max = 30);
    struct post *post = post_new("small");
    post_add(post, "1", "a", NULL, 0);
    post_add(post, "a-long-identifier-that-does-not-fit", "a", NULL, 0);
    post_add(post, "2", "a", NULL, 0);
    post_send(post);
    post_wait(post);
    assert_int_equal(post->publish.status, 0);
    assert_int_equal(post->events[0].status, 0);
    assert_int_equal(post->events[1].status, CHASSIS_TOO_LARGE);
    assert_int_equal(post->events[2].status, 0);
    assert_int_equal(post->events[2].sequence, 2);
    assert_contains(post->publish.err.text, "at most 30");
    assert_contains(post->why[1], "event_bytes_max: ");
    post_free(post);
    config = named("-bad");
    assert_int_equal(stream_create(&config), CHASSIS_INVALID_ARGUMENT);
    assert_contains(change_err.text, "name");
    config = named("default");
    assert_int_equal(stream_create(&config), CHASSIS_ALREADY_EXISTS);
    assert_int_equal(stream_delete("default"), CHASSIS_FAILED_PRECONDITION);
    assert_int_equal(stream_delete("none"), CHASSIS_NOT_FOUND);
    config = make_stream(.name = V("small"), .event_bytes_max = 30); /* the same again */
    config.durability = CAT_MEMORY;
    assert_int_equal(stream_update(&config), CHASSIS_FAILED_PRECONDITION);
    assert_contains(change_err.text, "durability");
    config = named("elsewhere");
    config.backend = V("nats");
    assert_int_equal(stream_create(&config), CHASSIS_UNIMPLEMENTED);
    fixture_end();
}

static void too_much_under_way_is_refused_and_nothing_of_it_stored(void **state)
{
    fixture_begin(6, 1 << 20);
    f.options.publish_bytes_max = 2000;
    fixture_reopen(false);
    struct post *posts[40];
    unsigned stored = 0;
    for (unsigned i = 0; i < 40; i++) {
        posts[i] = post_new("default");
        post_add(posts[i], id_of(i), NULL, NULL, 0);
        post_send(posts[i]);
    }
    post_wait(posts[39]);
    for (unsigned i = 0; i < 40; i++) {
        assert_true(posts[i]->publish.status == 0 || posts[i]->publish.status == CHASSIS_BUSY);
        stored += posts[i]->publish.status == 0;
        post_free(posts[i]);
    }
    assert_in_range(stored, 5, 30);
    assert_int_equal(info_of("default").events, stored);
    fixture_end();
}

static void rules_say_which_streams_take_an_event(void **state)
{
    fixture_begin(7, 1 << 20);
    struct cat_selection a = {.type = V("order.>")};
    struct cat_selection b = {.type = V("order.*.paid"), .source = V("/test")};
    make_stream(.name = V("orders"), .takes = {&a, 1});
    make_stream(.name = V("paid"), .takes = {&b, 1});
    fixture_reopen(true);
    struct seen *all = seen_open("", new_ones, 100);
    struct post *post = post_new("");
    post_add(post, "1", "order.eu.paid", NULL, 0);
    post_add(post, "2", "order.eu.made", NULL, 0);
    post_add(post, "3", "other", NULL, 0);
    post_finish(post);
    static const struct {
        const char *stream;
        unsigned n;
        const char *last;
    } expected[] = {{"orders", 2, "2"}, {"paid", 1, "1"}, {"default", 1, "3"}};
    for (unsigned i = 0; i < 3; i++) {
        struct seen *s = seen_open(expected[i].stream, earliest, 100);
        assert_true(seen_wait(s, expected[i].n));
        assert_string_equal(s->ids[s->n - 1], expected[i].last);
        seen_close(s);
    }
    assert_true(seen_wait(all, 3)); /* each once, although "1" stands in two streams */
    seen_close(all);
    assert_int_equal(stream_delete("orders"), 0);
    assert_int_equal(stream_delete("paid"), 0);
    post_type("4", "order.eu.paid");
    assert_int_equal(info_of("default").events, 2);
    fixture_end();
}

static void a_reader_gets_every_event_once_whenever_it_has_room(void **state)
{
    for (uint64_t seed = 0; seed < 20; seed++) {
        fixture_begin(100 + seed, 1 << 20);
        f.rig.options.cache_bytes_per_stream = seed % 2 == 0 ? 500 : 0;
        fixture_reopen(false);
        struct seen *s = seen_open("default", new_ones, 0);
        struct seen *everywhere = seen_open("", new_ones, 0);
        struct chassis_prng *prng = chassis_sim_prng(f.rig.sim);
        unsigned published = 0;
        for (unsigned i = 0; i < 60; i++) {
            if (chassis_prng_chance(prng, 0.6)) {
                unsigned n = 1 + (unsigned)chassis_prng_below(prng, 9);
                publish_many("default", published, n, 1 + (unsigned)chassis_prng_below(prng, 4));
                published += n;
            }
            if (chassis_prng_chance(prng, 0.5)) {
                seen_more(s, (unsigned)chassis_prng_below(prng, 12));
            }
            if (chassis_prng_chance(prng, 0.5)) {
                seen_more(everywhere, (unsigned)chassis_prng_below(prng, 12));
            }
            if (chassis_prng_chance(prng, 0.3)) {
                rig_run(&f.rig, chassis_prng_below(prng, 300000));
            }
        }
        seen_more(s, 4000);
        seen_more(everywhere, 4000);
        assert_true(seen_wait(s, published));
        assert_true(seen_wait(everywhere, published));
        assert_ids(s, 0, published);
        assert_ids(everywhere, 0, published);
        assert_int_equal(s->next, published + 1);
        seen_close(s);
        seen_close(everywhere);
        fixture_end();
    }
}

static void who_falls_off_is_told(void **state)
{
    fixture_begin(9, 1 << 20);
    make_stream(.name = V("s"), .events_max = 10);
    struct seen *everywhere = seen_open("", new_ones, 2);
    publish_many("s", 1, 5, 5);
    struct seen *s = seen_open("s", earliest, 2);
    assert_true(seen_wait(s, 2) && seen_wait(everywhere, 2));
    publish_many("s", 6, 20, 4);
    seen_more(s, 100);
    assert_true(seen_wait(s, 12));
    assert_int_equal(s->gaps, 1);
    assert_int_equal(s->gap_from, 3);
    assert_int_equal(s->gap_to, 16);
    assert_int_equal(s->sequences[2], 16);
    assert_string_equal(s->gap_stream, "s");
    seen_more(everywhere, 100);
    assert_true(seen_wait(everywhere, 12));
    assert_int_equal(everywhere->gaps, 1);
    assert_int_equal(everywhere->gap_from, 3);
    assert_int_equal(everywhere->gap_to, 16);
    assert_string_equal(everywhere->gap_stream, "s");
    seen_close(everywhere);
    assert_int_equal(info_of("s").events, 10);
    fixture_run_ms(5000); /* the floor is durable */
    seen_close(s);
    fixture_reopen(true);
    assert_int_equal(info_of("s").log.first, 16);
    fixture_end();
}

/* A stream that was made anew, or is not synced and lost its tail: nobody waits for ever. */
static void who_stands_behind_the_end_is_told_and_goes_on(void **state)
{
    fixture_begin(21, 1 << 20);
    publish_many("default", 1, 10, 5);
    struct cat_start far = {.kind = CAT_START_SEQUENCE, .sequence = 500};
    struct seen *s = seen_open("default", far, 100);
    fixture_run_ms(10);
    assert_int_equal(s->gaps, 1);
    assert_int_equal(s->gap_from, 500);
    assert_int_equal(s->gap_to, 11);
    publish_many("default", 11, 3, 3);
    assert_true(seen_wait(s, 3));
    assert_ids(s, 11, 3);
    assert_int_equal(s->next, 14);
    seen_close(s);
    far.sequence = 14; /* the next one is no gap */
    s = seen_open("default", far, 100);
    publish_many("default", 14, 1, 1);
    assert_true(seen_wait(s, 1));
    assert_int_equal(s->gaps, 0);
    seen_close(s);
    fixture_end();
}

struct fetched {
    struct cat_fetch fetch;
    uint64_t sequences[64];
    unsigned n;
    int status;
    uint64_t next;
    bool done;
};

static void on_fetched_event(struct cat_fetch *fetch, const struct cat_log_event *stored)
{
    struct fetched *g = chassis_container_of(fetch, struct fetched, fetch);
    g->sequences[g->n++] = stored->sequence;
}

static void on_fetched(struct cat_fetch *fetch, int status, uint64_t next,
                       const struct chassis_error *err)
{
    struct fetched *g = chassis_container_of(fetch, struct fetched, fetch);
    g->done = true;
    g->status = status;
    g->next = next;
}

static void fetch(struct fetched *g, const uint64_t *sequences, uint32_t n, uint64_t from,
                  uint32_t max)
{
    *g = (struct fetched){.fetch = {.stream = V("s"),
                                    .sequences = sequences,
                                    .n_sequences = n,
                                    .from = from,
                                    .events_max = max,
                                    .bytes_max = 1 << 20,
                                    .event = on_fetched_event,
                                    .done = on_fetched}};
    rig_enter(&f.rig);
    cat_fetch(f.broker, &g->fetch);
    rig_leave(&f.rig);
    assert_true(rig_wait(&f.rig, &g->done, 10));
}

static void leave_read_unanswered(struct cat_log *log, struct cat_read *read)
{
}

static struct cat_log_state report_one_event(struct cat_log *log)
{
    return (struct cat_log_state){.first = 1, .last = 1, .readable = 1};
}

static void closing_ends_a_fetch_from_a_silent_server(void **state)
{
    struct fetched g = {
        .fetch = {.stream = V("far"), .from = 1, .events_max = 1, .done = on_fetched}};
    fixture_begin(1, 1 << 20);
    fixture_add_far_engine(
        (struct cat_log_ops){.read = leave_read_unanswered, .state = report_one_event});
    make_stream(.name = V("far"), .backend = V("far"));
    rig_enter(&f.rig);
    cat_fetch(f.broker, &g.fetch);
    rig_leave(&f.rig);
    assert_false(g.done);
    fixture_reopen(false);
    assert_int_equal(g.status, CHASSIS_SHUTTING_DOWN);
    fixture_end();
}

static void count_success(void *data, int status, const struct chassis_error *err)
{
    assert_int_equal(status, 0);
    ++*(unsigned *)data;
}

static void closing_finishes_a_deletion_behind_another_change(void **state)
{
    unsigned succeeded = 0;
    fixture_begin(1, 1 << 20);
    struct cat_stream_config kept = make_stream(.name = V("kept"));
    make_stream(.name = V("deleted"));
    kept.events_max = 3;
    rig_enter(&f.rig);
    cat_stream_update(f.broker, &kept, count_success, &succeeded);
    cat_stream_delete(f.broker, V("deleted"), count_success, &succeeded);
    rig_leave(&f.rig);
    fixture_reopen(false);
    assert_int_equal(succeeded, 2);
    fixture_end();
}

/* In a cluster the journal may have committed events before their append completes. */
static void no_read_passes_the_end_that_the_broker_knows(void **state)
{
    enum { NUMBER = 17 }; /* of "s" in the journal */
    struct fetched g;
    fixture_begin(1, 1 << 20);
    make_stream(.name = V("s"));
    publish_many("s", 1, 3, 3);
    struct post *post = post_new("s");
    post_add(post, "4", NULL, NULL, 0);
    assert_int_equal(rig_put(&f.rig, NUMBER, 4, 1, 0, chassis_buf_view(&post->bytes[0])), 0);
    post_free(post);
    struct seen *s = seen_open("s", earliest, 1000);
    assert_true(seen_wait(s, 3));
    assert_ids(s, 1, 3);
    seen_close(s);
    fetch(&g, NULL, 0, 1, 10);
    assert_int_equal(g.n, 3);
    assert_int_equal(g.next, 4);
    fixture_end();
}

static void events_are_fetched_by_sequence(void **state)
{
    fixture_begin(15, 1 << 20);
    make_stream(.name = V("s"));
    publish_many("s", 1, 50, 10);
    stream_purge("s", 11, 0, NULL);
    fixture_reopen(false);
    static const uint64_t wanted[] = {3, 11, 12, 13, 20, 49, 50, 51, 90};
    struct fetched g;
    fetch(&g, wanted, 9, 0, 0);
    assert_int_equal(g.status, 0);
    assert_int_equal(g.n, 6);
    assert_int_equal(g.sequences[0], 11);
    assert_int_equal(g.sequences[5], 50);
    fetch(&g, NULL, 0, 5, 7);
    assert_int_equal(g.n, 7);
    assert_int_equal(g.sequences[0], 11);
    assert_int_equal(g.next, 18);
    fetch(&g, NULL, 0, 48, 7);
    assert_int_equal(g.n, 3);
    assert_int_equal(g.next, 51);
    stream_delete("s");
    fetch(&g, NULL, 0, 48, 7);
    assert_int_equal(g.status, CHASSIS_NOT_FOUND);
    fixture_end();
}

static void closing_finishes_what_is_under_way_and_ends_readers(void **state)
{
    fixture_begin(16, 1 << 20);
    struct seen *s = seen_open("default", earliest, 100);
    struct post *post = post_new("default");
    post_add(post, "1", NULL, NULL, 0);
    post_send(post);
    fixture_reopen(false);
    assert_true(post->done);
    assert_int_equal(post->publish.status, 0);
    assert_int_equal(s->ended, CHASSIS_SHUTTING_DOWN);
    post_free(post);
    seen_close(s);
    struct seen *later = seen_open("default", earliest, 100);
    assert_true(seen_wait(later, 1));
    seen_close(later);
    fixture_end();
}

/* A life with a fault somewhere: whatever fails says so, and the next attempt succeeds. */
static void faulty_life(void *data)
{
    if (fixture_try_begin(17, 1 << 20) != 0) {
        assert_int_equal(f.rc, CHASSIS_NO_SPACE);
        fixture_end();
        return;
    }
    f.rig.options.cache_bytes_per_stream = 1; /* reads go to the workers */
    struct cat_stream_config config = named("s");
    config.dedupe_ms = 60000;
    if (stream_create(&config) != 0) {
        assert_int_equal(stream_create(&config), 0);
    }
    publish_many("s", 0, 20, 5);
    fixture_reopen(false);
    int rc = post_one("s", "19").status; /* dedupe reads what it must know */
    assert_true(rc == 0 || rc == CHASSIS_CORRUPT);
    if (rc != 0) {
        assert_int_equal(post_one("s", "19").status, 0);
    }
    struct seen *s = seen_open("s", earliest, 100);
    if (!seen_wait(s, 20)) {
        assert_int_equal(s->ended, CHASSIS_CORRUPT);
        seen_close(s);
        s = seen_open("s", earliest, 100);
        assert_true(seen_wait(s, 20));
    }
    seen_close(s);
    struct fetched g;
    fetch(&g, NULL, 0, 1, 20);
    if (g.status != 0) {
        assert_int_equal(g.status, CHASSIS_CORRUPT);
        fetch(&g, NULL, 0, 1, 20);
    }
    assert_int_equal(g.n, 20);
    if (stream_purge("s", 11, 0, NULL) != 0) {
        assert_int_equal(stream_purge("s", 11, 0, NULL), 0);
    }
    config.events_max = 5;
    if (stream_update(&config) != 0) {
        assert_int_equal(stream_update(&config), 0);
    }
    fixture_run_ms(10000); /* a floor that was refused is tried again */
    fixture_reopen(true);
    assert_int_equal(info_of("s").events, 5);
    if (stream_delete("s") != 0) {
        assert_int_equal(stream_delete("s"), 0);
    }
    assert_int_equal(stream_get("s", &(struct cat_stream_info){0}), CHASSIS_NOT_FOUND);
    fixture_end();
}

static void what_fails_says_so_and_can_be_repeated(void **state)
{
    unsigned faults = test_each_fault("catalyst.", faulty_life, NULL);
    assert_in_range(faults, 8, 40);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(events_are_numbered_and_come_back_after_a_crash),
        cmocka_unit_test(publishes_of_one_order_are_done_in_order),
        cmocka_unit_test(the_same_event_is_stored_once_also_in_flight_and_after_a_restart),
        cmocka_unit_test(a_duplicate_of_a_purged_event_has_no_sequence),
        cmocka_unit_test(refusals_name_the_rule),
        cmocka_unit_test(no_read_passes_the_end_that_the_broker_knows),
        cmocka_unit_test(too_much_under_way_is_refused_and_nothing_of_it_stored),
        cmocka_unit_test(rules_say_which_streams_take_an_event),
        cmocka_unit_test(a_reader_gets_every_event_once_whenever_it_has_room),
        cmocka_unit_test(who_falls_off_is_told),
        cmocka_unit_test(who_stands_behind_the_end_is_told_and_goes_on),
        cmocka_unit_test(events_are_fetched_by_sequence),
        cmocka_unit_test(closing_ends_a_fetch_from_a_silent_server),
        cmocka_unit_test(closing_finishes_a_deletion_behind_another_change),
        cmocka_unit_test(closing_finishes_what_is_under_way_and_ends_readers),
        cmocka_unit_test(what_fails_says_so_and_can_be_repeated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
