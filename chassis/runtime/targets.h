/* The keys service.targets.NAME.*: the address, TLS and token of one target of chassis_client.
 *
 * Invariants: a target with any such key gets the process's certificate or token only if a key says
 * so, and is called without TLS only if its key `tls` says so.
 * Threads: any. Ownership: texts belong to the configuration.
 */
#ifndef CHASSIS_RUNTIME_TARGETS_H
#define CHASSIS_RUNTIME_TARGETS_H

#include <chassis/client.h>

enum target_tls { TARGET_TLS_ON, TARGET_TLS_OFF, TARGET_TLS_PLATFORM };

struct target_settings {
    const char *name;    /* as in its keys */
    const char *address; /* NULL = the name is a registered one */
    enum target_tls tls;
    struct chassis_tls_files files;
    bool platform_token; /* at most one of these three is set */
    const char *token_file, *token_secret;
};

/* Looks for `target` among the names, then among the addresses. False if it has no settings. */
bool targets_find(const struct chassis *c, const char *target,
                  struct target_settings *ret_settings);
/* Appends a line for each mistake, and returns CHASSIS_CONFIG if there is any. */
int targets_check(const struct chassis *c, struct chassis_buf *problems);

#endif
