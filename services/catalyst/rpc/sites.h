/* What the files of SiteService share. Threads: the loop. */
#ifndef CAT_RPC_SITES_H
#define CAT_RPC_SITES_H

#include "catalyst/rpc/site_role.h"
#include "draft/site/v1/sites.chassis.h"

#define SITE(name)      Draft__Site__V1__##name
#define SITE_INIT(name) DRAFT__SITE__V1__##name##__INIT
#define UNCONST(text)   ((char *)(uintptr_t)(text))

/* site_role.c */
void cat_site_ping(struct chassis_call *call, const SITE(PingRequest) * req);

/* site_connect.c */
struct cat_site_connect { /* the state of a call */
    struct cat_tunnel *tunnel;
    char site[CAT_SITE_NAME_MAX + 1];
    struct chassis_view unsent; /* of the message that the call is held with */
    bool held, eof;
    uint64_t bytes_up, bytes_down;
};
void cat_site_connect_message(struct chassis_call *call, const SITE(ConnectRequest) * req);
void cat_site_connect_end(struct chassis_call *call);

#endif
