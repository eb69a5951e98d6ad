/* Any bytes, read as the configuration and as the place of a group: no crash, and what decodes,
 * encodes to something that decodes to the same bytes again. */
#include <stdlib.h>

#include "base/assert.h"
#include "catalyst/groups/codec.h"

static void check(const struct chassis_buf *once, const struct chassis_buf *twice)
{
    CHASSIS_ASSERT(chassis_view_eq(chassis_buf_view(once), chassis_buf_view(twice)));
}

static void read_group(struct chassis_view input)
{
    struct cat_group_row row, again;
    struct cat_group_lists lists;
    struct chassis_buf once = {0}, twice = {0};
    if (cat_group_row_decode(input, &lists, &row, NULL) == 0) {
        cat_group_row_encode(&row, &once);
        CHASSIS_ASSERT(cat_group_row_decode(chassis_buf_view(&once), &lists, &again, NULL) == 0);
        cat_group_row_encode(&again, &twice);
        check(&once, &twice);
    }
    chassis_buf_fini(&once);
    chassis_buf_fini(&twice);
}

static void read_place(struct chassis_view input, bool ordered)
{
    const int64_t wall_ms = 1700000000000;
    struct cat_state_rules rules = {
        .ack_wait_ns = 1, .deliveries_max = 3, .in_flight_max = 10, .ordered = ordered};
    struct cat_state consumer;
    struct cat_ranges ranges = {0};
    struct chassis_buf rows[2] = {{0}};
    cat_state_init(&consumer, &rules, 1);
    if (cat_state_row_decode(input, 5, wall_ms, &consumer, &ranges, NULL) == 0) {
        for (unsigned i = 0; i < 2; i++) {
            cat_state_row_encode(&consumer, &ranges, 5, wall_ms, &rows[i]);
            cat_state_seek(&consumer, 1);
            cat_ranges_fini(&ranges);
            CHASSIS_ASSERT(cat_state_row_decode(chassis_buf_view(&rows[i]), 5, wall_ms, &consumer,
                                                &ranges, NULL) == 0);
        }
        check(&rows[0], &rows[1]);
    }
    for (struct cat_entry *e; (e = cat_state_store_dead(&consumer)) != NULL;) {
        cat_state_done(&consumer, e, 5);
    }
    cat_state_fini(&consumer);
    cat_ranges_fini(&ranges);
    chassis_buf_fini(&rows[0]);
    chassis_buf_fini(&rows[1]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct chassis_view input = chassis_view(data, size);
    read_group(input);
    read_place(input, false);
    read_place(input, true);
    return 0;
}
