/* What a client says of itself and of its connection, as rules of a frontend (forwarding.h).
 *
 * Rules read a header whole, by req.fhdr. req.hdr splits it at commas and honours quotes, which the
 * client controls.
 *
 * Each search for a header costs time for every header of the request. So one rule looks at all names, and
 * the rules that change headers run only if it has found something.
 * Threads: any. */
#ifndef FUSE_HAPROXY_CLAIMS_H
#define FUSE_HAPROXY_CLAIMS_H

#include "fuse/control_plane/logins.h"
#include "fuse/xds/resources/resources.h"

/* A condition of rules: the client is a trusted proxy. */
#define FUSE_IS_BALANCER "{ var(txn.balancer) -m found }"
/* A condition of rules: the request may have a header that a rule drops, here or for a login (logins.h). */
#define FUSE_HAS_ODD_HEADER "{ var(txn.odd) -m found }"

/* Notes whether the client is a trusted proxy. With an access log, txn.a = the client's address. */
void fuse_claims_write_arrival(const struct fuse_socket_listener *listener,
                               struct chassis_buf *out);
/* Sets the variable to the client's address, also in a backend. If a trusted proxy's word cannot be read,
 * the value is in no network. */
void fuse_claims_write_client(const char *variable, struct chassis_buf *out);
/* Refuses an invalid host, drops what the client may not say, and adds the proxy's own headers.
 * These rules come after the others. */
void fuse_claims_write_headers(const struct fuse_statics *statics, const struct fuse_logins *logins,
                               const struct fuse_socket_listener *listener,
                               struct chassis_buf *out);

#endif
