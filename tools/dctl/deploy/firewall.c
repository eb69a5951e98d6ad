/* What a deployment says about the ports of a program. The machines close them: see apps/firewall.h. */
#include "rollout.h"

static const char *explain_open_port(struct dctl *d, const deploy_instance *instance)
{
    if (instance->n_firewall_problems != 0) {
        return instance->firewall_problems[0];
    }
    return DEPLOY_TEXT(d, "with dctl 0.8.0 or later there, dctl deploy restart %s %s closes it",
                       instance->deployment->environment, instance->deployment->service);
}

void deploy_announce_firewall(const struct deploy_rollout *r)
{
    const deploy_deployment *p = r->deployment;
    for (size_t i = 0; p->program != NULL && !p->program->open_ports && i < r->targets.n; i++) {
        const struct deploy_target *t = &r->targets.items[i];
        if (t->action != DEPLOY_SWITCH) {
            continue;
        }
        const deploy_instance *good = t->report->state->good;
        /* A new worker has no port that anybody would miss. */
        if (good != NULL ? !good->closed_ports : p->program->check[0] != '\0') {
            deploy_say(r->run,
                       "firewall    closing the ports of %s to all but the machines; "
                       "open_ports: true keeps them open",
                       p->service);
            return;
        }
    }
}

void deploy_review_ports(const struct deploy_rollout *r)
{
    const deploy_program *program = r->deployment->program;
    for (size_t i = 0; program != NULL && program->check[0] != '\0' && i < r->targets.n; i++) {
        const struct deploy_target *t = &r->targets.items[i];
        const deploy_instance *good = t->report != NULL ? t->report->state->good : NULL;
        if (good == NULL) {
            continue;
        }
        /* The problem of an earlier deployment may have been solved. */
        bool failed = t->action == DEPLOY_SWITCH && good->n_firewall_problems != 0;
        if (failed || (!good->closed_ports && !program->open_ports)) {
            deploy_say(r->run, "warning     port %u of %s is open to anybody: %s", good->port,
                       t->machine.name, explain_open_port(r->run->d, good));
        } else if (good->closed_ports && program->open_ports) {
            deploy_say(r->run, "firewall    port %u of %s stays closed until a changed deployment",
                       good->port, t->machine.name);
        }
    }
}
