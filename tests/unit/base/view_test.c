/* Numbers and peers as text. */
#include "tests/test.h"

#include "base/host_port.h"
#include "base/view.h"

static void a_decimal_has_only_digits_and_a_limit(void **state)
{
    uint64_t n = 0;
    assert_true(chassis_view_decimal(chassis_view_str("18446744073709551615"), UINT64_MAX, &n));
    assert_false(chassis_view_decimal(chassis_view_str("18446744073709551616"), UINT64_MAX, &n));
    assert_false(chassis_view_decimal(chassis_view_str("7"), 6, &n));
    assert_false(chassis_view_decimal(chassis_view_str("-1"), UINT64_MAX, &n));
    assert_false(chassis_view_decimal(chassis_view_str(""), UINT64_MAX, &n));
    assert_true(n == UINT64_MAX);
}

static void a_peer_is_read_in_each_form_of_grpc(void **state)
{
    static const char *const rows[][2] = {
        {"ipv4:127.0.0.1:80", "127.0.0.1"},
        {"ipv6:[::1]:80", "::1"},
        {"ipv6:%5B::2%5D:80", "::2"},
        {"ipv6:%5Bfe80::1%252%5D:80", "fe80::1"},
        {NULL},
    };
    struct host_port peer;
    for (size_t i = 0; rows[i][0] != NULL; i++) {
        assert_true(host_port_of_peer(rows[i][0], &peer));
        assert_string_equal(peer.host, rows[i][1]);
        assert_int_equal(peer.port, 80);
    }
    assert_false(host_port_of_peer("unix:/run/x:80", &peer));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_decimal_has_only_digits_and_a_limit),
        cmocka_unit_test(a_peer_is_read_in_each_form_of_grpc),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
