/* Reads HAProxy's reports of requests (report.h) into the metrics of routes and the access logs.
 *
 * Threads: open, check and close on any; the work has a thread of its own.
 * Ownership: the listeners are borrowed until close. */
#ifndef FUSE_HAPROXY_REQUESTS_H
#define FUSE_HAPROXY_REQUESTS_H

#include <chassis/chassis.h>

#include "fuse/xds/resources/resources.h"

struct fuse_requests;

/* Makes the pipe in HAProxy's directory, and opens the access logs of the group's listeners. */
int fuse_requests_open(const char *directory, const struct fuse_statics *statics, const char *group,
                       struct fuse_requests **ret_requests, struct chassis_error *err);
/* Degraded while an access log cannot be written. */
enum chassis_check_state fuse_requests_check(const struct fuse_requests *requests,
                                             struct chassis_buf *ret_why);
/* Reads what is in the pipe first. NULL is fine. */
void fuse_requests_close(struct fuse_requests *requests);

#endif
