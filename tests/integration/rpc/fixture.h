/* One rig for each test of a file. Results are static: after a failed assertion, their calls end in
 * the teardown. */
#ifndef TESTS_INTEGRATION_RPC_FIXTURE_H
#define TESTS_INTEGRATION_RPC_FIXTURE_H

#include "rig.h"

static struct rig rig;

static inline int start_default_server(void **state)
{
    RIG_START(&rig);
    return 0;
}

static inline int stop_server(void **state)
{
    rig_stop(&rig);
    rig = (struct rig){0};
    return 0;
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, start_default_server, stop_server)
/* For a test that calls RIG_START with its own options. */
#define TEST_OWN_SERVER(f) cmocka_unit_test_teardown(f, stop_server)

#endif
