/* The meaning of whole queries, worked out by hand. */
#include "common.h"
#include "drasi/operators/naive.h"

/* 1 → 2 → 3, a loop at 3, and a relation to a node that is not there. */
static const char graph[] =
    "[['r', 'R', {w: 1}, 'a', 'b'], ['s', 'R', {w: 2}, 'b', 'c'],"
    " ['t', 'S', {}, 'c', 'c'], ['u', 'R', {}, 'a', 'none'],"
    " ['a', 'A', {n: 1, k: 7}], ['b', 'A', {n: 2, k: 7.0}], ['c', 'B', {n: 3}]]";

static void put(struct drs_naive *naive, const char *elements, int64_t time_ms)
{
    struct drs_list list = value_of(elements).list;
    for (size_t i = 0; i < list.count; i++) {
        drs_naive_change(naive, 0,
                         &(struct drs_change){DRS_UPDATE, element_of(list.items[i]), time_ms});
    }
}

static const char *rows_at(struct drs_naive *naive, int64_t time_ms)
{
    if (drs_naive_evaluate(naive, time_ms, time_ms, NULL) != 0) {
        return "too costly";
    }
    const char *text = shown((struct drs_value){DRS_LIST, .list = drs_naive_rows(naive)});
    return text[2] != 0 ? chassis_arena_strndup(&arena, text + 1, strlen(text) - 2) : "none";
}

static void assert_rows(const char *const (*cases)[2], size_t count, enum drs_language language)
{
    struct chassis_view label = chassis_view_str("A"), key = chassis_view_str("k");
    struct drs_join join = {chassis_view_str("J"), {{label, key}, {label, key}}};
    for (size_t i = 0; i < count; i++) {
        struct drs_query *query = query_of(cases[i][0], language);
        struct drs_naive *naive = drs_naive_new(query, &join, 1, 10000);
        put(naive, graph, 1000);
        assert_string_equal(rows_at(naive, 2000), cases[i][1]);
        drs_naive_free(naive);
        drs_query_free(query);
    }
}

static void patterns_match(void **state)
{
    static const char *const cases[][2] = {
        {"MATCH (a)-->(b) RETURN a.n * 10 + b.n", "[12],[23],[33]"},
        {"MATCH (a)<-[:R]-(b) RETURN a.n * 10 + b.n", "[21],[32]"},
        {"MATCH (a)-[]-(b) RETURN a.n * 10 + b.n", "[12],[21],[23],[32],[33]"},
        {"MATCH (a)-[:R]-()-[:R]-(b) RETURN a.n * 10 + b.n", "[13],[31]"},
        {"MATCH (a)-[r]->(a) RETURN a, elementId(r), type(r)", "[{'n':3},'t','S']"},
        {"MATCH (a:A|B), (a:B) RETURN a.n", "[3]"},
        {"MATCH (a:A), (b WHERE b.n > a.n) RETURN a.n * 10 + b.n", "[12],[13],[23]"},
        {"MATCH ({n: 1})-[*1..5]->(b) RETURN b.n", "[2],[3],[3]"},
        {"MATCH (b:B) MATCH ()-[l:R*2]->(b) RETURN [r IN l | r.w]", "[[1,2]]"},
        {"MATCH ()-[*1..2 {w: 1}]->(b) RETURN b.n", "[2]"},
        {"MATCH ()-[r {w: 2}]->() MATCH (a)-[r]-() RETURN a.n", "[2],[3]"},
        {"MATCH (a)-[:J]->(b) RETURN a.n * 10 + b.n", "[12],[21]"},
        {"MATCH (a:A) OPTIONAL MATCH (a)-->(b) WHERE b.n = 3 RETURN b.n", "[3],[null]"},
        {"MATCH (a:A) OPTIONAL MATCH (a)-->(b) WHERE true WHERE b.n = 3 RETURN b.n", "[3]"},
        {"MATCH (a) WHERE NOT EXISTS { (a)<--() } OR a:B RETURN a.n", "[1],[3]"},
        {"MATCH (a) UNWIND range(2, a.n) AS i WITH i RETURN *, -i;", "[2,-2],[2,-2],[3,-3]"},
        {"MATCH (a WHERE drasi.previousValue(a.n, 1) < a.n) WHERE a:A RETURN a.n", "[2]"},
        {"MATCH (a) UNWIND a.k AS k RETURN k", "[7],[7]"},
        {"MATCH (), (), (), (), (), (), (), (), () RETURN 1", "too costly"},
    };
    assert_rows(cases, COUNT(cases), DRS_CYPHER);
}

static void aggregates_depend_on_the_rows_alone(void **state)
{
    static const char *const cases[][2] = {
        {"MATCH (a:Z) RETURN count(a), sum(1), avg(1), min(1), max(1), collect(1)",
         "[0,0,null,null,null,[]]"},
        {"MATCH (a:Z) RETURN a.k, count(*)", "none"},
        {"MATCH (a) RETURN a.k, a.k + count(*), avg(a.n)", "[7,9,1.5],[null,null,3]"},
        {"MATCH (a) RETURN DISTINCT a.k", "[7],[null]"},
        {"MATCH (a) RETURN count(DISTINCT a.k), collect(-a.n), toString(sum(a.n))",
         "[1,[-3,-2,-1],'6']"},
        {"MATCH (a) WHERE a.n > 1 AND sum(a.n) < 3 RETURN a.k, count(*)", "[7,1]"},
        {"MATCH (a) RETURN sum([1e300, -0.1, -1e300][a.n - 1]), avg(1e308)", "[-0.1,1e+308]"},
        {"MATCH (a) RETURN sum(9223372036854775807), avg(5e-324) > 0", "[null,true]"},
        {"MATCH (a:B) UNWIND [1, true, 'a', [], a, {}, null] AS x RETURN collect(x)",
         "[[{},{'n':3},[],'a',true,1]]"},
        {"MATCH (a:B) RETURN a.n, [a IN [{n: count(*)}] | a.n]", "[3,[1]]"},
    };
    assert_rows(cases, COUNT(cases), DRS_CYPHER);
}

static void gql_has_the_same_meaning(void **state)
{
    static const char *const cases[][2] = {
        {"MATCH (a IS A) LET d = a.n * 2 FILTER d > 2 RETURN a.n, d", "[2,4]"},
        {"MATCH (a)->(b) YIELD b.n AS n FILTER WHERE n > 2 RETURN n", "[3],[3]"},
        {"MATCH (a) RETURN count(*) GROUP BY a.k", "[1],[2]"},
        {"MATCH (a) RETURN a.k AS k GROUP BY k NEXT RETURN count(*) GROUP BY ()", "[2]"},
        {"MATCH (a)-[:R]->{1,2}(:B) FOR i IN [1, 10] RETURN collect_list(i * a.n)",
         "[[1,2,10,20]]"},
        {"MATCH (a:B) RETURN upper(element_id(a)) || CAST(a.n AS STRING)", "['C3']"},
    };
    assert_rows(cases, COUNT(cases), DRS_GQL);
}

/* One node changes at the seconds 1, 2, 3 and 5. Each case lists the result of the seconds 1 to 7. */
static void functions_of_history_remember(void **state)
{
    static const char *const cases[][2] = {
        {"drasi.previousValue(a.x, 9) + a.y * 0", "[9][1][2][2][2][2][2]"},
        {"drasi.previousValue(a.x, 9)", "[9][1][1][1][2][2][2]"},
        {"drasi.previousDistinctValue(a.x, 9) + a.y * 0", "[9][1][1][1][2][2][2]"},
        {"drasi.trueFor(a.x > 0, duration('PT3S'))", "[0][0][0][1][0][0][0]"},
        {"coalesce(drasi.trueSince(a.x > 0, a.x), 0)", "[1][1][1][1][0][0][0]"},
        {"drasi.trueUntil(a.x > 0, a.x * 3000)", "[0][0][1][1][0][0][0]"},
        {"drasi.trueLater(true, a.x * 2000)", "[0][0][0][1][1][1][1]"},
        {"drasi.trueNowOrLater(time.realtime().second % 2 = 1, 4000)", "[1][1][1][0][0][0][0]"},
        {"drasi.slidingWindow(duration('PT1S'), count(*))", "[1][1][1][0][1][0][0]"},
        {"drasi.changeDateTime(a).second", "[1][2][3][3][5][5][5]"},
        {"datetime.transaction().second + a.x * 0", "[1][2][2][2][5][5][5]"},
    };
    static const char *const changes[8] = {NULL, "x: 1, y: 0", "x: 2", "y: 1", NULL, "x: 0"};
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct drs_query *query =
            query_of(chassis_arena_printf(&arena, "MATCH (a) RETURN toInteger(%s)", cases[i][0]),
                     DRS_CYPHER);
        struct drs_naive *naive = drs_naive_new(query, NULL, 0, 0);
        struct chassis_buf results = {0};
        for (int64_t second = 1; second <= 7; second++) {
            if (changes[second] != NULL) {
                put(naive, chassis_arena_printf(&arena, "[['a', 'A', {%s}]]", changes[second]),
                    second * 1000);
            }
            chassis_buf_append_str(&results, rows_at(naive, second * 1000));
        }
        assert_string_equal(keep(&results).data, cases[i][1]);
        drs_naive_free(naive);
        drs_query_free(query);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(patterns_match),
        cmocka_unit_test(aggregates_depend_on_the_rows_alone),
        cmocka_unit_test(gql_has_the_same_meaning),
        cmocka_unit_test(functions_of_history_remember),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
