/* Reading the keys of an environment in a draft.yaml.
 *
 * Invariants: every error is CHASSIS_CONFIG, with file and line. A reader of one key leaves the
 * default if the key is missing.
 * Threads: the main thread. Ownership: results live in dctl->arena.
 */
#ifndef DCTL_DEPLOY_KEYS_H
#define DCTL_DEPLOY_KEYS_H

#include "config/yaml.h"
#include "environment.h"

enum { DEPLOY_NAMES_MAX = 256 };

struct deploy_reading {
    struct dctl *d;
    const char *file;
    struct deploy_environment *environment;
    struct chassis_error *err;
};

int deploy_key_error(const struct deploy_reading *r, const struct chassis_yaml_node *n,
                     const char *format, ...) CHASSIS_PRINTF(3, 4);
/* Refuses keys that `known` lacks. It ends with NULL; NULL = any keys. */
int deploy_check_map(const struct deploy_reading *r, const struct chassis_yaml_node *map,
                     const char *const *known);
/* "" for a list, a map or null, which no key takes as its text. */
char *deploy_key_text(const struct deploy_reading *r, const struct chassis_yaml_node *n);
int deploy_read_text(const struct deploy_reading *r, const struct chassis_yaml_node *map,
                     const char *key, const char **value);
int deploy_read_bool(const struct deploy_reading *r, const struct chassis_yaml_node *map,
                     const char *key, protobuf_c_boolean *value);
int deploy_read_duration(const struct deploy_reading *r, const struct chassis_yaml_node *map,
                         const char *key, uint64_t *value_ms);
/* The list ends with NULL. */
int deploy_read_names(const struct deploy_reading *r, const struct chassis_yaml_node *list,
                      char ***ret_names, size_t *ret_n);

/* route_key.c: sets `route` and `route_fields`. */
int deploy_read_route(const struct deploy_reading *r, const struct chassis_yaml_node *service,
                      deploy_program *program);

/* service.c: reads one entry of `services`. */
int deploy_read_service(const struct deploy_reading *r, const struct chassis_yaml_node *n,
                        struct deploy_service *s);

#endif
