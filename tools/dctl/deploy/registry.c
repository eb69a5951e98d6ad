/* What a deployment learns from the registry, and what it tidies there. */
#include <strings.h>

#include "blueprint/registration.h"
#include "member/member.h"
#include "rollout.h"

/* It is at one of the deployment's ports, at which its machine now runs nothing. */
static bool is_of_a_trial(const struct deploy_rollout *r, const SD(Process) * p)
{
    struct dctl *d = r->run->d;
    const char *host = machine_host_of(d, p->ip_address);
    uint64_t port = 0;
    bool ours = false;
    (void)dctl_parse_number(machine_port_of(p->ip_address), &port);
    for (size_t i = 0; i < r->deployment->n_ports; i++) {
        ours = ours || r->deployment->ports[i] == port;
    }
    for (size_t i = 0; ours && i < r->targets.n; i++) {
        const struct deploy_target *t = &r->targets.items[i];
        const deploy_state *state = t->report != NULL ? t->report->state : NULL;
        if (state != NULL && strcasecmp(t->machine.host, host) == 0) {
            return state->good == NULL || state->good->port != port;
        }
    }
    return false;
}

/* The entries of a QueryResponse. There are none if Blueprint does not answer. */
static size_t find_instances(const struct deploy_rollout *r, void ***ret_entries)
{
    struct dctl *d = r->run->d;
    SD(QueryRequest) query = SD_NAME(QUERY_REQUEST__INIT);
    SD(Filter) filter = SD_NAME(FILTER__INIT);
    struct chassis_error ignored = {0};
    size_t n;
    filter.attribute_case = SD_NAME(FILTER__ATTRIBUTE_NAME);
    filter.name = DEPLOY_TEXT(d, "%s", deploy_registered_name(r));
    query.filter = &filter;
    if (dctl_client_at(d, r->run->blueprints, &ignored) != 0 ||
        dctl_read_all(d, &service_discovery_query_method, &query, "data", ret_entries, &n,
                      &ignored) != 0) {
        return 0;
    }
    return n;
}

static bool runs_at(struct dctl *d, void **entries, size_t n, const char *host)
{
    for (size_t i = 0; i < n; i++) {
        const SD(Process) *p = ((const SD(QueryResponse__DataEntry) *)entries[i])->value;
        if (p != NULL && p->running_state == SD_NAME(PROCESS_RUNNING_STATE__PROCESS_RUNNING) &&
            strcasecmp(machine_host_of(d, p->ip_address), host) == 0) {
            return true;
        }
    }
    return false;
}

/* The machine may also have got the service from the updates of another environment. */
int deploy_inspect_former_machines(struct deploy_rollout *r, struct chassis_error *err)
{
    const struct deploy_run *run = r->run;
    void **entries = NULL;
    size_t n = find_instances(r, &entries);
    for (size_t i = 0; i < run->n_machines; i++) {
        struct deploy_target t = {.machine = run->machines[i]};
        const char *name = t.machine.name;
        if (deploy_service_wants(r->service, name) ||
            !deploy_history_has_removed(&r->history, name) || deploy_is_skipped(run->d, name) ||
            !runs_at(run->d, entries, n, t.machine.host)) {
            continue;
        }
        if (deploy_inspect(r, &t, run->lock != NULL, err) != 0) {
            return chassis_error_wrap(err, "%s is still registered on %s (--skip leaves it out)",
                                      r->deployment->service, name);
        }
        const deploy_instance *good = t.report->state->good;
        if (good != NULL && strcmp(good->deployment->environment, run->environment.name) == 0) {
            r->targets.items[r->targets.n++] = t;
        }
    }
    return 0;
}

/* Trials that have crashed would be reported as instances that are down, until they expire. */
void deploy_forget_trials(struct deploy_rollout *r)
{
    void **entries = NULL;
    size_t n = find_instances(r, &entries);
    for (size_t i = 0; i < n; i++) {
        const SD(Process) *p = ((const SD(QueryResponse__DataEntry) *)entries[i])->value;
        SD(RemoveRequest) req = SD_NAME(REMOVE_REQUEST__INIT);
        SD(RemoveResponse) * res;
        if (p != NULL && is_of_a_trial(r, p)) {
            req.pid = p->pid;
            (void)DCTL_WRITE(r->run->d, service_discovery_remove, &req, &res,
                             &(struct chassis_error){0});
        }
    }
}
