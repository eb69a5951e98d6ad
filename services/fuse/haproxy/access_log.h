/* An access log, whose disk may hang or be full, and whose reader may stall.
 *
 * Each has a thread that writes. Lines that cannot be written wait in memory, up to a limit. Later
 * ones are dropped and counted.
 * Threads: any. */
#ifndef FUSE_HAPROXY_ACCESS_LOG_H
#define FUSE_HAPROXY_ACCESS_LOG_H

#include <chassis/buf.h>

struct fuse_access_log;

/* "-" is standard output. Returns 0 or -errno. */
int fuse_access_log_open(const char *path, struct fuse_access_log **ret_log);
/* Takes whole lines, and never waits. */
void fuse_access_log_write(struct fuse_access_log *log, struct chassis_view lines);
/* The cause while lines cannot be written, or NULL. */
const char *fuse_access_log_problem(struct fuse_access_log *log);
/* Waits a limited time for the last lines. NULL is fine. */
void fuse_access_log_close(struct fuse_access_log *log);

#endif
