/* Findings about deployments that were left halfway, and machines that do not run the current one. */
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "base/host_port.h"
#include "judge.h"

static bool is_platform(const struct survey_deployment *d)
{
    return strcmp(d->service, "platform") == 0;
}

const struct survey_deployment *judge_find_deployment(const struct judge *j, const char *service)
{
    for (size_t i = 0; i < j->facts->n_deployments; i++) {
        if (strcmp(j->facts->deployments[i].registered_name, service) == 0) {
            return &j->facts->deployments[i];
        }
    }
    return NULL;
}

/* With an environment the command also has the records of dead processes. */
const char *judge_logs_command(struct judge *j, const char *service)
{
    const struct survey_deployment *d = judge_find_deployment(j, service);
    return d != NULL ? JUDGE_TEXT(j, "dctl logs --env %s %s", judge_word(j, d->environment),
                                  judge_operand(j, d->service))
                     : JUDGE_TEXT(j, "dctl logs %s", judge_operand(j, service));
}

static struct survey_finding about(struct judge *j, const char *kind,
                                   const struct survey_deployment *d)
{
    const char *name = d->registered_name[0] != '\0' ? d->registered_name : d->service;
    return (struct survey_finding){
        .id = JUDGE_TEXT(j, "%s/%s", kind, d->service),
        .address =
            is_platform(d) ? "#/services" : JUDGE_TEXT(j, "#/services/%s", judge_part(j, name)),
        .command = is_platform(d)
                       ? "dctl machine list"
                       : JUDGE_TEXT(j, "dctl deploy list %s %s", judge_operand(j, d->environment),
                                    judge_word(j, d->service))};
}

static void judge_unfinished(struct judge *j, const struct survey_deployment *d)
{
    struct survey_finding f = about(j, "deployment-unfinished", d);
    f.text = JUDGE_TEXT(j, "Deployment %" PRIu64 " of %s is unfinished", d->newest_number,
                        is_platform(d) ? "the platform" : d->service);
    f.reason = JUDGE_TEXT(j,
                          d->progress == SURVEY_DEPLOYING ? "the command of %s has died"
                          : d->progress == SURVEY_CANARY && !is_platform(d)
                              ? "%s has left a canary running"
                              : "the command of %s has stopped halfway",
                          d->actor);
    f.since_ns = d->started_ns;
    f.advice = is_platform(d)
                   ? "Go on with dctl machine upgrade or restart, or take it back with --undo."
               : d->rolls_back ? "Run dctl rollback again."
                               : "Go on with dctl deploy, or go back with dctl rollback.";
    judge_add(j, f);
}

static bool is_on(const char *address, const char *host)
{
    struct host_port parts;
    return host_port_split(chassis_view_str(address), &parts) && strcasecmp(parts.host, host) == 0;
}

/* How a machine that has switched differs now; NULL = it does not, or another finding says so. */
static const char *difference_on(struct judge *j, const struct survey_deployment *d,
                                 const struct survey_placement *m, const struct survey_node *node)
{
    const struct survey_facts *f = j->facts;
    bool seen = false;
    if (d->registered_name[0] == '\0' || m->refusal != NULL ||
        judge_is_on_dead_machine(j, node->address)) {
        return NULL;
    }
    for (const struct survey_process *p = f->processes; p != f->processes + f->n_processes; p++) {
        if (strcmp(p->name, d->registered_name) != 0 || !is_on(p->address, m->host)) {
            continue;
        }
        seen = true;
        if (p->registration != SURVEY_EXPIRED && p->reply != SURVEY_SUCCEEDED &&
            p->release != NULL && strcmp(p->release, d->release) != 0) {
            return JUDGE_TEXT(j, "%s runs the release %s", m->name, p->release);
        }
    }
    return seen ? NULL : JUDGE_TEXT(j, "%s does not run it", m->name);
}

static const struct survey_node *find_node(const struct survey_cluster *c, const char *name)
{
    for (size_t i = 0; i < c->n_nodes; i++) {
        if (strcmp(c->nodes[i].name, name) == 0) {
            return &c->nodes[i];
        }
    }
    return NULL;
}

static const char *differences(struct judge *j, const struct survey_deployment *d,
                               const struct survey_cluster *machines)
{
    const char *list = NULL;
    for (const struct survey_placement *m = d->machines; m != d->machines + d->n_machines; m++) {
        const struct survey_node *node = find_node(machines, m->name);
        const char *what = node == NULL && d->all_machines ? NULL
                           : node == NULL ? JUDGE_TEXT(j, "%s has left the platform", m->name)
                           : m->skipped   ? JUDGE_TEXT(j, "%s was skipped", m->name)
                           : !m->switched ? JUDGE_TEXT(j, "%s has not switched", m->name)
                                          : difference_on(j, d, m, node);
        list = what != NULL ? judge_list(j, list, what) : list;
    }
    for (size_t i = 0; d->all_machines && i < machines->n_nodes; i++) {
        const struct survey_node *node = &machines->nodes[i];
        size_t k = 0;
        while (k < d->n_machines && strcmp(d->machines[k].name, node->name) != 0) {
            k++;
        }
        if (k == d->n_machines && !node->unstarted && !node->removing) {
            list = judge_list(j, list, JUDGE_TEXT(j, "%s has joined since", node->name));
        }
    }
    return list;
}

static void judge_damage(struct judge *j, const struct survey_deployment *d,
                         const struct survey_cluster *machines)
{
    for (size_t i = 0; machines != NULL && i < d->n_machines; i++) {
        const struct survey_placement *m = &d->machines[i];
        if (m->damage == NULL || find_node(machines, m->name) == NULL) {
            continue;
        }
        struct survey_finding f = about(j, "deployment-damaged", d);
        f.id = JUDGE_TEXT(j, "%s/%s", f.id, m->name);
        f.text = JUDGE_TEXT(j, "The files of %s on %s are damaged", d->service, m->name);
        f.reason = m->damage;
        f.advice = "Check the machine's disk, and run dctl deploy again.";
        judge_add(j, f);
    }
}

static void judge_ports(struct judge *j, const struct survey_deployment *d,
                        const struct survey_cluster *machines)
{
    for (size_t i = 0; machines != NULL && i < d->n_machines; i++) {
        const struct survey_placement *m = &d->machines[i];
        if (m->exposure == NULL || find_node(machines, m->name) == NULL) {
            continue;
        }
        struct survey_finding f = about(j, "port-open", d);
        f.id = JUDGE_TEXT(j, "%s/%s", f.id, m->name);
        f.text = JUDGE_TEXT(j, "The port of %s on %s may be open to anybody", d->service, m->name);
        f.reason = m->exposure;
        f.advice = "Install nftables there. If another firewall closes the port, deploy with "
                   "open_ports: true.";
        judge_add(j, f);
    }
}

static void judge_refused_starts(struct judge *j, const struct survey_deployment *d,
                                 const struct survey_cluster *machines)
{
    for (size_t i = 0; machines != NULL && i < d->n_machines; i++) {
        const struct survey_placement *m = &d->machines[i];
        if (m->refusal == NULL || find_node(machines, m->name) == NULL) {
            continue;
        }
        struct survey_finding f = about(j, "firewall-failed", d);
        f.id = JUDGE_TEXT(j, "%s/%s", f.id, m->name);
        f.text = JUDGE_TEXT(j, "%s is down on %s, because its port could not be closed", d->service,
                            m->name);
        f.reason = m->refusal;
        f.advice = "Repair nftables, and run dctl machine resume there.";
        judge_add(j, f);
    }
}

static void judge_secrets(struct judge *j, const struct survey_deployment *d)
{
    if (d->pending_secrets == NULL) {
        return;
    }
    struct survey_finding f = about(j, "secret-pending", d);
    f.text = JUDGE_TEXT(j, "%s still uses the old value of %s", d->service, d->pending_secrets);
    f.reason = "No deployment with the new value has succeeded.";
    f.advice = "Run dctl deploy. If the value is wrong, first store the right one with dctl deploy "
               "secret.";
    judge_add(j, f);
}

/* Advises how to end a difference. dctl deploy refuses to spread a service that has data on its only
 * machine. The history does not know of files that a program has written since its deployment. */
static const char *advise_on_difference(struct judge *j, const struct survey_deployment *d,
                                        const struct survey_cluster *machines)
{
    if (!d->all_machines || d->n_machines != 1 || machines->n_nodes == 1 ||
        find_node(machines, d->machines->name) == NULL) {
        return "Run dctl deploy again.";
    }
    return JUDGE_TEXT(j, "%s machines: [%s] for it in draft.yaml. Then run dctl deploy again.",
                      d->machines->has_data ? "It has local data, so set"
                                            : "If it keeps files, set",
                      d->machines->name);
}

void judge_deployments(struct judge *j)
{
    const struct survey_facts *facts = j->facts;
    const struct survey_cluster *machines = judge_find_cluster(facts, "blueprint");
    for (size_t i = 0; i < facts->n_deployments; i++) {
        const struct survey_deployment *d = &facts->deployments[i];
        judge_damage(j, d, machines);
        judge_ports(j, d, machines);
        judge_refused_starts(j, d, machines);
        if (d->progress == SURVEY_DEPLOYING && facts->deployer_at_work) {
            continue;
        }
        judge_secrets(j, d);
        if (d->progress != SURVEY_AT_REST) {
            judge_unfinished(j, d);
            continue;
        }
        const char *reason = d->number != 0 && machines != NULL && !is_platform(d)
                                 ? differences(j, d, machines)
                                 : NULL;
        if (reason != NULL) {
            struct survey_finding f = about(j, "deployment-differs", d);
            f.text = JUDGE_TEXT(j, "Not all machines run deployment %" PRIu64 " of %s", d->number,
                                d->service);
            f.reason = reason;
            f.advice = advise_on_difference(j, d, machines);
            f.origin = (struct survey_origin){SURVEY_INCOMPLETE, .service = d->registered_name};
            judge_add(j, f);
        }
    }
}
