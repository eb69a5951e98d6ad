/* An adapter with everything it needs, and what tests do to it. */
#ifndef TESTS_FUSE_HAPROXY_SITE_H
#define TESTS_FUSE_HAPROXY_SITE_H

#include "fuse/haproxy/adapter.h"
#include "fuse/haproxy/process.h"
#include "os/os.h"
#include "unit/fuse/fixture.h"

#include "lab.h"

struct site {
    char dir[256], home[300];
    struct chassis_loop *loop;
    struct chassis_pool *pool;
    struct fuse_model *model;
    struct fuse_snapshot *snapshot;
    struct fuse_proxies proxies;
    struct fuse_socket_listener listener;
    struct fuse_statics statics;
    struct fuse_haproxy *haproxy;
    const char *program;
    bool closed;
    uint64_t revision;
    char quarantined[129], words[256];
    unsigned n_quarantined;
    struct lab_servers *servers;
    struct lab_client client;
};
extern struct site site;

/* With n servers of the lab; HAProxy does not run yet. */
void site_begin(unsigned n_servers);
/* In a directory and at a port that are there already. */
void site_begin_at(unsigned n_servers, const char *dir, uint16_t port);
/* Returns when HAProxy has everything. */
void site_open(void);
/* site_begin and site_open, with one route. The first servers are instances of "web". */
void site_start(unsigned n_servers, unsigned n_instances, const struct fuse_route *route);
void site_close(void);
/* Ends HAProxy, too. */
void site_end(void);
int site_tear_down(void **state);
#define SITE_TEST(f) cmocka_unit_test_teardown(f, site_tear_down)
/* Server i is an instance of the service, its pid "<service>-<i>". */
void site_instance(const char *service, unsigned i, enum fuse_instance_state state);
#define site_add_instance(service, i) site_instance(service, i, FUSE_INSTANCE_USABLE)
/* The same at a gRPC address, number i. */
void site_rpc_instance(const char *service, unsigned i, const char *address);
void site_remove_instance(const char *service, unsigned i);
void site_put(const struct fuse_route *route);
void site_delete(const char *name);
/* Until everything said is sent and taken. */
void site_settle(void);
struct fuse_master site_master(void);
/* A GET by the site's client. */
struct lab_answer site_get(const char *path);
/* Versions and refusals as other parts see them. */
struct site_seen {
    bool in_sync;
    char words[256];
    uint64_t refusals;
};
struct site_seen site_see(void);

#endif
