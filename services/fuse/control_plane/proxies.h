/* All proxies that Fuse configures, of any protocol, and their state. Used by ListProxies, by
 * metrics, and by draining processes that wait until no proxy sends to them.
 *
 * Threads: the loop. Ownership: a proxy is its owner's memory, from _add until _remove. */
#ifndef FUSE_CONTROL_PLANE_PROXIES_H
#define FUSE_CONTROL_PLANE_PROXIES_H

#include <chassis/arena.h>
#include <chassis/executor.h>

#include "base/list.h"
#include "draft/routing/v1/routing.pb-c.h"

/* What Fuse remembers of an Envoy. `id` has no suffix. */
struct fuse_envoy {
    const char *id, *group, *user_agent, *address;
};

/* `since_ns` is the Unix time from which it has been connected to no Fuse. */
typedef void (*fuse_disconnected_cb)(const struct fuse_envoy *envoy, int64_t since_ns, void *data);

struct fuse_proxy;
struct fuse_proxy_ops {
    /* Fill everything but the id; lives in the arena, which has no limit. */
    void (*describe)(struct fuse_proxy *proxy, Draft__Routing__V1__Proxy *out,
                     struct chassis_arena *arena);
    /* True if all changes of the model so far were sent, and acknowledged or refused. */
    bool (*settled)(struct fuse_proxy *proxy);
    /* True for a gRPC client that has stopped answering. Nobody waits for it. May be NULL. */
    bool (*is_stalled)(struct fuse_proxy *proxy);
};
struct fuse_proxy {
    const struct fuse_proxy_ops *ops;
    char id[160];
    bool is_grpc; /* a proxyless client */
    /* Of an Envoy that takes listeners or routes; else NULL. See fuse_proxies_note_envoy. */
    const struct fuse_envoy *envoy;
    /* Private to proxies.c. */
    struct chassis_list link;
    uint64_t settled_at; /* the last check (`round`) that found it settled */
    unsigned unsettled;  /* calls of fuse_proxies_count_behind in a row */
};

struct fuse_proxies {
    struct chassis_list all, waiting;
    struct chassis_executor *loop;
    struct chassis_timer look; /* checks waiters at the end of this loop iteration */
    uint64_t round;            /* counts checks */
    unsigned n;
    /* Called when an Envoy has come or gone. May be NULL. */
    void (*envoys_changed)(void *data);
    void *envoys_data;
};
void fuse_proxies_init(struct fuse_proxies *proxies, struct chassis_executor *loop);
void fuse_proxies_fini(struct fuse_proxies *proxies);
/* `id` is the proxy's own name. A duplicate gets the suffix "#2", and so on. */
void fuse_proxies_add(struct fuse_proxies *proxies, struct fuse_proxy *proxy, const char *id);
/* `envoy` must live until the proxy is removed. */
void fuse_proxies_note_envoy(struct fuse_proxies *proxies, struct fuse_proxy *proxy,
                             const struct fuse_envoy *envoy);
void fuse_proxies_remove(struct fuse_proxies *proxies, struct fuse_proxy *proxy);
struct fuse_proxy *fuse_proxies_find(const struct fuse_proxies *proxies, const char *id);
/* The proxies that were not settled at any of the last `calls` calls of this function. */
unsigned fuse_proxies_count_behind(struct fuse_proxies *proxies, unsigned calls);
/* Call when a proxy may have settled. Checks waiters once per loop iteration, if there are any. */
void fuse_proxies_moved(struct fuse_proxies *proxies);
/* Calls `done` once, never before returning. It gets true when every current proxy has settled once
 * or is stalled or gone. It gets false after `timeout_ms` or at fini. */
void fuse_proxies_await(struct fuse_proxies *proxies, uint64_t timeout_ms,
                        void (*done)(bool settled, void *data), void *data);

#endif
