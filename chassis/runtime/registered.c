#include "runtime/registered.h"

#include "os/future.h"
#include "rpc/client/resolver.h"
#include "runtime/internal.h"

/* Only the first list counts. */
static void on_endpoints(const struct chassis_endpoint *endpoints, size_t n, const char *why,
                         void *data)
{
    struct chassis_future **open = data;
    if (*open != NULL) {
        chassis_future_complete(n != 0 ? 0 : CHASSIS_NOT_FOUND, why, *open);
        *open = NULL;
    }
}

bool chassis_runtime_is_registered(struct chassis *c, const char *name, uint64_t timeout_ms)
{
    struct chassis_resolver *resolver = c->resolver;
    struct chassis_resolution *resolution;
    if (resolver == NULL) {
        return false;
    }
    struct chassis_future *future = chassis_future_new(), *open = future;
    bool started = resolver->start(resolver, name, on_endpoints, &open, &resolution, NULL) == 0;
    int rc = chassis_future_wait_for(future, started ? timeout_ms : 0, "no answer", NULL);
    if (started) {
        resolver->stop(resolver, resolution);
    }
    on_endpoints(NULL, 0, "", &open); /* frees a future that was given up */
    return rc == 0;
}
