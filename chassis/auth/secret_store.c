/* The built-in secret stores: a directory of private files, and the environment. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <chassis/plugin/secret_store.h>

#include "auth/internal.h"
#include "auth/secret_url.h"
#include "base/text.h"
#include "base/assert.h"

struct builtin_store {
    struct chassis_secret_store base;
    char *where; /* directory, or prefix of the variables */
};

void chassis_secret_wipe(struct chassis_buf *secret)
{
    chassis_auth_wipe(secret);
}

#define LOWER "abcdefghijklmnopqrstuvwxyz"
#define UPPER "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define OTHER "0123456789._-"

enum { WORD_MAX = 24 }; /* a longer run of letters and digits is hardly a word */

const char *chassis_auth_show_secret_name(const char *name)
{
    bool is_plain =
        name[strspn(name, LOWER OTHER "/")] == '\0' || name[strspn(name, UPPER OTHER)] == '\0';
    for (const char *word = name; is_plain && *word != '\0'; word++) {
        is_plain = strcspn(word, "._-/") <= WORD_MAX;
    }
    return is_plain ? name : "(not shown: this name may be the secret itself)";
}

/* A name is one word: no path, no hidden file, nothing that could leave the directory. */
static int check_name(const char *name, struct chassis_error *err)
{
    static const char allowed[] = LOWER UPPER OTHER;
    if (name[0] == '\0' || name[0] == '.' || strstr(name, "..") != NULL ||
        name[strspn(name, allowed)] != '\0' || strlen(name) > 128) {
        return chassis_error_set(
            err, CHASSIS_INVALID_ARGUMENT,
            "bad secret name '%.128s': up to 128 letters, digits, '-', '_' and "
            "single '.'",
            chassis_auth_show_secret_name(name));
    }
    return 0;
}

/* A secret may be binary. It is text if it ends in a line end or starts with a UTF-8 byte-order
 * mark. Editors and `echo` add those; they are not part of the secret. */
static void take_text(struct chassis_buf *secret)
{
    const uint8_t *end = secret->data + secret->len;
    bool line = secret->len != 0 &&
                (end[-1] == '\n' || (secret->len > 1 && end[-1] == 0 && end[-2] == '\n'));
    bool marked = chassis_text_is_marked(chassis_buf_view(secret)) && secret->data[0] == 0xef;
    if ((line || marked) && chassis_text_decode("secret", secret, NULL) == 0) {
        chassis_text_unify_lines(secret);
    }
    for (const char *last = "\n\r"; *last != '\0'; last++) {
        if (line && secret->len != 0 && secret->data[secret->len - 1] == (uint8_t)*last) {
            secret->data[--secret->len] = '\0';
        }
    }
}

static int file_get(struct chassis_secret_store *base, const char *name,
                    struct chassis_buf *ret_secret, struct chassis_error *err)
{
    const struct builtin_store *store = (const struct builtin_store *)base;
    char path[4096];
    int rc = check_name(name, err);
    if (rc != 0) {
        return rc;
    }
    if (snprintf(path, sizeof path, "%s/%s", store->where, name) >= (int)sizeof path) {
        return chassis_error_set(err, -ENAMETOOLONG, "path of secret '%s' is too long", name);
    }
    struct chassis_buf secret = {0};
    rc = chassis_auth_file_read(path, AUTH_FORBIDDEN_GIVEN, &secret, err);
    if (rc == -ENOENT) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "no secret '%s' in '%s'",
                                 chassis_auth_show_secret_name(name), store->where);
    }
    if (rc != 0) {
        return rc;
    }
    take_text(&secret);
    *ret_secret = secret;
    return 0;
}

/* `db-password` is looked for as PREFIX + DB_PASSWORD. */
static int environment_get(struct chassis_secret_store *base, const char *name,
                           struct chassis_buf *ret_secret, struct chassis_error *err)
{
    const struct builtin_store *store = (const struct builtin_store *)base;
    int rc = check_name(name, err);
    if (rc != 0) {
        return rc;
    }
    struct chassis_buf variable = {0};
    chassis_buf_append_str(&variable, store->where);
    for (const char *p = name; *p != '\0'; p++) {
        bool lower = *p >= 'a' && *p <= 'z';
        chassis_buf_append_byte(&variable, lower                    ? (uint8_t)(*p - 'a' + 'A')
                                           : *p == '.' || *p == '-' ? '_'
                                                                    : (uint8_t)*p);
    }
    const char *value = getenv((const char *)variable.data);
    if (value == NULL) {
        const char *shown = chassis_auth_show_secret_name(name);
        rc = chassis_error_set(err, CHASSIS_NOT_FOUND, "no secret '%s': variable %s is not set",
                               shown, shown == name ? (const char *)variable.data : "of that name");
    } else {
        struct chassis_buf secret = {0};
        chassis_buf_append_str(&secret, value);
        *ret_secret = secret;
    }
    chassis_buf_fini(&variable);
    return rc;
}

static void store_close(struct chassis_secret_store *base)
{
    struct builtin_store *store = (struct builtin_store *)base;
    free(store->where);
    free(store);
}

static struct chassis_secret_store *store_new(const struct chassis_secret_store_ops *ops,
                                              const char *where)
{
    struct builtin_store *store = chassis_base_zalloc(sizeof *store);
    store->base.ops = ops;
    store->where = chassis_base_strdup(where);
    return &store->base;
}

/* Kubernetes mounts a secret with the mode 1777, but read-only. */
static bool is_read_only(const char *directory)
{
    struct statvfs fs;
    return statvfs(directory, &fs) == 0 && (fs.f_flag & ST_RDONLY) != 0;
}

int chassis_secret_store_file(const char *directory, struct chassis_secret_store **ret_store,
                              struct chassis_error *err)
{
    static const struct chassis_secret_store_ops ops = {file_get, store_close};
    struct stat st;
    if (stat(directory, &st) != 0) {
        return chassis_error_code(err, -errno, "secret store '%s'", directory);
    }
    if (!S_ISDIR(st.st_mode)) {
        return chassis_error_code(err, -ENOTDIR, "secret store '%s'", directory);
    }
    if ((st.st_mode & 022) != 0 && !is_read_only(directory)) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                                 "secret store '%s' can be written by others: run chmod 700 '%s'",
                                 directory, directory);
    }
    *ret_store = store_new(&ops, directory);
    return 0;
}

int chassis_secret_store_environment(const char *prefix, struct chassis_secret_store **ret_store,
                                     struct chassis_error *err)
{
    static const struct chassis_secret_store_ops ops = {environment_get, store_close};
    if (prefix[0] == '\0' || strchr(prefix, '=') != NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the prefix of secret variables is empty or has a '='");
    }
    *ret_store = store_new(&ops, prefix);
    return 0;
}

/* file://name/… would be a directory on the host `name`. */
bool chassis_secret_url_valid(const char *url)
{
    if (strncmp(url, "file:", 5) == 0) {
        return url[5] != '\0' && (strncmp(url + 5, "//", 2) != 0 || url[7] == '/');
    }
    return strncmp(url, "env:", 4) == 0 || strcmp(url, "systemd:") == 0;
}

static int open_credentials(struct chassis_secret_store **ret_store, struct chassis_error *err)
{
    const char *directory = getenv("CREDENTIALS_DIRECTORY");
    if (directory == NULL || directory[0] == '\0') {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "CREDENTIALS_DIRECTORY is not set: 'systemd:' needs a unit with "
                                 "LoadCredential=");
    }
    return chassis_secret_store_file(directory, ret_store, err);
}

int chassis_secret_store_open(const char *url, struct chassis_secret_store **ret_store,
                              struct chassis_error *err)
{
    if (strncmp(url, "env:", 4) == 0) {
        return chassis_secret_store_environment(url + 4, ret_store, err);
    }
    if (strncmp(url, "file:", 5) == 0) {
        return chassis_secret_store_file(url + (strncmp(url + 5, "//", 2) == 0 ? 7 : 5), ret_store,
                                         err);
    }
    return open_credentials(ret_store, err);
}
