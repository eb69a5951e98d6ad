/* Which certificate, authorities, secrets and revocations each process uses: see trust.h. */
#include <unistd.h>

#include "core/registry/service_discovery/v1/service_discovery.chassis.h"
#include "os/os.h"
#include "platform/server_name.h"
#include "trust.h"

#define SD(name)      Core__Registry__ServiceDiscovery__V1__##name
#define SD_NAME(name) CORE__REGISTRY__SERVICE_DISCOVERY__V1__##name

enum { ASK_MS = 3000, LEADER_MS = 15000 };

bool trust_calls_as_self(struct dctl *d)
{
    return access(MACHINE_ENV, W_OK) == 0 && !dctl_flag(d, "endpoint") &&
           !dctl_flag(d, "context") && !dctl_flag(d, "env") && !dctl_flag(d, "cert");
}

/* Clients share the files that one of them has read, so none may be left. */
static int connect_anew(struct dctl *d, const char *target, struct chassis_error *err)
{
    chassis_client_free(d->client);
    d->client = NULL;
    return dctl_client_at(d, target, err);
}

int trust_at_blueprint(struct dctl *d, const struct machine_survey *survey,
                       struct chassis_error *err)
{
    if (trust_calls_as_self(d)) { /* a rotation replaces the secret's file, which is pinned */
        CHASSIS_TRY(machine_call_as_self(d, err));
    }
    return connect_anew(d, survey->targets[MACHINE_BLUEPRINT], err);
}

static void ask(struct dctl *d, struct trust_process *p)
{
    Draft__Process__V1__TrustRequest req = DRAFT__PROCESS__V1__TRUST_REQUEST__INIT;
    const struct chassis_call_options options = {.timeout_ms = ASK_MS, .idempotent = true};
    struct chassis_error err = {0};
    trust_state *state = NULL;
    int rc = dctl_client_named(d, p->address, p->server_name, &err);
    if (rc == 0) {
        rc = DCTL_CALL(d, process_service_trust, &options, &req, &state, &err);
    }
    p->state = rc == 0 ? state : NULL;
    p->failure = rc == CHASSIS_UNIMPLEMENTED ? "it is of an older release, or not on the chassis"
                 : rc == CHASSIS_PERMISSION_DENIED
                     ? "it does not accept you as an operator"
                     : MACHINE_TEXT(d, "%s", chassis_error_text(&err));
}

static bool has_tls(const SD(Process) * p)
{
    for (size_t i = 0; i < p->n_metadata; i++) {
        if (strcmp(p->metadata[i]->key, "draft.tls_name") == 0) {
            return true;
        }
    }
    return false;
}

static bool is_member(const struct trust_platform *platform, const SD(Process) * p)
{
    for (size_t i = 0; i < platform->n && platform->processes[i].member != NULL; i++) {
        if (strcmp(platform->processes[i].address, p->ip_address) == 0) {
            return true;
        }
    }
    return false;
}

static void add_members(struct trust_platform *platform)
{
    for (enum machine_service s = 0; s < MACHINE_FUSE; s++) {
        const machine_cluster *c = platform->survey.clusters[s];
        for (size_t k = 0; c != NULL && k < c->n_nodes; k++) {
            const machine_member *m = c->nodes[k];
            platform->processes[platform->n++] = (struct trust_process){
                .service = machine_services[s],
                .address = m->address[0] != '\0' ? m->address : m->peer_address,
                .cluster = s,
                .member = m};
        }
    }
}

static int find_processes(struct dctl *d, struct trust_platform *platform,
                          struct chassis_error *err)
{
    SD(QueryRequest) req = SD_NAME(QUERY_REQUEST__INIT);
    SD(Filter) all = SD_NAME(FILTER__INIT);
    void **entries;
    size_t n, n_members = 0;
    all.attribute_case = SD_NAME(FILTER__ATTRIBUTE_ALL);
    all.all = MACHINE_TEXT(d, "all");
    req.filter = &all;
    req.page_size = 1000;
    if (dctl_read_all(d, &service_discovery_query_method, &req, "data", &entries, &n, err) != 0) {
        return chassis_error_wrap(err, "read the registry");
    }
    for (size_t s = 0; s < MACHINE_CLUSTERS; s++) {
        n_members +=
            platform->survey.clusters[s] != NULL ? platform->survey.clusters[s]->n_nodes : 0;
    }
    platform->processes =
        chassis_arena_alloc(&d->arena, (n + n_members + 1) * sizeof *platform->processes);
    platform->n = 0;
    add_members(platform);
    for (size_t i = 0; i < n; i++) {
        const SD(Process) *p = ((const SD(QueryResponse__DataEntry) *)entries[i])->value;
        if (p != NULL && p->running_state == SD_NAME(PROCESS_RUNNING_STATE__PROCESS_RUNNING) &&
            has_tls(p) && !is_member(platform, p)) {
            platform->processes[platform->n++] =
                (struct trust_process){.service = p->name,
                                       .address = p->ip_address,
                                       .server_name = registry_server_name(p),
                                       .cluster = MACHINE_SERVICES};
        }
    }
    return 0;
}

/* Only Blueprint must have a leader: a revocation is urgent whatever else is down. */
int trust_survey(struct dctl *d, struct trust_platform *platform, struct chassis_error *err)
{
    struct machine_survey *s = &platform->survey;
    uint64_t began_ns = chassis_os_monotonic_ns();
    int rc = trust_calls_as_self(d) ? machine_call_as_self(d, err) : 0;
    if (rc != 0) {
        return rc;
    }
    s->invites = true;
    do {
        chassis_error_clear(err);
        rc = machine_survey(d, s, err);
    } while (dctl_exit_of(rc) == DCTL_UNAVAILABLE &&
             strstr(chassis_error_text(err), "is revoked") == NULL &&
             machine_pause(began_ns, dctl_duration_ms(d, "timeout", LEADER_MS)));
    if (rc != 0 || trust_at_blueprint(d, s, err) != 0 || find_processes(d, platform, err) != 0) {
        return dctl_code_of(err);
    }
    for (struct trust_process *p = platform->processes; p < platform->processes + platform->n;
         p++) {
        if (p->member != NULL && !p->member->connected) {
            p->failure = p->member->unstarted ? "it has never started" : "it is unreachable";
        } else {
            ask(d, p);
        }
    }
    return trust_at_blueprint(d, s, err);
}

int trust_await(struct dctl *d, struct trust_platform *platform, trust_done_fn done,
                const void *data, bool members, uint64_t limit_ms,
                const struct trust_process **ret_late, struct chassis_error *err)
{
    uint64_t began_ns = chassis_os_monotonic_ns();
    struct trust_process *end = platform->processes + platform->n;
    if (trust_at_blueprint(d, &platform->survey, err) != 0) {
        return dctl_code_of(err);
    }
    *ret_late = NULL;
    /* One at a time, since each question costs a handshake. The others go on meanwhile. */
    for (struct trust_process *p = platform->processes; p < end; p++) {
        bool needed = members && p->member != NULL;
        for (unsigned asked = 0; p->state != NULL ? !done(p, data) : needed; asked++) {
            if (asked != 0 && !machine_pause(began_ns, limit_ms)) {
                *ret_late = *ret_late != NULL ? *ret_late : p;
                break;
            }
            ask(d, p);
        }
    }
    return trust_at_blueprint(d, &platform->survey, err);
}

int trust_refresh(struct dctl *d, struct trust_platform *platform, struct chassis_error *err)
{
    for (size_t i = 0; i < platform->n; i++) {
        struct trust_process *p = &platform->processes[i];
        if (p->member == NULL && p->state != NULL) {
            ask(d, p);
        }
    }
    return trust_at_blueprint(d, &platform->survey, err);
}

const char *trust_process_text(struct dctl *d, const struct trust_process *process)
{
    return process->member != NULL
               ? MACHINE_TEXT(d, "%s on %s", process->service, process->member->name)
               : MACHINE_TEXT(d, "%s at %s", process->service, process->address);
}
