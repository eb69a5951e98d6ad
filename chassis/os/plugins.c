#include "os/plugins.h"

#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"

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

/* Replaces a bare name by its path, if the program's own search finds it. AddressSanitizer calls
 * dlopen from its library, and so loses the program's run path. */
static const char *search_run_path(const char *name, char path[PATH_MAX])
{
#ifdef __GLIBC__
    Dl_serinfo size;
    void *program = strchr(name, '/') == NULL ? dlopen(NULL, RTLD_LAZY) : NULL;
    if (program == NULL || dlinfo(program, RTLD_DI_SERINFOSIZE, &size) != 0) {
        return name;
    }
    Dl_serinfo *search = chassis_base_alloc(size.dls_size);
    *search = size;
    unsigned n = dlinfo(program, RTLD_DI_SERINFO, search) == 0 ? search->dls_cnt : 0;
    const Dl_serpath *directories = search->dls_serpath;
    for (unsigned i = 0; i < n && name != path; i++) {
        int len = snprintf(path, PATH_MAX, "%s/%s", directories[i].dls_name, name);
        name = len < PATH_MAX && access(path, F_OK) == 0 ? path : name;
    }
    free(search);
#endif
    return name;
}

int chassis_os_plugin_load(const char *path, const char *entry, void **ret_entry,
                           struct chassis_error *err)
{
    char found[PATH_MAX];
    void *object = dlopen(search_run_path(path, found), RTLD_NOW | RTLD_LOCAL);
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
