/* Turns a route's header, query and path regex matches into conditions of HAProxy rules.
 *
 * Threads: any. */
#ifndef FUSE_HAPROXY_CONDITION_H
#define FUSE_HAPROXY_CONDITION_H

#include "fuse/control_plane/route.h"
#include "fuse/haproxy/text.h"

/* The headers and query parameters that conditions use. The variable txn.h<n> has the value of
 * number n. Values of a repeated header are joined by ",". Zeroed = empty. */
struct fuse_condition_headers {
    struct fuse_texts numbers;
    struct chassis_buf rules; /* set the variables, for requests that need them */
    unsigned n;
};
void fuse_condition_headers_fini(struct fuse_condition_headers *headers);

/* Each condition is " { … }" with at most 7 words. All must hold. Excludes method and gRPC. */
enum { FUSE_CONDITIONS_MAX = 2 * FUSE_LIST_MAX + 2 }; /* + 2: path and HeaderMatchOptions */
enum { FUSE_CONDITIONS_OF_A_LINE = 6 };               /* a line has at most 64 words */
struct fuse_conditions {
    struct chassis_buf text;
    size_t ends[FUSE_CONDITIONS_MAX]; /* in `text` */
    unsigned n;
    /* A line for each regular expression: conditions that hold if HAProxy gives it up. */
    struct chassis_buf undecided;
};
/* `with_path`: the route has a regular expression for its path, which is a condition too. */
void fuse_conditions_init(struct fuse_conditions *conditions, const struct fuse_route *route,
                          bool with_path, struct fuse_condition_headers *headers);
void fuse_conditions_fini(struct fuse_conditions *conditions);

#endif
