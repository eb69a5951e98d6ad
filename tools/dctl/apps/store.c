/* The files below APP_STORE: locks, blobs and unpacked releases. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "deployment/progress.h"
#include "internal.h"
#include "os/os.h"
#include "host/words.h"

/* Whoever can open a file can lock it. So it is not the folder, which the services can read. */
#define LOCK          APP_FOLDERS "/.lock"
#define RELEASES_LOCK APP_FOLDERS "/.releases-lock"

enum {
    LOCK_MS = 30 * 60 * 1000,
    ADVICE_EVERY_S = 15, /* seldom enough for the progress to be shown in between */
    RESERVE_MAX = 128 << 20,
    SPARE_BYTES = 1 << 20, /* for the state, and for folders */
};

static int take_lock(struct dctl *d, const char *path, struct chassis_error *err)
{
    int fd = open(path, O_RDONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "open '%s'", path);
    }
    uint64_t began_ns = chassis_os_monotonic_ns();
    uint64_t advice_due_ns = began_ns;
    while (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        deploy_progress(d, "waiting for a backup or another deployment on this machine");
        if (chassis_os_monotonic_ns() >= advice_due_ns) {
            app_advise_on_migration(d);
            advice_due_ns += ADVICE_EVERY_S * CHASSIS_NS_PER_S;
        }
        if (!machine_pause(began_ns, LOCK_MS)) {
            close(fd);
            return chassis_error_set(err, CHASSIS_BUSY,
                                     "a backup or another deployment is running on this host");
        }
    }
    deploy_progress_end(d);
    return fd;
}

int app_lock(struct dctl *d, struct chassis_error *err)
{
    if (geteuid() != 0) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "run this command as root");
    }
    if (host_make_folder(d, APP_FOLDERS, 0755, err) != 0 ||
        host_make_folder(d, APP_RELEASES, 0755, err) != 0 ||
        host_make_folder(d, APP_BLOBS, 0700, err) != 0) {
        return dctl_code_of(err);
    }
    return take_lock(d, LOCK, err);
}

int app_lock_releases(struct dctl *d, struct chassis_error *err)
{
    return take_lock(d, RELEASES_LOCK, err);
}

bool app_is_locked(void)
{
    int fd = open(LOCK, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    bool locked = flock(fd, LOCK_SH | LOCK_NB) != 0;
    close(fd);
    return locked;
}

const char *const *app_list_folder(struct dctl *d, const char *folder)
{
    static const char *const none[] = {NULL};
    struct host_words names = {0}, visible = {0};
    (void)host_list_folder(d, folder, &names, NULL);
    for (size_t i = 0; i < names.n; i++) {
        if (names.items[i][0] != '.') {
            host_words_add(d, &visible, names.items[i]);
        }
    }
    return visible.n != 0 ? visible.items : none;
}

/* --- blobs --- */

bool app_has_blob(struct dctl *d, const deploy_blob *blob)
{
    struct chassis_error err = {0};
    int rc =
        release_blob_verify(d, APP_STORE, (struct release_blob){blob->digest, blob->size}, &err);
    if (rc == CHASSIS_CORRUPT) {
        unlink(release_blob_path(d, APP_STORE, blob->digest));
    }
    return rc == 0;
}

static int copy_stream(FILE *from, const char *path, struct chassis_error *err)
{
    char piece[65536];
    FILE *to = fopen(path, "we");
    if (to == NULL) {
        return chassis_error_code(err, -errno, "write '%s'", path);
    }
    bool written = true;
    for (size_t n; written && (n = fread(piece, 1, sizeof piece, from)) != 0;) {
        written = fwrite(piece, 1, n, to) == n;
    }
    written = written && fflush(to) == 0 && fsync(fileno(to)) == 0;
    int rc = !written       ? chassis_error_code(err, -errno, "write '%s'", path)
             : ferror(from) ? chassis_error_code(err, -EIO, "read the blob")
                            : 0;
    fclose(to);
    return rc;
}

/* A blob that was cut short has another digest, which no deployment names. */
int app_receive(struct dctl *d, FILE *from, struct release_blob *ret_blob,
                struct chassis_error *err)
{
    static const char part[] = APP_BLOBS "/incoming";
    if (copy_stream(from, part, err) != 0 || release_hash_file(d, part, ret_blob, err) != 0) {
        unlink(part);
        return dctl_code_of(err);
    }
    if (rename(part, release_blob_path(d, APP_STORE, ret_blob->digest)) != 0) {
        return chassis_error_code(err, -errno, "rename '%s'", part);
    }
    return host_sync_folder(APP_BLOBS, err);
}

/* An unfinished download has taken a part of its room already. */
static uint64_t missing_bytes(struct dctl *d, const deploy_blob *blob)
{
    const char *path = release_blob_path(d, APP_STORE, blob->digest);
    struct stat st;
    if (access(path, F_OK) == 0) {
        return 0;
    }
    uint64_t fetched = stat(DEPLOY_TEXT(d, "%s.part", path), &st) == 0 ? (uint64_t)st.st_size : 0;
    return fetched < blob->size ? blob->size - fetched : 0;
}

/* Whether an unpacked release has the blob, so that its files become hard links. */
static bool is_unpacked(struct dctl *d, const deploy_state *state, const deploy_blob *blob)
{
    for (deploy_instance **i = app_state_instances(d, state); *i != NULL; i++) {
        const deploy_image *image = deploy_image_of((*i)->deployment, release_architecture(), NULL);
        for (size_t k = 0; image != NULL && k < image->n_blobs; k++) {
            if (strcmp(image->blobs[k]->digest, blob->digest) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* Below their default reserves, Catalyst and Blueprint refuse writes. */
static double reserve_bytes(struct dctl *d, const struct statvfs *fs)
{
    double share = access(machine_yaml(d, MACHINE_CATALYST), F_OK) == 0    ? 0.3
                   : access(machine_yaml(d, MACHINE_BLUEPRINT), F_OK) == 0 ? 0.1
                                                                           : 0;
    double bytes = share * (double)fs->f_blocks * (double)fs->f_frsize;
    return bytes < RESERVE_MAX ? bytes : RESERVE_MAX;
}

int app_check_room(struct dctl *d, const deploy_deployment *p, struct chassis_error *err)
{
    const deploy_image *image = deploy_image_of(p, release_architecture(), err);
    deploy_state *state;
    struct statvfs fs;
    if (image == NULL || app_state_read(d, p->service, &state, err) != 0) {
        return dctl_code_of(err);
    }
    if (statvfs(APP_RELEASES, &fs) != 0 && statvfs("/var/lib", &fs) != 0) {
        return chassis_error_code(err, -errno, "look at '%s'", APP_RELEASES);
    }
    double all = 1, new = 0, needed = SPARE_BYTES;
    for (size_t i = 0; i < image->n_blobs; i++) {
        double size = (double)image->blobs[i]->size;
        all += size;
        new += is_unpacked(d, state, image->blobs[i]) ? 0 : size;
        needed += (double)missing_bytes(d, image->blobs[i]);
    }
    if (access(app_release_folder(d, p), F_OK) == 0) {
        return 0; /* a rollback must not fail for lack of spare room */
    }
    needed += (double)image->unpacked_bytes * new / all;
    double available = (double)fs.f_bavail * (double)fs.f_frsize - reserve_bytes(d, &fs);
    available = available > 0 ? available : 0;
    return needed <= available
               ? 0
               : chassis_error_set(err, CHASSIS_NO_SPACE,
                                   "the release of %s needs %.1f MB in " APP_STORE
                                   ", and %.1f MB are free beyond the platform's reserve",
                                   p->service, needed / 1e6, available / 1e6);
}

/* --- garbage --- */

static void add_used(struct dctl *d, const deploy_deployment *p, struct chassis_buf *used)
{
    chassis_buf_printf(used, "%s/", strrchr(app_release_folder(d, p), '/'));
    for (size_t i = 0; i < p->n_images; i++) {
        for (size_t k = 0; k < p->images[i]->n_blobs; k++) {
            chassis_buf_printf(used, "/%s/", p->images[i]->blobs[k]->digest);
        }
    }
}

void app_collect_garbage(struct dctl *d)
{
    struct chassis_error err = {0};
    struct chassis_buf used = {0}; /* names, each between slashes */
    chassis_buf_append_str(&used, "/");
    for (const char *const *service = app_services(d); *service != NULL; service++) {
        deploy_state *state;
        if (app_state_read(d, *service, &state, &err) != 0) {
            chassis_buf_fini(&used);
            return; /* its release may be running */
        }
        for (deploy_instance **i = app_state_instances(d, state); *i != NULL; i++) {
            add_used(d, (*i)->deployment, &used);
        }
    }
    int lock = app_lock_releases(d, &err);
    if (lock < 0) {
        chassis_buf_fini(&used);
        return;
    }
    for (const char *const *name = app_list_folder(d, APP_RELEASES); *name != NULL; name++) {
        if (strstr((const char *)used.data, DEPLOY_TEXT(d, "/%s/", *name)) == NULL) {
            (void)release_remove_tree(DEPLOY_TEXT(d, APP_RELEASES "/%s", *name), &err);
        }
    }
    for (const char *const *name = app_list_folder(d, APP_BLOBS); *name != NULL; name++) {
        if (release_is_digest(*name) && strstr((const char *)used.data, *name) == NULL) {
            unlink(release_blob_path(d, APP_STORE, *name));
        }
    }
    close(lock);
    chassis_buf_fini(&used);
}
