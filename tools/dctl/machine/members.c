/* dctl machine remove, and what add shares with it: see members.h. */
#include "members.h"

#include "deployment/history.h"
#include "host/words.h"
#include "os/os.h"
#include "trust/trust.h"

enum { LEADER_MS = 15000 }; /* an election that is under way is no reason to refuse */

int members_survey(struct dctl *d, struct machine_survey *s, struct chassis_error *err)
{
    return machine_survey_led(d, s, dctl_duration_ms(d, "timeout", LEADER_MS), err);
}

void members_warn_of_absent(struct dctl *d, const struct machine_survey *s)
{
    struct host_words absent = {0};
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        if (s->targets[i] == NULL && !s->elsewhere[i]) {
            host_words_add(d, &absent, machine_services[i]);
        }
    }
    if (absent.n != 0) {
        dctl_printf(d->err,
                    "dctl: no %s is registered; if the platform has one, start it and run this "
                    "command again\n",
                    host_words_join(d, &absent, " or "));
    }
}

static bool has_member(const machine_cluster *cluster, uint64_t id)
{
    for (size_t i = 0; i < cluster->n_nodes; i++) {
        if (cluster->nodes[i]->id == id) {
            return true;
        }
    }
    return false;
}

/* By its number, so that a repeated call cannot hit a successor of the same name. A refusal is tried
 * again for a while: a voter that has just come may still be fetching. */
int members_remove(struct dctl *d, struct machine_survey *s, enum machine_service service,
                   const machine_member *member, struct chassis_error *err)
{
    Draft__Cluster__V1__RemoveRequest req = DRAFT__CLUSTER__V1__REMOVE_REQUEST__INIT;
    Draft__Cluster__V1__RemoveResponse *res;
    uint64_t began_ns = chassis_os_monotonic_ns();
    struct chassis_error why = {0};
    req.id = member->id;
    for (;;) {
        int rc = dctl_client_at(d, s->targets[service], &why);
        rc = rc != 0 ? rc : DCTL_WRITE(d, cluster_remove, &req, &res, &why);
        bool passing = rc == 0 || rc == CHASSIS_NOT_FOUND || dctl_exit_of(rc) == DCTL_UNAVAILABLE;
        uint64_t limit_ms = passing                             ? MACHINE_PATIENCE_MS
                            : rc == CHASSIS_FAILED_PRECONDITION ? 5000
                                                                : 0;
        if (passing && machine_survey_led(d, s, MACHINE_PATIENCE_MS, err) != 0) {
            return dctl_code_of(err);
        }
        if (!has_member(s->clusters[service], req.id)) {
            return 0;
        }
        if (!machine_pause(began_ns, limit_ms)) {
            return chassis_error_set(err, rc != 0 ? rc : CHASSIS_UNAVAILABLE,
                                     "remove '%s' from %s: %s", member->name,
                                     machine_services[service],
                                     rc != 0 ? chassis_error_text(&why) : "it is still a member");
        }
    }
}

int members_delete_route(struct dctl *d, const struct machine_survey *s, const char *name,
                         struct chassis_error *err)
{
    int rc = dctl_client_at(d, s->targets[MACHINE_BLUEPRINT], err);
    return rc != 0 ? rc : machine_delete_draco_route(d, name, err);
}

const char *members_host(struct dctl *d, const struct machine_survey *s, const char *name)
{
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        const machine_member *m = machine_find(s->clusters[i], name);
        if (m != NULL) {
            return machine_host_of(d, m->peer_address);
        }
    }
    return NULL;
}

/* Blueprint comes last, because the others are found through it. Draco's route goes just before:
 * a Draco that still runs would add it again, and afterwards a second run would not find the name. */
int members_remove_machine(struct dctl *d, struct machine_survey *s, const char *name,
                           struct chassis_error *err)
{
    const machine_member *blueprint = machine_find(s->clusters[MACHINE_BLUEPRINT], name);
    const char *host = members_host(d, s, name);
    int rc = trust_removal_begin(d, s, name, err);
    for (int i = MACHINE_CLUSTERS - 1; rc == 0 && i >= 0; i--) {
        const machine_member *m = machine_find(s->clusters[i], name);
        rc = i == MACHINE_BLUEPRINT ? members_delete_route(d, s, name, err) : 0;
        if (rc == 0 && m != NULL) {
            rc = members_remove(d, s, (enum machine_service)i, m, err);
        }
    }
    if (rc != 0) {
        return rc;
    }
    trust_removal_await_exit(d, blueprint);
    if (blueprint != NULL && blueprint->connected) {
        dctl_printf(d->err,
                    "the entry ports of %s close, but Fuse, the console and your services go on "
                    "running: stop them\n",
                    name);
    } else {
        dctl_printf(d->err,
                    "take %s out of DNS: if it returns, its entry port serves its old data until "
                    "seconds after it reaches the platform\n",
                    name);
    }
    return trust_removal_end(d, s, name, host, NULL, err);
}

static bool has_weak_member(struct dctl *d, const struct machine_survey *s)
{
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        for (size_t k = 0; s->clusters[i] != NULL && k < s->clusters[i]->n_nodes; k++) {
            if (machine_weakness(d, s->clusters[i], s->clusters[i]->nodes[k]) != NULL) {
                return true;
            }
        }
    }
    return false;
}

/* After a change the members need some seconds to connect to each other and to say ready. The
 * change is done whatever comes of this wait. */
static void await_settling(struct dctl *d, struct machine_survey *s)
{
    enum { SETTLE_MS = 10000 };
    uint64_t began_ns = chassis_os_monotonic_ns();
    while (has_weak_member(d, s) && machine_pause(began_ns, SETTLE_MS)) {
        struct machine_survey next = *s;
        struct chassis_error err = {0};
        if (machine_survey_led(d, &next, 0, &err) == 0) {
            *s = next;
        }
    }
}

int members_finish(struct dctl *d, struct machine_survey *s, const char *gone)
{
    await_settling(d, s);
    machine_update_context(d, s->targets[MACHINE_BLUEPRINT]);
    if (s->others != NULL) {
        dctl_printf(d->err, "dctl: change the members of %s yourself, with dctl cluster\n",
                    s->others);
    }
    return machine_print(d, s, gone);
}

bool members_have(const struct machine_survey *s, const char *name)
{
    bool known = false;
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        known = known || machine_find(s->clusters[i], name) != NULL;
    }
    return known;
}

/* A service's only machine counts too: it may have written files since it was deployed. */
static bool may_have_data_on(const deploy_summary *summary, const char *machine)
{
    const deploy_record *newest = summary->newest != NULL ? summary->newest : summary->current;
    for (size_t i = 0; i < newest->n_data_machines; i++) {
        if (strcmp(newest->data_machines[i], machine) == 0) {
            return true;
        }
    }
    const char *only = deploy_record_only_machine(summary->current);
    return only != NULL && strcmp(only, machine) == 0;
}

int members_check_data(struct dctl *d, const struct machine_survey *s, const char *name,
                       struct chassis_error *err)
{
    const machine_member *member = machine_find(s->clusters[MACHINE_BLUEPRINT], name);
    deploy_summary **summaries;
    struct host_words held = {0};
    CHASSIS_TRY(dctl_client_at(d, s->targets[MACHINE_BLUEPRINT], err));
    CHASSIS_TRY(deploy_summaries_read(d, &summaries, err));
    for (; *summaries != NULL; summaries++) {
        const char *service = (*summaries)->current->service;
        if (may_have_data_on(*summaries, name)) {
            host_words_add(d, &held, service);
        }
    }
    if (held.n == 0) {
        return 0;
    }
    const char *services = host_words_join(d, &held, ", ");
    if (member != NULL && member->connected) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "%s has local data or the only instance of %.200s: move that "
                                 "first, or give --leave-data",
                                 name, services);
    }
    dctl_printf(
        d->err,
        "dctl: %s had local data or the only instance of %s: see dctl machine restore --service\n",
        name, services);
    return 0;
}

int machine_cmd_remove(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct machine_survey s = {0};
    int rc = members_survey(d, &s, err);
    if (rc != 0) {
        return rc;
    }
    members_warn_of_absent(d, &s);
    if (!members_have(&s, argv[0]) && !trust_removal_is_open(d, &s, argv[0])) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "no service has a member '%s': see dctl machine list", argv[0]);
    }
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        if (machine_find(s.clusters[i], argv[0]) != NULL && s.clusters[i]->n_nodes == 1) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "'%s' is the only member of %s", argv[0], machine_services[i]);
        }
    }
    if (!dctl_flag(d, "leave-data")) {
        CHASSIS_TRY(members_check_data(d, &s, argv[0], err));
    }
    rc = members_remove_machine(d, &s, argv[0], err);
    return rc != 0 ? rc : members_finish(d, &s, argv[0]);
}
