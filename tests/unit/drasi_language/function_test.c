/* Functions of numbers and lists. */
#include <math.h>

#include "common.h"
#include "drasi/language/elementary.h"

static void integers_may_be_hexadecimal_or_octal(void **state)
{
    static const char *const cases[][2] = {
        {"[0xff, -0XaB, 0o17, 0x1e-2, 017]", "[255,-171,15,28,17]"},
        {"[0x7fffffffffffffff, -0x8000000000000000]", "[9223372036854775807,-9223372036854775808]"},
    };
    static const char *const wrong[] = {
        "0x", "0o8", "0x0x1", "0xg", "0x8000000000000000", "-0x10000000000000000"};
    assert_values(cases, COUNT(cases));
    for (size_t i = 0; i < COUNT(wrong); i++) {
        struct drs_query *query;
        struct chassis_error err;
        const char *text = test_printf("MATCH () RETURN %s", wrong[i]);
        assert_int_not_equal(drs_query_new(chassis_view_str(text), DRS_CYPHER, &query, &err), 0);
        assert_non_null(strstr(err.text, "is no number of 64 bits"));
    }
}

static void logarithms_and_angles_hit_round_results(void **state)
{
    static const char *const cases[][2] = {
        {"[log10(1000), log10(0.01), log(e()), exp(0), 81 ^ 0.75, 0 ^ 1.5]", "[3,-2,1,1,27,0]"},
        {"[sin(pi() / 2), cos(pi()), haversin(pi()), degrees(pi()), radians(180) = pi()]",
         "[1,-1,1,180,true]"},
        {"[acos(-1), atan2(0, -1), 2 * asin(1), 4 * atan(1)] = [pi(), pi(), pi(), pi()]", "true"},
        {"[sin(pi()), exp(-1000), atan2(0, 0)]", "[1.2246467991473532e-16,0,0]"},
        {"[log(0), log(-1), asin(1.5), cot(0), exp(710), sin(1e16), (-8) ^ 1.5, 0 ^ -1.5]",
         "[null,null,null,null,null,null,null,null]"},
    };
    assert_values(cases, COUNT(cases));
}

static void assert_near(double ours, double theirs)
{
    if (!(fabs(ours - theirs) <= fabs(theirs) * 0x1p-50)) {
        fail_msg("%a is not %a", ours, theirs);
    }
}

static void they_agree_with_the_math_library(void **state)
{
    for (int i = -200; i <= 200; i++) {
        double small = i / 200.0, x = i * 3.37, large = x * x * x * x * x;
        double positive = ldexp(1.5 + small, i);
        assert_near(drs_elementary(DRS_EXP, x), exp(x));
        assert_near(drs_elementary(DRS_LOG, positive), log(positive));
        assert_near(drs_elementary(DRS_LOG10, positive), log10(positive));
        assert_near(drs_elementary(DRS_SIN, large), sin(large));
        assert_near(drs_elementary(DRS_COS, x), cos(x));
        assert_near(drs_elementary(DRS_TAN, x), tan(x));
        assert_near(drs_elementary(DRS_COT, positive / (1 + positive)),
                    1 / tan(positive / (1 + positive)));
        assert_near(drs_elementary(DRS_ASIN, small), asin(small));
        assert_near(drs_elementary(DRS_ACOS, small), acos(small));
        assert_near(drs_atan2(x, i % 7 * 90), atan2(x, i % 7 * 90));
        assert_near(drs_power(positive, small), pow(positive, small));
    }
}

#define ROUNDED(mode) "[x IN [2.5, 3.5, -2.5, 2.4, -2.6, 7] | round(x, 0, '" mode "')]"

static void rounding_has_modes(void **state)
{
    static const char *const cases[][2] = {
        {ROUNDED("UP"), "[3,4,-3,3,-3,7]"},
        {ROUNDED("DOWN"), "[2,3,-2,2,-2,7]"},
        {ROUNDED("CEILING"), "[3,4,-2,3,-2,7]"},
        {ROUNDED("FLOOR"), "[2,3,-3,2,-3,7]"},
        {ROUNDED("HALF_UP"), "[3,4,-3,2,-3,7]"},
        {ROUNDED("HALF_DOWN"), "[2,3,-2,2,-3,7]"},
        {ROUNDED("half_even"), "[2,4,-2,2,-3,7]"},
        {"[round(2.675, 2, 'HALF_UP'), round(1250, -2, 'HALF_EVEN'), round(1, 0, 'x')]",
         "[2.68,1200,null]"},
        {"round(100000000000000000015, -1, 'HALF_EVEN')", "100000000000000000020"},
        {"[round(5, -600, 'UP'), round(1e-300, 1000, 'UP')]", "[null,1e-300]"},
    };
    assert_values(cases, COUNT(cases));
}

static void lists_are_searched_extended_and_measured(void **state)
{
    static const char *const cases[][2] = {
        {"coll.distinct([3, 1, null, 3.0, [1], 1, [1], null])", "[3,1,null,[1]]"},
        {"[x IN ['b', 'z', null] | coll.indexOf(['a', 'b', 'b'], x)]", "[1,-1,null]"},
        {"[i IN [0, 2, 3, -1, null] | coll.insert([1, 2], i, null)]",
         "[[null,1,2],[1,2,null],null,null,null]"},
        {"reduce(l = [], i IN range(1, 40) | coll.insert([], 0, l))", "[[[[[[[[null]]]]]]]]"},
        {"drasi.stdevp([1, 3, null, 1, 3.0])", "1.0"},
        {"[drasi.stdevp([]), drasi.stdevp([5]), drasi.stdevp([1, 'a']), coll.distinct([])]",
         "[null,0,null,[]]"},
    };
    assert_values(cases, COUNT(cases));
}

static void a_map_is_projected(void **state)
{
    static const char *const cases[][2] = {
        {"[m IN [{a: 1, b: 2}, null] | m {.a, .z, sum: m.a + m.b}]",
         "[{'a':1,'sum':3,'z':null},null]"},
        {"[m IN [{a: 1, b: 2}] | [c IN [3] | m {b: 0, .*, c}]]", "[[{'a':1,'b':0,'c':3}]]"},
    };
    assert_values(cases, COUNT(cases));
    struct drs_query *some = query_of("MATCH (n) RETURN n {.a}", DRS_CYPHER);
    struct drs_query *all = query_of("MATCH (n) RETURN n {.*}", DRS_CYPHER);
    assert_true(chassis_view_is(some->columns.items[0], "n"));
    assert_true(drs_names_has(some->reads.properties, chassis_view_str("a")));
    assert_true(!some->reads.all_properties && all->reads.all_properties);
    drs_query_free(some);
    drs_query_free(all);
}

static void older_engines_do_not_have_them(void **state)
{
    static const char *const texts[] = {"sin(1)",
                                        "0x1",
                                        "round(1, 0, 'UP')",
                                        "date.realtime('+01:00')",
                                        "duration('P0001-00-00')",
                                        "datetime('2020-01-01T00:00[Europe/Rome]')"};
    for (size_t i = 0; i < COUNT(texts); i++) {
        struct drs_query *query;
        const char *text = test_printf("MATCH () RETURN %s", texts[i]);
        drs_query_free(query_of(text, DRS_CYPHER));
        assert_int_equal(
            drs_query_new_for(chassis_view_str(text), DRS_CYPHER, DRS_ENGINE_EXACT, &query, NULL),
            CHASSIS_INVALID_ARGUMENT);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(integers_may_be_hexadecimal_or_octal),
        cmocka_unit_test(logarithms_and_angles_hit_round_results),
        cmocka_unit_test(they_agree_with_the_math_library),
        cmocka_unit_test(rounding_has_modes),
        cmocka_unit_test(lists_are_searched_extended_and_measured),
        cmocka_unit_test(a_map_is_projected),
        cmocka_unit_test(older_engines_do_not_have_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
