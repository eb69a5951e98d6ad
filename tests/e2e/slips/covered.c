/* A service whose helpers send messages. Their frames lie where those of earlier helpers were. */
#include "slips.h"

#include <stdio.h>

struct chassis_client *till;

static till_Row *make_row(int count)
{
    char name[16];
    snprintf(name, sizeof name, "row %d", count);
    return till_Row(.name = name);
}

static void add_row(till_Bill *bill, const till_Row *row)
{
    char note[200];
    snprintf(note, sizeof note, "%199s", "another text");
    CHASSIS_APPEND(bill, rows, row);
}

static void put_numbers(till_Bill *bill, int first)
{
    int64_t numbers[] = {first, first + 1};
    bill->numbers = numbers;
    bill->n_numbers = 2;
}

static int send_with_id(till_Bill *bill, struct chassis_error *err)
{
    char id[200];
    snprintf(id, sizeof id, "%199s", "an id");
    bill->id = id;
    return till_mirror_sync(till, bill, NULL, NULL, NULL, err);
}

static int slip(struct chassis_call *call, const till_Question *req, till_Bill *res,
                struct chassis_error *err)
{
    uint8_t seal[] = {1, 2};
    till_Bill *bill = till_Bill(.seal = {sizeof seal, seal});
    if (strcmp(req->slip, "item") == 0) {
        add_row(res, make_row(1));
    } else if (strcmp(req->slip, "request") == 0) {
        put_numbers(bill, 1);
    }
    CHASSIS_TRY(send_with_id(bill, err));
    return send_with_id(bill, err);
}

void setup(struct chassis *c)
{
    static const struct till_functions functions = {.slip = slip};
    till = chassis_target(c, "till");
    chassis_with_rpc_handler(c, till_service_from(&functions, NULL));
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("till", argc, argv);
    setup(c);
    return chassis_run(c);
}
