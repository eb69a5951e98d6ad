/* Files, programs and JSON: see files.h. */
#include "files.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/view.h"
#include "member/member.h"
#include "cli/project.h"

enum { RUN_MS = 30 * 60 * 1000 /* tar on a slow board */ };

int release_read_file(struct dctl *d, const char *path, struct chassis_view *ret_bytes,
                      struct chassis_error *err)
{
    struct stat st;
    if (stat(path, &st) != 0) {
        return errno == ENOENT || errno == ENOTDIR
                   ? chassis_error_set(err, CHASSIS_NOT_FOUND, "there is no '%s'", path)
                   : chassis_error_code(err, -errno, "read '%s'", path);
    }
    if (!S_ISREG(st.st_mode) || st.st_size > RELEASE_FILE_MAX) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "'%s' is no file of at most 32 MiB", path);
    }
    FILE *file = fopen(path, "rbe");
    if (file == NULL) {
        return chassis_error_code(err, -errno, "read '%s'", path);
    }
    uint8_t *bytes = chassis_arena_alloc(&d->arena, (size_t)st.st_size + 1);
    size_t len = fread(bytes, 1, (size_t)st.st_size, file);
    int rc = ferror(file) ? chassis_error_code(err, -errno, "read '%s'", path) : 0;
    fclose(file);
    bytes[len] = '\0';
    if (rc == 0) {
        *ret_bytes = chassis_view(bytes, len);
    }
    return rc;
}

int release_read_json(struct dctl *d, const char *path, const struct dctl_node **ret_json,
                      struct chassis_error *err)
{
    struct chassis_view text = {0};
    struct dctl_node *json;
    int rc = release_read_file(d, path, &text, err);
    if (rc != 0) {
        return rc;
    }
    rc = dctl_json_parse(&d->arena, text, &json, err);
    if (rc != 0) {
        chassis_error_wrap(err, "'%s'", path);
        return rc;
    }
    if (json->kind != DCTL_MAP) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "'%s' holds no JSON object", path);
    }
    *ret_json = json;
    return 0;
}

int release_make_parents(struct dctl *d, const char *path, struct chassis_error *err)
{
    const char *slash = strrchr(path, '/');
    if (slash == NULL || slash == path) {
        return 0;
    }
    return host_make_folder(d, RELEASE_TEXT(d, "%.*s", (int)(slash - path), path), 0755, err);
}

/* `prefix` is empty or ends with a slash. */
static int list_below(struct dctl *d, const char *top, const char *prefix, struct host_words *out,
                      struct chassis_error *err)
{
    struct host_words names = {0};
    CHASSIS_TRY(host_list_folder(d, RELEASE_TEXT(d, "%s/%s", top, prefix), &names, err));
    for (size_t i = 0; i < names.n; i++) {
        struct stat st;
        const char *name = RELEASE_TEXT(d, "%s%s", prefix, names.items[i]);
        if (lstat(RELEASE_TEXT(d, "%s/%s", top, name), &st) == 0 && S_ISDIR(st.st_mode)) {
            CHASSIS_TRY(list_below(d, top, RELEASE_TEXT(d, "%s/", name), out, err));
        } else {
            host_words_add(d, out, name);
        }
    }
    return 0;
}

int release_list_files(struct dctl *d, const char *folder, struct host_words *out,
                       struct chassis_error *err)
{
    CHASSIS_TRY(list_below(d, folder, "", out, err));
    host_words_sort(out);
    return 0;
}

int release_run(struct dctl *d, const char *const *argv, const char **ret_printed,
                struct chassis_error *err)
{
    const char *path = getenv("PATH");
    char *environment[] = {RELEASE_TEXT(d, "PATH=%s", path != NULL ? path : DCTL_SYSTEM_PATH),
                           NULL};
    struct host_run run = {
        .argv = argv, .environment = environment, .limit_ms = RUN_MS, .printed = ""};
    int rc = host_run(d, &run, err);
    if (ret_printed != NULL) {
        *ret_printed = run.printed;
    }
    return rc;
}

/* Owners and special bits of the archive are ignored. The umask is ours, because another user runs
 * these files. They get the present time, from which web servers make their ETags. */
int release_extract(struct dctl *d, const char *blob, const char *folder, const char *root,
                    struct chassis_error *err)
{
    mode_t before = umask(022);
    int rc = release_run(d,
                         RELEASE_WORDS("tar", "--extract", "--gzip", "--force-local",
                                       "--no-same-owner", "--no-same-permissions",
                                       "--skip-old-files", "--no-unquote", "--touch", "--file",
                                       blob, "--directory", root, RELEASE_TEXT(d, ".%s", folder)),
                         NULL, err);
    umask(before);
    return rc;
}

const struct dctl_node *json_member(const struct dctl_node *map, const char *key)
{
    return map != NULL && map->kind == DCTL_MAP ? dctl_find(map, key) : NULL;
}

const char *json_string(const struct dctl_node *node)
{
    return node != NULL && (node->kind == DCTL_TEXT || node->kind == DCTL_LITERAL)
               ? (const char *)node->text.data
               : "";
}

const char *json_text(const struct dctl_node *map, const char *key)
{
    return json_string(json_member(map, key));
}

const struct dctl_node *json_first(const struct dctl_node *map, const char *key)
{
    const struct dctl_node *list = json_member(map, key);
    return list != NULL && list->kind == DCTL_LIST ? list->first : NULL;
}

struct dctl_node *json_add_map(struct dctl *d, struct dctl_node *parent, const char *key)
{
    return dctl_add(parent, key, dctl_map(&d->arena));
}

struct dctl_node *json_add_list(struct dctl *d, struct dctl_node *parent, const char *key)
{
    return dctl_add(parent, key, dctl_list(&d->arena));
}

void json_add_text(struct dctl *d, struct dctl_node *parent, const char *key, const char *text)
{
    dctl_add_text(&d->arena, parent, key, text);
}
