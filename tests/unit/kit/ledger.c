/* A service with a database, an outbox, a cache, a schedule, background work and an interceptor. */
#include <chassis/cache.h>
#include <chassis/interceptor.h>
#include <chassis/schedule.h>
#include <chassis/sql.h>
#include <poll.h>

#include "bank.h"

static struct chassis *chassis;
static struct chassis_sql *db;
static struct chassis_cache *cache;

static int insert(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    const order *req = chassis_call_request(data);
    struct chassis_event event = {.type = chassis_view_str("booked")};
    int rc = chassis_event_set(&event, req, chassis_call_arena(data), err);
    rc = rc != 0 ? rc : chassis_sql_publish(txn, &event, err);
    return rc != 0
               ? rc
               : chassis_sql_exec(txn,
                                  CHASSIS_SQL("INSERT INTO entries (how, cents) VALUES ($1, $2)",
                                              req->how, req->cents),
                                  err);
}

static void book_fee(void *data)
{
    poll(NULL, 0, 2000);
    chassis_sql_exec(db, CHASSIS_SQL("INSERT INTO entries (how, cents) VALUES ('fee', 1)"), NULL);
}

static void book(struct chassis_call *call, const order *req)
{
    struct chassis_error err = {0};
    if (strcmp(req->how, "abroad") == 0) {
        chassis_background(chassis, "fee", book_fee, NULL);
    }
    if (chassis_sql_transaction(db, insert, call, &err) != 0) {
        chassis_call_fail_error(call, &err);
    } else {
        chassis_call_reply(call, &(account)KIT__V1__ACCOUNT__INIT);
    }
}

static int load(void *data, struct chassis_buf *ret_value, struct chassis_error *err)
{
    int64_t cents = 0;
    int rc = chassis_sql_get_i64(db, CHASSIS_SQL("SELECT coalesce(sum(cents), 0) FROM entries"),
                                 &cents, err);
    chassis_buf_append(ret_value, &cents, sizeof cents);
    return rc;
}

static void balance(struct chassis_call *call, const order *req)
{
    account res = KIT__V1__ACCOUNT__INIT;
    struct chassis_buf value = {0};
    struct chassis_error err = {0};
    if (chassis_cache_get(cache, chassis_view_str("sum"), 60000, load, NULL, &value, &err) != 0) {
        chassis_call_fail_error(call, &err);
    } else {
        memcpy(&res.cents, value.data, sizeof res.cents);
        chassis_call_reply(call, &res);
    }
    chassis_buf_fini(&value);
}

static int sweep(void *data, struct chassis_error *err)
{
    return chassis_sql_exec(
        db, CHASSIS_SQL("DELETE FROM entries WHERE made < datetime('now', '-2 hours')"), err);
}

static int admit(struct chassis_call *call, void *data, struct chassis_error *err)
{
    return chassis_call_metadata(call, "x-banned") != NULL
               ? chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "banned")
               : 0;
}

void setup(struct chassis *c)
{
    static const struct kit_ledger_handlers handlers = {.book = book, .balance = balance};
    chassis = c;
    db = chassis_database(c, "main");
    cache = chassis_cache(c, "sums");
    chassis_with_rpc_handler(c, kit_ledger_service(&handlers, NULL));
    chassis_with_broker(c, &chassis_broker_catalyst);
    chassis_with_interceptor(c, &(struct chassis_interceptor){.name = "admit", .begin = admit});
    chassis_with_schedule(c, &(struct chassis_schedule){
                                 .name = "sweep", .when = "0 3 * * *", .once = true, .run = sweep});
    chassis_register(c, "tests", NULL, 0);
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("ledger", argc, argv);
    setup(c);
    return chassis_run(c);
}
