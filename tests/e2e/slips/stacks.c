/* Literals on another stack, and what points into a dead one. A part of slips.c. */
#include "slips.h"

#include <ucontext.h>

static ucontext_t handler_context, coroutine_context;
static till_Sum *later_sum;

static void set_sum_later(void)
{
    till_Sum *sum = till_Sum(.unit = "EUR", .cents = 450);
    swapcontext(&coroutine_context, &handler_context);
    later_sum = chassis_message_copy(sum, NULL);
}

SLIP(literal_of_coroutine) /* no slip: its block goes on */
{
    static char stack[1 << 16];
    getcontext(&coroutine_context);
    coroutine_context.uc_stack = (stack_t){.ss_sp = stack, .ss_size = sizeof stack};
    coroutine_context.uc_link = &handler_context;
    makecontext(&coroutine_context, set_sum_later, 0);
    THEN_OVERWRITE(swapcontext(&handler_context, &coroutine_context));
    swapcontext(&handler_context, &coroutine_context);
    res->sum = later_sum;
    return 0;
}

__attribute__((noinline)) static void put_local_query(struct chassis_sql_query *query, int kind)
{
    char text[] = "SELECT 'a' AS id";
    int64_t numbers[] = {kind};
    *query = kind == 0   ? CHASSIS_SQL(text)
             : kind == 1 ? CHASSIS_SQL("SELECT $1 AS id", text)
                         : CHASSIS_SQL("SELECT 1 IN ($1)", CHASSIS_SQL_LIST(numbers, 1));
}

SLIP(local_as_statement)
{
    struct chassis_sql_query query;
    put_local_query(&query, 0);
    return chassis_sql_exec(db, query, err);
}
SLIP(local_in_query)
{
    struct chassis_sql_query query;
    put_local_query(&query, 1);
    return chassis_sql_get(db, query, NULL, res, err);
}
SLIP(local_list_in_query)
{
    struct chassis_sql_query query;
    put_local_query(&query, 2);
    return chassis_sql_get_i64(db, query, &(int64_t){0}, err);
}

/* ---- only for AddressSanitizer: the sender's frame lies where the variable was ---- */

__attribute__((noinline)) static void put_local_numbers(till_Bill *bill, int first)
{
    int64_t numbers[] = {first, first + 1};
    bill->numbers = numbers;
    bill->n_numbers = 2;
}

__attribute__((noinline)) static int send_from_large_frame(till_Bill *bill,
                                                           const struct chassis_sql_query *query,
                                                           struct chassis_error *err)
{
    char id[4096] = "an id";
    bill->id = id;
    return query != NULL ? chassis_sql_exec(db, *query, err)
                         : till_mirror_sync(till, bill, NULL, NULL, NULL, err);
}

SLIP(covered_numbers)
{
    till_Bill bill = TILL__V1__BILL__INIT;
    put_local_numbers(&bill, req->count);
    return send_from_large_frame(&bill, NULL, err);
}
SLIP(covered_query)
{
    struct chassis_sql_query query;
    put_local_query(&query, 1);
    return send_from_large_frame(till_Bill(), &query, err);
}
