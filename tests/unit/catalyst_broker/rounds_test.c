/* Publishes with a round: what follows an event whose stream was unavailable. */
#include "fixture.h"

static struct cat_publish_order order;
static unsigned n_unavailable;
static bool second_is_busy; /* of the next two appends */
static unsigned n_appends;

static int refuse_append(struct cat_log *log, struct cat_append *append, struct chassis_error *err)
{
    int code = second_is_busy && ++n_appends == 2 ? CHASSIS_BUSY : CHASSIS_UNAVAILABLE;
    return chassis_error_set(err, code, "the far server says no");
}

static struct cat_log_state report_empty(struct cat_log *log)
{
    return (struct cat_log_state){.first = 1};
}

static void count_unavailable(struct cat_publish *publish, uint32_t event,
                              struct chassis_view stream)
{
    assert_true(chassis_view_eq(stream, V("far")));
    n_unavailable++;
}

/* Publishes an event of this type. Returns the reason of its refusal, or "". */
static const char *publish(const char *type, uint64_t round, const struct cat_stream_names *only)
{
    static char why[160];
    static unsigned id;
    struct post *post = post_new("");
    post_add(post, id_of(++id), type, NULL, 0);
    post->publish.order = &order;
    post->publish.round = round;
    post->publish.only = only;
    post->publish.unavailable = count_unavailable;
    post_send(post);
    post_wait(post);
    snprintf(why, sizeof why, "%s", post->events[0].status != 0 ? post->why[0] : "");
    post_free(post);
    return why;
}

static int setup(void **state)
{
    const struct cat_selection far[] = {{.type = V("far")}, {.type = V("both")}};
    const struct cat_selection near[] = {{.type = V("near")}, {.type = V("both")}};
    order = (struct cat_publish_order){0};
    n_unavailable = n_appends = 0;
    second_is_busy = false;
    fixture_begin(1, 1 << 20);
    fixture_add_far_engine((struct cat_log_ops){.state = report_empty, .append = refuse_append});
    make_stream(.name = V("far"), .takes = {far, 2}, .backend = V("far"));
    make_stream(.name = V("near"), .takes = {near, 2});
    return 0;
}

static int teardown(void **state)
{
    fixture_end();
    return 0;
}

static void an_unavailable_stream_is_not_tried_until_the_next_round(void **state)
{
    assert_string_equal(publish("far", 1, NULL), "the far server says no");
    assert_non_null(strstr(publish("far", 1, NULL), "for an earlier event"));
    assert_string_equal(publish("near", 1, NULL), "");
    assert_string_equal(publish("far", 2, NULL), "the far server says no");
    assert_string_equal(publish("far", 0, NULL), "the far server says no");
    assert_int_equal(n_unavailable, 3);
}

static void a_resent_event_goes_only_where_it_is_missing(void **state)
{
    const struct cat_stream_names far = {{V("far")}, 1};
    assert_string_equal(publish("both", 1, NULL), "the far server says no");
    assert_string_equal(publish("both", 2, &far), "the far server says no");
    assert_int_equal(info_of("near").events, 1);
}

static void a_resent_event_follows_rules_that_have_changed(void **state)
{
    const struct cat_stream_names gone = {{V("gone")}, 1};
    assert_string_equal(publish("near", 1, &gone), "");
    assert_int_equal(info_of("near").events, 1);
}

/* Or the client would resend it to "far" alone, and report it as stored. */
static void a_refusal_for_good_is_not_hidden_by_an_unavailable_stream(void **state)
{
    const struct cat_selection both = {.type = V("both")};
    make_stream(.name = V("full"), .takes = {&both, 1}, .events_max = 1,
                .when_full = CAT_REFUSE_NEW);
    assert_string_equal(publish("both", 1, NULL), "the far server says no");
    assert_non_null(strstr(publish("both", 1, NULL), "is full"));
    assert_non_null(strstr(publish("both", 2, NULL), "is full"));
}

/* A busy publish is tried again. As a refusal, the client would take that for a full stream. */
static void a_busy_stream_is_not_hidden_by_an_unavailable_one(void **state)
{
    const struct cat_selection busy = {.type = V("busy")};
    make_stream(.name = V("busy"), .takes = {&busy, 1}, .backend = V("far"));
    struct post *post = post_new("");
    post_add(post, "1", "far", NULL, 0);
    post_add(post, "2", "busy", NULL, 0);
    post->publish.order = &order;
    post->publish.round = 1;
    second_is_busy = true;
    post_send(post);
    post_wait(post);
    assert_int_equal(post->events[0].status, CHASSIS_UNAVAILABLE);
    assert_int_equal(post->publish.status, CHASSIS_BUSY);
    post_free(post);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(an_unavailable_stream_is_not_tried_until_the_next_round),
        TEST(a_resent_event_goes_only_where_it_is_missing),
        TEST(a_resent_event_follows_rules_that_have_changed),
        TEST(a_refusal_for_good_is_not_hidden_by_an_unavailable_stream),
        TEST(a_busy_stream_is_not_hidden_by_an_unavailable_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
