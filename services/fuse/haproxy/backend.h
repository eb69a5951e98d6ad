/* HAProxy's backends. Routes with the same targets and the same behaviour share one; a route
 * with a hash key, circuit breaker or outlier detection has its own.
 *
 * A backend's servers are the usable instances of its targets. A server's share is the target's
 * weight divided by its number of instances. Shares are scaled to HAProxy's weights, 1..256, so a
 * share below 1/256 of the largest is rounded up.
 *
 * Invariants: head, targets and parameters fully describe a backend. Equal backends have equal
 * names. A server's name is its IP address, port and a hash of its TLS name, so it is the same in
 * every process. A server is omitted if it cannot be reached (reach.h, 0.0.0.0).
 * Threads: any. Ownership: everything lives in the arena of the backends.
 */
#ifndef FUSE_HAPROXY_BACKEND_H
#define FUSE_HAPROXY_BACKEND_H

#include <chassis/arena.h>

#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/model.h"
#include "fuse/haproxy/text.h"

#define FUSE_RULE_REFUSE                                                                           \
    "http-request return status 400 content-type text/plain string \"dot segment in the path\\n\""
#define FUSE_RULE_REFUSE_AMBIGUOUS                                                                 \
    "http-request return status 400 content-type text/plain string \"ambiguous path\\n\""
/* The name of a backend with a timeout begins so. A request reaches it in two passes (deadline.h). */
#define FUSE_BACKEND_TIMED "t-"
#define FUSE_BACKEND_PLAIN "p-"
/* A condition of rules: the method is one of fuse_safe_methods. */
#define FUSE_IS_SAFE_METHOD "{ method GET HEAD OPTIONS TRACE }"

struct fuse_backend {
    const char *name;
    const char *head;       /* its section without the first line and the servers */
    const char *first_pass; /* the lines that filters add to that section (deadline.h) */
    const char *params;     /* appended to each server's address; begins with a space */
    const char *tls;        /* appended for servers with TLS: the files */
    const struct fuse_target *targets;
    unsigned n_targets;
    uint64_t timeout_ms; /* of the first pass; 0 = none */
    bool http2;
    bool names_client; /* in X-Forwarded-For */
    bool retries;      /* by a policy, so also after an answer */
    bool hashed;       /* servers have stable numbers */
    bool sticky;       /* servers have cookies */
    bool pins_release; /* see releases.h */
    bool checked;      /* HAProxy runs its own health checks too */
};
struct fuse_backends {
    struct chassis_arena arena;
    struct fuse_texts keys, names;
    const char *tls;       /* for every backend; set before the first is made */
    const char *directory; /* of HAProxy's sockets; set like `tls` */
    bool asks;             /* one has an authorization server (auth.h) */
    bool limits_bodies;    /* one has max_body_bytes (guards.h) */
    uint32_t buffer;       /* the most that one needs (fuse_auth_buffer) */
    uint32_t room;         /* the most that one needs (fuse_filters_room) */
    struct fuse_backend **items;
    unsigned n;
    size_t cap;
};

void fuse_backends_init(struct fuse_backends *backends);
void fuse_backends_fini(struct fuse_backends *backends);
/* The backend a route's requests go to, made if it is new. `of_target` may be NULL.
 * `upheld` has the lines for the guards of other routes (guards.h). */
const struct fuse_backend *fuse_backends_of_route(struct fuse_backends *backends,
                                                  const struct fuse_route *route,
                                                  const struct fuse_headers *of_target,
                                                  const struct fuse_entrance *entrance,
                                                  struct chassis_view upheld);

enum { FUSE_SERVER_WEIGHT_MAX = 256, FUSE_SERVER_NAME_MAX = 280 };
struct fuse_server {
    const char *name;
    const char *address;  /* IP address and port */
    const char *tls_name; /* "" = no TLS */
    unsigned weight;
    uint32_t number;             /* of a hashed backend */
    bool backup;                 /* never ejected; serves only while all others are ejected */
    struct fuse_release release; /* zero unless the backend pins releases */
};
/* The backend's current servers, sorted by name. They live in `arena`. */
unsigned fuse_backend_servers(const struct fuse_backend *backend, const struct fuse_model *model,
                              struct chassis_arena *arena, struct fuse_server **ret_servers);
/* Adds the servers of the instances whose machine is lost to a set of names. */
void fuse_backend_lost_servers(const struct fuse_backend *backend, const struct fuse_model *model,
                               struct chassis_buf *names);
bool fuse_servers_include(const struct chassis_buf *names, const char *name);
/* Appends the text that follows "server <name>" or "add server <backend>/<name>".
 * `pool_option` is one of pools.h. */
void fuse_backend_server_text(const struct fuse_backend *backend, const struct fuse_server *server,
                              const char *pool_option, struct chassis_buf *out);

#endif
