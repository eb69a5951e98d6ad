/* Finds the folders that chassis_service() lists as FOLDERS. */
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "http/files/files.h"

/* Pairs of a name and its place among the sources, which is "" in a release; then NULL. */
extern const char *const chassis_service_folders[] __attribute__((weak));

/* "web", "./web" and "web/" are the same. */
static struct chassis_view trim_name(const char *name)
{
    struct chassis_view v = chassis_view_str(strncmp(name, "./", 2) == 0 ? name + 2 : name);
    v.len -= v.len != 0 && v.data[v.len - 1] == '/';
    return v;
}

/* Where entry `i` of the table is, or NULL. */
static const char *locate_entry(size_t i, struct chassis_arena *arena)
{
    char program[PATH_MAX];
    ssize_t len = readlink("/proc/self/exe", program, sizeof program);
    const char *source = chassis_service_folders[2 * i + 1];
    const char *packed =
        len > 0 ? chassis_arena_printf(arena, "%.*s.folders/%zu", (int)len, program, i) : NULL;
    if (packed != NULL && (source[0] == '\0' || access(packed, F_OK) == 0)) {
        return packed;
    }
    return source[0] != '\0' ? source : NULL;
}

bool http_is_in_release(const char *directory)
{
    return chassis_service_folders != NULL && strstr(directory, ".folders/") != NULL;
}

/* The longest entry counts, because a release lacks the hidden folders of a shorter one. */
const char *http_locate_directory(const char *directory, struct chassis_arena *arena)
{
    const char *const *table = chassis_service_folders;
    if (table == NULL) {
        return directory;
    }
    const char *found = NULL;
    struct chassis_view wanted = trim_name(directory);
    size_t len = 0;
    for (size_t i = 0; table[2 * i] != NULL; i++) {
        struct chassis_view name = trim_name(table[2 * i]);
        if (name.len >= len && name.len <= wanted.len &&
            memcmp(name.data, wanted.data, name.len) == 0 &&
            (name.len == wanted.len || wanted.data[name.len] == '/')) {
            found = locate_entry(i, arena);
            len = name.len;
        }
    }
    if (found != NULL && len < wanted.len) {
        found = chassis_arena_printf(arena, "%s%s", found, (const char *)wanted.data + len);
    }
    return found != NULL ? found : directory;
}
