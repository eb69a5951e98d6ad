/* Looks up the host names of instances and fixed addresses, again and again, and puts the answers
 * into the model. Proxies are given IP addresses.
 *
 * A name has one address: the one in use while it is among the answers, else the first of IPv4, else
 * the first. It keeps its address while no name server answers, and loses it when it does not exist.
 *
 * Threads: the loop. Ownership: fuse_lookups_stop frees. */
#ifndef FUSE_LOOKUPS_H
#define FUSE_LOOKUPS_H

#include <chassis/executor.h>

#include "fuse/control_plane/snapshot.h"

struct fuse_lookups;
struct fuse_lookups_options {
    struct fuse_model *model; /* listened to; it must not change after the stop */
    struct chassis_executor *loop;
    uint64_t interval_ms;
    void (*moved)(void *data);   /* a name has another address, or none any more */
    void (*settled)(void *data); /* fuse_lookups_pending has become false */
    void *data;
};
struct fuse_lookups *fuse_lookups_start(const struct fuse_lookups_options *options);
/* Also looks up the targets of the older versions that this snapshot has in place of routes.
 * Call it again when the snapshot has a new replacement. */
void fuse_lookups_follow(struct fuse_lookups *lookups, const struct fuse_snapshot *snapshot);
/* True while new names wait for their first answer, but no longer than 2 s at a time. */
bool fuse_lookups_pending(const struct fuse_lookups *lookups);
void fuse_lookups_stop(struct fuse_lookups *lookups);

#endif
