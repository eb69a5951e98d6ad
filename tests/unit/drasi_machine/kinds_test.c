/* Every kind of source and reaction says which rights its callers need. */
#include "test.h"

#include "drasi/connectors/connectors.h"

static void every_kind_states_its_rights(void **state)
{
    struct drs_connector_spec spec;
    size_t n = 0;
    for (; drs_connector_kind_at(n, &spec); n++) {
        enum drs_needs needs = drs_connector_needs(&spec);
        /* A source brings data, unless it takes them from a query. */
        bool brings_data = spec.role == DRS_KIND_SOURCE && strcmp(spec.kind, "Query") != 0;
        if (needs == DRS_NEEDS_UNSTATED || (brings_data && needs == DRS_NEEDS_NOTHING)) {
            fail_msg("the row of '%s' in kinds.c states no rights", spec.kind);
        }
    }
    assert_true(n != 0);
}

static void an_unknown_kind_is_open_to_nobody(void **state)
{
    const struct drs_connector_spec spec = {.role = DRS_KIND_SOURCE, .kind = "Later"};
    assert_int_equal(drs_connector_needs(&spec), DRS_NEEDS_UNSTATED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_kind_states_its_rights),
        cmocka_unit_test(an_unknown_kind_is_open_to_nobody),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
