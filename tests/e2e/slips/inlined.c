/* A function that an optimiser would inline leaves its local variable in a message. */
#include "slips.h"

#include <stdio.h>

static void put_numbers(till_Bill *bill, int first)
{
    int64_t numbers[] = {first, first + 1, first + 2};
    bill->numbers = numbers;
    bill->n_numbers = 3;
}

int main(int argc, char **argv)
{
    struct chassis_buf json = {0};
    struct chassis_error err = {0};
    till_Bill *bill = till_Bill();
    put_numbers(bill, argc);
    puts(chassis_to_json(bill, &json, &err) == 0 ? (const char *)json.data : err.text);
    chassis_buf_fini(&json);
    return 0;
}
