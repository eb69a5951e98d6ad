/* The configuration of stores and rules. */
#include "draco/objects/stores.h"

#include "base/assert.h"
#include "base/view.h"
#include "draco/catalog/values.h"
#include "draco/objects/rule.h"
#include "draco/objects/storage.h"
#include "runtime/registered.h"
#include "runtime/validate.h"

/* clang-format off */
#define KEYS(KEY) \
    KEY(rules, LIST, "draco.objects.rules", NULL, "Rules such as 'tenant=acme extension=pdf store=vault'; the first that fits chooses the store of a new execution.") \
    KEY(s3_url, STRING, "draco.s3.url", NULL, "URL of the bucket of s3/v1.") \
    KEY(s3_region, STRING, "draco.s3.region", "us-east-1", "Region of the bucket.") \
    KEY(s3_secret, STRING, "draco.s3.secret", NULL, "Name of the secret that holds ID:KEY for the bucket.") \
    KEY(s3_keep, BOOL, "draco.s3.keep", "false", "Retention deletes nothing in the bucket.") \
    KEY(azure_url, STRING, "draco.azure.url", NULL, "URL of the container of az-blob/v1; without it that name stands for file/v1.") \
    KEY(azure_secret, STRING, "draco.azure.secret", NULL, "Name of the secret that holds ACCOUNT:KEY for the container.") \
    KEY(azure_keep, BOOL, "draco.azure.keep", "false", "Retention deletes nothing in the container.") \
    KEY(smb_share, STRING, "draco.smb.share", NULL, "Share of smb/v1, as a UNC path.") \
    KEY(smb_mount, STRING, "draco.smb.mount", NULL, "Where that share is mounted; without it uploads are not checked, and nothing is deleted.") \
    KEY(smb_keep, BOOL, "draco.smb.keep", "false", "Draco deletes and writes nothing on the share.") \
    KEY(directories, PAIRS, "draco.stores.*.directory", NULL, "The store is this directory, which all instances see.") \
    KEY(buckets, PAIRS, "draco.stores.*.bucket", NULL, "The store is the S3 bucket at this URL.") \
    KEY(containers, PAIRS, "draco.stores.*.container", NULL, "The store is the Azure container at this URL.") \
    KEY(shares, PAIRS, "draco.stores.*.share", NULL, "The store is the SMB share with this UNC path.") \
    KEY(mounts, PAIRS, "draco.stores.*.mount", NULL, "Where the share is mounted.") \
    KEY(regions, PAIRS, "draco.stores.*.region", NULL, "Region of the bucket; default: us-east-1.") \
    KEY(secrets, PAIRS, "draco.stores.*.secret", NULL, "Name of the secret that holds ID:KEY for a bucket, or ACCOUNT:KEY for a container.") \
    KEY(keeps, PAIRS, "draco.stores.*.keep", NULL, "true: retention deletes nothing in the store.")
/* clang-format on */
CONFIG_KEYS(options, KEYS);

enum { PROVIDER_RULES = 3, WRITTEN_RULES_MAX = 1000 };
_Static_assert(WRITTEN_RULES_MAX + PROVIDER_RULES <= DRACO_RULES_MAX, "a command takes all rules");

static const struct objects_store own = {.name = "file", .kind = OBJECTS_OWN},
                                  service = {.name = "", .kind = OBJECTS_SERVICE};

static const char *const providers[] = {[OBJECTS_OWN] = "file/v1",
                                        [OBJECTS_DIRECTORY] = "file/v1",
                                        [OBJECTS_BUCKET] = "s3/v1",
                                        [OBJECTS_CONTAINER] = "az-blob/v1",
                                        [OBJECTS_SHARE] = "smb/v1"};

/* It lives until the process ends. */
static struct {
    struct objects_store *stores;
    struct objects_rule *rules; /* the written ones, then one for each provider's own store */
    size_t n_stores, n_rules;
} all;

/* ---- looking up ---- */

struct objects_store *objects_stores(size_t *ret_n)
{
    *ret_n = all.n_stores;
    return all.stores;
}

const struct objects_store *objects_store_named(struct chassis_view name)
{
    for (size_t i = 0; i < all.n_stores; i++) {
        if (chassis_view_is(name, all.stores[i].name)) {
            return &all.stores[i];
        }
    }
    return NULL;
}

const struct objects_store *objects_store_of(const char *provider, const char *name,
                                             struct chassis_error *err)
{
    if (objects_is_set(name)) {
        const struct objects_store *store = objects_store_named(chassis_view_str(name));
        if (store == NULL) { /* another instance may have it */
            chassis_error_set(err, CHASSIS_UNAVAILABLE,
                              "store '%s' is not configured at instance '%s'", name,
                              draco_objects.node);
        }
        return store;
    }
    if (!objects_is_set(provider) || draco_provider_is_own(chassis_view_str(provider))) {
        return &own;
    }
    bool smb = strcmp(provider, "smb/v1") == 0;
    if (!smb && strcmp(provider, "s3/v1") != 0) {
        return &service;
    }
    const struct objects_store *store = objects_store_named(chassis_view_str(smb ? "smb" : "s3"));
    if (store == NULL) {
        chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                          "the provider of the profile is not configured: set %s",
                          smb ? "draco.smb.share" : "draco.s3.url");
    }
    return store;
}

/* Earlier builds know the bucket of s3/v1 and the share of smb/v1 without a rule. */
struct record_list draco_objects_rules(struct chassis_arena *arena, struct chassis_view tenant)
{
    if (all.n_rules == 0) {
        return (struct record_list){0};
    }
    bool upgraded =
        chassis_consensus_version(chassis_consensus(draco_objects.chassis)) >= DRACO_VERSION_4;
    struct draco_rule *rules = chassis_arena_alloc(arena, all.n_rules * sizeof *rules);
    size_t n = 0;
    for (size_t i = 0; i < all.n_rules; i++) {
        const struct objects_rule *rule = &all.rules[i];
        bool needed = upgraded || i < options.rules.n || chassis_view_is(rule->rest.store, "azure");
        if (needed && (rule->tenant.len == 0 || chassis_view_eq(rule->tenant, tenant))) {
            rules[n++] = rule->rest;
        }
    }
    return (struct record_list){rules, n};
}

/* Before an extension is stored, neither its id nor its owner is certain. */
static bool may_name(struct chassis_view condition, const char *extension)
{
    size_t len = extension != NULL ? strlen(extension) : 0;
    if (condition.len > len && condition.data[condition.len - len - 1] == '/') {
        condition = chassis_view(condition.data + condition.len - len, len);
    }
    return extension == NULL || condition.len == 0 || draco_is_uuid(condition) ||
           chassis_view_is_nocase(condition, extension);
}

/* Whether a rule for all tenants fits, and leads to a store of `wanted` (may be NULL). */
static bool has_rule(const char *provider, const char *extension, const char *wanted)
{
    for (size_t i = 0; i < all.n_rules; i++) {
        const struct draco_rule *rule = &all.rules[i].rest;
        if (all.rules[i].tenant.len == 0 && may_name(rule->extension, extension) &&
            draco_rule_takes_provider(rule->provider, chassis_view_str(provider)) &&
            (wanted == NULL || chassis_view_is(rule->store_provider, wanted))) {
            return true;
        }
    }
    return false;
}

static int check_provider(const char *name, const char *extension, uint64_t timeout_ms,
                          struct chassis_error *err)
{
    char process[DRACO_NAME_MAX + 1];
    if (strcmp(name, "az-blob/v1") == 0 && !has_rule(name, extension, name)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "no Azure container is configured, so az-blob/v1 stands for "
                                 "file/v1: set draco.azure.url");
    }
    if (has_rule(name, extension, NULL)) {
        return 0;
    }
    const struct objects_store *store = objects_store_of(name, NULL, err);
    if (store != &service) {
        return store != NULL ? 0 : CHASSIS_FAILED_PRECONDITION;
    }
    snprintf(process, sizeof process, "%.*s", (int)strcspn(name, "/"), name);
    if (chassis_runtime_is_registered(draco_objects.chassis, process, timeout_ms)) {
        return 0;
    }
    return chassis_error_set(
        err, CHASSIS_NOT_FOUND,
        "provider '%s' is none of file/v1, s3/v1, az-blob/v1 and smb/v1: "
        "executions need a service that is registered as '%s', and none is known",
        name, process);
}

int draco_objects_check_provider(const char *name, const char *extension, uint64_t timeout_ms,
                                 struct chassis_error *err)
{
    int rc = check_provider(name, extension, timeout_ms, err);
    if (rc == CHASSIS_FAILED_PRECONDITION && options.rules.n != 0) {
        chassis_error_wrap(err, "where no rule chooses another store");
    }
    return rc;
}

/* ---- buckets and containers ---- */

void objects_store_presign(const struct objects_store *store, const char *method, const char *path,
                           int64_t *until_s, struct chassis_buf *out)
{
    if (store->kind == OBJECTS_CONTAINER) {
        draco_azure_presign(&store->azure, method, path, *until_s, out);
        return;
    }
    int64_t from_s = (time(NULL) - 1) / DRACO_URL_STEP_S * DRACO_URL_STEP_S;
    if (*until_s > from_s + DRACO_S3_LIFETIME_MAX_S) {
        *until_s = from_s + DRACO_S3_LIFETIME_MAX_S;
    }
    draco_s3_presign(&store->s3, method, path, from_s, *until_s, out);
}

bool objects_store_lacks_object(const struct chassis_fetch_request *r)
{
    const char *text = r->answer.len != 0 ? (const char *)r->answer.data : "";
    return r->status == 404 && (strstr(text, "<Code>NoSuchKey<") != NULL ||
                                strstr(text, "<Code>BlobNotFound<") != NULL);
}

/* ---- the configuration ---- */

struct settings {
    const char *name;
    const char *section; /* of its keys */
    enum objects_kind kind;
    const char *where; /* directory, URL or share */
    const char *mount, *region, *secret;
    bool keep;
};

static int open_remote(struct objects_store *store, const struct settings *s,
                       struct chassis_error *err)
{
    struct chassis_buf secret = {0};
    if (!objects_is_set(s->secret)) {
        return chassis_error_set(err, CHASSIS_CONFIG, "%s.secret must name a secret", s->section);
    }
    if (strpbrk(s->secret, ":=") != NULL) { /* the next error would repeat it */
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "%s.secret must be the name of a secret, not the key itself",
                                 s->section);
    }
    int found = chassis_secret(draco_objects.chassis, s->secret, &secret, err);
    if (found == CHASSIS_NOT_FOUND && chassis_runtime_may_lack_secrets(draco_objects.chassis)) {
        chassis_error_clear(err);
        chassis_buf_append_str(&secret, "none:AAAA"); /* so that the URL is still validated */
    } else if (found != 0) {
        return chassis_error_wrap(err, "%s.secret", s->section);
    }
    const char *text = secret.len != 0 ? (const char *)secret.data : "";
    text += strncmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    int rc = s->kind == OBJECTS_BUCKET
                 ? draco_s3_init(&store->s3, s->where, s->region != NULL ? s->region : "us-east-1",
                                 text, err)
                 : draco_azure_init(&store->azure, s->where, text, err);
    chassis_secret_wipe(&secret);
    return rc != 0 ? chassis_error_wrap(err, "%s", s->section) : 0;
}

static bool is_share(const char *text)
{
    return strncmp(text, "\\\\", 2) == 0 && strchr(text + 2, '\\') != NULL &&
           text[strlen(text) - 1] != '\\';
}

static int add_store(const struct settings *s, struct chassis_error *err)
{
    struct objects_store *store = &all.stores[all.n_stores++];
    store->name = s->name;
    store->kind = s->kind;
    store->keep = s->keep;
    if (objects_store_is_remote(store)) {
        return open_remote(store, s, err);
    }
    if (s->kind == OBJECTS_SHARE && !is_share(s->where)) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "%s.share is '%s': write '\\\\server\\share', in single quotes",
                                 s->section, s->where);
    }
    store->share = s->kind == OBJECTS_SHARE ? s->where : NULL;
    store->directory = s->kind == OBJECTS_DIRECTORY ? s->where
                       : objects_is_set(s->mount)   ? s->mount
                                                    : NULL;
    store->keep |= store->directory == NULL;
    if (store->directory != NULL && strlen(store->directory) >= sizeof draco_objects.root) {
        return chassis_error_set(err, CHASSIS_CONFIG, "%s: the path is too long", s->section);
    }
    return 0;
}

/* NULL if it is not set. */
static const char *value_of(const struct chassis_config_pairs *pairs, const char *name)
{
    for (size_t i = 0; i < pairs->n; i++) {
        if (strcmp(pairs->items[i].name, name) == 0 && objects_is_set(pairs->items[i].value)) {
            return pairs->items[i].value;
        }
    }
    return NULL;
}

/* NULL if they fit together. */
static const char *mistake_of(const struct settings *s, unsigned n_kinds, const char *keep)
{
    bool remote = s->kind == OBJECTS_BUCKET || s->kind == OBJECTS_CONTAINER;
    if (n_kinds != 1) {
        return "set exactly one of directory, bucket, container and share";
    }
    if (keep != NULL && !s->keep && strcmp(keep, "false") != 0) {
        return "keep must be true or false";
    }
    if (s->kind == OBJECTS_SHARE && s->mount == NULL && !s->keep) {
        return "a share needs mount, so that Draco can delete its objects, or keep: true";
    }
    return s->mount != NULL && s->kind != OBJECTS_SHARE     ? "only a share has a mount"
           : s->region != NULL && s->kind != OBJECTS_BUCKET ? "only a bucket has a region"
           : s->secret != NULL && !remote ? "only a bucket and a container have a secret"
                                          : NULL;
}

static int add_named_store(const char *name, struct chassis_error *err)
{
    const struct chassis_config_pairs *const kinds[] = {[OBJECTS_DIRECTORY] = &options.directories,
                                                        [OBJECTS_BUCKET] = &options.buckets,
                                                        [OBJECTS_CONTAINER] = &options.containers,
                                                        [OBJECTS_SHARE] = &options.shares};
    char section[DRACO_STORE_NAME_MAX + sizeof "draco.stores."];
    const char *keep = value_of(&options.keeps, name);
    struct settings s = {.name = name,
                         .section = section,
                         .mount = value_of(&options.mounts, name),
                         .region = value_of(&options.regions, name),
                         .secret = value_of(&options.secrets, name),
                         .keep = keep != NULL && strcmp(keep, "true") == 0};
    unsigned n_kinds = 0;
    if (strlen(name) > DRACO_STORE_NAME_MAX || strcmp(name, "file") == 0 ||
        strcmp(name, "s3") == 0 || strcmp(name, "azure") == 0 || strcmp(name, "smb") == 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "draco.stores.%s: a name has at most %d characters, and file, s3, "
                                 "azure and smb are taken",
                                 name, DRACO_STORE_NAME_MAX);
    }
    snprintf(section, sizeof section, "draco.stores.%.*s", DRACO_STORE_NAME_MAX, name);
    for (enum objects_kind kind = OBJECTS_DIRECTORY; kind <= OBJECTS_SHARE; kind++) {
        if (value_of(kinds[kind], name) != NULL) {
            s.kind = kind;
            s.where = value_of(kinds[kind], name);
            n_kinds++;
        }
    }
    const char *mistake = mistake_of(&s, n_kinds, keep);
    return mistake != NULL ? chassis_error_set(err, CHASSIS_CONFIG, "%s: %s", section, mistake)
                           : add_store(&s, err);
}

static int add_named_stores(struct chassis_error *err)
{
    const struct chassis_config_pairs *const keys[] = {
        &options.directories, &options.buckets, &options.containers, &options.shares,
        &options.mounts,      &options.regions, &options.secrets,    &options.keeps};
    int rc = 0;
    for (size_t k = 0; k < sizeof keys / sizeof keys[0]; k++) {
        for (size_t i = 0; rc == 0 && i < keys[k]->n; i++) {
            const char *name = keys[k]->items[i].name;
            if (objects_store_named(chassis_view_str(name)) == NULL) {
                rc = add_named_store(name, err);
            }
        }
    }
    return rc;
}

static int add_rule(const char *text, struct chassis_error *err)
{
    struct objects_rule *rule = &all.rules[all.n_rules++];
    if (objects_rule_parse(text, rule, err) != 0) {
        return CHASSIS_CONFIG;
    }
    struct chassis_view name = rule->rest.store;
    const struct objects_store *store =
        chassis_view_is(name, own.name) ? &own : objects_store_named(name);
    if (store == NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG, "no store '%.*s' is configured",
                                 CHASSIS_VIEW_ARG(name));
    }
    rule->rest.store = chassis_view_str(store != &own ? store->name : "");
    rule->rest.store_provider = chassis_view_str(providers[store->kind]);
    return 0;
}

int objects_stores_configure(struct chassis_error *err)
{
    const struct settings of_providers[PROVIDER_RULES] = {
        {"s3", "draco.s3", OBJECTS_BUCKET, options.s3_url, NULL, options.s3_region,
         options.s3_secret, options.s3_keep},
        {"azure", "draco.azure", OBJECTS_CONTAINER, options.azure_url, NULL, NULL,
         options.azure_secret, options.azure_keep},
        {"smb", "draco.smb", OBJECTS_SHARE, options.smb_share, options.smb_mount, NULL, NULL,
         options.smb_keep}};
    size_t n = options.directories.n + options.buckets.n + options.containers.n + options.shares.n;
    if (n > OBJECTS_STORES_MAX || options.rules.n > WRITTEN_RULES_MAX) {
        return chassis_error_set(err, CHASSIS_CONFIG, "the limits are %d stores and %d rules",
                                 OBJECTS_STORES_MAX, WRITTEN_RULES_MAX);
    }
    all.stores = chassis_base_zalloc((n + PROVIDER_RULES) * sizeof *all.stores);
    all.rules = chassis_base_zalloc((options.rules.n + PROVIDER_RULES) * sizeof *all.rules);
    int rc = add_named_stores(err);
    size_t n_named = all.n_stores;
    for (size_t i = 0; rc == 0 && i < PROVIDER_RULES; i++) {
        rc = objects_is_set(of_providers[i].where) ? add_store(&of_providers[i], err) : 0;
    }
    for (size_t i = 0; rc == 0 && i < options.rules.n; i++) {
        if (add_rule(options.rules.items[i], err) != 0) {
            rc = chassis_error_wrap(err, "draco.objects.rules, rule %zu", i + 1);
        }
    }
    for (size_t i = n_named; rc == 0 && i < all.n_stores; i++) {
        struct chassis_view provider = chassis_view_str(providers[all.stores[i].kind]);
        all.rules[all.n_rules++].rest =
            (struct draco_rule){.provider = provider,
                                .store = chassis_view_str(all.stores[i].name),
                                .store_provider = provider};
    }
    return rc;
}

int objects_stores_open(struct chassis_error *err)
{
    int rc = objects_stores_configure(err);
    for (size_t i = 0; rc == 0 && i < all.n_stores; i++) {
        if (all.stores[i].directory != NULL) {
            rc = draco_io_add_threads("store", &all.stores[i].threads, err);
        }
    }
    return rc;
}
