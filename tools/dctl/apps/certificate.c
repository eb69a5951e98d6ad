/* The certificates of deployed services. APP_FOLDERS/NAME/tls is a link to a folder with
 * service.pem and service.key, so that both change at once. The authorities are the machine's. */
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "auth/authority.h"
#include "internal.h"
#include "os/os.h"
#include "restored.h"

enum condition { USABLE, DUE, UNUSABLE };

static const char *path_of(struct dctl *d, const char *service, const char *name)
{
    return DEPLOY_TEXT(d, APP_FOLDERS "/%s/%s", service, name);
}

static enum condition condition_of(struct dctl *d, const char *service)
{
    const struct machine_tls paths = {machine_env_get(d, "DRAFT_SERVICE_NETWORK_TLS_CA"),
                                      path_of(d, service, "tls/service.pem"),
                                      path_of(d, service, "tls/service.key")};
    struct chassis_error err = {0};
    struct authority_facts facts;
    struct machine_tls tls;
    if (paths.ca == NULL || machine_tls_load(d, &paths, &tls, &err) != 0 ||
        machine_tls_check(&tls, machine_env_get(d, "DRAFT_RAFT_HOST"), &err) != 0 ||
        authority_describe(chassis_view_str(tls.certificate), &facts, &err) != 0) {
        return UNUSABLE;
    }
    int64_t left_s = facts.ends_s - time(NULL);
    return left_s <= 0 ? UNUSABLE : left_s < (facts.ends_s - facts.begins_s) / 2 ? DUE : USABLE;
}

/* Gives a new key the group of the one that it replaces. The first gets its group when a unit is written. */
static int share_key(struct dctl *d, const char *service, const char *key,
                     struct chassis_error *err)
{
    struct stat old;
    if (stat(path_of(d, service, "tls/service.key"), &old) == 0) {
        return chown(key, (uid_t)-1, old.st_gid) == 0
                   ? 0
                   : chassis_error_code(err, -errno, "change the group of '%s'", key);
    }
    const deploy_instance *good = app_good_instance(d, service);
    if (good == NULL) {
        return 0;
    }
    if (good->deployment->isolate) { /* during a restore its user may not exist yet */
        CHASSIS_TRY(app_create_user(d, service, err));
    }
    return app_share(key, app_user_name(d, good->deployment), err);
}

static int install(struct dctl *d, const char *service, const struct machine_tls *tls,
                   struct chassis_error *err)
{
    const char *link = path_of(d, service, "tls"), *fresh = path_of(d, service, "tls.new");
    char target[8] = "";
    bool first = readlink(link, target, sizeof target - 1) > 0 && strcmp(target, "tls.1") == 0;
    const char *name = first ? "tls.2" : "tls.1", *folder = path_of(d, service, name);
    const char *key = DEPLOY_TEXT(d, "%s/service.key", folder);
    if (host_make_folder(d, folder, 0755, err) != 0 ||
        host_write(key, chassis_view_str(tls->key), 0640, false, err) != 0 ||
        share_key(d, service, key, err) != 0 ||
        host_write(DEPLOY_TEXT(d, "%s/service.pem", folder), chassis_view_str(tls->certificate),
                   0644, false, err) != 0) {
        return dctl_code_of(err);
    }
    unlink(fresh);
    if (symlink(name, fresh) != 0 || rename(fresh, link) != 0) {
        return chassis_error_code(err, -errno, "make the link '%s'", link);
    }
    int rc = host_sync_folder(path_of(d, service, ""), err);
    return rc != 0 ? rc : release_remove_tree(path_of(d, service, first ? "tls.1" : "tls.2"), err);
}

/* The last name ties the certificate to its machine, with which it is revoked. */
static int sign(struct dctl *d, const char *service, struct machine_tls *ret_tls,
                struct chassis_error *err)
{
    const char *name = machine_env_get(d, "DRAFT_RAFT_NODE_ID");
    const char *host = machine_env_get(d, "DRAFT_RAFT_HOST");
    if (name == NULL || host == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%s does not name this machine",
                                 MACHINE_ENV);
    }
    const char *names[] = {DEPLOY_TEXT(d, APP_HOLDER_PREFIX "%s", service), host,
                           DEPLOY_TEXT(d, "%s." MACHINE_HOLDER, name)};
    if (machine_call_as_self(d, err) != 0) {
        return dctl_code_of(err);
    }
    int rc = machine_sign(d, names, 3, 0, ret_tls, err);
    return rc != CHASSIS_NOT_FOUND
               ? rc
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "Blueprint keeps no authority: set "
                                   "service.network.tls.certificate and key in the configuration");
}

const char *app_certificate_file(struct dctl *d, const char *service)
{
    return path_of(d, service, "tls/service.pem");
}

/* A deployment and the timer may meet, so they take a lock that only root can open. */
int app_certificate_install(struct dctl *d, const char *service, const struct machine_tls *tls,
                            struct chassis_error *err)
{
    const char *lock = path_of(d, service, ".lock");
    int fd = open(lock, O_RDONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "open '%s'", lock);
    }
    uint64_t began_ns = chassis_os_monotonic_ns();
    while (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        if (!machine_pause(began_ns, MACHINE_PATIENCE_MS)) {
            close(fd);
            return chassis_error_set(err, CHASSIS_BUSY, "another dctl holds '%s'", lock);
        }
    }
    int rc = install(d, service, tls, err);
    close(fd);
    return rc;
}

int app_certificate_issue(struct dctl *d, const char *service, struct chassis_error *err)
{
    struct machine_tls tls = {0};
    if (sign(d, service, &tls, err) != 0 ||
        host_make_folder(d, path_of(d, service, ""), 0755, err) != 0) {
        return chassis_error_wrap(err, "get a certificate for %s", service);
    }
    return app_certificate_install(d, service, &tls, err);
}

/* While the service did not run here, a restore on another machine may have revoked its certificate. */
int app_certificate_ensure(struct dctl *d, const char *service, struct chassis_error *err)
{
    if (condition_of(d, service) == UNUSABLE) {
        return app_certificate_issue(d, service, err);
    }
    if (app_good_instance(d, service) == NULL) {
        (void)app_certificate_issue(d, service, &(struct chassis_error){0});
    }
    return 0;
}

/* A file that cannot be read is not the clock's fault, and is reported by the next steps. */
static const char *clock_problem_of(struct dctl *d, const char *path)
{
    const char *text = path != NULL ? host_read(d, path, NULL) : NULL;
    struct authority_facts facts;
    int64_t now_s = time(NULL);
    if (text == NULL ||
        authority_describe(chassis_view_str(text), &facts, &(struct chassis_error){0}) != 0 ||
        (facts.begins_s <= now_s && now_s < facts.ends_s)) {
        return NULL;
    }
    return DEPLOY_TEXT(d, "by this machine's clock the certificate '%s' %s", path,
                       now_s < facts.begins_s ? "is not valid yet" : "has expired");
}

/* The machine's certificate stands for its Blueprint, and for the one that it signs for the service.
 * The configuration may name another. */
const char *app_clock_problem(struct dctl *d, const deploy_deployment *p)
{
    static const char variable[] = "DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE";
    const char *problem = clock_problem_of(d, machine_env_get(d, variable));
    const struct deploy_key *keys;
    if (problem != NULL ||
        deploy_keys_read(d, p->config, p->service, &keys, &(struct chassis_error){0}) != 0) {
        return problem;
    }
    return clock_problem_of(d, deploy_key_value(keys, variable));
}

int app_renew_certificates(struct dctl *d, bool force, struct chassis_error *err)
{
    int rc = 0;
    for (const char *const *service = app_services(d); *service != NULL; service++) {
        struct chassis_error why = {0};
        bool has_one = access(path_of(d, *service, "tls"), F_OK) == 0;
        if (has_one && (force || condition_of(d, *service) != USABLE) &&
            app_certificate_issue(d, *service, &why) != 0) {
            *err = why;
            rc = dctl_code_of(err);
        }
    }
    return rc;
}
