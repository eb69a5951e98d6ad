/* Billing: charges for orders, and has Draco render their invoices. */
#include <inttypes.h>

#include <chassis/chassis.h>
#include <draft/extensions/v1/extensions.chassis.h>
#include <shop/billing/v1/billing.chassis.h>
#include <shop/orders/v1/orders.chassis.h>

enum { LIMIT_CENTS = 100000 };

static struct chassis_sql *db;
static struct chassis_client *draco;
static _Atomic int64_t limit_cents = LIMIT_CENTS;

static void limit_changed(const struct chassis_record *record, void *data)
{
    const google_Int64Value *limit = record->message;
    limit_cents = limit != NULL ? limit->value : LIMIT_CENTS;
}

static int charge(struct chassis_call *call, const billing_ChargeRequest *req,
                  billing_ChargeResponse *res, struct chassis_error *err)
{
    int64_t limit = limit_cents;
    if (req->amount->cents > limit) {
        chassis_call_add_detail(call, billing_Declined(.limit_cents = limit));
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "declined: the limit is %" PRId64 " cents", limit);
    }
    int rc = chassis_sql_change(
        db,
        CHASSIS_SQL("INSERT INTO charges VALUES ($1, $2, $3) ON CONFLICT DO NOTHING", req->order_id,
                    req->customer, req->amount->cents),
        err);
    res->repeated_charge = rc == CHASSIS_NOT_FOUND; /* no row has changed */
    return res->repeated_charge ? 0 : rc;
}

/* The key makes a second attempt find the execution of the first. */
static int render(const orders_Order *order, struct chassis_view json,
                  extensions_Execution **ret_execution, struct chassis_error *err)
{
    struct chassis_arena *arena = chassis_call_answer_arena(chassis_current());
    extensions_Extension *invoice;
    CHASSIS_TRY(extensions_extension_service_get_sync(
        draco, extensions_ExtensionId(.id = "invoice"), NULL, NULL, &invoice, err));
    extensions_Request *job =
        extensions_Request(.extension_id = invoice->id,
                           .extension_version_id =
                               invoice->n_versions != 0 ? invoice->versions[0]->id : "",
                           .request_data = chassis_arena_strndup(arena, json.data, json.len),
                           .idempotency_key = chassis_arena_printf(arena, "invoice-%s", order->id),
                           .wait_ms = 8000,
                           .without_signatures =
                               true); /* billing passes no URL on, and RSA takes a millisecond */
    return extensions_execution_service_create_sync(draco, job, NULL, NULL, ret_execution, err);
}

static int announce(struct chassis_sql *txn, void *event, struct chassis_error *err)
{
    return chassis_sql_publish(txn, event, err);
}

/* An event may come twice. The inbox sees to it that its invoice is announced once. */
static int placed(const struct chassis_event *event, const orders_Order *order,
                  struct chassis_error *err)
{
    extensions_Execution *execution;
    CHASSIS_TRY(render(order, event->data, &execution, err));
    if (strcmp(execution->status, "Succeeded") != 0) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "no invoice yet: its execution is %s",
                                 execution->status);
    }
    struct chassis_event_attribute id = {chassis_view_str("execution"),
                                         chassis_view_str(execution->execution_id)};
    struct chassis_event ready = {.type = chassis_view_str("invoice.ready"),
                                  .subject = event->subject,
                                  .data = chassis_view_str("{}"), /* Drasi needs an object */
                                  .content_type = chassis_view_str("application/json"),
                                  .attributes = &id,
                                  .n_attributes = 1};
    return chassis_sql_transaction_once(db, event, announce, &ready, err);
}

void setup(struct chassis *c)
{
    static const struct billing_functions functions = {.charge = charge};
    static const struct chassis_method_options options[] = {
        {.method = "*", .access = CHASSIS_ACCESS_SERVICE},
        {0},
    };
    static const struct chassis_subscribe_options group = {
        .stream = "shop", .group = "billing", .earliest = true, .parallel = 4};
    struct chassis_service service = billing_service_from(&functions, c);
    service.options = options;
    db = chassis_database(c, "main");
    draco = chassis_target(c, "draco");
    chassis_with_rpc_handler(c, service);
    chassis_with_record_watch(c, &google_Int64Value_descriptor, "billing/limit", limit_changed,
                              NULL);
    chassis_with_broker(c, &chassis_broker_catalyst);
    orders_Order_consume(c, "order.placed", &group, placed);
    chassis_register(c, "shop", NULL, 0);
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("billing", argc, argv);
    setup(c);
    return chassis_run(c);
}
