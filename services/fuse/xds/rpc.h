/* The gRPC services of the xDS server: ADS, LDS, RDS, CDS, EDS and SDS, in both protocols, and Fetch.
 *
 * A stream costs its call, its session and at most one request. What a proxy does not read is not
 * queued: it is sent later, in its newest state.
 *
 * Threads: the loop. Ownership: a call owns its session.
 */
#ifndef FUSE_XDS_RPC_H
#define FUSE_XDS_RPC_H

#include <chassis/call.h>

#include "server.h"

enum { FUSE_XDS_SERVICES = 6 };
/* `*xds` is read at each call. It must be set before the server listens. */
void fuse_xds_services(struct fuse_xds **xds,
                       struct chassis_service ret_services[FUSE_XDS_SERVICES]);

#endif
