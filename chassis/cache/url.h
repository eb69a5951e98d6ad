/* redis://[[user]:password@]host[:port][/database], or rediss:// for TLS.
 *
 * Threads: any.
 */
#ifndef CHASSIS_CACHE_URL_H
#define CHASSIS_CACHE_URL_H

#include <chassis/arena.h>

#include "base/host_port.h"

struct cache_url {
    bool tls;
    struct host_port address;
    const char *user, *password; /* NULL = none */
    bool lone_word;              /* no colon: `password` may be meant as the user */
    const char *database;        /* digits; NULL = 0 */
};

/* CHASSIS_CONFIG. The text does not quote the URL, which may hold a password. */
int cache_url_parse(const char *text, struct chassis_arena *arena, struct cache_url *ret_url,
                    struct chassis_error *err);

#endif
