/* The routes of one listener as maps, so that a request is looked up, not tried against each route.
 *
 *   host ──hosts, wild──▶ number of the virtual host ──tree──▶ node ──tree──▶ node …
 *
 * The map `tree` is a decision tree. Each of its levels examines one text of the request. A key is a
 * node, that text and "?", and the longest prefix in the map gives the next node. A node is one of
 *
 *   <number>:           the root of a virtual host, which examines the path
 *   ?<level>.<n>:       examines the text of that level
 *   <backend>/<route>   decided
 *   -                   no route
 *   !<n>//<decided>     depends on headers, query parameters or an expression that is no template
 *                       (template.h). The first rule of list n that holds decides (rule_list.h).
 *
 * A node stands for the routes that can still match, in order of precedence, up to the first that is
 * sure to. So a request takes at most one step for each level, however many routes there are.
 *
 * Invariants: equal routes give equal texts; equal nodes of a host are written once.
 * Threads: any. Ownership: caller's memory.
 */
#ifndef FUSE_HAPROXY_LOOKUP_H
#define FUSE_HAPROXY_LOOKUP_H

#include "fuse/control_plane/model.h"
#include "fuse/control_plane/template.h"
#include "fuse/haproxy/rule_list.h"

enum { FUSE_LOOKUP_RULES_MAX = 500000 };

enum fuse_level {
    FUSE_LEVEL_PATH,
    FUSE_LEVEL_SHAPE,   /* as in struct fuse_template */
    FUSE_LEVEL_SEGMENT, /* the first of FUSE_TEMPLATE_SEGMENTS */
    FUSE_LEVEL_VERB = FUSE_LEVEL_SEGMENT + FUSE_TEMPLATE_SEGMENTS,
    FUSE_LEVEL_METHOD,
    FUSE_LEVEL_GRPC, /* "g" for a gRPC call, else empty */
    FUSE_LEVELS
};

struct fuse_lookup {
    struct chassis_buf hosts, wild, tree; /* lines of maps */
    uint32_t levels;                      /* a bit for each level that has a node */
    struct fuse_rule_lists lists;
    /* Maps of what ambiguous.h refuses. But for the first, their keys are "<number>:<prefix>". */
    struct chassis_buf guarded;   /* the virtual hosts that refuse malformed paths */
    struct chassis_buf ambiguous; /* of readings, in hexadecimal, that refuse ambiguous paths */
    struct chassis_buf escaped;   /* the same for paths with "%" */
    struct chassis_buf spellings; /* of paths */
    unsigned n_hosts, n_nodes;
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
