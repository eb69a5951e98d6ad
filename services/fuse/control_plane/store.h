/* The storage of routes: Blueprint in production (blueprint/store.c), memory in tests.
 *
 * A change is one transaction. It writes the route and its version, and prunes old versions. The
 * store's revision becomes the version number. The model learns of all changes by a watch,
 * including those made through this store.
 * Threads: the loop. Ownership: views live during the call. */
#ifndef FUSE_CONTROL_PLANE_STORE_H
#define FUSE_CONTROL_PLANE_STORE_H

#include <chassis/buf.h>
#include <chassis/error.h>

struct fuse_store;

/* A stored version: its number and an encoded draft.routing.v1.RouteVersion. */
struct fuse_stored_version {
    uint64_t version;
    struct chassis_view encoded;
};
/* The index of `version`, or n if it is absent. */
static inline unsigned fuse_version_index(const struct fuse_stored_version *versions, unsigned n,
                                          uint64_t version)
{
    unsigned i = 0;
    while (i < n && versions[i].version != version) {
        i++;
    }
    return i;
}

/* The index of the version before `present` (0 = none). A record that was written past Fuse has no
 * stored version of its own. */
static inline unsigned fuse_version_before(const struct fuse_stored_version *versions, unsigned n,
                                           uint64_t present)
{
    return n != 0 && versions[0].version < present ? 0 : 1;
}

typedef void (*fuse_store_done_cb)(int code, const struct chassis_error *err, uint64_t version,
                                   void *data);
typedef void (*fuse_store_versions_cb)(int code, const struct chassis_error *err,
                                       const struct fuse_stored_version *versions, unsigned n,
                                       void *data);
/* CHASSIS_NOT_FOUND when there is none. */
typedef void (*fuse_store_route_cb)(int code, const struct chassis_error *err, uint64_t version,
                                    struct chassis_view encoded, void *data);
struct fuse_store_ops {
    /* Reads the current route from the store, even if the watch is behind. */
    void (*read)(struct fuse_store *store, const char *name, fuse_store_route_cb done, void *data);
    /* `route` empty = delete. The route must be at `expected` (0 = must not exist), else
     * CHASSIS_ABORTED. `record` is the encoded RouteVersion. At most `keep` versions stay. */
    void (*write)(struct fuse_store *store, const char *name, struct chassis_view route,
                  struct chassis_view record, uint64_t expected, unsigned keep,
                  fuse_store_done_cb done, void *data);
    /* Newest first. */
    void (*versions)(struct fuse_store *store, const char *name, fuse_store_versions_cb done,
                     void *data);
    /* An encoded draft.routing.v1.Quarantine; empty = remove it. */
    void (*quarantine)(struct fuse_store *store, const char *group, const char *route,
                       struct chassis_view record, fuse_store_done_cb done, void *data);
};
struct fuse_store {
    const struct fuse_store_ops *ops;
};

#endif
