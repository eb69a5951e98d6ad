/* The systemd units of deployed services, as text. It is pure.
 *
 * Invariants: of the service's configuration, only paths appear in a unit. Users' text is escaped.
 * Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_APPS_UNIT_H
#define DCTL_APPS_UNIT_H

#include "deployment/deployment.h"

#define APP_UNIT_PREFIX   "draft-app-"
#define APP_VERIFY_PREFIX "draft-verify-"

enum app_unit_kind {
    APP_UNIT_SERVE,
    APP_UNIT_CHECK, /* prints the configuration and ends */
    APP_UNIT_MIGRATE,
    APP_UNIT_RESTORE, /* of a replicated service, from APP_CHECKPOINT */
    APP_UNIT_EXEC,    /* runs a command with the standard files of this process */
};

/* What a unit takes from its machine. */
struct app_machine {
    const char *const *variables;    /* the names in machine.env; ends with NULL */
    bool blueprint, catalyst;        /* are installed */
    bool small;                      /* the package draft-small is installed */
    const char *operators;           /* "a,b" of Blueprint's configuration; NULL = none */
    const char *user;                /* NULL = APP_USER */
    const char *const *secret_files; /* one for each secret of the deployment */
    const char *host, *local_host;   /* where others reach a service, and where this machine does */
    const deploy_command *command;   /* of APP_UNIT_EXEC */
    bool new_cluster;                /* the service has the file APP_NEW_CLUSTER */
};

/* "orders@8", "orders@check": of the unit and of its files in APP_RUN. */
const char *app_unit_stem(struct dctl *d, const deploy_deployment *deployment,
                          enum app_unit_kind kind);
/* "draft-app-orders@8.service". */
const char *app_unit_name(struct dctl *d, const deploy_deployment *deployment,
                          enum app_unit_kind kind);
/* The folder of the unpacked release. */
const char *app_release_folder(struct dctl *d, const deploy_deployment *deployment);
/* The file that keeps the deployment's unit from starting while its release is damaged, or its
 * data are missing. */
const char *app_damage_mark(struct dctl *d, const deploy_deployment *deployment);
/* Whether the machine knows a Blueprint. */
bool app_has_platform(const struct app_machine *machine);
/* Where the unit of a folder says whether it is registered. */
const char *app_status_file(struct dctl *d, const deploy_deployment *deployment);
/* Whether the machine has TLS, and the configuration names no certificate of its own. */
bool app_needs_certificate(struct dctl *d, const struct app_machine *machine,
                           const deploy_deployment *deployment);
/* The deployment must be valid. */
const char *app_unit_text(struct dctl *d, const struct app_machine *machine,
                          const deploy_instance *instance, enum app_unit_kind kind);
/* Of the unit APP_VERIFY_PREFIX STEM, which runs before each start of the deployment's own. It reads
 * the deployment from APP_RUN/STEM.json. */
const char *app_verify_unit_text(struct dctl *d, const deploy_deployment *deployment);

#endif
