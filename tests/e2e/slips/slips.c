/* A service that makes the slip that a request names. With TESTED it is a test of the slip in $SLIP. */
#include "slips.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include <chassis/fanout.h>

#define APART __attribute__((noinline)) static

struct chassis_sql *db;
struct chassis_client *till;
struct chassis_cache *cache;
struct chassis *self;

/* ---- literals and queries ---- */

APART till_Sum *make_euros(int64_t cents)
{
    return till_Sum(.unit = "EUR", .cents = cents);
}

SLIP(literal_in_answer)
{
    res->sum = till_Sum(.unit = "EUR", .cents = 450);
    return 0;
}
SLIP(literal_as_answer)
{
    *res = *till_Bill(.sum = till_Sum(.unit = "EUR", .cents = 450));
    return 0;
}
SLIP(literal_returned)
{
    MIRROR(till_Bill(.sum = make_euros(450)));
}
SLIP(literal_returned_for_item)
{
    CHASSIS_APPEND(res, rows, till_Row(.sum = make_euros(450)));
    return 0;
}

SLIP(literal_in_branch)
{
    till_Bill *bill = till_Bill();
    if (req->count != 0) {
        bill->sum = till_Sum(.unit = "EUR", .cents = 450);
    }
    if (req->count != 0) {
        CHASSIS_APPEND(res, tips, till_Sum(.unit = "USD", .cents = 7));
    }
    MIRROR(bill);
}

SLIP(time_in_branch)
{
    till_Bill *bill = till_Bill();
    if (req->count != 0) {
        bill->time = google_Timestamp(.seconds = 60);
    }
    MIRROR(bill);
}

SLIP(literals_of_loop_in_request)
{
    till_Row *rows[3];
    for (int i = 0; i < 3; i++) {
        rows[i] = till_Row(.count = i + 1);
    }
    MIRROR(till_Bill(.rows = rows, .n_rows = 3));
}

SLIP(literals_of_loop_in_answer)
{
    res->rows = chassis_arena_alloc(chassis_call_answer_arena(call), 3 * sizeof(till_Row *));
    for (int i = 0; i < 3; i++) {
        res->rows[res->n_rows++] = till_Row(.count = i + 1);
    }
    return 0;
}

SLIP(literals_in_items)
{
    for (int i = 0; i < 3; i++) {
        CHASSIS_APPEND(res, rows, till_Row());
        res->rows[i]->sum = till_Sum(.cents = i + 1);
    }
    return 0;
}

SLIP(a_million_literals)
{
    int64_t cents = 0;
    for (int i = 0; i < 1000000; i++) {
        cents += till_Sum(.cents = 2)->cents + (int64_t)CHASSIS_SQL("SELECT $1", i).n_values;
    }
    res->sum = till_Sum_new(.cents = cents);
    return 0;
}

SLIP(query_in_branch)
{
    struct chassis_sql_query query = CHASSIS_SQL("SELECT 'none' AS id");
    if (req->count != 0) {
        query = CHASSIS_SQL("SELECT $1 AS id", req->text);
    }
    if (req->count != 0) {
        CHASSIS_TRY(chassis_sql_exec(db, CHASSIS_SQL("SELECT $1", "another"), err));
    }
    return chassis_sql_get(db, query, NULL, res, err);
}

/* More than the bound of literals. */
static void append_many_rows(void)
{
    till_Bill *bill = till_Bill();
    for (int i = 0; i < 30000; i++) {
        CHASSIS_APPEND(bill, rows, till_Row(.count = i));
    }
}

SLIP(literal_after_long_list)
{
    append_many_rows();
    return slip_literal_in_answer(call, req, res, err);
}

SLIP(branch_after_long_list)
{
    append_many_rows();
    return slip_literal_in_branch(call, req, res, err);
}

SLIP(queries_in_branch_after_long_list)
{
    append_many_rows();
    struct chassis_sql_query kept = CHASSIS_SQL("SELECT $1 AS note", req->text);
    for (int i = 0; i < 100; i++) {
        CHASSIS_TRY(slip_query_in_branch(call, req, res, err));
    }
    till_Bill *other = till_Bill();
    CHASSIS_TRY(chassis_sql_get(db, kept, NULL, other, err));
    CHASSIS_SET(res, note, other->note);
    return 0;
}

SLIP(too_many_literals_in_answer)
{
    res->rows = chassis_arena_alloc(chassis_call_answer_arena(call), 30000 * sizeof(till_Row *));
    for (int i = 0; i < 30000; i++) {
        res->rows[res->n_rows++] = till_Row(.count = i);
    }
    return 0;
}

SLIP(list_in_either_branch)
{
    struct chassis_sql_query query;
    if (req->count != 0) {
        query = CHASSIS_SQL("SELECT $2 AS id WHERE 'w' IN ($1)",
                            CHASSIS_SQL_LIST(req->bill->words, req->bill->n_words), req->text);
    } else {
        query = CHASSIS_SQL("SELECT $1 AS id", "nobody");
    }
    return chassis_sql_get(db, query, NULL, res, err);
}

/* ---- local variables ---- */

APART void put_local_id(till_Bill *bill, const char *text)
{
    char id[4096];
    snprintf(id, sizeof id, "id of %s", text);
    bill->id = id;
}

APART till_Row *make_local_row(int count)
{
    char name[16];
    snprintf(name, sizeof name, "row %d", count);
    return till_Row(.name = name);
}

SLIP(local_uuid)
{
    char id[CHASSIS_UUID_SIZE];
    chassis_uuid(id);
    res->id = id;
    return 0;
}
SLIP(local_large_text)
{
    put_local_id(res, req->text);
    return 0;
}
SLIP(local_bytes)
{
    uint8_t seal[32] = {1};
    res->seal = (ProtobufCBinaryData){sizeof seal, seal};
    return 0;
}
SLIP(local_numbers)
{
    int64_t numbers[] = {1, req->count};
    res->numbers = numbers;
    res->n_numbers = 2;
    return 0;
}
SLIP(local_words)
{
    char *words[] = {"a", req->text};
    res->words = words;
    res->n_words = 2;
    return 0;
}
SLIP(local_in_item)
{
    CHASSIS_APPEND(res, rows, make_local_row(req->count));
    return 0;
}
SLIP(local_in_request)
{
    till_Bill *bill = till_Bill();
    put_local_id(bill, req->text);
    MIRROR(bill);
}

SLIP(local_in_later_item) /* the printer of JSON has a fast path for these */
{
    char name[16];
    snprintf(name, sizeof name, "row %d", req->count);
    for (int i = 0; i < 50; i++) {
        CHASSIS_APPEND(res, rows, till_Row(.name = "tea"));
    }
    res->rows[40]->name = name;
    return 0;
}

SLIP(local_in_fanout)
{
    struct chassis_fanout fanout = {0};
    till_Bill *bill = till_Bill();
    put_local_id(bill, req->text);
    CHASSIS_FANOUT_ADD(&fanout, till_mirror, till, bill, NULL, NULL, NULL, NULL);
    return chassis_fanout_run(&fanout, err);
}

SLIP(local_in_event)
{
    till_Bill *bill = till_Bill();
    put_local_id(bill, req->text);
    return chassis_emit(self, "bill.made", "1", bill, err);
}

static int load_local(const char *key, till_Row *row, struct chassis_error *err)
{
    char name[40];
    snprintf(name, sizeof name, "row %s", key);
    row->name = name;
    return 0;
}

SLIP(local_in_loader)
{
    return till_Row_cached(cache, "local", 60000, load_local, till_Row(), err);
}

/* ---- what is set ---- */

SLIP(oneof_in_literal)
{
    MIRROR(till_Bill(.card = "4111"));
}
SLIP(oneof_assigned)
{
    res->card = "4111";
    return 0;
}
SLIP(optional_assigned)
{
    res->note = "ring";
    return 0;
}
SLIP(optional_assigned_in_request)
{
    till_Bill *bill = till_Bill();
    bill->limit = 5;
    MIRROR(bill);
}
SLIP(optional_in_literal)
{
    MIRROR(till_Bill(.note = "ring"));
}
SLIP(zero_in_literal)
{
    MIRROR(till_Bill(.rush = false));
}
SLIP(list_without_count)
{
    res->words = req->bill->words;
    return 0;
}
SLIP(empty_list)
{
    res->numbers = chassis_arena_alloc(chassis_call_answer_arena(call), 64);
    return 0;
}

SLIP(set_in_one_step)
{
    CHASSIS_SET(res, limit, 0);
    CHASSIS_SET(res, rush, false);
    CHASSIS_SET(res, note, "ring");
    CHASSIS_SET(res, note, NULL);
    CHASSIS_SET(res, card, "4111");
    CHASSIS_SET(res, bankaccount, "DE02");
    CHASSIS_SET(res, id, "1");
    return 0;
}

static int load_sum(const char *key, till_Sum *sum, struct chassis_error *err)
{
    *sum = *make_euros(450);
    return 0;
}
static int load_row(const char *key, till_Row *row, struct chassis_error *err)
{
    row->name = "tea";
    return 0;
}

SLIP(two_types_under_one_key)
{
    till_Row *row = till_Row();
    CHASSIS_TRY(till_Sum_cached(cache, "7", 60000, load_sum, res->sum = till_Sum(), err));
    CHASSIS_TRY(till_Row_cached(cache, "7", 60000, load_row, row, err));
    CHASSIS_APPEND(res, rows, row);
    return 0;
}

/* ---- as documented ---- */

SLIP(item_changed_later)
{
    till_Row *row = till_Row(.count = 1);
    CHASSIS_APPEND(res, rows, row);
    row->count = 2;
    return 0;
}
SLIP(arguments_run_once)
{
    int i = 0;
    CHASSIS_APPEND(res, small, ++i);
    CHASSIS_SET(res, limit, ++i);
    return 0;
}
SLIP(null_text)
{
    res->id = NULL;
    return 0;
}

SLIP(literal_reused)
{
    till_Sum *sum = till_Sum();
    for (int i = 0; i < 2; i++) {
        CHASSIS_TRY(chassis_sql_get(
            db, CHASSIS_SQL("SELECT NULLIF('EUR', $1) AS unit", i == 0 ? "" : "EUR"), NULL, sum,
            err));
        CHASSIS_APPEND(res, tips, sum);
    }
    return 0;
}

SLIP(key_twice)
{
    CHASSIS_APPEND(res, labels, till_Bill_LabelsEntry(.key = "a", .value = "1"));
    CHASSIS_APPEND(res, labels, till_Bill_LabelsEntry(.key = "a", .value = "2"));
    return 0;
}

/* ---- the author's fault ---- */

SLIP(invalid_text)
{
    res->id = "caf\xe9";
    return 0;
}
SLIP(request_without_init)
{
    till_Bill bill = {.id = "1"};
    MIRROR(&bill);
}
SLIP(unknown_database)
{
    return chassis_sql_exec(chassis_database(self, "other"), CHASSIS_SQL("SELECT 1"), err);
}

/* ---- only for a test ---- */

SLIP(stream_message_kept)
{
    const char *first = NULL;
    struct chassis_stream_reader *from = till_bills_read(till, till_Question(.count = 3), NULL);
    for (const till_Bill *bill; (bill = till_bills_next(from)) != NULL;) {
        first = first != NULL ? first : bill->id;
    }
    CHASSIS_APPEND(res, words, first);
    return chassis_stream_reader_end(from, err);
}

SLIP(stream_message_kept_past_end)
{
    struct chassis_stream_reader *from = till_bills_read(till, till_Question(.count = 3), NULL);
    for (const till_Bill *bill; (bill = till_bills_next(from)) != NULL;) {
        res->id = bill->id;
    }
    return chassis_stream_reader_end(from, err);
}

SLIP(literal_kept_past_block)
{
    {
        CHASSIS_BLOCK_ARENA();
        CHASSIS_APPEND(res, words, "gone");
    }
    return 0;
}

SLIP(result_in_global)
{
    static till_Bill *kept;
    if (kept == NULL) {
        CHASSIS_TRY(till_mirror_sync(till, till_Bill(.id = req->text), NULL, NULL, &kept, err));
    }
    res->id = kept->id;
    return 0;
}

SLIP(literal_in_global)
{
    static till_Sum *kept;
    res->sum = kept = kept != NULL ? kept : make_euros(1);
    return 0;
}
SLIP(copy_in_global)
{
    static till_Sum *kept;
    res->sum = kept = kept != NULL ? kept : till_Sum_new(.cents = 1);
    return 0;
}
SLIP(list_in_global)
{
    static till_Bill kept = TILL__V1__BILL__INIT;
    CHASSIS_APPEND(&kept, words, "a");
    *res = kept;
    return 0;
}
SLIP(freed_text)
{
    res->id = strdup(req->text);
    free(res->id);
    return 0;
}
SLIP(absent_message)
{
    res->sum->cents = req->count;
    return 0;
}

static void *append_word(void *bill)
{
    CHASSIS_APPEND((till_Bill *)bill, words, "a");
    return NULL;
}

SLIP(append_on_another_thread)
{
    pthread_t thread;
    pthread_create(&thread, NULL, append_word, res);
    return pthread_join(thread, NULL);
}

/* ---- the service ---- */

static int slip(struct chassis_call *call, const till_Question *req, till_Bill *res,
                struct chassis_error *err)
{
    __typeof__(slip) *named = (__typeof__(slip) *)dlsym(
        RTLD_DEFAULT, chassis_arena_printf(chassis_call_answer_arena(call), "slip_%s", req->slip));
    return named != NULL ? named(call, req, res, err)
                         : chassis_error_set(err, CHASSIS_NOT_FOUND, "no such slip");
}

static int mirror(struct chassis_call *call, const till_Bill *req, till_Bill *res,
                  struct chassis_error *err)
{
    *res = *req;
    return 0;
}

static int send_bill(struct chassis_call *call, const till_Question *req, int number)
{
    char id[16];
    snprintf(id, sizeof id, "%d", number);
    till_Bill *bill = till_Bill(.id = id);
    for (int i = 0; req->text[0] != '\0' && i < 10; i++) {
        CHASSIS_APPEND(bill, small, i);
    }
    return till_bills_send(call, bill);
}

static int send_bills(struct chassis_call *call, const till_Question *req,
                      struct chassis_error *err)
{
    if (strcmp(req->text, "query") == 0) {
        till_Bill *bill = till_Bill();
        CHASSIS_TRY(slip_query_in_branch(call, req, bill, err));
        return till_bills_send(call, bill);
    }
    for (int i = 0; i < req->count && strcmp(req->text, "block") != 0; i++) {
        CHASSIS_TRY(send_bill(call, req, i));
    }
    for (int i = 0; i < req->count && strcmp(req->text, "block") == 0; i++) {
        CHASSIS_BLOCK_ARENA();
        CHASSIS_TRY(send_bill(call, req, i));
    }
    return 0;
}

static const struct till_functions functions = {
    .slip = slip, .mirror = mirror, .bills = send_bills};

static void setup(struct chassis *c)
{
    self = c;
    till = chassis_target(c, "till");
    db = chassis_database(c, "main");
    cache = chassis_cache(c, "main");
    chassis_with_http_route(c, &(struct chassis_http_route){"GET", "/slips",
                                                            .function = answer_with_slip,
                                                            .reach = CHASSIS_REACH_PREFIX});
    chassis_with_broker(c, &chassis_broker_catalyst);
    chassis_with_rpc_handler(c, till_service_from(&functions, NULL));
}

#ifdef TESTED
#include <chassis/test.h>

static void two_calls_succeed(struct chassis_test *t)
{
    chassis_test_serve(t, "till", till_service_from(&functions, NULL));
    for (int i = 0; i < 2; i++) {
        chassis_test_call(t, "Slip",
                          chassis_test_format(
                              t, "{\"slip\":\"%s\",\"count\":1,\"text\":\"a text of some length\"}",
                              getenv("SLIP")),
                          0, NULL);
    }
}

CHASSIS_TEST_MAIN(setup, two_calls_succeed)
#else
int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("till", argc, argv);
    setup(c);
    return chassis_run(c);
}
#endif
