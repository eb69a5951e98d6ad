/* A client of HAProxy's sockets: the worker's runtime socket and the master's.
 *
 * Threads: blocks; for a worker. Ownership: caller's memory.
 */
#ifndef FUSE_HAPROXY_RUNTIME_H
#define FUSE_HAPROXY_RUNTIME_H

#include <chassis/buf.h>

enum { FUSE_RUNTIME_TIMEOUT_MS = 5000, FUSE_RUNTIME_ANSWER_MAX = 64 * 1024 * 1024 };

/* Commands for one connection, and their answers. Zeroed = empty. */
struct fuse_runtime_batch {
    struct chassis_buf commands; /* a line each */
    unsigned n;
    struct chassis_buf answers; /* each ends in a NUL instead of its last newline */
    unsigned n_answers;
};
void fuse_runtime_add(struct fuse_runtime_batch *batch, const char *format, ...)
    CHASSIS_PRINTF(2, 3);
void fuse_runtime_fini(struct fuse_runtime_batch *batch);
/* Iterates over the answers. Pass "" first, then the previous answer. NULL at the end. */
const char *fuse_runtime_next(const struct fuse_runtime_batch *batch, const char *before);

/* Runs the batch on the worker's socket. Fails with CHASSIS_DEADLINE_EXCEEDED, or with
 * CHASSIS_UNAVAILABLE if the worker is absent or exits. n_answers then shows the progress. */
int fuse_runtime_run(const char *path, struct fuse_runtime_batch *batch, struct chassis_error *err);
/* Runs one command on a new connection and reads until it closes. For the master's socket, and for
 * workers reached through it ("@!<pid> …"). */
int fuse_runtime_ask(const char *path, const char *command, int timeout_ms,
                     struct chassis_buf *ret_answer, struct chassis_error *err);

/* The value of a line "<name>: <value>" of "show info"; false: none. */
bool fuse_runtime_info(const char *answer, const char *name, char *ret_value, size_t size);

#endif
