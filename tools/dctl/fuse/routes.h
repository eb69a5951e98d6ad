/* Routes as people write them: YAML or JSON files, options; and what Fuse says about them.
 *
 * Threads: one at a time. Ownership: results live in dctl->arena.
 */
#ifndef DCTL_ROUTES_H
#define DCTL_ROUTES_H

#include "core/control_plane/networking/v1/networking.chassis.h"
#include "draft/routing/v1/routing.chassis.h"
#include "cli/value.h"

typedef Core__ControlPlane__Networking__V1__Route route_message;
typedef Core__ControlPlane__Networking__V1__RouteMatch route_match;
typedef Draft__Routing__V1__Problem route_problem;
typedef Draft__Routing__V1__RouteState route_state;
typedef Draft__Routing__V1__TargetState target_state;

struct dctl_routes {
    route_message **items;
    size_t n;
};

/* route_file.c: every route of a file ("-" = standard input): documents of YAML, values of JSON, lists
 * of either, {"routes": […]}. `status` is left out. The error names file, line and field. */
int dctl_routes_read(struct dctl *d, const char *file, struct dctl_routes *ret_routes,
                     struct chassis_error *err);

/* Gives a route the name of the service, and the service as its target. `certificate: none` becomes
 * empty. */
void dctl_route_set_service(struct dctl *d, route_message *route, const char *service);

/* route_options.c: what --file says, or the one route of the other options. Returns as a command. */
int dctl_routes_given(struct dctl *d, const char *name, struct dctl_routes *ret_routes,
                      struct chassis_error *err);

/* route_filters.c: adds the filters of the options. Returns as a command. */
int dctl_route_filters(struct dctl *d, route_message *route);
Google__Protobuf__Duration *dctl_route_duration(struct dctl *d, uint64_t ms);
bool dctl_route_is_guarded(const route_message *route);
/* Sets or removes match.dynamic_metadata.guarded of such a route. People need not see it. NULL is fine. */
void dctl_route_mark(struct dctl *d, route_message *route, bool marked);

/* proxies.c: what kind of xDS client a proxy is, by its user agent. */
bool dctl_proxy_is_envoy(const Draft__Routing__V1__Proxy *proxy);
bool dctl_proxy_is_grpc_client(const Draft__Routing__V1__Proxy *proxy);

/* route_show.c */
/* The route in file form, with Fuse's state under `status`. Listings omit the `targets`. */
struct dctl_node *dctl_route_state_node(struct dctl *d, const route_state *state, bool targets);
/* For tables: name, host, match ("prefix /api, GET"), targets ("echo 90, next 10") and so on. */
struct dctl_node *dctl_route_summary(struct dctl *d, const route_message *route);
/* Lines of each target and its endpoints. */
/* `auth` is the authorization server; NULL = none. */
void dctl_print_targets(struct dctl *d, const target_state *auth, target_state *const *targets,
                        size_t n);
/* Reads "HOST:PORT", which "http://" or "https://" may precede. False if it is none. */
bool dctl_route_address(struct dctl *d, const char *text, Draft__Routing__V1__Target *t);
/* Lines on standard error: "route 'a': warning: match.prefix: …". True if any is an error. */
bool dctl_print_problems(struct dctl *d, const char *route, route_problem *const *problems,
                         size_t n);
/* The differences between `from` (NULL = empty) and `to`, as a list of {field, from, to}. */
struct dctl_node *dctl_node_diff(struct dctl *d, const struct dctl_node *from,
                                 const struct dctl_node *to);
#define DCTL_DIFF_COLUMNS "FIELD,FROM,TO"

#endif
