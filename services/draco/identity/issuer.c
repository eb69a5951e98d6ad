/* The public keys of the OIDC issuer. Known keys stay valid while it is away. */
#include <stdlib.h>
#include <strings.h>

#include "auth/jose.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/text.h"
#include "draco/identity/internal.h"
#include "fetch/fetch.h"
#include "os/os.h"
#include "base/view.h"

enum {
    REFRESH_S = 300,
    PAUSE_S =
        2, /* between two fetches at least, whatever tokens arrive; a file is read this often */
    TIMEOUT_MS = 5000,
    UNKNOWN_KEYS = 256,
};

struct draco_issuer {
    const struct draco_identity_options *options;
    pthread_t thread;
    struct chassis_buf text; /* that the keys were made from */
    atomic_bool stopping, tried;
    atomic_uint generation;
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t wake;
    struct chassis_jwks *keys; /* NULL: none yet */
    bool wanted;
    uint64_t fetched_ns; /* when the last fetch that succeeded began */
    struct unknown_key {
        uint64_t hash, seen_ns;
    } unknown[UNKNOWN_KEYS];
};

static bool is_file(const struct draco_identity_options *options)
{
    return options->jwks[0] != '\0' && strstr(options->jwks, "://") == NULL;
}

/* Whoever can change the keys on their way becomes an operator. */
static int check_url(const char *url, struct chassis_error *err)
{
    char host[CHASSIS_FETCH_HOST_MAX];
    int r = chassis_fetch_host(url, host, NULL, err);
    if (r != 0 || strncasecmp(url, "https://", 8) == 0 || chassis_fetch_is_loopback(host)) {
        return r;
    }
    return chassis_error_set(err, CHASSIS_CONFIG, "keys from '%s' need https, or a copy in a file",
                             host);
}

static int download(struct draco_issuer *issuer, const char *url, struct chassis_buf *ret_text,
                    struct chassis_error *err)
{
    struct chassis_fetch_request request = {
        .url = url, .answer_bytes_max = CHASSIS_JWKS_BYTES_MAX, .timeout_ms = TIMEOUT_MS};
    int r = check_url(url, err);
    if (r == 0 && (r = chassis_fetch_run(&request, &issuer->stopping)) != 0) {
        *err = request.error;
    } else if (r == 0 && request.status != 200) {
        r = chassis_error_set(err, CHASSIS_UNAVAILABLE, "'%.*s' answers with status %u",
                              (int)strcspn(url, "?"), url, request.status);
        chassis_config_redact_error(err);
    } else if (r == 0) {
        *ret_text = chassis_buf_move(&request.answer);
    }
    chassis_fetch_request_fini(&request);
    return r;
}

/* OpenID Connect Discovery 1.0, section 4. */
static int discover(struct draco_issuer *issuer, struct chassis_buf *ret_text,
                    struct chassis_error *err)
{
    const char *name = issuer->options->issuer;
    struct chassis_buf text = {0};
    struct chassis_jwt_object document;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    const char *url = chassis_arena_printf(&arena, "%s%s.well-known/openid-configuration", name,
                                           name[strlen(name) - 1] == '/' ? "" : "/");
    int r = download(issuer, url, &text, err);
    if (r == 0 && jose_object_parse(chassis_buf_view(&text), &arena, &document) &&
        jose_is(jose_text(&document, "issuer"), name)) {
        struct chassis_view keys = jose_text(&document, "jwks_uri");
        r = download(issuer, chassis_arena_text(&arena, keys), ret_text, err);
    } else if (r == 0) {
        r = chassis_error_set(err, CHASSIS_MALFORMED,
                              "the OpenID configuration is not that of draco.identity.issuer");
    }
    chassis_buf_fini(&text);
    chassis_arena_fini(&arena);
    return r;
}

static int refresh(struct draco_issuer *issuer, struct chassis_error *err)
{
    const char *source = issuer->options->jwks;
    struct chassis_buf text = {0};
    struct chassis_jwks *keys = chassis_jwks_new();
    int r = is_file(issuer->options) ? chassis_text_load(source, CHASSIS_JWKS_BYTES_MAX, &text, err)
            : source[0] != '\0'      ? download(issuer, source, &text, err)
                                     : discover(issuer, &text, err);
    bool same = issuer->keys != NULL &&
                chassis_view_eq(chassis_buf_view(&text), chassis_buf_view(&issuer->text));
    if (r == 0 && !same && (r = chassis_jwks_add(keys, chassis_buf_view(&text), err)) == 0) {
        struct chassis_jwks *old = issuer->keys;
        pthread_mutex_lock(&issuer->lock);
        issuer->keys = keys;
        issuer->generation++;
        pthread_mutex_unlock(&issuer->lock);
        keys = old;
        chassis_buf_fini(&issuer->text);
        issuer->text = chassis_buf_move(&text);
    }
    chassis_jwks_free(keys);
    chassis_buf_fini(&text);
    issuer->tried = true;
    return r;
}

static void *run(void *data)
{
    struct draco_issuer *issuer = data;
    struct chassis_error logged = {0};
    pthread_setname_np(pthread_self(), "issuer");
    while (!issuer->stopping) {
        struct chassis_error err = {0};
        uint64_t began_ns = chassis_os_monotonic_ns();
        bool failed = refresh(issuer, &err) != 0, soon = failed || is_file(issuer->options);
        uint64_t now = chassis_os_monotonic_ns();
        if (!issuer->stopping) {
            draco_identity_log("cannot get the keys of the issuer", &err, &logged);
        }
        pthread_mutex_lock(&issuer->lock);
        issuer->fetched_ns = failed ? issuer->fetched_ns : began_ns;
        for (bool woken = true; woken && !issuer->stopping;) {
            uint64_t wait_s = soon || issuer->wanted ? PAUSE_S : REFRESH_S;
            woken = chassis_os_cond_wait_until(&issuer->wake, &issuer->lock,
                                               now + wait_s * CHASSIS_NS_PER_S);
        }
        issuer->wanted = false;
        pthread_mutex_unlock(&issuer->lock);
    }
    return NULL;
}

static void issuer_free(struct draco_issuer *issuer)
{
    chassis_jwks_free(issuer->keys);
    chassis_buf_fini(&issuer->text);
    pthread_cond_destroy(&issuer->wake);
    pthread_mutex_destroy(&issuer->lock);
    free(issuer);
}

int draco_issuer_start(const struct draco_identity_options *options,
                       struct draco_issuer **ret_issuer, struct chassis_error *err)
{
    if (options->issuer[0] == '\0' && options->audience[0] == '\0' && options->jwks[0] == '\0') {
        *ret_issuer = NULL;
        return 0;
    }
    if (options->issuer[0] == '\0' || options->audience[0] == '\0') {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "OIDC needs both draco.identity.issuer and draco.identity.audience");
    }
    struct draco_issuer *issuer = chassis_base_zalloc(sizeof *issuer);
    issuer->options = options;
    pthread_mutex_init(&issuer->lock, NULL);
    pthread_cond_init(&issuer->wake, NULL);
    int r = is_file(options)
                ? refresh(issuer, err)
                : check_url(options->jwks[0] != '\0' ? options->jwks : options->issuer, err);
    if (r == 0 && (r = -pthread_create(&issuer->thread, NULL, run, issuer)) != 0) {
        chassis_error_code(err, r, "start a thread");
    }
    if (r != 0) {
        issuer_free(issuer);
        return chassis_error_wrap(err, "draco.identity.jwks");
    }
    *ret_issuer = issuer;
    return 0;
}

void draco_issuer_stop(struct draco_issuer *issuer)
{
    if (issuer != NULL) {
        pthread_mutex_lock(&issuer->lock);
        issuer->stopping = true;
        pthread_cond_signal(&issuer->wake);
        pthread_mutex_unlock(&issuer->lock);
        pthread_join(issuer->thread, NULL);
        issuer_free(issuer);
    }
}

bool draco_issuer_tried(struct draco_issuer *issuer)
{
    return issuer->tried;
}

uint32_t draco_issuer_generation(struct draco_issuer *issuer)
{
    return issuer->generation;
}

/* Until the issuer has been asked, nobody knows whether the key is wrong or new. Under the lock. */
static bool may_be_new(struct draco_issuer *issuer, const struct chassis_jwt *jwt)
{
    struct chassis_view name;
    if (!chassis_jwt_text(jwt, "iss", &name) || !jose_is(name, issuer->options->issuer)) {
        return false;
    }
    uint64_t hash = chassis_fnv1a(jwt->key_id.data, jwt->key_id.len);
    struct unknown_key *key = &issuer->unknown[hash % UNKNOWN_KEYS];
    if (key->hash != hash) {
        *key = (struct unknown_key){hash, chassis_os_monotonic_ns()};
    }
    return issuer->fetched_ns <= key->seen_ns;
}

int draco_issuer_verify(struct draco_issuer *issuer, const struct chassis_jwt *jwt, int64_t now_s,
                        struct chassis_error *err)
{
    const struct chassis_jwt_rules rules = {issuer->options->issuer, issuer->options->audience,
                                            now_s, CHASSIS_JWT_SKEW_S};
    pthread_mutex_lock(&issuer->lock);
    int r = issuer->keys != NULL
                ? chassis_jwt_verify(jwt, issuer->keys, &rules, err)
                : chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                    "the keys of the issuer are not known yet: try again later");
    if (r == CHASSIS_UNAUTHENTICATED && !chassis_jwt_key_known(jwt, issuer->keys)) {
        issuer->wanted = true;
        pthread_cond_signal(&issuer->wake);
        if (may_be_new(issuer, jwt)) {
            r = chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                  "the issuer is being asked for the token's key: try again");
        }
    }
    pthread_mutex_unlock(&issuer->lock);
    return r;
}
