#include "takeover.h"

#include <unistd.h>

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

/* A machine that a deployment has skipped still runs what it had. */
static bool may_run_elsewhere(struct dctl *d, const deploy_result *m)
{
    return m->outcome != DEPLOY_OUTCOME(REMOVED) && strcmp(m->machine, machine_own_name(d)) != 0;
}

static bool is_placed_here(struct dctl *d, const struct takeover *t)
{
    for (size_t i = 0; t->current != NULL && i < t->current->n_machines; i++) {
        const deploy_result *m = t->current->machines[i];
        if (strcmp(m->machine, machine_own_name(d)) == 0) {
            return m->outcome != DEPLOY_OUTCOME(REMOVED);
        }
    }
    return false;
}

static bool is_member(const struct takeover *t, const char *machine)
{
    return machine_find(t->blueprint, machine) != NULL;
}

/* A local instance is not enough: an interrupted restore may have left it. */
static bool shares_its_work(struct dctl *d, const struct takeover *t, const char *service)
{
    const deploy_instance *present = app_good_instance(d, service);
    return present != NULL && !present->replicated && is_placed_here(d, t);
}

/* A second instance would split the data, and a restored node is of another cluster. A service that
 * is deployed here already may share its work with others, but not with the machine that it has left. */
static bool is_rival(const deploy_result *m, const char *source, bool shares, bool local_data)
{
    bool is_source = strcmp(m->machine, source) == 0;
    if (shares) {
        return is_source && m->outcome != DEPLOY_OUTCOME(SWITCHED);
    }
    return is_source || !local_data;
}

/* A restore that can never finish must not keep this machine from making backups. */
static int abandon(struct dctl *d, const char *service, struct chassis_error *err)
{
    int lock = app_lock(d, err);
    if (lock < 0) {
        return lock;
    }
    int rc = app_give_up(d, service, err);
    if (rc == 0) {
        unlink(app_path(d, service, APP_RESTORING));
    }
    close(lock);
    return rc;
}

static int refuse_rivals(struct dctl *d, const struct takeover *t, const char *service,
                         const char *source, bool local_data, struct chassis_error *err)
{
    bool shares = shares_its_work(d, t, service);
    for (size_t i = 0; t->current != NULL && i < t->current->n_machines; i++) {
        const deploy_result *m = t->current->machines[i];
        if (!may_run_elsewhere(d, m) || !is_member(t, m->machine) ||
            !is_rival(m, source, shares, local_data)) {
            continue;
        }
        if (!is_placed_here(d, t) && access(app_path(d, service, APP_RESTORING), F_OK) == 0) {
            CHASSIS_TRY(abandon(d, service, err));
        }
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "%s is deployed on %s: first stop it there by a deployment, or if "
                                 "that machine is lost run dctl machine remove %s",
                                 service, m->machine, m->machine);
    }
    return 0;
}

int takeover_check(struct dctl *d, const char *service, const char *source, bool local_data,
                   struct chassis_error *err)
{
    struct takeover t;
    CHASSIS_TRY(look(d, service, &t, err));
    return refuse_rivals(d, &t, service, source, local_data, err);
}

/* Instances on members have the same name in their certificates, so they prevent a revocation. The
 * lost machine then was removed from this platform, which has revoked all that it has. */
static int cut_off_lost_instances(struct dctl *d, const struct takeover *t, const char *service,
                                  bool all_lost, struct chassis_error *err)
{
    const deploy_instance *restored = app_good_instance(d, service);
    CERT(RevokeRequest) req = CERT_INIT(REVOKE_REQUEST);
    bool on_lost = all_lost, on_member = false;
    for (size_t i = 0; t->current != NULL && i < t->current->n_machines; i++) {
        const deploy_result *m = t->current->machines[i];
        on_lost = on_lost || (may_run_elsewhere(d, m) && !is_member(t, m->machine));
        on_member = on_member || (may_run_elsewhere(d, m) && is_member(t, m->machine));
    }
    if (on_lost && restored != NULL && app_has_own_certificate(d, restored)) {
        dctl_printf(d->err,
                    "dctl: %s has a certificate of your own: replace and revoke it, or a lost "
                    "machine that returns takes calls with its old data\n",
                    service);
    }
    req.name = MACHINE_TEXT(d, APP_HOLDER_PREFIX "%s", service);
    if (on_lost && !on_member && trust_revoke(d, &req, NULL, err) != 0) {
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
    if (source != NULL) { /* the first check was without the lock */
        bool local_data = restored != NULL && restored->deployment->local_data;
        CHASSIS_TRY(refuse_rivals(d, &t, service, source, local_data, err));
    }
    CHASSIS_TRY(cut_off_lost_instances(d, &t, service, source == NULL, err));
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
