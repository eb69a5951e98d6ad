/* The builders behind resources.c: one function per type, each in its own file.
 *
 * Threads: as the snapshot's. */
#ifndef FUSE_XDS_PART_H
#define FUSE_XDS_PART_H

#include <chassis/arena.h>

#include "fuse/xds/resources/resources.h"

/* TCP keep-alive, towards clients and targets. */
enum { FUSE_KEEPALIVE_IDLE_S = 30, FUSE_KEEPALIVE_INTERVAL_S = 10, FUSE_KEEPALIVE_PROBES = 3 };

/* What Envoy holds for a stream or a connection whose receiver does not read. Its defaults are
 * 16 MiB and 1 MiB. A window of 64 KiB would allow only 3 MB/s at a round trip of 20 ms. */
enum { FUSE_BUFFER_BYTES = 256 << 10 };

/* Builds the named resource in `arena` and appends it. `ret_revision` is the newest revision of its
 * inputs. False if there is no such resource. */
typedef bool fuse_part_build_fn(const struct fuse_resource_source *source, const char *name,
                                struct chassis_arena *arena, struct chassis_buf *out,
                                uint64_t *ret_revision);
fuse_part_build_fn fuse_listener_build;
fuse_part_build_fn fuse_routes_build;
fuse_part_build_fn fuse_cluster_build;
fuse_part_build_fn fuse_endpoints_build;
fuse_part_build_fn fuse_secret_build;

/* "listener/<name>" of this snapshot's group; NULL if it is none. */
const struct fuse_socket_listener *fuse_listener_find(const struct fuse_resource_source *source,
                                                      const char *name);
/* True if a proxyless client can resolve this name: a service or the host of a route. */
bool fuse_routes_exist(const struct fuse_resource_source *source, const char *name);

#endif
