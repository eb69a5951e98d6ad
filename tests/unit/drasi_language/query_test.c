#include <pthread.h>

#include "common.h"

/* Empty if it is accepted. */
static const char *refusal(const char *text)
{
    struct drs_query *query = NULL;
    struct chassis_error err = {0};
    drs_query_new(chassis_view_str(text), DRS_CYPHER, &query, &err);
    drs_query_free(query);
    return chassis_arena_strdup(&arena, err.text);
}

static void assert_refusal(const char *text, const char *part)
{
    if (strstr(refusal(text), part) == NULL) {
        fail_msg("%.200s: '%s' lacks '%s'", text, refusal(text), part);
    }
}

static void positions_count_lines_and_characters(void **state)
{
    static const char *const ends[] = {"\n", "\r\n", "\r"};
    for (size_t i = 0; i < COUNT(ends); i++) {
        const char *text = chassis_arena_printf(
            &arena, "\ufeffMATCH\u00a0(é) // all%sRETURN%s  é SET é", ends[i], ends[i]);
        assert_string_equal(refusal(text), "3:5: SET: a query only reads");
    }
    assert_refusal("MATCH (\xff) RETURN 1", "UTF-8");
}

static void a_refusal_says_where_and_why(void **state)
{
    static const char *const cases[][2] = {
        {"MATCH (a) RETURN a SKIP -1", "1:25: SKIP takes a constant integer that is not negative"},
        {"MATCH (a) WITH a LIMIT a.n RETURN a", "LIMIT takes a constant integer"},
        {"MATCH (a) RETURN DISTINCT a.x ORDER BY a.y", "'a' is no key of the group"},
        {"MATCH (a) RETURN a.x ORDER BY count(*)", "count cannot stand here"},
        {"MATCH (a) RETURN a UNION MATCH (a) RETURN a UNION ALL MATCH (a) RETURN a",
         "both UNION and UNION ALL"},
        {"MATCH a = (a)-->() RETURN a", "'a' is defined already"},
        {"MATCH p = shortestPath((a)-->()) RETURN a", "shortest paths"},
        {"MATCH (a) RETURN COUNT { (a)-->(b) WITH b }", "WITH: a subquery has only one MATCH"},
        {"CREATE (a)", "1:1: CREATE: a query only reads"},
        {"MERGE (a)", "a query only reads"},
        {"MATCH (a) SET a.x = 1", "a query only reads"},
        {"MATCH (a) DELETE a", "a query only reads"},
        {"MATCH (a) REMOVE a.x", "a query only reads"},
        {"CALL db.labels()", "CALL: there are no procedures"},
        {"MATCH (p) CALL { WITH p MATCH (p)-->(q) RETURN q } RETURN q", "write MATCH, OPTIONAL"},
        {"MATCH (a) RETURN a UNION MATCH (b) RETURN b", "the same column names"},
        {"MATCH ()-[*]-() RETURN 1", "1:11: *: say how many steps, at most 5"},
        {"MATCH ()-[*2..]-() RETURN 1", "*2..: say how many steps, at most 5"},
        {"MATCH ()-[*6]-() RETURN 1", "at most 5"},
        {"MATCH ()-[*2..1]-() RETURN 1", "must be from 0 to the greatest"},
        {"MATCH () RETURN rand()", "gives another value each time"},
        {"MATCH () RETURN randomUUID()", "gives another value each time"},
        {"MATCH () RETURN datetime()", "for the time take datetime.realtime()"},
        {"MATCH ({x: $name}) RETURN 1", "1:12: $name: parameters have no values here"},
        {"MATCH (a) RETURN drasi.getVersionsByTimeRange(a, 1, 2, a.x)", "written as true or false"},
        {"OPTIONAL MATCH (a) RETURN a", "expected MATCH at the beginning"},
        {"MATCH (a)", "but the query ends"},
        {"MATCH (a) WHERE RETURN a", "expected an expression, found 'RETURN'"},
        {"MATCH (a), (b) RETURN a.id, a.id", "1:29: two columns are called 'a.id'"},
        {"MATCH (a) WITH a.x AS x RETURN a", "'a' is not defined"},
        {"MATCH (a) WHERE EXISTS { (a)--(b) } RETURN b", "'b' is not defined"},
        {"MATCH (a) RETURN a.x + count(*)", "'a' is no key of the group"},
        {"MATCH (a) RETURN max(count(*))", "count cannot stand here"},
        {"MATCH ()-[r]-()-[r]-() RETURN 1", "'r' is named twice"},
        {"MATCH ()-[r]-(r) RETURN 1", "'r' is no node"},
        {"MATCH (a) UNWIND [1] AS a RETURN a", "defined already"},
        {"MATCH (a) RETURN [x IN a.l | drasi.previousValue(x)]", "cannot stand in"},
        {"MATCH () OPTIONAL MATCH (b) WHERE b.t < datetime.realtime() RETURN 1", "cannot stand in"},
        {"MATCH (a) RETURN EXISTS { (a) WHERE drasi.previousValue(1) }", "cannot stand in"},
        {"MATCH (a) WHERE NOT (a)-[:R]->(b) RETURN a",
         "'b' is not defined; for a pattern with new"},
        {"MATCH (a) RETURN drasi.trueFor(a.x, 10)", "needs a duration"},
        {"MATCH (a) RETURN drasi.slidingWindow(a.d, a.x)", "must be an aggregate"},
        {"MATCH () RETURN duration({minute: 10})", "no valid duration"},
        {"MATCH () RETURN left('a')", "left(): takes 2 arguments, not 1"},
        {"MATCH () RETURN sine(1)", "no such function"},
        {"MATCH (p) RETURN id(p)", "no such function; write elementId(e)"},
        {"MATCH ()-[r]->() RETURN startNode(r)", "name the nodes in the pattern"},
        {"MATCH () RETURN 1e999", "of 64 bits"},
        {"MATCH () RETURN 'a", "1:17: the closing ' is missing"},
        {"MATCH () RETURN '\\u0000'", "no character"},
        {"MATCH () RETURN 1 /*", "has no end"},
        {"MATCH () LET x = 1 RETURN x", "set queryLanguage"},
    };
    for (size_t i = 0; i < COUNT(cases); i++) {
        assert_refusal(cases[i][0], cases[i][1]);
    }
}

static const char *repeated(const char *begin, const char *before, const char *middle,
                            const char *behind, unsigned times)
{
    struct chassis_buf text = {0};
    chassis_buf_append_str(&text, begin);
    for (unsigned i = 0; i <= 2 * times; i++) {
        chassis_buf_append_str(&text, i < times ? before : i == times ? middle : behind);
    }
    return (const char *)keep(&text).data;
}

static void limits_are_refused(void **state)
{
    assert_string_equal(refusal(repeated("MATCH ()", ",()", " RETURN 1", "", 29)), "");
    assert_refusal(repeated("MATCH ()", ",()", " RETURN 1", "", 30), "more than 30");
    assert_string_equal(refusal(repeated("MATCH () RETURN [", "1,", "1]", "", 1022)), "");
    assert_refusal(repeated("MATCH () RETURN [", "1,", "1]", "", 1023), "more than 1024");
    assert_refusal(repeated("MATCH () RETURN ", "(1 < ", "2", " < 3)", 40), "more than 1024");
    assert_refusal(repeated("MATCH () RETURN ", " ", "1", "", 16384), "16 KiB");
    assert_refusal("MATCH (:a|b|c|d|e|f|g|h|i|j|k|l|m|n|o|p|q|r|s|t|u|v|w|x|y|z|A|B|C|D|E|F|G)",
                   "32 labels");
    assert_refusal(repeated("MATCH (a) ", "WITH a ", "RETURN a", "", 100), "100 operators");
    assert_refusal(repeated("MATCH () RETURN ", "[x IN [] | ", "1", "]", 17), "16 variables");
    assert_refusal(repeated("MATCH () RETURN [", "datetime.realtime(),", "1]", "", 255),
                   "255 values");
}

static void *nest_deeply(void *data)
{
    static const char *const forms[][2] = {{"(", ")"},
                                           {"abs(", ")"},
                                           {"{a: ", "}"},
                                           {"", ".a"},
                                           {"NOT ", ""},
                                           {"", " + a"},
                                           {"drasi.previousValue(", ")"},
                                           {"EXISTS {({a: ", "})}"}};
    for (size_t i = 0; i < COUNT(forms); i++) {
        refusal(repeated("MATCH (a) RETURN ", forms[i][0], "a", forms[i][1], 98));
        assert_refusal(repeated("MATCH (a) RETURN ", forms[i][0], "a", forms[i][1], 500),
                       "100 deep");
    }
    value_of(repeated("", "abs(", "1 / 0", ")", 97));
    return NULL;
}

static void the_deepest_query_fits_the_stack_of_a_server_thread(void **state)
{
    pthread_attr_t attr;
    pthread_t thread;
    pthread_attr_init(&attr);
    pthread_attr_setstacksize(&attr, STACK_KIB << 10);
    assert_int_equal(pthread_create(&thread, &attr, nest_deeply, NULL), 0);
    pthread_join(thread, NULL);
    pthread_attr_destroy(&attr);
}

static const char *listed(struct drs_names names, bool all)
{
    struct chassis_buf text = {0};
    for (size_t i = 0; i < names.count; i++) {
        chassis_buf_printf(&text, "%s%.*s", i > 0 ? "," : "", CHASSIS_VIEW_ARG(names.items[i]));
    }
    const char *kept = (const char *)keep(&text).data;
    return all ? "*" : names.count != 0 ? kept : "-";
}

static void a_query_knows_what_it_reads_and_its_columns(void **state)
{
    static const char *const cases[][5] = {
        {"MATCH (a:A|B {x: 1}) WHERE a:C RETURN a.y.z, 1 + 1", "A,B,C", "x,y", "z,1 + 1", "-"},
        {"MATCH (a) RETURN a, labels(a)", "*", "*", "a,labels", "-"},
        {"MATCH (a) RETURN a[a.k] AS v", "-", "*", "v", "-"},
        {"MATCH (a) RETURN a.k, count(a)", "-", "k", "k,count", "k"},
        {"MATCH (a) WITH a, sum(a.x) AS s RETURN a.id, s", "-", "x,id", "id,s", "id"},
        {"MATCH (a) RETURN [n IN collect(a) | n.x] AS l", "-", "x", "l", "-"},
    };
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct drs_query *q = query_of(cases[i][0], DRS_CYPHER);
        assert_string_equal(listed(q->reads.labels, q->reads.all_labels), cases[i][1]);
        assert_string_equal(listed(q->reads.properties, q->reads.all_properties), cases[i][2]);
        assert_string_equal(listed(q->columns, false), cases[i][3]);
        assert_string_equal(listed(q->grouping_keys, false), cases[i][4]);
        drs_query_free(q);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(positions_count_lines_and_characters),
        cmocka_unit_test(a_refusal_says_where_and_why),
        cmocka_unit_test(limits_are_refused),
        cmocka_unit_test(the_deepest_query_fits_the_stack_of_a_server_thread),
        cmocka_unit_test(a_query_knows_what_it_reads_and_its_columns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
