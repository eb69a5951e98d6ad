/* The secrets of deployed services. A new value becomes the service's when a deployment with it is
 * committed. The folders, beside the service's state:
 *
 *     secrets/          the service's values
 *     secrets.pending/  values for the next deployment
 *     secrets@N/        where deployment N differs: new values while it is on trial, and old ones
 *                       after it was replaced, because a later machine may still fail
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include <chassis/plugin/secret_store.h>

#include "cli/value.h"
#include "internal.h"

#define CURRENT "secrets"
#define PENDING "secrets.pending"
#define OWN     "secrets@"

static const char *path_of(struct dctl *d, const char *service, const char *folder,
                           const char *name)
{
    return DEPLOY_TEXT(d, APP_FOLDERS "/%s/%s/%s", service, folder, name);
}

static const char *own_folder(struct dctl *d, uint64_t number)
{
    return DEPLOY_TEXT(d, OWN "%" PRIu64, number);
}

static bool has(struct dctl *d, const char *service, const char *folder, const char *name)
{
    return access(path_of(d, service, folder, name), F_OK) == 0;
}

const char *app_secret_path(struct dctl *d, const char *service, const char *name)
{
    return path_of(d, service, CURRENT, name);
}

static bool load(const char *path, struct chassis_buf *value)
{
    FILE *f = fopen(path, "re");
    if (f == NULL) {
        return false;
    }
    bool loaded = dctl_read_stream(f, value) == 0;
    fclose(f);
    return loaded;
}

static bool file_has(const char *path, struct chassis_view value)
{
    struct chassis_buf old = {0};
    bool same = load(path, &old) && chassis_view_eq(chassis_buf_view(&old), value);
    chassis_secret_wipe(&old);
    return same;
}

static int make_folder(struct dctl *d, const char *service, const char *folder,
                       struct chassis_error *err)
{
    int rc = host_make_folder(d, path_of(d, service, folder, ""), 0700, err);
    return rc != 0 ? rc : host_sync_folder(path_of(d, service, "", ""), err);
}

/* A hard link, which needs no room. A value that is there already stays. */
static int share(struct dctl *d, const char *service, const char *name, const char *from,
                 const char *to, struct chassis_error *err)
{
    if (make_folder(d, service, to, err) != 0) {
        return dctl_code_of(err);
    }
    if (link(path_of(d, service, from, name), path_of(d, service, to, name)) != 0 &&
        errno != EEXIST) {
        return chassis_error_code(err, -errno, "link '%s'", path_of(d, service, to, name));
    }
    return host_sync_folder(path_of(d, service, to, ""), err);
}

static int drop_pending(struct dctl *d, const char *service, const char *name,
                        struct chassis_error *err)
{
    if (unlink(path_of(d, service, PENDING, name)) != 0) {
        return errno == ENOENT ? 0
                               : chassis_error_code(err, -errno, "remove the pending '%s'", name);
    }
    return host_sync_folder(path_of(d, service, PENDING, ""), err);
}

/* The state is written first. So the next deployment restarts the service, also after a crash here. */
static int store(struct dctl *d, deploy_state *state, const char *folder, const char *name,
                 struct chassis_view value, struct chassis_error *err)
{
    const char *path = path_of(d, state->service, folder, name);
    if (file_has(path, value)) {
        return 0;
    }
    state->secrets_changed = state->good != NULL || state->trial != NULL;
    if (app_state_write(d, state, err) != 0 || make_folder(d, state->service, folder, err) != 0) {
        return dctl_code_of(err);
    }
    return host_write(path, value, 0600, false, err);
}

int app_secret_write(struct dctl *d, const char *service, const char *name,
                     struct chassis_view value, struct chassis_error *err)
{
    deploy_state *state;
    if (app_state_read(d, service, &state, err) != 0 || drop_pending(d, service, name, err) != 0) {
        return dctl_code_of(err);
    }
    for (const char *const *folder = app_list_folder(d, path_of(d, service, "", ""));
         *folder != NULL; folder++) {
        if (strncmp(*folder, OWN, strlen(OWN)) == 0 && has(d, service, *folder, name) &&
            store(d, state, *folder, name, value, err) != 0) {
            return dctl_code_of(err);
        }
    }
    return store(d, state, CURRENT, name, value, err);
}

/* A canary that has read the pending value must start again before it is committed. */
static int take_back(struct dctl *d, deploy_state *state, const char *name,
                     struct chassis_error *err)
{
    if (state->trial != NULL && has(d, state->service, PENDING, name)) {
        state->secrets_changed = true;
        if (app_state_write(d, state, err) != 0) {
            return dctl_code_of(err);
        }
    }
    return drop_pending(d, state->service, name, err);
}

int app_secret_stage(struct dctl *d, const char *service, const char *name,
                     struct chassis_view value, bool *ret_pending, struct chassis_error *err)
{
    deploy_state *state;
    if (app_state_read(d, service, &state, err) != 0) {
        return dctl_code_of(err);
    }
    if (file_has(app_secret_path(d, service, name), value)) {
        *ret_pending = false;
        return take_back(d, state, name, err);
    }
    *ret_pending = state->good != NULL && has(d, service, CURRENT, name);
    return *ret_pending ? store(d, state, PENDING, name, value, err)
                        : app_secret_write(d, service, name, value, err);
}

/* A rollback has no gate, so it tries nothing new. */
static bool takes(struct dctl *d, const deploy_deployment *p, const char *name)
{
    return p->restores == 0 && has(d, p->service, PENDING, name);
}

bool app_secrets_pending(struct dctl *d, const deploy_deployment *p)
{
    for (size_t i = 0; i < p->n_secrets; i++) {
        if (takes(d, p, p->secrets[i])) {
            return true;
        }
    }
    return false;
}

int app_secrets_assign(struct dctl *d, const deploy_deployment *p, struct chassis_error *err)
{
    const char *own = own_folder(d, p->number);
    int rc = release_remove_tree(path_of(d, p->service, own, ""), err);
    for (size_t i = 0; rc == 0 && i < p->n_secrets; i++) {
        if (takes(d, p, p->secrets[i])) {
            rc = share(d, p->service, p->secrets[i], PENDING, own, err);
        }
    }
    return rc;
}

const char *const *app_secret_files(struct dctl *d, const deploy_deployment *p)
{
    const char **files = chassis_arena_alloc(&d->arena, (p->n_secrets + 1) * sizeof *files);
    const char *own = own_folder(d, p->number);
    for (size_t i = 0; i < p->n_secrets; i++) {
        const char *name = p->secrets[i];
        files[i] = path_of(d, p->service, has(d, p->service, own, name) ? own : CURRENT, name);
    }
    return files;
}

/* The rename comes last, so that an interrupted call is repeated. */
static int adopt(struct dctl *d, const deploy_state *state, const char *name,
                 struct chassis_error *err)
{
    const char *service = state->service;
    const char *own = path_of(d, service, own_folder(d, deploy_number_of(state->good)), name);
    struct chassis_buf value = {0};
    bool loaded = load(own, &value);
    bool was_pending =
        loaded && file_has(path_of(d, service, PENDING, name), chassis_buf_view(&value));
    bool is_current =
        loaded && file_has(app_secret_path(d, service, name), chassis_buf_view(&value));
    chassis_secret_wipe(&value);
    /* After an undo the value that goes is pending again, as on the machines that never had it. */
    bool undone = state->result != NULL && state->result->outcome == DEPLOY_OUTCOME(UNDONE);
    const char *aside = undone ? PENDING : own_folder(d, state->good->replaced);
    if ((was_pending && drop_pending(d, service, name, err) != 0) ||
        (!is_current && share(d, service, name, CURRENT, aside, err) != 0)) {
        return dctl_code_of(err);
    }
    if (rename(own, app_secret_path(d, service, name)) != 0) {
        return chassis_error_code(err, -errno, "rename '%s'", own);
    }
    return host_sync_folder(app_secret_path(d, service, ""), err);
}

void app_secrets_settle(struct dctl *d, const deploy_state *state)
{
    if (state->good == NULL) {
        return;
    }
    struct chassis_error err = {0};
    const char *service = state->service, *own = own_folder(d, deploy_number_of(state->good));
    for (const char *const *name = app_list_folder(d, path_of(d, service, own, "")); *name != NULL;
         name++) {
        if (adopt(d, state, *name, &err) != 0) {
            dctl_fail(d, &err); /* the unit goes on reading the deployment's own folder */
            return;
        }
    }
    for (const char *const *folder = app_list_folder(d, path_of(d, service, "", ""));
         *folder != NULL; folder++) {
        if (strncmp(*folder, OWN, strlen(OWN)) != 0) {
            continue;
        }
        uint64_t number = strtoull(*folder + strlen(OWN), NULL, 10);
        if (number < state->last_number && number != state->good->replaced &&
            number != deploy_number_of(state->trial)) {
            (void)release_remove_tree(path_of(d, service, *folder, ""), &err);
        }
    }
}
