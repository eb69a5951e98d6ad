/* Internals of routing.h. The loop owns all fields unless they are marked otherwise. */
#ifndef CHASSIS_PLATFORM_ROUTING_IMPL_H
#define CHASSIS_PLATFORM_ROUTING_IMPL_H

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include <core/control_plane/networking/v1/networking.chassis.h>
#include <draft/routing/v1/routing.chassis.h>

#include <chassis/metrics.h>

#include "base/assert.h"
#include "base/host_port.h"
#include "os/future.h"
#include "platform/routing.h"
#include "rpc/client/resolver.h"
#include "rpc/client/session.h"

enum { ROUTING_FUSES_MAX = 16 };

typedef Core__ControlPlane__Networking__V1__Route routing_message;

struct routing_route {
    routing_message *message; /* in the arena */
    bool own;                 /* leads to this process alone: deleted when it drains */
    enum {
        ROUTE_NEW,     /* to be added */
        ROUTE_ADDED,   /* Fuse had it at the last check */
        ROUTE_MISSING, /* not found once: looked for again before it is added */
        ROUTE_REFUSED,
    } state;
    char reason[512]; /* of the last refusal */
    bool denied;      /* that refusal came from the access rules */
};

struct chassis_routing {
    struct chassis_executor *loop;
    struct chassis_logger *log;
    struct chassis_gauge *gauge_told, *gauge_pending;
    struct chassis_counter *failures;
    struct chassis_arena arena; /* copies of options, messages of routes */
    struct chassis_routing_options options;
    struct chassis_tls_files tls;
    struct chassis_buf blueprint_target;
    struct routing_route *routes;
    size_t routes_cap;
    unsigned n_routes;
    struct session session; /* runs the rounds of routes.c, then those of withdraw.c */
    unsigned at;            /* the route being worked on */
    unsigned denials;       /* rounds in a row in which a route was denied */
    bool adding;            /* AddRoute is under way */

    /* Finding a Fuse. */
    char fuses[ROUTING_FUSES_MAX][HOST_SIZE]; /* the configured one, or the registered ones */
    unsigned n_fuses;
    unsigned choice; /* among them, modulo their number */
    struct chassis_resolution *resolution;
    bool resolving;                          /* the session waits for the resolver's first answer */
    struct chassis_client *blueprint, *fuse; /* made at first use */
    void (*found)(struct chassis_routing *r);

    /* Withdrawing. The caller's thread writes the first three before the loop begins. */
    char pid[64];
    uint64_t withdraw_by_ns;
    struct chassis_future *withdrawal; /* NULL once it is completed */
    bool withdrawing, withdrawn;
    unsigned n_asked; /* Fuses */
    uint64_t round_by_ns;

    pthread_mutex_t mutex; /* guards the status; the loop reads it without the lock */
    struct chassis_routing_status status;
};

/* route_message.c: the message a route stands for, in the arena. */
int routing_build(struct chassis_routing *r, const struct chassis_route *route,
                  routing_message **ret_message, bool *ret_own, struct chassis_error *err);

/* routing.c. Begins a round: points the session at a Fuse and calls `found`, or ends the attempt. */
void routing_find(struct chassis_routing *r, uint64_t timeout_ms,
                  void (*found)(struct chassis_routing *r));

/* withdraw.c */
void routing_withdraw_begin(void *routing);
/* Stops the session and completes a pending withdrawal. */
void routing_stop(struct chassis_routing *r);

#endif
