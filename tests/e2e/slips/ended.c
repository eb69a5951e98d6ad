/* Memory that ends before its handler does, and other slips that only the service can name. A part of
 * slips.c. */
#include "slips.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>

#include <chassis/fetch.h>

enum { BEYOND_THE_BOUND = 30000 };

/* ---- blocks ---- */

SLIP(block_in_list)
{
    for (int i = 0; i < 10; i++) {
        CHASSIS_BLOCK_ARENA();
        CHASSIS_APPEND(res, rows, till_Row(.count = i));
    }
    return 0;
}

SLIP(block_in_request)
{
    till_Bill *bill = till_Bill();
    for (int i = 0; i < 10; i++) {
        CHASSIS_BLOCK_ARENA();
        bill->sum = i == 2 ? till_Sum(.cents = i) : bill->sum;
    }
    MIRROR(bill);
}

SLIP(block_in_result)
{
    CHASSIS_BLOCK_ARENA();
    return chassis_sql_get(db, CHASSIS_SQL("SELECT $1 AS id", req->text), NULL, res, err);
}

SLIP(blocks_within_blocks) /* no slip */
{
    int64_t cents = 0;
    for (int i = 0; i < 9; i++) {
        CHASSIS_BLOCK_ARENA();
        till_Bill *bill = till_Bill(.sum = till_Sum(.cents = 50)), *seen;
        for (int k = 0; k < 5; k++) {
            CHASSIS_BLOCK_ARENA();
            CHASSIS_TRY(
                till_mirror_sync(till, till_Bill(.sum = bill->sum), NULL, NULL, &seen, err));
        }
        cents += bill->sum->cents;
    }
    res->sum = till_Sum(.unit = "EUR", .cents = cents);
    return 0;
}

/* ---- beyond the bound ---- */

SLIP(too_many_literals_in_request)
{
    till_Bill *bill = till_Bill(.n_rows = BEYOND_THE_BOUND);
    bill->rows =
        chassis_arena_alloc(chassis_call_answer_arena(call), bill->n_rows * sizeof(void *));
    for (int i = 0; i < BEYOND_THE_BOUND; i++) {
        bill->rows[i] = till_Row(.count = i);
    }
    MIRROR(bill);
}

SLIP(too_many_queries)
{
    static struct chassis_sql_query queries[2 * BEYOND_THE_BOUND];
    for (int i = 0; i < 2 * BEYOND_THE_BOUND; i++) {
        queries[i] = CHASSIS_SQL("SELECT $1, $2", i, i);
    }
    return chassis_sql_exec(db, queries[2 * BEYOND_THE_BOUND - 20], err);
}

__attribute__((noinline)) static till_Row *make_row(int count)
{
    return till_Row(.count = count);
}

SLIP(literals_of_helper_in_long_list)
{
    till_Bill *bill = till_Bill(), *seen;
    for (int i = 1; i <= BEYOND_THE_BOUND; i++) {
        CHASSIS_APPEND(bill, rows, make_row(i));
    }
    CHASSIS_TRY(till_mirror_sync(till, bill, NULL, NULL, &seen, err));
    res->sum = till_Sum(.cents = seen->rows[BEYOND_THE_BOUND - 2]->count);
    return 0;
}

/* ---- oneofs ---- */

SLIP(number_over_text)
{
    CHASSIS_SET(res, coupon, "spring");
    res->points = 1000000;
    return 0;
}

SLIP(text_over_message)
{
    till_Bill *bill = till_Bill();
    CHASSIS_SET(bill, amount, till_Sum());
    bill->coupon = "a coupon for the spring";
    MIRROR(bill);
}

SLIP(text_over_text) /* no slip */
{
    CHASSIS_SET(res, coupon, "spring");
    res->coupon = req->text;
    return 0;
}

/* ---- raw data ---- */

__attribute__((noinline)) static void put_local_text(char **text)
{
    char local[4096];
    snprintf(local, sizeof local, "%p", (void *)text);
    *text = local;
}

SLIP(local_encoded)
{
    struct chassis_buf bytes = {0};
    till_Bill *bill = till_Bill();
    put_local_text(&bill->id);
    chassis_encode(bill, &bytes);
    chassis_buf_fini(&bytes);
    return 0;
}

SLIP(local_in_cache)
{
    char *text;
    put_local_text(&text);
    return chassis_cache_set(cache, chassis_view_str("key"), chassis_view(text, 4), 1000, err);
}

SLIP(local_as_cache_key)
{
    char *text;
    put_local_text(&text);
    return chassis_cache_delete(cache, chassis_view(text, 4), err);
}

SLIP(local_as_read_key)
{
    char *text;
    put_local_text(&text);
    return chassis_cache_get(cache, chassis_view(text, 4), 1000, NULL, NULL, NULL, err);
}

SLIP(local_as_written_key)
{
    char *text;
    put_local_text(&text);
    return chassis_cache_set(cache, chassis_view(text, 4), chassis_view("a", 1), 1000, err);
}

SLIP(local_as_typed_key)
{
    char *text;
    put_local_text(&text);
    return chassis_cache_get_message_(cache, text, 1000, NULL, NULL, NULL, NULL, err);
}

SLIP(local_as_read_record)
{
    char *text;
    put_local_text(&text);
    return chassis_record_get(self, NULL, text, NULL, NULL, NULL, err);
}

SLIP(local_as_deleted_record)
{
    char *text;
    put_local_text(&text);
    return chassis_record_delete(self, NULL, text, NULL, err);
}

SLIP(local_as_listed_records)
{
    char *text;
    put_local_text(&text);
    return chassis_record_list(self, NULL, text, NULL, NULL, NULL, NULL, err);
}

SLIP(local_as_record_key)
{
    char *text;
    put_local_text(&text);
    return chassis_record_set(self, text, till_Bill(), NULL, NULL, err);
}

SLIP(local_as_subject)
{
    char *text;
    put_local_text(&text);
    return chassis_emit(self, "paid", text, till_Bill(), err);
}

SLIP(local_as_attribute)
{
    char *text;
    put_local_text(&text);
    const struct chassis_event_attribute attribute = {chassis_view("a", 1), chassis_view(text, 4)};
    const struct chassis_event event = {.attributes = &attribute, .n_attributes = 1};
    return chassis_publish(NULL, &event, NULL, NULL, NULL, err);
}

SLIP(local_as_event_data)
{
    char *text;
    put_local_text(&text);
    const struct chassis_event event = {.data = chassis_view(text, 4)};
    return chassis_publish(NULL, &event, NULL, NULL, NULL, err);
}

SLIP(local_as_awaited_event)
{
    char *text;
    put_local_text(&text);
    const struct chassis_event event = {.data = chassis_view(text, 4)};
    return chassis_publish_wait(NULL, &event, NULL, 0, err);
}

static int publish_local(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    char *text;
    put_local_text(&text);
    return chassis_sql_publish(txn, &(struct chassis_event){.data = chassis_view(text, 4)}, err);
}

SLIP(local_in_outbox)
{
    return chassis_sql_transaction(db, publish_local, NULL, err);
}

static int emit_local(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    char *text;
    put_local_text(&text);
    return chassis_sql_emit(txn, "paid", text, till_Bill(), err);
}

SLIP(local_as_subject_in_outbox)
{
    return chassis_sql_transaction(db, emit_local, NULL, err);
}

SLIP(local_in_command)
{
    char *text;
    put_local_text(&text);
    const struct chassis_view words[] = {chassis_view("GET", 3), chassis_view(text, 4)};
    return chassis_cache_command(cache, words, 2, NULL, NULL, err);
}

SLIP(local_as_fetched_body)
{
    char *text;
    put_local_text(&text);
    const struct chassis_fetch request = {"POST", .body = chassis_view(text, 4)};
    return chassis_fetch(NULL, &request, NULL, NULL, NULL, err);
}

SLIP(local_as_answer_header)
{
    char *text;
    put_local_text(&text);
    chassis_call_set_header(call, "note-bin", chassis_view(text, 4));
    return 0;
}

SLIP(local_as_request_header)
{
    char *text;
    put_local_text(&text);
    const struct chassis_metadata note = {"note", text};
    const struct chassis_call_options options = {.metadata = &note, .n_metadata = 1};
    return till_mirror_sync(till, till_Bill(), &options, NULL, NULL, err);
}

struct outcome {
    sem_t is_known;
    struct chassis_error *err;
};

static void keep_outcome(const struct chassis_reply *reply, void *data)
{
    struct outcome *outcome = data;
    chassis_error_set(outcome->err, reply->code, "%s", reply->text);
    sem_post(&outcome->is_known);
}

static void keep_end(struct chassis_client_stream *stream, const struct chassis_reply *reply,
                     void *data)
{
    keep_outcome(reply, data);
}

static void ignore_message(struct chassis_client_stream *stream, const void *message,
                           struct chassis_view encoded, void *data)
{
}

SLIP(local_as_request)
{
    char *text;
    struct outcome outcome = {.err = err};
    sem_init(&outcome.is_known, 0, 0);
    put_local_text(&text);
    chassis_client_call_bytes(till, "/till.v1.Till/Mirror", chassis_view(text, 4), NULL,
                              keep_outcome, &outcome);
    sem_wait(&outcome.is_known);
    return err->code;
}

SLIP(local_in_stream)
{
    static const struct chassis_stream_handlers handlers = {ignore_message, .closed = keep_end};
    char *text;
    struct chassis_client_stream *stream;
    struct outcome outcome = {.err = err};
    sem_init(&outcome.is_known, 0, 0);
    CHASSIS_TRY(
        chassis_stream_open(till, &till_bills_method, NULL, &handlers, &outcome, &stream, err));
    put_local_text(&text);
    chassis_stream_send_bytes(stream, chassis_view(text, 4));
    chassis_stream_half_close(stream);
    sem_wait(&outcome.is_known);
    return err->code;
}

/* ---- routes ---- */

int answer_with_slip(struct chassis_call *call, const struct chassis_http_request *request,
                     struct chassis_error *err)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    const char *slip = request->rest;
    if (strcmp(slip, "404") == 0) {
        return 404;
    }
    if (strcmp(slip, "lock") == 0) {
        pthread_mutex_lock(&lock);
        CHASSIS_TRY(chassis_error_set(err, CHASSIS_NOT_FOUND, "the lock stays held"));
        pthread_mutex_unlock(&lock);
    }
    char *text;
    put_local_text(&text);
    if (strcmp(slip, "bytes") == 0) {
        chassis_http_answer(call, 200, NULL, chassis_view(text, 4));
        return 0;
    }
    return strcmp(slip, "text") == 0 ? chassis_http_text(call, text)
                                     : chassis_http_redirect(call, text);
}
