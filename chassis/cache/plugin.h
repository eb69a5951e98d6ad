/* What cache-redis.so does for the cache: the protocol of Redis and TLS, on a connected socket.
 *
 * Invariants: nothing here waits. The plugin calls no function of the program but `alloc`.
 * Threads: a connection belongs to one thread at a time.
 */
#ifndef CHASSIS_CACHE_PLUGIN_H
#define CHASSIS_CACHE_PLUGIN_H

#include <chassis/cache.h>

#define CACHE_PLUGIN_FILE   "cache-redis.so"
#define CACHE_PLUGIN_SYMBOL "chassis_redis_plugin_1" /* the number changes with this file */

enum { CACHE_WHY_SIZE = 256, CACHE_VALUE_MAX = 32 << 20, CACHE_REPLY_MAX = 2 * CACHE_VALUE_MAX };

enum cache_step {
    CACHE_STEP_DONE,
    CACHE_STEP_READ,  /* call again when the socket is readable */
    CACHE_STEP_WRITE, /* or writable */
    CACHE_STEP_FAILED,
};

struct cache_tls;     /* the trusted authorities */
struct cache_session; /* the state of one connection */

struct cache_session_options {
    int fd;                        /* stays the caller's */
    struct cache_tls *tls;         /* NULL = plaintext */
    const char *host;              /* to expect in the server's certificate */
    const char *certificate, *key; /* PEM files of this client; NULL = none */
};

struct cache_reader {
    void *(*alloc)(void *data, size_t len); /* NULL if there is no room */
    void *data;
    struct chassis_cache_reply reply;
};

/* A function that fails writes `why`. */
struct cache_plugin {
    /* `ca` NULL = the system's. */
    struct cache_tls *(*tls_new)(const char *ca, char why[CACHE_WHY_SIZE]);
    void (*tls_free)(struct cache_tls *tls);
    struct cache_session *(*session_new)(const struct cache_session_options *options,
                                         char why[CACHE_WHY_SIZE]);
    void (*session_free)(struct cache_session *session);
    /* One command at a time. */
    void (*begin)(struct cache_session *session, const struct chassis_view *words, size_t n);
    enum cache_step (*step)(struct cache_session *session, struct cache_reader *reader,
                            char why[CACHE_WHY_SIZE]);
};

#endif
