/* draft.yaml: what a project is and which services it runs; docs/reference/programs.md has its keys.
 *
 * Invariants: an unknown key is an error with file:line; names are unique; `after` names services of
 * the file and has no circle.
 * Threads: one at a time. Ownership: everything lives in the arena it was read into.
 */
#ifndef DCTL_PROJECT_H
#define DCTL_PROJECT_H

#include "context.h"
#include "probe/probe.h"

enum { DCTL_SERVICES_MAX = 64, DCTL_WORDS_MAX = 64, DCTL_INSTANCES_MAX = 32 };
enum { DCTL_PROBE_EVERY_MS = 100 };

enum dctl_restart {
    DCTL_RESTART_ALWAYS,
    DCTL_RESTART_ON_FAILURE,
    DCTL_RESTART_NEVER,
};

enum dctl_health {
    DCTL_HEALTH_NONE,
    DCTL_HEALTH_GRPC,
    DCTL_HEALTH_HTTP,
    DCTL_HEALTH_TCP,
};

/* Of the project or of one service. */
struct dctl_build {
    const char *command;      /* for sh -c; NULL = none */
    const char *const *watch; /* patterns, see stamp.h; ends with NULL */
};

struct dctl_service {
    const char *name, *domain, *directory;
    const char *const *argv;        /* ends with NULL */
    const char *const *environment; /* "A=b" beyond that of dctl; ends with NULL */
    enum dctl_restart restart;
    enum dctl_health health;
    const char *health_url;
    const char *health_address; /* "host:port" */
    const char *health_path;    /* HTTP: "/readyz" */
    const struct health_probe
        *registered_probe; /* without `health`: the check of `register`, or NULL */
    uint64_t after;        /* bit i: service i must be healthy first */
    unsigned instances;
    bool auto_ports; /* free ports, and health by the port file */
    bool once;       /* a set-up step; `restart` is NEVER */
    struct dctl_build build;
    /* The arguments of dctl that come before the command, up to "--". NULL = it runs by itself. */
    const char *const *registration;
};

struct dctl_project {
    struct dctl_context context; /* root is the folder of the file */
    struct dctl_service services[DCTL_SERVICES_MAX];
    unsigned n_services;
    const char *const *environment; /* of the top; each service has it too. NULL = no such key */
    struct dctl_build build;
};

/* Sets the fields about health, which borrow `url`. False if it is no URL of a health check. */
bool dctl_health_parse(struct chassis_arena *arena, const char *url, struct dctl_service *s);
/* Sets `registered_probe` from the map `register`, if that has a check which can be probed. */
struct chassis_yaml_node;
void dctl_health_from_registration(struct chassis_arena *arena, const struct chassis_yaml_node *map,
                                   struct dctl_service *s);
/* The probe for a service that has a `health`. The caller adds `executor` and `done`. */
struct health_probe dctl_health_probe(const struct dctl_service *s);
/* CHASSIS_CONFIG with file and line. */
int dctl_project_load(struct chassis_arena *arena, const char *file, struct dctl_project *ret,
                      struct chassis_error *err);
/* Reads only the context, not the services. */
int dctl_project_context(struct chassis_arena *arena, const char *file, struct dctl_context *ret,
                         struct chassis_error *err);

/* Sets `argv` and `environment` of a service that has its name, from a map with these keys. */
struct chassis_yaml_node;
int dctl_service_read_command(struct chassis_arena *arena, const char *file,
                              const struct chassis_yaml_node *map, struct dctl_service *s,
                              struct chassis_error *err);
/* Whether the words start a shell with -c, which replaces variables itself. */
bool dctl_runs_a_script(const char *const *argv);

/* environment.c */
/* `base` with the variables of `over`, which win. All three end with NULL. */
const char *const *dctl_environment_merge(struct chassis_arena *arena, const char *const *base,
                                          const char *const *over);
/* Puts the project's variables and what `dctl run` adds below the service's own. */
void dctl_service_complete(struct chassis_arena *arena, const struct dctl_project *p,
                           struct dctl_service *s);
/* The file that a program on the chassis would read. It need not exist. */
const char *dctl_service_config_file(struct chassis_arena *arena, const struct dctl_service *s);

/* The service's command, with `program` as its first word. `dctl` runs one that is registered. */
const char *const *dctl_service_words(struct chassis_arena *arena, const struct dctl_service *s,
                                      const char *program, const char *dctl);

#define DCTL_SYSTEM_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
/* PATH of the service's `environment`; NULL without. */
const char *dctl_service_path(const struct dctl_service *s);
/* The data directory that its command or its `environment` names; NULL without. */
const char *dctl_service_data(struct chassis_arena *arena, const struct dctl_service *s);
/* Whether a flag, a variable or its configuration file gives the key a value. */
bool dctl_service_sets(struct chassis_arena *arena, const struct dctl_service *s, const char *key);
/* Its program, looked for in that PATH, in the folder `platform`, then in dctl's PATH; else NULL. */
const char *dctl_service_program(struct chassis_arena *arena, const struct dctl_service *s,
                                 const char *platform);

#endif
