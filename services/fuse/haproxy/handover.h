/* Requests that reach a replaced worker.
 *
 * Such a worker has the old routes, and each of its open connections may bring one more request. It
 * applies no route to that request, but passes it on unchanged to the new worker:
 *
 *   client ──▶ old frontend ──▶ "handover-f0" ──Unix socket, PROXY protocol──▶ new frontend
 *
 * The socket is named by the listener and what that demands of clients. So the answer is 503 if the
 * listener is gone, or now asks for TLS or for a certificate.
 *
 * Any worker passes on a later request of HTTP/1.1 with Expect in the same way, by "interim-f0". That
 * makes it the first on a connection. Only then HAProxy reports a close after a 100 (no_answer.h).
 * Threads: any. */
#ifndef FUSE_HAPROXY_HANDOVER_H
#define FUSE_HAPROXY_HANDOVER_H

#include "fuse/haproxy/render.h"

/* These lines of frontend `number` come before its other rules. */
void fuse_handover_frontend(const struct fuse_plan_options *options, unsigned number,
                            struct chassis_buf *out);
/* This one comes after its rules. */
void fuse_handover_choice(unsigned number, struct chassis_buf *out);
void fuse_handover_backend(const struct fuse_plan_options *options, unsigned number,
                           struct chassis_buf *out);

#endif
