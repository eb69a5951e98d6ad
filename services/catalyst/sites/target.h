/* An entry of catalyst.site.reachable. Threads: any. */
#ifndef CAT_SITES_TARGET_H
#define CAT_SITES_TARGET_H

#include "catalyst/sites/file.h"

enum { CAT_ADMIN_PORT_STEP = 100 }; /* above the HTTP port, by default */

struct cat_site_target {
    char name[CAT_SITE_NAME_MAX + 1];
    struct host_port address;
};
/* CHASSIS_CONFIG unless it is NAME=IP:PORT, and the port is no default of the platform. */
int cat_site_target_parse(const char *entry, struct cat_site_target *ret_target,
                          struct chassis_error *err);

#endif
