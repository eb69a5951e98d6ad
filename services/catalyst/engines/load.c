#include <stdio.h>
#include <string.h>

#include <chassis/config.h>

#include "auth/identity.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/prng.h"
#include "catalyst/engines/plugin.h"
#include "os/os.h"
#include "os/plugins.h"

/* Functions that plugins import from the executable. Listed so that the linker keeps them. */
typedef void (*any_fn)(void);
__attribute__((used)) static const any_fn for_plugins[] = {
    (any_fn)chassis_base_alloc,
    (any_fn)chassis_fnv1a,
    (any_fn)chassis_base_strdup,
    (any_fn)chassis_buf_append,
    (any_fn)chassis_buf_append_view,
    (any_fn)chassis_buf_fini,
    (any_fn)chassis_buf_init,
    (any_fn)chassis_error_clear,
    (any_fn)chassis_error_code,
    (any_fn)chassis_error_set,
    (any_fn)chassis_error_wrap,
    (any_fn)chassis_error_text,
    (any_fn)chassis_log_write,
    (any_fn)chassis_os_thread_start,
    (any_fn)chassis_os_thread_stop,
    (any_fn)chassis_config_redact_error,
    (any_fn)chassis_config_redact,
    (any_fn)chassis_base_random_bytes,
    (any_fn)chassis_auth_identity_open_own,
};

int cat_engine_load(const char *directory, struct chassis_view name,
                    const struct cat_engine_plugin_options *options,
                    struct cat_log_engine **ret_engine, struct chassis_error *err)
{
    char path[4096];
    for (size_t i = 0; i < name.len; i++) {
        char c = ((const char *)name.data)[i];
        if (name.len > 32 || c < 'a' || c > 'z') {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "backend '%.*s' is not the name of an engine: journal, nats "
                                     "or kafka",
                                     (int)(name.len < 64 ? name.len : 64), (const char *)name.data);
        }
    }
    int n = snprintf(path, sizeof path, "%s/catalyst-engine-%.*s.so", directory, (int)name.len,
                     (const char *)name.data);
    if (n < 0 || (size_t)n >= sizeof path) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "the engines' directory has a path of %d bytes", n);
    }
    void *symbol;
    int rc = chassis_os_plugin_load(path, CAT_ENGINE_PLUGIN_SYMBOL, &symbol, err);
    if (rc == CHASSIS_BAD_VERSION) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "'%s' is not an engine: it has no %s",
                                 path, CAT_ENGINE_PLUGIN_SYMBOL);
    }
    if (rc != 0) {
        chassis_error_wrap(err, "load engine '%s'", path);
        return rc;
    }
    cat_engine_plugin_open_fn open;
    memcpy(&open, &symbol, sizeof open); /* POSIX gives functions as void * */
    rc = open(options, ret_engine, err);
    if (rc != 0) {
        chassis_error_wrap(err, "open engine '%s'", path);
        chassis_config_redact_error(err);
    }
    return rc;
}
