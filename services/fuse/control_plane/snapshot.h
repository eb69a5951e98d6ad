/* The model as one node group (and one listener) sees it: routes for others left out, quarantined
 * ones replaced by the version the group had before, or absent.
 * It is no copy: it follows the model.
 *
 * Threads: as the model's. Ownership: a snapshot references its replacements.
 */
#ifndef FUSE_CONTROL_PLANE_SNAPSHOT_H
#define FUSE_CONTROL_PLANE_SNAPSHOT_H

#include "model.h"

struct fuse_snapshot;

struct fuse_snapshot *fuse_snapshot_new(const struct fuse_model *model, const char *group);
void fuse_snapshot_free(struct fuse_snapshot *snapshot);
const struct fuse_model *fuse_snapshot_model(const struct fuse_snapshot *snapshot);
const char *fuse_snapshot_group(const struct fuse_snapshot *snapshot);

/* From now on the group has `instead` (its version, creation and content; NULL = nothing) in place of
 * every version of the route; replaces an earlier override. The entry is copied, the route referenced.
 * A route that is deleted has no versions: its replacement is not seen either. */
void fuse_snapshot_override(struct fuse_snapshot *snapshot, const char *name,
                            const struct fuse_entry *instead);
/* The newest version again. False if there was no override. */
bool fuse_snapshot_release(struct fuse_snapshot *snapshot, const char *name);
bool fuse_snapshot_is_overridden(const struct fuse_snapshot *snapshot, const char *name);
/* What the override put in place, seen or not; NULL = nothing, or no override. */
const struct fuse_entry *fuse_snapshot_replacement(const struct fuse_snapshot *snapshot,
                                                   const char *name);

/* What the group has of this route; NULL = nothing. */
const struct fuse_entry *fuse_snapshot_route(const struct fuse_snapshot *snapshot,
                                             const char *name);
/* Its routes of one host on a listener (NULL = every listener), in order. Returns how many; fills at
 * most `n_max`. */
unsigned fuse_snapshot_vhost(const struct fuse_snapshot *snapshot, const char *host,
                             const char *listener, const struct fuse_entry **ret_entries,
                             unsigned n_max);
/* The same one by one, until `each` returns false. */
void fuse_snapshot_each_entry(const struct fuse_snapshot *snapshot, const char *host,
                              const char *listener,
                              bool (*each)(const struct fuse_entry *entry, void *data), void *data);
/* Hosts that have a route on this listener, in order of name, until
 * `each` returns false. */
void fuse_snapshot_each_host(const struct fuse_snapshot *snapshot, const char *listener,
                             bool (*each)(const char *host, void *data), void *data);

#endif
