/* Deployments: the messages of draft/deploy/v1/deploy.proto, their validation and their JSON.
 *
 * Invariants: every text of a valid deployment but `config` and `program` is safe in a path and in a unit.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_DEPLOY_DEPLOYMENT_H
#define DCTL_DEPLOY_DEPLOYMENT_H

#include "dctl.h"
#include "draft/deploy/v1/deploy.pb-c.h"
#include "proto/new.h"

typedef Draft__Deploy__V1__Deployment deploy_deployment;
typedef Draft__Deploy__V1__Program deploy_program;
typedef Draft__Deploy__V1__Command deploy_command;
typedef Draft__Deploy__V1__Image deploy_image;
typedef Draft__Deploy__V1__Blob deploy_blob;
typedef Draft__Deploy__V1__Instance deploy_instance;
typedef Draft__Deploy__V1__Result deploy_result;
typedef Draft__Deploy__V1__State deploy_state;
typedef Draft__Deploy__V1__Report deploy_report;
typedef Draft__Deploy__V1__Record deploy_record;
typedef Draft__Deploy__V1__Summary deploy_summary;
typedef Draft__Deploy__V1__Outcome deploy_outcome;
typedef Draft__Deploy__V1__Status deploy_status;

#define DEPLOY_TYPE(name)    (&draft__deploy__v1__##name##__descriptor)
#define DEPLOY_NEW(d, name)  chassis_message_new(&(d)->arena, DEPLOY_TYPE(name))
#define DEPLOY_OUTCOME(name) DRAFT__DEPLOY__V1__OUTCOME__OUTCOME_##name
#define DEPLOY_STATUS(name)  DRAFT__DEPLOY__V1__STATUS__STATUS_##name
#define DEPLOY_TEXT          DCTL_TEXT

#define DEPLOY_PLATFORM "platform" /* stands for Draft's own services in the history */
/* In a machine's messages, for the file that only the deployer knows. */
#define DEPLOY_CONFIG_NAME "<config>"

enum {
    DEPLOY_CONFIG_MAX = 64 << 10, /* bytes */
    DEPLOY_SECRETS_MAX = 64,
    DEPLOY_SECRET_MAX = 64 << 10, /* bytes */
    DEPLOY_HTTP_OFFSET = 1,       /* of the HTTP port from the gRPC port */
    DEPLOY_ADMIN_OFFSET = 101,
    DEPLOY_WAIT_MAX_MS = 3600 * 1000, /* of `ready_within` and `watch` */
    DEPLOY_DRAIN_DEFAULT_MS = 30000,  /* this very value means that `drain` is not set */
    DEPLOY_DRAIN_MAX_MS = 600 * 1000,
    DEPLOY_EXEC_MS = 24 * 3600 * 1000,
    DEPLOY_MIN_CALLS_MS = 600 * 1000, /* the wait for `min_calls` */
};

/* Of a service, an environment or a secret. */
bool deploy_is_name(const char *text);
/* Whether instances with these gRPC ports would have a port in common. */
bool deploy_ports_collide(uint32_t a, uint32_t b);
/* What is wrong with the fields that a draft.yaml sets; NULL = nothing. */
const char *deploy_problem_of_settings(const deploy_deployment *deployment);
/* CHASSIS_INVALID_ARGUMENT. The number may be 0. */
int deploy_validate(struct dctl *d, const deploy_deployment *deployment, struct chassis_error *err);
/* Parses and validates. A field of a later release is refused. */
int deploy_parse(struct dctl *d, struct chassis_view json, deploy_deployment **ret_deployment,
                 struct chassis_error *err);
/* Any of the messages as one line of JSON. Its texts must be UTF-8. */
const char *deploy_json(struct dctl *d, const void *message);
/* A shallow copy of any of the messages. */
void *deploy_copy(struct dctl *d, const void *message);
/* Equal for deployments that run the same program in the same way, whatever their numbers. */
char *deploy_digest(struct dctl *d, const deploy_deployment *deployment);
bool deploy_same(struct dctl *d, const deploy_deployment *a, const deploy_deployment *b);
/* "0.1.0+3f9c2a71d0be". */
const char *deploy_release_name(struct dctl *d, const deploy_deployment *deployment);
/* NULL after an error, which names the architectures that there are. */
const deploy_image *deploy_image_of(const deploy_deployment *deployment, const char *architecture,
                                    struct chassis_error *err);
bool deploy_has_migration_step(const deploy_instance *instance);
/* The host of a program's route; "" = none. */
const char *deploy_route_host(struct dctl *d, const deploy_program *program);
/* 0 for NULL. */
uint64_t deploy_number_of(const deploy_instance *instance);
/* "switched", "done". */
const char *deploy_outcome_word(deploy_outcome outcome);
const char *deploy_status_word(deploy_status status);
/* Appends a copy of untrusted text, as one line of UTF-8, to a repeated field. */
void deploy_add_line(struct dctl *d, char ***lines, size_t *n, const char *text);
/* A copy of the text, with `to` for each `from`. */
const char *deploy_replace(struct dctl *d, const char *text, const char *from, const char *to);

/* The keys of a YAML configuration, each as the variable that would set it. */
struct deploy_key {
    const char *variable; /* "DRAFT_SERVICE_ENV"; NULL ends a list */
    const char *value;    /* a list is joined by commas */
};
int deploy_keys_read(struct dctl *d, const char *yaml, const char *name,
                     const struct deploy_key **ret_keys, struct chassis_error *err);
/* NULL if it is not set. */
const char *deploy_key_value(const struct deploy_key *keys, const char *variable);

#endif
