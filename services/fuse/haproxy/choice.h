/* The rules of a frontend that choose a request's backend from the maps of lookup.h.
 *
 * Threads: as the plan's. Ownership: everything is borrowed. */
#ifndef FUSE_HAPROXY_CHOICE_H
#define FUSE_HAPROXY_CHOICE_H

#include "fuse/haproxy/lookup.h"
#include "fuse/haproxy/render.h"

enum { FUSE_DRAWS = 1000000 }; /* a request of a split draws one of so many numbers */

struct fuse_choice {
    struct fuse_plan *plan; /* gets the maps */
    const struct fuse_lookup *lookup;
    const struct chassis_buf *splits; /* a map: "<split> <bound>/<backend>/<bound>/<backend>…" */
    unsigned widest;                  /* the most backends of a split */
    bool has_plain;                   /* each host is followed by its routes for plain HTTP */
    unsigned number;                  /* of the frontend */
    struct chassis_buf *out;
};
/* The rules end with txn.n = "<backend>/<route>", and use that backend. */
void fuse_choice_write(const struct fuse_choice *choice);

#endif
