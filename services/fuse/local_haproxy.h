/* The optional local HAProxy: runs the configured adapter on the snapshot of its node group.
 *
 * A route that HAProxy rejects is stored as a quarantine of the group, as for any other proxy.
 * Every Fuse reads the quarantine from Blueprint. It ends when the route changes.
 * Threads: the loop. Ownership: the caller's memory. Close it before stopping the core. */
#ifndef FUSE_LOCAL_HAPROXY_H
#define FUSE_LOCAL_HAPROXY_H

#include "fuse/core.h"
#include "fuse/haproxy/adapter.h"

struct fuse_local_haproxy {
    struct fuse_core *core;
    struct chassis_logger *log;
    struct fuse_haproxy *haproxy; /* NULL = there is none */
};
/* Fails if the directory or an access log could not be opened. Writes nothing. */
int fuse_local_haproxy_validate(struct chassis *c, const struct fuse_statics *statics,
                                struct chassis_error *err);
int fuse_local_haproxy_open(struct fuse_local_haproxy *local, struct fuse_core *core,
                            struct chassis *c, struct chassis_error *err);
bool fuse_local_haproxy_is_enabled(void);
/* Call when the model and the certificates are known. Further calls do no harm. */
void fuse_local_haproxy_synced(struct fuse_local_haproxy *local);
/* Call when a group's snapshot changed without the model. NULL = anything may have changed. */
void fuse_local_haproxy_changed(struct fuse_local_haproxy *local, const char *group);
/* Call when host names have other addresses. */
void fuse_local_haproxy_addresses_changed(struct fuse_local_haproxy *local);
void fuse_local_haproxy_close(struct fuse_local_haproxy *local, void (*closed)(void *data),
                              void *data);

#endif
