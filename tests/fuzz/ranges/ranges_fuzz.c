/* What a node asks and answers about missing records. What decodes must encode to the same ranges, and
 * an answer's records must be those that it announces. */
#include "base/assert.h"
#include "journal/ranges.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_records(const struct ranges *answer)
{
    struct operations_reader ops;
    uint64_t n = 0;
    CHASSIS_ASSERT(operations_open(answer->records, &ops) == 0);
    for (struct operation o; operations_next(&ops, &o);) {
        for (uint32_t i = 0; i < o.n_records; i++, n++) {
            (void)operations_record(&ops, &o, i);
        }
    }
    for (size_t i = 0; i < answer->n; i++) {
        n -= answer->verdicts[i] == RANGE_RECORDS ? answer->of[i].to + 1 - answer->of[i].from : 0;
    }
    CHASSIS_ASSERT(n == 0 && !ops.body.bad);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct ranges ranges, again;
    struct chassis_buf bytes = {0};
    if (ranges_decode_ask(chassis_view(data, size), &ranges) == 0) {
        ranges_encode_ask(&ranges, &bytes);
        CHASSIS_ASSERT(ranges_decode_ask(chassis_buf_view(&bytes), &again) == 0 &&
                       again.n == ranges.n);
        chassis_buf_clear(&bytes);
    }
    if (ranges_decode_answer(chassis_view(data, size), &ranges) == 0) {
        check_records(&ranges);
        ranges_encode_answer(&ranges, &bytes);
        CHASSIS_ASSERT(ranges_decode_answer(chassis_buf_view(&bytes), &again) == 0 &&
                       again.n == ranges.n);
    }
    chassis_buf_fini(&bytes);
    return 0;
}
