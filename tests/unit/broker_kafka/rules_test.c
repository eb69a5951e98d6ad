/* The rules of the engine for Kafka, without a broker. tests/e2e/kafka has a real one. */
#include "test.h"

#include "base/array.h"
#include "broker/kafka/filters.h"
#include "broker/kafka/lag.h"
#include "broker/kafka/window.h"

#define V(text) chassis_view_str(text)
#define LIST(...)                                                                                  \
    {                                                                                              \
        (const char *const[]){__VA_ARGS__}, ARRAY_LEN(((const char *const[]){__VA_ARGS__}))        \
    }
#define MS         CHASSIS_NS_PER_MS
#define STRUCTURED "application/cloudevents+json; charset=UTF-8"

static void expect_text(struct chassis_view view, const char *text)
{
    char copy[500];
    snprintf(copy, sizeof copy, "%.*s", CHASSIS_VIEW_ARG(view));
    assert_string_equal(copy, text);
}

/* --- settings --- */

static void expect_problem(struct kafka_settings s, const char *words)
{
    struct chassis_buf problems = {0};
    s.url = s.url != NULL ? s.url : "kafka://k:9092";
    s.dead_letters = s.dead_letters != NULL ? s.dead_letters : "dead";
    kafka_settings_check(&s, "url", &problems);
    const char *text = problems.len != 0 ? (const char *)problems.data : "";
    if (words != NULL ? strstr(text, words) == NULL : problems.len != 0) {
        fail_msg("'%s' for '%s'", text, words != NULL ? words : "nothing");
    }
    assert_null(strstr(text, "hush"));
    chassis_buf_fini(&problems);
}

static void wrong_settings_are_named(void **state)
{
    static const char *const urls[] = {
        "kafka://",      "kafka://k",         "kafka://k:0",
        "kafka://k:1,",  "kafka://k:1/topic", "kafka+ssl://k:1",
        "kafka://a b:1", "kafka://::1:1",     "kafka://k:1,kafka://l:1"};
    for (size_t i = 0; i < ARRAY_LEN(urls); i++) {
        expect_problem((struct kafka_settings){.url = urls[i]}, "must be kafka://host:port");
    }
    expect_problem((struct kafka_settings){.url = "kafka+tls://a:1,[::1]:2", .ca = "ca"}, NULL);
    expect_problem((struct kafka_settings){.url = "kafka://u:hush@k:1"}, "password_secret");
    expect_problem((struct kafka_settings){.ca = "ca"}, "must begin with kafka+tls://");
    expect_problem((struct kafka_settings){.user = "u"}, "belong together");
    expect_problem((struct kafka_settings){.dead_letters = "a/b"}, "name of a topic");
    expect_problem((struct kafka_settings){.topics = LIST("orders")}, "TYPE=TOPIC");
    expect_problem((struct kafka_settings){.topics = LIST("type=a.>=t")}, "TYPE=TOPIC");
    expect_problem((struct kafka_settings){.topics = LIST("a.*.b=t")}, "one type, or a prefix");
    expect_problem((struct kafka_settings){.topics = LIST("a.*=t", "a.b=u")}, "one topic only");
    expect_problem((struct kafka_settings){.topics = LIST("a.>=t", "a.b=t", "*=u")}, NULL);
    expect_problem((struct kafka_settings){.properties = LIST("acks=1")}, "'acks' cannot");
    expect_problem((struct kafka_settings){.properties = LIST("sasl.password=hush")}, "mechanism");
    expect_problem((struct kafka_settings){.topics = LIST("plain:a.*=t")}, "write one type");
    expect_problem((struct kafka_settings){.topics = LIST("plain:=t")}, "write one type");
    expect_problem((struct kafka_settings){.topics = LIST("plain:a=t", "plain:b=t")}, "two types");
    expect_problem((struct kafka_settings){.topics = LIST("plain:a.b=t", "a.*=t")}, NULL);
    expect_problem((struct kafka_settings){.properties = LIST("hush")}, "name=value");
    expect_problem((struct kafka_settings){.properties = LIST("auto.offset.reset=latest")},
                   "cannot");
    expect_problem((struct kafka_settings){.properties = LIST("linger.ms=0")}, NULL);
}

static const char *choose(const struct kafka_settings *s, const char *stream, const char *type)
{
    const char *topic = "refused";
    (void)kafka_choose_topic(s, stream, kafka_types_parse(V(type)), &topic, NULL);
    return topic;
}

static void the_table_chooses_one_topic(void **state)
{
    struct kafka_settings s = {.topics = LIST("*=rest", "order.>=shop", "invoice.ready=shop")};
    assert_string_equal(choose(&s, NULL, "order.placed"), "shop");
    assert_string_equal(choose(&s, NULL, "order.eu.*"), "shop");
    assert_string_equal(choose(&s, NULL, "order"), "rest");
    assert_string_equal(choose(&s, "named", "order.placed"), "named");
    assert_string_equal(choose(&s, "a/b", "order.placed"), "refused");
    assert_string_equal(choose(&s, NULL, "invoice.*"), "refused"); /* the others go to `rest` */
    s.streams = (struct chassis_config_list)LIST("named.too=other", "named=prod.named");
    assert_string_equal(choose(&s, "named", "order.placed"), "prod.named");
    assert_string_equal(choose(&s, "name", "order.placed"), "name");
    expect_problem(s, NULL);
    expect_problem((struct kafka_settings){.streams = LIST("a.*=b")}, "write STREAM=TOPIC");
    expect_problem((struct kafka_settings){.streams = LIST("a=b/c")}, "the name of a topic");
    expect_problem((struct kafka_settings){.streams = LIST("a=b", "a=c")}, "another topic");
    s.topics.items++;
    s.topics.n--;
    assert_string_equal(choose(&s, NULL, "*"), "shop");
    assert_string_equal(choose(&s, NULL, "stock.low"), "refused");
}

/* --- filters --- */

static void the_earliest_beginning_counts(void **state)
{
    struct kafka_beginning b = {INT64_MAX, INT32_MAX};
    kafka_beginning_merge(&b, V("1000/4"));
    kafka_beginning_merge(&b, V("2000/3"));
    assert_true(b.since_ms == 1000 && b.n_partitions == 3);
    kafka_beginning_merge(&b, V("")); /* another program has committed */
    assert_true(b.since_ms == 0 && b.n_partitions == 0);
}

static void a_shortened_event_has_whole_characters(void **state)
{
    char text[2 * KAFKA_SHORT_LEN];
    memset(text, 'a', sizeof text);
    text[KAFKA_SHORT_LEN - 1] = '\xc3';
    text[KAFKA_SHORT_LEN] = '\xa9';
    struct chassis_view all = chassis_view(text, sizeof text);
    struct chassis_event e = {.id = all, .type = V("t"), .subject = all, .data = all};
    kafka_event_shorten(&e);
    assert_true(e.id.len == KAFKA_SHORT_LEN - 1 && e.subject.len == e.id.len && e.data.len == 0);
    expect_text(e.type, "t");
}

static void filters_survive_their_note(void **state)
{
    struct chassis_event_attribute tags[] = {{V("region"), V("a,b;c=d:%*é")},
                                             {V("subject"), V("s")}};
    struct chassis_event event = {.type = V("a,b.c"), .subject = V("s"), .attributes = tags};
    struct kafka_filters own, read;
    struct chassis_buf note = {0};
    struct chassis_view word, text;
    kafka_filters_init(&own);
    kafka_filters_init(&read);
    kafka_filters_add(&own, kafka_types_parse(V("a,b.>")), tags, 2);
    kafka_filters_add(&own, kafka_types_parse(V("old")), NULL, 0);
    kafka_filters_add(&own, kafka_types_parse(V("old")), NULL, 0);
    kafka_note_write("a:b", &own, &note);
    expect_text(chassis_buf_view(&note),
                "draft1:a%3Ab:a%2Cb.*;region=a%2Cb%3Bc%3Dd%3A%25%2A%C3%A9;subject=s,old");
    assert_false(kafka_note_read(V("consumer-billing-1"), &word, &text));
    assert_true(kafka_note_read(chassis_buf_view(&note), &word, &text));
    kafka_filters_merge(&read, text, &(struct chassis_config_list)LIST("old"));
    kafka_filters_merge(&read, V(",;,%,%4;=;"), NULL); /* whatever a stranger has committed */
    assert_null(kafka_filters_match(&read, &event));
    event.n_attributes = 1;
    assert_non_null(kafka_filters_match(&read, &event));
    event.type = V("old");
    assert_non_null(kafka_filters_match(&own, &event));
    assert_null(kafka_filters_match(&read, &event));
    kafka_filters_fini(&own);
    kafka_filters_fini(&read);
    chassis_buf_fini(&note);
}

/* --- records --- */

struct written {
    struct chassis_arena arena;
    struct chassis_event_attribute headers[16];
    size_t n;
    struct chassis_buf text;
};

static void add_header(void *data, struct chassis_view name, struct chassis_view value)
{
    struct written *w = data;
    w->headers[w->n++] = (struct chassis_event_attribute){chassis_arena_copy(&w->arena, name),
                                                          chassis_arena_copy(&w->arena, value)};
    chassis_buf_printf(&w->text, "%.*s=%.*s ", CHASSIS_VIEW_ARG(name), CHASSIS_VIEW_ARG(value));
}

static void an_event_is_a_record_of_the_binary_mode(void **state)
{
    struct chassis_event_attribute attributes[] = {{V("traceparent"), V("t")}, {V("none"), V("")}};
    struct chassis_event event = {.id = V("1"),
                                  .source = V("/s"),
                                  .type = V("a.b"),
                                  .subject = V("k"),
                                  .content_type = V("text/plain"),
                                  .time_ns = -1,
                                  .attributes = attributes,
                                  .n_attributes = 2},
                         read;
    struct written w = {0};
    chassis_arena_init(&w.arena, NULL, 0, 0);
    kafka_record_write(&event, add_header, &w);
    expect_text(chassis_buf_view(&w.text),
                "ce_specversion=1.0 ce_id=1 ce_source=/s ce_type=a.b "
                "ce_time=1969-12-31T23:59:59.999999999Z ce_subject=k content-type=text/plain "
                "ce_traceparent=t traceparent=t ");
    struct kafka_record record = {"t", 0, 6, 5, V("k"), V("data"), w.headers, w.n, NULL};
    assert_int_equal(kafka_record_read(&record, &w.arena, &read, NULL), 0);
    assert_string_equal(read.data.data, "data");
    assert_string_equal(read.content_type.data, "text/plain");
    assert_true(read.time_ns == -1 && read.sequence == 7 && read.stored_ns == 5 * MS);
    assert_int_equal(read.n_attributes, 1);
    expect_text(kafka_event_key(&read), "k");
    attributes[1] = (struct chassis_event_attribute){V("partitionkey"), V("p")};
    expect_text(kafka_event_key(&event), "p");

    static const char *const refused[] = {"Upper", "a_b", "id", "delayms", "notbefore", ""};
    assert_int_equal(kafka_event_validate(&event, NULL), 0);
    for (size_t i = 0; i < ARRAY_LEN(refused); i++) {
        attributes[1].name = V(refused[i]);
        assert_int_equal(kafka_event_validate(&event, NULL), CHASSIS_INVALID_ARGUMENT);
    }
    chassis_buf_fini(&w.text);
    chassis_arena_fini(&w.arena);
}

/* Such an event wraps another one, or is the dead letter of an invalid one. */
static void data_that_is_a_cloudevent_stays_data(void **state)
{
    struct chassis_event event = {.id = V("1"),
                                  .source = V("/s"),
                                  .type = V("outer"),
                                  .content_type = V(STRUCTURED)},
                         read;
    struct written w = {0};
    chassis_arena_init(&w.arena, NULL, 0, 0);
    kafka_record_write(&event, add_header, &w);
    struct kafka_record record = {"t", 0, 6, 5, V("k"), V("{}"), w.headers, w.n, NULL};
    assert_int_equal(kafka_record_read(&record, &w.arena, &read, NULL), 0);
    expect_text(read.type, "outer");
    expect_text(read.content_type, STRUCTURED);
    expect_text(read.data, "{}");
    chassis_buf_fini(&w.text);
    chassis_arena_fini(&w.arena);
}

static void headers_beyond_the_limit_are_counted(void **state)
{
    static struct chassis_event_attribute headers[1030];
    static char names[ARRAY_LEN(headers)][8];
    for (size_t i = 0; i < ARRAY_LEN(headers); i++) {
        snprintf(names[i], sizeof names[i], "%zu", i);
        headers[i] = (struct chassis_event_attribute){V(names[i]), V("x")};
    }
    for (size_t n = 1024; n <= ARRAY_LEN(headers); n += 6) {
        struct kafka_record record = {.topic = "topic", .headers = headers, .n_headers = n};
        struct chassis_error why = {0};
        struct kafka_item *item = kafka_item_new(&record, &why);
        const struct chassis_event_attribute *last =
            &item->event.attributes[item->event.n_attributes - 1];
        assert_int_equal(why.code, n == 1024 ? 0 : CHASSIS_TOO_LARGE);
        expect_text(last->name, n == 1024 ? "header0" : "droppedheaders");
        expect_text(last->value, n == 1024 ? "x" : "6");
        kafka_item_free(item);
    }
}

static void other_records_are_read(void **state)
{
#define HEAD "{\"specversion\":\"1.0\",\"id\":\"1\",\"source\":\"/s\",\"type\":\"a.b\""
    static const struct {
        const char *content_type, *value, *type, *data; /* NULL data = the whole value */
        int rc;
    } cases[] = {
        {STRUCTURED, HEAD ",\"data\": {\"n\": 1e999} }", "a.b", "{\"n\": 1e999}", 0},
        {STRUCTURED, HEAD ",\"data\":\"a\\n\"}", "a.b", "\"a\\n\"", 0},
        {STRUCTURED, HEAD ",\"data\":\"a\\n\",\"datacontenttype\":\"text/plain\"}", "a.b", "a\n",
         0},
        {"Application/CloudEvents+JSON", HEAD ",\"data_base64\":\"aGk=\"}", "a.b", "hi", 0},
        {STRUCTURED,
         HEAD ",\"data\":null,\"subject\":null,\"n\":5,\"time\":\"9999-01-01T00:00:00Z\"}", "a.b",
         "", 0},
        {STRUCTURED, HEAD ",\"data_base64\":\"!\"}", "topic", NULL, CHASSIS_MALFORMED},
        {STRUCTURED, HEAD "} x", "topic", NULL, CHASSIS_MALFORMED},
        {STRUCTURED, HEAD, "topic", NULL, CHASSIS_MALFORMED},
        {STRUCTURED, "{\"id\":\"1\"}", "topic", NULL, CHASSIS_MALFORMED},
        {STRUCTURED, "", "topic", NULL, CHASSIS_MALFORMED},
        {"application/cloudevents+avro", "x", "topic", NULL, CHASSIS_MALFORMED},
        {"application/json", HEAD "}", "topic", NULL, 0},
        {"", "{\"op\":\"c\"}", "topic", NULL, 0},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct chassis_event_attribute headers[] = {{V("content-type"), V(cases[i].content_type)},
                                                    {V("traceparent"), V("t")}};
        struct kafka_record record = {"topic",           2,       6, 5,   V("\xff"),
                                      V(cases[i].value), headers, 2, NULL};
        struct chassis_error why = {0};
        struct kafka_item *item = kafka_item_new(&record, &why);
        const struct chassis_event *e = &item->event;
        assert_int_equal(why.code, cases[i].rc);
        assert_string_equal(e->type.data, cases[i].type);
        assert_string_equal(e->data.data, cases[i].data != NULL ? cases[i].data : cases[i].value);
        assert_string_equal(e->id.data, cases[i].data != NULL ? "1" : "topic:2:6:5");
        assert_int_equal(e->subject.len, 0); /* the key is no text */
        expect_text(e->attributes[e->n_attributes - 2].value, "t");
        expect_text(e->attributes[e->n_attributes - 1].name, "recordkeybase64");
        expect_text(e->attributes[e->n_attributes - 1].value, "/w==");
        kafka_item_free(item);
    }
}

/* --- the window --- */

static struct kafka_window window;
static struct kafka_queue queue;

static void open_window(bool ordered, unsigned deliveries)
{
    static const uint32_t backoff_ms[] = {10, 50};
    kafka_window_init(&window, ordered);
    kafka_queue_init(&queue,
                     &(struct chassis_subscribe_options){.group = deliveries != 0 ? "g" : NULL,
                                                         .deliveries = deliveries,
                                                         .backoff_ms = backoff_ms,
                                                         .n_backoff_ms = 2,
                                                         .reject_invalid = true});
    kafka_window_assign(&window, 0, 0);
    kafka_window_assign(&window, 1, 0);
}

static int close_window(void **state)
{
    kafka_window_revoke(&window);
    kafka_window_fini(&window);
    return 0;
}

static struct kafka_item *make_item(int32_t partition, int64_t offset, const char *key)
{
    return kafka_item_new(&(struct kafka_record){"t", partition, offset, .key = V(key)}, NULL);
}

static void add(int32_t partition, int64_t offset, const char *key)
{
    kafka_window_add(&window, make_item(partition, offset, key), &queue);
}

static struct kafka_item *take(int64_t offset)
{
    struct kafka_item *item = kafka_window_take(&window, &queue);
    assert_int_equal(item != NULL ? item->offset : -1, offset);
    return item;
}

static void finish(struct kafka_item *item, int result, uint64_t now_ms)
{
    kafka_window_finish(&window, item, result, "why", now_ms * MS);
}

static void a_failed_event_holds_its_offset_until_its_dead_letter_is_stored(void **state)
{
    open_window(false, 3);
    add(0, 0, "a");
    add(0, 1, "a");
    add(1, 7, "b");
    finish(take(0), CHASSIS_INTERNAL, 0);
    finish(take(1), 0, 0);
    finish(take(7), 0, 0);
    assert_int_equal(kafka_window_position(&window, 1), 8);
    assert_null(kafka_window_advance(&window, 9 * MS));
    take(-1);
    assert_null(kafka_window_advance(&window, 10 * MS));
    finish(take(0), CHASSIS_INTERNAL, 10);
    assert_int_equal(kafka_window_due_ns(&window), 60 * MS);
    assert_null(kafka_window_advance(&window, 60 * MS));
    finish(take(0), CHASSIS_INTERNAL, 60);
    struct kafka_item *dead = kafka_window_advance(&window, 60 * MS);
    assert_string_equal(dead->reason, "why");
    kafka_window_buried(&window, dead, false, 60 * MS);
    assert_null(kafka_window_find_unburied(&window, 0, 59 * MS));
    assert_null(kafka_window_find_unburied(&window, 1, 60 * MS));
    assert_ptr_equal(kafka_window_find_unburied(&window, 0, 60 * MS), dead);
    assert_int_equal(kafka_window_position(&window, 0), 0);
    assert_ptr_equal(kafka_window_advance(&window, (60 + KAFKA_BURY_AGAIN_MS) * MS), dead);
    kafka_window_buried(&window, dead, true, 0);
    assert_int_equal(kafka_window_position(&window, 0), 2);

    add(0, 2, "a");
    finish(take(2), CHASSIS_INVALID_ARGUMENT, 0);
    kafka_window_buried(&window, kafka_window_advance(&window, 0), true, 0);
}

static void without_a_group_a_failed_event_is_dropped(void **state)
{
    open_window(false, 0);
    add(0, 0, "a");
    finish(take(0), CHASSIS_INTERNAL, 0);
    assert_int_equal(window.n_items, 0);
}

static void a_key_waits_for_a_handler_that_a_rebalance_has_abandoned(void **state)
{
    open_window(true, 3);
    add(0, 0, "a");
    add(0, 1, "a");
    add(0, 2, "b");
    struct kafka_item *slow = take(0);
    window.draining = true;
    take(-1);
    assert_int_equal(kafka_window_position(&window, 0), 0);
    kafka_window_revoke(&window);
    kafka_window_assign(&window, 0, 0);
    add(0, 0, "a");
    take(-1);
    finish(slow, 0, 0);
    assert_int_equal(kafka_window_position(&window, 0), 0);
    finish(take(0), 0, 0);
}

static void an_event_for_another_member_is_never_committed(void **state)
{
    open_window(false, 3);
    kafka_window_skip(&window, make_item(0, 0, "a"));
    for (int i = 1; i < 100; i++) {
        kafka_window_add(&window, make_item(0, i, "a"), NULL);
    }
    add(0, 100, "a");
    finish(take(100), 0, 0);
    assert_int_equal(kafka_window_position(&window, 0), 1);
    assert_int_equal(window.n_items, 1);
    assert_int_equal(kafka_window_find_foreign(&window)->offset, 1);
    add(1, 0, "b");
    kafka_window_remove_queue(&window, &queue);
    take(-1);
    assert_int_equal(kafka_window_position(&window, 1), 0);
}

/* Offsets begin again when a topic is made anew. */
static void a_position_passes_no_item_after_the_offsets_went_back(void **state)
{
    open_window(false, 3);
    add(0, 100, "a");
    add(0, 0, "b");
    add(0, 1, "c");
    assert_int_equal(kafka_window_position(&window, 0), 0);
}

enum { RECORDS = 300, KEYS = 5, HANDLERS = 4 };

/* One partition whose record N has the key N % KEYS. */
struct story {
    unsigned seed;
    bool done[RECORDS];
    int64_t next, committed;
    struct kafka_item *running[HANDLERS];
    uint64_t now_ms;
};

static void play_handler(struct story *s, struct kafka_item **slot)
{
    if (*slot != NULL) {
        bool fails = rand_r(&s->seed) % 3 == 0;
        s->done[(*slot)->offset] |= !fails;
        finish(*slot, fails ? CHASSIS_INTERNAL : 0, s->now_ms);
        *slot = NULL;
        return;
    }
    struct kafka_item *item = kafka_window_take(&window, &queue);
    for (size_t i = 0; item != NULL && i < HANDLERS; i++) {
        assert_true(s->running[i] == NULL || s->running[i]->offset % KEYS != item->offset % KEYS);
    }
    assert_true(item == NULL || item->offset < KEYS || s->done[item->offset - KEYS]);
    *slot = item;
}

static void play_step(struct story *s)
{
    int dice = rand_r(&s->seed) % 100;
    if (dice < 25 && s->next < RECORDS) {
        add(0, s->next, (char[]){(char)('a' + s->next % KEYS), '\0'});
        s->next++;
    } else if (dice < 85) {
        play_handler(s, &s->running[dice % HANDLERS]);
    } else if (dice < 99) {
        struct kafka_item *dead = kafka_window_advance(&window, (s->now_ms += 500) * MS);
        if (dead != NULL) {
            s->done[dead->offset] |= dice % 2 == 0;
            kafka_window_buried(&window, dead, dice % 2 == 0, s->now_ms * MS);
        }
    } else {
        kafka_window_revoke(&window);
        kafka_window_assign(&window, 0, s->next = s->committed);
    }
    for (; s->committed < kafka_window_position(&window, 0); s->committed++) {
        assert_true(s->done[s->committed]);
    }
}

static void no_story_commits_an_unfinished_event_or_mixes_a_key(void **state)
{
    open_window(true, 2);
    for (unsigned seed = 0; seed < 50; seed++) {
        struct story s = {.seed = seed};
        for (unsigned steps = 0; s.committed < RECORDS; steps++) {
            assert_true(steps < 100000);
            play_step(&s);
        }
        for (size_t i = 0; i < HANDLERS; i++) {
            assert_null(s.running[i]);
        }
        kafka_window_assign(&window, 0, 0);
    }
}

/* --- lag --- */

static void a_member_is_behind_by_the_ends_of_its_partition(void **state)
{
    struct kafka_lag slow = {0}, busy = {0}, stuck = {0};
    for (int64_t s = 1; s < 1000; s++) { /* one record arrives each second */
        uint64_t now_ns = (uint64_t)s * CHASSIS_NS_PER_S;
        assert_false(kafka_lag_review(&busy, s, s + 299, now_ns));
        assert_int_equal(kafka_lag_review(&slow, s, s + 331, now_ns), s > 300);
        assert_int_equal(kafka_lag_review(&stuck, 6, 7, now_ns), s > 300);
    }
    assert_false(kafka_lag_review(&stuck, 7, 7, 1000 * CHASSIS_NS_PER_S));
    assert_false(kafka_lag_review(&slow, 0, 5, 1000 * CHASSIS_NS_PER_S)); /* a new topic */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(wrong_settings_are_named),
        cmocka_unit_test(the_table_chooses_one_topic),
        cmocka_unit_test(filters_survive_their_note),
        cmocka_unit_test(the_earliest_beginning_counts),
        cmocka_unit_test(a_shortened_event_has_whole_characters),
        cmocka_unit_test(an_event_is_a_record_of_the_binary_mode),
        cmocka_unit_test(data_that_is_a_cloudevent_stays_data),
        cmocka_unit_test(headers_beyond_the_limit_are_counted),
        cmocka_unit_test(other_records_are_read),
        cmocka_unit_test(a_member_is_behind_by_the_ends_of_its_partition),
        cmocka_unit_test_teardown(a_position_passes_no_item_after_the_offsets_went_back,
                                  close_window),
        cmocka_unit_test_teardown(a_failed_event_holds_its_offset_until_its_dead_letter_is_stored,
                                  close_window),
        cmocka_unit_test_teardown(without_a_group_a_failed_event_is_dropped, close_window),
        cmocka_unit_test_teardown(a_key_waits_for_a_handler_that_a_rebalance_has_abandoned,
                                  close_window),
        cmocka_unit_test_teardown(an_event_for_another_member_is_never_committed, close_window),
        cmocka_unit_test_teardown(no_story_commits_an_unfinished_event_or_mixes_a_key,
                                  close_window),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
