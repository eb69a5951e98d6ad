/* The `environments` of a draft.yaml; docs/reference/deployments.md has the keys.
 *
 * Invariants: an unknown key or a wrong value is CHASSIS_CONFIG, with file and line.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_DEPLOY_ENVIRONMENT_H
#define DCTL_DEPLOY_ENVIRONMENT_H

#include "deployment/deployment.h"
#include "release/release.h"

struct deploy_service {
    const char *const *machines; /* ends with NULL; NULL = all */
    const char *config_file;     /* NULL = none */
    bool sets_overlap;
    char **generated_secrets;
    size_t n_generated_secrets;
    deploy_deployment *settings; /* without number, release and configuration */
};

struct deploy_host {
    const char *machine, *destination;
};

struct deploy_environment {
    const char *name;
    const char *file;
    const char *root;    /* the folder of the draft.yaml */
    const char *context; /* NULL = none */
    const char *user;    /* of ssh; NULL = its own choice */
    bool has_programs;   /* one of all its services has a command */
    protobuf_c_boolean isolate;
    struct deploy_host *hosts;
    size_t n_hosts;
    struct deploy_service *services; /* in the file's order */
    size_t n_services;
};

/* `file` NULL = the nearest draft.yaml upward. */
int deploy_environment_load(struct dctl *d, const char *file, const char *name,
                            struct deploy_environment *ret_environment, struct chassis_error *err);
/* "a, b": those of the nearest draft.yaml upward. NULL if there are none. */
const char *deploy_environment_names(struct dctl *d);
bool deploy_service_wants(const struct deploy_service *service, const char *machine);
/* NULL after an error, which names the services that there are. */
const struct deploy_service *deploy_service_find(struct dctl *d, const struct deploy_environment *e,
                                                 const char *name, struct chassis_error *err);
/* Builds all releases of the project into the layout `folder`; with `has_programs` only those of
 * `services`, because each program has a build of its own. */
int deploy_build(struct dctl *d, const struct deploy_environment *e, const char *folder,
                 struct chassis_error *err);
/* The deployment of the service's release in `layout`, with the number 0. Reads the configuration
 * file. Needs neither Blueprint nor ssh. */
int deploy_make(struct dctl *d, const struct deploy_service *service,
                const struct release_layout *layout, deploy_deployment **ret_deployment,
                struct chassis_error *err);

#endif
