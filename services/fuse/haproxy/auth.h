/* A route's authorization server, which HAProxy asks through the script auth.lua.
 *
 *   request ──▶ the route's backend: the script ──▶ frontend "auth" ──▶ the server's backend
 *
 * So the server is reached like any target: balanced, with TLS, and changed without a reload.
 * Invariants: a request passes only if the script has set txn.y. It gets 503 if the script fails, or
 * if HAProxy was built without Lua. txn.q is the outcome, for the report. txn.cookie1 and those after
 * it are the cookies that the response gets.
 * Threads: any. */
#ifndef FUSE_HAPROXY_AUTH_H
#define FUSE_HAPROXY_AUTH_H

#include "fuse/control_plane/filters.h"

enum { FUSE_AUTH_COOKIE_BYTES = 12288 }; /* of all cookies; as in auth.lua */

struct chassis_view fuse_auth_script(void);
void fuse_auth_write_frontend(const char *directory, struct chassis_buf *out);
/* The lines of a route's backend. `backend` is that of the server. */
void fuse_auth_write_rules(const struct fuse_auth *auth, const char *directory, const char *backend,
                           struct chassis_buf *out);
/* The lines of the server's backend. They are the same for all routes, so the backend keeps its name
 * when a route changes, and a replaced worker still finds it. */
extern const char fuse_auth_server_lines[];
/* Lines that refuse every request. `why` is a constant text without quotes. */
void fuse_auth_write_unsupported(const char *why, struct chassis_buf *out);
/* The size of a buffer that holds the body which the server gets; 0 = any. */
uint32_t fuse_auth_buffer(const struct fuse_auth *auth);

#endif
