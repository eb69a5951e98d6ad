/* An index of all routes, services and instances, filled by watches on Blueprint.
 *
 * Pure: no thread, clock, protobuf or I/O. The model is only a cache. It never decides what is
 * stored, and can always be rebuilt.
 *
 * Invariants: equal sets of records give equal models, in any order of arrival. A host's routes are
 * sorted by order.h. A service exists while it has an instance or a target names it.
 * Threads: one executor at a time (the loop).
 * Ownership: routes are referenced. Returned pointers are valid until the model next changes. */
#ifndef FUSE_CONTROL_PLANE_MODEL_H
#define FUSE_CONTROL_PLANE_MODEL_H

#include <chassis/error.h>

#include "route.h"

struct fuse_model;

/* A route as stored: the newest version and where it came from. */
struct fuse_entry {
    const struct fuse_route *route;
    uint64_t version;         /* Blueprint's revision */
    uint64_t created_version; /* of its first version since it was last deleted */
    int64_t time_ns;          /* Unix */
    const char *actor;
};

struct fuse_vhost {
    const char *host;
    uint64_t revision; /* newest among its entries; a deletion can lower it, as a restart would */
    struct fuse_entry *const *entries; /* in order of precedence */
    unsigned n_entries;
    unsigned n_fallbacks;      /* entries for which fuse_route_is_fallback holds */
    unsigned n_for_challenges; /* the same for fuse_route_is_for_challenges */
    unsigned n_guards;         /* and for fuse_route_has_guard */
};

enum fuse_instance_state { /* why it gets no requests; texts by fuse_instance_reason */
                           FUSE_INSTANCE_USABLE,
                           FUSE_INSTANCE_STARTING,
                           FUSE_INSTANCE_UNHEALTHY,
                           FUSE_INSTANCE_DISCONNECTED,
                           FUSE_INSTANCE_LOST, /* with its machine */
};
/* What an instance runs. */
struct fuse_release {
    uint64_t hash;       /* of the release's id */
    uint64_t deployment; /* its number; 0 = unknown */
};
static inline bool fuse_release_equal(struct fuse_release a, struct fuse_release b)
{
    return a.hash == b.hash && a.deployment == b.deployment;
}
struct fuse_instance {
    const char *pid;
    const char *service;
    const char *rpc_address;  /* host:port; "" = none */
    const char *http_address; /* "" = none */
    const char *locality;     /* "" = none */
    const char *group;        /* its domain; "" = none, as is NULL in a put */
    const char *tls_name;     /* a name in its certificate; "" = no TLS, as is NULL in a put */
    bool client_required;     /* it turns away callers without a certificate */
    enum fuse_instance_state state;
    struct fuse_release release;
};
struct fuse_service {
    const char *name;
    uint64_t revision;                            /* newest among its current instances */
    const struct fuse_instance *const *instances; /* by pid */
    unsigned n_instances, n_usable;
    unsigned n_targets; /* route targets that name this service */
};

/* What looking up a host name gave. */
struct fuse_host_address {
    char ip[46];         /* "" = none */
    const char *failure; /* a constant text; NULL = the last look-up succeeded */
};
/* What Fuse has for the connections of proxies to targets with TLS. */
struct fuse_credentials {
    bool ca, certificate;
};

/* A change to either a route or a service. Valid during the callback. A service that appears with a
 * route is reported before the route. One that vanishes with it is reported after. */
struct fuse_change {
    const struct fuse_entry *before, *after; /* route: NULL = did not, does not exist */
    const struct fuse_service *service;
    const struct fuse_instance *instance;    /* of `service`: it came or changed; NULL = none did */
    bool service_appeared, service_vanished; /* vanished: only its name is left */
    bool tls_changed;                        /* an instance with TLS came, went or changed */
};
struct fuse_model_listener {
    void (*changed)(void *data, const struct fuse_change *change);
    void *data;
};

struct fuse_model *fuse_model_new(void);
void fuse_model_free(struct fuse_model *model);
/* At most 8 listeners, never removed. They run after each change and must not change the model. */
void fuse_model_listen(struct fuse_model *model, const struct fuse_model_listener *listener);

/* Takes a reference. A version older than the known one is ignored, except during a list. A list is
 * authoritative, because revisions go back when Blueprint is restored from a backup. */
void fuse_model_put_route(struct fuse_model *model, const struct fuse_route *route,
                          uint64_t version, uint64_t created_version, int64_t time_ns,
                          const char *actor);
void fuse_model_delete_route(struct fuse_model *model, const char *name, uint64_t version);
/* Copies the instance. If its pid belongs to another service, it moves. Listeners are not notified
 * if the instance and its revision (0 = unknown) are unchanged. */
void fuse_model_put_instance(struct fuse_model *model, const struct fuse_instance *instance,
                             uint64_t revision);
void fuse_model_delete_instance(struct fuse_model *model, const char *pid, uint64_t revision);
/* Brackets a full list. _end deletes every item that was not put since _begin. */
void fuse_model_routes_begin(struct fuse_model *model);
void fuse_model_routes_end(struct fuse_model *model, uint64_t revision);
void fuse_model_instances_begin(struct fuse_model *model);
void fuse_model_instances_end(struct fuse_model *model, uint64_t revision);

/* Copies the address; NULL forgets the name. If the IP address changes, the instances on this host
 * are reported as changed, and the result is true. */
bool fuse_model_put_address(struct fuse_model *model, const char *host,
                            const struct fuse_host_address *address);
/* Why a TLS handshake with this place failed (see fuse_reach_key): a constant text, or NULL if it
 * did not. Listeners are not told. */
void fuse_model_put_tls_failure(struct fuse_model *model, const char *key, const char *failure);
const char *fuse_model_tls_failure(const struct fuse_model *model, const char *key);
/* Call before the first instance is put. */
void fuse_model_set_credentials(struct fuse_model *model, struct fuse_credentials credentials);
struct fuse_credentials fuse_model_credentials(const struct fuse_model *model);

/* NULL if there is none. */
const struct fuse_host_address *fuse_model_address(const struct fuse_model *model,
                                                   const char *host);
const struct fuse_entry *fuse_model_route(const struct fuse_model *model, const char *name);
const struct fuse_service *fuse_model_service(const struct fuse_model *model, const char *name);
const struct fuse_instance *fuse_model_instance(const struct fuse_model *model, const char *pid);
const struct fuse_vhost *fuse_model_vhost(const struct fuse_model *model, const char *host);
/* In order of name (routes, services) or host, until `each` returns false. */
void fuse_model_each_route(const struct fuse_model *model,
                           bool (*each)(const struct fuse_entry *entry, void *data), void *data);
/* Only routes whose names come after this one, which need not be there. */
void fuse_model_each_route_after(const struct fuse_model *model, const char *name,
                                 bool (*each)(const struct fuse_entry *entry, void *data),
                                 void *data);
void fuse_model_each_vhost(const struct fuse_model *model,
                           bool (*each)(const struct fuse_vhost *vhost, void *data), void *data);
/* Only the hosts that have a guard. The others cost no time. */
void fuse_model_each_guarded_vhost(const struct fuse_model *model,
                                   bool (*each)(const struct fuse_vhost *vhost, void *data),
                                   void *data);
void fuse_model_each_service(const struct fuse_model *model,
                             bool (*each)(const struct fuse_service *service, void *data),
                             void *data);
unsigned fuse_model_n_routes(const struct fuse_model *model);
unsigned fuse_model_n_hosts(const struct fuse_model *model);
unsigned fuse_model_n_fallbacks(const struct fuse_model *model);
/* The newest revision seen, including deletions. Shows progress; not for versions of resources. */
uint64_t fuse_model_revision(const struct fuse_model *model);

/* "unhealthy", …; NULL when usable. */
const char *fuse_instance_reason(enum fuse_instance_state state);
/* The instance's RPC address if `http2`, else its HTTP address. "" = none. */
const char *fuse_instance_address(const struct fuse_instance *instance, bool http2);

#endif
