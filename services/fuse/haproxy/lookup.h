/* The routes of one listener as maps, so that a request is looked up, not tried against each route.
 *
 *   host ──hosts, wild──▶ number of the virtual host
 *   "<number>:<path>" ──exact, then longest of prefix──▶ a place: every route that can match there
 *
 * A place is one of
 *   <backend>/<route>   its first route has no conditions: decided
 *   ?<n>     depends on the method or on gRPC: "?<n>.<g>.<method>", then "?<n>.<g>", in `classes`
 *   !<n>     depends on headers, query parameters or a regular expression: the rules of list n, in order.
 *            The first that holds makes the place "<backend>/<route>".
 *
 * A prefix of whole segments is entered twice: as an exact path, and as a prefix that ends with "/".
 * The routes of a place are precomputed: those of the exact path, of all its prefixes, and the
 * host's regular expressions. They are in order of precedence, up to the first that always matches.
 *
 * A route with too many conditions for one HAProxy line is tested in steps. Each successful step
 * enables the next. The last step selects the route, unless an earlier route matches.
 *
 * Invariants: equal routes give equal texts; places with equal lists share one.
 * Threads: any. Ownership: caller's memory.
 */
#ifndef FUSE_HAPROXY_LOOKUP_H
#define FUSE_HAPROXY_LOOKUP_H

#include "fuse/control_plane/model.h"
#include "fuse/haproxy/condition.h"
#include "fuse/haproxy/text.h"

enum { FUSE_LOOKUP_RULES_MAX = 500000 };

/* One route of a virtual host and the backend it goes to, or the name of its split. */
struct fuse_lookup_route {
    const struct fuse_route *route;
    const char *backend;
};
struct fuse_lookup {
    struct chassis_buf hosts, wild, exact, prefix, classes; /* lines of maps */
    struct chassis_buf guarded;      /* a map of virtual hosts to their enum fuse_strictness */
    struct chassis_buf spellings;    /* a map of the prefixes that they refuse, like `prefix` */
    struct chassis_buf steps, rules; /* lines of a frontend: steps come before the rules */
    struct fuse_condition_headers headers;
    struct fuse_texts lists;
    unsigned n_hosts, n_places, n_lists, n_rules, n_long;
    unsigned any_host;            /* the number of "*"; 0 = none */
    uint8_t wild_labels[128 / 8]; /* a bit per number of labels after "*." */
};

void fuse_lookup_fini(struct fuse_lookup *lookup);
/* `routes` is in order of precedence. `lookup` must start zeroed. False if no request can have
 * that host, or there is no route. */
bool fuse_lookup_add_host(struct fuse_lookup *lookup, const char *host,
                          const struct fuse_lookup_route *routes, unsigned n);
/* Adds a virtual host without a name. Its number follows that of the last one. */
void fuse_lookup_add_next(struct fuse_lookup *lookup, const struct fuse_lookup_route *routes,
                          unsigned n);
/* More than FUSE_LOOKUP_RULES_MAX rules: the result is incomplete and must not be used. */
bool fuse_lookup_is_too_large(const struct fuse_lookup *lookup);

#endif
