/* Orders: asks the catalog for prices, billing for the money, and tells the others by events. */
#include <time.h>

#include <chassis/chassis.h>
#include <chassis/fanout.h>
#include <shop/billing/v1/billing.chassis.h>
#include <shop/catalog/v1/catalog.chassis.h>
#include <shop/orders/v1/orders.chassis.h>

#define ORDERS                                                                                     \
    "SELECT id, customer, currency AS \"total.currency\", cents AS \"total.cents\","               \
    " state, placed, invoice FROM orders"

static struct chassis_sql *db;
static struct chassis_client *catalog, *billing;
static struct chassis_counter *placed_total;
static struct chassis_gauge *overdue;

static int price(struct chassis_call *call, const orders_PlaceRequest *req, orders_Money *total,
                 struct chassis_error *err)
{
    catalog_Product **products =
        chassis_arena_alloc(chassis_call_answer_arena(call), req->n_lines * sizeof *products);
    struct chassis_fanout fanout = {0};
    for (size_t i = 0; i < req->n_lines; i++) {
        catalog_GetRequest *get = catalog_GetRequest(.sku = req->lines[i]->sku);
        CHASSIS_FANOUT_ADD(&fanout, catalog_get, catalog, get, NULL, NULL, &products[i], NULL);
    }
    chassis_fanout_run(&fanout, err);
    for (size_t i = 0; i < req->n_lines; i++) {
        const catalog_Product *product = products[i];
        if (product == NULL) {
            return chassis_error_wrap(err, "line %zu", i + 1);
        }
        if (i != 0 && strcmp(total->currency, product->price->currency) != 0) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "an order has one currency");
        }
        total->currency = product->price->currency;
        total->cents += product->price->cents * req->lines[i]->quantity;
    }
    return 0;
}

/* The outbox: the order and its event are stored together, or neither is. */
static int insert(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    const orders_Order *o = data;
    CHASSIS_TRY(chassis_sql_emit(txn, "order.placed", o->id, o, err));
    return chassis_sql_exec(
        txn,
        CHASSIS_SQL("INSERT INTO orders VALUES ($1, $2, $3, $4, 'paid', $5, NULL)", o->id,
                    o->customer, o->total->currency, o->total->cents, o->placed),
        err);
}

static int place(struct chassis_call *call, const orders_PlaceRequest *req, orders_Order *order,
                 struct chassis_error *err)
{
    static const struct chassis_call_options briefly = {.timeout_ms = 3000};
    char id[CHASSIS_UUID_SIZE];
    chassis_uuid(id);
    *order = *orders_Order_new(.id = id, .customer = req->customer, .total = orders_Money(),
                               .placed = google_Timestamp(.seconds = time(NULL)),
                               .state = orders_STATE_PAID);
    CHASSIS_TRY(price(call, req, order->total, err));
    billing_ChargeRequest *charge =
        billing_ChargeRequest(.order_id = id, .customer = req->customer, .amount = order->total);
    CHASSIS_TRY(chassis_call_pass_on(
        call, billing_charge_sync(billing, charge, &briefly, NULL, NULL, err)));
    CHASSIS_TRY(chassis_sql_transaction(db, insert, order, err));
    chassis_counter_add(placed_total, 1);
    chassis_log_info(chassis_call_logger(call), "order placed", chassis_f_str("order", id));
    return 0;
}

static int get(struct chassis_call *call, const orders_GetRequest *req, orders_Order *res,
               struct chassis_error *err)
{
    return chassis_sql_get(db, CHASSIS_SQL(ORDERS " WHERE id = $1", req->id), NULL, res, err);
}

static int mine(struct chassis_call *call, const google_Empty *req, struct chassis_error *err)
{
    const char *select = ORDERS " WHERE customer = $1 ORDER BY placed DESC LIMIT 100";
    return chassis_sql_send(call, db, CHASSIS_SQL(select, chassis_call_claim(call, "sub")), err);
}

static int invoiced(const struct chassis_event *event, void *data, struct chassis_error *err)
{
    return chassis_sql_exec(
        db,
        CHASSIS_SQL("UPDATE orders SET state = 'invoiced', invoice = $2 WHERE id = $1",
                    event->subject, chassis_event_attribute(event, "execution")),
        err);
}

static int count_overdue(void *data, struct chassis_error *err)
{
    int64_t n, due_us = ((int64_t)time(NULL) - 600) * 1000000;
    const char *select = "SELECT count(*) FROM orders WHERE state = 'paid' AND placed < $1";
    CHASSIS_TRY(chassis_sql_get_i64(db, CHASSIS_SQL(select, chassis_sql_time(due_us)), &n, err));
    chassis_gauge_set(overdue, n);
    return 0;
}

void setup(struct chassis *c)
{
    static const struct orders_functions functions = {
        .quote = price, .place = place, .get = get, .mine = mine};
    static const struct chassis_method_options options[] = {
        {.method = "Place", .timeout_ms = 10000},
        {.method = "Mine", .scope = "orders"},
        {0},
    };
    static const struct chassis_subscribe_options group = {
        .stream = "shop", .group = "orders", .earliest = true};
    struct chassis_service service = orders_service_from(&functions, c);
    service.options = options;
    db = chassis_database(c, "main");
    catalog = chassis_target(c, "catalog");
    billing = chassis_target(c, "billing");
    placed_total = chassis_counter("shop_orders_placed_total", "Orders placed.", NULL, 0);
    overdue = chassis_gauge("shop_orders_overdue", "Without an invoice after 10 minutes.", NULL, 0);
    chassis_with_rpc_handler(c, service);
    chassis_with_routes_of(c, service);
    chassis_with_broker(c, &chassis_broker_catalyst);
    chassis_with_consumer(c, "invoice.ready", &group, invoiced, NULL);
    chassis_with_schedule(
        c, &(struct chassis_schedule){.name = "overdue", .when = "every 1m", .run = count_overdue});
    chassis_register(c, "shop", NULL, 0);
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("orders", argc, argv);
    setup(c);
    return chassis_run(c);
}
