/* Access rules in the state machine: commands are checked when they are applied. */
#include "kv_fixture.h"

#include "base/wire.h"
#include "blueprint/access/advice.h"
#include "blueprint/key_value/prefix.h"
#include "blueprint/service_discovery/records.h"

static struct chassis_store *store;
static struct replica_schema schema;
static struct bp_rules cache;
static struct chassis_buf result;

static int setup(void **state)
{
    store = array_store_of(&bp_schema);
    schema = bp_schema;
    schema.data = &cache;
    bp_rules_init(&cache);
    return 0;
}

static int teardown(void **state)
{
    chassis_store_close(store);
    bp_rules_fini(&cache);
    chassis_buf_fini(&result);
    return 0;
}

static int apply(const struct record_layout *layout, const void *command)
{
    struct chassis_buf *encoded = test_buf();
    struct chassis_txn *txn;
    uint32_t version =
        layout->id == bp_kv_delete_prefix_layout.id ? BP_VERSION_DELETE_PREFIX : BP_VERSION_ACCESS;
    assert_null(record_encode(layout, version, command, encoded));
    assert_ok(chassis_store_begin(store, true, &txn, NULL));
    chassis_buf_clear(&result);
    const struct chassis_entry entry = {
        .time_ns = 1000, .command = chassis_buf_view(encoded), .version = version};
    int r = replica_apply(&schema, txn, &entry, &result);
    assert_ok(chassis_txn_commit(txn, NULL));
    return r;
}

static struct chassis_view encoded(const struct access_rules *rules)
{
    struct chassis_buf *out = test_buf();
    access_rules_encode(rules, out);
    return chassis_buf_view(out);
}

static void set_mode(enum access_mode mode)
{
    assert_ok(apply(&bp_access_change_layout,
                    &(struct bp_access_change){.add = encoded(&(struct access_rules){.mode = mode}),
                                               .sets_mode = true}));
}

/* For the role "ann" of cert:ann. */
static void grant(bool granted, enum access_right right, const char *pattern)
{
    struct access_permission p = {V("ann"), V(pattern), .right = right};
    struct access_binding b = {V("ann"), .caller = V("cert:ann")};
    struct chassis_view rows = encoded(&(struct access_rules){
        .permissions = &p, .n_permissions = 1, .bindings = &b, .n_bindings = granted});
    assert_ok(apply(&bp_access_change_layout,
                    &(struct bp_access_change){.add = granted ? rows : V(""),
                                               .remove = granted ? V("") : rows}));
}

static const struct bp_caller_name name_of_ann = {{(const uint8_t *)"cert:ann", 8}};
static const struct bp_caller ann = {false, {&name_of_ann, 1}};

static int write_as(struct bp_caller caller, const char *key)
{
    return apply(&bp_kv_checked_write_layout,
                 &(struct bp_kv_checked_write){caller, {.op = {SET(key, "v")}}});
}

static void a_write_meets_the_rules_that_hold_when_it_is_applied(void **state)
{
    assert_ok(write_as(ann, "orders/1"));
    set_mode(ACCESS_DRY_RUN);
    assert_ok(write_as(ann, "orders/1"));
    set_mode(ACCESS_ON);
    assert_int_equal(write_as(ann, "orders/1"), CHASSIS_PERMISSION_DENIED);
    assert_contains(result.data, "caller 'cert:ann' has no right 'write' on records 'orders/1'");
    assert_ok(write_as((struct bp_caller){.exempt = true}, "orders/1"));
    grant(true, ACCESS_WRITE_RECORDS, "orders/*");
    assert_ok(write_as(ann, "orders/1"));
    grant(false, ACCESS_WRITE_RECORDS, "orders/*");
    assert_int_equal(write_as(ann, "orders/1"), CHASSIS_PERMISSION_DENIED);
}

static void a_node_that_is_behind_gets_no_unchecked_command_through(void **state)
{
    const struct bp_kv_write write = {.op = {SET("k", "v")}};
    const struct bp_kv_txn txn = {.success = {&write.op, 1}};
    const struct bp_sd_register reg = {
        .pid = V("p"), .name = V("orders"), .nonce = V("0123456789abcdef")};
    assert_ok(apply(&bp_kv_write_layout, &write));
    set_mode(ACCESS_ON);
    assert_int_equal(apply(&bp_kv_write_layout, &write), CHASSIS_UNAVAILABLE);
    assert_int_equal(apply(&bp_kv_txn_layout, &txn), CHASSIS_UNAVAILABLE);
    assert_int_equal(apply(&bp_sd_register_layout, &reg), CHASSIS_UNAVAILABLE);
    assert_ok(apply(&bp_kv_write_layout, &(struct bp_kv_write){.op = {.kind = V(BP_KV_VALUE_KIND),
                                                                      .key = V("leader")}}));
    assert_int_equal(
        apply(&bp_sd_checked_register_layout, &(struct bp_sd_checked_register){ann, reg}),
        CHASSIS_PERMISSION_DENIED);
    grant(true, ACCESS_REGISTER_SERVICES, "orders");
    assert_ok(apply(&bp_sd_checked_register_layout, &(struct bp_sd_checked_register){ann, reg}));
}

static void a_store_from_a_checkpoint_brings_its_rules(void **state)
{
    set_mode(ACCESS_ON);
    cache.none = true; /* as of the store before */
    bp_rules_restored(&cache);
    assert_int_equal(write_as(ann, "k"), CHASSIS_PERMISSION_DENIED);
    assert_true(bp_rules_pending(&cache));
}

static void a_transaction_needs_all_that_it_may_touch(void **state)
{
    const struct bp_kv_compare compare = {BP_KV_TARGET_EXISTS, V(KIND), .key = V("compared")};
    const struct bp_kv_op set = {SET("written", "v")},
                          get = {BP_KV_OP_GET, V(KIND), .key = V("got")};
    const struct bp_kv_checked_txn txn = {
        ann, {.compare = {&compare, 1}, .success = {&set, 1}, .failure = {&get, 1}}};
    const struct {
        enum access_right right;
        const char *key;
    } needs[] = {{ACCESS_READ_RECORDS, "compared"},
                 {ACCESS_WRITE_RECORDS, "written"},
                 {ACCESS_READ_RECORDS, "got"}};
    set_mode(ACCESS_ON);
    for (size_t i = 0; i < TEST_COUNT(needs); i++) {
        assert_int_equal(apply(&bp_kv_checked_txn_layout, &txn), CHASSIS_PERMISSION_DENIED);
        assert_contains(result.data, needs[i].key);
        grant(true, needs[i].right, needs[i].key);
    }
    assert_ok(apply(&bp_kv_checked_txn_layout, &txn));
}

static void the_deletion_of_a_prefix_needs_both_rights_on_all_of_it(void **state)
{
    struct bp_kv_delete_prefix c = {V(KIND), V("shop/"), .has_caller = true, .caller = ann};
    set_mode(ACCESS_ON);
    grant(true, ACCESS_WRITE_RECORDS, "shop/a");
    assert_int_equal(apply(&bp_kv_delete_prefix_layout, &c), CHASSIS_PERMISSION_DENIED);
    grant(true, ACCESS_WRITE_RECORDS, "shop/*");
    assert_int_equal(apply(&bp_kv_delete_prefix_layout, &c), CHASSIS_PERMISSION_DENIED);
    grant(true, ACCESS_READ_RECORDS, "shop/*");
    assert_ok(apply(&bp_kv_delete_prefix_layout, &c));
    c.has_caller = false;
    assert_int_equal(apply(&bp_kv_delete_prefix_layout, &c), CHASSIS_UNAVAILABLE);
}

static void no_rules_can_be_made_while_an_older_node_is_a_member(void **state)
{
    assert_non_null(record_encode(&bp_access_change_layout, BP_VERSION_ACCESS - 1,
                                  &(struct bp_access_change){0}, test_buf()));
}

/* ---- denials ---- */

static struct chassis_view report_of(const char *caller, enum access_right right,
                                     const char *pattern)
{
    struct chassis_buf *denial = test_buf(), *report = test_buf();
    wire_append_bytes(denial, 1, V(caller));
    wire_append_varint(denial, 2, right);
    wire_append_bytes(denial, 3, V(pattern));
    wire_append_bytes(report, 1, chassis_buf_view(denial));
    return chassis_buf_view(report);
}

static void deny(const char *caller, enum access_right right, const char *pattern)
{
    assert_ok(apply(&bp_access_denials_layout,
                    &(struct bp_access_denials){.report = report_of(caller, right, pattern)}));
}

static int count_one(const struct bp_kv_version *v, void *n)
{
    ++*(unsigned *)n;
    return 0;
}

static unsigned denials(void)
{
    unsigned n = 0;
    struct chassis_txn *txn = begin_read(store);
    assert_ok(
        bp_kv_list(txn, &(struct bp_kv_range){.kind = V(BP_DENIAL_KIND)}, count_one, &n, NULL));
    chassis_txn_abort(txn);
    return n;
}

static void denials_are_bounded_and_go_when_they_are_allowed(void **state)
{
    set_mode(ACCESS_DRY_RUN);
    for (unsigned i = 0; i < 20; i++) {
        deny("cert:ann", ACCESS_WRITE_RECORDS, test_printf("orders/%u", i));
        deny("cert:ann", ACCESS_FIND_SERVICES, "billing");
    }
    deny("nobody", ACCESS_FIND_SERVICES, "billing");
    assert_int_equal(denials(), BP_DENIALS_OF_DIRECTORY_MAX + 1);
    grant(true, ACCESS_WRITE_RECORDS, "orders/*");
    deny("cert:ann", ACCESS_WRITE_RECORDS, "orders/late");
    assert_int_equal(denials(), 1);
    for (unsigned i = 0; i < BP_DENIALS_OF_CALLER_MAX + 5; i++) {
        deny("anyone", ACCESS_FIND_SERVICES, test_printf("s%u", i));
    }
    deny("cert:bob", ACCESS_FIND_SERVICES, "billing");
    assert_int_equal(denials(), BP_DENIALS_OF_CALLER_MAX + 2);
    assert_ok(apply(&bp_access_denials_layout, &(struct bp_access_denials){.clear = true}));
    assert_int_equal(denials(), 0);
}

static void flood(const char *service)
{
    struct chassis_buf *report = test_buf();
    for (unsigned i = 0; i < BP_DENIALS_OF_PERMISSION_MAX + 5; i++) {
        chassis_buf_append_view(
            report, report_of(test_printf("cert:c%u", i), ACCESS_CALL_SERVICES, service));
    }
    assert_ok(apply(&bp_access_denials_layout,
                    &(struct bp_access_denials){.report = chassis_buf_view(report)}));
}

static void services_that_flood_leave_room_for_the_denials_of_others(void **state)
{
    const struct access_rules none = {0};
    const enum access_right call = ACCESS_CALL_SERVICES;
    struct bp_denial_keys keys;
    set_mode(ACCESS_ON);
    flood("loud");
    deny("cert:ann", call, "quiet");
    assert_int_equal(denials(), BP_DENIALS_OF_PERMISSION_MAX + 1);

    struct chassis_txn *txn = begin_read(store);
    assert_ok(bp_denial_keys_read(txn, &keys, NULL));
    chassis_txn_abort(txn);
    assert_true(bp_denials_are_full(&keys));
    assert_true(bp_denials_have_news(&keys, &none, report_of("cert:bob", call, "quiet")));
    assert_false(bp_denials_have_news(&keys, &none, report_of("cert:ann", call, "quiet")));
    assert_false(bp_denials_have_news(&keys, &none, report_of("cert:bob", call, "loud")));
    bp_denial_keys_fini(&keys);

    for (unsigned i = 0; i < 10; i++) {
        flood(test_printf("loud%u", i));
    }
    deny("cert:c1", ACCESS_READ_RECORDS, "k");
    assert_int_equal(denials(), BP_DENIALS_OF_RIGHT_MAX + 1);
}

static const char *advice(const char *caller, enum access_right right, const char *pattern)
{
    struct access_binding bindings[] = {{V("admins"), .caller = V("cert:a")},
                                        {V("admins"), .caller = V("cert:b")},
                                        {V("shop"), .caller = V("cert:shop.example")},
                                        {V("shop"), .caller = V("service:shop")}};
    const struct access_rules rules = {.bindings = bindings, .n_bindings = TEST_COUNT(bindings)};
    char *commands[BP_ADVICE_MAX];
    size_t n = bp_access_advice(&rules, &(struct bp_denial){V(caller), V(pattern), .right = right},
                                test_arena(), commands);
    struct chassis_buf *all = test_buf();
    for (size_t i = 0; i < n; i++) {
        chassis_buf_printf(all, "%s%s", i != 0 ? "; " : "", commands[i] + strlen("dctl access "));
    }
    return (const char *)all->data;
}

static void the_advice_gives_no_more_than_was_asked_for(void **state)
{
    const enum access_right find = ACCESS_FIND_SERVICES;
    assert_string_equal(advice("cert:shop.example", find, "x"), "role grant shop find services x");
    assert_string_equal(advice("cert:a", find, "x"), "role grant a find services x; bind a cert:a");
    assert_string_equal(advice("token:admins", find, "x"),
                        "role grant token.admins find services x; bind token.admins token:admins");
    assert_string_equal(
        advice("cert:operator", find, "x"),
        "role grant cert.operator find services x; bind cert.operator cert:operator");
    assert_string_equal(
        advice("user:a b", find, "-'$(x)*"),
        "role grant user.a_b find services -- '-'\\''$(x)*'; bind user.a_b 'user:a b'");
    assert_string_equal(advice("token:t", ACCESS_REGISTER_SERVICES, "s"),
                        "role grant t register services s; bind t token:t; bind t service:s");
    /* A certificate comes with every call, so the token that others receive gets no role. */
    assert_string_equal(advice("cert:a", ACCESS_REGISTER_SERVICES, "s"),
                        "role grant a register services s; bind a cert:a");
}

static void the_right_expose_is_unknown_beside_an_older_node(void **state)
{
    struct access_permission p = {V("ann"), V("s"), .right = ACCESS_EXPOSE_SERVICES};
    const struct access_rules rules = {.permissions = &p, .n_permissions = 1};
    assert_int_equal(
        apply(&bp_access_change_layout, &(struct bp_access_change){.add = encoded(&rules)}),
        CHASSIS_INVALID_ARGUMENT);
    assert_contains(result.data, "the right is not known");
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_write_meets_the_rules_that_hold_when_it_is_applied),
        CASE(a_node_that_is_behind_gets_no_unchecked_command_through),
        CASE(a_store_from_a_checkpoint_brings_its_rules),
        CASE(a_transaction_needs_all_that_it_may_touch),
        CASE(the_deletion_of_a_prefix_needs_both_rights_on_all_of_it),
        CASE(no_rules_can_be_made_while_an_older_node_is_a_member),
        CASE(the_right_expose_is_unknown_beside_an_older_node),
        CASE(denials_are_bounded_and_go_when_they_are_allowed),
        CASE(services_that_flood_leave_room_for_the_denials_of_others),
        CASE(the_advice_gives_no_more_than_was_asked_for),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
