/* Sends a secret to the machines, and notes for dctl status which values are pending. */
#include <chassis/message.h>

#include "base/text.h"
#include "member/member.h"
#include "rollout.h"

typedef Draft__Deploy__V1__PendingSecrets pending_secrets;

static int note(struct deploy_run *run, const char *name, bool pending, struct chassis_error *err)
{
    struct dctl *d = run->d;
    const char *service = run->environment.services->settings->service;
    struct chassis_view stored = {0};
    void *message;
    int rc = machine_record_get(d, DEPLOY_TYPE(pending_secrets)->name, service, &stored, err);
    if ((rc != 0 && rc != CHASSIS_NOT_FOUND) ||
        chassis_decode(DEPLOY_TYPE(pending_secrets), stored, &d->arena, &message, err) != 0) {
        return dctl_code_of(err);
    }
    const pending_secrets *before = message;
    pending_secrets *after = DEPLOY_NEW(d, pending_secrets);
    for (size_t i = 0; i < before->n_names; i++) {
        if (strcmp(before->names[i], name) != 0) {
            deploy_add_line(d, &after->names, &after->n_names, before->names[i]);
        }
    }
    if (pending) {
        deploy_add_line(d, &after->names, &after->n_names, name);
    }
    return after->n_names == before->n_names ? 0
                                             : machine_record_set(d, service, &after->base, err);
}

static int send_to(struct deploy_run *run, const struct deploy_machine *m, const char *name,
                   struct chassis_view value, bool *any_pending, struct chassis_error *err)
{
    struct dctl *d = run->d;
    const char *command = DEPLOY_TEXT(d, "dctl machine store-secret %s %s",
                                      run->environment.services->settings->service, name);
    struct host_ssh ssh = {.command = DEPLOY_TEXT(d, "%s --pending", command), .input = value};
    int rc = deploy_ssh(d, m, &ssh, err);
    if (rc != 0 && strstr(err->text, "no option '--pending'") != NULL) {
        dctl_printf(d->err, "dctl: warning: %s has dctl 0.6, which does not keep the old value\n",
                    m->name);
        ssh.command = command;
        rc = deploy_ssh(d, m, &ssh, err);
    }
    if (rc != 0) {
        return rc;
    }
    bool pending = strcmp(ssh.printed, "pending") == 0;
    deploy_say(run, "%s  stored%s", m->name, pending ? " for the next deployment" : "");
    dctl_add_text(&d->arena, run->records, NULL, m->name);
    *any_pending |= pending;
    return 0;
}

/* A machine that fails does not keep the others from getting the secret. */
int deploy_send_secret(struct deploy_run *run, const char *name, struct chassis_view value,
                       struct chassis_error *err)
{
    int exit_code = DCTL_OK;
    bool pending = false;
    if (run->environment.services->settings->program != NULL && chassis_text_is_marked(value)) {
        dctl_printf(run->d->err,
                    "dctl: warning: the secret begins with a byte-order mark, and is stored as it "
                    "is: if it is text, save it as UTF-8 without that mark, and store it again\n");
    }
    for (const struct deploy_machine *m = run->machines; m != run->machines + run->n_machines;
         m++) {
        struct chassis_error why = {0};
        if (deploy_service_wants(run->environment.services, m->name) &&
            !deploy_is_skipped(run->d, m->name) &&
            send_to(run, m, name, value, &pending, &why) != 0) {
            exit_code = dctl_fail(run->d, &why);
        }
    }
    if ((pending || exit_code == DCTL_OK) && note(run, name, pending, err) != 0) {
        return chassis_error_wrap(err, "the secret is stored, but Blueprint has not noted that");
    }
    return exit_code;
}

int deploy_forget_secrets(struct deploy_rollout *r, struct chassis_error *err)
{
    for (size_t i = 0; i < r->targets.n; i++) {
        if (r->targets.items[i].wanted && r->targets.items[i].report == NULL) {
            return 0; /* a skipped machine still has the old values */
        }
    }
    const struct deploy_change none = {DEPLOY_TYPE(pending_secrets), r->deployment->service, NULL};
    return r->deployment->restores == 0 ? deploy_lock_write(r->run->lock, &none, 1, err) : 0;
}
