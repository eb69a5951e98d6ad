/* The guards of routes, and the wait until every Fuse of a platform has applied routes.
 *
 * Threads: the main thread. Ownership: results live in dctl->arena.
 */
#ifndef DCTL_ROUTE_AWAIT_H
#define DCTL_ROUTE_AWAIT_H

#include "routes.h"

/* For the table of each command that calls dctl_await_fuses. */
#define DCTL_WITHOUT_FUSE                                                                          \
    {                                                                                              \
        "without-fuse", 0, DCTL_STRING, "MACHINE",                                                 \
            "The Fuse of this machine or address, or this Envoy, need not confirm a change.",      \
            NULL, true                                                                             \
    }

/* The names of the fields that are guards. The list ends with NULL. */
extern const char *const dctl_route_guards[];
/* The field as JSON; "" if it is not set. */
const char *dctl_route_format_field(struct dctl *d, const route_message *route, const char *field);
/* Whether it is a way in from outside, and has a guard. */
bool dctl_route_has_guard(struct dctl *d, const route_message *route);

/* The stored route; NULL if there is none, or if it cannot be read. */
const route_message *dctl_find_route(struct dctl *d, char *name);
/* Names each guard that `before` has and `after` lacks. Either may be NULL. */
void dctl_warn_of_dropped_guards(struct dctl *d, const route_message *before,
                                 const route_message *after);

/* A Fuse that has not confirmed the routes, or an Envoy that is connected to none. */
struct dctl_fuse_gap {
    const char *place;   /* a Fuse's machine, or else its address; an Envoy's id */
    const char *problem; /* "Fuse at ADDRESS: …" */
    int code;
    bool applied; /* only an instance is missing, so the guards are in force */
};

struct dctl_awaited_route {
    char *name;
    uint64_t version;
};

struct dctl_fuse_wait {
    const struct dctl_awaited_route *routes;
    size_t n_routes;                 /* 0 = only look for Fuses and Envoys that are missing */
    bool needs_instances;            /* each route must also have a usable one */
    bool (*on_wait)(struct dctl *d); /* after each pause; false ends the wait. May be NULL. */
    /* Results. */
    struct dctl_fuse_gap *gaps;
    size_t n_gaps, gaps_cap;
    const Draft__Routing__V1__Proxy **envoys; /* connected or not; one may come several times */
    size_t n_envoys, envoys_cap;
};

/* Waits up to 20 s until each Fuse, each HAProxy and each Envoy that Fuse remembers has the routes.
 * gRPC clients enforce no guards, so they are not waited for. d->client must be Blueprint's,
 * and is another afterwards. Fails only if Blueprint cannot be read. */
int dctl_await_fuses(struct dctl *d, struct dctl_fuse_wait *wait, struct chassis_error *err);
/* The sentence for a guard that may be missing at `place`; NULL = anywhere. */
const char *dctl_describe_missing_guard(struct dctl *d, const char *route, const char *place);

struct dctl_guarded_routes {
    struct dctl_awaited_route *items;
    size_t n;
};
/* For a command that has written these routes: waits until their guards are in force at every entry
 * port, and prints where they are not. Returns an exit code. */
int dctl_confirm_guards(struct dctl *d, const struct dctl_guarded_routes *guarded);
/* For a command that has deleted a route: names the Fuses and Envoys that may still serve it. */
void dctl_warn_of_absent_fuses(struct dctl *d);

#endif
