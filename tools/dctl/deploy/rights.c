#include "rights.h"

#include "cli/connect.h"
#include "deployment/rights.h"

typedef const struct chassis_yaml_node node;

static int read_list(const struct deploy_reading *r, node *list, deploy_deployment *p)
{
    if (list->kind != CHASSIS_YAML_SEQUENCE || list->n > DEPLOY_RIGHTS_MAX) {
        return deploy_key_error(
            r, list,
            "rights must be a list of at most %d texts, such as [\"consume streams orders\"]",
            DEPLOY_RIGHTS_MAX);
    }
    p->rights = chassis_arena_alloc(&r->d->arena, (list->n + 1) * sizeof *p->rights);
    for (node *n = list->first; n != NULL; n = n->next) {
        struct chassis_error why = {0};
        if (deploy_check_right(r->d, deploy_key_text(r, n), &why) != 0) {
            return deploy_key_error(r, n, "%s", chassis_error_text(&why));
        }
        p->rights[p->n_rights++] = deploy_key_text(r, n);
    }
    return 0;
}

static int check_names_apart(const struct deploy_reading *r, node *services, const char *name)
{
    for (node *n = services->first; n != NULL; n = n->next) {
        if (strncmp(n->key, name, strlen(name)) == 0 && n->key[strlen(name)] == '.') {
            return deploy_key_error(r, n,
                                    "the streams of %s would also belong to %s: rename one of "
                                    "them, or set isolate: false",
                                    n->key, name);
        }
    }
    return 0;
}

int deploy_read_rights(const struct deploy_reading *r, node *services)
{
    const struct deploy_environment *e = r->environment;
    char **names = chassis_arena_alloc(&r->d->arena, e->n_services * sizeof *names);
    size_t i = 0;
    for (node *n = services->first; n != NULL; n = n->next, i++) {
        deploy_deployment *p = e->services[i].settings;
        node *list = chassis_yaml_get(n, "rights");
        names[i] = p->service;
        if (list != NULL) {
            CHASSIS_TRY(read_list(r, list, p));
        }
        if (p->isolate) {
            CHASSIS_TRY(check_names_apart(r, services, p->service));
            p->environment_services = names;
            p->n_environment_services = e->n_services;
        }
    }
    return 0;
}

void deploy_review_rights(struct dctl *d, const char *blueprints, const deploy_deployment *p,
                          const struct deploy_targets *targets)
{
    const deploy_state **states =
        chassis_arena_alloc(&d->arena, (targets->n + 1) * sizeof(deploy_state *));
    struct chassis_error err = {0};
    for (size_t i = 0; i < targets->n; i++) {
        if (targets->items[i].report == NULL) {
            return; /* it may run anything */
        }
        states[i] = targets->items[i].report->state;
    }
    if ((dctl_client_at(d, blueprints, &err) != 0 ||
         deploy_settle_rights(d, p->service, states, targets->n, &err) != 0) &&
        (p->isolate || p->n_rights != 0)) {
        dctl_printf(d->err,
                    "dctl: warning: %s keeps its former rights until the next dctl deploy: %s\n",
                    p->service, chassis_error_text(&err));
    }
}
