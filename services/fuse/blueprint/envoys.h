/* The Envoys that have been connected to any Fuse. One that is cut off serves on with its old
 * routes, so it is remembered until an operator removes it.
 *
 * Each has a record in Blueprint, which names the Fuse that has its stream. A Fuse writes a record
 * when its own streams differ from it, and frees the records of a Fuse that has left the registry.
 * An Envoy is disconnected if neither this Fuse nor the running Fuse of its record has it.
 *
 * Invariants: a write applies only to the revision that it was decided on. A record that another
 * running Fuse has is left alone, so Envoys with one group and id count as one.
 * Threads: the informer's executor. Ownership: the caller's memory.
 */
#ifndef FUSE_BLUEPRINT_ENVOYS_H
#define FUSE_BLUEPRINT_ENVOYS_H

#include "fuse/control_plane/model.h"
#include "fuse/control_plane/proxies.h"
#include "fuse/control_plane/store.h"
#include "fuse/control_plane/tree.h"
#include "platform/informer.h"

struct chassis_gauge;

struct fuse_envoys {
    const struct fuse_model *model; /* says which Fuses run */
    struct fuse_proxies *proxies;
    bool (*self)(void *data, char ret_url[300], char ret_pid[64]); /* see address.h */
    void *self_data;
    int64_t (*wall_ns)(void *data);
    void (*synced)(void *data);   /* after each complete list */
    bool (*is_ready)(void *data); /* the model and the list are complete; no write comes before */
    void *data;
    /* The owner may read these. */
    struct informer informer;
    struct fuse_tree known;
    /* Private to envoys.c. */
    struct session writer;
    struct chassis_timer round;
    struct chassis_gauge *disconnected;
    char url[300], pid[64]; /* of this Fuse; the pid is "" while it is not registered */
    bool is_full;
};

/* The caller first sets the fields up to `data`. `options` gives client, executor and log. */
void fuse_envoys_start(struct fuse_envoys *envoys, struct informer_options options);
/* No removal may be in progress. */
void fuse_envoys_stop(struct fuse_envoys *envoys);

void fuse_envoys_each_disconnected(struct fuse_envoys *envoys, fuse_disconnected_cb each,
                                   void *data);
/* Forgets the disconnected Envoys of this id. `done` may run at once. It gets CHASSIS_NOT_FOUND if
 * there is no such Envoy, and CHASSIS_FAILED_PRECONDITION if it is connected. */
void fuse_envoys_remove(struct fuse_envoys *envoys, const char *id, fuse_store_done_cb done,
                        void *data);

#endif
