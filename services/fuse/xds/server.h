/* The xDS server without its transport: node groups, sessions, acknowledgements, quarantine.
 *
 *   model ──changed──▶ group: touched resources are built again, once ──▶ sessions that asked for them
 *   session ──NACK──▶ nack.c: which route? ──▶ snapshot override + quarantine record ──▶ group
 *
 * A session is one stream of one proxy. It is given encoded requests and gives encoded responses; rpc.c
 * ties it to a call, tests and the fuzzer talk to it directly.
 *
 * Invariants: unchanged resources are not resent. At most one response per type is unacknowledged.
 * Changes made meanwhile are coalesced. Types are sent in the order of enum fuse_type.
 * Threads: the loop. Ownership: sessions are freed by fuse_xds_close.
 */
#ifndef FUSE_XDS_SERVER_H
#define FUSE_XDS_SERVER_H

#include <chassis/executor.h>
#include <chassis/log.h>

#include "fuse/control_plane/proxies.h"
#include "fuse/control_plane/store.h"
#include "fuse/xds/resources/resources.h"

struct fuse_xds_options {
    const struct fuse_model *model; /* listened to by the server */
    const struct fuse_statics *statics;
    struct fuse_proxies *proxies;
    struct fuse_store *store; /* for quarantine records */
    struct chassis_executor *loop;
    struct chassis_logger *log;
    int64_t (*wall_ns)(void *data);
    void *wall_data;
    unsigned proxies_max; /* 0 = 10,000 */
    /* Called when a snapshot from fuse_xds_snapshot changes without a change of the model: a route
     * is withheld or released. `group` is NULL when the last fetch has ended. May be NULL. */
    void (*snapshot_changed)(void *data, const char *group);
    void *snapshot_data;
};
struct fuse_xds *fuse_xds_new(const struct fuse_xds_options *options);
/* Sessions must be closed before. */
void fuse_xds_free(struct fuse_xds *xds);
/* The model is complete: sessions are answered from now on (requests before that wait). */
void fuse_xds_ready(struct fuse_xds *xds);
/* Call when the static resources have changed: the file of a secret. */
void fuse_xds_statics_changed(struct fuse_xds *xds);
#define FUSE_OWN_KEY_ADVICE                                                                        \
    "its key is Fuse's own, which no xDS client gets; give Envoy another certificate"
/* A secret that a connected Envoy needs, but whose key is Fuse's own. NULL if there is none. */
const char *fuse_xds_find_withheld_secret(const struct fuse_xds *xds);
/* Applies a quarantine record from Blueprint. An empty record releases the route. */
void fuse_xds_quarantine(struct fuse_xds *xds, const char *group, const char *route,
                         struct chassis_view record);
/* Quarantines the newest version of a route, which a proxy without xDS has refused. The group gets
 * `instead`, which may be NULL, at once. The group's snapshot must come from fuse_xds_snapshot. */
void fuse_xds_refused(struct fuse_xds *xds, const char *group, const struct fuse_entry *rejected,
                      const struct fuse_entry *instead, const char *proxy, const char *words);
/* True while the replacement of a quarantined route is fetched. Its group lacks the route meanwhile. */
bool fuse_xds_is_fetching(const struct fuse_xds *xds);
/* Quarantines of a route, for GetRoute; views live until the next change. */
void fuse_xds_each_quarantine(const struct fuse_xds *xds, const char *route,
                              void (*each)(struct chassis_view record, void *data), void *data);
/* The snapshot of a node group, for long-term users such as the HAProxy adapter. It is created if
 * needed and lives as long as the server. */
struct fuse_snapshot *fuse_xds_snapshot(struct fuse_xds *xds, const char *group);
/* The same for brief use (Explain). Valid until the loop iteration ends. NULL if the group has no
 * proxies: fuse_snapshot_new then gives an equivalent. */
struct fuse_snapshot *fuse_xds_find_snapshot(const struct fuse_xds *xds, const char *group);

struct fuse_xds_session;
struct fuse_xds_wire {
    /* 0, CHASSIS_RESOURCE_EXHAUSTED (not taken; fuse_xds_writable follows), CHASSIS_CANCELLED. */
    int (*send)(void *data, struct chassis_view response);
    /* Ends the stream after a protocol violation. Called once. May close the session. */
    void (*fail)(void *data, const struct chassis_error *err);
    void *data;
};
struct fuse_xds_peer {
    const char *address;
    bool private_stream; /* loopback or encrypted: secrets may be sent */
};
enum fuse_xds_protocol { FUSE_XDS_SOTW, FUSE_XDS_DELTA };
/* `only` is the type of a per-type service, or FUSE_N_TYPES for ADS. CHASSIS_RESOURCE_EXHAUSTED if
 * there are too many proxies. */
int fuse_xds_open(struct fuse_xds *xds, enum fuse_xds_protocol protocol, enum fuse_type only,
                  const struct fuse_xds_peer *peer, const struct fuse_xds_wire *wire,
                  struct fuse_xds_session **ret_session, struct chassis_error *err);
void fuse_xds_request(struct fuse_xds_session *session, struct chassis_view encoded);
void fuse_xds_writable(struct fuse_xds_session *session);
void fuse_xds_close(struct fuse_xds_session *session);

/* One request, one answer, no session: appends the encoded DiscoveryResponse with everything that was
 * asked for. */
int fuse_xds_fetch(struct fuse_xds *xds, enum fuse_type only, const struct fuse_xds_peer *peer,
                   struct chassis_view encoded, struct chassis_buf *out, struct chassis_error *err);

#endif
