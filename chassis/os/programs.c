#include "os/programs.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Searches `folders` ("a:b") as execvp does: an empty one is the working directory. */
static bool search_folders(const char *folders, const char *name, char ret_path[PATH_MAX])
{
    for (const char *folder = folders;; folder++) {
        int len = (int)strcspn(folder, ":");
        int n = snprintf(ret_path, PATH_MAX, "%.*s%s%s", len, folder, len != 0 ? "/" : "", name);
        struct stat st;
        if (n < PATH_MAX && stat(ret_path, &st) == 0 && S_ISREG(st.st_mode) &&
            access(ret_path, X_OK) == 0) {
            return true;
        }
        folder += len;
        if (*folder == '\0') {
            return false;
        }
    }
}

const char *chassis_os_find_program(const char *name, char room[PATH_MAX])
{
    const char *path = getenv("PATH");
    if (strchr(name, '/') != NULL ||
        search_folders(path != NULL ? path : "/bin:/usr/bin", name, room)) {
        return name;
    }
    return search_folders("/usr/local/sbin:/usr/sbin:/sbin", name, room) ? room : NULL;
}
