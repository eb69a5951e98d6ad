/* A model with a few routes and instances, and what is made of it, as JSON.
 *
 * Expected JSON is written with single quotes. */
#ifndef TESTS_FUSE_XDS_WORLD_H
#define TESTS_FUSE_XDS_WORLD_H

#include "envoy/config/route/v3/route.pb-c.h"
#include "fuse/xds/resources/resources.h"
#include "test.h"
#include "unit/fuse/fixture.h"

struct world {
    struct fuse_model *model;
    struct fuse_snapshot *snapshot;
    struct fuse_statics statics;
    struct fuse_resource_source source;
    uint64_t revision; /* of the last resource */
};
extern struct world world;

/* For cmocka: node group "edge"; listeners "default" (all groups), "tls" (secret "front") and
 * "elsewhere" (group "core"); secrets "front" (with CA) and "plain". */
int world_set_up(void **state);
int world_tear_down(void **state);
#define TEST(name) cmocka_unit_test_setup_teardown(name, world_set_up, world_tear_down)

/* One route, with one target "service echo" and HTTP/2 unless `from` has targets; its host is "*" and
 * its path "/" unless given. */
void world_put(uint64_t version, const struct fuse_route *from);
#define world_route(version, ...) world_put(version, &(struct fuse_route){__VA_ARGS__})
/* The same for a route as users write it. */
void world_put_json(uint64_t version, const char *json);
void world_instance(uint64_t revision, const char *service, const char *pid,
                    const char *rpc_address, const char *http_address);

/* Its bytes; the test fails if it does not exist. */
struct chassis_view world_bytes(enum fuse_type type, const char *name);
bool world_exists(enum fuse_type type, const char *name);
const char *world_json(enum fuse_type type, const char *name);
const char *world_cluster_json(struct chassis_view bytes);
/* Route number i of virtual host number h: which requests, what becomes of them. The first
 * route of a socket listener, which refuses dot segments, has the number -1. Routes for WebSockets do not count. */
Envoy__Config__Route__V3__Route *world_route_of(const char *configuration, size_t h, size_t i);
const char *world_match(const char *configuration, size_t h, size_t i);
const char *world_action(const char *configuration, size_t h, size_t i);

#define assert_json(json, expected)           assert_string_equal(json, test_json("%s", expected))
#define assert_has(json, part)                assert_contains(json, test_json("%s", part))
#define assert_resource(type, name, expected) assert_json(world_json(type, name), expected)

/* The part of a retry policy that makes it choose another instance. */
#define ELSEWHERE                                                                                  \
    "'retryHostPredicate':[{'name':'envoy.retry_host_predicates.previous_hosts','typedConfig':{'@" \
    "type':'type.googleapis.com/"                                                                  \
    "envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate'}}],'"                   \
    "hostSelectionRetryMaxAttempts':'10'"

/* Fields of a struct fuse_route that come in pairs. */
#define EXACT(text)  .path_kind = FUSE_PATH_EXACT, .path = (text)
#define PREFIX(text) .path_kind = FUSE_PATH_PREFIX, .path = (text)
#define REGEX(text)  .path_kind = FUSE_PATH_REGEX, .path = (text)
#define LIST(field, type, ...)                                                                     \
    .field = (type[]){__VA_ARGS__}, .n_##field = TEST_COUNT(((type[]){__VA_ARGS__}))
#define METHODS(...)   LIST(methods, const char *, __VA_ARGS__)
#define LISTENERS(...) LIST(listeners, const char *, __VA_ARGS__)
#define GROUPS(...)    LIST(groups, const char *, __VA_ARGS__)
#define TARGETS(...)   LIST(targets, struct fuse_target, __VA_ARGS__)

#endif
