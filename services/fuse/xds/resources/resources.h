/* Turns snapshots into xDS resources. Pure. The only code that knows Envoy's config messages.
 *
 * Invariants: equal snapshots give equal bytes. Names follow the table in Fuse's README.md.
 * Building a resource reads only its own few routes and services. The exception is the
 * RouteConfiguration of a socket listener.
 * Threads: as the snapshot's. Ownership: results are appended to the caller's buffers. */
#ifndef FUSE_XDS_RESOURCES_H
#define FUSE_XDS_RESOURCES_H

#include <chassis/buf.h>

#include "fuse/control_plane/forwarding.h"
#include "fuse/control_plane/snapshot.h"

enum fuse_type { /* in the order in which they are sent: make before break */
                 FUSE_CLUSTER,
                 FUSE_ENDPOINTS,
                 FUSE_LISTENER,
                 FUSE_ROUTES,
                 FUSE_SECRET,
                 FUSE_N_TYPES,
};
/* "type.googleapis.com/envoy.config.cluster.v3.Cluster" */
extern const char *const fuse_type_urls[FUSE_N_TYPES];
/* FUSE_N_TYPES for a type that Fuse does not serve. */
enum fuse_type fuse_type_of(const char *url);

struct fuse_socket_listener {
    const char *name; /* "default" */
    const char *address;
    uint16_t port;
    const char *const *secrets; /* chosen by SNI; the first is for all other clients */
    unsigned n_secrets;
    const struct ip_network *trusted; /* proxies whose forwarding headers pass */
    unsigned n_trusted;
    bool trusts_script_name; /* their SCRIPT_NAME passes too */
    const char *const *groups;
    unsigned n_groups;         /* 0 = all */
    const char *access_log;    /* a path, or "-"; NULL = none */
    uint32_t header_bytes_max; /* of a request; 0 = the proxy's own limit */
    uint16_t https_port;       /* see fuse_entrance */
    const char *named_only;    /* with an `https_port`: FUSE_NAMED_ONLY and its name */
    bool closed;               /* its TLS files cannot be used, so no proxy gets it */
    /* It is closed only for lack of files, or names none: HAProxy gets it with automatic certificates. */
    bool only_automatic;
};
/* The listener's trust in its trusted proxies. */
static inline enum fuse_trust fuse_listener_trust(const struct fuse_socket_listener *listener)
{
    return listener->trusts_script_name ? FUSE_TRUST_SCRIPT_NAME : FUSE_TRUST_FORWARDING;
}
struct fuse_secret_files { /* contents, as PEM; all empty while the files cannot be used */
    const char *name;
    struct chassis_view certificate, key, ca; /* ca empty = none: clients show no certificate */
    uint64_t revision;                        /* 0: equal files, equal versions */
    bool has_own_key;                         /* the key is Fuse's own, which xDS never gets */
};
/* What proxies use towards targets that have TLS. Contents, as PEM; empty = none. */
struct fuse_upstream {
    struct chassis_view ca, certificate, key;
    const char
        *secret; /* that has the certificate; NULL = it is Fuse's own, which xDS never gets */
};
/* Tells a service of the chassis that the client certificate is not the caller's. */
#define FUSE_PROXY_HEADER "x-draft-proxy"
/* Automatic certificates (acme/). Only HAProxy gets them, for the hosts whose routes ask for one. */
struct fuse_automatic {
    const char *thumbprint; /* of the account, in base64url; "" = there is none */
    /* The chain and the key, as PEM; empty = there are none. */
    struct chassis_view (*pem)(const struct fuse_automatic *automatic, const char *host);
    void *data;
};
/* Static resources: they come from the configuration, not from the model. */
struct fuse_statics {
    const struct fuse_socket_listener *listeners;
    unsigned n_listeners;
    const struct fuse_secret_files *secrets;
    unsigned n_secrets;
    struct fuse_upstream upstream;
    const struct fuse_automatic *automatic; /* NULL = they are turned off */
};

static inline bool fuse_listener_has_tls(const struct fuse_socket_listener *listener)
{
    return listener->n_secrets != 0 || listener->only_automatic;
}

static inline bool fuse_listener_in_group(const struct fuse_socket_listener *listener,
                                          const char *group)
{
    return fuse_list_admits(listener->groups, listener->n_groups, group);
}

static inline bool fuse_listener_is_served(const struct fuse_socket_listener *listener,
                                           const char *group)
{
    return !listener->closed && fuse_listener_in_group(listener, group);
}

/* What a snapshot takes to list the routes of this listener. One that redirects to HTTPS has only
 * those that name it, unless trusted proxies may bring it requests that were HTTPS. */
static inline const char *fuse_listener_selector(const struct fuse_socket_listener *listener)
{
    return listener->https_port != 0 && listener->n_trusted == 0 ? listener->named_only
                                                                 : listener->name;
}

/* In that last case, the same for the requests that were not HTTPS. Otherwise NULL. */
static inline const char *fuse_listener_plain_selector(const struct fuse_socket_listener *listener)
{
    return listener->https_port != 0 && listener->n_trusted != 0 ? listener->named_only : NULL;
}

static inline struct fuse_entrance fuse_listener_entrance(const struct fuse_socket_listener *l)
{
    return (struct fuse_entrance){fuse_listener_has_tls(l), l->n_trusted != 0, l->port,
                                  l->https_port};
}

/* NULL if there is none. */
static inline const struct fuse_secret_files *fuse_secret_find(const struct fuse_statics *statics,
                                                               const char *name)
{
    for (unsigned i = 0; i < statics->n_secrets; i++) {
        if (strcmp(statics->secrets[i].name, name) == 0) {
            return &statics->secrets[i];
        }
    }
    return NULL;
}

/* The listener's secret whose ca verifies clients. NULL = clients show no certificate. */
static inline const struct fuse_secret_files *
fuse_listener_ca(const struct fuse_statics *statics, const struct fuse_socket_listener *listener)
{
    for (unsigned i = 0; i < listener->n_secrets; i++) {
        const struct fuse_secret_files *secret = fuse_secret_find(statics, listener->secrets[i]);
        if (secret != NULL && secret->ca.len != 0) {
            return secret;
        }
    }
    return NULL;
}

struct fuse_resource_source {
    const struct fuse_snapshot *snapshot;
    const struct fuse_statics *statics;
};

/* Appends the encoded resource (the content of its Any). `ret_revision` is the newest revision of
 * its inputs. False if there is no such resource. */
bool fuse_resource_build(const struct fuse_resource_source *source, enum fuse_type type,
                         const char *name, struct chassis_buf *out, uint64_t *ret_revision);
/* Visits the members of a wildcard: the group's socket listeners, or the clusters of its routes (by
 * name, each once). Other types have no wildcard. */
void fuse_resource_each(const struct fuse_resource_source *source, enum fuse_type type,
                        void (*each)(const char *name, void *data), void *data);
/* Visits every resource that a change may affect, at least once. Call it after the model or the
 * snapshot has changed. */
void fuse_resource_touched(const struct fuse_resource_source *source,
                           const struct fuse_change *change,
                           void (*each)(enum fuse_type type, const char *name, void *data),
                           void *data);
/* The length of the name as fuse_resource_touched reports it. That is the whole name, except that a
 * listener's port is dropped: "echo:443" is reported as "echo". */
size_t fuse_resource_stem(enum fuse_type type, const char *name);
/* True if the group needs this secret, but does not get it, because its key is Fuse's own. */
bool fuse_secret_is_withheld(const struct fuse_resource_source *source, const char *name);
/* The name of an encoded Cluster's ClusterLoadAssignment. False if the cluster uses DNS. */
bool fuse_cluster_endpoints(struct chassis_view cluster, struct chassis_view *ret_name);
/* "<revision>.<crc32c>" */
enum { FUSE_VERSION_MAX = 32 };
void fuse_resource_version(uint64_t revision, struct chassis_view bytes,
                           char ret_version[FUSE_VERSION_MAX]);

#endif
