/* Workarounds for bugs in particular clients.
 *
 * gRPC's C core before 1.52 (core 30) crashes on a wrong cast when a ring-hash picker is destroyed
 * (grpc/grpc issue 31766, pull request 32012; Debian 12 has 1.51.1). Such a client gets round-robin
 * clusters under the same version, so it ignores hash keys.
 *
 * A gRPC client refuses a cluster that names a certificate provider which it lacks, even if it brings
 * TLS credentials of its own. So a cluster's transport_socket goes only to the clients that ask for it.
 *
 * grpc-go refuses a cluster that has transport_socket_matches. No gRPC client uses them, so none gets them.
 * Threads: any. */
#ifndef FUSE_XDS_WORKAROUND_H
#define FUSE_XDS_WORKAROUND_H

#include <stdbool.h>

#include <chassis/buf.h>

/* Takes a node's user agent: "gRPC C-core linux Python", "C-core 29.0.0 Python 1.51.1". */
bool fuse_workaround_fears_ring_hash(const char *user_agent_name, const char *user_agent_version);
/* The parts of a cluster that a client does not get. */
struct fuse_trim {
    bool ring_hash, provider, socket_matches;
};
/* Appends an encoded cluster without these parts. It is not wrapped in an Any. */
void fuse_workaround_trim(struct chassis_view cluster, struct fuse_trim trim,
                          struct chassis_buf *out);

#endif
