#include "statics.h"

#include <chassis/arena.h>

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "auth/authority.h"
#include "auth/certificate_id.h"
#include "base/assert.h"
#include "base/view.h"
#include "static_set.h"

CONFIG_TABLE(fuse_statics_keys, fuse_statics_config, FUSE_STATICS_KEYS);

enum { PARTS = 3 };

/* ---- secrets ---- */

static void point(struct fuse_secret_files *secret, const struct fuse_secret *f)
{
    if (f->tls != NULL) {
        secret->certificate = chassis_buf_view(&f->tls->certificate);
        secret->key = chassis_buf_view(&f->tls->key);
        secret->ca = chassis_buf_view(&f->tls->ca);
    }
}

static const struct fuse_secret *files_of(const struct fuse_static_set *set, const char *name)
{
    return &set->files[fuse_secret_find(&set->statics, name) - set->secrets];
}

/* True if the secrets name no authority, or all name the same one and it can be used. */
static bool verify_alike(const struct named_secrets *named)
{
    const struct fuse_secret *verifier = NULL;
    for (unsigned i = 0; i < named->n && verifier == NULL; i++) {
        const struct fuse_secret *f = named->files[i];
        verifier = f->ca != NULL && f->tls != NULL ? f : NULL;
    }
    for (unsigned i = 0; i < named->n; i++) {
        const struct fuse_secret *f = named->files[i];
        if (f->ca != NULL && (verifier == NULL || !fuse_secret_same_authority(verifier, f))) {
            return false;
        }
    }
    return true;
}

/* A listener serves the certificates that can be used. It opens once there is one, and its secrets
 * verify alike. It then stays open, since the files of an authority are replaced one by one. */
static void choose_secrets(const struct fuse_static_set *set, const struct named_secrets *named,
                           struct fuse_socket_listener *l)
{
    unsigned n = 0;
    bool verifies = false;
    for (unsigned i = 0; i < named->n; i++) {
        verifies = verifies || named->files[i]->ca != NULL;
        if (named->files[i]->tls != NULL) {
            named->usable[n++] = named->names[i];
        }
    }
    l->closed = l->closed && (n == 0 || !verify_alike(named));
    l->only_automatic = l->closed && !verifies && set->statics.automatic != NULL;
    l->secrets = l->closed ? named->names : named->usable;
    l->n_secrets = l->closed ? named->n : n;
}

static void name_secrets(struct fuse_static_set *set)
{
    unsigned n = set->statics.n_listeners;
    set->named = chassis_arena_alloc(&set->arena, (n + 1) * sizeof *set->named);
    for (unsigned i = 0; i < n; i++) {
        struct fuse_socket_listener *l = &set->listeners[i];
        set->named[i] = (struct named_secrets){
            l->secrets, l->n_secrets,
            chassis_arena_alloc(&set->arena, (l->n_secrets + 1) * sizeof(void *)),
            chassis_arena_alloc(&set->arena, (l->n_secrets + 1) * sizeof(const char *))};
        for (unsigned k = 0; k < l->n_secrets; k++) {
            set->named[i].files[k] = files_of(set, l->secrets[k]);
        }
        l->closed = fuse_listener_has_tls(l);
        choose_secrets(set, &set->named[i], l);
    }
}

static int open_secret(struct fuse_static_set *set, const struct chassis_config_pair *pair,
                       struct chassis_error *err)
{
    struct fuse_secret *f = &set->files[set->statics.n_secrets];
    struct fuse_secret_files *secret = &set->secrets[set->statics.n_secrets];
    const char *rest = pair->value, *paths[PARTS] = {NULL}; /* certificate, key, ca */
    unsigned n = 0;
    for (; *rest != '\0' && n < PARTS; n++) {
        size_t len = strcspn(rest, ",");
        paths[n] = chassis_arena_strndup(&set->arena, rest, len);
        rest += len + (rest[len] == ',');
    }
    if (n < 2 || *rest != '\0') {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "fuse.secrets.%s: expected certificate.pem,key.pem[,ca.pem]",
                                 pair->name);
    }
    *f = (struct fuse_secret){.certificate = paths[0], .key = paths[1], .ca = paths[2]};
    fuse_secret_open(f);
    fuse_secret_update(f);
    secret->name = chassis_arena_strdup(&set->arena, pair->name);
    point(secret, f);
    set->n_files = ++set->statics.n_secrets;
    return 0;
}

static int open_secrets(struct fuse_static_set *set, const struct fuse_statics_config *config,
                        struct chassis_error *err)
{
    size_t n = config->secrets.n;
    if (n > SECRETS_MAX) {
        return chassis_error_set(err, CHASSIS_CONFIG, "fuse.secrets: %zu are more than %d", n,
                                 SECRETS_MAX);
    }
    set->secrets = chassis_base_zalloc((n + 1) * sizeof *set->secrets);
    set->files = chassis_base_zalloc((n + 1) * sizeof *set->files);
    set->statics.secrets = set->secrets;
    int rc = 0;
    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = open_secret(set, &config->secrets.items[i], err);
    }
    return rc;
}

/* ---- towards targets ---- */

static void point_upstream(struct fuse_static_set *set)
{
    struct fuse_upstream *upstream = &set->statics.upstream;
    /* Without files of its own, Fuse's entry is empty. */
    const struct fuse_secret_files *own = &set->secrets[set->statics.n_secrets], *shown = own;
    if (upstream->secret != NULL) {
        shown = fuse_secret_find(&set->statics, upstream->secret);
    }
    if (shown != own && shown->certificate.len == 0) {
        return; /* until its files can be used, no target with TLS is reached */
    }
    upstream->ca = shown->ca.len != 0 ? shown->ca : own->ca;
    upstream->certificate = shown->certificate;
    upstream->key = shown->key;
}

static bool have_same_holder(struct chassis_view a, struct chassis_view b)
{
    struct certificate_id x, y;
    return certificate_id_of_pem(a, &x) && certificate_id_of_pem(b, &y) &&
           strcmp(x.holder, y.holder) == 0;
}

/* Marks the secrets that have Fuse's own key. A renewal reaches the two at different moments, so a
 * mark stays while the certificates have the same holder. */
static void mark_own_keys(struct fuse_static_set *set)
{
    struct chassis_view own = set->secrets[set->statics.n_secrets].certificate;
    for (unsigned i = 0; own.len != 0 && i < set->statics.n_secrets; i++) {
        struct fuse_secret_files *secret = &set->secrets[i];
        secret->has_own_key = authority_same_key(secret->certificate, own) ||
                              (secret->has_own_key && have_same_holder(secret->certificate, own));
    }
}

static int open_upstream(struct fuse_static_set *set, const struct fuse_statics_config *config,
                         struct chassis_error *err)
{
    const struct fuse_own_files *own = &config->own;
    const char *secret = config->upstream_secret;
    if (secret != NULL && secret[0] != '\0') {
        if (fuse_secret_find(&set->statics, secret) == NULL) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "fuse.upstream.secret: there is no fuse.secrets.%s", secret);
        }
        set->statics.upstream.secret = chassis_arena_strdup(&set->arena, secret);
    }
    if (own->ca != NULL || own->certificate != NULL) {
        struct fuse_secret *f = &set->files[set->n_files];
        int rc =
            chassis_auth_identity_open_own(own->ca, own->certificate, own->key, &f->identity, err);
        if (rc != 0) {
            return chassis_error_wrap(err, "service.network.tls");
        }
        fuse_secret_update(f);
        point(&set->secrets[set->n_files++], f);
    }
    mark_own_keys(set);
    point_upstream(set);
    return 0;
}

/* ---- watching ---- */

/* Runs on the thread `certs`, or on the loop. */
static void on_identity(void *data)
{
    struct fuse_static_set *set = data;
    if (!atomic_exchange(&set->changing, true)) {
        chassis_post(set->watch.loop, &set->change);
    }
}

/* The old contents stay valid until `changed` has returned. */
static void change(struct chassis_task *task)
{
    struct fuse_static_set *set = chassis_container_of(task, struct fuse_static_set, change);
    const struct chassis_auth_tls **old;
    bool changed = false;
    atomic_store(&set->changing, false);
    if (set->stopped != NULL) {
        set->stopped(set->stopped_data);
        return;
    }
    old = chassis_base_zalloc((set->n_files + 1) * sizeof *old);
    for (unsigned i = 0; i < set->n_files; i++) {
        struct fuse_secret *f = &set->files[i];
        old[i] = fuse_secret_update(f);
        changed = changed || f->tls != old[i];
        point(&set->secrets[i], f);
    }
    for (unsigned i = 0; i < set->statics.n_listeners; i++) {
        choose_secrets(set, &set->named[i], &set->listeners[i]);
    }
    point_upstream(set);
    if (changed) {
        mark_own_keys(set);
        set->watch.changed(set->watch.data);
    }
    for (unsigned i = 0; i < set->n_files; i++) {
        chassis_auth_identity_unref(old[i]);
    }
    free(old);
}

/* Watches the files that can be used, and goes on trying the others. */
static void watch_files(struct chassis_timer *timer)
{
    struct fuse_static_set *set = chassis_container_of(timer, struct fuse_static_set, retry);
    bool all_open = true;
    for (unsigned i = 0; i < set->n_files; i++) {
        all_open = fuse_secret_open(&set->files[i]) && all_open;
        fuse_secret_watch(&set->files[i], on_identity, set);
    }
    if (!all_open) {
        chassis_post_after(set->watch.loop, timer, CHASSIS_AUTH_LOOK_MS * CHASSIS_NS_PER_MS);
    }
    if (set->n_files != 0) {
        on_identity(set); /* picks up changes since the files were opened */
    }
}

void fuse_statics_watch(struct fuse_static_set *set, const struct fuse_statics_watch *watch)
{
    set->watch = *watch;
    set->change.run = change;
    set->retry.run = watch_files;
    watch_files(&set->retry);
}

enum chassis_check_state fuse_statics_check(const struct fuse_static_set *set,
                                            struct chassis_buf *ret_why)
{
    for (unsigned i = 0; i < set->statics.n_secrets; i++) {
        const char *problem = fuse_secret_problem(&set->files[i], (int64_t)time(NULL));
        if (problem != NULL) {
            chassis_buf_printf(ret_why, "%sfuse.secrets.%s: %s", ret_why->len != 0 ? "; " : "",
                               set->secrets[i].name, problem);
        }
    }
    if (set->statics.upstream.secret != NULL && set->statics.upstream.certificate.len == 0) {
        chassis_buf_append_str(ret_why, "; targets with TLS get no requests");
    }
    for (unsigned i = 0; i < set->statics.n_listeners; i++) {
        bool closed = set->listeners[i].closed && !set->listeners[i].only_automatic;
        bool alike = verify_alike(&set->named[i]);
        if (closed || !alike) {
            chassis_buf_printf(ret_why, "%slistener '%s' is %s%s", ret_why->len != 0 ? "; " : "",
                               set->listeners[i].name, closed ? "closed" : "open",
                               alike ? "" : ": its authorities are missing or differ");
        }
    }
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

void fuse_statics_stop(struct fuse_static_set *set, void (*stopped)(void *data), void *data)
{
    if (set->retry.due_ns != 0) {
        chassis_cancel(set->watch.loop, &set->retry);
    }
    for (unsigned i = 0; i < set->n_files; i++) {
        fuse_secret_unwatch(&set->files[i]);
    }
    if (atomic_load(&set->changing)) {
        set->stopped = stopped;
        set->stopped_data = data;
        return;
    }
    stopped(data);
}

/* ---- lifecycle ---- */

int fuse_statics_open(const struct fuse_statics_config *config, struct fuse_static_set **ret_set,
                      struct chassis_error *err)
{
    struct fuse_static_set *set = chassis_base_zalloc(sizeof *set);
    chassis_arena_init(&set->arena, NULL, 0, 0);
    set->statics.automatic = config->automatic;
    int rc = open_secrets(set, config, err);
    rc = rc == 0 ? open_upstream(set, config, err) : rc;
    rc = rc == 0 ? fuse_statics_open_listeners(set, config, err) : rc;
    if (rc != 0) {
        fuse_statics_close(set);
        return rc;
    }
    name_secrets(set);
    *ret_set = set;
    return 0;
}

const struct fuse_statics *fuse_statics_of(const struct fuse_static_set *set)
{
    return &set->statics;
}

void fuse_statics_close(struct fuse_static_set *set)
{
    if (set == NULL) {
        return;
    }
    for (unsigned i = 0; i < set->n_files; i++) {
        fuse_secret_close(&set->files[i]);
    }
    free(set->listeners);
    free(set->secrets);
    free(set->files);
    chassis_arena_fini(&set->arena);
    free(set);
}
