/* Puts a substitute (control_plane/invalid.h) into the model for a record that cannot be used.
 *
 * It covers the record's own match. If that cannot be read, it covers the route's last known version:
 * the model's, or a newer one from the store. Versions are read for one route at a time, until that succeeds.
 * Threads: the loop. Ownership: the caller's memory, which must live until the store is idle. */
#ifndef FUSE_BLUEPRINT_SALVAGE_H
#define FUSE_BLUEPRINT_SALVAGE_H

#include <chassis/executor.h>

#include "fuse/control_plane/model.h"
#include "fuse/control_plane/store.h"
#include "fuse/control_plane/tree.h"

struct fuse_salvage {
    struct fuse_model *model;
    struct fuse_store *store;
    struct chassis_executor *loop;
    void (*salvaged)(void *data); /* after the versions of a route were read */
    void *data;
    /* Private to salvage.c; zeroed at first. */
    struct fuse_tree waiting;
    struct fuse_salvage_wait *asked; /* NULL = none, or it was forgotten meanwhile */
    bool reading;
    struct chassis_timer again;
};
/* `meta` is an entry without a route. */
void fuse_salvage_put(struct fuse_salvage *salvage, const char *name, const char *cause,
                      struct chassis_view record, const struct fuse_entry *meta);
/* Call when the route has a new record, or none. */
void fuse_salvage_forget(struct fuse_salvage *salvage, const char *name);
/* Call before a new list, and at the end. */
void fuse_salvage_forget_all(struct fuse_salvage *salvage);
bool fuse_salvage_is_settled(const struct fuse_salvage *salvage);

#endif
