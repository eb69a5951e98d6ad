/* Where a service finds the chassis' own plugins. */
#include <stdio.h>
#include <unistd.h>

#include "base/array.h"
#include "os/plugins.h"
#include "runtime/internal.h"

/* Defined by CMake's chassis_service(): the plugins of the chassis that the service was built with. */
extern const char chassis_plugin_directory[] __attribute__((weak));

void runtime_plugin_path(const char *file, char out[PATH_MAX])
{
    char beside[PATH_MAX] = "";
    chassis_os_plugin_directory(NULL, "", beside, NULL);
    const char *const directories[] = {beside, chassis_plugin_directory, PLUGINS_INSTALLED};
    for (size_t i = 0; i < ARRAY_LEN(directories); i++) {
        if (directories[i] != NULL && directories[i][0] != '\0' &&
            snprintf(out, PATH_MAX, "%s/%s", directories[i], file) < PATH_MAX &&
            access(out, F_OK) == 0) {
            return;
        }
    }
    snprintf(out, PATH_MAX, "%s", file); /* the loader looks in the program's run path */
}
