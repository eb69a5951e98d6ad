/* Asking a server for its services and their descriptors: see reflect.h. */
#include <string.h>
#include <strings.h>

#include "connect.h"
#include "os/os.h"
#include "reflect.h"
#include "rpc/client/reflect.h"

static struct rpc_reflect of(struct dctl *d)
{
    uint64_t ms = dctl_call_options(d, 10000).timeout_ms;
    ms = ms != 0 && ms < UINT32_MAX ? ms : UINT32_MAX;
    return (struct rpc_reflect){d->client, &d->arena,
                                chassis_os_monotonic_ns() + ms * CHASSIS_NS_PER_MS};
}

int dctl_reflect_services(struct dctl *d, const char *const **ret_names, struct chassis_error *err)
{
    if (!dctl_connect(d, NULL, err)) {
        return dctl_code_of(err);
    }
    struct rpc_reflect r = of(d);
    return rpc_reflect_services(&r, ret_names, err);
}

/* How well `name` fits `full`: 3 the full name, 2 its last part, 1 a piece of it. */
static int fit(const char *full, const char *name)
{
    const char *last = strrchr(full, '.');
    if (strcmp(full, name) == 0) {
        return 3;
    }
    if (last != NULL && strcasecmp(last + 1, name) == 0) {
        return 2;
    }
    return strncmp(full, "grpc.", 5) != 0 && strcasestr(full, name) != NULL ? 1 : 0;
}

int dctl_reflect_find(const char *const *names, const char *name, const char **ret_service,
                      struct chassis_error *err)
{
    const char *best = NULL, *second = NULL;
    int best_fit = 0;
    for (; *names != NULL; names++) {
        int f = fit(*names, name);
        if (f > best_fit) {
            best = *names;
            best_fit = f;
            second = NULL;
        } else if (f != 0 && f == best_fit) {
            second = *names;
        }
    }
    if (best == NULL) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "no service '%s' there: --service chooses the process to ask, and "
                                 "dctl call --list shows what it has",
                                 name);
    }
    if (second != NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "'%s' may mean '%s' or '%s': write more of it", name, best,
                                 second);
    }
    *ret_service = best;
    return 0;
}

int dctl_reflect_load(struct dctl *d, const char *symbol, struct chassis_dynamic *dynamic,
                      struct chassis_error *err)
{
    if (!dctl_connect(d, NULL, err)) {
        return dctl_code_of(err);
    }
    struct rpc_reflect r = of(d);
    return rpc_reflect_load(&r, symbol, dynamic, err);
}
