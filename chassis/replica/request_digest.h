/* The digest by which consensus tells a repeated request from another one with the same
 * draft-request-id (consensus/digest.h).
 *
 * Invariants: digests are stored, so every build must compute the same ones. None is 0.
 * Threads: any.
 */
#ifndef CHASSIS_REPLICA_REQUEST_DIGEST_H
#define CHASSIS_REPLICA_REQUEST_DIGEST_H

#include <chassis/call.h>

/* Covers the call's method, its request and the kind of command that is made of it. A message has
 * the same digest in every protocol, and with its map entries in any order. Of an HTTP route path,
 * query and body count. Of a stream from the client no message does. */
uint32_t replica_digest_call(const struct chassis_call *call, uint32_t command_id);
uint32_t replica_digest_message(const void *message); /* a struct of protobuf-c */
uint32_t replica_digest_bytes(struct chassis_view bytes);

#endif
