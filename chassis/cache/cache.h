/* Opening a cache, for the runtime. Authors see <chassis/cache.h>.
 *
 * Threads: new, open and free while no other thread uses the cache; the rest from any.
 * Ownership: what the options point to must outlive the cache.
 */
#ifndef CHASSIS_CACHE_CACHE_H
#define CHASSIS_CACHE_CACHE_H

#include <chassis/cache.h>
#include <chassis/client.h>

struct cache_options {
    const char *url;               /* "memory:" or as in url.h */
    size_t bytes_max;              /* in memory */
    struct chassis_executor *loop; /* where nothing may block; may be NULL */

    /* Of Redis. */
    uint64_t timeout_ms;  /* of one command, with connecting */
    uint64_t pause_ms;    /* after a failure Redis is left alone for so long; 0 = 1,000 */
    const char *password; /* instead of the URL's; may be NULL */
    /* Instead of both: the password for a new connection. May be NULL. */
    int (*read_password)(void *data, struct chassis_buf *ret_password, struct chassis_error *err);
    void *data;
    struct chassis_tls_files tls;
    const char *plugin; /* the path of CACHE_PLUGIN_FILE */
};

/* Beside 0 and the statuses: the value was stored for another type. */
enum { CACHE_OTHER_TYPE = 2 };
/* chassis_cache_get for a value of `type`, a hash that is not 0. A value that was stored without a type
 * fits any. */
int cache_get_typed(struct chassis_cache *cache, struct chassis_view key, uint32_t type,
                    uint64_t ttl_ms, chassis_cache_load_fn load, void *data,
                    struct chassis_buf *ret_value, struct chassis_error *err);

struct chassis_cache *cache_new(const char *name);
/* Does not connect yet. CHASSIS_CONFIG for a bad URL, file or plugin. */
int cache_open(struct chassis_cache *cache, const struct cache_options *options,
               struct chassis_error *err);
/* Tries Redis once, so that a problem shows before the first call. Blocks. */
void cache_probe(struct chassis_cache *cache);
/* Appends why Redis is not used, if so. */
void cache_problem(struct chassis_cache *cache, struct chassis_buf *ret_why);
/* After its last use: tries once more the deletions that have failed. Blocks. */
void cache_flush(struct chassis_cache *cache);
void cache_free(struct chassis_cache *cache);

#endif
