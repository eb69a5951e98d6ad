/* Bytes as a stored value, a key, a change, JSON and a time. What is read survives every form. */
#include "base/assert.h"
#include "drasi/language/decimal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void round_trip(struct drs_value value, struct chassis_arena *arena)
{
    struct chassis_buf bytes = {0};
    drs_value_encode(value, &bytes);
    drs_key_encode(value, &bytes);
    drs_key_encode_ordered(value, &bytes);
    struct chassis_reader in = chassis_reader(chassis_buf_view(&bytes));
    CHASSIS_ASSERT(drs_value_same(drs_value_decode(&in, NULL, arena), value));
    for (int form = 0; form < 2; form++) {
        CHASSIS_ASSERT(
            drs_value_same(drs_key_decode(&in, NULL, arena), drs_value_canonical(value, arena)));
    }
    CHASSIS_ASSERT(!in.bad && chassis_reader_left(&in) == 0);
    /* Only a query's table of zones turns a zone's name into an offset. */
    bool has_zone = value.type == DRS_DATETIME && value.time.zone != NULL;
    if ((drs_is_time(value) && !has_zone) || value.type == DRS_DURATION) {
        chassis_buf_clear(&bytes);
        drs_time_print(value, &bytes);
        CHASSIS_ASSERT(
            drs_value_same(drs_time_parse_wide(value.type, chassis_buf_view(&bytes)), value));
    }
    chassis_buf_fini(&bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct chassis_view input = chassis_view(data, size);
    struct chassis_arena arena = {.limit = SIZE_MAX};
    struct chassis_reader in = chassis_reader(input);
    struct drs_change change = drs_change_decode(&in, &arena);
    struct drs_value value = drs_null();
    drs_change_validate(&change, NULL);
    drs_json_parse(input, &arena, &value, NULL);
    round_trip(value, &arena);
    for (int key = 0; key < 2; key++) {
        in = chassis_reader(input);
        value = (key ? drs_key_decode : drs_value_decode)(&in, NULL, &arena);
        round_trip(in.bad ? drs_null() : value, &arena);
    }
    for (enum drs_type type = DRS_DATETIME; type <= DRS_DURATION; type++) {
        round_trip(drs_time_parse_wide(type, input), &arena);
    }
    round_trip(drs_decimal_parse(input, &arena), &arena);
    chassis_arena_fini(&arena);
    return 0;
}
