/* The caches of a service and their keys. Only a service that calls chassis_cache links this. */
#include <chassis/cache.h>

#include "base/amount.h"
#include "base/view.h"
#include "cache/cache.h"
#include "cache/plugin.h"
#include "cache/url.h"
#include "runtime/internal.h"

/* clang-format off */
#define CACHE_KEYS(KEY) \
    KEY(urls, PAIRS, "caches.*.url", NULL, "Where a cache keeps its values: memory: (default), redis://host:port/database, or rediss:// for TLS.") \
    KEY(sizes, PAIRS, "caches.*.memory", NULL, "Most memory of a cache with memory:; default 16MiB, or 1MiB in the profile small.") \
    KEY(timeouts, PAIRS, "caches.*.timeout", NULL, "Time for one command of Redis, with connecting; default 250ms.") \
    KEY(passwords, PAIRS, "caches.*.password", NULL, "Password for Redis.", .flags = CHASSIS_CONFIG_SECRET) \
    KEY(secrets, PAIRS, "caches.*.password_secret", NULL, "Name of the secret with that password. It is read for each new connection.") \
    KEY(authorities, PAIRS, "caches.*.ca", NULL, "PEM file of the authorities for rediss://; default: service.network.tls.ca, else the system's.")
/* clang-format on */

struct cache_settings {
    CONFIG_FIELDS(CACHE_KEYS)
};
static const struct chassis_config_key *cache_keys(void)
{
    typedef struct cache_settings config_self;
    static const struct chassis_config_key table[] = {CACHE_KEYS(CONFIG_TABLE_ROW){0}};
    return table;
}

enum { CACHES_MAX = 32, TIMEOUT_MS = 250, TIMEOUT_MS_MAX = 60000, BYTES_LEAST = 1024 };

struct entry {
    char *name;
    struct chassis_cache *cache;
    struct chassis *c;
    const char *secret;
};

struct runtime_caches {
    struct cache_settings settings;
    struct entry entries[CACHES_MAX];
    unsigned n;
    char plugin[PATH_MAX];
};

static struct entry *find(struct runtime_caches *all, const char *name)
{
    for (unsigned i = 0; all != NULL && i < all->n; i++) {
        if (chassis_view_is(chassis_view_str(name), all->entries[i].name)) {
            return &all->entries[i];
        }
    }
    return NULL;
}

/* ---- settings ---- */

/* NULL if it is not set, or empty. */
static const char *value_of(const struct chassis_config_pairs *pairs, const char *name)
{
    for (size_t i = 0; i < pairs->n; i++) {
        if (strcmp(pairs->items[i].name, name) == 0 && pairs->items[i].value[0] != '\0') {
            return pairs->items[i].value;
        }
    }
    return NULL;
}

static int read_password(void *data, struct chassis_buf *ret_password, struct chassis_error *err)
{
    const struct entry *e = data;
    return chassis_secret(e->c, e->secret, ret_password, err);
}

static int options_of(struct chassis *c, struct entry *e, struct cache_options *o,
                      struct chassis_error *err)
{
    const struct cache_settings *s = &c->caches->settings;
    const char *url = value_of(&s->urls, e->name), *ca = value_of(&s->authorities, e->name);
    const char *size = value_of(&s->sizes, e->name), *timeout = value_of(&s->timeouts, e->name);
    uint64_t bytes = c->settings.profile != 0 ? 1 << 20 : 16 << 20;
    e->secret = value_of(&s->secrets, e->name);
    *o = (struct cache_options){.url = url != NULL && !c->in_memory ? url : "memory:",
                                .timeout_ms = TIMEOUT_MS,
                                .password = value_of(&s->passwords, e->name),
                                .read_password = e->secret != NULL ? read_password : NULL,
                                .data = e,
                                .tls = c->tls_files,
                                .plugin = c->caches->plugin};
    o->tls.ca = ca != NULL ? ca : o->tls.ca;
    if (size != NULL &&
        (!amount_parse_bytes(size, &bytes) || bytes < BYTES_LEAST || bytes > SIZE_MAX / 2)) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "caches.%s.memory: '%s' must be a size from 1KiB, such as 64MiB",
                                 e->name, size);
    }
    o->bytes_max = (size_t)bytes;
    if (timeout != NULL && (!amount_parse_ms(timeout, 0, &o->timeout_ms) || o->timeout_ms == 0 ||
                            o->timeout_ms > TIMEOUT_MS_MAX)) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "caches.%s.timeout: '%s' must be a time from 1ms to 1m", e->name,
                                 timeout);
    }
    if (o->password != NULL && e->secret != NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "caches.%s: set password or password_secret, not both", e->name);
    }
    return 0;
}

static int check_entry(struct chassis *c, struct entry *e, struct chassis_error *err)
{
    struct cache_options options;
    int rc = options_of(c, e, &options, err);
    if (rc != 0 || strcmp(options.url, "memory:") == 0) {
        return rc;
    }
    struct cache_url url;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    rc = cache_url_parse(options.url, &arena, &url, err);
    chassis_arena_fini(&arena);
    return rc != 0 ? chassis_error_wrap(err, "caches.%s.url", e->name) : 0;
}

static int check_keys(struct chassis *c, struct chassis_buf *problems)
{
    int rc = 0;
    for (unsigned i = 0; i < c->caches->n; i++) {
        struct chassis_error err = {0};
        if (check_entry(c, &c->caches->entries[i], &err) != 0) {
            chassis_buf_printf(problems, "%s\n", chassis_error_text(&err));
            rc = CHASSIS_CONFIG;
        }
    }
    return rc;
}

/* ---- the boot stage ---- */

static enum chassis_check_state check_caches(void *data, struct chassis_buf *ret_why)
{
    const struct runtime_caches *all = data;
    for (unsigned i = 0; i < all->n; i++) {
        cache_problem(all->entries[i].cache, ret_why);
    }
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

static int open_caches(struct chassis *c, struct chassis_error *err)
{
    struct runtime_caches *all = c->caches;
    const struct chassis_config_pairs *urls = &all->settings.urls;
    for (size_t i = 0; i < urls->n; i++) { /* a misspelt name would leave a cache in memory */
        if (find(all, urls->items[i].name) == NULL) {
            chassis_log_warn(c->log, "caches.NAME.url names no cache of this service",
                             chassis_f_str("name", urls->items[i].name));
        }
    }
    for (struct entry *e = all->entries; e < all->entries + all->n; e++) {
        struct cache_options options;
        int rc = options_of(c, e, &options, err);
        if (rc == 0 && strcmp(options.url, "memory:") != 0) {
            runtime_plugin_path(CACHE_PLUGIN_FILE, all->plugin);
        }
        if (rc != 0) {
            return rc;
        }
        options.loop = chassis_loop(c);
        if (cache_open(e->cache, &options, err) != 0) {
            return chassis_error_wrap(err, "caches.%s.url", e->name);
        }
        cache_probe(e->cache);
    }
    chassis_with_check(c, "caches", check_caches, all);
    return 0;
}

static void flush_caches(struct chassis *c)
{
    for (unsigned i = 0; i < c->caches->n; i++) {
        cache_flush(c->caches->entries[i].cache);
    }
}

static void free_caches(struct chassis *c)
{
    struct runtime_caches *all = c->caches;
    while (all->n > 0) {
        cache_free(all->entries[--all->n].cache);
        free(all->entries[all->n].name);
    }
    free(all);
}

struct chassis_cache *chassis_cache(struct chassis *c, const char *name)
{
    const struct entry *known = find(c->caches, name);
    if (known != NULL || c->config != NULL) {
        return known != NULL ? known->cache : NULL;
    }
    if (c->caches == NULL) {
        c->caches = chassis_base_zalloc(sizeof *c->caches);
        c->check_cache_keys = check_keys;
        c->open_caches = open_caches;
        c->flush_caches = flush_caches;
        c->free_caches = free_caches;
        chassis_with_config(c, cache_keys(), &c->caches->settings);
    }
    if (name[0] == '\0' || name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_")] != '\0' ||
        c->caches->n == CACHES_MAX) {
        CHASSIS_PANIC(
            "chassis_cache('%s'): at most %d caches, whose names have lower-case letters, "
            "digits and '_'",
            name, CACHES_MAX);
    }
    struct entry *e = &c->caches->entries[c->caches->n++];
    *e = (struct entry){.name = chassis_base_strdup(name), .cache = cache_new(name), .c = c};
    return e->cache;
}
