#include "rpc/client/declared.h"

#include <stdlib.h>

#include "base/assert.h"
#include "rpc/client/client_impl.h"

struct chassis_client *rpc_declared_new(const char *target)
{
    struct chassis_client *declared = chassis_base_zalloc(sizeof *declared);
    declared->is_declared = true;
    declared->target = chassis_base_strdup(target);
    return declared;
}

void rpc_declared_free(struct chassis_client *declared)
{
    CHASSIS_ASSERT(declared->is_declared);
    free(declared->target);
    free(declared);
}

const char *rpc_declared_target(const struct chassis_client *declared)
{
    return declared->target;
}

void rpc_declared_bind(struct chassis_client *declared, struct chassis_client *opened)
{
    CHASSIS_ASSERT(declared->is_declared && (opened == NULL || !opened->is_declared));
    atomic_store(&declared->opened, opened);
}

int rpc_client_use(struct chassis_client **client, const char *path, struct chassis_error *err)
{
    const struct chassis_client *given = *client;
    if (given == NULL) {
        chassis_error_set(err, CHASSIS_INTERNAL,
                          "the client for '%s' is NULL: call chassis_target before chassis_run",
                          path);
        return CHASSIS_INTERNAL;
    }
    if (given->is_declared && (*client = atomic_load(&given->opened)) == NULL) {
        chassis_error_set(err, CHASSIS_INTERNAL,
                          "the client of '%s' is not open: use it while chassis_run serves",
                          given->target);
        return CHASSIS_INTERNAL;
    }
    return 0;
}
