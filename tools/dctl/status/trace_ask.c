/* dctl trace: finding the processes, and asking them. */
#include <stdlib.h>
#include <sys/param.h>

#include "base/view.h"
#include "cli/connect.h"
#include "console/traces/gather.h"
#include "core/registry/service_discovery/v1/service_discovery.chassis.h"
#include "platform/server_name.h"
#include "trace.h"

typedef Core__Registry__ServiceDiscovery__V1__Filter filter;
typedef Core__Registry__ServiceDiscovery__V1__QueryRequest query_request;
typedef Core__Registry__ServiceDiscovery__V1__QueryResponse__DataEntry query_entry;

enum { PAGE_SIZE = 10000 };

/* ---- whom to ask ---- */

static void add_part(struct dctl *d, struct chassis_buf *list, const char *name,
                     const char *address, const Core__Registry__ServiceDiscovery__V1__Process *p)
{
    struct dctl_part part = {.name = name,
                             .address = address,
                             .pid = p != NULL ? p->pid : NULL,
                             .server_name = p != NULL ? registry_server_name(p) : NULL,
                             .records = dctl_list(&d->arena)};
    chassis_buf_append(list, &part, sizeof part);
}

static void add_addresses(struct dctl *d, struct chassis_buf *list, const char *name,
                          const char *addresses)
{
    for (const char *p = addresses; *p != '\0'; p += *p == ',') {
        size_t len = strcspn(p, ",");
        const char *address = chassis_arena_strndup(&d->arena, p, len);
        add_part(d, list, name != NULL ? name : address, address, NULL);
        p += len;
    }
}

static bool is_wanted(const struct dctl *d, const char *service, const char *name)
{
    const char *wanted;
    unsigned i = 0;
    if (service != NULL) {
        return strcmp(service, name) == 0;
    }
    while ((wanted = dctl_repeated(d, "service", i)) != NULL && strcmp(wanted, name) != 0) {
        i++;
    }
    return wanted != NULL || i == 0;
}

/* A program that `dctl services register` has registered lacks these entries. */
static bool has_chassis(const Core__Registry__ServiceDiscovery__V1__Process *p)
{
    for (size_t i = 0; i < p->n_metadata; i++) {
        const char *key = p->metadata[i]->key;
        if (strcmp(key, "draft.version") == 0 || strcmp(key, "draft.rpc_services") == 0) {
            return true;
        }
    }
    return false;
}

/* Blueprint is not in its own registry. */
static int add_registered(struct dctl *d, const char *service, struct chassis_buf *list,
                          struct chassis_error *err)
{
    filter all = CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__INIT;
    query_request req = CORE__REGISTRY__SERVICE_DISCOVERY__V1__QUERY_REQUEST__INIT;
    void **entries;
    size_t n;
    all.attribute_case = CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__ATTRIBUTE_ALL;
    all.all = (char *)(uintptr_t) "all";
    req.filter = &all;
    req.page_size = PAGE_SIZE;
    int rc = dctl_read_all(d, &service_discovery_query_method, &req, "data", &entries, &n, err);
    if (rc != 0) {
        return chassis_error_wrap(err, "list the processes (--address needs no Blueprint)");
    }
    if (is_wanted(d, service, "blueprint")) {
        add_addresses(d, list, "blueprint", d->target);
    }
    bool is_named = service != NULL || dctl_flag(d, "service");
    for (size_t i = 0; i < n; i++) {
        const Core__Registry__ServiceDiscovery__V1__Process *p = ((query_entry *)entries[i])->value;
        if (p != NULL && p->left_time == NULL && p->ip_address[0] != '\0' &&
            is_wanted(d, service, p->name) && (is_named || has_chassis(p))) {
            add_part(d, list, p->name, p->ip_address, p);
        }
    }
    return 0;
}

static int by_address(const void *a, const void *b)
{
    const struct dctl_part *x = a, *y = b;
    int order = strcmp(x->address, y->address);
    return order != 0 ? order : (x->pid == NULL) - (y->pid == NULL);
}

int dctl_parts_find(struct dctl *d, const char *service, struct dctl_parts *ret_parts,
                    struct chassis_error *err)
{
    struct chassis_buf list = {0};
    const char *address;
    for (unsigned i = 0; (address = dctl_repeated(d, "address", i)) != NULL; i++) {
        add_addresses(d, &list, NULL, address);
    }
    bool registry = list.len == 0 ||
                    (service == NULL && (dctl_flag(d, "registered") || dctl_flag(d, "service")));
    int rc = registry ? add_registered(d, service, &list, err) : 0;
    size_t n = list.len / sizeof(struct dctl_part);
    struct dctl_part *all = (void *)list.data;
    if (n != 0) {
        qsort(all, n, sizeof *all, by_address);
    }
    *ret_parts = (struct dctl_parts){chassis_arena_alloc(&d->arena, list.len + 1), 0};
    for (size_t i = 0; i < n; i++) {
        if (i == 0 || strcmp(all[i].address, all[i - 1].address) != 0) {
            ret_parts->items[ret_parts->n++] = all[i];
        }
    }
    chassis_buf_fini(&list);
    if (rc == 0 && n == 0) {
        rc = chassis_error_set(err, CHASSIS_NOT_FOUND, "no process of '%s' is registered",
                               service != NULL ? service : dctl_string(d, "service"));
    }
    return rc;
}

/* ---- asking ---- */

static void take_answer(struct dctl *d, const struct traces_question *q, struct dctl_part *part)
{
    if (q->spans == NULL) {
        part->code = q->error.code;
        part->error = chassis_arena_strdup(&d->arena, chassis_error_text(&q->error));
        return;
    }
    part->name = part->pid == NULL && q->spans->name[0] != '\0' ? q->spans->name : part->name;
    part->spans = q->spans->spans;
    part->n_spans = q->spans->n_spans;
    part->left_out = q->spans->left_out + q->logs->left_out;
    for (size_t i = 0; i < q->logs->n_records; i++) {
        struct dctl_node *record;
        struct chassis_error ignored;
        if (dctl_json_parse(&d->arena, chassis_view_str(q->logs->records[i]), &record, &ignored) ==
                0 &&
            record->kind == DCTL_MAP) {
            dctl_add(part->records, NULL, record);
        } else {
            part->left_out++;
        }
    }
}

static void ask_round(struct dctl *d, struct dctl_part *parts, size_t n, const void *spans,
                      const void *logs)
{
    struct traces_question *all = chassis_arena_zalloc(&d->arena, n * sizeof *all);
    struct chassis_call_options options = dctl_call_options(d, TRACES_TIMEOUT_MS);
    options.timeout_ms = options.timeout_ms != 0 ? options.timeout_ms : TRACES_TIMEOUT_MS;
    for (size_t i = 0; i < n; i++) {
        if (dctl_client_named(d, parts[i].address, parts[i].server_name, &all[i].error) == 0) {
            all[i].client = d->client;
            d->client = NULL;
        }
    }
    traces_gather(all, n, spans, logs, &options, &d->arena);
    for (size_t i = 0; i < n; i++) {
        chassis_client_free(all[i].client);
        take_answer(d, &all[i], &parts[i]);
    }
}

int dctl_trace_ask(struct dctl *d, const Draft__Process__V1__SpansRequest *spans,
                   const Draft__Process__V1__LogsRequest *logs, struct dctl_parts *ret_parts,
                   struct chassis_error *err)
{
    int rc = dctl_parts_find(d, NULL, ret_parts, err);
    for (size_t at = 0; rc == 0 && at < ret_parts->n; at += TRACES_AT_ONCE) {
        ask_round(d, ret_parts->items + at, MIN(ret_parts->n - at, TRACES_AT_ONCE), spans, logs);
    }
    return rc;
}
