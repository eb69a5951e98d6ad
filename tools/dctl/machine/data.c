/* The data directories of a machine that joins: see machine.h. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "core/registry/key_value/v1/key_value.chassis.h"
#include "core/registry/service_discovery/v1/service_discovery.chassis.h"
#include "draft/events/v1/events.chassis.h"
#include "draft/extensions/v1/extensions.chassis.h"
#include "draft/queries/v1/queries.chassis.h"
#include "host/words.h"
#include "machine.h"
#include "os/os.h"

#define KV(name)      Core__Registry__KeyValue__V1__##name
#define SD(name)      Core__Registry__ServiceDiscovery__V1__##name
#define SD_NAME(name) CORE__REGISTRY__SERVICE_DISCOVERY__V1__##name

static bool is_data(const char *name)
{
    return strcmp(name, "lost+found") != 0 && strncmp(name, "aside-", 6) != 0 &&
           strcmp(name, "unclean-ends") != 0;
}

bool machine_data_empty(struct dctl *d, const char *data)
{
    struct host_words names = {0};
    int rc = host_list_folder(d, data, &names, NULL);
    for (size_t i = 0; i < names.n; i++) {
        if (is_data(names.items[i])) {
            return false;
        }
    }
    return rc == 0 || rc == -ENOENT;
}

int machine_data_move_aside(struct dctl *d, const char *data, struct chassis_error *err)
{
    char stamp[32];
    struct tm tm;
    time_t now = time(NULL);
    if (machine_data_empty(d, data)) {
        return 0;
    }
    strftime(stamp, sizeof stamp, "%Y%m%d-%H%M%S", gmtime_r(&now, &tm));
    char *aside = MACHINE_TEXT(d, "%s/aside-%s-XXXXXX", data, stamp);
    struct host_words names = {0};
    int rc = mkdtemp(aside) != NULL ? host_list_folder(d, data, &names, NULL) : -errno;
    for (size_t i = 0; rc == 0 && i < names.n; i++) {
        const char *name = names.items[i];
        if (is_data(name) && rename(MACHINE_TEXT(d, "%s/%s", data, name),
                                    MACHINE_TEXT(d, "%s/%s", aside, name)) != 0) {
            rc = -errno;
        }
    }
    if (rc != 0) {
        return chassis_error_code(err, rc, "move the files of '%s' aside", data);
    }
    dctl_printf(d->err, "moved the old data to %s\n", aside);
    rc = host_sync_folder(aside, err);
    return rc != 0 ? rc : host_sync_folder(data, err);
}

/* --- The packages start each service alone, so every new machine has data. These functions count
 * what a user has added, or return an error. --- */

static int count_records(struct dctl *d, struct chassis_error *err)
{
    static const char *const kinds[] = {"core.registry.key_value.v1.Value",
                                        "core.control_plane.networking.v1.Route",
                                        "google.protobuf.BytesValue", NULL};
    int found = 0;
    for (const char *const *kind = kinds; *kind != NULL; kind++) {
        KV(ListRequest) req = CORE__REGISTRY__KEY_VALUE__V1__LIST_REQUEST__INIT;
        KV(ListResponse) * res;
        Google__Protobuf__Any any = GOOGLE__PROTOBUF__ANY__INIT;
        any.type_url = MACHINE_TEXT(d, "type.googleapis.com/%s", *kind);
        req.value = &any;
        req.limit = 10;
        int rc = DCTL_READ(d, key_value_list, &req, &res, err);
        if (rc != 0) {
            return rc;
        }
        for (size_t i = 0; i < res->n_values; i++) {
            const char *key = res->values[i]->key;
            found += strcmp(key, "leader") != 0 && strcmp(key, "fuse_address") != 0 &&
                     strstr(key, "-draco-objects") == NULL;
        }
    }
    return found;
}

static int count_in_blueprint(struct dctl *d, struct chassis_error *err)
{
    SD(QueryRequest) req = SD_NAME(QUERY_REQUEST__INIT);
    SD(QueryResponse) * res;
    SD(Filter) all = SD_NAME(FILTER__INIT);
    all.attribute_case = SD_NAME(FILTER__ATTRIBUTE_ALL);
    all.all = MACHINE_TEXT(d, "all");
    req.filter = &all;
    req.page_size = 1000;
    int rc = DCTL_READ(d, service_discovery_query, &req, &res, err);
    for (size_t i = 0; rc == 0 && i < res->n_data; i++) {
        rc = res->data[i]->value != NULL && !machine_is_packaged(res->data[i]->value->name);
    }
    return rc != 0 ? rc : count_records(d, err);
}

static int count_in_catalyst(struct dctl *d, struct chassis_error *err)
{
    Draft__Events__V1__ListStreamsRequest req = DRAFT__EVENTS__V1__LIST_STREAMS_REQUEST__INIT;
    Draft__Events__V1__ListStreamsResponse *res;
    int rc = DCTL_READ(d, events_stream_service_list, &req, &res, err);
    for (size_t i = 0; rc == 0 && i < res->n_streams; i++) {
        const Draft__Events__V1__Stream *s = res->streams[i];
        rc = s->last_sequence != 0 || s->groups != 0 || strcmp(s->config->name, "default") != 0;
    }
    return rc != 0 ? rc : res->n_unavailable_streams != 0;
}

static int count_in_draco(struct dctl *d, struct chassis_error *err)
{
    Draft__Extensions__V1__SearchRequest req = DRAFT__EXTENSIONS__V1__SEARCH_REQUEST__INIT;
    Draft__Extensions__V1__SearchResponse *res;
    int rc = DCTL_READ(d, extensions_extension_service_search, &req, &res, err);
    return rc != 0 ? rc : res->n_results != 0;
}

static int count_in_drasi(struct dctl *d, struct chassis_error *err)
{
    Draft__Queries__V1__ListRequest req = DRAFT__QUERIES__V1__LIST_REQUEST__INIT;
    Draft__Queries__V1__ListResponse *res;
    req.kind = MACHINE_TEXT(d, "Source"); /* queries and reactions need one */
    int rc = DCTL_READ(d, queries_resource_service_list, &req, &res, err);
    return rc != 0 ? rc : res->n_resources != 0;
}

bool machine_data_unused(struct dctl *d, enum machine_service s, const char *port)
{
    static int (*const count[MACHINE_CLUSTERS])(struct dctl *, struct chassis_error *) = {
        count_in_blueprint, count_in_catalyst, count_in_draco, count_in_drasi};
    struct chassis_error err = {0};
    uint64_t began_ns = chassis_os_monotonic_ns();
    machine_call_with(d, NULL, NULL);
    int rc = host_systemctl(d, "start", machine_unit(d, s), &err);
    rc = rc != 0 ? rc : dctl_client_at(d, machine_address(d, "127.0.0.1", port), &err);
    if (rc != 0) {
        return false;
    }
    do {
        rc = count[s](d, &err);
    } while (rc < 0 && dctl_exit_of(rc) == DCTL_UNAVAILABLE && machine_pause(began_ns, 30000));
    return rc == 0;
}
