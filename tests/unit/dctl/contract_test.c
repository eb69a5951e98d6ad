/* Which changes of a contract break its callers. protoc makes the descriptors. */
#include "test.h"

#include "release/release.h"

#define GET(path) "rpc Get(Query) returns (Order) { option (google.api.http) = {" path "}; }"
#define RPCS      GET("get: '/orders/{id}'") "rpc Watch(Query) returns (stream Order);"
#define QUERY     "string id = 1;"
#define ORDER     "string id = 1; int32 amount = 2; State state = 3; map<string, int32> tags = 4;"
#define STATES    "NEW = 0; PAID = 1;"

static struct dctl d;

struct source {
    const char *rpcs, *query, *order, *states, *more;
};

static struct release_contract compile(struct source s)
{
    test_write_file(
        test_path("a.proto"),
        chassis_view_str(test_printf(
            "syntax = 'proto3'; package p; import 'google/api/annotations.proto';"
            "import 'draft/api/options.proto';"
            "service S { %s } message Query { %s } message Order { %s } enum State { %s } %s",
            s.rpcs ? s.rpcs : RPCS, s.query ? s.query : QUERY, s.order ? s.order : ORDER,
            s.states ? s.states : STATES, s.more ? s.more : "message Shipped { int32 day = 1; }")));
    assert_int_equal(
        test_shell("cd '%s' && protoc -I. -I'%s/proto' --include_imports -oset a.proto", test_dir(),
                   getenv("DRAFT_SOURCE")),
        0);
    return (struct release_contract){.descriptors = test_read_file(test_path("set"))};
}

/* The summary, and what is printed below it. */
static const char *compare(struct release_contract running, struct release_contract next,
                           const char *allowed)
{
    struct release_changes changes;
    struct chassis_error err = {0};
    char *text;
    size_t len;
    assert_ok(
        release_compare(&d, &running, &next, (const char *[]){allowed, NULL}, &changes, &err));
    FILE *out = open_memstream(&text, &len);
    release_changes_print(out, &changes);
    fclose(out);
    const char *all = test_printf("%s\n%s", changes.summary, text);
    free(text);
    assert_int_equal(changes.n_breaking != 0, strstr(all, "breaking: ") != NULL);
    return all;
}

static void each_breaking_change_is_named(void **state)
{
    static const struct {
        struct source next;
        const char *says;
    } cases[] = {
        {{.rpcs = GET("get: '/orders/{id}'")}, "method p.S.Watch was removed"},
        {{.rpcs = GET("get: '/orders/{id}'") "rpc Watch(Query) returns (Order);"},
         "from (p.Query) returns (stream p.Order) to (p.Query) returns (p.Order)"},
        {{.rpcs = GET("get: '/order/{id}'") "rpc Watch(Query) returns (stream Order);"},
         "REST path GET /orders/{id} was removed"},
        {{.rpcs = GET("get: '/orders/{id}' response_body: 'id'") "rpc Watch(Query) returns (stream "
                                                                 "Order);"},
         "another body"},
        {{.query = ""}, "field p.Query.id (1) was removed (--allow-breaking p.Query.id)"},
        {{.query = "string key = 1;"}, "was renamed to key"},
        {{.query = "string id = 2;"}, "changed its number from 1 to 2"},
        {{.query = "bytes id = 1;"}, "changed from string to bytes"},
        {{.query = "repeated string id = 1;"}, "to repeated string"},
        {{.query = "string id = 1 [json_name = 'ID'];"}, "in JSON from id to ID"},
        {{.order = "string id = 1; int32 amount = 2; State state = 3; map<string, bool> tags = 4;"},
         "p.Order.TagsEntry.value changed from int32 to bool"},
        {{.order = "oneof o { string id = 1; int32 amount = 2; } State state = 3;"
                   "map<string, int32> tags = 4;"},
         "p.Order.id is now in one oneof with amount"},
        {{.states = "NEW = 0;"}, "enum value p.State.PAID (1) was removed"},
        {{.states = "NEW = 0; PAID = 2;"}, "p.State.PAID changed its number"},
        {{.more = "message Shipped { string day = 1; }"}, "p.Shipped.day changed"},
    };
    struct release_contract running = compile((struct source){0});
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        const char *result = compare(running, compile(cases[i].next), NULL);
        assert_contains(result, " breaking change");
        assert_contains(result, cases[i].says);
    }
}

static void additions_are_compatible(void **state)
{
    struct release_contract running = compile((struct source){0});
    assert_string_equal(compare(running, running, NULL), "unchanged\n");
    struct release_contract next = compile(
        (struct source){.rpcs = GET("get: '/orders/{id=*}' additional_bindings {get: "
                                    "'/v2/{id}'}") "rpc Watch(Query) returns (stream Order); "
                                                   "rpc Put(Order) returns (Order);",
                        .query = "optional string id = 1; bool full = 2;",
                        .order = ORDER "string note = 5;",
                        .states = STATES "SENT = 2;",
                        .more = ""});
    assert_string_equal(
        compare(running, next, NULL),
        "compatible; 1 new method; 1 new REST path; 2 new fields; 1 new enum value\n"
        "    warning: request field p.Query.full is new: old instances refuse it in JSON\n"
        "    warning: message p.Shipped was removed: events or records may still hold it\n");
    struct source lenient = {.rpcs = "option (draft.api.json) = {ignore_unknown: true};" RPCS};
    running = compile(lenient);
    lenient.query = QUERY "bool full = 2;";
    assert_contains(compare(running, compile(lenient), NULL), "accept the call and drop the field");
}

static void a_name_allows_what_is_within_it(void **state)
{
    struct release_contract running = compile((struct source){0});
    struct release_contract next = compile((struct source){.rpcs = ""});
    assert_contains(compare(running, next, "p.S.Get"), "1 breaking change; 1 allowed breaking");
    assert_contains(compare(running, next, "p.S.Ge"), "2 breaking changes\n");
    assert_contains(compare(running, next, "p.S"), "2 allowed breaking changes\n");
}

static void a_migration_is_known_by_its_database_and_number(void **state)
{
    const char *a = test_repeat("a", 64), *b = test_repeat("b", 64);
    struct release_migration first[] = {{"0001_a.sql", a}, {"log/0001_a.sql", b}};
    struct release_migration renamed[] = {{"1_b.sql", a}, {"0002_b.sql", b}, {"log/0001_a.sql", b}};
    struct release_migration changed[] = {{"0001_a.sql", b}};
    struct release_contract running = {.migrations = first, .n_migrations = 2}, sent;
    struct release_contract next = {.migrations = renamed, .n_migrations = 3};
    struct release_changes changes;
    struct chassis_error err = {0};
    assert_ok(release_compare(&d, &running, &next, NULL, &changes, &err));
    assert_int_equal(changes.n, 0);
    assert_string_equal(changes.new_migrations[0], "0002_b.sql");
    assert_null(changes.new_migrations[1]);

    running.descriptors = compile((struct source){0}).descriptors;
    assert_ok(release_contract_decode(&d, chassis_view_str(release_contract_encode(&d, &running)),
                                      &sent, &err));
    const char *result =
        compare(sent, (struct release_contract){running.descriptors, changed, 1}, NULL);
    assert_contains(result, "1 breaking change\n    breaking: migration 0001_a.sql was changed");
    assert_contains(result, "warning: migration log/0001_a.sql is missing");
}

static void damaged_descriptors_are_an_error(void **state)
{
    struct release_contract good = compile((struct source){0}), cut = good;
    struct release_changes changes;
    struct chassis_error err = {0};
    cut.descriptors.len--;
    assert_int_equal(release_compare(&d, &good, &cut, NULL, &changes, &err), CHASSIS_MALFORMED);
    assert_int_equal(release_contract_decode(&d, chassis_view_str("{}"), &cut, &err),
                     CHASSIS_MALFORMED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_breaking_change_is_named),
        cmocka_unit_test(additions_are_compatible),
        cmocka_unit_test(a_name_allows_what_is_within_it),
        cmocka_unit_test(a_migration_is_known_by_its_database_and_number),
        cmocka_unit_test(damaged_descriptors_are_an_error),
    };
    chassis_arena_init(&d.arena, NULL, 0, 0);
    int failed = cmocka_run_group_tests(tests, test_dir_setup, test_dir_teardown);
    chassis_arena_fini(&d.arena);
    return failed;
}
