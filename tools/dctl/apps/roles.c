#include "roles.h"

#include "deployment/rights.h"
#include "internal.h"

enum { CALL_MS = 10000, ROLLBACK_CALL_MS = 3000 };

static bool has_own_role(const deploy_deployment *p)
{
    return p->isolate || p->n_rights != 0;
}

/* Makes a second dctl, which is an operator by the machine's certificate or as root on loopback. It needs
 * close_blueprint also after a failure. */
static int open_blueprint(const struct dctl *d, uint32_t timeout_ms, struct dctl *own,
                          struct chassis_error *err)
{
    *own = (struct dctl){
        .command = d->command, .out = d->out, .err = d->err, .timeout_ms = timeout_ms};
    chassis_arena_init(&own->arena, NULL, 0, 0);
    const char *entrypoint = machine_env_get(own, "DRAFT_SERVICE_ENTRYPOINT");
    bool has_tls = machine_env_get(own, "DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE") != NULL;
    machine_call_with(own, has_tls ? MACHINE_TLS : NULL, NULL);
    return dctl_client_at(own, entrypoint != NULL ? entrypoint : "127.0.0.1:2221", err);
}

static void close_blueprint(struct dctl *own)
{
    chassis_client_free(own->client);
    chassis_arena_fini(&own->arena);
}

int app_grant_rights(struct dctl *d, const deploy_deployment *p, const deploy_instance *good,
                     struct chassis_error *err)
{
    const struct app_machine machine = app_machine_read(d);
    bool has_certificate = app_needs_certificate(d, &machine, p);
    bool joins_unisolated = machine_env_get(d, "DRAFT_RAFT_NODE_ID") != NULL &&
                            (good == NULL || good->deployment->isolate);
    if (!app_has_platform(&machine) || !(has_own_role(p) || joins_unisolated)) {
        return 0;
    }
    struct chassis_error why = {0};
    struct dctl own;
    int rc = open_blueprint(d, p->restores != 0 ? ROLLBACK_CALL_MS : CALL_MS, &own, &why);
    if (rc == 0) {
        rc = deploy_grant_rights(&own, p, !has_certificate, &why);
    }
    close_blueprint(&own);
    if (rc == 0 || !has_own_role(p)) {
        return 0;
    }
    chassis_error_wrap(&why, "grant the rights of %s", p->service);
    if (p->restores == 0 && (rc == CHASSIS_INVALID_ARGUMENT || rc == CHASSIS_FAILED_PRECONDITION ||
                             rc == CHASSIS_RESOURCE_EXHAUSTED)) {
        *err = why;
        return rc;
    }
    dctl_printf(d->err, "dctl: warning: %s\n", chassis_error_text(&why));
    return 0;
}

void app_settle_rights(struct dctl *d, const char *service)
{
    const struct app_machine machine = app_machine_read(d);
    struct chassis_error err = {0};
    deploy_state *state;
    if (!machine.blueprint || app_state_read(d, service, &state, &err) != 0) {
        return; /* another machine's Blueprint may serve further boards, with other updates */
    }
    bool had_role = false;
    for (deploy_instance **i = app_state_instances(d, state); *i != NULL; i++) {
        had_role = had_role || has_own_role((*i)->deployment);
    }
    if (!had_role) {
        return;
    }
    struct dctl own;
    if (open_blueprint(d, CALL_MS, &own, &err) != 0 ||
        deploy_settle_rights(&own, service, &(const deploy_state *){state}, 1, &err) != 0) {
        dctl_printf(d->err, "dctl: warning: %s keeps its former rights: %s\n", service,
                    chassis_error_text(&err));
    }
    close_blueprint(&own);
}
