#include "runtime/offline/key_digests.h"

#include <errno.h>
#include <stdio.h>

#include "auth/digest.h"
#include "consensus/small_file.h"
#include "runtime/internal.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."

static const char magic[] = "DRFTKEYS";
enum { FORMAT = 1 };

struct key {
    char name[NAME_MAX];
    bool inside; /* the data directory */
    uint8_t digest[CHASSIS_AUTH_MAC_LEN];
};

static bool read_noted(struct chassis_reader *r, struct key *ret_key)
{
    small_read_text(r, ret_key->name, sizeof ret_key->name);
    ret_key->inside = chassis_read_byte(r) != 0;
    small_read_array(r, ret_key->digest, sizeof ret_key->digest);
    return !r->bad;
}

static bool find_noted(const struct chassis_buf *payload, const char *name, struct key *ret_key)
{
    for (struct chassis_reader r = chassis_reader(chassis_buf_view(payload));
         read_noted(&r, ret_key);) {
        if (strcmp(ret_key->name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* False unless the name is one of the service's. Root may verify what the service's user wrote. */
static bool find_file(struct chassis *c, const char *name, char ret_file[PATH_MAX])
{
    size_t len = strcspn(name, "/");
    const char *rest = name + len;
    if (rest[0] != '\0' && rest[1 + strspn(rest + 1, NAME_CHARACTERS)] != '\0') {
        return false;
    }
    for (unsigned i = 0; i < c->n_shared_files; i++) {
        const struct runtime_shared_file *shared = &c->shared_files[i];
        if (chassis_view_eq(chassis_view_str(shared->name), chassis_view(name, len))) {
            shared->path(&c->settings, shared->data, ret_file);
            size_t end = strlen(ret_file);
            snprintf(ret_file + end, PATH_MAX - end, "%s", rest);
            return true;
        }
    }
    return false;
}

/* Fills in the key, which has its name. */
static int read_key(struct chassis *c, struct key *key, char ret_file[PATH_MAX],
                    struct chassis_error *err)
{
    const char *data = c->settings.data_directory;
    if (!find_file(c, key->name, ret_file)) {
        return chassis_error_set(err, CHASSIS_MALFORMED, KEY_DIGESTS_FILE " names an unknown key");
    }
    key->inside = strncmp(ret_file, data, strlen(data)) == 0 && ret_file[strlen(data)] == '/';
    return chassis_auth_digest_file(ret_file, key->digest, err);
}

/* Returns whether the key has changed. */
static bool append_key(struct chassis *c, const char *name, const struct chassis_buf *old,
                       const char *path, struct chassis_buf *out)
{
    struct key now = {0}, noted;
    char file[PATH_MAX];
    snprintf(now.name, sizeof now.name, "%s", name);
    bool is_read = read_key(c, &now, file, NULL) == 0, is_noted = find_noted(old, name, &noted);
    bool has_changed =
        is_read && is_noted && memcmp(now.digest, noted.digest, sizeof now.digest) != 0;
    if (has_changed) {
        chassis_log_warn(chassis_logger(c),
                         "a key file has changed, so what the old key signed may be refused: put a "
                         "copy back, or remove the digests if that was meant",
                         chassis_f_str("file", file), chassis_f_str("digests", path));
    }
    if (is_read || is_noted) {
        chassis_buf_append_block(out, chassis_view_str(name));
        chassis_buf_append_byte(out, now.inside);
        chassis_buf_append(out, is_noted ? noted.digest : now.digest, sizeof now.digest);
    }
    return has_changed;
}

bool key_digests_note(struct chassis *c, const char *const *names, size_t n)
{
    struct chassis_disk *disk = chassis_disk_posix();
    struct chassis_buf old = {0}, now = {0};
    struct chassis_error err = {0};
    struct key key, kept;
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/" KEY_DIGESTS_FILE, c->settings.data_directory);
    (void)small_file_read(disk, path, magic, FORMAT, &old, NULL); /* a damaged one is replaced */
    bool has_changed = false;
    for (size_t i = 0; i < n; i++) {
        has_changed |= append_key(c, names[i], &old, path, &now);
    }
    c->has_changed_key = has_changed;
    (void)disk->ops->mkdir(disk, c->settings.data_directory); /* the write reports a failure */
    for (struct chassis_reader r = chassis_reader(chassis_buf_view(&old)); read_noted(&r, &key);) {
        if (!find_noted(&now, key.name, &kept)) {
            chassis_log_warn(chassis_logger(c), "a key is gone, so what it signed is refused",
                             chassis_f_str("file", key.name));
        }
    }
    bool saved = chassis_view_eq(chassis_buf_view(&old), chassis_buf_view(&now)) ||
                 small_file_write(disk, path, magic, FORMAT, chassis_buf_view(&now), &err) == 0;
    if (!saved) {
        chassis_log_warn(chassis_logger(c),
                         "cannot save the digests by which --verify checks the keys",
                         chassis_f_err(&err));
    }
    chassis_buf_fini(&old);
    chassis_buf_fini(&now);
    return saved;
}

/* A missing key that was or is outside the data directory is no damage: the data may be a copy. */
static int verify_key(struct chassis *c, const struct key *noted, const char *path,
                      struct chassis_error *err)
{
    struct key now = *noted;
    char file[PATH_MAX];
    int rc = read_key(c, &now, file, err);
    if (rc == 0 ? memcmp(now.digest, noted->digest, sizeof now.digest) != 0
                : rc == -ENOENT && noted->inside && now.inside) {
        return chassis_error_set(
            err, CHASSIS_CORRUPT,
            "'%s' has %s since the node first read it; if that was meant, remove '%s'", file,
            rc == 0 ? "changed" : "vanished", path);
    }
    return rc;
}

void key_digests_verify(struct chassis *c, key_digests_report *report, void *data)
{
    struct chassis_buf payload = {0};
    struct chassis_error err = {0};
    struct key noted;
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/" KEY_DIGESTS_FILE, c->settings.data_directory);
    int rc = small_file_read(chassis_disk_posix(), path, magic, FORMAT, &payload, &err);
    if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
        err.code = CHASSIS_UNAVAILABLE; /* no damage: the next start replaces it */
        report(&err, data);
    }
    for (struct chassis_reader r = chassis_reader(chassis_buf_view(&payload));
         rc == 0 && read_noted(&r, &noted);) {
        chassis_error_clear(&err);
        if (verify_key(c, &noted, path, &err) != 0) {
            report(&err, data);
        }
    }
    chassis_buf_fini(&payload);
}

static enum chassis_check_state check_key_files(void *data, struct chassis_buf *ret_why)
{
    struct chassis *c = data;
    if (!c->has_changed_key) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why,
                       "a key file has changed, and the log names it: put a copy back, or remove "
                       "'%s/" KEY_DIGESTS_FILE "' if that was meant; then restart the node",
                       c->settings.data_directory);
    return CHASSIS_CHECK_DEGRADED;
}

void key_digests_add_check(struct chassis *c)
{
    chassis_with_check(c, "key_files", check_key_files, c);
}
