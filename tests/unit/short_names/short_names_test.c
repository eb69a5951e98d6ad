#include <stdio.h>

#include <chassis/fanout.h>
#include <chassis/test.h>
#include <edges.chassis.h>

void setup(struct chassis *c);
extern int (*chosen)(struct chassis_call *call, edges_Item *res, struct chassis_error *err);
extern struct chassis_client *other;

static struct chassis_test *test;

#define FUNCTION(name)                                                                             \
    static int name(struct chassis_call *call, edges_Item *res, struct chassis_error *err)

static void expect(struct chassis_test *t, __typeof__(chosen) function, int code,
                   const char *answer)
{
    test = t;
    chosen = function;
    chassis_test_call(t, "Run", "{}", code, answer);
}

/* ---- literals ---- */

static void a_literal_has_the_defaults(struct chassis_test *t)
{
    const edges_Item *item = edges_Item();
    chassis_test_check(t,
                       strcmp(item->name, "") == 0 && item->_note_case == 0 && item->box == NULL);
    const edges_Box *box = edges_Box();
    chassis_test_check(t, strcmp(box->label, "none") == 0 && box->note == NULL);
    chassis_test_check(t, box->count == 5 && !box->has_count && box->size == edges_LARGE);
    chassis_test_check(t, box->mark.len == 1 && !box->has_mark);
    box = edges_Box(.count = 0, .has_count = true, .size = edges_SMALL);
    chassis_test_check(t, box->count == 0 && box->size == edges_SMALL && box->has_size);
}

static void a_name_that_is_taken_yields(struct chassis_test *t)
{
    chassis_test_check(t, strcmp(edges_Item_descriptor.name, "edges.v1.Item") == 0);
    chassis_test_check(t, strcmp(edges_Item__descriptor.name, "old.v1.Item") == 0);
    chassis_test_check(t, strcmp(edges_run_()->base.descriptor->name, "edges.v1.run") == 0);
}

FUNCTION(fill_fields)
{
    char name[] = "local";
    *res =
        *edges_Item_new(.name = name, .note = "", .limit = 0, ._limit_case = edges_Item_limit_case,
                        .voucher = edges_Item(.cardnumber = "7",
                                              .payment_case = edges_Item_cardNumber_case),
                        .payment_case = edges_Item_voucher_case, .colour = edges_Item_RED);
    chassis_test_check(test, res->_note_case == edges_Item_note_case && res->name != name);
    return 0;
}

static void a_new_message_outlives_its_function(struct chassis_test *t)
{
    expect(t, fill_fields, 0,
           "{\"name\":\"local\",\"voucher\":{\"cardNumber\":\"7\"},\"colour\":\"RED\"}");
}

FUNCTION(return_literal)
{
    res->box = edges_Box(.label = "kept");
    return 0;
}

FUNCTION(return_listed_literal)
{
    CHASSIS_APPEND(res, parts, edges_Item());
    res->parts[0] = edges_Item();
    return 0;
}

FUNCTION(return_inner_literal)
{
    res->payment_case = edges_Item_voucher_case;
    res->voucher = edges_Item_new();
    res->voucher->box = edges_Box();
    return 0;
}

static void a_literal_outlives_its_function(struct chassis_test *t)
{
    expect(t, return_literal, 0, "{\"box\":{\"label\":\"kept\"}}");
    expect(t, return_inner_literal, 0, "{\"voucher\":{\"box\":{}}}");
    expect(t, return_listed_literal, 0, "{\"parts\":[{}]}");
}

/* ---- lists ---- */

FUNCTION(append_each_type)
{
    for (int i = 0; i < 2; i++) {
        char name[8];
        snprintf(name, sizeof name, "n%d", i);
        const char *constant = name;
        CHASSIS_APPEND(res, names, constant);
        CHASSIS_APPEND(res, numbers, i - 1);
        CHASSIS_APPEND(res, blobs, (ProtobufCBinaryData){2, (uint8_t *)name});
        CHASSIS_APPEND(res, parts, edges_Item(.name = name));
        CHASSIS_APPEND(res, byname,
                       edges_Item_ByNameEntry(.key = name, .value = edges_Item(.name = name)));
    }
    return 0;
}

FUNCTION(append_to_shared_lists)
{
    int64_t foreign[21] = {[19] = 1, [20] = -1};
    edges_Item *first = edges_Item(.numbers = foreign, .n_numbers = 20), second;
    CHASSIS_APPEND(first, numbers, 2);
    second = *first;
    CHASSIS_APPEND(first, numbers, 3);
    CHASSIS_APPEND(&second, numbers, 4);
    chassis_test_check(test,
                       foreign[20] == -1 && first->n_numbers == 22 && second.numbers[19] == 1);
    chassis_test_check(test, first->numbers[21] == 3 && second.numbers[21] == 4);
    return 0;
}

FUNCTION(append_in_turns)
{
    enum { LISTS = 100, ITEMS = 1000 };
    edges_Item *all = edges_Item();
    for (int i = 0; i < LISTS; i++) {
        CHASSIS_APPEND(all, parts, edges_Item());
    }
    for (int i = 0; i < LISTS * ITEMS; i++) {
        CHASSIS_APPEND(all->parts[i % LISTS], numbers, i);
    }
    chassis_test_equal(test, all->parts[7]->numbers[ITEMS - 1], (ITEMS - 1) * LISTS + 7);
    chassis_test_check(test,
                       chassis_call_answer_arena(call)->used < sizeof(int64_t) * 5 * LISTS * ITEMS);
    return 0;
}

static void lists_grow(struct chassis_test *t)
{
    expect(
        t, append_each_type, 0,
        "{\"names\":[\"n0\",\"n1\"],\"numbers\":[\"-1\",\"0\"],\"blobs\":[\"bjA=\",\"bjE=\"],"
        "\"parts\":[{\"name\":\"n0\"},{\"name\":\"n1\"}],\"byName\":{\"n0\":{\"name\":\"n0\"}}}");
    expect(t, append_to_shared_lists, 0, NULL);
    expect(t, append_in_turns, 0, NULL);
    edges_Item *own = edges_Item_new();
    CHASSIS_APPEND(own, names, "of the test");
    chassis_test_equal(t, (int64_t)own->n_names, 1);
}

/* ---- readers ---- */

static int feed(struct chassis_call *call, const edges_Item *req, struct chassis_error *err)
{
    for (int i = 0; i < req->limit; i++) {
        CHASSIS_TRY(edges_feed_send(call, edges_Item(.name = req->name)));
    }
    return chassis_error_set(err, CHASSIS_DATA_LOSS, "torn");
}

static struct chassis_stream_reader *read_feed(struct chassis_client *client, int n)
{
    static char large[20000];
    memset(large, 'x', sizeof large - 1);
    return edges_feed__read(
        client, edges_Item(.name = large, .limit = n, ._limit_case = edges_Item_limit_case), NULL);
}

FUNCTION(stop_early)
{
    struct chassis_stream_reader *ended = read_feed(other, 50), *left = read_feed(other, 50);
    chassis_test_check(test, edges_feed__next(ended) != NULL && edges_feed__next(left) != NULL);
    return chassis_stream_reader_end(ended, err);
}

FUNCTION(ignore_the_end)
{
    struct chassis_stream_reader *from = read_feed(other, 10);
    int n = 0;
    while (edges_feed__next(from) != NULL) {
        n++;
    }
    chassis_test_equal(test, n, 10);
    struct chassis_stream_reader *second = read_feed(other, 0);
    chassis_test_check(test, edges_feed__next(second) == NULL);
    chassis_test_equal(test, chassis_stream_reader_end(second, NULL), CHASSIS_DATA_LOSS);
    return 0;
}

FUNCTION(accept_the_failure)
{
    struct chassis_stream_reader *from = read_feed(other, 0);
    chassis_test_check(test, edges_feed__next(from) == NULL && edges_feed__next(from) == NULL);
    chassis_test_equal(test, chassis_stream_reader_end(from, NULL), CHASSIS_DATA_LOSS);
    return 0;
}

static void a_broken_stream_is_not_overlooked(struct chassis_test *t)
{
    static const struct edges_functions functions = {.feed = feed};
    chassis_test_serve(t, "other", edges_service_from(&functions, NULL));
    expect(t, stop_early, 0, NULL);
    expect(t, ignore_the_end, CHASSIS_DATA_LOSS, "broken off");
    expect(t, accept_the_failure, 0, NULL);
    chosen = ignore_the_end;
    chassis_test_event(t, &(struct chassis_event){.type = chassis_view_str("run")});
    chassis_test_advance(t, 1000);
    chassis_test_dead_letters(t, 1);
}

/* ---- slips ---- */

static int status_of_callback = 1;

static void note_status(const struct chassis_reply *reply, void *data)
{
    status_of_callback = reply->code;
}

static void note_end(struct chassis_client_stream *stream, const struct chassis_reply *reply,
                     void *data)
{
    status_of_callback = reply->code;
}

FUNCTION(use_no_client)
{
    static const struct chassis_stream_handlers handlers = {0};
    struct chassis_fanout fanout = {0};
    CHASSIS_FANOUT_ADD(&fanout, edges_run, NULL, res, NULL, NULL, NULL, NULL);
    chassis_test_equal(test, chassis_fanout_run(&fanout, NULL), CHASSIS_INTERNAL);
    edges_run(NULL, res, NULL, note_status, NULL);
    chassis_test_equal(test, status_of_callback, CHASSIS_INTERNAL);
    chassis_test_equal(test, edges_feed_open(NULL, res, NULL, &handlers, NULL, NULL, NULL),
                       CHASSIS_INTERNAL);
    chassis_test_equal(test, chassis_stream_reader_end(read_feed(NULL, 1), NULL), CHASSIS_INTERNAL);
    return edges_run_sync(NULL, res, NULL, NULL, NULL, err);
}

FUNCTION(open_without_handle)
{
    static const struct chassis_stream_handlers handlers = {.closed = note_end};
    return edges_feed_open(other, res, NULL, &handlers, NULL, NULL, err);
}

FUNCTION(read_into_zeros)
{
    struct chassis_sql *db = chassis_database(chassis_call_data(call), "main");
    edges_Item zeros = {0};
    void *unchecked = (void *)&res;
    struct chassis_sql_query select = CHASSIS_SQL("SELECT 'a' AS name");
    chassis_test_equal(test, chassis_sql_get(db, select, NULL, unchecked, NULL), CHASSIS_INTERNAL);
    chassis_test_equal(test, chassis_sql_list(db, select, NULL, &zeros, "names", NULL),
                       CHASSIS_INTERNAL);
    return chassis_sql_get(db, select, NULL, &zeros, err);
}

static void a_slip_fails_one_call(struct chassis_test *t)
{
    static const struct edges_functions functions = {.feed = feed};
    chassis_test_serve(t, "other", edges_service_from(&functions, NULL));
    expect(t, use_no_client, CHASSIS_INTERNAL, "call chassis_target before chassis_run");
    expect(t, read_into_zeros, CHASSIS_INTERNAL, NULL);
    expect(t, open_without_handle, 0, NULL);
    chassis_test_advance(t, 100);
    chassis_test_equal(t, status_of_callback, CHASSIS_DATA_LOSS);
}

CHASSIS_TEST_MAIN(setup, a_literal_has_the_defaults, a_name_that_is_taken_yields,
                  a_new_message_outlives_its_function, a_literal_outlives_its_function, lists_grow,
                  a_broken_stream_is_not_overlooked, a_slip_fails_one_call)
