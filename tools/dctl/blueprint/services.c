/* dctl services list, get, watch: what is registered. */
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "cli/connect.h"
#include "core/registry/service_discovery/v1/service_discovery.chassis.h"
#include "cli/value.h"

typedef Core__Registry__ServiceDiscovery__V1__Process process;
typedef Core__Registry__ServiceDiscovery__V1__Filter filter;
typedef Core__Registry__ServiceDiscovery__V1__QueryRequest query_request;
typedef Core__Registry__ServiceDiscovery__V1__QueryResponse__DataEntry query_entry;
typedef Core__Registry__ServiceDiscovery__V1__WatchRequest watch_request;
typedef Core__Registry__ServiceDiscovery__V1__ProcessEvent process_event;

/* The wire's name of an enum value in plain words: "PROCESS_RUNNING" -> "running". */
static const char *word_of(struct dctl *d, const ProtobufCEnumDescriptor *type, int value)
{
    const ProtobufCEnumValue *v = protobuf_c_enum_descriptor_get_value(type, value);
    if (v == NULL) {
        return chassis_arena_printf(&d->arena, "%d", value);
    }
    if (strcmp(v->name, "PROCESS_DICONNECTED") == 0) {
        return "disconnected";
    }
    if (strncmp(v->name, "INVALID_", 8) == 0) {
        return "unknown";
    }
    const char *underscore = strchr(v->name, '_');
    return dctl_lower(&d->arena, underscore != NULL ? underscore + 1 : v->name);
}

/* "0.1.0+3f9c2a71d0be"; NULL for a program that was not started from a release. */
static const char *release_of(struct dctl *d, const struct dctl_node *metadata)
{
    const struct dctl_node *version = dctl_find(metadata, "draft.version");
    const struct dctl_node *id = dctl_find(metadata, "draft.release");
    return id == NULL
               ? NULL
               : chassis_arena_printf(&d->arena, "%s+%s",
                                      version != NULL ? (const char *)version->text.data : "",
                                      (const char *)id->text.data);
}

static struct dctl_node *process_node(struct dctl *d, const process *p)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *node = dctl_map(a);
    dctl_add_text(a, node, "pid", p->pid);
    dctl_add_text(a, node, "name", p->name);
    dctl_add_text(a, node, "group", p->group);
    dctl_add_text(a, node, "state",
                  word_of(d,
                          &core__registry__service_discovery__v1__process_running_state__descriptor,
                          (int)p->running_state));
    dctl_add_text(a, node, "health",
                  word_of(d,
                          &core__registry__service_discovery__v1__process_health_state__descriptor,
                          (int)p->health_state));
    bool only_http = p->ip_address[0] == '\0' && d->format == DCTL_TABLE;
    dctl_add_text(a, node, "address", only_http ? p->http_address : p->ip_address);
    dctl_add_text(a, node, "http_address", p->http_address);
    struct dctl_node *rpc = dctl_add(node, "rpc_services", dctl_list(a));
    for (size_t i = 0; i < p->n_rpc_services; i++) {
        dctl_add_text(a, rpc, NULL, p->rpc_services[i]);
    }
    struct dctl_node *metadata = dctl_add(node, "metadata", dctl_map(a));
    for (size_t i = 0; i < p->n_metadata; i++) {
        dctl_add_text(a, metadata, chassis_arena_strdup(a, p->metadata[i]->key),
                      p->metadata[i]->value);
    }
    dctl_add_text(a, node, "release", release_of(d, metadata));
    dctl_add_time(d, node, "joined", p->joined_time);
    dctl_add_time(d, node, "left", p->left_time);
    dctl_add_time(d, node, "last_status", p->last_status_time);
    dctl_add_u64(a, node, "incarnation", p->incarnation);
    dctl_add_text(a, node, "reason", p->reason);
    return node;
}

static void filter_by(filter *f, int which, const char *value)
{
    f->attribute_case = (Core__Registry__ServiceDiscovery__V1__Filter__AttributeCase)which;
    f->all = (char *)(uintptr_t)value; /* all members of the union are strings */
}

/* At most one of --name, --group, --rpc. Returns 0 or the exit code. */
static int filter_of_options(struct dctl *d, filter *f)
{
    static const struct {
        const char *option;
        int which;
    } filters[] = {
        {"name", CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__ATTRIBUTE_NAME},
        {"group", CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__ATTRIBUTE_GROUP},
        {"rpc", CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__ATTRIBUTE_RPC_SERVICE},
    };
    bool chosen = false;
    filter_by(f, CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__ATTRIBUTE_ALL, "all");
    for (size_t i = 0; i < ARRAY_LEN(filters); i++) {
        const char *value = dctl_string(d, filters[i].option);
        if (value != NULL && chosen) {
            return dctl_usage(d, "--name, --group and --rpc cannot be combined");
        }
        if (value != NULL) {
            filter_by(f, filters[i].which, value);
            chosen = true;
        }
    }
    return 0;
}

enum { PAGE_SIZE = 10000 };

static int by_name(const void *a, const void *b)
{
    const process *x = *(void *const *)a, *y = *(void *const *)b;
    int order = strcmp(x->name, y->name);
    return order != 0 ? order : strcmp(x->pid, y->pid);
}

/* All processes that fit, sorted by name. */
static int find(struct dctl *d, filter *f, void ***ret_processes, size_t *ret_n,
                struct chassis_error *err)
{
    query_request req = CORE__REGISTRY__SERVICE_DISCOVERY__V1__QUERY_REQUEST__INIT;
    void **all;
    size_t n_entries, n = 0;
    req.filter = f;
    req.page_size = PAGE_SIZE;
    int rc = dctl_read_all(d, &service_discovery_query_method, &req, "data", &all, &n_entries, err);
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < n_entries; i++) { /* the entries give way to their processes */
        const query_entry *entry = all[i];
        if (entry->value != NULL) {
            all[n++] = entry->value;
        }
    }
    qsort(all, n, sizeof *all, by_name);
    *ret_processes = all;
    *ret_n = n;
    return 0;
}

static int query(struct dctl *d, filter *f, struct dctl_node **ret_list, struct chassis_error *err)
{
    void **all;
    size_t n;
    int rc = find(d, f, &all, &n, err);
    if (rc != 0) {
        return rc;
    }
    *ret_list = dctl_list(&d->arena);
    for (size_t i = 0; i < n; i++) {
        dctl_add(*ret_list, NULL, process_node(d, all[i]));
    }
    return 0;
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct dctl_node *list;
    filter f = CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__INIT;
    int rc = filter_of_options(d, &f);
    rc = rc != 0 ? rc : query(d, &f, &list, err);
    return rc != 0 ? rc : dctl_print_table(d, list, "NAME,STATE,HEALTH,ADDRESS,GROUP,PID,RELEASE");
}

static bool looks_like_pid(const char *text)
{
    return strlen(text) == 36 && strspn(text, "0123456789abcdefABCDEF-") == 36;
}

static int cmd_get(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct dctl_node *list;
    filter f = CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__INIT;
    filter_by(&f,
              looks_like_pid(argv[0])
                  ? CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__ATTRIBUTE_ID
                  : CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__ATTRIBUTE_NAME,
              argv[0]);
    if (query(d, &f, &list, err) != 0) {
        return err->code;
    }
    if (list->first == NULL) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "no process or service '%s' is registered",
                                 argv[0]);
    }
    bool one = list->first == list->last;
    if (one || d->format != DCTL_TABLE) {
        return dctl_print(d, one ? list->first : list, NULL);
    }
    for (const struct dctl_node *p = list->first; p != NULL; p = p->next) {
        dctl_print(d, p, NULL);
        fputs(p->next != NULL ? "\n" : "", d->out);
    }
    return DCTL_OK;
}

static bool on_event(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    const process_event *e = message;
    struct dctl *d = f->d;
    uint64_t *left = f->data;
    const ProtobufCEnumValue *type = protobuf_c_enum_descriptor_get_value(
        &core__registry__service_discovery__v1__process_event__type__descriptor, (int)e->type);
    struct dctl_node *row = e->process != NULL ? process_node(d, e->process) : dctl_map(&d->arena);
    dctl_add_text(&d->arena, row, "type", type != NULL ? type->name : "UNKNOWN");
    dctl_add_time(d, row, "time", e->time);
    dctl_add_text(&d->arena, row, "event_reason", e->reason);
    dctl_print_next(d, row);
    if (e->process != NULL) {
        --*left;
    }
    return *left != 0 && !ferror(d->out);
}

static int cmd_watch(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    filter f = CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__INIT;
    watch_request req = CORE__REGISTRY__SERVICE_DISCOVERY__V1__WATCH_REQUEST__INIT;
    uint64_t left = dctl_number(d, "count", UINT64_MAX);
    struct dctl_follower follower = {.message = on_event, .d = d, .data = &left};
    struct dctl_reconnect again =
        dctl_reconnect_begin(d, " (the registered processes are listed again)");
    int rc = filter_of_options(d, &f);
    if (rc != 0 || left == 0) {
        return rc;
    }
    req.filter = &f;
    dctl_print_begin(d, "TIME:24,TYPE:8,NAME:16,STATE:12,HEALTH:9,ADDRESS:21,REASON=event_reason");
    return dctl_watch(d, &service_discovery_watch_method, &req, &again, &follower, err);
}

/* clang-format off */
#define BY_NAME {"name", 0, DCTL_STRING, "NAME", "Only processes of this service.", NULL, false}
#define BY_GROUP {"group", 0, DCTL_STRING, "GROUP", "Only processes of this group.", NULL, false}
#define BY_RPC \
    {"rpc", 0, DCTL_STRING, "SERVICE", \
     "Only processes that serve this RPC service, such as examples.echo.v1.EchoService.", NULL, \
     false}
static const struct dctl_option services_list_options[] = {BY_NAME, BY_GROUP, BY_RPC, {0}};
static const struct dctl_option services_watch_options[] = {
    BY_NAME,
    BY_GROUP,
    BY_RPC,
    {"count", 'n', DCTL_NUMBER, "COUNT", "Stop after this many changes.", NULL, false},
    {0},
};

const struct dctl_command dctl_services_commands[] = {
    {"services list", "", "List registered processes.", NULL, 0, 0, services_list_options,
     cmd_list},
    {"services get", "NAME|PID", "Show one process, or all of a service.", NULL, 1, 1, NULL,
     cmd_get},
    {"services watch", "", "Print processes as they come, change and go.", NULL, 0, 0,
     services_watch_options, cmd_watch},
    {0},
};
/* clang-format on */
