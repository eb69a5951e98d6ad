#include "catalyst/rpc/rpc.h"

#include <chassis/chassis.h>

#include "catalyst/rpc/http.h"

void cat_service_add(struct chassis *c, struct cat_service *service)
{
    struct chassis_http_route routes[CAT_HTTP_ROUTES];
    chassis_with_rpc_handler(c, cat_producer_service(service));
    chassis_with_rpc_handler(c, cat_consumer_service(service));
    chassis_with_rpc_handler(c, cat_event_service(service));
    chassis_with_rpc_handler(c, cat_stream_service(service));
    chassis_with_rpc_handler(c, cat_group_service(service));
    chassis_with_rpc_handler(c, cat_dead_letter_service(service));
    cat_http_routes(service, routes);
    for (unsigned i = 0; i < CAT_HTTP_ROUTES; i++) {
        chassis_with_http_route(c, &routes[i]);
    }
}
