/* dctl rollback for one service: ends a canary, or rolls out an earlier deployment. */
#include <inttypes.h>

#include "rights.h"
#include "rollout.h"

/* Also ends a deployment that has stopped halfway with its trial still held. */
static int end_canary(struct deploy_rollout *r, const deploy_instance *canary,
                      struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    const deploy_deployment *p = canary->deployment;
    r->deployment = canary->deployment;
    r->plan.number = p->number;
    r->record = deploy_record_new(d, r->run->lock, p->service, p->number);
    for (size_t i = 0; i < r->history.n; i++) {
        r->record = r->history.records[i]->number == p->number ? r->history.records[i] : r->record;
    }
    deploy_say(r->run, "%s  ending the canary of %s  (deployment %" PRIu64 ")", p->service,
               deploy_release_name(d, p), p->number);
    if (deploy_undo(r, err) != 0 || deploy_conclude(r, DEPLOY_STATUS(WITHDRAWN), err) != 0) {
        return dctl_code_of(err);
    }
    deploy_review_rights(d, r->run->blueprints, p, &r->targets);
    deploy_say(r->run, "deployment %" PRIu64 " is withdrawn; %s", p->number,
               deploy_describe_machines(d, &r->targets));
    dctl_add(r->run->records, NULL, deploy_record_node(d, r->record));
    return DCTL_OK;
}

/* A deployer has died, or was interrupted, before any machine had switched. To go back one further
 * would surprise whoever takes back that deployment. */
static deploy_record *find_unbegun(const struct deploy_rollout *r)
{
    deploy_record *newest = r->history.n != 0 ? r->history.records[0] : NULL;
    if (newest == NULL || newest->restores != 0 || newest->status == DEPLOY_STATUS(DONE) ||
        newest->status == DEPLOY_STATUS(FAILED) || newest->status == DEPLOY_STATUS(WITHDRAWN)) {
        return NULL;
    }
    for (size_t i = 0; i < r->targets.n; i++) {
        const deploy_report *report = r->targets.items[i].report;
        if (report != NULL && deploy_number_of(report->state->good) >= newest->number) {
            return NULL;
        }
    }
    return newest;
}

static int withdraw(struct deploy_rollout *r, struct chassis_error *err)
{
    deploy_restore_routes(r);
    if (deploy_conclude(r, DEPLOY_STATUS(WITHDRAWN), err) != 0) {
        return dctl_code_of(err);
    }
    deploy_review_rights(r->run->d, r->run->blueprints, r->service->settings, &r->targets);
    deploy_say(r->run, "%s  deployment %" PRIu64 " is withdrawn; %s", r->record->service,
               r->record->number, deploy_describe_machines(r->run->d, &r->targets));
    dctl_add(r->run->records, NULL, deploy_record_node(r->run->d, r->record));
    return DCTL_OK;
}

int deploy_roll_back(struct deploy_rollout *r, uint64_t to, struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    const struct deploy_target *canary = deploy_find_canary(&r->targets);
    if (to == 0 && canary != NULL) {
        return end_canary(r, canary->report->state->trial, err);
    }
    if (to == 0 && (r->record = find_unbegun(r)) != NULL) {
        return withdraw(r, err);
    }
    if (deploy_plan_rollback(d, &r->targets, &r->history, to, &r->deployment, err) != 0) {
        return chassis_error_wrap(err, "%s", r->service->settings->service);
    }
    /* Now the machines can say whether they have its blobs. */
    if (deploy_inspect_all(r, err) != 0 ||
        deploy_plan(d, r->deployment, &r->targets, &r->history, &r->plan, err) != 0) {
        return dctl_code_of(err);
    }
    deploy_say_heading(r);
    return deploy_roll_out(r, err);
}
