/* Keeps one HAProxy in step with the snapshot of its group.
 *
 *   structure changed (routes, listeners, clusters) ──▶ render → check (haproxy -c) → rename → reload
 *   servers changed (instances, weights)            ──▶ runtime socket, no reload
 *
 * HAProxy may refuse a configuration although every route passed validation. Bisection then finds
 * the rejected routes. They are omitted and reported; the other routes keep working.
 *
 * Invariants: the file in use has always passed the check. A refused configuration is saved next to
 * it with HAProxy's error text, and the old one stays in use. HAProxy outlives Fuse, even after
 * kill -9, and the next Fuse takes it over.
 * Threads: the loop. Ownership: adapter frees itself after `closed`.
 */
#ifndef FUSE_HAPROXY_ADAPTER_H
#define FUSE_HAPROXY_ADAPTER_H

#include <chassis/chassis.h>
#include <chassis/log.h>

#include "fuse/control_plane/proxies.h"
#include "fuse/control_plane/snapshot.h"
#include "fuse/xds/resources/resources.h"
#include "loop/loop.h"

struct fuse_haproxy_options {
    const struct fuse_snapshot *snapshot;
    const struct fuse_statics *statics; /* listeners of the group */
    struct fuse_proxies *proxies;
    struct chassis_loop *loop;
    struct chassis_executor *workers; /* files are written there */
    struct chassis_logger *log;
    int64_t (*wall_ns)(void *data);
    const char *program;      /* "haproxy" */
    const char *directory;    /* its files and sockets: 0700; absolute, at most 80 bytes */
    unsigned max_connections; /* of clients; 0 = bounded by the open file limit */
    bool allows_half_close;   /* a client's FIN does not cancel its request */
    unsigned max_old_workers; /* replaced ones that still have connections; 0 = no limit */
    bool route_metrics;       /* HAProxy reports every request (requests.h) */
    bool stop_with_us;        /* stop HAProxy on close; else it keeps running */
    uint64_t grace_ms, stream_grace_ms; /* of that stop (drain.h); 0 = none */
    /* Reports that HAProxy rejected this version of a route, with its error text. The adapter omits
     * the route until the snapshot has another version. `accepted` is the one that HAProxy took last, or
     * NULL. The function may put that into the snapshot, and may be NULL. */
    void (*quarantine)(const struct fuse_entry *entry, const struct fuse_entry *accepted,
                       const char *text, void *data);
    /* True while new host names or earlier versions are being looked up: a new configuration waits. May be NULL. */
    bool (*looking_up)(void *data);
    void *data; /* of the functions */
};
struct fuse_haproxy;
int fuse_haproxy_open(const struct fuse_haproxy_options *options, struct fuse_haproxy **ret_haproxy,
                      struct chassis_error *err);
/* The model is complete: act from now on. */
void fuse_haproxy_ready(struct fuse_haproxy *haproxy);
/* Call after each change of the snapshot. NULL = anything may have changed, such as overrides or
 * static resources. */
void fuse_haproxy_changed(struct fuse_haproxy *haproxy, const struct fuse_change *change);
/* Call when a host name has another address, and when `looking_up` becomes false. */
void fuse_haproxy_addresses_changed(struct fuse_haproxy *haproxy);
/* While more routes are announced, the next configuration waits for them. */
void fuse_haproxy_more_follow(struct fuse_haproxy *haproxy, bool more);
/* Ends HAProxy with its connections and deletes its configuration, until a call with false. For a
 * machine that the platform has given up: the instances that it knows may have successors. */
void fuse_haproxy_withdraw(struct fuse_haproxy *haproxy, bool withdrawn);
/* True if nothing is left to do: HAProxy has all changes, or has refused them. */
bool fuse_haproxy_is_current(const struct fuse_haproxy *haproxy);
bool fuse_haproxy_runs(const struct fuse_haproxy *haproxy);
/* Whether HAProxy could be started, answers and has the present routes. */
enum chassis_check_state fuse_haproxy_check(const struct fuse_haproxy *haproxy,
                                            struct chassis_buf *ret_why);
/* Sets `stop_with_us`. */
void fuse_haproxy_stop_on_close(struct fuse_haproxy *haproxy);
void fuse_haproxy_close(struct fuse_haproxy *haproxy, void (*closed)(void *data), void *data);

#endif
