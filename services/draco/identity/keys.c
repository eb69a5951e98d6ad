#include "draco/identity/keys.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "auth/mac.h"
#include "base/assert.h"
#include "base/base64.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
#define FIRST_KEY       "0" /* later names sort behind it */

struct key {
    struct draco_mac id; /* name and fingerprint */
    struct chassis_mac_key *secret;
    struct chassis_rsa *rsa;
};
struct ring {
    size_t n;
    struct key keys[DRACO_KEYS_MAX];
    struct chassis_buf jwks;
    struct chassis_jwks *verifying;
};
struct draco_keys {
    char *directory;
    bool alone;
    struct chassis_buf listing; /* of the files as they were last read */
    atomic_uint loads, generation;
    pthread_rwlock_t lock; /* guards what follows */
    struct ring *ring;
    char signing[DRACO_KEY_NAME_SIZE];
};

static void mac_of(const struct key *key, struct chassis_view text, char out[DRACO_MAC_SIZE])
{
    uint8_t mac[CHASSIS_AUTH_MAC_LEN];
    struct chassis_buf encoded = {0};
    chassis_mac_key_sign(key->secret, text, mac);
    base64_encode(chassis_view(mac, sizeof mac), BASE64_URL, &encoded);
    snprintf(out, DRACO_MAC_SIZE, "%.*s", CHASSIS_VIEW_ARG(chassis_buf_view(&encoded)));
    chassis_buf_fini(&encoded);
}

static const struct key *find(const struct ring *ring, struct chassis_view name)
{
    for (size_t i = 0; i < ring->n; i++) {
        if (chassis_view_eq(chassis_view_str(ring->keys[i].id.key), name)) {
            return &ring->keys[i];
        }
    }
    return NULL;
}

/* ---- files ---- */

static void key_close(struct key *key)
{
    chassis_mac_key_free(key->secret);
    chassis_rsa_close(key->rsa);
}

/* The secret is made last, because it is what makes the key count. */
static int key_open(const char *directory, bool create, struct key *key, struct chassis_error *err)
{
    char path[PATH_MAX];
    struct chassis_buf secret = {0};
    snprintf(path, sizeof path, "%s/%s.pem", directory, key->id.key);
    int r = chassis_rsa_open(path, create, &key->rsa, err);
    if (r == -ENOENT) {
        chassis_error_set(err, r, "'%s' is missing: put it back, or remove %s.secret too", path,
                          key->id.key);
    }
    snprintf(path, sizeof path, "%s/%s.secret", directory, key->id.key);
    if (r == 0 && (r = chassis_auth_secret_open(path, create, &secret, err)) == CHASSIS_CORRUPT) {
        chassis_error_set(err, r, "'%s' must hold 64 hexadecimal digits", path);
    }
    if (r == 0) {
        key->secret = chassis_mac_key_new(chassis_buf_view(&secret));
        explicit_bzero(secret.data, secret.cap);
    }
    chassis_buf_fini(&secret);
    return r;
}

/* Keys that `successor` has taken over stay open. */
static void ring_free(struct ring *ring, const struct ring *successor)
{
    for (size_t i = 0; i < ring->n; i++) {
        const struct key *kept =
            successor != NULL ? find(successor, chassis_view_str(ring->keys[i].id.key)) : NULL;
        if (kept == NULL || kept->rsa != ring->keys[i].rsa) {
            key_close(&ring->keys[i]);
        }
    }
    chassis_buf_fini(&ring->jwks);
    chassis_jwks_free(ring->verifying);
    free(ring);
}

static bool ring_same(const struct ring *a, const struct ring *b)
{
    bool same = a->n == b->n;
    for (size_t i = 0; same && i < a->n; i++) {
        same = strcmp(a->keys[i].id.text, b->keys[i].id.text) == 0;
    }
    return same;
}

static int ring_add(struct ring *ring, const struct ring *old, const char *directory,
                    const char *file, struct chassis_error *err)
{
    size_t len = strspn(file, NAME_CHARACTERS);
    struct key key = {0};
    if (len >= sizeof key.id.key || strcmp(file + len, ".secret") != 0) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "'%s/%s': the name of a key has 1 to 64 letters, digits, '-' and '_'", directory, file);
    }
    if (ring->n == DRACO_KEYS_MAX) {
        return chassis_error_set(err, CHASSIS_CONFIG, "'%s' has more than %d keys: remove old ones",
                                 directory, DRACO_KEYS_MAX);
    }
    memcpy(key.id.key, file, len);
    int r = key_open(directory, false, &key, err);
    if (r != 0) {
        const struct key *before = find(old, chassis_view(file, len));
        key_close(&key);
        if (before == NULL || r == -ENOENT) {
            return r;
        }
        key = *before; /* it may be half copied just now */
    }
    chassis_buf_append_str(&ring->jwks, ring->n != 0 ? "," : "");
    size_t from = ring->jwks.len;
    chassis_rsa_print_jwk(key.rsa, key.id.key, &ring->jwks);
    mac_of(&key, chassis_view(ring->jwks.data + from, ring->jwks.len - from), key.id.text);
    ring->keys[ring->n++] = key;
    return r;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct key *)a)->id.key, ((const struct key *)b)->id.key);
}

static int load(struct draco_keys *keys, struct dirent *const *files, int n,
                struct chassis_error *err)
{
    struct ring *ring = chassis_base_zalloc(sizeof *ring), *old = keys->ring;
    int r = 0;
    chassis_buf_append_str(&ring->jwks, "{\"keys\":[");
    for (int i = 0; i < n; i++) {
        if (strcmp(strrchr(files[i]->d_name, '.'), ".secret") == 0) {
            int added = ring_add(ring, old, keys->directory, files[i]->d_name, r == 0 ? err : NULL);
            r = r == 0 ? added : r;
        }
    }
    chassis_buf_append_str(&ring->jwks, "]}");
    qsort(ring->keys, ring->n, sizeof *ring->keys, by_name);
    ring->verifying = chassis_jwks_new();
    chassis_jwks_add(ring->verifying, chassis_buf_view(&ring->jwks), NULL); /* it may be empty */
    pthread_rwlock_wrlock(&keys->lock);
    keys->ring = ring;
    keys->loads++;
    keys->generation += !ring_same(ring, old);
    pthread_rwlock_unlock(&keys->lock);
    ring_free(old, ring);
    return r;
}

static int is_key_file(const struct dirent *entry)
{
    const char *ending = strrchr(entry->d_name, '.');
    return entry->d_name[0] != '.' && ending != NULL &&
           (strcmp(ending, ".secret") == 0 || strcmp(ending, ".pem") == 0);
}

int draco_keys_reload(struct draco_keys *keys, struct chassis_error *err)
{
    struct dirent **files = NULL;
    struct chassis_buf listing = {0};
    int r = 0, n = scandir(keys->directory, &files, is_key_file, alphasort);
    if (n < 0 && errno != ENOENT) {
        return chassis_error_code(err, -errno, "read the keys in '%s'", keys->directory);
    }
    chassis_buf_printf(&listing, "%d", n);
    for (int i = 0; i < n; i++) {
        char path[PATH_MAX];
        struct stat st;
        snprintf(path, sizeof path, "%s/%s", keys->directory, files[i]->d_name);
        if (stat(path, &st) == 0) {
            chassis_buf_printf(&listing, "/%s %llu %lld %lld.%ld", files[i]->d_name,
                               (unsigned long long)st.st_ino, (long long)st.st_size,
                               (long long)st.st_ctim.tv_sec, (long)st.st_ctim.tv_nsec);
        }
    }
    if (!chassis_view_eq(chassis_buf_view(&listing), chassis_buf_view(&keys->listing)) &&
        (r = load(keys, files, n, err)) != 0) {
        chassis_buf_clear(&listing); /* the cause may pass without a change of the files */
    }
    chassis_buf_fini(&keys->listing);
    keys->listing = listing;
    for (int i = 0; i < n; i++) {
        free(files[i]);
    }
    free(files);
    return r;
}

int draco_keys_open(const char *directory, bool alone, struct draco_keys **ret_keys,
                    struct chassis_error *err)
{
    if (mkdir(directory, 0700) != 0 && errno != EEXIST) {
        return chassis_error_code(err, -errno, "create the directory of keys '%s'", directory);
    }
    struct draco_keys *keys = chassis_base_zalloc(sizeof *keys);
    keys->directory = chassis_base_strdup(directory);
    keys->alone = alone;
    keys->ring = chassis_base_zalloc(sizeof *keys->ring);
    keys->lock = (pthread_rwlock_t)PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
    int r = draco_keys_reload(keys, err);
    if (r == 0 && alone && keys->ring->n == 0) {
        struct key first = {.id.key = FIRST_KEY};
        r = key_open(directory, true, &first, err);
        key_close(&first);
        r = r == 0 ? draco_keys_reload(keys, err) : r;
    }
    if (r != 0) {
        draco_keys_close(keys);
        return r;
    }
    *ret_keys = keys;
    return 0;
}

void draco_keys_close(struct draco_keys *keys)
{
    if (keys != NULL) {
        ring_free(keys->ring, NULL);
        chassis_buf_fini(&keys->listing);
        pthread_rwlock_destroy(&keys->lock);
        free(keys->directory);
        free(keys);
    }
}

uint32_t draco_keys_loads(struct draco_keys *keys)
{
    return keys->loads;
}

/* ---- which key ---- */

uint32_t draco_keys_generation(struct draco_keys *keys)
{
    return keys->generation;
}

size_t draco_keys_list(struct draco_keys *keys, struct draco_mac ret_list[DRACO_KEYS_MAX])
{
    pthread_rwlock_rdlock(&keys->lock);
    size_t n = keys->ring->n;
    for (size_t i = 0; i < n; i++) {
        ret_list[i] = keys->ring->keys[i].id;
    }
    pthread_rwlock_unlock(&keys->lock);
    return n;
}

void draco_keys_choose(struct draco_keys *keys, const char *name)
{
    pthread_rwlock_wrlock(&keys->lock);
    if (keys->alone != (name == NULL) || (name != NULL && strcmp(keys->signing, name) != 0)) {
        keys->alone = name == NULL;
        snprintf(keys->signing, sizeof keys->signing, "%s", name != NULL ? name : "");
        keys->generation++;
    }
    pthread_rwlock_unlock(&keys->lock);
}

/* Takes the lock, also if there is no key. */
static const struct key *signing_begin(struct draco_keys *keys)
{
    pthread_rwlock_rdlock(&keys->lock);
    const struct ring *ring = keys->ring;
    return keys->alone && ring->n != 0 ? &ring->keys[ring->n - 1]
                                       : find(ring, chassis_view_str(keys->signing));
}

static int signing_end(struct draco_keys *keys, bool had_key, struct chassis_error *err)
{
    pthread_rwlock_unlock(&keys->lock);
    return had_key ? 0
                   : chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                       "there is no signing key: every instance needs the same "
                                       "NAME.secret and NAME.pem in draco.keys");
}

/* ---- signatures ---- */

int draco_keys_mac(struct draco_keys *keys, struct chassis_view text, struct draco_mac *ret_mac,
                   struct chassis_error *err)
{
    const struct key *key = signing_begin(keys);
    if (key != NULL) {
        *ret_mac = key->id;
        mac_of(key, text, ret_mac->text);
    }
    return signing_end(keys, key != NULL, err);
}

bool draco_keys_mac_valid(struct draco_keys *keys, struct chassis_view key,
                          struct chassis_view text, struct chassis_view mac)
{
    char expected[DRACO_MAC_SIZE] = "";
    pthread_rwlock_rdlock(&keys->lock);
    const struct key *found = find(keys->ring, key);
    if (found != NULL) {
        mac_of(found, text, expected);
    }
    pthread_rwlock_unlock(&keys->lock);
    return expected[0] != '\0' && chassis_auth_equal(chassis_view_str(expected), mac);
}

static struct chassis_buf report_text(struct chassis_view execution_id, uint32_t attempt)
{
    struct chassis_buf text = {0};
    chassis_buf_printf(&text, "draco-report-v1\n%.*s\n%u", CHASSIS_VIEW_ARG(execution_id), attempt);
    return text;
}

int draco_keys_report_key(struct draco_keys *keys, struct chassis_view execution_id,
                          uint32_t attempt, char ret_key[DRACO_REPORT_KEY_SIZE],
                          struct chassis_error *err)
{
    struct chassis_buf text = report_text(execution_id, attempt);
    struct draco_mac mac;
    int r = draco_keys_mac(keys, chassis_buf_view(&text), &mac, err);
    if (r == 0) {
        snprintf(ret_key, DRACO_REPORT_KEY_SIZE, "%s.%s", mac.key, mac.text);
    }
    chassis_buf_fini(&text);
    return r;
}

bool draco_keys_report_key_valid(struct draco_keys *keys, struct chassis_view execution_id,
                                 uint32_t attempt, struct chassis_view report_key)
{
    size_t dot = report_key.len - DRACO_MAC_SIZE;
    if (report_key.len <= DRACO_MAC_SIZE || report_key.data[dot] != '.') {
        return false;
    }
    struct chassis_buf text = report_text(execution_id, attempt);
    bool valid =
        draco_keys_mac_valid(keys, chassis_view(report_key.data, dot), chassis_buf_view(&text),
                             chassis_view(report_key.data + dot + 1, DRACO_MAC_SIZE - 1));
    chassis_buf_fini(&text);
    return valid;
}

int draco_keys_sign(struct draco_keys *keys, const char *const *fields, size_t n,
                    struct chassis_buf *out, struct chassis_error *err)
{
    struct chassis_buf text = {0}, signature = {0};
    for (size_t i = 0; i < n; i++) {
        chassis_buf_printf(&text, "%s%s", i != 0 ? "|" : "", fields[i]);
    }
    const struct key *key = signing_begin(keys);
    if (key != NULL) {
        chassis_rsa_sign(key->rsa, CHASSIS_RSA_SHA512, chassis_buf_view(&text), &signature);
        base64_encode(chassis_buf_view(&signature), BASE64_PADDED, out);
    }
    chassis_buf_fini(&text);
    chassis_buf_fini(&signature);
    return signing_end(keys, key != NULL, err);
}

int draco_keys_sign_token(struct draco_keys *keys, struct chassis_view claims,
                          struct chassis_buf *out, struct chassis_error *err)
{
    const struct key *key = signing_begin(keys);
    if (key != NULL) {
        chassis_jwt_sign(key->rsa, key->id.key, claims, out);
    }
    return signing_end(keys, key != NULL, err);
}

int draco_keys_verify_token(struct draco_keys *keys, const struct chassis_jwt *jwt,
                            const struct chassis_jwt_rules *rules, struct chassis_error *err)
{
    pthread_rwlock_rdlock(&keys->lock);
    int r = chassis_jwt_verify(jwt, keys->ring->verifying, rules, err);
    pthread_rwlock_unlock(&keys->lock);
    return r;
}

void draco_keys_print(struct draco_keys *keys, struct chassis_buf *out)
{
    pthread_rwlock_rdlock(&keys->lock);
    chassis_buf_append_view(out, chassis_buf_view(&keys->ring->jwks));
    pthread_rwlock_unlock(&keys->lock);
}
