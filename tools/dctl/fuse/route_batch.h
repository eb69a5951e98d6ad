/* The warnings of a file with several routes. Fuse judges one route at a time, so what it says of an early
 * one may no longer hold after the last.
 *
 * Threads: the main thread. Ownership: results live in dctl->arena.
 */
#ifndef DCTL_ROUTE_BATCH_H
#define DCTL_ROUTE_BATCH_H

#include "routes.h"

typedef Core__ControlPlane__Networking__V1__AddRouteResponse add_response;

struct dctl_added_route {
    route_message *route;
    const route_message *before; /* NULL = it is new, or could not be read */
    add_response *answer;
};

bool dctl_route_is_accepted(const add_response *answer);
/* Replaces the warnings in the answers by those that hold now. They stay if Fuse cannot be asked. */
void dctl_refresh_warnings(struct dctl *d, const struct dctl_added_route *added, size_t n);
/* For a route of `file` that was only validated: removes the warnings about a stored route that the file
 * would change. Returns whether there were any. */
bool dctl_remove_outdated_warnings(struct dctl *d, const struct dctl_routes *file,
                                   Draft__Routing__V1__ValidateResponse *answer);

#endif
