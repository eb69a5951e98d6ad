/* HAProxy's report of each request: one line in a named pipe of its directory.
 *
 * HAProxy inherits the pipe as a descriptor and never blocks on it. The pipe keeps the lines while
 * Fuse restarts, and old workers write to it too. An HAProxy without the descriptor reports nothing.
 * Threads: any. */
#ifndef FUSE_HAPROXY_REPORT_H
#define FUSE_HAPROXY_REPORT_H

#include <chassis/buf.h>

#define FUSE_REPORT_PIPE "requests.pipe"
/* In HAProxy's environment if it has the pipe as descriptor 3. */
#define FUSE_REPORT_VARIABLE "FUSE_REPORTS=3"
/* Tells the first pass of a request what happened in the second one (deadline.h). */
#define FUSE_INSTANCE_HEADER "x-fuse-instance"
enum { FUSE_REPORT_MAX = 4000 }; /* bytes of a line; a pipe takes that many in one piece */

/* The lines of the global section. */
void fuse_report_global(struct chassis_buf *out);
/* The lines of frontend `number`. With `details`, reports have all that an access log needs. */
void fuse_report_frontend(unsigned number, bool details, struct chassis_buf *out);

/* The lines of a backend that write that header. */
void fuse_report_second_pass(struct chassis_buf *out);
/* The lines of a backend that may repeat a request which it has sent. */
void fuse_report_retries(struct chassis_buf *out);

/* Views point into the line. They are empty, and numbers are -1, where HAProxy had nothing. */
struct fuse_report {
    int64_t listener, status, duration_ms;
    struct chassis_view route;
    struct chassis_view auth; /* what came of asking the authorization server (auth.lua) */
    bool may_be_lost;         /* the answer came before the end of the upload (early_answer.h) */
    bool client_left;         /* before the answer began */
    bool unconnected;         /* it ended without a connection to the target */
    bool failed_inside;       /* of HAProxy, while it waited for the answer */
    bool may_seem_whole;      /* the answer was cut off, and the stream not reset (no_answer.h) */
    bool unframed;            /* a client of HTTP/1.0 got an answer without a length */
    bool is_duplicate; /* another line reports the request; this one adds only may_seem_whole */
    bool has_details;
    int64_t end_ms, wait_ms, bytes, retries;
    struct chassis_view ended, client, method, instance;
    struct chassis_view host, path, traceparent; /* in hexadecimal */
};
/* False for HAProxy's other messages, and for a request that another line reports. `line` has no newline. */
bool fuse_report_parse(struct chassis_view line, struct fuse_report *ret_report);
/* Appends the line of the access log for a report that has details. */
void fuse_report_print(const struct fuse_report *report, const char *listener,
                       struct chassis_buf *out);

#endif
