/* Whether the platform is healthy, and whose turn it is: see rolling.h. */
#include <inttypes.h>
#include <poll.h>
#include <strings.h>

#include "fuse/routes.h"
#include "deployment/progress.h"
#include "draft/routing/v1/routing.chassis.h"
#include "os/os.h"
#include "rolling.h"

enum { POLL_MS = 1000, UNITS_EVERY_MS = 5000, WATCH_MS = 10000, CALL_MS = 5000 };

static uint64_t ms_since(uint64_t began_ns)
{
    return (chassis_os_monotonic_ns() - began_ns) / CHASSIS_NS_PER_MS;
}

static uint64_t ready_ms(const struct rolling *r)
{
    return dctl_duration_ms(r->d, "ready-within", MACHINE_PATIENCE_MS);
}

const char *rolling_survey(struct rolling *r)
{
    struct chassis_error err = {0};
    r->d->timeout_ms = CALL_MS;
    r->survey.targets[MACHINE_BLUEPRINT] = r->blueprint;
    int rc = machine_survey(r->d, &r->survey, &err);
    r->d->timeout_ms = 0;
    r->blueprint = r->survey.targets[MACHINE_BLUEPRINT];
    return rc == 0 ? NULL : DEPLOY_TEXT(r->d, "%s", chassis_error_text(&err));
}

/* --- problems. Each function returns the first that it finds, or NULL. --- */

static const char *member_problem(struct dctl *d, const machine_cluster *c, const machine_member *m)
{
    if (!m->connected) {
        return m->unstarted ? "has never started" : "does not answer";
    }
    if (m->learner || m->removing) {
        return m->removing ? "is being removed" : "does not vote";
    }
    if (m->missing != 0) {
        return DEPLOY_TEXT(d, "is not complete: %" PRIu64 " missing", m->missing);
    }
    const char *weakness = machine_weakness(d, c, m);
    return weakness != NULL && m->problems[0] != '\0'
               ? DEPLOY_TEXT(d, "%s (%s)", weakness, m->problems)
               : weakness;
}

/* Of the member `name`, or with NULL of any. */
static const char *cluster_problem(const struct rolling *r, size_t service, const char *name)
{
    const machine_cluster *c = r->survey.clusters[service];
    const char *title = machine_services[service];
    if (r->survey.problems[service] != NULL || c == NULL) {
        return DEPLOY_TEXT(r->d, "%s %s", title,
                           r->survey.problems[service] != NULL ? r->survey.problems[service]
                                                               : "is not registered");
    }
    if (name != NULL && machine_find(c, name) == NULL) {
        return DEPLOY_TEXT(r->d, "%s on %s is no member of its cluster", title, name);
    }
    for (size_t i = 0; i < c->n_nodes; i++) {
        const char *problem = name == NULL || strcmp(c->nodes[i]->name, name) == 0
                                  ? member_problem(r->d, c, c->nodes[i])
                                  : NULL;
        if (problem != NULL) {
            return DEPLOY_TEXT(r->d, "%s on %s %s", title, c->nodes[i]->name, problem);
        }
    }
    return NULL;
}

/* Only the proxies that are connected to this Fuse show whether it works. */
static const char *fuse_problem(const struct rolling *r, const struct rolling_machine *m)
{
    struct dctl *d = r->d;
    Draft__Routing__V1__ListProxiesRequest req = DRAFT__ROUTING__V1__LIST_PROXIES_REQUEST__INIT;
    Draft__Routing__V1__ListProxiesResponse *res;
    const struct chassis_call_options options = {.timeout_ms = CALL_MS};
    const char *all = r->survey.running[MACHINE_FUSE], *at = NULL, *why = NULL;
    for (char *rest = all != NULL ? DEPLOY_TEXT(d, "%s", all) : NULL; rest != NULL;) {
        struct chassis_error err = {0};
        const char *address = strsep(&rest, ",");
        if (strcasecmp(machine_host_of(d, address), m->at.host) != 0) {
            continue;
        }
        if (dctl_client_at(d, address, &err) == 0 &&
            DCTL_CALL(d, routing_list_proxies, &options, &req, &res, &err) == 0) {
            at = address;
            break;
        }
        why = DEPLOY_TEXT(d, "does not answer: %s", chassis_error_text(&err));
    }
    if (at == NULL) {
        return DEPLOY_TEXT(d, "fuse on %s %s", m->at.name,
                           why != NULL ? why : "is not registered as healthy");
    }
    for (size_t i = 0; i < res->n_proxies; i++) {
        if (!res->proxies[i]->in_sync && res->proxies[i]->disconnected_time == NULL &&
            !dctl_proxy_is_grpc_client(res->proxies[i])) {
            return DEPLOY_TEXT(d, "the proxy '%s' of fuse on %s is not in sync",
                               res->proxies[i]->id, m->at.name);
        }
    }
    return NULL;
}

static bool has(const struct rolling_machine *m, const char *services, size_t service)
{
    return machine_listed(m->units, machine_services[service]) &&
           machine_listed(services, machine_services[service]);
}

static const char *members_problem(const struct rolling *r, const struct rolling_machine *m,
                                   const char *services)
{
    const char *problem = NULL;
    for (size_t i = 0; problem == NULL && i < MACHINE_CLUSTERS; i++) {
        problem = has(m, services, i) ? cluster_problem(r, i, m->at.name) : NULL;
    }
    return problem;
}

static const char *machine_problem(const struct rolling *r, const struct rolling_machine *m,
                                   const char *services)
{
    const char *problem = members_problem(r, m, services);
    return problem == NULL && has(m, services, MACHINE_FUSE) ? fuse_problem(r, m) : problem;
}

static const char *platform_problem(const struct rolling *r)
{
    const char *problem = NULL;
    for (size_t i = 0; problem == NULL && i < MACHINE_CLUSTERS; i++) {
        problem = r->survey.targets[i] != NULL ? cluster_problem(r, i, NULL) : NULL;
    }
    for (size_t i = 0; problem == NULL && i < r->n_machines; i++) {
        problem = machine_problem(r, &r->machines[i], r->machines[i].units);
    }
    return problem;
}

/* A machine can be spared where it is of no use now, where the others are a majority, and where all
 * are healthy: a cluster of one or two has no better moment. */
static const char *spare_problem(const struct rolling *r, const struct rolling_machine *m,
                                 const char *services)
{
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        const machine_cluster *c = r->survey.clusters[i];
        if (!has(m, services, i) || cluster_problem(r, i, m->at.name) != NULL) {
            continue;
        }
        size_t voters = 0, healthy = 0;
        for (size_t k = 0; k < c->n_nodes; k++) {
            voters += !c->nodes[k]->learner;
            healthy += member_problem(r->d, c, c->nodes[k]) == NULL;
        }
        if (healthy < voters && healthy - 1 <= voters / 2) {
            return DEPLOY_TEXT(r->d, "%s would stop without %s, because %s", machine_services[i],
                               m->at.name, cluster_problem(r, i, NULL));
        }
    }
    return NULL;
}

/* --- waiting --- */

/* Pauses, and is false once the time is up. */
static bool wait_for(struct rolling *r, const char *what, uint64_t began_ns, uint64_t limit_ms)
{
    if (ms_since(began_ns) >= limit_ms) {
        return false;
    }
    deploy_progress(r->d, "%s", what);
    poll(NULL, 0, POLL_MS);
    return true;
}

int rolling_await_platform(struct rolling *r, uint64_t limit_ms, struct chassis_error *err)
{
    uint64_t began_ns = chassis_os_monotonic_ns();
    const char *problem;
    do {
        problem = rolling_survey(r);
        problem = problem != NULL ? problem : platform_problem(r);
    } while (problem != NULL &&
             wait_for(r, problem, began_ns, limit_ms != 0 ? limit_ms : ready_ms(r)));
    return problem == NULL ? 0 : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%s", problem);
}

int rolling_await_spare(struct rolling *r, const struct rolling_machine *m, const char *services,
                        struct chassis_error *err)
{
    uint64_t began_ns = chassis_os_monotonic_ns();
    const char *problem;
    do {
        problem = rolling_survey(r);
        if (problem != NULL && (r->lock == NULL || r->n_machines < 3)) {
            return 0; /* Blueprint has stopped already */
        }
        problem = problem != NULL ? problem : spare_problem(r, m, services);
    } while (problem != NULL && wait_for(r, problem, began_ns, ready_ms(r)));
    return problem == NULL ? 0 : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%s", problem);
}

/* `*seen` has the lines "NAME STATE PID" of the first call. systemd restarts a service that crashes,
 * so another process is a failure too. */
static int check_units(struct rolling *r, const struct rolling_machine *m, const char *services,
                       const char **seen, struct chassis_error *err)
{
    const char *now;
    if (rolling_step(r, m, "units", services, &now, err) != 0) {
        return dctl_code_of(err);
    }
    *seen = *seen != NULL ? *seen : DEPLOY_TEXT(r->d, "\n%s\n", now);
    for (char *rest = DEPLOY_TEXT(r->d, "%s", now); rest != NULL;) {
        char *line = strsep(&rest, "\n");
        bool same = strstr(*seen, DEPLOY_TEXT(r->d, "\n%s\n", line)) != NULL;
        const char *name = strsep(&line, " ");
        if (line != NULL && machine_listed(services, name) &&
            (!same || strncmp(line, "active ", 7) != 0)) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%s has ended", name);
        }
    }
    return 0;
}

/* One bad poll does not begin the watch again: a proxy is out of sync after each change of a route. */
int rolling_await_back(struct rolling *r, const struct rolling_machine *m, const char *services,
                       enum rolling_scope scope, struct chassis_error *err)
{
    uint64_t watch_ms = dctl_duration_ms(r->d, "watch", WATCH_MS);
    uint64_t began_ns = chassis_os_monotonic_ns(), healthy_ns = 0, units_ns = 0;
    const char *seen = NULL, *before = "";
    for (;;) {
        const char *problem = rolling_survey(r);
        if (problem == NULL) {
            problem =
                scope == ROLLING_PLATFORM ? platform_problem(r) : machine_problem(r, m, services);
        }
        if (problem == NULL && healthy_ns == 0) {
            healthy_ns = chassis_os_monotonic_ns();
        } else if (problem != NULL && before != NULL) {
            healthy_ns = 0;
        }
        before = problem;
        bool passed = problem == NULL && ms_since(healthy_ns) >= watch_ms;
        if (passed || seen == NULL || ms_since(units_ns) >= UNITS_EVERY_MS) {
            if (check_units(r, m, services, &seen, err) != 0) {
                return dctl_code_of(err);
            }
            units_ns = chassis_os_monotonic_ns();
        }
        if (passed) {
            return 0;
        }
        const char *what = problem != NULL ? problem : DEPLOY_TEXT(r->d, "watching %s", m->at.name);
        uint64_t limit_ms =
            problem == NULL ? UINT64_MAX : ready_ms(r) + (healthy_ns != 0 ? watch_ms : 0);
        if (!wait_for(r, what, began_ns, limit_ms)) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "after %" PRIu64 " s, %s",
                                     ms_since(began_ns) / 1000, problem);
        }
    }
}

/* --- the order --- */

static bool leads(const struct rolling *r, const struct rolling_machine *m, size_t service)
{
    const machine_cluster *c = r->survey.clusters[service];
    return c != NULL && strcmp(c->leader, m->at.name) == 0;
}

/* Lower goes first. An unhealthy machine costs nothing. Leaders go last, so that each cluster has few
 * elections. Also, timers and time stamps depend on the leader's time, which a new leader can lack
 * while most nodes are old. */
static unsigned rank(const struct rolling *r, const struct rolling_machine *m)
{
    static const unsigned weights[MACHINE_CLUSTERS] = {1, 1, 4, 4};
    unsigned sum = members_problem(r, m, m->units) == NULL ? 16 : 0;
    sum += spare_problem(r, m, m->units) != NULL ? 32 : 0;
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        sum += leads(r, m, i) ? weights[i] : 0;
    }
    return sum;
}

struct rolling_machine *rolling_next(struct rolling *r)
{
    struct rolling_machine *next = NULL;
    for (size_t i = 0; i < r->n_machines; i++) {
        if (r->machines[i].due && (next == NULL || rank(r, &r->machines[i]) < rank(r, next))) {
            next = &r->machines[i];
        }
    }
    return next;
}

/* If it fails, the node hands over when it stops, to a successor of its own choice. */
static void transfer(struct rolling *r, size_t service, const char *from, const char *to)
{
    struct chassis_error ignored = {0};
    Draft__Cluster__V1__TransferRequest req = DRAFT__CLUSTER__V1__TRANSFER_REQUEST__INIT;
    Draft__Cluster__V1__TransferResponse *res;
    const machine_member *leader = machine_find(r->survey.clusters[service], from);
    req.name = DEPLOY_TEXT(r->d, "%s", to);
    if (leader != NULL && dctl_client_at(r->d, leader->address, &ignored) == 0) {
        (void)DCTL_WRITE(r->d, cluster_transfer, &req, &res, &ignored);
    }
}

void rolling_hand_over(struct rolling *r, const struct rolling_machine *m)
{
    for (size_t service = 0; service < MACHINE_CLUSTERS; service++) {
        const struct rolling_machine *last = NULL;
        for (size_t i = 0; leads(r, m, service) && i < r->n_machines; i++) {
            const struct rolling_machine *other = &r->machines[i];
            if (other != m && other->due && cluster_problem(r, service, other->at.name) == NULL &&
                (last == NULL || rank(r, other) >= rank(r, last))) {
                last = other;
            }
        }
        if (last != NULL) {
            transfer(r, service, m->at.name, last->at.name);
        }
    }
}
