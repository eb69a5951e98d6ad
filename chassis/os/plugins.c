#include "os/plugins.h"

#include <dlfcn.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int chassis_os_plugin_directory(const char *configured, const char *key, char out[PATH_MAX],
                                struct chassis_error *err)
{
    if (configured != NULL && configured[0] != '\0') {
        snprintf(out, PATH_MAX, "%s", configured);
        return 0;
    }
    char program[PATH_MAX];
    ssize_t n = readlink("/proc/self/exe", program, sizeof program - 1);
    program[n > 0 ? n : 0] = '\0';
    for (int up = 0; up < 2; up++) {
        char *slash = strrchr(program, '/');
        if (slash == NULL) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "the program's own place is unknown: set %s", key);
        }
        *slash = '\0';
    }
    snprintf(out, PATH_MAX, "%.*s/lib/draft", PATH_MAX - 16, program);
    return 0;
}

int chassis_os_plugin_load(const char *path, const char *entry, void **ret_entry,
                           struct chassis_error *err)
{
    void *object = dlopen(path, RTLD_NOW | RTLD_LOCAL);
    if (object == NULL) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "%s", dlerror());
    }
    void *symbol = dlsym(object, entry);
    if (symbol == NULL) {
        int rc = chassis_error_set(err, CHASSIS_BAD_VERSION, "%s", dlerror());
        dlclose(object);
        return rc;
    }
    *ret_entry = symbol;
    return 0;
}
