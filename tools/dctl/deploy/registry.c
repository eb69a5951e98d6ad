/* Ends the registrations of trials that have crashed. They would be reported as instances that are
 * down, until Blueprint forgets them. */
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

void deploy_forget_trials(struct deploy_rollout *r)
{
    struct dctl *d = r->run->d;
    SD(QueryRequest) query = SD_NAME(QUERY_REQUEST__INIT);
    SD(Filter) filter = SD_NAME(FILTER__INIT);
    struct chassis_error ignored = {0}; /* they expire by themselves */
    void **entries;
    size_t n;
    filter.attribute_case = SD_NAME(FILTER__ATTRIBUTE_NAME);
    filter.name = DEPLOY_TEXT(d, "%s", deploy_registered_name(r));
    query.filter = &filter;
    if (dctl_client_at(d, r->run->blueprints, &ignored) != 0 ||
        dctl_read_all(d, &service_discovery_query_method, &query, "data", &entries, &n, &ignored) !=
            0) {
        return;
    }
    for (size_t i = 0; i < n; i++) {
        const SD(Process) *p = ((const SD(QueryResponse__DataEntry) *)entries[i])->value;
        SD(RemoveRequest) req = SD_NAME(REMOVE_REQUEST__INIT);
        SD(RemoveResponse) * res;
        if (p != NULL && is_of_a_trial(r, p)) {
            req.pid = p->pid;
            (void)DCTL_WRITE(d, service_discovery_remove, &req, &res, &ignored);
        }
    }
}
