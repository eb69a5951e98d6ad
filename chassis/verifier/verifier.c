#include "verifier/verifier.h"

#include <pthread.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <chassis/log.h>
#include <chassis/metrics.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/view.h"
#include "os/os.h"
#include "verifier/source.h"

enum {
    LOOK_S = 1,      /* files are read this often */
    PAUSE_S = 2,     /* between two fetches at least, whatever tokens arrive */
    REFRESH_S = 300, /* and at most */
    UNKNOWN_KEYS = 256,
    VERIFIED = 1024,
};

struct chassis_verifier {
    struct chassis_verifier_options options;
    struct chassis_logger *log;
    struct chassis_gauge *n_keys, *failing;
    bool fetches; /* some source is no file */
    pthread_t thread;
    struct key_source *sources; /* the thread's */
    size_t n_sources;
    atomic_bool stopping, tried;

    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t wake;
    struct chassis_jwks *keys; /* NULL: none yet */
    char *issuer;              /* as configured, or the pattern that discovery found */
    struct chassis_error problem;
    bool wanted;         /* a token has named an unknown key */
    uint64_t fetched_ns; /* when the last fetch that succeeded began */
    struct unknown_key {
        uint64_t hash, seen_ns;
    } unknown[UNKNOWN_KEYS];
    /* Hashes of tokens that the present keys signed. A signature costs more than the rest of a call. */
    uint8_t verified[VERIFIED][CHASSIS_AUTH_MAC_LEN];
};

/* ---- following the keys ---- */

/* Anybody can make a tenant at such an issuer, and grant any role or scope there. */
static bool admits_any_tenant(const struct chassis_verifier_options *o, const char *issuer)
{
    return issuer != NULL && strstr(issuer, CHASSIS_JWT_TENANT) != NULL && o->tenants.n == 0;
}

static int ask_for_tenants(const struct chassis_verifier_options *o, int code,
                           struct chassis_error *err)
{
    return chassis_error_set(
        err, code, "the issuer stands for many tenants: list those that you trust in %s.tenants",
        o->name);
}

static void replace_keys(struct chassis_verifier *v)
{
    struct chassis_jwks *keys = chassis_jwks_new();
    const char *pattern = (const char *)v->sources[0].issuer.data;
    const char *name = v->sources[0].issuer.len != 0 ? pattern : v->options.issuer;
    char *issuer = name != NULL ? chassis_base_strdup(name) : NULL;
    for (size_t i = 0; i < v->n_sources; i++) { /* one that never loaded has no text */
        chassis_jwks_add_any(keys, chassis_buf_view(&v->sources[i].text), NULL);
    }
    chassis_gauge_set(v->n_keys, (int64_t)chassis_jwks_count(keys));
    if (v->keys != NULL) {
        chassis_log_info(v->log, "the keys of tokens have changed",
                         chassis_f_u64("keys", chassis_jwks_count(keys)));
    }
    pthread_mutex_lock(&v->lock);
    struct chassis_jwks *former = v->keys;
    free(v->issuer);
    v->keys = keys;
    v->issuer = issuer;
    memset(v->verified, 0, sizeof v->verified);
    pthread_mutex_unlock(&v->lock);
    chassis_jwks_free(former);
}

static void note_problem(struct chassis_verifier *v)
{
    struct chassis_error now = {0};
    for (size_t i = 0; i < v->n_sources && now.code == 0; i++) {
        now = v->sources[i].error;
    }
    bool usable = v->keys != NULL && chassis_jwks_count(v->keys) != 0;
    if (now.code == 0 && !usable) {
        chassis_error_set(&now, CHASSIS_MALFORMED, "the key set: " CHASSIS_JWKS_NONE);
    }
    if (strstr(now.text, "SSL certificate problem") != NULL) { /* libcurl's words */
        chassis_error_wrap(&now, "the issuer is trusted neither by the system nor by %s.ca",
                           v->options.name);
    } else if (now.code != 0) {
        chassis_error_wrap(&now, "%s", v->options.name);
    }
    const char *effect = usable ? "the former keys of tokens stay in use"
                                : "cannot get the keys of the issuer: no token is accepted";
    if (admits_any_tenant(&v->options, v->issuer)) { /* discovery has found the pattern */
        chassis_error_clear(&now);
        ask_for_tenants(&v->options, CHASSIS_CONFIG, &now);
        effect = "no token is accepted";
    }
    if (now.code != 0 && now.code != v->problem.code) {
        chassis_log_warn(v->log, effect, chassis_f_str("why", now.text));
    }
    chassis_gauge_set(v->failing, now.code != 0);
    pthread_mutex_lock(&v->lock);
    v->problem = now;
    pthread_mutex_unlock(&v->lock);
}

static bool is_due(const struct key_source *source, bool wanted, uint64_t now_ns)
{
    uint64_t pause_s = wanted || source->error.code != 0 ? PAUSE_S : REFRESH_S;
    return source->kind == KEY_FILE || source->loaded_ns == 0 ||
           now_ns - source->loaded_ns >= pause_s * CHASSIS_NS_PER_S;
}

/* Loads the sources that are due. */
static void look(struct chassis_verifier *v, bool wanted)
{
    uint64_t began_ns = chassis_os_monotonic_ns();
    bool all_loaded = true, all_good = true;
    for (size_t i = 0; i < v->n_sources && !v->stopping; i++) {
        struct key_source *source = &v->sources[i];
        if (!is_due(source, wanted, began_ns)) {
            all_loaded = false;
        } else if (key_source_load(source, v->options.ca, &v->stopping)) {
            replace_keys(v);
        }
        all_good = all_good && (source->kind == KEY_FILE || source->error.code == 0);
    }
    if (!v->stopping) {
        note_problem(v);
    }
    pthread_mutex_lock(&v->lock);
    v->fetched_ns = all_loaded && all_good ? began_ns : v->fetched_ns;
    v->wanted = v->wanted || (wanted && !all_loaded);
    pthread_mutex_unlock(&v->lock);
    v->tried = true;
}

static void *run(void *data)
{
    struct chassis_verifier *v = data;
    bool wanted = false;
    pthread_setname_np(pthread_self(), "issuer");
    while (!v->stopping) {
        look(v, wanted);
        uint64_t until_ns = chassis_os_monotonic_ns() + LOOK_S * CHASSIS_NS_PER_S;
        pthread_mutex_lock(&v->lock);
        if (!v->stopping) {
            chassis_os_cond_wait_until(&v->wake, &v->lock, until_ns);
        }
        wanted = v->wanted;
        v->wanted = false;
        pthread_mutex_unlock(&v->lock);
    }
    return NULL;
}

/* ---- life ---- */

static void verifier_free(struct chassis_verifier *v)
{
    for (size_t i = 0; i < v->n_sources; i++) {
        key_source_fini(&v->sources[i]);
    }
    chassis_jwks_free(v->keys);
    pthread_cond_destroy(&v->wake);
    pthread_mutex_destroy(&v->lock);
    free(v->sources);
    free(v->issuer);
    free(v);
}

/* At the start, a file without a usable key is a mistake rather than a withdrawal. */
static int load_file(struct key_source *source, struct chassis_error *err)
{
    if (!key_source_load(source, NULL, NULL)) {
        *err = source->error;
        return err->code;
    }
    struct chassis_jwks *keys = chassis_jwks_new();
    int r = chassis_jwks_add(keys, chassis_buf_view(&source->text), err);
    chassis_jwks_free(keys);
    return r == 0 ? 0 : chassis_error_wrap(err, "'%s'", source->place);
}

static int open_sources(struct chassis_verifier *v, struct chassis_error *err)
{
    const struct chassis_verifier_options *o = &v->options;
    bool discovery = o->keys.n == 0, files = false;
    v->n_sources = discovery ? 1 : o->keys.n;
    v->sources = chassis_base_zalloc(v->n_sources * sizeof *v->sources);
    for (size_t i = 0; i < v->n_sources; i++) {
        struct key_source *source = &v->sources[i];
        if (key_source_init(source, discovery ? o->issuer : o->keys.items[i], discovery, err) !=
                0 ||
            (source->kind == KEY_FILE && load_file(source, err) != 0)) {
            err->code = CHASSIS_CONFIG;
            return discovery ? chassis_error_wrap(err, "%s.issuer, without %s.%s", o->name, o->name,
                                                  o->keys_name)
                             : chassis_error_wrap(err, "%s.%s", o->name, o->keys_name);
        }
        files = files || source->kind == KEY_FILE;
        v->fetches = v->fetches || source->kind != KEY_FILE;
    }
    if (files) {
        replace_keys(v);
    }
    v->tried = !v->fetches;
    return 0;
}

static const char *or_null(const char *text)
{
    return text != NULL && text[0] != '\0' ? text : NULL;
}

static int verifier_new(const struct chassis_verifier_options *options,
                        struct chassis_verifier **ret_verifier, struct chassis_error *err)
{
    struct chassis_verifier_options o = *options;
    o.issuer = or_null(o.issuer);
    o.ca = or_null(o.ca);
    o.scope_claim = or_null(o.scope_claim);
    if (o.audiences.n == 0 || or_null(o.audiences.items[0]) == NULL ||
        (o.issuer == NULL && o.keys.n == 0)) {
        return chassis_error_set(err, CHASSIS_CONFIG, "tokens need both %s.issuer and %s.audience",
                                 o.name, o.name);
    }
    if (admits_any_tenant(&o, o.issuer)) {
        return ask_for_tenants(&o, CHASSIS_CONFIG, err);
    }
    if (o.ca != NULL && access(o.ca, R_OK) != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG, "%s.ca: '%s' cannot be read", o.name, o.ca);
    }
    struct chassis_verifier *v = chassis_base_zalloc(sizeof *v);
    v->options = o;
    v->log = chassis_log_module("verifier");
    v->n_keys =
        chassis_gauge("chassis_token_keys", "Public keys that verify users' tokens.", NULL, 0);
    v->failing = chassis_gauge("chassis_token_keys_failing",
                               "1 while those keys cannot be read, or none is usable.", NULL, 0);
    pthread_mutex_init(&v->lock, NULL);
    pthread_cond_init(&v->wake, NULL);
    int r = open_sources(v, err);
    if (r != 0) {
        verifier_free(v);
        return r;
    }
    *ret_verifier = v;
    return 0;
}

int chassis_verifier_validate(const struct chassis_verifier_options *options,
                              struct chassis_error *err)
{
    struct chassis_verifier *v = NULL;
    int r = verifier_new(options, &v, err);
    if (v != NULL) {
        verifier_free(v);
    }
    return r;
}

int chassis_verifier_start(const struct chassis_verifier_options *options,
                           struct chassis_verifier **ret_verifier, struct chassis_error *err)
{
    struct chassis_verifier *v = NULL;
    int r = verifier_new(options, &v, err);
    if (v == NULL) {
        return r;
    }
    r = -pthread_create(&v->thread, NULL, run, v);
    if (r != 0) {
        verifier_free(v);
        return chassis_error_code(err, r, "start a thread");
    }
    *ret_verifier = v;
    return 0;
}

void chassis_verifier_stop(struct chassis_verifier *v)
{
    if (v != NULL) {
        pthread_mutex_lock(&v->lock);
        v->stopping = true;
        pthread_cond_signal(&v->wake);
        pthread_mutex_unlock(&v->lock);
        pthread_join(v->thread, NULL);
        verifier_free(v);
    }
}

bool chassis_verifier_tried(struct chassis_verifier *v)
{
    return v->tried;
}

int chassis_verifier_problem(struct chassis_verifier *v, struct chassis_error *err)
{
    pthread_mutex_lock(&v->lock);
    int r =
        v->problem.code == 0 ? 0 : chassis_error_set(err, v->problem.code, "%s", v->problem.text);
    pthread_mutex_unlock(&v->lock);
    return r;
}

/* ---- tokens ---- */

/* Until the issuer has been asked, nobody knows whether the key is wrong or new. Under the lock. */
static bool may_be_new(struct chassis_verifier *v, const struct chassis_jwt *jwt)
{
    if (!v->fetches ||
        (v->issuer != NULL && !chassis_jwt_is_from(jwt, chassis_view_str(v->issuer)))) {
        return false;
    }
    if (!v->wanted) {
        v->wanted = true;
        pthread_cond_signal(&v->wake);
    }
    uint64_t hash = chassis_fnv1a(jwt->key_id.data, jwt->key_id.len);
    struct unknown_key *key = &v->unknown[hash % UNKNOWN_KEYS];
    if (key->hash != hash) {
        *key = (struct unknown_key){hash, chassis_os_monotonic_ns()};
    }
    return v->fetched_ns <= key->seen_ns;
}

/* The one that the token has, else the first. */
static const char *audience_for(const struct chassis_verifier_options *o,
                                const struct chassis_jwt *jwt)
{
    for (size_t i = 1; i < o->audiences.n; i++) {
        if (chassis_jwt_is_for(jwt, o->audiences.items[i])) {
            return o->audiences.items[i];
        }
    }
    return o->audiences.items[0];
}

/* Under the lock. */
static int verify(struct chassis_verifier *v, const struct chassis_jwt *jwt,
                  const uint8_t hash[CHASSIS_AUTH_MAC_LEN], struct chassis_error *err)
{
    const struct chassis_jwt_rules rules = {v->issuer, audience_for(&v->options, jwt), time(NULL),
                                            CHASSIS_JWT_SKEW_S};
    uint8_t *slot = v->verified[(hash[0] << 8 | hash[1]) % VERIFIED];
    if (v->keys == NULL) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                 "the keys of the issuer are not known yet: try again later");
    }
    if (admits_any_tenant(&v->options, v->issuer)) {
        return ask_for_tenants(&v->options, CHASSIS_UNAUTHENTICATED, err);
    }
    if (memcmp(slot, hash, CHASSIS_AUTH_MAC_LEN) == 0) {
        return chassis_jwt_check_claims(jwt, &rules, err);
    }
    if (!chassis_jwt_key_known(jwt, v->keys) && may_be_new(v, jwt)) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                 "the issuer is being asked for the token's key: try again");
    }
    int r = chassis_jwt_verify(jwt, v->keys, &rules, err);
    if (r == 0) {
        memcpy(slot, hash, CHASSIS_AUTH_MAC_LEN);
    }
    return r;
}

static int check_tenant(const struct chassis_verifier_options *o, const struct chassis_jwt *jwt,
                        struct chassis_error *err)
{
    struct chassis_view tenant;
    bool listed = o->tenants.n == 0;
    for (size_t i = 0; i < o->tenants.n && !listed; i++) {
        listed =
            chassis_jwt_text(jwt, "tid", &tenant) && chassis_view_is(tenant, o->tenants.items[i]);
    }
    return listed
               ? 0
               : chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                   "token refused: its claim 'tid' is not in %s.tenants", o->name);
}

int chassis_verifier_check(struct chassis_verifier *v, struct chassis_view text,
                           const struct chassis_jwt *jwt, struct chassis_access_token *ret_token,
                           struct chassis_error *err)
{
    const struct chassis_verifier_options *o = &v->options;
    struct chassis_access_token token = {.jwt = *jwt};
    uint8_t hash[CHASSIS_AUTH_MAC_LEN];
    enum chassis_jwt_kinds kinds = o->strict_type ? CHASSIS_JWT_TYPED_ACCESS
                                   : o->id_tokens ? CHASSIS_JWT_ACCESS_OR_ID
                                                  : CHASSIS_JWT_ACCESS;
    int r = chassis_jwt_check_is_access(jwt, kinds, err);
    if (r != 0) {
        return r;
    }
    chassis_auth_sha256(text, hash);
    pthread_mutex_lock(&v->lock);
    r = verify(v, &token.jwt, hash, err);
    pthread_mutex_unlock(&v->lock);
    if (r != 0 || (r = check_tenant(o, &token.jwt, err)) != 0) {
        return r;
    }
    const char *claim = o->scope_claim != NULL ? o->scope_claim : "scope";
    token.n_scopes = chassis_jwt_list(&token.jwt, claim, &token.scopes);
    if (token.n_scopes == 0 && o->scope_claim == NULL) {
        token.n_scopes = chassis_jwt_list(&token.jwt, "scp", &token.scopes);
    }
    chassis_jwt_seconds(&token.jwt, "exp", &token.expires_s);
    token.expires_s += CHASSIS_JWT_SKEW_S;
    *ret_token = token;
    return 0;
}
