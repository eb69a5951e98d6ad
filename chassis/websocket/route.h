/* Routes that accept a WebSocket (<chassis/websocket.h>).
 *
 * Threads: any.
 */
#ifndef CHASSIS_WEBSOCKET_ROUTE_H
#define CHASSIS_WEBSOCKET_ROUTE_H

#include <chassis/websocket.h>

/* The HTTP route that does what `route` says. `arena` has no limit, and outlives the server. */
struct chassis_http_route ws_make_http_route(const struct chassis_websocket_route *route,
                                             struct chassis_arena *arena);

#endif
