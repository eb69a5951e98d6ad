/* Renders a snapshot as HAProxy's configuration. Pure: no file, clock or process.
 *
 * The configuration is one text plus maps and TLS files. Those are named by their content, so a new
 * configuration never overwrites a file of the old one. The "structure" is everything except the
 * backends' servers, which can change without a new configuration.
 *
 * Invariants: equal snapshots give equal bytes. Data from a route, secret or instance cannot inject
 * configuration. Requests are routed as fuse_decide specifies.
 * Threads: as the snapshot's while rendering, any afterwards. Ownership: fuse_plan_free. */
#ifndef FUSE_HAPROXY_RENDER_H
#define FUSE_HAPROXY_RENDER_H

#include "fuse/control_plane/snapshot.h"
#include "fuse/haproxy/backend.h"
#include "fuse/xds/resources/resources.h"

enum { FUSE_PLAN_DIRECTORY_MAX = 80 }; /* paths of sockets are short */
#define FUSE_PLAN_RUNTIME_SOCKET "runtime.sock"
#define FUSE_PLAN_MASTER_SOCKET  "master.sock"

struct fuse_plan_options {
    const struct fuse_snapshot *snapshot;
    const struct fuse_statics *statics;
    const char *directory;    /* absolute: where its sockets are */
    unsigned max_connections; /* of clients; 0 = bounded by the open file limit */
    bool allows_half_close;   /* a client's FIN does not cancel its request */
    bool reports;             /* of the requests of all listeners, not only of those with a log */
    /* Returns true to omit a route. One with a closed form gets that. NULL = omit none. */
    bool (*hidden)(const struct fuse_entry *entry, void *data);
    void *data;
};
struct fuse_plan_file {
    char name[48];
    struct chassis_buf content;
};
/* The servers of one backend in the text. */
struct fuse_plan_servers {
    struct fuse_server *items;
    unsigned n;
};
/* Versions of routes, by name. The routes are referenced, and the actors are "". */
struct fuse_plan_versions {
    struct fuse_entry *items;
    unsigned n;
};
void fuse_plan_versions_fini(struct fuse_plan_versions *versions);

struct fuse_plan {
    struct chassis_buf config;
    struct fuse_plan_file *files;
    unsigned n_files;
    size_t files_cap;
    struct fuse_texts file_names;
    struct fuse_backends backends;     /* by name */
    struct fuse_plan_servers *servers; /* of each backend */
    struct chassis_arena arena;
    uint64_t structure;
    uint64_t revision; /* of the model */
    unsigned n_routes;
    struct fuse_plan_versions versions; /* left to the caller to fill */
};
/* CHASSIS_TOO_LARGE: more rules than HAProxy could go through. */
int fuse_plan_new(const struct fuse_plan_options *options, struct fuse_plan **ret_plan,
                  struct chassis_error *err);
/* NULL is fine. */
void fuse_plan_free(struct fuse_plan *plan);

/* Parses the structure hash from a running HAProxy's description. 0 = not our configuration. */
uint64_t fuse_plan_structure_of(const char *description);

#endif
