#include "base/hash.h"
#include "common.h"

static const char ascending[] =
    "[{}, {a: 1}, {a: 1, b: 0}, {a: 2}, {b: 0}, [], [[]], ['a'], [1], [1, 1], [null],"
    " datetime('0001-01-01'), datetime('1970-01-01T00:30+01'), datetime('1970-01-01'),"
    " localdatetime('2020-01-01'), date('1969-12-31'), date('9999-12-31'), time('00:00+01'),"
    " localtime('10:00:00.5'), duration('-PT0.5S'), duration('P1D'), duration('PT25H'),"
    " duration('P1M'), '', '\\u0001', '\\u0002', 'a', 'ab', 'é', false, true, -1e300,"
    " -9223372036854775808, -9223372036854775807, -1.5, -1, 0, 5e-324, 1, 9007199254740992,"
    " 9007199254740993, 9223372036854775807, 9223372036854775808.0, null]";

static struct chassis_view bytes_of(struct drs_value value, bool key)
{
    struct chassis_buf bytes = {0};
    (key ? drs_key_encode : drs_value_encode)(value, &bytes);
    return keep(&bytes);
}

static void keys_sort_as_values_do(void **state)
{
    struct drs_list all = value_of(ascending).list;
    for (size_t i = 0; i < all.count; i++) {
        for (size_t k = 0; k < all.count; k++) {
            struct chassis_view a = bytes_of(all.items[i], true), b = bytes_of(all.items[k], true);
            assert_int_equal(drs_value_order(all.items[i], all.items[k]) < 0, i < k);
            assert_int_equal(chassis_view_cmp(a, b) < 0, i < k);
            assert_int_equal(chassis_view_starts_with(a, b), i == k);
        }
    }
    assert_true(chassis_view_eq(bytes_of(value_of("[1.0, -0.0]"), true),
                                bytes_of(value_of("[1, 0]"), true)));
    assert_false(drs_value_same(value_of("1.0"), value_of("1")));
}

static void only_whole_bytes_decode(void **state)
{
    struct drs_value all = value_of(ascending);
    for (int key = 0; key < 2; key++) {
        struct chassis_view bytes = bytes_of(all, key);
        for (size_t len = 0; len <= bytes.len; len++) {
            struct chassis_reader in = chassis_reader(chassis_view(bytes.data, len));
            struct drs_value back = (key ? drs_key_decode : drs_value_decode)(&in, NULL, &arena);
            assert_int_equal(in.bad, len < bytes.len);
            assert_true(in.bad || drs_value_same(back, all));
        }
    }
}

static void a_join_needs_two_nodes(void **state)
{
    for (unsigned key = 0; key < 2; key++) {
        for (uint64_t to = 0; to < 2; to++) {
            struct drs_element join = {
                .is_relation = true, .id = chassis_view_str("J"), .from = 1, .to = to};
            struct chassis_reader in = chassis_reader(bytes_of(drs_element_value(&join), key));
            (key ? drs_key_decode : drs_value_decode)(&in, NULL, &arena);
            assert_int_equal(in.bad, to == 0);
        }
    }
}

/* Stores hold these bytes. They are the same in every release and on every machine. */
static void the_stored_forms_stay(void **state)
{
    struct chassis_buf bytes = {0};
    drs_value_encode(value_of(ascending), &bytes);
    drs_key_encode(value_of(ascending), &bytes);
    drs_change_encode(
        &(struct drs_change){DRS_UPDATE, element_of(value_of("['r', 'R', {a: 1}, 'x', 'y']")), 5},
        &bytes);
    struct chassis_view all = keep(&bytes);
    assert_int_equal(chassis_crc32c(0, all.data, all.len), 0x2744ba3f);
}

static void json_numbers_without_a_fraction_are_integers(void **state)
{
    static const char *const wrong[] = {"", "[1,]", "{\"a\"}", "1 2", "1e999", "\"\xff\"", "nul"};
    struct drs_value value;
    const char *text = " {\"b\":0, \"a\":[2.0, 1e2, 0.5, 9007199254740993], \"b\":null}\r\n";
    assert_int_equal(drs_json_parse(chassis_view_str(text), &arena, &value, NULL), 0);
    assert_true(drs_value_same(value, value_of("{a: [2, 100, 0.5, 9007199254740993], b: null}")));
    for (size_t i = 0; i < COUNT(wrong); i++) {
        assert_int_equal(drs_json_parse(chassis_view_str(wrong[i]), &arena, &value, NULL),
                         CHASSIS_MALFORMED);
    }
}

static void a_change_merges_and_null_removes(void **state)
{
    struct drs_element stored = element_of(value_of("['n', 'A', {a: 1, b: 2, c: 3}]"));
    struct drs_element change = {.properties = value_of("{b: null, c: 4, d: 5, e: null}").map};
    struct drs_element merged = drs_element_merge(&stored, &change, &arena);
    assert_string_equal(shown(drs_element_value(&merged)), "{'a':1,'c':4,'d':5}");
    assert_true(drs_names_has(merged.labels, chassis_view_str("A")));
}

static void a_wrong_change_is_refused(void **state)
{
    static const char *const cases[][2] = {
        {"['', 'A', {}]", "'id'"},
        {"['r', 'R', {}, 'a', '']", "'to'"},
        {"['n', '', {}]", "a label"},
        {"['n', 'A', {s: reduce(s = 'x', i IN range(1, 16) | s + s)}]", "64 KiB"},
    };
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct chassis_error err;
        struct drs_change change = {DRS_INSERT, element_of(value_of(cases[i][0])), 0};
        assert_int_equal(drs_change_validate(&change, &err), CHASSIS_INVALID_ARGUMENT);
        assert_non_null(strstr(err.text, cases[i][1]));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_sort_as_values_do),
        cmocka_unit_test(only_whole_bytes_decode),
        cmocka_unit_test(a_join_needs_two_nodes),
        cmocka_unit_test(the_stored_forms_stay),
        cmocka_unit_test(json_numbers_without_a_fraction_are_integers),
        cmocka_unit_test(a_change_merges_and_null_removes),
        cmocka_unit_test(a_wrong_change_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
