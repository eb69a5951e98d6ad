/* The chassis object, from inside the module. */
#ifndef CHASSIS_RUNTIME_INTERNAL_H
#define CHASSIS_RUNTIME_INTERNAL_H

#include <limits.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/assert.h"
#include "http/http.h"
#include "loop/loop.h"
#include "os/disk.h"
#include "base/host_port.h"
#include "os/future.h"
#include "os/os.h"
#include "proto/dynamic.h"
#include "platform/registry.h"
#include "platform/routing.h"
#include "rpc/access/authenticator.h"
#include "rpc/server.h"
#include "runtime/background.h"
#include "runtime/databases.h"
#include "runtime/life.h"
#include "runtime/process/process.h"
#include "runtime/runtime.h"
#include "runtime/validate.h"

enum {
    RUNTIME_SERVICES_MAX = 64,
    RUNTIME_ROUTES_MAX = 64,
    RUNTIME_TABLES_MAX = 64,
    RUNTIME_RUNNERS_MAX = 32,
    RUNTIME_INTERCEPTORS_MAX = 32,
    RUNTIME_CHECKS_MAX = 56, /* 32 for the service, the rest for the chassis */
    RUNTIME_CLOSERS_MAX = 8,
    RUNTIME_TYPES_MAX = 64,
    RUNTIME_REPOSITORIES_MAX = 8,
    RUNTIME_CLIENTS_MAX = 64,
    RUNTIME_DEFAULTS_MAX = 16,
    RUNTIME_BROKERS_MAX = 4,
    RUNTIME_SUBSCRIPTIONS_MAX = 64,
    RUNTIME_EDGE_ROUTES_MAX = 64,
    RUNTIME_SHARED_FILES_MAX = 8,
    RUNTIME_WITHDRAW_MS = 1000, /* for proxies to stop using a draining process */
};

struct runtime_repository {
    const struct chassis_repository *repository;
    const char *const *tables;
    unsigned n_tables;
    struct chassis_store *store;
};
struct runtime_broker {
    const struct chassis_broker_plugin *plugin;
    struct chassis_broker *broker; /* NULL: not configured */
};
struct runtime_subscription {
    const char *kind, *type;
    struct chassis_subscribe_options options;
    chassis_event_fn handler;
    void *data;
    struct chassis_subscription *subscription;
};
struct runtime_check {
    const char *name;
    bool (*ready)(void *data); /* this or `check` */
    enum chassis_check_state (*check)(void *data, struct chassis_buf *ret_why);
    void *data;
    enum chassis_check_state state; /* at the last poll */
    struct chassis_gauge *gauge;
    uint32_t logged_words; /* the hash of the cause that the log has */
    uint64_t logged_ns;
};

struct runtime_closer {
    void (*close)(void *data, void (*closed)(void *closed_data), void *closed_data);
    void *data;
};

struct runtime_shared_client {
    char *target;
    struct chassis_client *client;    /* one of `clients` */
    struct chassis_token_file *token; /* of the target's own; may be NULL */
};

struct runtime_stage {
    const char *name;
    int (*start)(struct chassis *c, struct chassis_error *err);
    void (*stop)(struct chassis *c); /* NULL = nothing to close */
};

/* streams.c. Only a service with streams links it. */
struct chassis_consensus_options;
struct runtime_streams_ops {
    int (*configure)(struct chassis *c, struct chassis_error *err); /* may set `machine` */
    /* If the streams are replicated: completes the options of the node, and opens it. */
    void (*set_options)(struct chassis *c, struct chassis_consensus_options *options);
    int (*open)(struct chassis *c, const struct chassis_consensus_options *options,
                struct chassis_consensus **ret_node, struct chassis_error *err);
    void (*free)(struct chassis *c);
    const char *directory; /* of the journal, after `configure` */
};

struct runtime_shared_file {
    const char *name;
    void (*path)(const struct chassis_settings *settings, void *data, char ret_path[PATH_MAX]);
    void *data;
};
/* Set in service.c, so that other services do not link it. */
struct runtime_cluster_ops {
    /* The functions of cluster.c and checks.c below, which the rest of the runtime must not name. */
    int (*open)(struct chassis *c, struct chassis_error *err);
    void (*close)(struct chassis *c);
    int (*add_services)(struct chassis *c, struct chassis_error *err);
    struct net_peers (*peers)(struct chassis *c);
    int (*start)(struct chassis *c, struct chassis_error *err);
    void (*add_node_checks)(struct chassis *c);
    void (*stop_leading)(struct chassis *c, uint64_t generation);
    void (*expire_all)(struct chassis *c);
    void (*leave)(struct chassis *c);
    void (*hand_over)(struct chassis *c);
    int (*run_survivor)(struct chassis *c);

    int (*founding_open)(struct chassis *c, struct chassis_error *err);
    void (*founding_close)(struct chassis *c);
    struct chassis_service (*service)(struct chassis *c);
    int (*describe)(void *c, struct chassis_buf *ret_answer);
    int (*join)(struct chassis *c, const char *path);
    /* repair/ */
    int (*auto_join)(struct chassis *c, struct chassis_error *err);
    int (*waiting_add_services)(struct chassis *c, struct chassis_error *err);
    bool (*give_up_data)(struct chassis *c, bool lasting, const char *why);
    void (*add_checks)(struct chassis *c);
    void (*scrub_open)(struct chassis *c);
    void (*scrub_close)(struct chassis *c);
};
/* Owner: the loop. */
struct runtime_repair {
    struct scrub *scrub;
    uint64_t cut_off_ns; /* since when a member refuses this node, and it has no leader */
    bool given_up;
    unsigned n_aside;
};

struct Draft__Cluster__V1__BackupRequest;
struct chassis_fetch_request;
/* What the command line asks of the survivor of a lost majority. */
struct runtime_survivor {
    enum { RUNTIME_SERVE, RUNTIME_LOG_END, RUNTIME_RECOVER } verb;
    const char *const *proofs;
    unsigned n_proofs;
};

struct runtime_cluster; /* cluster.c: the consensus node with its threads and transport */

struct runtime_validation {
    struct chassis_validator validators[24];
    unsigned n_validators;
    struct runtime_port {
        const char *key, *host;
        int64_t port;
    } ports[8]; /* that validators have claimed */
    unsigned n_ports;
    const struct config_optional *optional;
    bool (*optional_applies)(void);
    bool only_checks; /* --check-config */
    bool tolerates;   /* mistakes in optional sections */
    struct chassis_buf tolerated;
};

struct chassis {
    const char *name;
    bool platform; /* one of Draft's own services */
    const char *own_section;
    const struct chassis_config_pair *small_defaults;
    int argc;
    char **argv;
    struct chassis_logger *log;
    /* Of the test kit: stages in the place of those with their names, up to a NULL name. */
    const struct runtime_stage *other_stages;
    bool in_memory; /* under the test kit: nothing outside the process is used */

    /* parts added by chassis_with_* */
    struct chassis_service services[RUNTIME_SERVICES_MAX];
    unsigned n_services;
    struct chassis_interceptor interceptors[RUNTIME_INTERCEPTORS_MAX];
    unsigned n_interceptors;
    struct rpc_authenticator authenticator; /* zeroed = none */
    chassis_rest_error_fn rest_errors;
    void *rest_errors_data;
    chassis_error_page_fn error_page;
    void *error_page_data;
    struct runtime_schedules *schedules; /* one block; NULL = none */
    const struct runtime_schedules_ops *schedules_ops;
    const struct chassis_config_key *tables[RUNTIME_TABLES_MAX + 1];
    void *structs[RUNTIME_TABLES_MAX + 1];
    unsigned n_tables;
    struct chassis_config_pair defaults[RUNTIME_DEFAULTS_MAX];
    unsigned n_defaults;
    const struct chassis_state_machine *machine;
    const struct runtime_cluster_ops *cluster_ops; /* NULL = no ClusterService */
    void (*backup)(struct chassis_call *call, const struct Draft__Cluster__V1__BackupRequest *req,
                   void *data);
    void *backup_data;
    struct runtime_shared_file shared_files[RUNTIME_SHARED_FILES_MAX];
    unsigned n_shared_files;
    atomic_bool has_changed_key; /* see offline/key_digests.h */
    int (*verify_keys)(struct chassis *c, void *data, struct chassis_error *err); /* for --verify */
    void *verify_keys_data;
    struct runtime_repository repositories[RUNTIME_REPOSITORIES_MAX];
    unsigned n_repositories;
    struct runtime_broker brokers[RUNTIME_BROKERS_MAX];
    unsigned n_brokers;
    struct runtime_subscription subscriptions[RUNTIME_SUBSCRIPTIONS_MAX];
    unsigned n_subscriptions;
    struct chassis_route edge_routes[RUNTIME_EDGE_ROUTES_MAX]; /* added at Fuse */
    unsigned n_edge_routes;
    const struct chassis_service_type *routed[RUNTIME_SERVICES_MAX]; /* chassis_with_routes_of */
    unsigned n_routed;
    struct chassis_runner runners[RUNTIME_RUNNERS_MAX];
    unsigned n_runners, n_runners_started;
    struct runtime_check checks[RUNTIME_CHECKS_MAX];
    unsigned n_checks;
    struct chassis_journal *journal;     /* the service's own, if it is to be checked */
    struct runtime_streams_ops *streams; /* NULL = none */
    struct runtime_closer closers[RUNTIME_CLOSERS_MAX];
    unsigned n_closers;
    struct runtime_validation validation;
    /* Set by chassis_with_extension, so that other services do not link an agent. */
    struct runtime_extensions *extensions;
    int (*start_agents)(struct chassis *c, struct chassis_error *err);
    void (*stop_agents)(struct chassis *c);
    /* Likewise set by chassis_database and chassis_cache. */
    struct runtime_databases *databases;
    struct runtime_caches *caches;
    int (*check_cache_keys)(struct chassis *c, struct chassis_buf *problems);
    int (*open_caches)(struct chassis *c, struct chassis_error *err);
    void (*flush_caches)(struct chassis *c);
    void (*free_caches)(struct chassis *c);
    struct runtime_record_watches *record_watches; /* one block; NULL = none */
    struct chassis_secret_store *secret_store;     /* the author's own */
    struct chassis_log_sink *log_sink;
    void (*crash_hook)(int signal, void *data);
    void *crash_hook_data;
    struct chassis_http_route routes[RUNTIME_ROUTES_MAX];
    unsigned n_routes;
    struct chassis_http_file *files;
    size_t n_files;
    const struct chassis_http_file_server *file_server;
    struct chassis_arena route_memory; /* what `routes` point to, if the chassis has made them */
    unsigned http_offset;
    char http_port_help[80];
    size_t header_bytes_max; /* 0 = as http.h says */
    bool wants_registration;
    char *group;
    struct chassis_metadata_pair *metadata;
    size_t n_metadata;

    /* resources */
    struct chassis_config_key *own_table; /* of the settings, with the service's defaults */
    struct chassis_settings settings;
    struct chassis_config *config;
    struct chassis_secret_store *secret_stores[8];
    unsigned n_secret_stores;
    struct chassis_auth_identity *identity; /* NULL = plaintext */
    uint64_t
        expired_generation; /* of the certificate for which leadership was given up; of the loop */
    struct chassis_auth_identity *authorities; /* in place of `identity`, without a certificate */
    struct chassis_tls_files tls_files;
    const struct chassis_tls_files *tls; /* for clients; NULL without an identity */
    struct chassis_verifier *verifier;   /* of users' tokens; NULL = none */
    struct otlp_exporter *exporter;      /* NULL = spans are not exported */
    struct runtime_ends *ends;
    struct chassis_loop *loop;
    struct chassis_pool *workers;
    struct chassis_executor *closing; /* limits the time for closing */
    struct runtime_cluster *cluster;
    struct lost_member *lost_member;
    struct waiting *waiting; /* NULL unless the server is that of a node which is no member yet */
    struct runtime_repair repair;
    struct founding *founding;
    struct runtime_survivor survivor;
    struct chassis_buf cluster_secret; /* at the start */
    struct keyring *keyring;           /* the present one; NULL = none */
    struct runtime_trust *trust;       /* NULL = it follows no revocations */
    struct chassis_server *server;
    const ProtobufCMessageDescriptor *more_types[RUNTIME_TYPES_MAX];
    unsigned n_more_types;
    struct chassis_type_registry *types; /* of all services' files: what an Any can hold in JSON */
    struct chassis_http *http;
    struct chassis_registry *registry;
    struct runtime_access *access;
    int (*verify_token)(void *data, const char *token, struct chassis_auth_claims *ret_claims,
                        struct chassis_error *err); /* Blueprint's; NULL = by the registry */
    void *verify_token_data;
    const char *issuer;                /* of `verifier` */
    struct chassis_resolver *resolver; /* this and the next: of the registry, else NULL */
    void (*token_now)(void *registry, struct chassis_buf *out);
    struct chassis_routing *routing;
    char host[256]; /* at which others reach this process */
    char rpc_address[280], http_address[280];
    uint64_t booted_ns;
    struct runtime_process process;
    bool ignores_sighup; /* was ignored at the start, as under nohup(1) */

    /* readiness; owner: loop, but for what the mutex guards */
    struct chassis_timer poll, watchdog, overdue;
    bool was_ready;       /* ever; of the loop */
    uint64_t watchdog_ns; /* 0 = systemd does not watch */

    pthread_mutex_t mutex; /* guards what follows */
    pthread_cond_t changed;
    struct life life;
    struct runtime_background background;
    bool stop_asked, ready, cluster_ready;
    bool stuck;         /* a check says so; only the loop writes it */
    bool failed;        /* the process ends with 1 */
    bool hopeless;      /* its data keep the node out of its cluster: it ends with 2 as well */
    bool removed;       /* from its cluster: it ends with 2, so that it is not restarted */
    uint64_t signal_ns; /* when the first signal to stop came; 0 = none */
    struct chassis_buf checks_json;
    struct chassis_buf checks_encoded; /* with their problems, as fields of a LookResponse */
    struct chassis_buf problems_json, problems_text; /* empty = none */
    unsigned polls_missed; /* looks of the main thread since the loop's last poll */
    struct chassis_client *clients[RUNTIME_CLIENTS_MAX];
    unsigned n_clients, n_clients_opening;

    struct chassis_buf client_interceptors; /* struct chassis_client_interceptor */
    /* Set by the first chassis_fetch, so that other services do not link it. Under `shared_mutex`. */
    struct runtime_fetch *fetch;
    void (*free_fetch)(struct runtime_fetch *fetch);
    /* In tests: makes each attempt in place of libcurl. */
    void (*fetch_instead)(struct chassis_fetch_request *request, void *data);
    void *fetch_instead_data;

    pthread_mutex_t shared_mutex; /* guards the clients of chassis_client */
    struct runtime_shared_client shared[RUNTIME_CLIENTS_MAX];
    unsigned n_shared;
    struct chassis_client *declared[RUNTIME_CLIENTS_MAX]; /* by chassis_target */
    unsigned n_declared;
};

/* Defined by CMake's chassis_service() if the project has a version. */
extern const char chassis_service_version[] __attribute__((weak));

/* command_line.c: -1 = go on, else the exit code. */
int runtime_load(struct chassis *c);
/* The same. Unless `mistakes` is NULL, it gets those of the configuration, and they are not printed. */
int runtime_load_reporting(struct chassis *c, struct chassis_error *mistakes);
/* Where a key was set; NULL if it has the default of its table. */
const char *runtime_origin(const struct chassis_config *config, const char *key, size_t len);
const char *runtime_version(void); /* the service's own, else Draft's */
/* service.release; NULL without one. */
const char *runtime_release(const struct chassis *c);

static inline bool runtime_only_migrates(const struct chassis *c)
{
    return c->databases != NULL && c->databases->migrate_only;
}

/* chassis.c */
bool runtime_logs_for_people(const struct chassis *c); /* and not as JSON */

/* clients.c */
int stage_targets(struct chassis *c, struct chassis_error *err);
void runtime_free_clients(struct chassis *c);
void runtime_free_declared_clients(struct chassis *c);

/* run.c */
/* Boots, calls `started`, serves until a stop, and returns the exit code. `err` gets a failed boot. */
int runtime_serve(struct chassis *c, void (*started)(void), struct chassis_error *err);
void runtime_free(struct chassis *c);

/* stop.c */
enum {
    STOP_LAST_MS = 1000, /* of the grace time: kept for closing the connections in order */
    STOP_OVERDUE_MS =
        5000, /* after the grace time: for handlers to end calls that were cancelled */
};
/* Whether a start that failed so would fail again. Exit code 2 tells the supervisor. */
bool runtime_restart_is_futile(int status);
/* Cancels the calls that are left after `grace_ms`, and closes the connections of HTTP/2. */
void runtime_end_calls(struct chassis *c, uint64_t grace_ms);
void runtime_end_calls_of_boot(struct chassis *c); /* of one that is given up */

/* boot.c */
/* With --migrate it ends after the databases, and closes again. */
int runtime_boot(struct chassis *c, struct chassis_error *err);
void runtime_unboot(struct chassis *c); /* undoes the started stages in reverse order */

/* validate.c */
void runtime_validate_all(struct chassis *c, struct chassis_buf *problems); /* a line for each */
/* After loading. `problems` has those of the optional sections. If the service tolerates them, it is
 * emptied, and the sections that fail chassis_settings_check are switched off too. */
int runtime_tolerate_mistakes(struct chassis *c, struct chassis_buf *problems);
int stage_settings(struct chassis *c, struct chassis_error *err);
/* Validators, each in the file of its stage. */
int runtime_validate_tracing(struct chassis *c, void *data, struct chassis_error *err);
int runtime_validate_issuer(struct chassis *c, void *data, struct chassis_error *err);
int runtime_validate_token_file(struct chassis *c, void *data, struct chassis_error *err);
int runtime_claim_ports(struct chassis *c, void *data, struct chassis_error *err);
int runtime_validate_listeners(struct chassis *c, void *data, struct chassis_error *err);
int runtime_validate_probe(struct chassis *c, void *data, struct chassis_error *err);
int cluster_validate(struct chassis *c, void *data, struct chassis_error *err);

/* plugins.c */
void runtime_plugin_path(const char *file, char out[PATH_MAX]);

/* secrets.c */
int stage_secrets(struct chassis *c, struct chassis_error *err);
void unstage_secrets(struct chassis *c);

/* stages.c */
int stage_log(struct chassis *c, struct chassis_error *err);
int stage_tls(struct chassis *c, struct chassis_error *err);
void unstage_tls(struct chassis *c);
int stage_loop(struct chassis *c, struct chassis_error *err);
void unstage_loop(struct chassis *c);
int stage_workers(struct chassis *c, struct chassis_error *err);
void unstage_workers(struct chassis *c);
int stage_repositories(struct chassis *c, struct chassis_error *err);
void unstage_repositories(struct chassis *c);
int stage_runners(struct chassis *c, struct chassis_error *err);
void unstage_runners(struct chassis *c);

/* tracing.c, process.c */
int stage_tracing(struct chassis *c, struct chassis_error *err);
void unstage_tracing(struct chassis *c);
struct chassis_service runtime_process_service(struct chassis *c);

/* users.c */
int stage_users(struct chassis *c, struct chassis_error *err);
void unstage_users(struct chassis *c);
int users_verify(void *c, struct chassis_view text, struct chassis_arena *arena,
                 struct chassis_access_token *ret_token, struct chassis_error *err);

/* reachable.c: the host that this process advertises. */
int reachable_host(struct chassis *c, char ret_host[256], struct chassis_error *err);

/* listeners.c */
int stage_server(struct chassis *c, struct chassis_error *err);
void unstage_server(struct chassis *c);
int stage_listen(struct chassis *c, struct chassis_error *err);
void unstage_listen(struct chassis *c);
int stage_ports(struct chassis *c, struct chassis_error *err);
int stage_registry(struct chassis *c, struct chassis_error *err);
void unstage_registry(struct chassis *c);
int stage_register(struct chassis *c, struct chassis_error *err);

/* brokers.c */
int stage_brokers(struct chassis *c, struct chassis_error *err);
void unstage_brokers(struct chassis *c);
int stage_subscriptions(struct chassis *c, struct chassis_error *err);
void unstage_subscriptions(struct chassis *c);

/* contract_routes.c */
int contract_routes_add(struct chassis *c, struct chassis_error *err);

/* routes.c */
int stage_routes(struct chassis *c, struct chassis_error *err);
void unstage_routes(struct chassis *c);
/* Blocks until proxies stop sending here. `left`: the registry confirmed that this process left. */
void routes_withdraw(struct chassis *c, bool left);

/* cluster.c */
#define CLUSTER_JOINING_MARK "joining" /* in the data directory, while --join writes it */
void cluster_secret_path(const struct chassis_settings *s, char *out, size_t size);
int cluster_check_owner(struct chassis *c, struct chassis_error *err);
/* A service without consensus verifies proofs with a copy of the cluster secret, if it has one. */
void cluster_secret_open_copy(struct chassis *c);
void cluster_secret_close(struct chassis *c);
int stage_cluster(struct chassis *c, struct chassis_error *err);
void unstage_cluster(struct chassis *c);
int stage_cluster_start(struct chassis *c, struct chassis_error *err);
struct net_peers cluster_peers(struct chassis *c);
void cluster_expire_all(struct chassis *c); /* on the loop: ends what waits for a majority */
void cluster_leave(struct chassis *c);      /* tells the peers and the clients */
void cluster_hand_over(struct chassis *c);  /* blocks a moment; leadership goes to another node */
bool cluster_ready(void *data);
/* The services the cluster itself needs on the server. */
int cluster_add_services(struct chassis *c, struct chassis_error *err);

/* recover.c: instead of serving; returns the exit code. */
int runtime_survivor_run(struct chassis *c);

/* checks.c */
void cluster_add_checks(struct chassis *c);
/* On the loop: the certificate of this `generation` has expired. */
void cluster_stop_leading(struct chassis *c, uint64_t generation);
const char *cluster_room(struct chassis *c); /* the member "store" of /readyz; NULL = none */

/* ready.c */
int stage_ready(struct chassis *c, struct chassis_error *err);
void unstage_ready(struct chassis *c);
/* Before the stage: shows this one check as failing, or with a NULL `why` nothing. Any thread. */
void ready_show_failing(struct chassis *c, const char *name, const char *why);
void ready_refuse(struct chassis *c); /* not ready any more: draining */
bool ready_http(void *data, struct chassis_buf *ret_checks, struct chassis_buf *ret_problems);
/* On the main thread, once a second, with the mutex, which it may release meanwhile: notices a loop
 * that hangs. */
void ready_watch_loop(struct chassis *c);

/* checks.c */
#define CHECKS_DISK_HANGS "the disk does not answer: a write has waited for service.stall_timeout"
void checks_add(struct chassis *c); /* those that every service has */
void checks_show_space(uint64_t free_bytes, uint64_t reserve_bytes);
void checks_shown_space(uint64_t *ret_free_bytes, uint64_t *ret_reserve_bytes);

/* notify.c: to the service manager, if there is one */
void notify_send(const char *state);
uint64_t notify_watchdog_ns(void);
/* Between these two the manager is asked for more time while the process works. NULL is fine. */
struct notify_start *notify_start_begin(void);
void notify_start_end(struct notify_start *start);
/* Waiting counts as work while this is called every second. Only for waits that have a limit. */
void notify_progress(void);

#endif
