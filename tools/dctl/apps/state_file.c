/* The file `state` of a service, and its twin `state.spare`.
 *
 * A new state overwrites the spare in place, and the two then exchange their names. Both have the
 * room of app_state_room. So a rollback neither needs a block of the disk nor frees one, and works
 * while a service takes all that there are. */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "host/words.h"
#include "internal.h"

enum { STATE_MAX = 8 << 20, READS_MAX = 3 };

static const char *state_path(struct dctl *d, const char *service)
{
    return DEPLOY_TEXT(d, APP_FOLDERS "/%s/state", service);
}

static const char *spare_path(struct dctl *d, const char *service)
{
    return DEPLOY_TEXT(d, "%s.spare", state_path(d, service));
}

const char *const *app_services(struct dctl *d)
{
    static const char *const none[] = {NULL};
    const char *const *names = app_list_folder(d, APP_FOLDERS);
    struct host_words services = {0};
    for (size_t i = 0; names[i] != NULL; i++) {
        if (deploy_is_name(names[i]) && access(state_path(d, names[i]), F_OK) == 0) {
            host_words_add(d, &services, names[i]);
        }
    }
    return services.n != 0 ? services.items : none;
}

static int load(struct dctl *d, const char *path, deploy_state **ret_state,
                struct chassis_error *err)
{
    struct chassis_buf text = {0};
    int rc = chassis_text_load(path, STATE_MAX, &text, err);
    if (rc == 0) {
        rc = app_state_decode(d, text.len != 0 ? (const char *)text.data : "", ret_state, err);
    }
    chassis_buf_fini(&text);
    return rc == CHASSIS_MALFORMED ? (err->code = CHASSIS_CORRUPT) : rc;
}

/* A reader without the lock may see its file become the spare and get overwritten. It reads again. */
int app_state_read(struct dctl *d, const char *service, deploy_state **ret_state,
                   struct chassis_error *err)
{
    if (!deploy_is_name(service)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "'%.80s' is no name of a service",
                                 service);
    }
    const char *path = state_path(d, service);
    int rc = load(d, path, ret_state, err);
    for (unsigned reads = 1; rc == CHASSIS_CORRUPT && reads < READS_MAX; reads++) {
        chassis_error_clear(err);
        rc = load(d, path, ret_state, err);
    }
    if (rc == -ENOENT) {
        chassis_error_clear(err);
        *ret_state = app_state_new(d, service);
        return 0;
    }
    if (rc == CHASSIS_CORRUPT) {
        return chassis_error_wrap(err, "'%s' is damaged; remove it, and deploy again", path);
    }
    if (rc == 0 && strcmp((*ret_state)->service, service) != 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is of another service", path);
    }
    return rc;
}

int app_state_set_aside(struct dctl *d, const char *service, struct chassis_error *err)
{
    const char *path = state_path(d, service);
    dctl_printf(d->err, "dctl: '%s' is damaged, and is set aside\n", path);
    return rename(path, DEPLOY_TEXT(d, "%s.damaged", path)) == 0
               ? 0
               : chassis_error_code(err, -errno, "rename '%s'", path);
}

/* The parents are synced too, because a first deployment has just made them. */
static int make_service_folder(struct dctl *d, const char *folder, struct chassis_error *err)
{
    if (host_make_folder(d, folder, 0755, err) != 0 || host_sync_folder(APP_FOLDERS, err) != 0 ||
        host_sync_folder(APP_STORE, err) != 0) {
        return dctl_code_of(err);
    }
    return host_sync_folder("/var/lib", err);
}

static size_t size_of(const char *path)
{
    struct stat st;
    return stat(path, &st) == 0 ? (size_t)st.st_size : 0;
}

/* As far as the disk permits. */
static void make_spare(const char *path, size_t room)
{
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0) {
        (void)posix_fallocate(fd, 0, (off_t)room);
        close(fd);
    }
}

static int overwrite(const char *path, const char *text, struct chassis_error *err)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    int rc = fd < 0 ? -errno : host_write_all(fd, chassis_view_str(text));
    if (rc == 0 && (ftruncate(fd, (off_t)strlen(text)) != 0 || fsync(fd) != 0)) {
        rc = -errno;
    }
    if (fd >= 0) {
        close(fd);
    }
    return rc == 0 ? 0 : chassis_error_code(err, rc, "write '%s'", path);
}

/* The folder is synced first, too. The last writer may have died before it synced its exchange, and
 * after a power cut the half-written spare would then be the state. */
int app_state_write(struct dctl *d, const deploy_state *state, struct chassis_error *err)
{
    const char *folder = DEPLOY_TEXT(d, APP_FOLDERS "/%s", state->service);
    const char *path = state_path(d, state->service), *spare = spare_path(d, state->service);
    size_t room = app_state_room(d, state);
    bool first = access(path, F_OK) != 0;
    if ((first && make_service_folder(d, folder, err) != 0) || host_sync_folder(folder, err) != 0) {
        return dctl_code_of(err);
    }
    make_spare(spare, room);
    size_t size = size_of(spare);
    if (overwrite(spare, app_state_encode(d, state, size < STATE_MAX ? size : room), err) != 0) {
        return dctl_code_of(err);
    }
    /* Some file systems cannot exchange. */
    if ((first || renameat2(AT_FDCWD, spare, AT_FDCWD, path, RENAME_EXCHANGE) != 0) &&
        rename(spare, path) != 0) {
        return chassis_error_code(err, -errno, "rename '%s'", spare);
    }
    if (host_sync_folder(folder, err) != 0) {
        return dctl_code_of(err);
    }
    make_spare(spare, room);
    return 0;
}

int app_state_check_room(struct dctl *d, const deploy_state *state, struct chassis_error *err)
{
    const char *path = state_path(d, state->service);
    size_t room = app_state_room(d, state);
    return size_of(path) >= room && size_of(spare_path(d, state->service)) >= room
               ? 0
               : chassis_error_set(err, CHASSIS_NO_SPACE,
                                   "the disk lacks the room that '%s' keeps for a rollback", path);
}
