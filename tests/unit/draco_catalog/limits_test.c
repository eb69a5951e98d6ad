/* The limits of the catalog and of agent tokens. */
#include "test.h"

#include "draco/catalog/model.h"
#include "draco/rpc/search.h"
#include "draco/identity/model.h"
#include "unit/draco_catalog/fixture.h"

static struct catalog c;

#define TEXT_OF(...) chassis_view_str(chassis_arena_printf(&c.arena, __VA_ARGS__))
#define ID(n)        TEXT_OF("%08u-0000-4000-8000-000000000000", n)

static void assert_limit(int status, const char *text)
{
    assert_int_equal(status, CHASSIS_FAILED_PRECONDITION);
    assert_non_null(strstr((const char *)c.result.data, text));
}

static int publish(unsigned extension, unsigned from, unsigned n, int notes_bytes)
{
    struct draco_version *versions = chassis_arena_alloc(&c.arena, n * sizeof *versions + 1);
    for (unsigned i = 0; i < n; i++) {
        versions[i] = (struct draco_version){.id = ID(from + i),
                                             .version = TEXT_OF("1.%u", from + i),
                                             .release_notes = TEXT_OF("%*s", notes_bytes, "")};
    }
    struct draco_publish command = {
        .extension = {.id = ID(extension), .name = TEXT_OF("e%05u", extension)},
        .versions = {versions, n}};
    return catalog_apply(&c, &draco_publish_layout, &command);
}

static void a_full_catalog_refuses_more_and_can_be_searched(void **state)
{
    EXT(SearchRequest) request = EXT_INIT(SEARCH_REQUEST);
    EXT(SearchResponse) page;
    catalog_open(&c);
    for (unsigned i = 0; i < DRACO_EXTENSIONS_MAX; i++) {
        assert_int_equal(publish(i, 0, 0, 0), 0);
    }
    assert_limit(publish(DRACO_EXTENSIONS_MAX, 0, 0, 0), "limit is 10000");
    assert_int_equal(publish(1, 0, 600, 0), 0);
    assert_int_equal(publish(1, 0, 1000, 0), 0);
    assert_limit(publish(1, 1000, 1, 0), "limit is 1000");
    assert_int_equal(publish(2, 0, 120, 16384), 0);
    assert_limit(publish(2, 120, 8, 16384), "limit is 2097152");
    request.page_index = 999;
    assert_int_equal(draco_catalog_search(c.txn, &request, NULL, &c.arena, &page, NULL), 0);
    assert_int_equal(page.total_results, DRACO_EXTENSIONS_MAX);
    assert_string_equal(page.results[9]->name, "e09999");
    assert_int_equal(catalog_apply(&c, &draco_remove_layout,
                                   &(struct draco_remove){.path.extension_id = ID(7U)}),
                     0);
    c.version = 1;
    assert_limit(publish(DRACO_EXTENSIONS_MAX, 0, 0, 0), "limit is 10000");
    c.version = DRACO_VERSION_2;
    assert_int_equal(publish(DRACO_EXTENSIONS_MAX, 0, 0, 0), 0);
    assert_limit(publish(7, 0, 0, 0), "limit is 10000");
    catalog_close(&c);
}

static int add_token(unsigned n, const char *tenant)
{
    struct draco_token token = {
        .id = ID(n), .tenant = chassis_view_str(tenant), .expires_s = c.now_s + 86400};
    return catalog_apply(&c, &draco_token_layout, &token);
}

static void tokens_that_are_over_make_room_and_stay_refused(void **state)
{
    catalog_open(&c);
    const struct draco_caller first = {.token_id = ID(0U)}, second = {.token_id = ID(1U)};
    for (unsigned i = 0; i < DRACO_TENANT_TOKENS_MAX; i++) {
        assert_int_equal(add_token(i, "acme"), 0);
    }
    assert_limit(add_token(9000, "acme"), "of one tenant");
    assert_int_equal(add_token(9001, "beta"), 0);
    assert_int_equal(
        catalog_apply(&c, &draco_revoke_layout, &(struct draco_revoke){.id = first.token_id}), 0);
    c.now_s = 7200;
    assert_int_equal(add_token(9002, "acme"), 0);
    assert_limit(add_token(9003, "acme"), "of one tenant");
    assert_int_equal(draco_caller_check(c.txn, &first, NULL), CHASSIS_UNAUTHENTICATED);
    assert_int_equal(draco_caller_check(c.txn, &second, NULL), 0);
    c.now_s = 86400;
    assert_int_equal(add_token(9003, "acme"), 0);
    assert_int_equal(draco_caller_check(c.txn, &second, NULL), CHASSIS_UNAUTHENTICATED);
    catalog_close(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_full_catalog_refuses_more_and_can_be_searched),
        cmocka_unit_test(tokens_that_are_over_make_room_and_stay_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
