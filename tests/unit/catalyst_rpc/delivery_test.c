/* The hand-written encoding of a Delivery, compared with what protobuf-c makes of it. */
#include "test.h"

#include "catalyst/rpc/convert.h"

static void check_delivery(uint64_t number)
{
    static const char event[] = "\x0a\x02id"; /* a CloudEvent with only its id */
    const struct cat_log_event stored = {
        .sequence = number, .time_ns = (int64_t)number, .bytes = V(event)};
    struct chassis_buf out = {0};
    cat_put_delivery(&out, &stored, (uint32_t)number, number);

    EV(SubscribeResponse) *response =
        draft__events__v1__subscribe_response__unpack(NULL, out.len, out.data);
    assert_non_null(response);
    assert_int_equal(response->n_deliveries, 1);
    const EV(Delivery) *delivery = response->deliveries[0];
    assert_int_equal(delivery->sequence, number);
    assert_int_equal(delivery->time_ns, number);
    assert_int_equal(delivery->attempt, (uint32_t)number);
    assert_int_equal(delivery->epoch, number);
    assert_string_equal(delivery->event->id, "id");
    assert_int_equal(protobuf_c_message_get_packed_size(&response->base), out.len);
    protobuf_c_message_free_unpacked(&response->base, NULL);
    chassis_buf_fini(&out);
}

static void numbers_of_every_length_arrive_unchanged(void **unused)
{
    for (unsigned high = 0; high < 64; high++) {
        uint64_t top = UINT64_C(1) << high;
        check_delivery(top | (top - 1));
        for (unsigned low = 0; low <= high; low++) {
            check_delivery(top | UINT64_C(1) << low);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_of_every_length_arrive_unchanged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
