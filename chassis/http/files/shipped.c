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

const char *http_locate_directory(const char *directory, struct chassis_arena *arena)
{
    const char *const *table = chassis_service_folders;
    for (size_t i = 0; table != NULL && table[2 * i] != NULL; i++) {
        if (!chassis_view_eq(trim_name(table[2 * i]), trim_name(directory))) {
            continue;
        }
        char program[PATH_MAX];
        ssize_t len = readlink("/proc/self/exe", program, sizeof program);
        const char *source = table[2 * i + 1];
        const char *packed =
            len > 0 ? chassis_arena_printf(arena, "%.*s.folders/%zu", (int)len, program, i) : NULL;
        if (packed != NULL && (source[0] == '\0' || access(packed, F_OK) == 0)) {
            return packed;
        }
        return source[0] != '\0' ? source : directory;
    }
    return directory;
}
