/* Unpacking a release on a machine: see release.h. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/view.h"
#include "files.h"
#include "member/member.h"
#include "os/files.h"

/* Holds the digest of the program's layer, whose list of parts names every other file. */
#define MARK "/.release"

int release_remove_tree(const char *path, struct chassis_error *err)
{
    int rc = chassis_os_remove_tree(path);
    return rc == 0 ? 0 : chassis_error_code(err, rc, "remove '%s'", path);
}

/* What lies outside /usr is for containers. */
static bool is_unpacked(const struct release_file *file, enum release_layer first)
{
    return file->layer >= first && strncmp(file->path, "/usr/", 5) == 0;
}

static int verify_file(struct dctl *d, const char *root, const struct release_file *file,
                       struct chassis_error *err)
{
    const char *path = RELEASE_TEXT(d, "%s%s", root, file->path);
    struct release_blob found = {"", 0};
    int rc = release_hash_file(d, path, &found, err);
    if (rc == 0 && strcmp(found.digest, file->digest) != 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is damaged: its hash differs", path);
    }
    return rc;
}

int release_verify_unpacked(struct dctl *d, const char *root, const char *service,
                            enum release_layer first, struct chassis_error *err)
{
    struct release_contents c = {0};
    int rc = release_contents_load(d, root, service, &c, err);
    for (size_t i = 0; rc == 0 && i < c.n_files; i++) {
        rc = is_unpacked(&c.files[i], first) ? verify_file(d, root, &c.files[i], err) : 0;
    }
    return rc;
}

static bool is_complete(struct dctl *d, const struct release *release,
                        const struct release_image *image, enum release_layer first,
                        const char *root)
{
    struct chassis_error ignored = {0};
    struct chassis_view mark = {0};
    return release_read_file(d, RELEASE_TEXT(d, "%s" MARK, root), &mark, &ignored) == 0 &&
           chassis_view_is(mark, image->diff_ids[RELEASE_PROGRAM]) &&
           release_verify_unpacked(d, root, release->service, first, &ignored) == 0;
}

/* The unpacked releases in `parent`. */
static struct host_words list_releases(struct dctl *d, const char *parent)
{
    struct host_words names = {0}, found = {0};
    (void)host_list_folder(d, parent, &names, NULL);
    for (size_t i = 0; i < names.n; i++) {
        const char *path = RELEASE_TEXT(d, "%s/%s", parent, names.items[i]);
        if (names.items[i][0] != '.' && access(RELEASE_TEXT(d, "%s" MARK, path), F_OK) == 0) {
            host_words_add(d, &found, path);
        }
    }
    return found;
}

/* Links the file from another release that has it intact. If that fails, tar writes a copy. */
static void link_file(struct dctl *d, const struct host_words *others, const char *root,
                      const struct release_file *file)
{
    const char *path = RELEASE_TEXT(d, "%s%s", root, file->path);
    bool any_mode = strncmp(file->path, RELEASE_APP "/", strlen(RELEASE_APP "/")) != 0;
    for (size_t i = 0; i < others->n; i++) {
        const char *other = RELEASE_TEXT(d, "%s%s", others->items[i], file->path);
        struct stat st;
        if (lstat(other, &st) == 0 && S_ISREG(st.st_mode) &&
            (any_mode || file->executable == ((st.st_mode & S_IXUSR) != 0)) &&
            verify_file(d, others->items[i], file, NULL) == 0 &&
            release_make_parents(d, path, NULL) == 0 && link(other, path) == 0) {
            return;
        }
    }
}

/* A folder that is being filled, and the links that it gets at the end. */
struct filling {
    const char *root;
    struct host_words links, targets;
};

/* Extracts a folder of a layer, and takes away the links that may lead out of the root. tar writes
 * through no such link of its own archive, but it would through one of an earlier layer. */
static int extract(struct dctl *d, struct filling *f, const char *blob, const char *folder,
                   struct chassis_error *err)
{
    struct host_words names = {0};
    if (release_extract(d, blob, folder, f->root, err) != 0 ||
        release_list_files(d, f->root, &names, err) != 0) {
        return dctl_code_of(err);
    }
    for (size_t i = 0; i < names.n; i++) {
        const char *path = RELEASE_TEXT(d, "%s/%s", f->root, names.items[i]);
        char target[PATH_MAX] = "";
        struct stat st;
        if (lstat(path, &st) != 0 ||
            (S_ISLNK(st.st_mode) && readlink(path, target, sizeof target - 1) < 0)) {
            return chassis_error_code(err, -errno, "look at '%s'", path);
        }
        if (!S_ISREG(st.st_mode) && !S_ISLNK(st.st_mode)) {
            return chassis_error_set(err, CHASSIS_MALFORMED, "its '/%s' is a device or a pipe",
                                     names.items[i]);
        }
        if (target[0] != '/' && strstr(target, "..") == NULL) {
            continue;
        }
        if (unlink(path) != 0) {
            return chassis_error_code(err, -errno, "remove '%s'", path);
        }
        host_words_add(d, &f->links, path);
        host_words_add(d, &f->targets, chassis_arena_strdup(&d->arena, target));
    }
    return 0;
}

/* A link that was extracted twice is made once. */
static int restore_links(const struct filling *f, struct chassis_error *err)
{
    for (size_t i = 0; i < f->links.n; i++) {
        const char *path = f->links.items[i];
        struct stat st;
        bool taken = lstat(path, &st) == 0;
        if (taken && !S_ISLNK(st.st_mode)) {
            return chassis_error_set(err, CHASSIS_MALFORMED, "it writes through its link '%s'",
                                     path + strlen(f->root));
        }
        if (!taken && symlink(f->targets.items[i], path) != 0) {
            return chassis_error_code(err, -errno, "make the link '%s'", path);
        }
    }
    return 0;
}

/* The list of parts comes first, so that the files which other releases have can be linked before
 * tar would write them. That saves room, and on a board the flash. */
static int fill(struct dctl *d, const struct release *release, const struct release_image *image,
                enum release_layer first, const char *root, const struct host_words *others,
                struct chassis_error *err)
{
    struct release_contents c = {0};
    struct filling f = {.root = root};
    const char *blobs[RELEASE_LAYERS];
    for (int i = 0; i < RELEASE_LAYERS; i++) {
        blobs[i] = release_blob_path(d, release->folder, image->layers[i].digest);
    }
    int rc = extract(d, &f, blobs[RELEASE_PROGRAM], RELEASE_SHARE, err);
    if (rc != 0) {
        return rc;
    }
    rc = release_contents_load(d, root, release->service, &c, err);
    for (size_t i = 0; rc == 0 && i < c.n_files; i++) {
        if (is_unpacked(&c.files[i], first)) {
            link_file(d, others, root, &c.files[i]);
        }
    }
    for (int i = (int)first; rc == 0 && i < RELEASE_LAYERS; i++) {
        rc = extract(d, &f, blobs[i], "/usr", err);
    }
    if (rc != 0 || restore_links(&f, err) != 0) {
        return dctl_code_of(err);
    }
    rc = release_verify_unpacked(d, root, release->service, first, err);
    if (rc != 0) {
        return rc;
    }
    return host_write(RELEASE_TEXT(d, "%s" MARK, root),
                      chassis_view_str(image->diff_ids[RELEASE_PROGRAM]), 0644, false, err);
}

/* One sync of the file system costs less than one for each of some hundred files. A folder that
 * `root` was before is left in `part`. */
static int publish(const char *part, const char *root, const char *parent,
                   struct chassis_error *err)
{
    int fd = open(part, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc = fd < 0 || syncfs(fd) != 0 ? chassis_error_code(err, -errno, "sync '%s'", part) : 0;
    if (fd >= 0) {
        close(fd);
    }
    if (rc != 0) {
        return rc;
    }
    if (renameat2(AT_FDCWD, part, AT_FDCWD, root, RENAME_EXCHANGE) != 0) {
        /* There is no `root` yet, or the file system cannot exchange. */
        if (chassis_os_remove_tree(root) != 0 || rename(part, root) != 0) {
            return chassis_error_code(err, -errno, "rename '%s'", part);
        }
    }
    return host_sync_folder(parent, err);
}

int release_unpack(struct dctl *d, const struct release *release, const struct release_image *image,
                   enum release_layer first, const char *root, struct chassis_error *err)
{
    if (is_complete(d, release, image, first, root)) {
        return 0;
    }
    const char *part = RELEASE_TEXT(d, "%s.part", root), *slash = strrchr(root, '/');
    const char *parent =
        slash != NULL ? RELEASE_TEXT(d, "%.*s", (int)(slash - root) + 1, root) : ".";
    int rc = release_verify(d, release, image, first, err);
    if (rc != 0) {
        return rc;
    }
    rc = release_remove_tree(part, err);
    if (rc != 0) {
        return rc;
    }
    struct host_words others = list_releases(d, parent);
    rc = host_make_folder(d, part, 0755, err);
    if (rc == 0) {
        rc = fill(d, release, image, first, part, &others, err);
    }
    if (rc == 0) {
        rc = publish(part, root, parent, err);
    }
    release_remove_tree(part, NULL);
    if (rc != 0) {
        chassis_error_wrap(err, "unpack %s %s", release->service, release->name);
    }
    return rc;
}
