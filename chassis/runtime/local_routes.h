/* The key service.local_routes: see platform/local_route.h. */
#ifndef CHASSIS_RUNTIME_LOCAL_ROUTES_H
#define CHASSIS_RUNTIME_LOCAL_ROUTES_H

#include <chassis/chassis.h>

/* Appends a line for each mistake, and returns CHASSIS_CONFIG if there is any. */
int local_routes_check(const struct chassis *c, struct chassis_buf *problems);
/* Adds them to the client of Fuse. */
int local_routes_add(struct chassis *c, struct chassis_error *err);

#endif
