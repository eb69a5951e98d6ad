/* Stopping HAProxy without failing a request.
 *
 * Its own soft stop closes all listeners, also those by which a request reaches its second pass or
 * its authorization server. So HAProxy is reloaded without its ports instead. The old workers then
 * finish their requests and pass late ones on, as after any reload (handover.h).
 * Threads: a worker. */
#ifndef FUSE_HAPROXY_DRAIN_H
#define FUSE_HAPROXY_DRAIN_H

#include <stdint.h>

#include <chassis/error.h>

/* Closes the ports, and blocks while requests are in flight: for `grace_ms`, or `stream_grace_ms` if
 * all their answers have begun. An error means that stopping HAProxy now may cut requests. */
int fuse_master_drain(const char *directory, uint64_t grace_ms, uint64_t stream_grace_ms,
                      struct chassis_error *err);

#endif
