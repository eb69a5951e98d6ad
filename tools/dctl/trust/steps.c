/* The steps of a rotation on one machine: see trust.h. rotate.c has their order. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <chassis/plugin/secret_store.h>

#include "apps/apps.h"
#include "auth/authority.h"
#include "auth/keyring.h"
#include "base/hex.h"
#include "cli/value.h"
#include "runtime/offline/key_digests.h"
#include "trust.h"

#define OPERATOR_FOLDER MACHINE_ETC "/operator"

const char *const trust_step_names[TRUST_STEPS + 1] = {
    "show", "add", "reissue", "accept", "use", "drop", "devices", "clean", NULL};

struct order {
    struct trust_plan plan;
    bool is_member[MACHINE_CLUSTERS];
    uint8_t cluster_ids[MACHINE_CLUSTERS][16];
};

static const struct machine_tls root_context = {
    OPERATOR_FOLDER "/ca.pem", OPERATOR_FOLDER "/operator.pem", OPERATOR_FOLDER "/operator.key"};

static int config_of(struct dctl *d, enum machine_service s, struct machine_config *ret_config,
                     struct chassis_error *err)
{
    *ret_config = (struct machine_config){0};
    return machine_config_read(d, s, machine_yaml(d, s), ret_config, err);
}

/* --- looking --- */

/* A unit that was written by hand may get a copy of the secret, which no running process reads again. */
static int check_secret_files(struct dctl *d, const struct order *o, struct chassis_error *err)
{
    struct stat files[MACHINE_CLUSTERS] = {0};
    for (enum machine_service s = 0; s < MACHINE_FUSE; s++) {
        struct machine_config c;
        if (!o->is_member[s]) {
            continue;
        }
        if (config_of(d, s, &c, err) != 0) {
            return dctl_code_of(err);
        }
        bool own = stat(c.secret_file, &files[s]) == 0;
        for (enum machine_service other = 0; other < s; other++) {
            own = own && (files[other].st_ino != files[s].st_ino ||
                          files[other].st_dev != files[s].st_dev);
        }
        if (!own) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "%s has no file of its own for the cluster secret: copy it to "
                                     "'%s/cluster-secret', unset raft.secret_file, and restart it",
                                     machine_services[s], c.data);
        }
    }
    return 0;
}

static int show(struct dctl *d, const struct order *o, struct chassis_error *err)
{
    struct dctl_node *map = dctl_map(&d->arena);
    struct trust_plan plan;
    int rc = check_secret_files(d, o, err);
    if (rc != 0) {
        return rc;
    }
    rc = trust_plan_load(d, &plan, err);
    if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
        return rc;
    }
    chassis_error_clear(err);
    if (rc == 0) {
        dctl_add(map, "plan", trust_plan_node(d, &plan));
    }
    fprintf(d->out, "\n%s\n", dctl_json_text(&d->arena, map)); /* a login shell may print too */
    return 0;
}

/* --- certificates --- */

/* `pair` is a new certificate and key, or NULL. */
static int update_machine(struct dctl *d, const struct trust_plan *plan, bool drop,
                          const struct machine_tls *pair, struct chassis_error *err)
{
    struct machine_tls paths = machine_tls_paths(d, MACHINE_TLS), tls;
    const char *ca, *folder;
    if ((ca = host_read(d, paths.ca, err)) == NULL ||
        (tls.certificate = host_read(d, paths.certificate, err)) == NULL ||
        (tls.key = host_read(d, paths.key, err)) == NULL) {
        return dctl_code_of(err);
    }
    tls = pair != NULL ? *pair : tls;
    tls.ca = trust_authorities(d, ca, plan, drop);
    if (pair == NULL && strcmp(tls.ca, ca) == 0) {
        return 0;
    }
    if (machine_tls_check(&tls, NULL, err) != 0 || machine_tls_stage(d, &tls, &folder, err) != 0) {
        return dctl_code_of(err);
    }
    return machine_tls_commit(d, folder, err);
}

static int update_authorities(struct dctl *d, const struct trust_plan *plan, bool drop,
                              struct chassis_error *err)
{
    int rc = update_machine(d, plan, drop, NULL, err);
    return rc != 0 || access(root_context.ca, F_OK) != 0
               ? rc
               : trust_update_authorities(d, root_context.ca, plan, drop, err);
}

static int add(struct dctl *d, const struct order *o, struct chassis_error *err)
{
    const char *text = dctl_json_text(&d->arena, trust_plan_node(d, &o->plan));
    int rc = host_write(TRUST_PLAN, chassis_view_str(text), 0600, false, err);
    return rc != 0 ? rc : update_authorities(d, &o->plan, false, err);
}

static int reissue_deployed(struct dctl *d, const struct trust_plan *plan,
                            struct chassis_error *err)
{
    for (const char *const *service = app_services(d); *service != NULL; service++) {
        const char *file = app_certificate_file(d, *service);
        struct machine_tls tls = {0};
        if (trust_is_former(d, file, plan) &&
            (trust_reissue(d, plan, file, true, &tls, err) != 0 ||
             app_certificate_install(d, *service, &tls, err) != 0)) {
            return chassis_error_wrap(err, "replace the certificate of %s", *service);
        }
    }
    return 0;
}

static int reissue(struct dctl *d, const struct order *o, struct chassis_error *err)
{
    const char *own = machine_tls_paths(d, MACHINE_TLS).certificate;
    struct machine_tls tls = {0};
    if (machine_call_as_self(d, err) != 0 || reissue_deployed(d, &o->plan, err) != 0) {
        return dctl_code_of(err);
    }
    if (trust_is_former(d, root_context.certificate, &o->plan) &&
        trust_reissue_files(d, &o->plan, &root_context, true, err) != 0) {
        return dctl_code_of(err);
    }
    if (!trust_is_former(d, own, &o->plan)) {
        return 0;
    }
    int rc = trust_reissue(d, &o->plan, own, true, &tls, err);
    return rc != 0 ? rc : update_machine(d, &o->plan, false, &tls, err);
}

/* --- secrets --- */

/* The service must be able to read the file at every moment, so the owner is set before the name. */
static int replace_secret(struct dctl *d, const char *path, struct chassis_view text,
                          struct chassis_error *err)
{
    const char *part = MACHINE_TEXT(d, "%s.rotating", path), *slash = strrchr(path, '/');
    struct stat old;
    if (stat(path, &old) != 0) {
        return chassis_error_code(err, -errno, "look at '%s'", path);
    }
    int rc = host_write(part, text, old.st_mode & 0770, false, err);
    if (rc != 0) {
        return rc;
    }
    if (lchown(part, old.st_uid, old.st_gid) != 0 || rename(part, path) != 0) {
        rc = chassis_error_code(err, -errno, "replace '%s'", path);
        unlink(part);
        return rc;
    }
    return host_sync_folder(
        slash != NULL ? MACHINE_TEXT(d, "%.*s", (int)(slash + 1 - path), path) : ".", err);
}

/* old ──accept──▶ old, new ──use──▶ new, old ──drop──▶ new.  False if the step is behind the file. */
static bool advance(struct keyring_secrets *s, const uint8_t next[KEYRING_SECRET_LEN],
                    enum trust_step step)
{
    bool in_use = memcmp(s->bytes[0], next, KEYRING_SECRET_LEN) == 0;
    if (step == TRUST_DROP) {
        s->n = 1;
        return in_use;
    }
    if (in_use) {
        return false;
    }
    s->n = 2;
    memcpy(s->bytes[1], step == TRUST_USE ? s->bytes[0] : next, KEYRING_SECRET_LEN);
    if (step == TRUST_USE) {
        memcpy(s->bytes[0], next, KEYRING_SECRET_LEN);
    }
    return true;
}

static int change_secret(struct dctl *d, const struct order *o, enum machine_service s,
                         enum trust_step step, struct chassis_error *err)
{
    struct machine_config c;
    struct keyring_secrets secrets;
    struct chassis_buf text = {0};
    uint8_t next[KEYRING_SECRET_LEN];
    CHASSIS_TRY(config_of(d, s, &c, err));
    const char *pinned = machine_secret_pin(d, c.secret_file, err);
    if (pinned == NULL || keyring_read(pinned, &secrets, err) != 0) {
        return dctl_code_of(err);
    }
    trust_plan_secret(&o->plan, machine_services[s], next);
    int rc = 0;
    if (advance(&secrets, next, step)) {
        keyring_print(&secrets, o->cluster_ids[s], &text);
        rc = replace_secret(d, c.secret_file, chassis_buf_view(&text), err);
    }
    if (rc == 0 && s == MACHINE_BLUEPRINT && step == TRUST_ACCEPT) {
        rc = machine_acme_secret_accept(d, chassis_view(next, sizeof next), err);
    }
    chassis_secret_wipe(&text);
    keyring_wipe(&secrets);
    explicit_bzero(next, sizeof next);
    return rc;
}

static int change_secrets(struct dctl *d, const struct order *o, enum trust_step step,
                          struct chassis_error *err)
{
    if (step == TRUST_ACCEPT && update_authorities(d, &o->plan, true, err) != 0) {
        return dctl_code_of(err);
    }
    for (enum machine_service s = 0; s < MACHINE_FUSE; s++) {
        if (o->is_member[s] && change_secret(d, o, s, step, err) != 0) {
            return dctl_code_of(err);
        }
    }
    return 0;
}

/* Catalyst reads this secret once. A leader hands over before it stops. */
static int change_devices(struct dctl *d, const struct order *o, struct chassis_error *err)
{
    struct machine_config c;
    uint8_t secret[KEYRING_SECRET_LEN];
    char text[2 * KEYRING_SECRET_LEN + 1];
    if (!o->is_member[MACHINE_CATALYST]) {
        return 0;
    }
    if (config_of(d, MACHINE_CATALYST, &c, err) != 0) {
        return dctl_code_of(err);
    }
    trust_plan_secret(&o->plan, "devices", secret);
    *hex_encode(secret, sizeof secret, text) = '\n';
    int rc = replace_secret(d, c.devices_secret, chassis_view(text, sizeof text), err);
    explicit_bzero(secret, sizeof secret);
    explicit_bzero(text, sizeof text);
    if (rc != 0) {
        return rc;
    }
    (void)unlink(MACHINE_TEXT(d, "%s/" KEY_DIGESTS_FILE, c.data)); /* the change is meant */
    return host_systemctl(d, "restart", machine_unit(d, MACHINE_CATALYST), err);
}

static int clean(struct chassis_error *err)
{
    return unlink(TRUST_PLAN) != 0 && errno != ENOENT
               ? chassis_error_code(err, -errno, "delete '%s'", TRUST_PLAN)
               : host_sync_folder(MACHINE_ETC, err);
}

/* --- the order --- */

/* Each side signs by its own clock. A certificate that the others find too young would cut the
 * machine off. */
static int check_clock(const char *theirs, struct chassis_error *err)
{
    double apart_s = (double)time(NULL) - strtod(theirs != NULL ? theirs : "0", NULL);
    if (apart_s > AUTHORITY_SKEW_S / 2.0 || apart_s < AUTHORITY_SKEW_S / -2.0) {
        return chassis_error_set(
            err, CHASSIS_FAILED_PRECONDITION,
            "its clock is %.0f minutes %s that of the caller: correct it first",
            (apart_s < 0 ? -apart_s : apart_s) / 60, apart_s < 0 ? "behind" : "ahead of");
    }
    return 0;
}

static int read_order(struct dctl *d, enum trust_step step, struct order *o,
                      struct chassis_error *err)
{
    struct chassis_view text;
    struct dctl_node *map;
    if (dctl_read_text(d, "-", &text, err) != 0) {
        return dctl_code_of(err);
    }
    const char *name = dctl_json_parse(&d->arena, text, &map, &(struct chassis_error){0}) == 0
                           ? trust_text_of(map, "machine")
                           : NULL;
    bool planned = step != TRUST_SHOW && step != TRUST_CLEAN;
    if (name == NULL || (planned && !trust_plan_of(dctl_find(map, "plan"), &o->plan))) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "--step takes its input from dctl machine rotate");
    }
    const char *own = machine_env_get(d, "DRAFT_RAFT_NODE_ID");
    if (own == NULL || strcmp(own, name) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "this machine is not '%.63s' but '%s': check --ssh", name,
                                 own != NULL ? own : "none of dctl machine");
    }
    for (size_t s = 0; s < MACHINE_CLUSTERS; s++) {
        const char *id = trust_text_of(dctl_find(map, "clusters"), machine_services[s]);
        o->is_member[s] = id != NULL;
        if (id != NULL &&
            !hex_decode(id, sizeof o->cluster_ids[s], HEX_ANY_CASE, o->cluster_ids[s])) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "'%.40s' is no cluster id", id);
        }
    }
    return step == TRUST_SHOW ? check_clock(trust_text_of(map, "time"), err) : 0;
}

static int run_step(struct dctl *d, enum trust_step step, const struct order *o,
                    struct chassis_error *err)
{
    switch (step) {
    case TRUST_SHOW:
        return show(d, o, err);
    case TRUST_ADD:
        return add(d, o, err);
    case TRUST_REISSUE:
        return reissue(d, o, err);
    case TRUST_DEVICES:
        return change_devices(d, o, err);
    case TRUST_CLEAN:
        return clean(err);
    case TRUST_ACCEPT:
    case TRUST_USE:
    case TRUST_DROP:
    case TRUST_STEPS:
        break;
    }
    return change_secrets(d, o, step, err);
}

int trust_step_here(struct dctl *d, enum trust_step step, struct chassis_error *err)
{
    struct order o = {0};
    if (isatty(STDIN_FILENO)) {
        return dctl_usage(d, "--step takes its input from dctl machine rotate");
    }
    int lock = machine_lock(err);
    if (lock < 0) {
        return lock;
    }
    int rc = read_order(d, step, &o, err);
    if (rc == 0) {
        rc = run_step(d, step, &o, err);
    }
    close(lock);
    return rc;
}
