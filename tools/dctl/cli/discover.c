/* Finds the processes of a service in the registry: see connect.h. */
#include <stdlib.h>
#include <string.h>

#include "connect.h"
#include "core/registry/service_discovery/v1/service_discovery.chassis.h"
#include "platform/server_name.h"

#define REGISTRY(name)       Core__Registry__ServiceDiscovery__V1__##name
#define REGISTRY_CONST(name) CORE__REGISTRY__SERVICE_DISCOVERY__V1__##name

typedef REGISTRY(QueryResponse__DataEntry) entry;

static int by_key(const void *a, const void *b)
{
    const entry *x = *(void *const *)a, *y = *(void *const *)b;
    return strcmp(x->key, y->key);
}

int dctl_client_switch(struct dctl *d, const char *service, struct chassis_error *err)
{
    REGISTRY(Filter) filter = REGISTRY_CONST(FILTER__INIT);
    REGISTRY(QueryRequest) req = REGISTRY_CONST(QUERY_REQUEST__INIT);
    filter.attribute_case = REGISTRY_CONST(FILTER__ATTRIBUTE_NAME);
    filter.name = chassis_arena_strdup(&d->arena, service);
    req.filter = &filter;
    req.page_size = 10000;
    void **all;
    size_t n;
    int rc = dctl_read_all(d, &service_discovery_query_method, &req, "data", &all, &n, err);
    if (rc != 0) {
        return rc;
    }
    qsort(all, n, sizeof *all, by_key);
    const char *target = NULL, *server_name = "";
    for (size_t i = 0; i < n; i++) {
        const REGISTRY(Process) *p = ((const entry *)all[i])->value;
        if (p == NULL ||
            p->running_state != REGISTRY_CONST(PROCESS_RUNNING_STATE__PROCESS_RUNNING)) {
            continue;
        }
        const char *address = p->ip_address[0] != '\0' ? p->ip_address : p->http_address;
        if (address[0] == '\0') {
            continue;
        }
        if (target == NULL) {
            target = address;
            server_name = registry_server_name(p);
        } else if (strcmp(server_name, registry_server_name(p)) == 0) {
            target = chassis_arena_printf(&d->arena, "%s,%s", target, address);
        }
    }
    if (target == NULL) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "no running process of '%s' is registered%s", service,
                                 n != 0 ? ": dctl services get shows why" : "");
    }
    return dctl_client_named(d, target, server_name, err);
}
