/* An environment without a context reaches its platform through a machine, with root's context there. */
#include "member/gateway.h"
#include "rollout.h"

const char *deploy_destination_of(struct dctl *d, const struct deploy_environment *e,
                                  const struct deploy_host *host)
{
    bool bare = e->user != NULL && strpbrk(host->destination, "@/") == NULL;
    return bare ? DEPLOY_TEXT(d, "%s@%s", e->user, host->destination) : host->destination;
}

int deploy_gateway_open(struct deploy_run *run, struct chassis_error *err)
{
    struct dctl *d = run->d;
    const struct deploy_environment *e = &run->environment;
    int rc = chassis_error_set(err, CHASSIS_CONFIG, "all hosts of %s are skipped", e->name);
    for (size_t i = 0; i < e->n_hosts; i++) {
        const char *to = deploy_destination_of(d, e, &e->hosts[i]);
        if (deploy_is_skipped(d, e->hosts[i].machine)) {
            continue;
        }
        if (machine_gateway_open(d, to, err) == 0) {
            chassis_error_clear(err);
            run->gateway = to;
            return 0;
        }
        rc = chassis_error_wrap(err, "%s has no context", e->name);
    }
    return rc;
}
