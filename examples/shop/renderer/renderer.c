/* An agent of Draco: an order becomes an invoice as text. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include <chassis/chassis.h>
#include <shop/orders/v1/orders.chassis.h>

static int write_invoice(struct chassis_job *job, const orders_Order *o)
{
    FILE *out = fopen(chassis_job_output(job, "invoice"), "w");
    if (out != NULL) {
        fprintf(out, "Invoice %s\nTo: %s\nTotal: %" PRId64 ".%02" PRId64 " %s\n", o->id,
                o->customer, o->total->cents / 100, o->total->cents % 100, o->total->currency);
    }
    if (out == NULL || fclose(out) != 0) {
        return chassis_job_fail(job, CHASSIS_UNAVAILABLE, "write the invoice: %s", strerror(errno));
    }
    chassis_job_result(job, "{\"pages\":1}");
    return 0;
}

static int render(struct chassis_job *job, void *data)
{
    orders_Order *order = orders_Order();
    struct chassis_event placed = {.data = chassis_view_str(chassis_job_request(job))};
    if (chassis_event_get(&placed, order, NULL, NULL) != 0 || order->total == NULL) {
        return chassis_job_fail(job, CHASSIS_INVALID_ARGUMENT, "the request is no order");
    }
    return chassis_job_validate_only(job) ? 0 : write_invoice(job, order);
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("renderer", argc, argv);
    chassis_with_extension(
        c, &(struct chassis_extension){.name = "invoice", .run = render, .concurrency = 4});
    chassis_register(c, "shop", NULL, 0);
    return chassis_run(c);
}
