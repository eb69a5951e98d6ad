/* Tells Blueprint of damaged states and releases, which dctl status cannot see from outside. A running
 * instance shows no sign of them until its next start. */
#include <unistd.h>

#include "core/registry/key_value/v1/key_value.chassis.h"
#include "data.h"
#include "deployment/history.h"
#include "internal.h"
#include "os/os.h"
#include "restored.h"

/* NULL if there is none. */
static const char *damage_of(struct dctl *d, const char *service)
{
    struct chassis_error why = {0};
    deploy_state *state;
    if (app_state_read(d, service, &state, &why) != 0) {
        return DEPLOY_TEXT(d, "%s", chassis_error_text(&why));
    }
    if (state->good == NULL) {
        return NULL;
    }
    if (app_data_check(d, service, &why) != 0) {
        return DEPLOY_TEXT(d, "%s", chassis_error_text(&why));
    }
    const deploy_deployment *p = state->good->deployment;
    enum release_layer first = p->machine_libraries ? RELEASE_PROGRAM : RELEASE_LIBRARIES;
    return release_verify_unpacked(d, app_release_folder(d, p), service, first, &why) != 0
               ? DEPLOY_TEXT(d, "%s", chassis_error_text(&why))
               : NULL;
}

/* It reads first, so that a healthy machine writes nothing. */
static int withdraw(struct dctl *d, const char *key, struct chassis_error *err)
{
    Core__Registry__KeyValue__V1__DeleteRequest req =
        CORE__REGISTRY__KEY_VALUE__V1__DELETE_REQUEST__INIT;
    Core__Registry__KeyValue__V1__DeleteResponse *res;
    struct chassis_view stored;
    req.key = DEPLOY_TEXT(d, "%s", key);
    req.value = deploy_any(d, DEPLOY_TYPE(damage), NULL);
    int rc = machine_record_get(d, DEPLOY_TYPE(damage)->name, key, &stored, err);
    if (rc == 0) {
        rc = DCTL_WRITE(d, key_value_delete, &req, &res, err);
    }
    return rc == CHASSIS_NOT_FOUND ? 0 : rc;
}

static int report(struct dctl *d, const char *service, const char *machine, const char *reason,
                  struct chassis_error *err)
{
    const char *key = deploy_damage_key(d, service, machine);
    if (machine_call_as_self(d, err) != 0) {
        return dctl_code_of(err);
    }
    if (reason == NULL) {
        return withdraw(d, key, err);
    }
    Draft__Deploy__V1__Damage *damage = DEPLOY_NEW(d, damage);
    char **lines = NULL;
    size_t n = 0;
    deploy_add_line(d, &lines, &n, reason);
    damage->service = DEPLOY_TEXT(d, "%s", service);
    damage->machine = DEPLOY_TEXT(d, "%s", machine);
    damage->reason = lines[0];
    return machine_record_set(d, key, &damage->base, err);
}

/* Files change during a step, such as the one at boot. It cannot take the lock, because its unit may
 * not write there. So it waits for the step, and drops what it finds if another has begun. */
void app_report_damage(struct dctl *d, const char *machine)
{
    uint64_t began_ns = chassis_os_monotonic_ns();
    /* Also the folders from which a damaged state has been removed. */
    for (const char *const *service = app_list_folder(d, APP_FOLDERS); *service != NULL;
         service++) {
        struct chassis_error err = {0};
        if (!deploy_is_name(*service) ||
            access(DEPLOY_TEXT(d, APP_FOLDERS "/%s/", *service), F_OK) != 0) {
            continue;
        }
        while (app_is_locked()) {
            if (!machine_pause(began_ns, MACHINE_PATIENCE_MS)) {
                return;
            }
        }
        /* A restore unpacks the release only when it starts the service. */
        if (app_check_restored(d, *service, &err) != 0) {
            continue;
        }
        const char *reason = damage_of(d, *service);
        if (app_is_locked()) {
            continue;
        }
        if (reason != NULL) {
            dctl_printf(d->err, "dctl: %s: %s\n", *service, reason);
        }
        if (report(d, *service, machine, reason, &err) != 0) {
            dctl_printf(d->err, "dctl: Blueprint has not noted the condition of %s: %s\n", *service,
                        chassis_error_text(&err));
        }
    }
}
