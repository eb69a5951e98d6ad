/* Accessors of the built-in providers. */
#include <pthread.h>

#include "base/hash.h"
#include "base/json_text.h"
#include "draco/catalog/catalog.h"
#include "draco/identity/identity.h"
#include "draco/objects/storage.h"
#include "runtime/registered.h"
#include "runtime/runtime.h"

enum {
    STEP_S = 300, /* a URL stays the same for so long */
    CACHE_SLOTS = 4096,
};

/* The RSA signatures of recent URLs. The rest of an accessor is cheap to make. */
static struct cached {
    uint8_t url_hash[CHASSIS_AUTH_MAC_LEN];
    uint32_t generation;
    struct chassis_buf signature;
} cache[CACHE_SLOTS];
static pthread_mutex_t cache_mutex = PTHREAD_MUTEX_INITIALIZER;

static int append_signature(const char *url, struct chassis_buf *out, struct chassis_error *err)
{
    struct draco_keys *keys = draco_identity_keys();
    struct cached fresh = {.generation = draco_keys_generation(keys)};
    chassis_auth_sha256(chassis_view_str(url), fresh.url_hash);
    struct cached *slot =
        &cache[chassis_fnv1a(fresh.url_hash, sizeof fresh.url_hash) % CACHE_SLOTS];
    pthread_mutex_lock(&cache_mutex);
    if (slot->generation != fresh.generation ||
        memcmp(slot->url_hash, fresh.url_hash, sizeof fresh.url_hash) != 0) {
        pthread_mutex_unlock(&cache_mutex);
        int rc = draco_keys_sign(keys, &url, 1, &fresh.signature, err);
        if (rc != 0) {
            chassis_buf_fini(&fresh.signature);
            return rc;
        }
        pthread_mutex_lock(&cache_mutex);
        chassis_buf_fini(&slot->signature);
        *slot = fresh;
    }
    chassis_buf_printf(out, ",\"urlSignature\":\"%s\"", slot->signature.data);
    pthread_mutex_unlock(&cache_mutex);
    return 0;
}

enum objects_provider objects_provider_of(const char *name)
{
    if (!objects_is_set(name) || draco_provider_is_own(chassis_view_str(name))) {
        return OBJECTS_FILE;
    }
    return strcmp(name, "s3/v1") == 0    ? OBJECTS_S3
           : strcmp(name, "smb/v1") == 0 ? OBJECTS_SMB
                                         : OBJECTS_SERVICE;
}

static int check_configured(enum objects_provider provider, struct chassis_error *err)
{
    bool smb = provider == OBJECTS_SMB;
    if (provider == OBJECTS_FILE ||
        objects_is_set(smb ? draco_objects.smb_share : draco_objects.s3_url)) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "the provider of the profile is not configured: set %s",
                             smb ? "draco.smb.share" : "draco.s3.url");
}

int draco_objects_check_provider(const char *name, uint64_t timeout_ms, struct chassis_error *err)
{
    char service[DRACO_NAME_MAX + 1];
    if (objects_provider_of(name) != OBJECTS_SERVICE) {
        return check_configured(objects_provider_of(name), err);
    }
    snprintf(service, sizeof service, "%.*s", (int)strcspn(name, "/"), name);
    if (chassis_runtime_is_registered(draco_objects.chassis, service, timeout_ms)) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_NOT_FOUND,
                             "provider '%s' is none of file/v1, s3/v1 and smb/v1: executions need "
                             "a service that is registered as '%s', and none is known",
                             name, service);
}

bool objects_are_here(const char *node)
{
    return draco_objects.shared || strcmp(node, draco_objects.node) == 0 ||
           strcmp(node, DRACO_OBJECTS_EVERYWHERE) == 0;
}

struct draco_objects_home objects_copy_home(struct chassis_arena *arena,
                                            const struct draco_objects_home *home)
{
    return (struct draco_objects_home){
        chassis_arena_strdup(arena, home->node),
        home->address != NULL ? chassis_arena_strdup(arena, home->address) : NULL,
        home->public_url != NULL ? chassis_arena_strdup(arena, home->public_url) : NULL,
        home->sign,
        home->others != NULL ? chassis_arena_strdup(arena, home->others) : NULL,
    };
}

void objects_append_instance(struct chassis_view address, struct chassis_buf *out)
{
    bool tls = objects_is_set(chassis_runtime_settings(draco_objects.chassis)->tls_certificate);
    chassis_buf_printf(out, "%s://%.*s", tls ? "https" : "http", CHASSIS_VIEW_ARG(address));
}

static void append_base(const struct draco_objects_home *home, struct chassis_buf *out)
{
    struct chassis *c = draco_objects.chassis;
    if (objects_is_set(home->public_url)) {
        size_t len = strlen(home->public_url);
        chassis_buf_append(out, home->public_url, len - (home->public_url[len - 1] == '/'));
        return;
    }
    bool elsewhere = !objects_are_here(home->node) && objects_is_set(home->address);
    objects_append_instance(chassis_view_str(elsewhere ? home->address : chassis_http_address(c)),
                            out);
}

/* The MAC does not cover the instance, so the rest of `url` holds at the others, too. */
static void append_alternates(const struct draco_objects_home *home, const char *url,
                              struct chassis_buf *json)
{
    if (!objects_is_set(home->others) || objects_is_set(home->public_url)) {
        return;
    }
    struct chassis_buf other = {0};
    chassis_buf_append_str(json, ",\"alternateUrls\":[");
    for (const char *at = home->others; *at != '\0'; at += strcspn(at, " ") + 1) {
        chassis_buf_clear(&other);
        objects_append_instance(chassis_view(at, strcspn(at, " ")), &other);
        chassis_buf_append_str(&other, strchr(url + strlen("https://"), '/'));
        text_print_comma(json);
        text_print_string(chassis_buf_view(&other), json);
    }
    chassis_buf_append_byte(json, ']');
    chassis_buf_fini(&other);
}

static void locate_in_bucket(struct draco_url_grant *grant, bool head, struct chassis_buf *out)
{
    struct chassis_buf path = {0};
    int64_t from_s = (time(NULL) - 1) / STEP_S * STEP_S;
    if (grant->expiry_s > from_s + DRACO_S3_LIFETIME_MAX_S) {
        grant->expiry_s = from_s + DRACO_S3_LIFETIME_MAX_S;
    }
    draco_url_grant_path(grant, '/', &path);
    draco_s3_presign(&draco_objects.s3,
                     head           ? "HEAD"
                     : grant->write ? "PUT"
                                    : "GET",
                     (const char *)path.data, from_s, grant->expiry_s, out);
    chassis_buf_fini(&path);
}

int objects_locate(enum objects_provider provider, const struct draco_objects_home *home,
                   struct draco_url_grant *grant, bool head, struct chassis_buf *out,
                   struct chassis_error *err)
{
    bool smb = provider == OBJECTS_SMB;
    if (!draco_url_grant_valid(grant) || (smb && strpbrk(grant->name, ":*?\"<>|") != NULL)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "no file can be named '%s': give the object another name",
                                 grant->name);
    }
    grant->expiry_s = (grant->expiry_s + STEP_S - 1) / STEP_S * STEP_S;
    if (provider == OBJECTS_FILE) {
        append_base(home, out);
        return draco_url_sign(draco_identity_keys(), home->node, grant, out, err);
    }
    if (check_configured(provider, err) != 0) {
        return CHASSIS_FAILED_PRECONDITION;
    }
    if (smb) {
        chassis_buf_append_str(out, draco_objects.smb_share);
        draco_url_grant_path(grant, '\\', out);
    } else {
        locate_in_bucket(grant, head, out);
    }
    return 0;
}

int objects_accessor(struct chassis_arena *arena, enum objects_provider provider,
                     const struct draco_objects_home *home, struct draco_url_grant grant,
                     char **ret_json, struct chassis_error *err)
{
    struct chassis_buf where = {0}, json = {0};
    int rc = objects_locate(provider, home, &grant, false, &where, err);
    if (rc == 0) {
        chassis_buf_append_str(&json, provider == OBJECTS_SMB ? "{\"path\":" : "{\"url\":");
        text_print_string(chassis_buf_view(&where), &json);
    }
    if (rc == 0 && provider == OBJECTS_FILE) {
        append_alternates(home, (const char *)where.data, &json);
    }
    if (rc == 0 && provider != OBJECTS_SMB) {
        rc = home->sign ? append_signature((const char *)where.data, &json, err) : 0;
        chassis_buf_printf(&json, ",\"httpMethod\":\"%s\",\"expirationDateTimeUtc\":",
                           grant.write ? "PUT" : "GET");
        if (!text_print_timestamp(grant.expiry_s, 0, &json)) {
            chassis_buf_append_str(&json, "null");
        }
        /* Clients of the original system copy these into each upload. */
        chassis_buf_append_str(&json, grant.write ? ",\"requestHeaders\":{}" : "");
    }
    if (rc == 0) {
        *ret_json = chassis_arena_printf(arena, "%s,\"accessMode\":\"%s\"}", json.data,
                                         grant.write ? "WriteOnly" : "ReadOnly");
    }
    chassis_buf_fini(&where);
    chassis_buf_fini(&json);
    return rc;
}
