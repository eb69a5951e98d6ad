#include "takeover.h"

#include "apps/restored.h"
#include "machine.h"
#include "trust/trust.h"

struct takeover {
    struct deploy_history history;
    deploy_record *current;     /* the newest that is done; NULL if there is none */
    machine_cluster *blueprint; /* its members are the platform's machines */
};

static int look(struct dctl *d, const char *service, struct takeover *ret_t,
                struct chassis_error *err)
{
    *ret_t = (struct takeover){0};
    CHASSIS_TRY(machine_call_as_self(d, err));
    CHASSIS_TRY(deploy_history_read(d, service, &ret_t->history, err));
    for (size_t i = 0; ret_t->current == NULL && i < ret_t->history.n; i++) {
        if (ret_t->history.records[i]->status == DEPLOY_STATUS(DONE)) {
            ret_t->current = ret_t->history.records[i];
        }
    }
    return machine_status(d, d->target, &ret_t->blueprint, err);
}

static bool runs_elsewhere(struct dctl *d, const deploy_result *m)
{
    return m->outcome == DEPLOY_OUTCOME(SWITCHED) && strcmp(m->machine, machine_own_name(d)) != 0;
}

static bool is_member(const struct takeover *t, const char *machine)
{
    return machine_find(t->blueprint, machine) != NULL;
}

/* A second instance would split the data, and a restored node is of another cluster. */
int takeover_check(struct dctl *d, const char *service, const char *source, bool local_data,
                   struct chassis_error *err)
{
    struct takeover t;
    CHASSIS_TRY(look(d, service, &t, err));
    for (size_t i = 0; t.current != NULL && i < t.current->n_machines; i++) {
        const char *machine = t.current->machines[i]->machine;
        if (runs_elsewhere(d, t.current->machines[i]) && is_member(&t, machine) &&
            (!local_data || strcmp(machine, source) == 0)) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "%s is deployed on %s: first deploy it %s, or if that machine "
                                     "is lost run dctl machine remove %s",
                                     service, machine,
                                     local_data ? "without that" : "with machines: []", machine);
        }
    }
    return 0;
}

/* Instances on members have the same name in their certificates, so they prevent this. The lost
 * machine then was removed from this platform, which has revoked all that it has. */
static bool needs_revocation(struct dctl *d, const struct takeover *t, const char *source)
{
    bool lost = source == NULL;
    for (size_t i = 0; t->current != NULL && i < t->current->n_machines; i++) {
        const deploy_result *m = t->current->machines[i];
        if (runs_elsewhere(d, m) && is_member(t, m->machine)) {
            return false;
        }
        lost = lost || runs_elsewhere(d, m);
    }
    return lost;
}

static int revoke_former_instances(struct dctl *d, const char *service,
                                   const deploy_instance *restored, struct chassis_error *err)
{
    CERT(RevokeRequest) req = CERT_INIT(REVOKE_REQUEST);
    if (restored != NULL && app_has_own_certificate(d, restored)) {
        dctl_printf(d->err,
                    "dctl: %s has a certificate of your own: replace and revoke it, or a lost "
                    "machine that returns takes calls with its old data\n",
                    service);
    }
    req.name = MACHINE_TEXT(d, APP_HOLDER_PREFIX "%s", service);
    CHASSIS_TRY(app_drop_certificate(d, service, err));
    if (trust_revoke(d, &req, NULL, err) != 0) {
        return chassis_error_wrap(err, "revoke the former certificates of %s", service);
    }
    return 0;
}

static void move_data(struct dctl *d, const struct takeover *t, deploy_record *record,
                      const char *source)
{
    const char *own = machine_own_name(d);
    size_t before = record->n_data_machines;
    record->n_data_machines = 0;
    for (size_t i = 0; source != NULL && i < before; i++) {
        char *machine = record->data_machines[i];
        if (is_member(t, machine) && strcmp(machine, source) != 0 && strcmp(machine, own) != 0) {
            record->data_machines[record->n_data_machines++] = machine;
        }
    }
    if (before != 0) {
        deploy_add_line(d, &record->data_machines, &record->n_data_machines, own);
    }
}

static void move_instance(struct dctl *d, const struct takeover *t, const char *host)
{
    for (size_t i = 0; i < t->current->n_machines; i++) {
        if (!is_member(t, t->current->machines[i]->machine)) {
            t->current->machines[i]->outcome = DEPLOY_OUTCOME(REMOVED);
        }
    }
    deploy_result *here = deploy_record_machine(d, t->current, machine_own_name(d), host);
    here->outcome = DEPLOY_OUTCOME(SWITCHED);
    here->host = MACHINE_TEXT(d, "%s", host);
    here->summary = MACHINE_TEXT(d, "restored from a backup");
}

/* The next deployment, the next backup and dctl status look in the history for the service and its
 * data. It changes last, because it also tells a second run what is left to do. */
int takeover_make(struct dctl *d, struct deploy_lock *lock, const char *service, const char *source,
                  struct chassis_error *err)
{
    const char *host = machine_env_get(d, "DRAFT_RAFT_HOST");
    const deploy_instance *restored = app_good_instance(d, service);
    struct takeover t;
    CHASSIS_TRY(look(d, service, &t, err));
    if (needs_revocation(d, &t, source)) {
        CHASSIS_TRY(revoke_former_instances(d, service, restored, err));
    }
    if (t.current == NULL) {
        return 0;
    }
    move_data(d, &t, t.current, source);
    if (restored != NULL && host != NULL) {
        move_instance(d, &t, host);
    }
    CHASSIS_TRY(deploy_history_write(d, lock, &t.history, t.current, err));
    deploy_record *newest = t.history.records[0];
    if (newest == t.current) {
        return 0;
    }
    move_data(d, &t, newest, source);
    return deploy_history_write(d, lock, &t.history, newest, err);
}
