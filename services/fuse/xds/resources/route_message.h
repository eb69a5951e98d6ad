/* One route as Envoy messages: match.c builds the match, action.c the action.
 *
 * Proxyless gRPC clients support fewer fields than Envoy, and reject a whole resource for one
 * unsupported field (gRFC A28, A41, A42, A44; gRPC C core 1.51 xds_route_config.cc;
 * @grpc/grpc-js-xds 1.14 route-config-resource-type.ts). They get equivalent fields instead. Routes
 * that match no gRPC request or need unsupported features are omitted.
 *
 * Threads: any. Ownership: messages live in the arena and borrow from the route. */
#ifndef FUSE_XDS_ROUTE_MESSAGE_H
#define FUSE_XDS_ROUTE_MESSAGE_H

#include "envoy/config/route/v3/route_components.pb-c.h"
#include "fuse/control_plane/route.h"
#include "fuse/xds/resources/message.h"

enum fuse_audience { FUSE_FOR_ENVOY, FUSE_FOR_PROXYLESS };

/* The number of xDS routes ("pieces") needed for this match, all with the same action. A proxyless
 * client never treats an absent header as "not equal", so each inverted header doubles the number.
 * 0 = the route is not for this audience. */
unsigned fuse_match_pieces(const struct fuse_route *route, enum fuse_audience audience);
ROUTE(RouteMatch) * fuse_match_build(const struct fuse_route *route, enum fuse_audience audience,
                                     unsigned piece, struct chassis_arena *arena);
/* A regular expression for exactly this text. */
const char *fuse_match_quote(const char *text, struct chassis_arena *arena);
ROUTE(HeaderMatcher) * fuse_match_header(const char *header, MATCHER(StringMatcher) * value,
                                         struct chassis_arena *arena);
/* Adds a condition. A copy of the match keeps its own list. */
void fuse_match_add_header(ROUTE(RouteMatch) * match, ROUTE(HeaderMatcher) * matcher,
                           struct chassis_arena *arena);
/* Narrows a match for Envoy: the whole value of this header must match the expression too. */
void fuse_match_narrow(ROUTE(RouteMatch) * match, const char *header, const char *regex,
                       struct chassis_arena *arena);
/* The same, but it must not match. */
void fuse_match_exclude(ROUTE(RouteMatch) * match, const char *header, const char *regex,
                        struct chassis_arena *arena);
/* Of a route without a policy, as in HAProxy. */
enum { FUSE_CONNECT_RETRIES = 3, FUSE_HOST_DRAWS = 10 };
#define FUSE_OTHER_HOST "envoy.retry_host_predicates.previous_hosts"
/* The configuration of that extension, which makes a retry draw again if it meets the same instance. */
Google__Protobuf__Any *fuse_action_avoid_tried(struct chassis_arena *arena);
ROUTE(RetryPolicy) * fuse_action_retry_connections(struct chassis_arena *arena);
/* The same action, but with the clusters for WebSockets (names.h) and without mirrors. */
ROUTE(RouteAction) *
    fuse_action_copy_for_websocket(const ROUTE(RouteAction) * action, struct chassis_arena *arena);
/* `side_effects`: of requests that must not be repeated once they were sent. */
ROUTE(RouteAction) * fuse_action_build(const struct fuse_route *route, enum fuse_audience audience,
                                       bool side_effects, struct chassis_arena *arena);

#endif
