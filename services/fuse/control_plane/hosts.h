/* Routes by host, in order of precedence. Used by the model and by a snapshot's replacements.
 *
 * Invariants: a host exists while it has an entry. A zeroed struct is empty.
 * Threads: one owner. Ownership: entries are the caller's and must stay valid until removed. */
#ifndef FUSE_CONTROL_PLANE_HOSTS_H
#define FUSE_CONTROL_PLANE_HOSTS_H

#include "model.h"
#include "tree.h"

struct fuse_hosts {
    struct fuse_tree tree;
    struct fuse_tree guarded; /* those of them that have a guard */
    unsigned n_fallbacks;
};

void fuse_hosts_fini(struct fuse_hosts *hosts);
void fuse_hosts_add(struct fuse_hosts *hosts, struct fuse_entry *entry);
/* The entry must be present. */
void fuse_hosts_remove(struct fuse_hosts *hosts, const struct fuse_entry *entry);
/* NULL = none. */
const struct fuse_vhost *fuse_hosts_find(const struct fuse_hosts *hosts, const char *host);

/* Iterates in order of host names. NULL at the end. */
void fuse_hosts_walk_begin(struct fuse_tree_walk *walk, const struct fuse_hosts *hosts);
const struct fuse_vhost *fuse_hosts_walk_next(struct fuse_tree_walk *walk);
/* Visits the hosts that have a guard, in that order, until `each` returns false. */
void fuse_hosts_each_guarded(const struct fuse_hosts *hosts,
                             bool (*each)(const struct fuse_vhost *vhost, void *data), void *data);

#endif
