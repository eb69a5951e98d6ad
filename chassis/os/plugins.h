/* Finds and loads the plugins of a program. Threads: any. */
#ifndef CHASSIS_OS_PLUGINS_H
#define CHASSIS_OS_PLUGINS_H

#include <limits.h>

#include <chassis/error.h>

/* `configured`, or else lib/draft beside the program's bin. An error names the setting `key`. */
int chassis_os_plugin_directory(const char *configured, const char *key, char out[PATH_MAX],
                                struct chassis_error *err);

/* Loads the shared object at `path` and finds its symbol `entry`. The object stays loaded: its
 * threads may outlive their user, and libraries such as OpenSSL cannot be unloaded.
 * CHASSIS_NOT_FOUND: it cannot be loaded. CHASSIS_BAD_VERSION: it lacks the symbol. Both come with
 * the text of the system's loader. */
int chassis_os_plugin_load(const char *path, const char *entry, void **ret_entry,
                           struct chassis_error *err);

#endif
