/* A route's filters as Envoy's messages.
 *
 * Every socket listener has Envoy's HTTP filters for addresses, CORS, rate limits, bodies, authorization, sticky cookies and
 * compression. They do nothing until a route configures them.
 * Threads: any. Ownership: messages live in the arena and borrow from the route. */
#ifndef FUSE_XDS_FILTERS_H
#define FUSE_XDS_FILTERS_H

#include "envoy/config/common/mutation_rules/v3/mutation_rules.pb-c.h"
#include "envoy/extensions/filters/network/http_connection_manager/v3/http_connection_manager.pb-c.h"
#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/logins.h"
#include "fuse/xds/resources/resources.h"
#include "fuse/xds/resources/route_message.h"

#define MUTATION            Envoy__Config__Common__MutationRules__V3__HeaderMutation
#define MUTATION_NEW(arena) ENVOY_NEW(arena, config__common__mutation_rules__v3__header_mutation)
#define MUTATION_ACTION(NAME)                                                                      \
    ENVOY__CONFIG__COMMON__MUTATION_RULES__V3__HEADER_MUTATION__ACTION_##NAME

/* filters.c */
MATCHER(StringMatcher) * fuse_filters_match_regex(const char *regex, struct chassis_arena *arena);
/* The size in RE2 of the expression for a header's spellings (forwarding.h). Envoy refuses more than 100,
 * of which each expression takes a few by itself. */
size_t fuse_filters_count_steps(const char *name);
enum { FUSE_STEPS_MAX = 90 };
/* Removes the headers whose whole name matches. */
MUTATION *fuse_filters_remove_matching(const char *regex, struct chassis_arena *arena);
/* Removes a header, in all its spellings (forwarding.h). */
MUTATION *fuse_filters_remove_spellings(const char *name, struct chassis_arena *arena);
/* Sets the action of a route that redirects or responds. */
void fuse_filters_redirect(ROUTE(Route) * to, const struct fuse_redirect *redirect,
                           const struct fuse_route *route, const struct fuse_entrance *entrance,
                           struct chassis_arena *arena);
void fuse_filters_respond(ROUTE(Route) * to, const struct fuse_respond *respond,
                          struct chassis_arena *arena);
/* Rewrites and mirrors. */
void fuse_filters_of_action(ROUTE(RouteAction) * to, const struct fuse_route *route,
                            struct chassis_arena *arena);
/* `of_target` is for a target that the proxy answers for, and otherwise NULL. */
void fuse_filters_headers(ROUTE(Route) * to, const struct fuse_filters *filters,
                          const struct fuse_headers *of_target, struct chassis_arena *arena);
/* Adds what Envoy's filter for CORS leaves out where the proxy answers itself. */
void fuse_filters_allow_origin(ROUTE(Route) * to, const struct fuse_cors *cors,
                               struct chassis_arena *arena);
void fuse_filters_target_headers(ROUTE(WeightedCluster__ClusterWeight) * to,
                                 const struct fuse_headers *headers, struct chassis_arena *arena);

/* http_filters.c */
/* Puts the HTTP filters before the router, which is the only one so far. Upgrades get the same
 * ones, except the limit of bodies. */
void fuse_http_filters_add(HTTP(HttpConnectionManager) * http, struct chassis_arena *arena);
void fuse_http_filters_of_host(ROUTE(VirtualHost) * to, struct chassis_arena *arena);
/* `removed` are the headers that the logins of other routes set (logins.h). */
void fuse_http_filters_configure(ROUTE(Route) * to, const struct fuse_route *route,
                                 const struct fuse_socket_listener *listener,
                                 struct fuse_header_names removed, struct chassis_arena *arena);
/* A regular expression for the values of Origin that this entry of `cors` allows. */
const char *fuse_http_filters_origin(const char *origin, struct chassis_arena *arena);

/* guards.c: the configurations of the HTTP filters rbac and buffer */
const ProtobufCMessage *fuse_allowed_of_listener(struct chassis_arena *arena);
const ProtobufCMessage *fuse_allowed_of_route(const struct fuse_filters *filters,
                                              const struct fuse_socket_listener *listener,
                                              struct chassis_arena *arena);
const ProtobufCMessage *fuse_body_limit_of_listener(struct chassis_arena *arena);
/* Of a route or a virtual host; 0 turns the filter off. */
const ProtobufCMessage *fuse_body_limit_of(uint32_t bytes_max, struct chassis_arena *arena);

/* auth.c: the configurations of that HTTP filter */
const ProtobufCMessage *fuse_auth_of_listener(struct chassis_arena *arena);
/* For the filter header_mutation before it: removes the client's own copies of the headers that the
 * server sets, and `removed`. `auth` may be NULL. NULL if there are none. */
const ProtobufCMessage *fuse_auth_removals(const struct fuse_auth *auth,
                                           struct fuse_header_names removed,
                                           struct chassis_arena *arena);
const ProtobufCMessage *fuse_auth_off(struct chassis_arena *arena);
const ProtobufCMessage *fuse_auth_of_route(const struct fuse_route *route,
                                           struct chassis_arena *arena);

#endif
