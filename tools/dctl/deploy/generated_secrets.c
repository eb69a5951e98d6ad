/* The secrets of `generated_secrets`, which only the machines keep, and reading a secret back. */
#include <unistd.h>

#include "apps/apps.h"
#include "base/base64.h"
#include "base/prng.h"
#include "base/view.h"
#include "rollout.h"

enum { RANDOM_BYTES = 32, READ_MS = 60000 };

/* The value is empty if the machine has none. */
static int fetch_secret(struct dctl *d, const struct deploy_machine *m, const char *service,
                        const char *name, struct chassis_view *ret_value, struct chassis_error *err)
{
    const char *path = DEPLOY_TEXT(d, APP_FOLDERS "/%s/secrets/%s", service, name);
    struct host_ssh ssh = {
        .command = DEPLOY_TEXT(d, "sh -c 'if test -e %s; then base64 -w0 %s; fi'", path, path),
        .limit_ms = READ_MS};
    struct chassis_buf value = {0};
    CHASSIS_TRY(deploy_ssh(d, m, &ssh, err));
    if (!base64_decode(chassis_view_str(ssh.printed), BASE64_LENIENT, &value)) {
        chassis_buf_fini(&value);
        return chassis_error_set(err, CHASSIS_MALFORMED, "%s has sent no base64", m->name);
    }
    *ret_value = chassis_arena_take(&d->arena, &value);
    return 0;
}

static struct chassis_view generate_value(struct dctl *d)
{
    uint8_t bytes[RANDOM_BYTES];
    struct chassis_buf text = {0};
    chassis_base_random_bytes(bytes, sizeof bytes);
    for (size_t i = 0; i < sizeof bytes; i++) {
        chassis_buf_printf(&text, "%02x", bytes[i]);
    }
    return chassis_arena_take(&d->arena, &text);
}

/* Gives the machines that lack the secret the value of another, or else a new one. */
static int provide_secret(const struct deploy_rollout *r, const char *name,
                          struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    const char *service = r->deployment->service, *skipped = NULL;
    const char *command =
        DEPLOY_TEXT(d, "dctl deploy secret %s %s %s", r->run->environment.name, service, name);
    struct host_ssh store = {.command =
                                 DEPLOY_TEXT(d, "dctl machine store-secret %s %s", service, name)};
    bool *lacks = chassis_arena_zalloc(&d->arena, r->targets.n * sizeof *lacks);
    for (size_t i = 0; i < r->targets.n; i++) {
        const struct deploy_target *t = &r->targets.items[i];
        struct chassis_view value = {0};
        if (t->report == NULL) {
            skipped = t->machine.name;
            continue;
        }
        CHASSIS_TRY(fetch_secret(d, &t->machine, service, name, &value, err));
        lacks[i] = t->wanted && value.len == 0;
        if (value.len != 0 && (store.input.len == 0 || t->report->state->good != NULL)) {
            store.input = value;
        }
    }
    if (store.input.len == 0 && skipped != NULL && r->history.n != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the secret '%s' may be on %s, which is skipped: set it with %s",
                                 name, skipped, command);
    }
    if (store.input.len == 0) {
        store.input = generate_value(d);
        deploy_say(r->run, "secret      %s is new; to read it, run %s --show", name, command);
    }
    for (size_t i = 0; i < r->targets.n; i++) {
        if (lacks[i]) {
            CHASSIS_TRY(deploy_ssh(d, &r->targets.items[i].machine, &store, err));
        }
    }
    return 0;
}

int deploy_provide_secrets(const struct deploy_rollout *r, struct chassis_error *err)
{
    if (r->blobs == NULL || r->plan.n_wanted == 0) { /* a rollback or a restart changes no secret */
        return 0;
    }
    for (size_t i = 0; i < r->service->n_generated_secrets; i++) {
        CHASSIS_TRY(provide_secret(r, r->service->generated_secrets[i], err));
    }
    return 0;
}

int deploy_show_secret(struct deploy_run *run, const char *name, struct chassis_error *err)
{
    struct dctl *d = run->d;
    const struct deploy_service *service = run->environment.services;
    for (size_t i = 0; i < run->n_machines; i++) {
        const struct deploy_machine *m = &run->machines[i];
        struct chassis_view value = {0};
        if (!deploy_service_wants(service, m->name) || deploy_is_skipped(d, m->name)) {
            continue;
        }
        CHASSIS_TRY(fetch_secret(d, m, service->settings->service, name, &value, err));
        if (value.len == 0) {
            continue;
        }
        if (d->format != DCTL_TABLE) {
            dctl_add_view(&d->arena, run->records, NULL, value);
        } else if (isatty(fileno(d->out))) {
            dctl_printf(d->out, "%s\n", (const char *)value.data);
        } else {
            fwrite(value.data, 1, value.len, d->out);
        }
        return 0;
    }
    return chassis_error_set(err, CHASSIS_NOT_FOUND, "no machine of %s has the secret '%s' yet",
                             service->settings->service, name);
}
