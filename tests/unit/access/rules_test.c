#include "test.h"

#include "access/rules.h"

#define P(role_, right_, pattern_)                                                                 \
    {                                                                                              \
        .role = V(role_), .pattern = V(pattern_), .right = ACCESS_##right_                         \
    }
#define B(role_, caller_)                                                                          \
    {                                                                                              \
        .role = V(role_), .caller = V(caller_)                                                     \
    }
#define PERMISSIONS(...)                                                                           \
    .permissions = (struct access_permission[]){__VA_ARGS__},                                      \
    .n_permissions =                                                                               \
        sizeof((struct access_permission[]){__VA_ARGS__}) / sizeof(struct access_permission)
#define BINDINGS(...)                                                                              \
    .bindings = (struct access_binding[]){__VA_ARGS__},                                            \
    .n_bindings = sizeof((struct access_binding[]){__VA_ARGS__}) / sizeof(struct access_binding)
#define RULES(...) (&(struct access_rules){__VA_ARGS__})

static const struct access_rules nothing;
static struct access_rules *rules;
static struct chassis_error err;

static int setup(void **state)
{
    return access_rules_parse(V(""), &rules, NULL);
}

static int teardown(void **state)
{
    access_rules_free(rules);
    return 0;
}

static int change(const struct access_rules *add, const struct access_rules *remove)
{
    struct chassis_buf out = {0};
    int rc = access_rules_change(rules, add, remove, &out, &err);
    if (rc == 0) {
        access_rules_free(rules);
        assert_ok(access_rules_parse(chassis_buf_view(&out), &rules, NULL));
    }
    chassis_buf_fini(&out);
    return rc;
}

static bool allows(const char *name, struct access_need need)
{
    struct chassis_view names[] = {V(name)};
    return access_allows(rules, &(struct access_caller){names, name != NULL, false}, &need);
}

static bool can(const char *name, enum access_right right, const char *pattern)
{
    return allows(name, access_need_of_pattern(right, V(pattern), V("")));
}

static void a_right_holds_for_its_name_and_for_no_other(void **state)
{
    for (enum access_right r = ACCESS_READ_RECORDS; r < ACCESS_RIGHTS; r++) {
        struct access_permission p = {V("orders"), V("orders"), .right = r};
        assert_ok(
            change(RULES(.permissions = &p, .n_permissions = 1, BINDINGS(B("orders", "cert:a"))),
                   &nothing));
        for (enum access_right other = ACCESS_READ_RECORDS; other < ACCESS_RIGHTS; other++) {
            assert_int_equal(can("cert:a", other, "orders"), other == r);
        }
        assert_false(can("cert:a", r, "orders2") || can("cert:a", r, "order") ||
                     can("cert:a", r, "orders*") || can("cert:a", r, "*") ||
                     can("cert:ab", r, "orders") || can("token:a", r, "orders") ||
                     can(NULL, r, "orders"));
        assert_int_equal(access_right_of(V(access_verb(r)), V(access_resource(r))), r);
        assert_ok(change(&nothing, RULES(.permissions = &p, .n_permissions = 1)));
        assert_false(can("cert:a", r, "orders"));
    }
}

static void a_prefix_covers_narrower_ones(void **state)
{
    assert_ok(
        change(RULES(PERMISSIONS(P("r", READ_RECORDS, "orders/*")), BINDINGS(B("r", "cert:a"))),
               &nothing));
    const char *yes[] = {"orders/", "orders/1", "orders/*", "orders/eu/*"};
    const char *no[] = {"orders", "orders*", "orders2/1", "*", "Orders/1"};
    for (size_t i = 0; i < TEST_COUNT(yes); i++) {
        assert_true(can("cert:a", ACCESS_READ_RECORDS, yes[i]));
    }
    for (size_t i = 0; i < TEST_COUNT(no); i++) {
        assert_false(can("cert:a", ACCESS_READ_RECORDS, no[i]));
    }
}

static void routes_are_named_by_the_end_of_their_host(void **state)
{
    assert_ok(
        change(RULES(PERMISSIONS(P("r", WRITE_ROUTES, "*.shop.example"), P("r", READ_ROUTES, "*")),
                     BINDINGS(B("r", "cert:a"))),
               &nothing));
    assert_true(can("cert:a", ACCESS_WRITE_ROUTES, "EU.Shop.example") &&
                can("cert:a", ACCESS_WRITE_ROUTES, "*.shop.example") &&
                can("cert:a", ACCESS_WRITE_ROUTES, "*.eu.shop.example") &&
                can("cert:a", ACCESS_READ_ROUTES, "*"));
    assert_false(can("cert:a", ACCESS_WRITE_ROUTES, "shop.example") ||
                 can("cert:a", ACCESS_WRITE_ROUTES, "myshop.example") ||
                 can("cert:a", ACCESS_WRITE_ROUTES, "*.example") ||
                 can("cert:a", ACCESS_WRITE_ROUTES, "*"));
}

static bool reads(const char *name, const char *kind, const char *key)
{
    return allows(name, access_need_of_records(false, V(kind), V(key), false));
}

static void records_have_types_and_some_are_routes(void **state)
{
    struct access_permission typed = {V("typed"), V("*"), V("shop.v1.Order"), ACCESS_READ_RECORDS};
    assert_ok(
        change(RULES(PERMISSIONS(typed, P("all", READ_RECORDS, "*"), P("some", READ_RECORDS, "a*"),
                                 P("routes", READ_ROUTES, "*")),
                     BINDINGS(B("typed", "cert:typed"), B("all", "cert:all"),
                              B("some", "cert:some"), B("routes", "cert:routes"))),
               &nothing));
    assert_true(reads("cert:typed", "type.googleapis.com/shop.v1.Order", "k"));
    assert_false(reads("cert:typed", "type.googleapis.com/shop.v1.Order2", "k") ||
                 reads("cert:typed", "", "k"));
    const char *routes[] = {"type.googleapis.com/core.control_plane.networking.v1.Route",
                            "x/draft.routing.v1.RouteVersion"};
    for (size_t i = 0; i < TEST_COUNT(routes); i++) {
        assert_false(reads("cert:all", routes[i], "k"));
        assert_true(reads("cert:routes", routes[i], "k"));
    }
    assert_false(reads("cert:some", ACCESS_KIND_PREFIX "Denial", "a1"));
    assert_true(reads("cert:nobody", ACCESS_RULES_KIND, ACCESS_RULES_KEY));
    assert_false(reads(NULL, ACCESS_RULES_KIND, ACCESS_RULES_KEY));
}

static void a_caller_has_the_roles_of_all_its_names(void **state)
{
    assert_ok(change(RULES(PERMISSIONS(P("a", FIND_SERVICES, "a"), P("b", FIND_SERVICES, "b"),
                                       P("c", FIND_SERVICES, "c"), P("b", REGISTER_SERVICES, "b")),
                           BINDINGS(B("a", "cert:x"), B("b", "service:b"), B("c", "anyone"))),
                     &nothing));
    struct chassis_view names[] = {V("cert:x"), V("service:b")};
    const struct access_caller both = {names, 2, true};
    for (const char *s = "abcd"; *s != '\0'; s++) {
        assert_int_equal(
            access_allows(rules, &both,
                          &(struct access_need){ACCESS_FIND_SERVICES, .name = chassis_view(s, 1)}),
            *s != 'd');
    }
    assert_false(can("service:b", ACCESS_REGISTER_SERVICES, "b"));
    struct chassis_buf *why = test_buf();
    const struct access_need need = {ACCESS_WRITE_RECORDS, .name = V("billing/limit")};
    access_explain(rules, &both, &need, why);
    assert_string_equal(why->data,
                        "none of its roles (a, b, c) has 'write' on records 'billing/limit'");
    assert_error(access_refuse(&both, &need, &err), &err, CHASSIS_PERMISSION_DENIED,
                 "caller 'cert:x' has no right 'write' on records 'billing/limit'");
}

static void the_built_in_roles(void **state)
{
    assert_ok(change(RULES(BINDINGS(B("viewer", "user:v"), B("operator", "user:o"))), &nothing));
    for (enum access_right r = ACCESS_READ_RECORDS; r < ACCESS_RIGHTS; r++) {
        assert_true(can("user:o", r, "*"));
        assert_int_equal(can("user:v", r, "*"),
                         r == ACCESS_READ_RECORDS || r == ACCESS_FIND_SERVICES ||
                             r == ACCESS_CONSUME_STREAMS || r == ACCESS_READ_ROUTES);
        struct chassis_view name = V("user:v");
        assert_false(access_allows(rules, &(struct access_caller){&name, 1, true},
                                   &(struct access_need){r, .name = name}));
    }
    assert_error(change(RULES(BINDINGS(B("operator", "anyone"))), &nothing), &err,
                 CHASSIS_INVALID_ARGUMENT, "cannot be given to anyone");
    assert_error(change(RULES(PERMISSIONS(P("viewer", WRITE_RECORDS, "*"))), &nothing), &err,
                 CHASSIS_INVALID_ARGUMENT, "built in");
}

static void a_binding_counts_while_its_token_exists(void **state)
{
    static const uint8_t hash[ACCESS_HASH_LEN] = {7}, other[ACCESS_HASH_LEN] = {8};
    struct access_token token = {V("ci"), chassis_view(hash, sizeof hash), 0};
    const struct access_rules one = {.tokens = &token, .n_tokens = 1};
    assert_ok(change(RULES(BINDINGS(B("viewer", "token:ci"))), &nothing));
    assert_false(can("token:ci", ACCESS_READ_RECORDS, "k"));
    assert_ok(change(&one, &nothing));
    assert_true(can("token:ci", ACCESS_READ_RECORDS, "k"));
    assert_view_text(access_token_by_hash(rules, hash)->name, "ci");
    assert_null(access_token_by_hash(rules, other));
    assert_error(change(&one, &nothing), &err, CHASSIS_ALREADY_EXISTS, "'ci'");
    assert_ok(change(&nothing, &one));
    assert_false(can("token:ci", ACCESS_READ_RECORDS, "k"));
    assert_null(access_token_by_hash(rules, hash));
}

static void only_the_callers_own_permissions_change_its_fingerprint(void **state)
{
    struct chassis_view name = V("cert:a");
    const struct access_caller caller = {&name, 1, true};
    assert_ok(change(RULES(PERMISSIONS(P("a", FIND_SERVICES, "x")), BINDINGS(B("a", "cert:a"))),
                     &nothing));
    uint64_t before = access_fingerprint(rules, &caller, ACCESS_FIND_SERVICES);
    assert_ok(change(RULES(PERMISSIONS(P("b", FIND_SERVICES, "y"), P("a", CALL_SERVICES, "y")),
                           BINDINGS(B("b", "cert:b"))),
                     &nothing));
    assert_int_equal(access_fingerprint(rules, &caller, ACCESS_FIND_SERVICES), before);
    assert_ok(change(RULES(PERMISSIONS(P("a", FIND_SERVICES, "y"))),
                     RULES(PERMISSIONS(P("a", FIND_SERVICES, "x")))));
    assert_int_not_equal(access_fingerprint(rules, &caller, ACCESS_FIND_SERVICES), before);
}

static void change_streams_include_their_dead_letters(void **state)
{
    struct chassis_view name = V("blueprint");
    assert_ok(change(RULES(.change_streams = &name, .n_change_streams = 1), &nothing));
    assert_true(access_is_change_stream(rules, name) &&
                access_is_change_stream(rules, V("blueprint.g.dead")) &&
                access_is_change_stream(rules, V("drasi.dead")) &&
                access_is_change_stream(rules, V("drasi.dead.g.dead")));
    assert_false(access_is_change_stream(rules, V("blueprint2")) ||
                 access_is_change_stream(rules, V("blueprints.g.dead")) ||
                 access_is_change_stream(rules, V("blue")));
}

static void bad_changes_are_refused(void **state)
{
    const int bad = CHASSIS_INVALID_ARGUMENT;
    assert_error(change(RULES(PERMISSIONS(P("a b", READ_RECORDS, "k"))), &nothing), &err, bad,
                 "no name of a role");
    assert_error(change(RULES(PERMISSIONS(P("a", READ_RECORDS, ""))), &nothing), &err, bad,
                 "1 to 512");
    assert_error(change(RULES(PERMISSIONS(P("a", READ_RECORDS, test_repeat("x", 513)))), &nothing),
                 &err, bad, "1 to 512");
    assert_error(change(RULES(PERMISSIONS(P("a", READ_ROUTES, "shop*"))), &nothing), &err, bad,
                 "'*.suffix'");
    assert_error(change(RULES(PERMISSIONS(P("a", NO_RIGHT, "k"))), &nothing), &err, bad,
                 "not known");
    assert_error(change(RULES(BINDINGS(B("a", "ann"))), &nothing), &err, bad, "no caller");
    assert_error(change(RULES(BINDINGS(B("a", "cert:"))), &nothing), &err, bad, "no caller");
    assert_error(change(&nothing, RULES(PERMISSIONS(P("a", READ_RECORDS, "k")))), &err,
                 CHASSIS_NOT_FOUND, "no permission");
    assert_error(change(&nothing, RULES(BINDINGS(B("a", "anyone")))), &err, CHASSIS_NOT_FOUND,
                 "not bound");
    struct access_rules *none = NULL;
    assert_int_equal(access_rules_parse(V("\x12\x05\x0a"), &none, NULL), CHASSIS_MALFORMED);
    assert_int_equal(access_rules_parse(V("\x08\x03"), &none, NULL), CHASSIS_MALFORMED);
}

static void a_deleted_role_takes_its_bindings_along(void **state)
{
    assert_ok(change(RULES(PERMISSIONS(P("a", READ_RECORDS, "k"), P("b", READ_RECORDS, "k"),
                                       P("a", READ_RECORDS, "k")),
                           BINDINGS(B("a", "cert:x"), B("b", "cert:y"))),
                     &nothing));
    assert_int_equal(rules->n_permissions, 2);
    assert_ok(change(&nothing, RULES(PERMISSIONS(P("a", NO_RIGHT, "")))));
    assert_true(rules->n_permissions == 1 && rules->n_bindings == 1 &&
                can("cert:y", ACCESS_READ_RECORDS, "k"));
}

static void full_rules_can_still_be_switched(void **state)
{
    enum { N = 500 };
    struct access_permission *many = test_alloc(N * sizeof *many);
    for (unsigned i = 0; i < N; i++) {
        many[i] = (struct access_permission)P("r", READ_RECORDS, test_printf("%0500u", i));
    }
    assert_ok(change(RULES(.permissions = many, .n_permissions = N), &nothing));
    for (size_t len = 512, i = 0; len != 0; i++) {
        many[0].pattern = V(test_repeat(test_printf("%c", 'A' + (int)(i % 50)), len));
        len /= change(RULES(.permissions = many, .n_permissions = 1), &nothing) == 0 ? 1 : 2;
    }
    assert_error(err.code, &err, CHASSIS_RESOURCE_EXHAUSTED, "the limit is 262144");
    assert_ok(change(RULES(.mode = ACCESS_ON), &nothing));
    assert_int_equal(rules->mode, ACCESS_ON);
}

/* The line that would give the caller this right on records, or "" if none is suggested. */
static const char *suggest_line(const char *caller, enum access_right right, const char *pattern)
{
    struct access_need need = access_need_of_pattern(right, V(pattern), V(""));
    struct chassis_buf out = {0};
    bool suggested = access_suggest_line(V(caller), &need, &out);
    assert_int_equal(suggested, out.len != 0);
    const char *line = out.len != 0 ? test_printf("%.*s", (int)out.len, out.data) : "";
    chassis_buf_fini(&out);
    return line;
}

static void a_line_is_suggested_only_if_it_can_be_pasted(void **state)
{
    const enum access_right read = ACCESS_READ_RECORDS;
    assert_string_equal(suggest_line("cert:app-orders", read, "billing/limit"),
                        "in draft.yaml, give orders rights: [\"read records billing/limit\"]");
    assert_string_equal(suggest_line("cert:app-orders", ACCESS_WRITE_RECORDS, "billing/*"),
                        "in draft.yaml, give orders rights: [\"write records billing/*\"]");
    assert_string_equal(suggest_line("cert:orders", read, "k"), "");
    assert_string_equal(suggest_line("token:app-orders", read, "k"), "");
    assert_string_equal(suggest_line("cert:app-orders", ACCESS_NO_RIGHT, "k"), "");
    assert_string_not_equal(suggest_line("cert:app-orders", read, test_repeat("k", 128)), "");
    const char *odd[] = {"a\"b", "a\\b", "a b", "a\nb", "a\x7f", "ä", test_repeat("k", 129)};
    for (size_t i = 0; i < sizeof odd / sizeof *odd; i++) {
        assert_string_equal(suggest_line("cert:app-orders", read, odd[i]), "");
        assert_string_equal(suggest_line(test_printf("cert:app-%s", odd[i]), read, "k"), "");
    }
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_right_holds_for_its_name_and_for_no_other),
        CASE(a_prefix_covers_narrower_ones),
        CASE(routes_are_named_by_the_end_of_their_host),
        CASE(records_have_types_and_some_are_routes),
        CASE(a_caller_has_the_roles_of_all_its_names),
        CASE(the_built_in_roles),
        CASE(a_binding_counts_while_its_token_exists),
        CASE(only_the_callers_own_permissions_change_its_fingerprint),
        CASE(change_streams_include_their_dead_letters),
        CASE(bad_changes_are_refused),
        CASE(a_deleted_role_takes_its_bindings_along),
        CASE(full_rules_can_still_be_switched),
        CASE(a_line_is_suggested_only_if_it_can_be_pasted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
