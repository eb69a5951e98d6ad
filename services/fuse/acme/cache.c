#include "cache.h"

#include <stdlib.h>

#include <chassis/plugin/secret_store.h>

#include "base/assert.h"
#include "base/view.h"
#include "fuse/control_plane/checks/validate.h"

/* A revision of 0 stands for a deletion. */
static void store(struct acme_stored *stored, const struct record_layout *layout, void *record,
                  struct chassis_view value, uint64_t revision)
{
    chassis_buf_clear(&stored->bytes);
    chassis_buf_append_view(&stored->bytes, value);
    int rc = record_decode(layout, chassis_buf_view(&stored->bytes), NULL, record, NULL);
    if (rc != 0) {
        memset(record, 0, layout->size);
    }
    stored->revision = revision;
    stored->listed = true;
    stored->too_new = revision != 0 && rc == CHASSIS_BAD_VERSION;
}

/* ---- the account ---- */

/* A record that is damaged counts as locked: it is for the operator to delete. */
static void open_account(struct acme_cache *cache)
{
    const struct acme_account *r = &cache->account_record;
    chassis_secret_wipe(&cache->account_key);
    cache->account_opened = acme_keyring_decrypt(
        &cache->keyring, &(struct acme_sealed){"", r->thumbprint, r->key}, &cache->account_key);
    if (cache->account_opened == ACME_ABSENT && cache->account.revision != 0) {
        cache->account_opened = ACME_LOCKED;
    }
}

/* The thumbprint goes into HAProxy's configuration, so it must be nothing but base64url. */
static void put_account(struct acme_cache *cache, struct chassis_view value, uint64_t revision)
{
    char thumbprint[sizeof cache->thumbprint] = "";
    store(&cache->account, &acme_account_layout, &cache->account_record, value, revision);
    if (cache->account_record.thumbprint.len == ACME_THUMBPRINT_LEN) {
        memcpy(thumbprint, cache->account_record.thumbprint.data, ACME_THUMBPRINT_LEN);
    }
    if (strspn(thumbprint, FUSE_BASE64_URL) != ACME_THUMBPRINT_LEN) {
        thumbprint[0] = '\0';
    }
    cache->served_changed = cache->served_changed || strcmp(thumbprint, cache->thumbprint) != 0;
    memcpy(cache->thumbprint, thumbprint, sizeof thumbprint);
    open_account(cache);
}

/* ---- hosts ---- */

struct acme_host *acme_cache_host(const struct acme_cache *cache, const char *name)
{
    struct fuse_tree_node *node = fuse_tree_find(&cache->hosts, name);
    return node != NULL ? fuse_tree_entry(node, struct acme_host, node) : NULL;
}

static struct acme_host *host_get(struct acme_cache *cache, const char *name)
{
    struct acme_host *host = acme_cache_host(cache, name);
    if (host == NULL) {
        size_t size = strlen(name) + 1;
        host = chassis_base_zalloc(sizeof *host + size);
        host->node.key = memcpy(host->name, name, size);
        fuse_tree_put(&cache->hosts, &host->node);
    }
    return host;
}

static void host_free(struct acme_host *host)
{
    chassis_buf_fini(&host->stored.bytes);
    chassis_secret_wipe(&host->pem);
    free(host);
}

static void drop_if_unused(struct acme_cache *cache, struct acme_host *host)
{
    if (host->stored.revision == 0 && host->route_version == 0) {
        fuse_tree_remove(&cache->hosts, &host->node);
        host_free(host);
    }
}

/* The tag of the key covers the chain too, so both are as the Fuse that ordered has checked them. */
static void open_host(struct acme_cache *cache, struct acme_host *host)
{
    const struct acme_certificate *r = &host->record;
    struct chassis_buf pem = {0};
    chassis_buf_append_view(&pem, r->chain);
    host->opened = acme_keyring_decrypt(&cache->keyring,
                                        &(struct acme_sealed){host->name, r->chain, r->key}, &pem);
    if (host->opened < ACME_BY_FORMER_SECRET ||
        chassis_view_eq(chassis_buf_view(&pem), chassis_buf_view(&host->pem))) {
        chassis_secret_wipe(&pem);
        return;
    }
    chassis_secret_wipe(&host->pem);
    host->pem = pem;
    cache->served_changed = true;
}

static bool is_time(int64_t time_s)
{
    const int64_t year_10000_s = 253402300800;
    return time_s > -year_10000_s && time_s < year_10000_s;
}

static void put_host(struct acme_cache *cache, struct acme_host *host, struct chassis_view value,
                     uint64_t revision)
{
    struct acme_certificate *r = &host->record;
    store(&host->stored, &acme_certificate_layout, r, value, revision);
    if (!is_time(r->begins_s) || !is_time(r->ends_s) || !is_time(r->suggested_s) ||
        !is_time(r->attempt_s)) {
        *r = (struct acme_certificate){0};
    }
    /* Only an operator's request ends the pause between questions. If each new certificate did, a
     * window that is always past would cause one order after another. */
    if (r->requested) {
        host->ask_window_ns = 0;
    }
    open_host(cache, host);
    drop_if_unused(cache, host);
}

static bool want(const struct fuse_entry *entry, void *data)
{
    if (entry->route->automatic_certificate) {
        struct acme_host *host = host_get(data, entry->route->host);
        if (host->route_version == 0 || entry->version < host->route_version) {
            host->route_version = entry->version;
        }
    }
    return true;
}

void acme_cache_follow_routes(struct acme_cache *cache, const struct fuse_model *model,
                              uint64_t now_ns)
{
    struct fuse_tree_walk walk;
    fuse_tree_walk_begin(&walk, &cache->hosts);
    for (struct acme_host *host; (host = acme_next_host(&walk)) != NULL;) {
        host->route_version = 0;
    }
    fuse_model_each_route(model, want, cache);
    cache->n_wanted = 0;
    cache->routes_revision = 0;
    struct fuse_tree_node **nodes = fuse_tree_nodes(&cache->hosts);
    for (struct fuse_tree_node **node = nodes; *node != NULL; node++) {
        struct acme_host *host = fuse_tree_entry(*node, struct acme_host, node);
        bool wanted = host->route_version != 0;
        host->wanted_ns = !wanted ? 0 : host->wanted_ns != 0 ? host->wanted_ns : now_ns;
        cache->n_wanted += wanted;
        if (host->route_version > cache->routes_revision) {
            cache->routes_revision = host->route_version;
        }
        drop_if_unused(cache, host);
    }
    free(nodes);
}

/* ---- members ---- */

struct acme_peer *acme_cache_peer(const struct acme_cache *cache, const char *pid)
{
    struct fuse_tree_node *node = fuse_tree_find(&cache->peers, pid);
    return node != NULL ? fuse_tree_entry(node, struct acme_peer, node) : NULL;
}

static void peer_free(struct acme_peer *peer)
{
    chassis_buf_fini(&peer->stored.bytes);
    free(peer);
}

static void put_peer(struct acme_cache *cache, const char *pid, struct chassis_view value,
                     uint64_t revision, uint64_t created_revision)
{
    struct acme_peer *peer = acme_cache_peer(cache, pid);
    if (peer == NULL) {
        size_t size = strlen(pid) + 1;
        peer = chassis_base_zalloc(sizeof *peer + size);
        peer->node.key = memcpy(peer->pid, pid, size);
        fuse_tree_put(&cache->peers, &peer->node);
    }
    store(&peer->stored, &acme_member_layout, &peer->record, value, revision);
    peer->joined = created_revision;
    if (revision == 0) {
        fuse_tree_remove(&cache->peers, &peer->node);
        peer_free(peer);
    }
}

const struct acme_peer *acme_cache_leader(const struct acme_cache *cache)
{
    const struct acme_peer *leader = NULL;
    struct fuse_tree_walk walk;
    fuse_tree_walk_begin(&walk, &cache->peers);
    for (struct fuse_tree_node *node; (node = fuse_tree_walk_next(&walk)) != NULL;) {
        const struct acme_peer *peer = fuse_tree_entry(node, struct acme_peer, node);
        if (peer->record.can_order && (leader == NULL || peer->joined < leader->joined)) {
            leader = peer;
        }
    }
    return leader;
}

bool acme_cache_all_answer(const struct acme_cache *cache, const struct acme_host *host)
{
    struct fuse_tree_walk walk;
    fuse_tree_walk_begin(&walk, &cache->peers);
    for (struct fuse_tree_node *node; (node = fuse_tree_walk_next(&walk)) != NULL;) {
        const struct acme_member *m = &fuse_tree_entry(node, struct acme_peer, node)->record;
        if (m->routes_revision < host->route_version ||
            !chassis_view_is(m->thumbprint, cache->thumbprint)) {
            return false;
        }
    }
    return true;
}

/* ---- all records ---- */

/* NULL if the key begins otherwise. */
static const char *after(const char *key, const char *prefix)
{
    return strncmp(key, prefix, strlen(prefix)) == 0 ? key + strlen(prefix) : NULL;
}

void acme_cache_put(struct acme_cache *cache, const char *key, struct chassis_view value,
                    uint64_t revision, uint64_t created_revision)
{
    const char *host = after(key, ACME_KEY_CERTIFICATE), *pid = after(key, ACME_KEY_MEMBER);
    if (host != NULL && fuse_is_host_name(host)) {
        put_host(cache, host_get(cache, host), value, revision);
    } else if (pid != NULL) {
        put_peer(cache, pid, value, revision, created_revision);
    } else if (strcmp(key, ACME_KEY_ACCOUNT) == 0) {
        put_account(cache, value, revision);
    }
}

void acme_cache_delete(struct acme_cache *cache, const char *key)
{
    acme_cache_put(cache, key, chassis_view(NULL, 0), 0, 0);
}

void acme_cache_list_begin(struct acme_cache *cache)
{
    struct fuse_tree_walk walk;
    cache->account.listed = false;
    fuse_tree_walk_begin(&walk, &cache->hosts);
    for (struct acme_host *host; (host = acme_next_host(&walk)) != NULL;) {
        host->stored.listed = false;
    }
    fuse_tree_walk_begin(&walk, &cache->peers);
    for (struct fuse_tree_node *node; (node = fuse_tree_walk_next(&walk)) != NULL;) {
        fuse_tree_entry(node, struct acme_peer, node)->stored.listed = false;
    }
}

void acme_cache_list_end(struct acme_cache *cache)
{
    const struct chassis_view none = {0};
    if (!cache->account.listed) {
        put_account(cache, none, 0);
    }
    struct fuse_tree_node **nodes = fuse_tree_nodes(&cache->hosts);
    for (struct fuse_tree_node **node = nodes; *node != NULL; node++) {
        struct acme_host *host = fuse_tree_entry(*node, struct acme_host, node);
        if (!host->stored.listed) {
            put_host(cache, host, none, 0);
        }
    }
    free(nodes);
    nodes = fuse_tree_nodes(&cache->peers);
    for (struct fuse_tree_node **node = nodes; *node != NULL; node++) {
        const struct acme_peer *peer = fuse_tree_entry(*node, struct acme_peer, node);
        if (!peer->stored.listed) {
            put_peer(cache, peer->pid, none, 0, 0);
        }
    }
    free(nodes);
}

void acme_cache_set_keyring(struct acme_cache *cache, struct acme_keyring *keyring)
{
    bool same = chassis_view_eq(chassis_buf_view(&keyring->secrets),
                                chassis_buf_view(&cache->keyring.secrets));
    acme_keyring_fini(&cache->keyring);
    cache->keyring = *keyring;
    *keyring = (struct acme_keyring){0};
    if (same) {
        return;
    }
    open_account(cache);
    struct fuse_tree_walk walk;
    fuse_tree_walk_begin(&walk, &cache->hosts);
    for (struct acme_host *host; (host = acme_next_host(&walk)) != NULL;) {
        open_host(cache, host);
    }
}

void acme_cache_fini(struct acme_cache *cache)
{
    for (struct fuse_tree_node *node; (node = fuse_tree_pop(&cache->hosts)) != NULL;) {
        host_free(fuse_tree_entry(node, struct acme_host, node));
    }
    for (struct fuse_tree_node *node; (node = fuse_tree_pop(&cache->peers)) != NULL;) {
        peer_free(fuse_tree_entry(node, struct acme_peer, node));
    }
    acme_keyring_fini(&cache->keyring);
    chassis_buf_fini(&cache->account.bytes);
    chassis_secret_wipe(&cache->account_key);
    *cache = (struct acme_cache){0};
}
