/* One connection to Redis. The calling thread polls it.
 *
 * Invariants: every function returns by `until_ns`, a time of chassis_os_monotonic_ns(). Failures are
 * CHASSIS_UNAVAILABLE or CHASSIS_DEADLINE_EXCEEDED, and the connection must then be closed.
 * Threads: one at a time.
 */
#ifndef CHASSIS_CACHE_CONNECTION_H
#define CHASSIS_CACHE_CONNECTION_H

#include "cache/plugin.h"
#include "cache/url.h"

struct cache_server {
    const struct cache_plugin *plugin;
    struct cache_url url;
    struct cache_tls *tls;
    const char *certificate, *key;
};

struct cache_connection {
    struct cache_connection *next; /* among the idle ones */
    const struct cache_plugin *plugin;
    struct cache_session *session;
    int fd;
};

/* Connects, logs in unless `password` is empty, and selects the database. */
int cache_connection_open(const struct cache_server *server, struct chassis_view password,
                          uint64_t until_ns, struct cache_connection **ret_connection,
                          struct chassis_error *err);
void cache_connection_close(struct cache_connection *connection); /* NULL is fine */
/* False if the server has closed it while it was idle. */
bool cache_connection_is_usable(const struct cache_connection *connection);
/* An error of Redis is a reply like any other. */
int cache_connection_ask(struct cache_connection *connection, const struct chassis_view *words,
                         size_t n, uint64_t until_ns, struct chassis_arena *arena,
                         struct chassis_cache_reply *ret_reply, struct chassis_error *err);

#endif
