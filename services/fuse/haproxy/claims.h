/* What a client says of itself and of its connection, as rules of a frontend (forwarding.h).
 *
 * Rules read a header whole, by req.fhdr. req.hdr splits it at commas and honours quotes, which the
 * client controls.
 * Threads: any. */
#ifndef FUSE_HAPROXY_CLAIMS_H
#define FUSE_HAPROXY_CLAIMS_H

#include "fuse/xds/resources/resources.h"

/* Sets txn.a to the client's address, where it is not the connection's or the access log needs it.
 * It is "-" if a trusted proxy's word cannot be read. That text is in no network. */
void fuse_claims_write_client(const struct fuse_socket_listener *listener, struct chassis_buf *out);
/* Refuses an invalid host, drops what the client may not say, and adds the proxy's own headers.
 * These rules come after the others. */
void fuse_claims_write_headers(const struct fuse_statics *statics,
                               const struct fuse_socket_listener *listener,
                               struct chassis_buf *out);

#endif
