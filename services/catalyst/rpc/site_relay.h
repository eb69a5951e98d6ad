/* The links of sites through a follower. It ends TLS, and passes the bytes of all its connections to
 * the leader in one call of draft.site.v1.RelayService. When that call ends, so do they.
 *
 * Threads: the loop. Ownership: a connection is the caller's memory.
 */
#ifndef CAT_RPC_SITE_RELAY_H
#define CAT_RPC_SITE_RELAY_H

#include <chassis/chassis.h>

#include "base/table.h"
#include "catalyst/sites/link/socket.h"

struct cat_site_relay;
/* On a node of a cluster, before its server starts. `links` are those of its term, or NULL. */
int cat_site_relay_new(struct chassis *c, struct cat_links *const *links,
                       struct cat_site_relay **ret_relay, struct chassis_error *err);
void cat_site_relay_stop(struct cat_site_relay *relay); /* both take NULL */
void cat_site_relay_free(struct cat_site_relay *relay);

struct cat_relayed { /* zeroed at first */
    struct chassis_table_link chain;
    struct cat_socket *socket;
    struct trunk *trunk; /* NULL = it is not relayed */
    uint64_t id;
    uint64_t written, reported; /* bytes for the site */
    uint64_t passed, taken;     /* bytes for the leader */
};
/* False if no other node is known to lead, or that does not keep up. */
bool cat_relayed_begin(struct cat_site_relay *relay, struct cat_relayed *connection,
                       struct cat_socket *socket, const char *identity, const char *address);
/* What its socket reports. */
void cat_relayed_received(struct cat_relayed *connection, struct chassis_view bytes);
void cat_relayed_writable(struct cat_relayed *connection);
void cat_relayed_closed(struct cat_relayed *connection, const char *why);

#endif
