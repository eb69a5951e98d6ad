/* Whose extension a name stands for. */
#include "test.h"

#include "draco/catalog/model.h"
#include "draco/rpc/search.h"
#include "unit/draco_catalog/fixture.h"

static struct catalog c;

enum { NONE = -1, AMBIGUOUS = -2 };

static struct chassis_view id_of(unsigned n)
{
    return chassis_view_str(
        chassis_arena_printf(&c.arena, "%u0000000-0000-4000-8000-000000000000", n));
}

static void publish(unsigned n, const char *tenant, const char *name, bool exists)
{
    struct draco_publish command = {
        .target = exists ? id_of(n) : chassis_view(NULL, 0),
        .extension = {id_of(n), chassis_view_str(name), chassis_view_str(tenant)}};
    assert_int_equal(catalog_apply(&c, &draco_publish_layout, &command), 0);
}

static void deactivate(unsigned n)
{
    struct draco_remove command = {.path.extension_id = id_of(n)};
    assert_int_equal(catalog_apply(&c, &draco_remove_layout, &command), 0);
}

static bool is_own(const void *tenant, const struct draco_extension *extension)
{
    return chassis_view_is(extension->tenant, tenant);
}

static int found(const char *tenant, const char *name)
{
    struct draco_extension e;
    int r = draco_catalog_find(c.txn, chassis_view_str(name), is_own, tenant, &c.arena, &e, NULL);
    return r == 0 ? e.id.data[0] - '0' : r == CHASSIS_NOT_FOUND ? NONE : AMBIGUOUS;
}

static void a_name_stays_with_the_tenant_that_had_it_first(void **state)
{
    EXT(SearchRequest) all = EXT_INIT(SEARCH_REQUEST);
    EXT(SearchResponse) page;
    publish(2, "acme", "pdf", false);
    publish(1, "beta", "pdf", false);
    assert_int_equal(found("gamma", "pdf"), 2);
    assert_int_equal(found("gamma", "beta/pdf"), 1);
    assert_int_equal(found("beta", "pdf"), 1);
    deactivate(2);
    assert_int_equal(found("gamma", "pdf"), 2);
    publish(2, "acme", "renamed", true);
    assert_int_equal(found("gamma", "pdf"), NONE);
    assert_int_equal(draco_catalog_search(c.txn, &all, NULL, &c.arena, &page, NULL), 0);
    assert_int_equal(page.total_results, 2);
    publish(3, "acme", "pdf", false);
    assert_int_equal(found("gamma", "pdf"), 3);
}

static void a_name_with_a_slash_passes_for_no_other_tenant(void **state)
{
    publish(1, "beta", "acme/pdf", false);
    assert_int_equal(found("gamma", "acme/pdf"), NONE);
    assert_int_equal(found("gamma", "beta/acme/pdf"), 1);
    assert_int_equal(found("beta", "acme/pdf"), 1);
    publish(2, "acme", "pdf", false);
    assert_int_equal(found("gamma", "acme/pdf"), 2);
}

static void names_of_version_1_keep_their_meaning(void **state)
{
    c.version = 1;
    publish(1, "acme", "shared", false);
    publish(2, "beta", "shared", false);
    publish(3, "acme", "passed", false);
    publish(4, "beta", "passed", false);
    publish(5, "beta", "tools/pdf", false);
    deactivate(3);
    c.version = DRACO_VERSION_2;
    deactivate(1);
    assert_int_equal(found("gamma", "shared"), AMBIGUOUS);
    assert_int_equal(found("gamma", "passed"), 4);
    publish(3, "acme", "passed", true);
    deactivate(4);
    assert_int_equal(found("gamma", "passed"), 4);
    publish(6, "tools", "pdf", false);
    assert_int_equal(found("gamma", "tools/pdf"), 5);
}

static int setup(void **state)
{
    catalog_open(&c);
    return 0;
}

static int teardown(void **state)
{
    catalog_close(&c);
    return 0;
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_name_stays_with_the_tenant_that_had_it_first),
        TEST(a_name_with_a_slash_passes_for_no_other_tenant),
        TEST(names_of_version_1_keep_their_meaning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
