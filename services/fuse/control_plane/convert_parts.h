/* The parts of convert.c. Each converts part of a Route into the draft and reports problems.
 *
 * Threads: any. Ownership: strings of the draft live in the arena or the message. */
#ifndef FUSE_CONTROL_PLANE_CONVERT_PARTS_H
#define FUSE_CONTROL_PLANE_CONVERT_PARTS_H

#include "fuse/control_plane/contract.h"
#include "fuse/control_plane/convert.h"

struct fuse_converting {
    struct chassis_arena *arena;
    struct fuse_problems *problems;
    struct fuse_route *draft;
};

/* If `why` is not NULL, adds it as an error and returns false. */
bool fuse_convert_fine(struct fuse_converting *c, const char *field, const char *value,
                       const char *why);
/* "targets[2].weight" */
const char *fuse_convert_field(struct fuse_converting *c, const char *list, size_t i,
                               const char *member);
/* How many of `n` elements to look at; an error when there are more than FUSE_LIST_MAX. */
unsigned fuse_convert_count(struct fuse_converting *c, const char *field, size_t n);
const char *fuse_convert_lower(struct fuse_converting *c, const char *text);
/* Checks each element of a list, and that none comes twice. Returns their number. */
unsigned fuse_convert_names(struct fuse_converting *c, const char *field, char **names,
                            size_t n_names, const char *(*check)(const char *));

void fuse_convert_match(struct fuse_converting *c, const NET(RouteMatch) * match);
void fuse_convert_policies(struct fuse_converting *c, const NET(Route) * message);

#endif
