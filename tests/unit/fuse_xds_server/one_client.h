/* The fixture of tests that need one server and one client, `c`. */
#ifndef TESTS_FUSE_XDS_SERVER_ONE_CLIENT_H
#define TESTS_FUSE_XDS_SERVER_ONE_CLIENT_H

#include "rig.h"

static struct rig rig;
static struct client c;

/* A new stream replaces the one that `c` has. */
static inline void new_stream(enum fuse_xds_protocol protocol)
{
    client_close(&c);
    client_open(&c, &rig, protocol, "", "a");
}

static inline int set_up(void **state)
{
    rig_start(&rig, true);
    return 0;
}

static inline int tear_down(void **state)
{
    client_close(&c);
    rig_stop(&rig);
    return 0;
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

#endif
