/* Rules for the conditions that no map decides: headers, query parameters and regular expressions.
 *
 * A list has a rule for each of its routes, in order of precedence. The first that holds for a request
 * at the node "!<list>//…" (lookup.h) makes that "<backend>/<route>". HAProxy cannot jump, so such a
 * request passes the rules of all lists.
 *
 * A route with too many conditions for one HAProxy line is tested in steps. Each successful step
 * enables the next. The last step selects the route, unless an earlier route matches.
 *
 * Threads: any. Ownership: caller's memory. Zeroed = empty. */
#ifndef FUSE_HAPROXY_RULE_LIST_H
#define FUSE_HAPROXY_RULE_LIST_H

#include "fuse/haproxy/condition.h"

/* One route of a virtual host and the backend it goes to, or the name of its split. */
struct fuse_lookup_route {
    const struct fuse_route *route;
    const char *backend;
};

struct fuse_rule_lists {
    struct chassis_buf steps, rules; /* lines of a frontend: steps come before the rules */
    struct fuse_condition_headers headers;
    unsigned n_lists, n_rules, n_long;
};
void fuse_rule_lists_fini(struct fuse_rule_lists *lists);

struct fuse_rule {
    const struct fuse_lookup_route *to;
    bool tests_path; /* the maps have not decided its regular expression */
    bool strict;     /* a request that one of its regular expressions cannot decide is refused */
};
/* Appends a rule to the list with the number `n_lists`. */
void fuse_rule_lists_add(struct fuse_rule_lists *lists, struct fuse_rule rule);

#endif
