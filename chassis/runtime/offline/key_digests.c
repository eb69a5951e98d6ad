#include "runtime/offline/key_digests.h"

#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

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

static void write_noted(struct chassis_buf *out, const struct key *key)
{
    chassis_buf_append_block(out, chassis_view_str(key->name));
    chassis_buf_append_byte(out, key->inside);
    chassis_buf_append(out, key->digest, sizeof key->digest);
}

void key_digests_find_path(const struct chassis *c, char ret_path[PATH_MAX])
{
    snprintf(ret_path, PATH_MAX, "%s/" KEY_DIGESTS_FILE, c->settings.data_directory);
}

/* CHASSIS_NOT_FOUND if no key has been noted. */
static int read_digests(const struct chassis *c, char ret_path[PATH_MAX],
                        struct chassis_buf *ret_payload, struct chassis_error *err)
{
    key_digests_find_path(c, ret_path);
    return small_file_read(chassis_disk_posix(), ret_path, magic, FORMAT, ret_payload, err);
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
    if (is_noted) {
        memcpy(now.digest, noted.digest, sizeof now.digest);
    }
    if (is_read || is_noted) {
        write_noted(out, &now);
    }
    return has_changed;
}

/* Orders names without their endings, so that the files of one key are equal. */
static int compare_keys(const char *a, const char *b)
{
    size_t len_a = strcspn(a, "."), len_b = strcspn(b, ".");
    int order = memcmp(a, b, MIN(len_a, len_b));
    return order != 0 ? order : (len_a > len_b) - (len_a < len_b);
}

/* Keeps the keys of `old` that are gone although none with a later name has come, because a rotation
 * removes only earlier ones. Returns whether there are any. */
static bool append_lost_keys(struct chassis *c, const struct chassis_buf *old, const char *newest,
                             const char *path, struct chassis_buf *out)
{
    struct key key, kept;
    bool any = false;
    for (struct chassis_reader r = chassis_reader(chassis_buf_view(old)); read_noted(&r, &key);) {
        if (find_noted(out, key.name, &kept)) {
            continue;
        }
        if (compare_keys(key.name, newest) < 0) {
            chassis_log_warn(chassis_logger(c), "a key is gone, so what it signed is refused",
                             chassis_f_str("file", key.name));
            continue;
        }
        chassis_log_warn(
            chassis_logger(c),
            "the newest key is gone, so what it signed is refused: put a copy back, or "
            "remove the digests if that was meant",
            chassis_f_str("file", key.name), chassis_f_str("digests", path));
        write_noted(out, &key);
        any = true;
    }
    return any;
}

bool key_digests_note(struct chassis *c, const char *const *names, size_t n)
{
    struct chassis_disk *disk = chassis_disk_posix();
    struct chassis_buf old = {0}, now = {0};
    struct chassis_error err = {0};
    char path[PATH_MAX];
    (void)read_digests(c, path, &old, NULL); /* a damaged file is replaced */
    bool has_changed = false;
    const char *newest = "";
    for (size_t i = 0; i < n; i++) {
        has_changed |= append_key(c, names[i], &old, path, &now);
        newest = compare_keys(names[i], newest) > 0 ? names[i] : newest;
    }
    has_changed |= append_lost_keys(c, &old, newest, path, &now);
    c->has_changed_key = has_changed;
    (void)disk->ops->mkdir(disk, c->settings.data_directory); /* the write reports a failure */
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
    int rc = read_digests(c, path, &payload, &err);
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

bool key_digests_is_damaged(struct chassis *c, const char *name)
{
    struct chassis_buf payload = {0};
    struct key noted;
    char path[PATH_MAX];
    bool is_damaged = false;
    (void)read_digests(c, path, &payload, NULL); /* without them, nothing is known */
    for (struct chassis_reader r = chassis_reader(chassis_buf_view(&payload));
         !is_damaged && read_noted(&r, &noted);) {
        is_damaged = compare_keys(noted.name, name) == 0 &&
                     verify_key(c, &noted, path, NULL) == CHASSIS_CORRUPT;
    }
    chassis_buf_fini(&payload);
    return is_damaged;
}

bool key_digests_allow(const struct chassis *c, const char *name, struct chassis_view content)
{
    struct chassis_buf payload = {0};
    struct key noted;
    char path[PATH_MAX];
    uint8_t digest[sizeof noted.digest];
    (void)read_digests(c, path, &payload, NULL);
    chassis_auth_sha256(content, digest);
    bool differs =
        find_noted(&payload, name, &noted) && memcmp(digest, noted.digest, sizeof digest) != 0;
    chassis_buf_fini(&payload);
    return !differs;
}

static enum chassis_check_state check_key_files(void *data, struct chassis_buf *ret_why)
{
    struct chassis *c = data;
    if (!c->has_changed_key) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(
        ret_why,
        "a key file has changed or is gone, and the log names it: put a copy back, or remove "
        "'%s/" KEY_DIGESTS_FILE "' if that was meant; then restart the node",
        c->settings.data_directory);
    return CHASSIS_CHECK_DEGRADED;
}

void key_digests_add_check(struct chassis *c)
{
    chassis_with_check(c, "key_files", check_key_files, c);
}
