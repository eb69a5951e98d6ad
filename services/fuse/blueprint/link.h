/* Fuse's connection to Blueprint: informers for routes, quarantines and processes; Fuse's address.
 *
 * Invariants: it is synced once all three lists have been complete and every invalid record has
 * its substitute. The model keeps its content while Blueprint cannot be reached.
 * Threads: `loop`, which is also the client's executor. Ownership: the caller's memory.
 */
#ifndef FUSE_BLUEPRINT_LINK_H
#define FUSE_BLUEPRINT_LINK_H

#include "address.h"
#include "fuse/control_plane/model.h"
#include "salvage.h"

/* A known quarantine record. It counts as deleted when a new list lacks it. */
struct fuse_link_mark {
    char *key;
    bool seen;
};
struct fuse_link {
    struct chassis_client *client;
    struct chassis_executor *loop;
    struct chassis_logger *log;
    struct fuse_model *model; /* receives routes and instances */
    struct fuse_store *store; /* has the versions of routes whose records are invalid */
    /* An empty record means that the quarantine has ended. */
    void (*quarantine)(void *data, const char *group, const char *route,
                       struct chassis_view record);
    void (*synced)(void *data); /* once */
    /* Blueprint refuses this Fuse's certificate as revoked, or has sent its processes since. */
    void (*revoked)(void *data, bool revoked);
    void *data;
    struct fuse_address address; /* set `self` and `data` */
    /* Private to link.c. */
    struct informer routes, quarantines, processes;
    struct fuse_salvage salvage;
    struct fuse_link_mark *marks;
    size_t n_marks, cap_marks;
    struct chassis_counter *invalid;
    uint64_t refused_ns; /* since when Blueprint has refused the certificate; 0 = it has not */
    bool listing_routes, was_synced, is_revoked;
};
/* The caller first sets all fields that are not private. */
void fuse_link_start(struct fuse_link *link);
void fuse_link_stop(struct fuse_link *link);

#endif
