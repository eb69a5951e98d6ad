/* dctl services register, remove, health: changes of the registry. */
#include <limits.h>

#include "base/prng.h"
#include "registration.h"
#include "cli/value.h"

static bool is_permanent(const SD(Process) * p)
{
    for (size_t i = 0; i < p->n_metadata; i++) {
        if (strcmp(p->metadata[i]->key, "draft.permanent") == 0) {
            return strcmp(p->metadata[i]->value, "true") == 0;
        }
    }
    return false;
}

static int remove_pid(struct dctl *d, char *pid, struct chassis_error *err)
{
    SD(RemoveRequest) req = SD_NAME(REMOVE_REQUEST__INIT);
    SD(RemoveResponse) * res;
    req.pid = pid;
    return DCTL_CALL(d, service_discovery_remove, dctl_request_id(d), &req, &res, err);
}

/* Removes the permanent registrations of a name. With `newer`, only those that it replaces. */
static int remove_permanent(struct dctl *d, const char *name, const struct dctl_registration *newer,
                            unsigned *ret_n, struct chassis_error *err)
{
    enum { PAGE_SIZE = 1000 };
    SD(QueryRequest) req = SD_NAME(QUERY_REQUEST__INIT);
    SD(Filter) filter = SD_NAME(FILTER__INIT);
    void **entries;
    size_t n = 0;
    filter.attribute_case = SD_NAME(FILTER__ATTRIBUTE_NAME);
    filter.name = chassis_arena_strdup(&d->arena, name);
    req.filter = &filter;
    req.page_size = PAGE_SIZE;
    int rc = dctl_read_all(d, &service_discovery_query_method, &req, "data", &entries, &n, err);
    *ret_n = 0;
    for (size_t i = 0; rc == 0 && i < n; i++) {
        const SD(Process) *p = ((const SD(QueryResponse__DataEntry) *)entries[i])->value;
        if (p != NULL && is_permanent(p) &&
            (newer == NULL || (strcmp(p->pid, (const char *)newer->pid.data) != 0 &&
                               strcmp(p->ip_address, newer->grpc) == 0 &&
                               strcmp(p->http_address, newer->http) == 0))) {
            rc = remove_pid(d, p->pid, err);
            ++*ret_n;
        }
    }
    return rc;
}

static int register_permanent(struct dctl *d, struct dctl_registration *r,
                              struct chassis_error *err)
{
    unsigned n;
    int rc = dctl_registration_report(d, r, true, err);
    rc = rc == 0 ? dctl_registration_route(d, r, false, err) : rc;
    if (rc != 0) {
        struct chassis_error ignored = {0};
        (void)dctl_registration_leave(d, r, false, &ignored);
        return rc;
    }
    rc = remove_permanent(d, r->name, r, &n, err);
    if (rc != 0 || d->format == DCTL_TABLE) {
        dctl_printf(d->out, "%s\n", (const char *)r->pid.data);
        return rc;
    }
    struct dctl_node *node = dctl_map(&d->arena);
    dctl_add_text(&d->arena, node, "name", r->name);
    dctl_add_text(&d->arena, node, "pid", (const char *)r->pid.data);
    return dctl_print(d, node, NULL);
}

static int cmd_register(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct dctl_registration r;
    char **words = chassis_arena_zalloc(&d->arena, (size_t)argc * sizeof *words);
    memcpy(words, argv + 1, (size_t)(argc - 1) * sizeof *words);
    int rc = dctl_registration_init(d, argv[0], argc == 1, &r, err);
    if (rc == 0) {
        rc = argc == 1 ? register_permanent(d, &r, err) : dctl_registration_run(d, &r, words, err);
    }
    dctl_registration_fini(&r);
    return rc;
}

static int cmd_remove(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    unsigned n;
    int rc = remove_permanent(d, argv[0], NULL, &n, err);
    if (rc != 0 || n != 0) {
        return rc;
    }
    rc = strlen(argv[0]) == CHASSIS_UUID_SIZE - 1 ? remove_pid(d, argv[0], err) : CHASSIS_NOT_FOUND;
    return rc != CHASSIS_NOT_FOUND
               ? rc
               : chassis_error_set(err, rc,
                                   "'%s' is neither the pid of a process nor the name of a "
                                   "permanent registration",
                                   argv[0]);
}

static int cmd_health(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    SD(ReportHealthRequest) req = SD_NAME(REPORT_HEALTH_REQUEST__INIT);
    SD(ReportHealthResponse) * res;
    bool lift = strcmp(argv[1], "healthy") == 0;
    if (!lift && strcmp(argv[1], "unhealthy") != 0) {
        return dctl_usage(d, "the finding is healthy or unhealthy, not '%s'", argv[1]);
    }
    req.pid = argv[0];
    req.reason = dctl_field_or(d, "reason", "decided by an operator");
    req.health_state = lift ? SD_NAME(PROCESS_HEALTH_STATE__PROCESS_HEALTHY)
                            : SD_NAME(PROCESS_HEALTH_STATE__PROCESS_UNHEALTHY);
    int rc = DCTL_CALL(d, service_discovery_report_health, dctl_request_id(d), &req, &res, err);
    if (rc != 0) {
        return rc;
    }
    const SD(Process) *p = res->process;
    if (d->format != DCTL_TABLE || p == NULL) {
        dctl_print_message(d, res);
    } else if (p->health_state == SD_NAME(PROCESS_HEALTH_STATE__PROCESS_HEALTHY)) {
        dctl_printf(d->out, "%s %s is healthy\n", p->name, p->pid);
    } else {
        dctl_printf(d->out, "%s %s is %sunhealthy: %s\n", p->name, p->pid, lift ? "still " : "",
                    p->reason);
    }
    return DCTL_OK;
}

/* clang-format off */
static const struct dctl_option services_register_options[] = {
    {"http", 0, DCTL_STRING, "HOST:PORT", "Where others reach it by HTTP/1.1.", NULL, false},
    {"grpc", 0, DCTL_STRING, "HOST:PORT", "Where others reach it by gRPC or HTTP/2.", NULL, false},
    {"check", 0, DCTL_STRING, "CHECK", "How Blueprint probes it: tcp, http:/PATH, grpc or grpc:SERVICE.",
     NULL, false},
    {"check-interval", 0, DCTL_DURATION, "TIME", "Between probes: 1s to 5m (10s).", NULL, false},
    {"check-timeout", 0, DCTL_DURATION, "TIME", "For the answer to a probe (2s).", NULL, false},
    {"route-prefix", 0, DCTL_STRING, "PATH", "Add the route NAME for this path and all below it.",
     NULL, false},
    {"route-host", 0, DCTL_STRING, "HOST", "Add the route NAME for this host.", NULL, false},
    {"route-rewrite", 0, DCTL_STRING, "PATH", "Replaces the route's prefix.", NULL, false},
    {"route-file", 0, DCTL_FILE, "FILE", "Add the route NAME with the match, guards and filters of this file.", NULL, false},
    {"route-acme", 0, DCTL_FLAG, NULL, "Order a certificate for the route's host, if Fuse has ACME.", NULL, false},
    {"trial-file", 0, DCTL_FILE, "FILE", "Change or drop guards of the route only while this file exists.", NULL, false},
    {"group", 0, DCTL_STRING, "GROUP", "Its group (default).", NULL, false},
    {"local-route", 0, DCTL_STRING, "SERVICE", "Let local programs call this gRPC service of it at fuse.local_port.", NULL, true},
    {"tls-name", 0, DCTL_STRING, "NAME", "It has TLS, with this name in its certificate.", NULL,
     false},
    {"metadata", 0, DCTL_STRING, "KEY=VALUE", "An entry of its metadata.", NULL, true},
    {"drain", 0, DCTL_DURATION, "TIME", "At a stop, wait this long for open connections; kill it 10s after the signal. Without an address, it gets this long after the signal.", NULL, false},
    {"ready-at", 0, DCTL_STRING, "HOST:PORT", "Where dctl checks that it has started (its address).", NULL, false},
    {"status-file", 0, DCTL_FILE, "FILE", "Gets the word 'registered', or the reason why it is not.", NULL, false},
    {0},
};
static const struct dctl_option services_health_options[] = {
    {"reason", 0, DCTL_STRING, "TEXT", "Why, for others to read.", NULL, false},
    {0},
};

const struct dctl_command dctl_register_commands[] = {
    {"services register", "NAME [-- COMMAND…]", "Register a program that knows nothing of Draft.",
     "dctl services register web --http 127.0.0.1:3000 --check http:/healthz -- node server.js\n"
     "With a command, dctl runs it, keeps it registered, and ends with its exit code.\n"
     "Without one, the address stays registered until services remove. That needs an operator.",
     1, INT_MAX, services_register_options, cmd_register},
    {"services remove", "NAME|PID", "End a registration, or all permanent ones of a name.", NULL, 1,
     1, NULL, cmd_remove},
    {"services health", "PID healthy|unhealthy", "Take a process out of service, or put it back.",
     NULL, 2, 2, services_health_options, cmd_health},
    {0},
};
/* clang-format on */
