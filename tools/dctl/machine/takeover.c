#include "takeover.h"

#include <unistd.h>

#include "apps/restored.h"
#include "machine.h"
#include "trust/trust.h"

enum standing {
    MEMBER,
    REVOKED, /* it was removed */
    MISSING, /* it is from before a restore or a recovery, and its certificates are good */
};

struct takeover {
    const char *service, *source;
    bool local_data;
    struct deploy_history history;
    deploy_record *current; /* the newest that is done; NULL if there is none */
    bool placed_here;       /* by that record */
    bool shares;            /* it runs here already, and may do so beside other instances */
    machine_cluster *blueprint;
    CERT(Revocations) * revocations;
    struct trust_certificate *issued;
    size_t n_issued;
};

static size_t n_machines(const struct takeover *t)
{
    return t->current != NULL ? t->current->n_machines : 0;
}

/* A machine that a deployment has skipped still runs what it had. */
static bool may_run(const deploy_result *m)
{
    return m->outcome != DEPLOY_OUTCOME(REMOVED);
}

static bool may_run_elsewhere(struct dctl *d, const deploy_result *m)
{
    return may_run(m) && strcmp(m->machine, machine_own_name(d)) != 0;
}

/* An instance on the disk does not show that the service belongs here: an interrupted restore may
 * have left it. */
static int look(struct dctl *d, struct takeover *t, struct chassis_error *err)
{
    const deploy_instance *present = app_good_instance(d, t->service);
    CHASSIS_TRY(machine_call_as_self(d, err));
    CHASSIS_TRY(deploy_history_read(d, t->service, &t->history, err));
    for (size_t i = 0; t->current == NULL && i < t->history.n; i++) {
        if (t->history.records[i]->status == DEPLOY_STATUS(DONE)) {
            t->current = t->history.records[i];
        }
    }
    for (size_t i = 0; i < n_machines(t); i++) {
        if (strcmp(t->current->machines[i]->machine, machine_own_name(d)) == 0) {
            t->placed_here = may_run(t->current->machines[i]);
        }
    }
    t->shares = t->placed_here && present != NULL && !present->replicated;
    CHASSIS_TRY(trust_list(d, &t->revocations, err));
    CHASSIS_TRY(trust_issued(d, &t->issued, &t->n_issued, err));
    return machine_status(d, d->target, &t->blueprint, err);
}

static enum standing standing_of(const struct takeover *t, const char *machine)
{
    if (machine_find(t->blueprint, machine) != NULL) {
        return MEMBER;
    }
    /* A name stays on the list when its machine is added again. */
    for (const struct trust_certificate *c = t->issued; c < t->issued + t->n_issued; c++) {
        if (strcmp(c->id.machine, machine) == 0 && !trust_list_covers(t->revocations, &c->id)) {
            return MISSING;
        }
    }
    for (size_t i = 0; i < t->revocations->n_revocations; i++) {
        if (strcmp(t->revocations->revocations[i]->name, machine) == 0) {
            return REVOKED;
        }
    }
    return MISSING;
}

/* Whether that instance must not run beside the restored one. It would split the data, or be a node
 * of another cluster. */
static bool is_rival(struct dctl *d, const struct takeover *t, const deploy_result *m)
{
    if (!may_run_elsewhere(d, m)) {
        return false;
    }
    if (t->source == NULL) {
        return standing_of(t, m->machine) != MEMBER;
    }
    bool is_source = strcmp(m->machine, t->source) == 0;
    if (t->shares) {
        return is_source && m->outcome != DEPLOY_OUTCOME(SWITCHED);
    }
    return is_source || !t->local_data;
}

/* --- refusing --- */

/* A restore that can never finish must not keep this machine from making backups. */
static int abandon(struct dctl *d, const struct takeover *t, struct chassis_error *err)
{
    const char *mark = app_path(d, t->service, APP_RESTORING);
    if (t->placed_here || access(mark, F_OK) != 0) {
        return 0;
    }
    int lock = app_lock(d, err);
    if (lock < 0) {
        return lock;
    }
    int rc = app_give_up(d, t->service, err);
    if (rc == 0) {
        unlink(mark);
    }
    close(lock);
    return rc;
}

static int refuse_rivals(struct dctl *d, const struct takeover *t, struct chassis_error *err)
{
    for (size_t i = 0; t->source != NULL && i < n_machines(t); i++) {
        const char *machine = t->current->machines[i]->machine;
        if (!is_rival(d, t, t->current->machines[i])) {
            continue;
        }
        if (standing_of(t, machine) == MEMBER) {
            CHASSIS_TRY(abandon(d, t, err));
            return chassis_error_set(
                err, CHASSIS_FAILED_PRECONDITION,
                "%s is deployed on %s: first stop it there by a deployment, or "
                "if that machine is lost run dctl machine remove %s",
                t->service, machine, machine);
        }
        if (standing_of(t, machine) == MISSING && !dctl_flag(d, "force")) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "%s is deployed on %s, which is no member: add that machine, "
                                     "or give --force if it is lost",
                                     t->service, machine);
        }
    }
    return 0;
}

int takeover_check(struct dctl *d, const char *service, const char *source, bool local_data,
                   struct chassis_error *err)
{
    struct takeover t = {.service = service, .source = source, .local_data = local_data};
    CHASSIS_TRY(look(d, &t, err));
    return refuse_rivals(d, &t, err);
}

/* --- taking over --- */

/* All instances have one name in their certificates. So that is revoked only if none is to go on, and
 * no removal has cut the rivals off already. */
static int cut_off_rivals(struct dctl *d, const struct takeover *t, const deploy_instance *restored,
                          struct chassis_error *err)
{
    CERT(RevokeRequest) req = CERT_INIT(REVOKE_REQUEST);
    bool has_rivals = t->source == NULL, others_go_on = false;
    const char *trusted = NULL; /* a rival whose certificates are good */
    for (size_t i = 0; i < n_machines(t); i++) {
        const deploy_result *m = t->current->machines[i];
        enum standing standing = standing_of(t, m->machine);
        if (is_rival(d, t, m)) {
            has_rivals = true;
            trusted = standing == MISSING ? m->machine : trusted;
        } else if (may_run_elsewhere(d, m) && standing != REVOKED) {
            others_go_on = true;
        }
    }
    if (has_rivals && restored != NULL && app_has_own_certificate(d, restored)) {
        dctl_printf(d->err,
                    "dctl: %s has a certificate of your own: replace and revoke it, or a lost "
                    "machine that returns takes calls with its old data\n",
                    t->service);
        return 0;
    }
    req.name = MACHINE_TEXT(d, APP_HOLDER_PREFIX "%s", t->service);
    if (others_go_on && trusted != NULL) {
        dctl_printf(d->err,
                    "dctl: %s keeps its certificates, because it also runs on other machines: run "
                    "dctl machine revoke %s, or that machine takes calls with its old data if it "
                    "returns\n",
                    t->service, trusted);
    } else if (!others_go_on && (trusted != NULL || t->source == NULL) &&
               trust_revoke(d, &req, NULL, err) != 0) {
        return chassis_error_wrap(err, "revoke the former certificates of %s", t->service);
    }
    return 0;
}

static void move_data(struct dctl *d, const struct takeover *t, deploy_record *record)
{
    const char *own = machine_own_name(d);
    size_t before = record->n_data_machines;
    record->n_data_machines = 0;
    for (size_t i = 0; t->source != NULL && i < before; i++) {
        char *machine = record->data_machines[i];
        if (strcmp(machine, t->source) != 0 && strcmp(machine, own) != 0) {
            record->data_machines[record->n_data_machines++] = machine;
        }
    }
    if (before != 0) {
        deploy_add_line(d, &record->data_machines, &record->n_data_machines, own);
    }
}

static void move_instance(struct dctl *d, const struct takeover *t, const char *host)
{
    for (size_t i = 0; i < n_machines(t); i++) {
        if (is_rival(d, t, t->current->machines[i])) {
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
    struct takeover t = {.service = service,
                         .source = source,
                         .local_data = restored != NULL && restored->deployment->local_data};
    CHASSIS_TRY(look(d, &t, err));
    CHASSIS_TRY(refuse_rivals(d, &t, err)); /* takeover_check did not have the lock */
    CHASSIS_TRY(cut_off_rivals(d, &t, restored, err));
    if (t.current == NULL) {
        return 0;
    }
    move_data(d, &t, t.current);
    if (restored != NULL && host != NULL) {
        move_instance(d, &t, host);
    }
    CHASSIS_TRY(deploy_history_write(d, lock, &t.history, t.current, err));
    deploy_record *newest = t.history.records[0];
    if (newest == t.current) {
        return 0;
    }
    move_data(d, &t, newest);
    return deploy_history_write(d, lock, &t.history, newest, err);
}
