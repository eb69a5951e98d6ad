/* dctl machine restart. */
#include "deployment/progress.h"
#include "rolling.h"

/* Those of the machine that are to be restarted. NULL = none. */
static const char *services_of(const struct rolling_machine *m, const char *only)
{
    return only == NULL ? m->units : machine_listed(m->units, only) ? only : NULL;
}

static int check_all(struct rolling *r, const char *only, struct chassis_error *err)
{
    bool any = false;
    for (size_t i = 0; i < r->n_machines; i++) {
        struct rolling_machine *m = &r->machines[i];
        m->due = services_of(m, only) != NULL;
        any = any || m->due;
        if (m->due && rolling_step(r, m, "check_config", services_of(m, only), NULL, err) != 0) {
            return chassis_error_wrap(err, "nothing was restarted");
        }
    }
    return any ? 0
               : chassis_error_set(err, CHASSIS_NOT_FOUND, "no machine runs %s",
                                   only != NULL ? only : "a service of Draft");
}

static int restart_one(struct rolling *r, struct rolling_machine *m, const char *services,
                       struct chassis_error *err)
{
    if (rolling_await_spare(r, m, services, err) != 0 || rolling_may_go_on(r, err) != 0) {
        return chassis_error_wrap(err, "stopped before %s", m->at.name);
    }
    deploy_progress(r->d, "restarting %s", m->at.name);
    if (rolling_step(r, m, "restart", services, NULL, err) != 0 ||
        rolling_await_back(r, m, services, ROLLING_MACHINE, err) != 0) {
        rolling_failure(r, m, err);
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "%s has not come back, so no further machine was restarted; "
                                 "repair it, and run this command again",
                                 m->at.name);
    }
    m->due = false;
    rolling_result(r, m, DEPLOY_OUTCOME(SWITCHED), "restarted; healthy");
    return 0;
}

/* The record is written at the end, because a restart leaves nothing to finish. During an upgrade
 * there is none, so that the upgrade stays the newest. */
static int restart_all(struct rolling *r, const char *only, struct chassis_error *err)
{
    struct dctl *d = r->d;
    if (check_all(r, only, err) != 0) {
        return dctl_code_of(err);
    }
    if (!rolling_is_unfinished(r)) {
        r->record = deploy_record_new(d, r->lock, DEPLOY_PLATFORM,
                                      r->history.n != 0 ? r->history.records[0]->number + 1 : 1);
        r->record->version = DEPLOY_TEXT(d, "restart of %s", only != NULL ? only : "all");
    }
    int rc = 0;
    for (struct rolling_machine *m; rc == 0 && (m = rolling_next(r)) != NULL;) {
        rc = restart_one(r, m, services_of(m, only), err);
    }
    rolling_record(r, rc == 0 ? DEPLOY_STATUS(DONE) : DEPLOY_STATUS(FAILED));
    return rc != 0 ? rc
                   : rolling_print(r, DEPLOY_TEXT(d, "%s restarted on every machine",
                                                  only != NULL ? only : "all services"));
}

int rolling_cmd_restart(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    const char *only = argc != 0 ? argv[0] : NULL;
    struct rolling r;
    if (only != NULL && !machine_is_packaged(only)) {
        return dctl_usage(d, "'%s' is none of blueprint, catalyst, draco, drasi, fuse and console",
                          only);
    }
    int rc = rolling_open(&r, d, false, err);
    if (rc == 0) {
        rc = restart_all(&r, only, err);
    }
    rolling_close(&r);
    return rc;
}
