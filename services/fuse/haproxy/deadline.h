/* The timeout of a whole request.
 *
 * HAProxy times each attempt to connect and each wait for an answer, but not their sum. So a request
 * for a backend with a timeout passes HAProxy twice:
 *
 *   client ──▶ frontend ──▶ "<backend>-f0": one attempt, the whole timeout
 *                 ▲              │ the frontend's Unix socket, PROXY protocol
 *                 └──────────────┘
 *              frontend ──▶ "<backend>": queue, attempts; ends when the first pass closes
 *
 * The second pass chooses the route anew, since a newer worker may take it. That is also why every
 * frontend has the socket. Only the second pass changes the path.
 * Threads: any. */
#ifndef FUSE_HAPROXY_DEADLINE_H
#define FUSE_HAPROXY_DEADLINE_H

#include "fuse/haproxy/backend.h"

/* A condition of rules. */
#define FUSE_SECOND_PASS "{ so_name second }"

/* The time that the first pass gives a request of the route; 0 = it has one pass only. */
uint64_t fuse_deadline_ms(const struct fuse_route *route);
/* The address of the second pass of frontend `number`, as one word. */
void fuse_deadline_socket(const char *directory, unsigned number, struct chassis_buf *out);
/* The line of frontend `number` that takes its second passes. */
void fuse_deadline_frontend(const char *directory, unsigned number, struct chassis_buf *out);
/* The section of the first pass from that frontend. */
void fuse_deadline_backend(const char *directory, unsigned number,
                           const struct fuse_backend *backend, struct chassis_buf *out);

#endif
