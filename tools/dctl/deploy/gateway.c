/* An environment without a context reaches its platform through a machine, with root's context there. */
#include <stdlib.h>

#include "base/array.h"
#include "member/gateway.h"
#include "rollout.h"

const char *deploy_destination_of(struct dctl *d, const struct deploy_environment *e,
                                  const struct deploy_host *host)
{
    bool bare = e->user != NULL && strpbrk(host->destination, "@/") == NULL;
    return bare ? DEPLOY_TEXT(d, "%s@%s", e->user, host->destination) : host->destination;
}

int deploy_gateway_open(struct deploy_run *run, bool skips, struct chassis_error *err)
{
    struct dctl *d = run->d;
    const struct deploy_environment *e = &run->environment;
    int rc = chassis_error_set(err, CHASSIS_CONFIG, "all hosts of %s are skipped", e->name);
    for (size_t i = 0; i < e->n_hosts; i++) {
        const char *to = deploy_destination_of(d, e, &e->hosts[i]);
        if (skips && deploy_is_skipped(d, e->hosts[i].machine)) {
            continue;
        }
        rc = i + 1 < e->n_hosts ? machine_gateway_check(d, to, err) : 0;
        if (rc == CHASSIS_PERMISSION_DENIED) {
            dctl_printf(d->err, "dctl: warning: %s\n", chassis_error_text(err));
        }
        if (rc == 0 && machine_gateway_open(d, to, err) == 0) {
            chassis_error_clear(err);
            run->gateway = to;
            return 0;
        }
        rc = chassis_error_wrap(err, "%s has no context", e->name);
    }
    if (strstr(err->text, "No such file") != NULL) {
        return chassis_error_set(
            err, rc,
            "%s\nif dctl setup has not finished, run it again; if the platform is lost, "
            "dctl setup %s HOST --restore FILE brings it back",
            DEPLOY_TEXT(d, "%s", err->text), e->name);
    }
    return rc;
}

int deploy_enter_environment(struct dctl *d, const char *name, const char *leaving,
                             struct chassis_error *err)
{
    static const char *const overriding[] = {"DRAFT_ENDPOINT", "DRAFT_EVENTS_ENDPOINT",
                                             "DRAFT_ROUTES_ENDPOINT", "DRAFT_EXTENSIONS_ENDPOINT",
                                             "DRAFT_QUERIES_ENDPOINT"};
    struct deploy_run run = {.d = d};
    CHASSIS_TRY(deploy_environment_load(d, NULL, name, &run.environment, err));
    for (size_t i = 0; i < ARRAY_LEN(overriding); i++) {
        unsetenv(overriding[i]);
    }
    for (size_t i = 0; leaving != NULL && i + 1 < run.environment.n_hosts; i++) {
        struct deploy_host *hosts = run.environment.hosts, host = hosts[i];
        if (strcmp(host.machine, leaving) == 0) {
            hosts[i] = hosts[i + 1];
            hosts[i + 1] = host;
        }
    }
    if (run.environment.context == NULL && run.environment.n_hosts != 0) {
        return deploy_gateway_open(&run, false, err);
    }
    struct dctl_context *context = chassis_arena_zalloc(&d->arena, sizeof *context);
    if (run.environment.context != NULL) {
        CHASSIS_TRY(dctl_context_named(d, run.environment.context, context, err));
    }
    if (context->endpoint == NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "the environment %s needs a context with an endpoint, or hosts",
                                 name);
    }
    d->context = context;
    return 0;
}
