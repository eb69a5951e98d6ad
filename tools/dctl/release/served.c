/* The folders that a service serves. They lie beside its program, because with the machine's libraries
 * it sees only /usr/bin of its release. */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/utf8.h"
#include "tree.h"

/* Whether the path leads to a regular file that is below `top`, and not hidden. */
static bool is_public_file(const char *top, const char *path)
{
    char real[PATH_MAX];
    struct stat st;
    size_t len = strlen(top);
    return realpath(path, real) != NULL && strncmp(real, top, len) == 0 && real[len] == '/' &&
           strstr(real + len, "/.") == NULL && stat(real, &st) == 0 && S_ISREG(st.st_mode);
}

static int add_served_folder(struct release_tree *t, const char *folder, const char *to,
                             struct chassis_error *err)
{
    char top[PATH_MAX];
    struct host_words names = {0};
    size_t n_before = t->n;
    if (realpath(folder, top) == NULL) {
        return chassis_error_code(err, -errno, "FOLDERS: open '%s'", folder);
    }
    CHASSIS_TRY(release_list_files(t->d, top, &names, err));
    for (size_t i = 0; i < names.n; i++) {
        const char *name = names.items[i];
        struct release_entry entry = {.layer = RELEASE_PROGRAM,
                                      .path = RELEASE_TEXT(t->d, "%s/%s", to, name),
                                      .mode = 0644,
                                      .source = RELEASE_TEXT(t->d, "%s/%s", top, name)};
        if (name[0] == '.' || strstr(name, "/.") != NULL) {
            continue;
        }
        if (!chassis_utf8_valid(chassis_view_str(name))) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "FOLDERS: the name '%s' is not UTF-8", entry.source);
        }
        if (!is_public_file(top, entry.source)) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "FOLDERS: '%s' is no file, nor a link to a visible file in "
                                     "its folder: replace it by a copy",
                                     entry.source);
        }
        CHASSIS_TRY(release_hash_file(t->d, entry.source, &entry.blob, err));
        release_tree_append(t, entry);
    }
    if (t->n == n_before) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "FOLDERS: '%s' has no files",
                                 folder);
    }
    return 0;
}

int release_tree_add_served(struct release_tree *t, struct chassis_error *err)
{
    for (size_t i = 0; i < t->target->folders.n; i++) {
        const char *to = RELEASE_TEXT(t->d, "/usr/bin/%s.folders/%zu", t->target->name, i);
        CHASSIS_TRY(add_served_folder(t, t->target->folders.items[i], to, err));
    }
    return 0;
}
