/* Which queries warn when middleware fails, and for how long. */
#include "drasi/indexes/tables.h"
#include "script.h"

#define DECODER                                                                                    \
    "{\"kind\": \"decoder\", \"name\": \"d\", \"encoding_type\": \"hex\", \"target_property\": "   \
    "\"v\"}"
#define VALUES  "MATCH (n:N) RETURN n.v"
#define LACKS   "source 's': the query lacks the newest change of "
#define COUNTED "source 's': 1 changes were left out"

static void piped_query(const char *name, const char *text, const char *stages)
{
    rig.pipeline = text_of("[%s]", stages);
    query(name, text);
    rig.pipeline = NULL;
}

static const char *warnings_of(const char *name)
{
    struct drs_resource stored = rig_resource(&rig, DRS_KIND_QUERY, name);
    struct drs_explanation e;
    const char *all = "";
    assert_int_equal(drs_read_explanation(rig_txn(&rig), &stored.spec, &rig.arena, &e, NULL), 0);
    for (size_t i = 0; i < e.n_warnings; i++) {
        all = text_of("%s%s", all, e.warnings[i]);
    }
    return all;
}
#define expect_warning(name, words) assert_non_null(strstr(warnings_of(name), words))
#define expect_no_warning(name)     assert_string_equal(warnings_of(name), "")

static uint64_t dropped(void)
{
    struct drs_source_progress progress;
    uint64_t source = rig_resource(&rig, DRS_KIND_SOURCE, "s").number;
    assert_int_equal(drs_read_source(rig_txn(&rig), source, &rig.arena, &progress, NULL), 0);
    return progress.dropped;
}

static void a_query_warns_while_it_lacks_a_change(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    push("a:N {'v': '41'}; b:N {'v': '4'}; c:Other");
    query("plain", VALUES);
    piped_query("piped", VALUES, DECODER);
    assert_string_equal(warnings_of("piped"),
                        LACKS "an element: middleware 'd': element 'b': property 'v': it is no "
                              "UTF-8 text in that encoding");
    expect_no_warning("plain");
    push("a {'v': 1}");
    rig_restart(&rig);
    expect_warning("piped", LACKS "2 elements, such as: middleware 'd': element 'a'");
    push("a {'v': '42'}; -b");
    expect_no_warning("piped");
    piped_query("other", "MATCH (o:Other) RETURN o.v", DECODER);
    expect_warning("other", "element 'c': property 'v': it is missing or null");
    piped_query("any", "MATCH (n) RETURN n.v", DECODER);
    expect_warning("any", "element 'c'");
    assert_int_equal(dropped(), 0);
}

static void a_renamed_label_warns_and_the_notes_go_with_their_pipeline(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    piped_query("q", VALUES,
                DECODER ", {\"kind\": \"relabel\", \"labelMappings\": {\"M\": \"N\"}}");
    push("a:M {'v': 'x'}");
    expect_warning("q", "element 'a'");
    assert_int_equal(rig_delete(&rig, DRS_KIND_QUERY, "q", false), 0);
    rig_settle(&rig);
    assert_int_equal(chassis_txn_count(rig_txn(&rig), drs_table_keys.number), 0);
}

static void an_element_that_grows_too_large_is_named(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    piped_query(
        "q", VALUES,
        "{\"kind\": \"promote\", \"mappings\": [{\"path\": \"$.v\", \"target_name\": \"w\"}]}");
    push("a:N {'v': '%040000d'}", 0);
    expect_warning("q", "middleware makes the element 'a': ");
}

static void a_deletion_that_fails_warns_as_long_as_its_pipeline(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    piped_query("q", VALUES,
                "{\"kind\": \"map\", \"name\": \"m\", \"M\": {\"delete\": [{\"op\": \"Insert\", "
                "\"label\": \"N\", \"properties\": {\"v\": \"$.v\"}}]}, "
                "\"K\": {\"insert\": [{}]}}, " DECODER);
    push("a:M {'v': '41'}; b:M {'v': 'x'}");
    push("-a");
    expect_no_warning("q");
    push("-b");
    rig_restart(&rig);
    expect_warning("q", "lacks what middleware makes of a deletion");
    push("b:M {'v': '42'}; c:K");
    expect_warning("q", LACKS "an element: middleware 'd': element 'c'");
    expect_warning("q", "lacks what middleware makes of a deletion");
    assert_int_equal(rig_delete(&rig, DRS_KIND_QUERY, "q", false), 0);
    rig_settle(&rig);
    assert_int_equal(chassis_txn_count(rig_txn(&rig), drs_table_keys.number), 0);
}

static void a_push_that_is_left_out_warns(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    query("q", VALUES);
    push("a:N {'v': '%040000d'}", 0);
    expect_no_warning("q");
    push("a {'w': '%040000d'}", 0);
    assert_string_equal(warnings_of("q"), "source 's' has left out changes that would have made an "
                                          "element larger than 64 KiB");
}

static void an_older_cluster_stores_what_it_did(void **state)
{
    rig.version = DRS_ENGINE_SELECTIVE;
    query("plain", VALUES);
    piped_query("old", VALUES, DECODER);
    push("a:N {'v': 'x'}");
    assert_int_equal(chassis_txn_count(rig_txn(&rig), drs_table_keys.number), 0);
    expect_warning("old", COUNTED);
    expect_no_warning("plain");

    rig.version = DRS_ENGINE_NEWEST;
    struct drs_change row = change_of("a:N {'v': 'x'}");
    rig_load(&rig, "s", &row, 1);
    rig_settle(&rig);
    expect_warning("old", COUNTED);
    assert_int_equal(rig_delete(&rig, DRS_KIND_QUERY, "old", false), 0);
    piped_query("new", VALUES, DECODER);
    assert_null(strstr(warnings_of("new"), COUNTED));
    expect_warning("new", "element 'a'");
    rig_load(&rig, "s", &row, 1);
    assert_int_equal(dropped(), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCRIPT_TEST(a_query_warns_while_it_lacks_a_change),
        SCRIPT_TEST(a_renamed_label_warns_and_the_notes_go_with_their_pipeline),
        SCRIPT_TEST(an_element_that_grows_too_large_is_named),
        SCRIPT_TEST(a_deletion_that_fails_warns_as_long_as_its_pipeline),
        SCRIPT_TEST(a_push_that_is_left_out_warns),
        SCRIPT_TEST(an_older_cluster_stores_what_it_did),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
