/* An installed platform: the configuration and certificates of this machine, and the members.
 *
 * Invariants: a step first looks at what is so, and files are replaced whole. So a command that was
 * interrupted is run again. Names and hosts are validated where they come in, and reach no shell.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MEMBER_H
#define DCTL_MEMBER_H

#include <sys/types.h>

#include "cli/connect.h"
#include "cli/context.h"
#include "draft/cluster/v1/cluster.chassis.h"
#include "host/files.h"
#include "host/run.h"
#include "host/systemd.h"

#define MACHINE_ETC      "/etc/draft"
#define MACHINE_ENV      MACHINE_ETC "/machine.env"
#define MACHINE_TLS      MACHINE_ETC "/machine" /* a link to the folder with the three TLS files */
#define MACHINE_NOTIFY   MACHINE_ETC "/notify.json"
#define MACHINE_SITE     MACHINE_ETC "/site"
#define MACHINE_OPERATOR MACHINE_ETC "/operator" /* root's context */
/* The authority's key, from before the first certificate until Blueprint has it. */
#define MACHINE_PENDING_KEY MACHINE_ETC "/authority.key.pending"
/* In the draft.yaml of a context that dctl machine has made. */
#define MACHINE_ENDPOINT_MARK " # dctl machine keeps this line up to date"

/* The services make streams and groups at each other. So every machine's certificate begins with
 * this name, which is among the peers. That of an invitation does not. */
#define MACHINE_HOLDER "draft-machine"

#define MACHINE_TEXT DCTL_TEXT

/* In the order of their start. All but the last are replicated. */
enum machine_service {
    MACHINE_BLUEPRINT,
    MACHINE_CATALYST,
    MACHINE_DRACO,
    MACHINE_DRASI,
    MACHINE_FUSE,
    MACHINE_SERVICES,
};
enum { MACHINE_CLUSTERS = MACHINE_FUSE, MACHINE_PATIENCE_MS = 120000 };
extern const char *const machine_services[MACHINE_SERVICES];

struct machine {
    const char *name, *host;
    const char *bind; /* NULL = the host if that is an address, else all addresses */
    bool joins;       /* no service may begin a cluster there */
};
struct machine_tls {
    const char *ca, *certificate, *key; /* PEM */
};

/* --- units.c: the packaged services of this machine --- */

/* Restarts the console if it runs here, so that it reads machine.env. It is no member of anything. */
void machine_restart_console(struct dctl *d);
const char *machine_unit(struct dctl *d, enum machine_service s);
/* Fails unless we may change /etc/draft. Waits for another command that does. Close the result. */
int machine_lock(struct chassis_error *err);
/* A service's program, if it has a unit here too. Else NULL. */
const char *machine_program(struct dctl *d, enum machine_service s);
/* Makes the unit read machine.env and write `data`. With `guarded` it needs its disk, repairs
 * itself, and begins no cluster when its data are gone. Needs a daemon-reload. */
int machine_fit_unit(struct dctl *d, enum machine_service s, const char *data, bool guarded,
                     struct chassis_error *err);
bool machine_unit_is_guarded(struct dctl *d, enum machine_service s);

/* --- config.c: NAME.yaml and machine.env --- */

/* Of "NAME@HOST" and --bind. 0 or the exit code. */
int machine_parse(struct dctl *d, const char *text, struct machine *ret_machine);
int machine_validate(const struct machine *m, struct chassis_error *err);
/* Fails unless this machine can listen where the others will call it. */
int machine_check_here(const struct machine *m, struct chassis_error *err);
const char *machine_address(struct dctl *d, const char *host, const char *port);
/* Whether the list "a,b" has the item. `list` may be NULL. */
bool machine_listed(const char *list, const char *item);
/* The two parts of "host:port". */
const char *machine_host_of(struct dctl *d, const char *address);
const char *machine_port_of(const char *address);

/* What a service's program says about its configuration. */
struct machine_config {
    const char *program;
    const char *node_id, *data, *port, *secret_file, *draco_keys, *devices_secret;
    const char *draco_objects;    /* NULL = the directory is shared */
    const char *journal;          /* Catalyst's; NULL = within `data` */
    bool centre;                  /* Catalyst's: it has a port for sites */
    const char *site_file;        /* Catalyst's; NULL = the usual one, if there is any */
    const char *haproxy;          /* the program; NULL = Fuse runs none */
    const char *first_operator;   /* NULL = none is named */
    const char *peers;            /* "a,b", with MACHINE_HOLDER */
    struct machine_tls tls_files; /* paths, or NULL */
};
const char *machine_yaml(struct dctl *d, enum machine_service s);
/* Of the file `yaml`, together with machine.env if there is one. */
int machine_config_read(struct dctl *d, enum machine_service s, const char *yaml,
                        struct machine_config *ret_config, struct chassis_error *err);
/* Of Blueprint, and of the other services that are enabled here. The rest keep no `program`. */
int machine_configs_read(struct dctl *d, struct machine_config configs[MACHINE_SERVICES],
                         struct chassis_error *err);
/* Ours without DRAFT_…, and machine.env. */
char **machine_environment(struct dctl *d);
/* The same with another file of that form. */
char **machine_environment_of(struct dctl *d, const char *file);
/* NULL if machine.env or the variable is missing. */
const char *machine_env_get(struct dctl *d, const char *variable);
/* Its name in the platform, or else its host name. */
const char *machine_own_name(struct dctl *d);
/* The text of machine.env. The lists are "host:port,…"; `catalysts` may be NULL. Variables that
 * somebody has added to the present file stay. */
const char *machine_env_text(struct dctl *d, const struct machine *m, const char *peers,
                             const char *blueprints, const char *catalysts);

/* Sets the lists of Blueprint and Catalyst in machine.env to these voters, after the machine's own
 * address. NULL leaves a list as it is. */
int machine_env_set_lists(struct dctl *d, const char *blueprints, const char *catalysts,
                          struct chassis_error *err);

/* --- certificate.c --- */

/* The three --machine-… files, if given. Those that are not stay NULL. */
int machine_tls_of_options(struct dctl *d, struct machine_tls *ret_tls, struct chassis_error *err);
/* Of a folder that machine_tls_stage has made. */
struct machine_tls machine_tls_paths(struct dctl *d, const char *folder);
int machine_tls_load(struct dctl *d, const struct machine_tls *paths, struct machine_tls *ret_tls,
                     struct chassis_error *err);
/* The files fit each other and `host`. */
int machine_tls_check(const struct machine_tls *tls, const char *host, struct chassis_error *err);
/* The certificate's holder is one of `peers`. */
int machine_tls_check_holder(const struct machine_tls *tls, const char *peers,
                             struct chassis_error *err);
/* NAME.pem, NAME.key and ca.pem in the folder. */
struct machine_tls machine_holder_paths(struct dctl *d, const char *folder, const char *name);
/* With `for_services` their group can read the key. */
int machine_tls_write(const struct machine_tls *paths, const struct machine_tls *tls,
                      bool for_services, struct chassis_error *err);
/* Writes the files into a spare folder. Commit makes that the machine's, in one step. */
int machine_tls_stage(struct dctl *d, const struct machine_tls *tls, const char **ret_folder,
                      struct chassis_error *err);
int machine_tls_commit(struct dctl *d, const char *folder, struct chassis_error *err);
/* From here on, call with the files of this folder. NULL = in plain text. */
void machine_call_with(struct dctl *d, const char *folder, const char *secret_file);
/* From here on, call this machine's Blueprint with its certificate and its cluster secret. */
int machine_call_as_self(struct dctl *d, struct chassis_error *err);
/* The same with a configuration that was read before. With NULL only the certificate is used, which
 * works also while that configuration is broken. */
int machine_call_as(struct dctl *d, const struct machine_config *blueprint,
                    struct chassis_error *err);
const char *machine_secret_file(const struct machine_config *config);
/* Checks a cluster secret, which its service can replace, and returns a path at which root may read
 * it. NULL after an error. */
const char *machine_secret_pin(struct dctl *d, const char *file, struct chassis_error *err);
/* A new key, and Blueprint's certificate for it. Lifetime 0 is a year. */
int machine_sign(struct dctl *d, const char *const *names, size_t n_names, uint64_t lifetime_s,
                 struct machine_tls *ret_tls, struct chassis_error *err);
/* Writes draft.yaml for the files of the holder `name`. One that is there gets new endpoints. */
int machine_write_context(struct dctl *d, const char *folder, const char *name,
                          struct chassis_error *err);
/* Rewrites the list of endpoints in the context in use, if `dctl machine` has made it. */
void machine_update_context(struct dctl *d, const char *endpoints);

/* --- records.c. Both call the present client. --- */

/* `type` is the full name of a message. CHASSIS_NOT_FOUND. */
int machine_record_get(struct dctl *d, const char *type, const char *key,
                       struct chassis_view *ret_value, struct chassis_error *err);
int machine_record_set(struct dctl *d, const char *key, const ProtobufCMessage *message,
                       struct chassis_error *err);

/* --- acme_secret.c --- */

/* Gives Fuse the secret for the keys of automatic certificates, or a new one after the cluster secret
 * has changed. The file is Blueprint's raft.secret_file. */
int machine_acme_secret(struct dctl *d, const char *cluster_secret_file, struct chassis_error *err);
/* Lets Fuse decrypt what it will encrypt once Blueprint has this cluster secret. */
int machine_acme_secret_accept(struct dctl *d, struct chassis_view cluster_secret,
                               struct chassis_error *err);

/* --- survey.c: the platform, as registry and member tables show it --- */

typedef Draft__Cluster__V1__NodeStatus machine_member;
typedef Draft__Cluster__V1__StatusResponse machine_cluster;

struct machine_survey {
    /* Whom to ask, "host:port,…". Zero at first. NULL: the platform has no such service. */
    const char *targets[MACHINE_SERVICES];
    const char *running[MACHINE_SERVICES]; /* in the registry; NULL = none */
    machine_cluster *clusters[MACHINE_CLUSTERS];
    const char *problems[MACHINE_CLUSTERS]; /* why a cluster takes no change; NULL = it does */
    const char *others;                     /* further replicated services; NULL = none */
    bool invites; /* set by the caller: a cluster is looked for only where Blueprint has a member */
    bool elsewhere[MACHINE_SERVICES]; /* an instance was left out for that */
};
/* Fails only if the registry cannot be read. */
int machine_survey(struct dctl *d, struct machine_survey *s, struct chassis_error *err);
/* Again and again, until every cluster has a leader or `limit_ms` are over. */
int machine_survey_led(struct dctl *d, struct machine_survey *s, uint64_t limit_ms,
                       struct chassis_error *err);
/* The status at `targets`, which stay connected. */
int machine_status(struct dctl *d, const char *targets, machine_cluster **ret_cluster,
                   struct chassis_error *err);
/* NULL if there is none. `cluster` may be NULL. */
const machine_member *machine_find(const machine_cluster *cluster, const char *name);
/* Fails on a machine from before a restore or a recovery, whose certificate is still good.
 * A successor may have its name. */
int machine_check_member(struct dctl *d, const machine_cluster *blueprint,
                         struct chassis_error *err);
/* "host:port,…" of the voters: the leader, those that answer, and with `all` the rest. */
const char *machine_voters(struct dctl *d, const machine_cluster *cluster, bool all);
/* A process of the service is registered as running at this host. */
bool machine_runs(struct dctl *d, const struct machine_survey *s, enum machine_service service,
                  const char *host);
/* Why a member that answers is of no use to a majority: "is not ready". NULL = it is of use. */
const char *machine_weakness(struct dctl *d, const machine_cluster *cluster,
                             const machine_member *member);
/* The table of services and machines. `gone` (may be NULL) gets a column too. */
int machine_print(struct dctl *d, const struct machine_survey *s, const char *gone);
/* For loops that wait: pauses, and is false once `limit_ms` have passed since `began_ns`. */
bool machine_pause(uint64_t began_ns, uint64_t limit_ms);

/* --- leftovers.c: what a service could not take back. All call the present client. --- */

/* Draco's route to the process that had this raft.node-id. */
int machine_delete_draco_route(struct dctl *d, const char *node, struct chassis_error *err);
/* The registrations of all services at this host. */
int machine_remove_processes_at(struct dctl *d, const char *host, struct chassis_error *err);
/* The registrations of packaged services at loopback addresses or at the hosts `former` ("a,b"; may
 * be NULL), but for those at `host`. */
int machine_remove_former_processes(struct dctl *d, const char *host, const char *former,
                                    struct chassis_error *err);
/* One of machine_services, or the console. */
bool machine_is_packaged(const char *service);

#endif
