/* A target that closes the connection without an answer.
 *
 * HAProxy answers 502 only to the first request on a connection of HTTP/1.1. For all others it closes the
 * connection or refuses the stream, and logs nothing. Clients then repeat a request that may have run.
 * No option changes that, but rules for the content of responses run earlier. If there is no response,
 * such a rule calls no_answer.lua. An HAProxy without Lua keeps its own behaviour.
 *
 * The script leaves a request to HAProxy from the time txn.due (Unix, ms) on, when it may have timed out.
 * txn.upload = it answers 504 then instead. An upload restarts HAProxy's timer, so the target may have
 * closed, and the script cannot tell. Outlier detection would not count that 504, so it goes without.
 * txn.again = the route's policy may repeat the request. The rule must not wait for such a one, because
 * HAProxy then passes the target's close on to the client, which ends the retries.
 * Threads: any. */
#ifndef FUSE_HAPROXY_NO_ANSWER_H
#define FUSE_HAPROXY_NO_ANSWER_H

#include "fuse/haproxy/render.h"

/* The value of "node" in "show info" of a worker that cannot run the script. */
#define FUSE_NODE_WITHOUT_LUA "fuse-without-lua"

/* The lines of the global section. Adds the script to the plan. */
void fuse_no_answer_write_global(struct fuse_plan *plan, const char *directory,
                                 struct chassis_buf *out);
/* The lines of each backend with targets. In a defaults section, HAProxy 2.6 would not run them. */
extern const char fuse_no_answer_rules[];
/* The lines that set the variables. */
void fuse_no_answer_write_route(const struct fuse_route *route, struct chassis_buf *out);

#endif
