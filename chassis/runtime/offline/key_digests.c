#include "runtime/offline/key_digests.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "auth/auth.h"
#include "consensus/small_file.h"
#include "runtime/internal.h"

static const char magic[] = "DRFTKEYS";
enum { FORMAT = 1, KEY_FILE_BYTES_MAX = 1 << 20 };

struct noted {
    char name[PATH_MAX];
    uint8_t digest[CHASSIS_AUTH_MAC_LEN];
};

static bool read_noted(struct chassis_reader *r, struct noted *ret_noted)
{
    small_read_text(r, ret_noted->name, sizeof ret_noted->name);
    struct chassis_view digest = chassis_read_block(r);
    if (r->bad || digest.len != sizeof ret_noted->digest) {
        return false;
    }
    memcpy(ret_noted->digest, digest.data, digest.len);
    return true;
}

static int digest_file(const char *file, uint8_t ret_digest[CHASSIS_AUTH_MAC_LEN],
                       struct chassis_error *err)
{
    struct chassis_buf bytes = {0};
    int rc = chassis_disk_read_file(chassis_disk_posix(), file, KEY_FILE_BYTES_MAX, &bytes, err);
    if (rc == 0) {
        chassis_auth_sha256(chassis_buf_view(&bytes), ret_digest);
    }
    chassis_secret_wipe(&bytes);
    return rc;
}

/* Links are not followed, because Kubernetes changes their targets. */
static const char *name_file(struct chassis_arena *arena, const char *data, const char *file)
{
    char here[PATH_MAX];
    size_t len = strlen(data);
    if (strncmp(file, data, len) == 0 && file[len] == '/') {
        return file + len + strspn(file + len, "/");
    }
    return file[0] != '/' && getcwd(here, sizeof here) != NULL
               ? chassis_arena_printf(arena, "%s/%s", here, file)
               : file;
}

static bool has_changed(struct chassis_view old, const char *name, const uint8_t *digest)
{
    struct noted noted;
    for (struct chassis_reader r = chassis_reader(old); read_noted(&r, &noted);) {
        if (strcmp(noted.name, name) == 0) {
            return memcmp(noted.digest, digest, sizeof noted.digest) != 0;
        }
    }
    return false;
}

void key_digests_note(struct chassis *c, const char *directory, const char *const *files, size_t n)
{
    struct chassis_disk *disk = chassis_disk_posix();
    struct chassis_buf old = {0}, now = {0};
    struct chassis_error err = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    const char *path = chassis_arena_printf(&arena, "%s/key-digests", directory);
    (void)small_file_read(disk, path, magic, FORMAT, &old, NULL); /* a damaged one is replaced */
    for (size_t i = 0; i < n; i++) {
        uint8_t digest[CHASSIS_AUTH_MAC_LEN];
        if (digest_file(files[i], digest, NULL) != 0) {
            continue; /* the service has reported it, or it was just removed */
        }
        const char *name = name_file(&arena, c->settings.data_directory, files[i]);
        if (has_changed(chassis_buf_view(&old), name, digest)) {
            chassis_log_warn(chassis_logger(c),
                             "a key file has changed, so what the old key signed may be refused: "
                             "unless that was meant, put a copy back",
                             chassis_f_str("file", files[i]));
        }
        chassis_buf_append_block(&now, chassis_view_str(name));
        chassis_buf_append_block(&now, chassis_view(digest, sizeof digest));
    }
    if (!chassis_view_eq(chassis_buf_view(&old), chassis_buf_view(&now)) &&
        small_file_write(disk, path, magic, FORMAT, chassis_buf_view(&now), &err) != 0) {
        (void)unlink(path); /* old digests would call sound files damaged */
        chassis_log_warn(chassis_logger(c), "--verify will not notice a change of the key files",
                         chassis_f_err(&err));
    }
    chassis_buf_fini(&old);
    chassis_buf_fini(&now);
    chassis_arena_fini(&arena);
}

/* A missing file outside the data directory is no damage, because the data may be a copy. */
static int verify_noted(const char *data_directory, const struct noted *noted, const char *path,
                        struct chassis_error *err)
{
    uint8_t digest[CHASSIS_AUTH_MAC_LEN];
    char file[2 * PATH_MAX];
    bool inside = noted->name[0] != '/';
    snprintf(file, sizeof file, "%s%s%s", inside ? data_directory : "", inside ? "/" : "",
             noted->name);
    int rc = digest_file(file, digest, err);
    if (rc == 0 ? memcmp(digest, noted->digest, sizeof digest) != 0 : rc == -ENOENT && inside) {
        return chassis_error_set(
            err, CHASSIS_CORRUPT,
            "'%s' has %s since the node read it; if that was meant, remove '%s'", file,
            rc == 0 ? "changed" : "vanished", path);
    }
    return rc;
}

void key_digests_verify(const char *data_directory, const char *directory,
                        key_digests_report *report, void *data)
{
    struct chassis_buf payload = {0};
    struct chassis_error err = {0};
    struct noted noted;
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/key-digests", directory);
    int rc = small_file_read(chassis_disk_posix(), path, magic, FORMAT, &payload, &err);
    if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
        fprintf(stderr, "warning: the keys are not compared with their digests: %s\n",
                chassis_error_text(&err));
    }
    for (struct chassis_reader r = chassis_reader(chassis_buf_view(&payload));
         rc == 0 && read_noted(&r, &noted);) {
        chassis_error_clear(&err);
        if (verify_noted(data_directory, &noted, path, &err) != 0) {
            report(&err, data);
        }
    }
    chassis_buf_fini(&payload);
}
