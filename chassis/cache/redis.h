/* The Redis server of one cache: its connections, its outages, and the keys of the cache in it.
 *
 * A value lies at "NAME:KEY". Whoever loads it holds the lease "draft-lease:NAME:KEY". A set or
 * delete removes the lease, and a load is stored only under its own lease (Nishtala et al., "Scaling
 * Memcache at Facebook", NSDI 2013).
 *
 * A typed value has a mark at the lease's key followed by "\0type", so the value's own bytes suit every
 * reader. The mark has the value's checksum: it does not count for a value that an older release has set since.
 *
 * Invariants: after a failure, all commands fail at once for a pause. Then one tries again. Deletions
 * that failed are made up for before any other command.
 * Threads: any that may block.
 */
#ifndef CHASSIS_CACHE_REDIS_H
#define CHASSIS_CACHE_REDIS_H

#include "cache/cache.h"
#include "cache/lru.h"

struct cache_redis;

int cache_redis_open(const char *name, const struct cache_options *options,
                     struct cache_redis **ret_redis, struct chassis_error *err);
void cache_redis_close(struct cache_redis *redis); /* NULL is fine */
void cache_redis_flush(struct cache_redis *redis);
void cache_redis_probe(struct cache_redis *redis);
void cache_redis_problem(struct cache_redis *redis, struct chassis_buf *ret_why);

enum cache_found cache_redis_get(struct cache_redis *redis, struct cache_key key,
                                 struct chassis_buf *ret_value);
/* A get that, after a miss, gives the lease of the key. All who miss it get the same one. */
enum cache_found cache_redis_lease(struct cache_redis *redis, struct cache_key key,
                                   struct chassis_buf *ret_value, uint64_t *ret_lease);
/* Ends the lease, if it still holds, and then stores `value`, unless that is NULL. */
void cache_redis_release(struct cache_redis *redis, struct cache_key key, uint64_t lease,
                         const struct chassis_view *value, uint64_t ttl_ms);
/* `value` NULL deletes. */
int cache_redis_set(struct cache_redis *redis, struct chassis_view key,
                    const struct chassis_view *value, uint64_t ttl_ms, struct chassis_error *err);
int cache_redis_command(struct cache_redis *redis, const struct chassis_view *words, size_t n,
                        struct chassis_arena *arena, struct chassis_cache_reply *ret_reply,
                        struct chassis_error *err);

#endif
