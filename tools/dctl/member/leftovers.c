/* What services leave in Blueprint when their machine gets another address, or goes: see member.h. */
#include "core/registry/key_value/v1/key_value.chassis.h"
#include "core/registry/service_discovery/v1/service_discovery.chassis.h"
#include "member.h"

#define KV(name)      Core__Registry__KeyValue__V1__##name
#define SD(name)      Core__Registry__ServiceDiscovery__V1__##name
#define SD_NAME(name) CORE__REGISTRY__SERVICE_DISCOVERY__V1__##name

enum { PAGE_SIZE = 1000 };

/* Through Blueprint, because Fuse need not run. */
int machine_delete_draco_route(struct dctl *d, const char *node, struct chassis_error *err)
{
    KV(ListRequest) list = CORE__REGISTRY__KEY_VALUE__V1__LIST_REQUEST__INIT;
    Google__Protobuf__Any kind = GOOGLE__PROTOBUF__ANY__INIT;
    const char *ending = MACHINE_TEXT(d, "-draco-objects-%s", node);
    void **entries;
    size_t n = 0;
    kind.type_url = MACHINE_TEXT(d, "type.googleapis.com/core.control_plane.networking.v1.Route");
    list.value = &kind;
    list.limit = PAGE_SIZE;
    int rc = dctl_read_all(d, &key_value_list_method, &list, "values", &entries, &n, err);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        KV(DeleteRequest) req = CORE__REGISTRY__KEY_VALUE__V1__DELETE_REQUEST__INIT;
        KV(DeleteResponse) * res;
        req.key = ((KV(ListResponse__ValuesEntry) *)entries[i])->key;
        req.value = &kind;
        const char *found = strstr(req.key, ending);
        if (found != NULL && strcmp(found, ending) == 0) {
            rc = DCTL_CALL(d, key_value_delete, dctl_request_id(d), &req, &res, err);
            rc = rc == CHASSIS_NOT_FOUND ? 0 : rc;
        }
    }
    return rc != 0 ? chassis_error_wrap(err, "delete the route to Draco on '%s'", node) : 0;
}

static bool is_from_before(struct dctl *d, const SD(Process) * p, const char *own_host,
                           const char *former)
{
    const char *host = machine_host_of(d, p->ip_address);
    return machine_is_packaged(p->name) && strcmp(host, own_host) != 0 &&
           (strncmp(host, "127.", 4) == 0 || strcmp(host, "::1") == 0 ||
            strcmp(host, "localhost") == 0 || (host[0] != '\0' && machine_listed(former, host)));
}

static bool is_at(struct dctl *d, const SD(Process) * p, const char *host, const char *former)
{
    const char *address = p->ip_address[0] != '\0' ? p->ip_address : p->http_address;
    return strcmp(machine_host_of(d, address), host) == 0;
}

static int remove_processes(struct dctl *d,
                            bool (*goes)(struct dctl *d, const SD(Process) * p, const char *host,
                                         const char *former),
                            const char *host, const char *former, struct chassis_error *err)
{
    SD(QueryRequest) query = SD_NAME(QUERY_REQUEST__INIT);
    SD(Filter) all = SD_NAME(FILTER__INIT);
    void **entries;
    size_t n = 0;
    all.attribute_case = SD_NAME(FILTER__ATTRIBUTE_ALL);
    all.all = MACHINE_TEXT(d, "all");
    query.filter = &all;
    query.page_size = PAGE_SIZE;
    int rc = dctl_read_all(d, &service_discovery_query_method, &query, "data", &entries, &n, err);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        const SD(Process) *p = ((const SD(QueryResponse__DataEntry) *)entries[i])->value;
        SD(RemoveRequest) req = SD_NAME(REMOVE_REQUEST__INIT);
        SD(RemoveResponse) * res;
        if (p != NULL && goes(d, p, host, former)) {
            req.pid = p->pid;
            rc = DCTL_CALL(d, service_discovery_remove, dctl_request_id(d), &req, &res, err);
            rc = rc == CHASSIS_NOT_FOUND ? 0 : rc;
        }
    }
    return rc != 0 ? chassis_error_wrap(err, "remove the registrations at former addresses") : 0;
}

int machine_remove_former_processes(struct dctl *d, const char *host, const char *former,
                                    struct chassis_error *err)
{
    return remove_processes(d, is_from_before, host, former, err);
}

int machine_remove_processes_at(struct dctl *d, const char *host, struct chassis_error *err)
{
    return remove_processes(d, is_at, host, NULL, err);
}

bool machine_is_packaged(const char *service)
{
    bool found = strcmp(service, "console") == 0;
    for (size_t i = 0; i < MACHINE_SERVICES; i++) {
        found = found || strcmp(service, machine_services[i]) == 0;
    }
    return found;
}
