/* The database servers that a service's settings name.
 *
 * Invariants: the settings of a server may hold passwords, so nothing of them is printed.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_APPS_SERVERS_H
#define DCTL_APPS_SERVERS_H

#include "apps.h"
#include "host/words.h"

/* The keys of its configuration. There are none if that cannot be read. */
const struct deploy_key *app_read_keys(struct dctl *d, const deploy_deployment *p);
/* The kinds of servers, such as "PostgreSQL", whose database no dump on this machine saves. */
struct host_words app_find_servers_without_dump(struct dctl *d, const deploy_instance *instance);

#endif
