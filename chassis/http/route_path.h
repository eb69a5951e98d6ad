/* The path of a route, which may have parameters: "/users/{id}/avatar", "/files/{name...}".
 *
 * Threads: any; no state.
 */
#ifndef CHASSIS_HTTP_ROUTE_PATH_H
#define CHASSIS_HTTP_ROUTE_PATH_H

#include <chassis/buf.h>

struct route_path {
    const char *text; /* borrowed */
    size_t fixed_len; /* of the segments before the first parameter; without any, of "/" */
    bool has_parameters;
    /* A letter for each segment. Of the paths that fit a request, the greatest shape by strcmp wins. */
    struct chassis_buf shape;
    struct chassis_buf key; /* the text without the names of parameters */
    const char *mistake;    /* why it will not do what its author expects; or NULL */
};

/* Without `allows_parameters`, braces are ordinary characters. */
void route_path_init(struct route_path *path, const char *text, bool allows_parameters);
void route_path_fini(struct route_path *path);

/* Whether a path without parameters is `decoded`, or is above it. */
bool route_path_covers(const struct route_path *path, const char *decoded);
/* Whether a path with parameters takes `sent`, in which "%2F" separates nothing and "%00" does not occur.
 * Appends names and decoded values to `ret_pairs` (http/pairs.h), unless that is NULL. */
bool route_path_match(const struct route_path *path, struct chassis_view sent,
                      struct chassis_buf *ret_pairs);

#endif
