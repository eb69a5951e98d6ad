/* Hexadecimal digits, base64, host:port and back-off. */
#include "tests/test.h"

#include "base/backoff.h"
#include "base/base64.h"
#include "base/hex.h"
#include "base/host_port.h"

static void hex_is_written_in_lower_case_and_read_as_asked(void **state)
{
    char text[9];
    uint8_t bytes[4];
    uint64_t number = 0;
    assert_ptr_equal(hex_encode("\x00\x9a\xf0\xff", 4, text), text + 8);
    assert_string_equal(text, "009af0ff");
    assert_true(hex_decode("009Af0FFz", 4, HEX_ANY_CASE, bytes));
    assert_memory_equal(bytes, "\x00\x9a\xf0\xff", 4);
    assert_false(hex_decode("9A", 1, HEX_LOWER_CASE, bytes));
    assert_false(hex_decode("009", 4, HEX_ANY_CASE, bytes));
    assert_true(hex_number("fedcba9876543210", 16, HEX_LOWER_CASE, &number));
    assert_false(hex_number("0x10", 4, HEX_ANY_CASE, &number));
    assert_int_equal(number, 0xfedcba9876543210);
    for (int c = -128; c < 256; c++) {
        hex_encode(&(uint8_t){(uint8_t)c}, 1, text);
        assert_true(hex_number(text, 2, HEX_LOWER_CASE, &number) && number == (uint8_t)c);
        assert_int_equal(hex_value(c, HEX_ANY_CASE) >= 0,
                         c > 0 && strchr("0123456789abcdefABCDEF", c) != NULL);
    }
}

static void base64_reads_back_each_form_that_it_writes(void **state)
{
    static const char *const rows[][4] = {
        {"", "", "", ""},
        {"Zg==", "Zg", "Zg", "f"},
        {"Zm9vYmE=", "Zm9vYmE", "Zm9vYmE", "fooba"},
        {"Zm9vYmFy", "Zm9vYmFy", "Zm9vYmFy", "foobar"},
        {"+/8=", "+/8", "-_8", "\xfb\xff"},
    };
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        for (enum base64_form form = BASE64_PADDED; form <= BASE64_URL; form++) {
            struct chassis_buf text = {0}, data = {0};
            base64_encode(V(rows[i][3]), form, &text);
            assert_string_equal(text.data, rows[i][form]);
            assert_true(base64_decode(chassis_buf_view(&text), BASE64_LENIENT, &data));
            assert_string_equal(data.data, rows[i][3]);
            assert_int_equal(base64_decode(chassis_buf_view(&text), BASE64_STRICT_URL, &data),
                             strcmp(rows[i][form], rows[i][BASE64_URL]) == 0);
            chassis_buf_fini(&text);
            chassis_buf_fini(&data);
        }
    }
}

static void refused_base64_leaves_the_buffer_as_it_was(void **state)
{
    static const char *const bad[] = {"Z", "Zg=", "Z===", "====", "Zm9v Zg", "Zg==Zg=="};
    struct chassis_buf data = {0};
    chassis_buf_append_str(&data, "x");
    for (size_t i = 0; i < TEST_COUNT(bad); i++) {
        assert_false(base64_decode(V(bad[i]), BASE64_LENIENT, &data));
    }
    assert_false(base64_decode(V("Zh"), BASE64_STRICT_URL, &data));
    assert_string_equal(data.data, "x");
    assert_true(base64_decode(V("Zh"), BASE64_LENIENT, &data));
    assert_string_equal(data.data, "xf");
    chassis_buf_fini(&data);
}

static void an_address_is_split_and_joined(void **state)
{
    static const struct {
        const char *text, *host;
        int port;
    } rows[] = {{"db:65535", "db", 65535}, {"[::1]:80", "::1", 80},
                {"::1:80", "::1", 80},     {"[::1]", "::1", -1},
                {"db", "db", -1},          {"db:0", "db", 0},
                {":80", "", 80},           {"", "", -1}};
    struct host_port a;
    char text[HOST_PORT_SIZE];
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        assert_true(host_port_split(V(rows[i].text), &a));
        assert_string_equal(a.host, rows[i].host);
        assert_int_equal(a.has_port ? a.port : -1, rows[i].port);
        assert_int_equal(a.bracketed, rows[i].text[0] == '[');
        assert_int_equal(host_port_parse(rows[i].text, &a), i < 3);
    }
    assert_string_equal(host_port_join("db", 1, text, sizeof text), "db:1");
    assert_string_equal(host_port_join("::1", 1, text, sizeof text), "[::1]:1");
    assert_string_equal(host_port_join("[::1]", 1, text, sizeof text), "[::1]:1");
}

static void a_malformed_address_is_refused(void **state)
{
    static const char *const bad[] = {"db:",   "db:65536", "db:4294967376", "db:+1",
                                      "db: 1", "db:1x",    "[::1",          "::1]",
                                      "[]:1",  "[::1]80",  "[::1]x:80"};
    struct host_port a;
    char name[HOST_SIZE];
    for (size_t i = 0; i < TEST_COUNT(bad); i++) {
        assert_false(host_port_split(V(bad[i]), &a));
    }
    assert_false(host_port_split(chassis_view("a\0b:1", 5), &a));
    memset(name, 'a', sizeof name);
    assert_false(host_port_split(chassis_view(name, sizeof name), &a));
    assert_true(host_port_split(chassis_view(name, sizeof name - 1), &a));
}

static void pauses_fill_a_range_that_doubles_up_to_the_limit(void **state)
{
    static const uint64_t ceiling_ms[] = {10, 20, 40, 50, 50};
    unsigned in_upper_half[TEST_COUNT(ceiling_ms)] = {0};
    struct backoff b = {.min_ms = 10, .max_ms = 50};
    struct chassis_prng prng;
    chassis_prng_init(&prng, 1);
    for (int round = 0; round < 1000; round++) {
        for (size_t i = 0; i < TEST_COUNT(ceiling_ms); i++) {
            uint64_t ns = backoff_next_ns(&b, &prng);
            assert_true(ns <= ceiling_ms[i] * 1000000);
            in_upper_half[i] += ns > ceiling_ms[i] * 500000;
        }
        backoff_reset(&b);
    }
    for (size_t i = 0; i < TEST_COUNT(ceiling_ms); i++) {
        assert_in_range(in_upper_half[i], 440, 560);
    }
    assert_int_equal(backoff_ceiling(10, 5, 0), 5);
    assert_int_equal(backoff_ceiling(16, 50, 60), 50);
    assert_int_equal(backoff_ceiling(16, 50, 1000), 50);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hex_is_written_in_lower_case_and_read_as_asked),
        cmocka_unit_test(base64_reads_back_each_form_that_it_writes),
        cmocka_unit_test(refused_base64_leaves_the_buffer_as_it_was),
        cmocka_unit_test(an_address_is_split_and_joined),
        cmocka_unit_test(a_malformed_address_is_refused),
        cmocka_unit_test(pauses_fill_a_range_that_doubles_up_to_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
