#include "displaced.h"

#include <unistd.h>

#include "apps/apps.h"

/* The number of the deployment that the service ran last; 0 unless it is down. */
static uint64_t stopped_deployment(struct dctl *d, const char *service)
{
    deploy_state *app;
    bool down = deploy_is_name(service) &&
                app_state_read(d, service, &app, &(struct chassis_error){0}) == 0 &&
                app->good == NULL && app->n_kept != 0;
    return down ? deploy_number_of(app->kept[0]) : 0;
}

static bool kept_service_is_down(struct dctl *d, const struct follower_state *s)
{
    for (const struct dctl_node *n = s->displaced->first; n != NULL; n = n->next) {
        const char *service = (const char *)n->text.data;
        if (update_find(&s->update, service) != NULL && stopped_deployment(d, service) != 0) {
            return true;
        }
    }
    return false;
}

static void print_result(FILE *log, const deploy_state *app)
{
    dctl_printf(log, "%s  taken back: %s; %s\n", app->service, app->result->summary,
                deploy_outcome_word(app->result->outcome));
}

static void undo(struct dctl *d, const char *service, uint64_t number, FILE *log)
{
    struct chassis_error why = {0};
    deploy_state *app;
    if (app_state_read(d, service, &app, &why) != 0 || deploy_number_of(app->good) != number) {
        return;
    }
    if (app_undo(d, service, number, &app, &why) != 0) {
        dctl_fail(d, &why);
        return;
    }
    print_result(log, app);
}

static void start_again(struct dctl *d, const char *service, FILE *log)
{
    struct chassis_error why = {0};
    deploy_state *app;
    uint64_t number = stopped_deployment(d, service);
    if (number == 0) {
        return;
    }
    if (app_rollback(d, service, number, &app, &why) != 0) {
        dctl_fail(d, &why);
        return;
    }
    print_result(log, app);
}

int displaced_bring_back(struct dctl *d, const struct follower_state *s, FILE *log,
                         struct chassis_error *err)
{
    if (!kept_service_is_down(d, s)) {
        return 0;
    }
    int lock = app_lock(d, err);
    if (lock < 0) {
        return lock;
    }
    for (size_t i = s->update.n_deployments; i-- > 0;) {
        undo(d, s->update.deployments[i]->service, s->deployment, log);
    }
    for (const struct dctl_node *n = s->displaced->first; n != NULL; n = n->next) {
        start_again(d, (const char *)n->text.data, log);
    }
    close(lock);
    return 0;
}
