/* What one round of calls has found, before it is judged.
 *
 * Invariants: texts are never NULL. Times are in nanoseconds since 1970; 0 = not known.
 * Threads: one owner. Ownership: everything lives in the arena of the round.
 */
#ifndef SURVEY_FACTS_H
#define SURVEY_FACTS_H

#include "report.h"

enum survey_reply {
    SURVEY_NOT_ASKED, /* it is not made with the chassis, or has expired */
    SURVEY_ANSWERED,
    SURVEY_OLDER, /* it answers, but does not have the method */
    SURVEY_DENIED,
    SURVEY_OUT_OF_REACH, /* it listens on the loopback of another machine */
    SURVEY_SILENT,
    SURVEY_SKIPPED,   /* the round had no time left for it */
    SURVEY_SUCCEEDED, /* another process of its service has its address now */
};

enum survey_registration {
    SURVEY_UNREGISTERED, /* known from the options, or as a node of a cluster */
    SURVEY_STARTING,
    SURVEY_HEALTHY,
    SURVEY_UNHEALTHY,
    SURVEY_EXPIRED,
};

/* What a failing check may be due to. */
enum survey_cause {
    SURVEY_CAUSE_OWN = 1,
    SURVEY_CAUSE_BLUEPRINT = 2,
    SURVEY_CAUSE_CATALYST = 4,
    SURVEY_CAUSE_DISK = 8,
    SURVEY_CAUSE_CONNECTOR = 16,
    SURVEY_CAUSE_CLOCK = 32,
    SURVEY_CAUSE_RESOURCE = 64, /* something that calls need */
    SURVEY_CAUSE_CENTRE = 128,
    SURVEY_CAUSE_TIMERS = 256, /* they wait for a source of Drasi */
};

struct survey_process {
    const char *name, *pid, *address;
    bool platform, job, host_lost;
    enum survey_registration registration;
    const char *reason;
    bool self_reported;  /* `registration` is from its own last report */
    const char *release; /* its id, from the registry; NULL = none */
    uint64_t joined_ns, reported_ns, left_ns;
    const struct survey_file *files;
    size_t n_files;

    enum survey_reply reply; /* to Look */
    const char *failure;
    bool not_ready, stopping;
    const char *problems, *version;
    unsigned causes; /* of `problems`: bits of enum survey_cause */
    uint64_t started_ns;
    int64_t ahead_min_ns, ahead_max_ns; /* its clock against ours */
    uint64_t calls, errors, refused;
    struct survey_load load;
    const struct survey_ejection *ejections;
    size_t n_ejections;
    const char *certificate_file; /* the one that ends first */
    uint64_t certificate_end_ns;
    bool certificate_refused;
    bool open;                 /* other machines can reach it, and it enforces no access rules */
    bool requires_certificate; /* of its callers */
    bool dry_run;              /* of the access rules */
    bool certified;            /* it has its rights by its certificate; of the platform only */
    bool denied;               /* they keep it from its work; `problems` says how */
    const char *lack;          /* why its first check of SURVEY_CAUSE_RESOURCE fails; may be NULL */
    const struct survey_handler *handlers;
    size_t n_handlers;
    const struct survey_end *ends;
    size_t n_ends;
    uint64_t data_lost_ns;
};

enum survey_handler_kind { SURVEY_METHOD = 1, SURVEY_SUBSCRIPTION, SURVEY_ROUTE };

/* One that fails or hangs, as in draft.process.v1.Handler. */
struct survey_handler {
    enum survey_handler_kind kind;
    const char *name, *failure, *trace_id;
    const char *callee; /* may be NULL */
    bool unconnected;   /* the proxy got no connection to the target */
    uint64_t failures, results, hanging;
    uint64_t first_age_ns, last_age_ns, oldest_age_ns;
};

enum survey_end_kind { SURVEY_END_CRASH = 1, SURVEY_END_KILL, SURVEY_END_MEMORY };

/* How an earlier process ended, as in draft.process.v1.UncleanEnd. */
struct survey_end {
    enum survey_end_kind kind;
    uint64_t time_ns;
    const char *version, *signal, *method, *trace_id;
    const char *const *frames;
    size_t n_frames;
};

/* A database that is a file of SQLite. */
struct survey_file {
    const char *database, *id;
};

struct survey_ejection {
    const char *target, *address, *reason;
};

/* The last process of a service that has left the registry. */
struct survey_departure {
    const char *name;
    uint64_t time_ns;
    bool expired, platform;
    size_t n_expiries;   /* in the last hour, since an instance was last stopped */
    size_t n_failures;   /* likewise: programs that have ended with a signal or an error */
    const char *failure; /* of the last instance, such as "SIGSEGV"; NULL = none */
};

struct survey_proxy {
    const char *id, *refusal;
    uint64_t sent_ns;         /* of the oldest change that it has not acknowledged */
    uint64_t disconnected_ns; /* since when this Envoy is connected to no Fuse; 0 = it is */
};

/* An automatic certificate of Fuse that cannot be obtained or renewed. */
struct survey_order {
    const char *host, *failure;
    uint64_t end_ns, next_ns; /* of the present certificate; of the next attempt */
};

struct survey_query {
    const char *name, *error;
    bool has_incident; /* it lacks a timer or has dropped some; else it has stopped */
};

/* A source or reaction of Drasi that fails, or has had an incident. */
struct survey_connector {
    const char *kind, *name; /* "source" or "reaction" */
    bool failing;
    const char *reason;
    bool is_debezium;
};

/* A stream without any limit. */
struct survey_stream {
    const char *name;
    uint64_t bytes;
    bool of_changes; /* a replicated service copies its changes into it */
};

/* The executions of one extension that are due and have not started. */
struct survey_queue {
    const char *extension; /* "TENANT/NAME" */
    uint64_t queued, running, oldest_ns /* a duration */;
    bool paused;
    bool limited; /* a limit of the extension or of a tenant may hold them back */
};

/* The agent token of an extension that ends last. */
struct survey_token {
    const char *id, *name;
    uint64_t end_ns;
};

/* A schedule that could not create an execution at its latest time. */
struct survey_miss {
    const char *tenant, *name, *reason;
};

/* What the access rules have refused, and still do not allow. */
struct survey_denial {
    const char *caller, *need; /* "token:shop", "'register' on services 'shop'" */
    const char *registers;     /* the name under which it tried to; NULL for other rights */
    uint64_t time_ns;
};

enum survey_progress { SURVEY_AT_REST, SURVEY_DEPLOYING, SURVEY_CANARY, SURVEY_UNFINISHED };

/* A machine that should run a deployment. */
struct survey_placement {
    const char *name, *host;
    bool switched, skipped;
    const char *damage; /* what the machine has reported; NULL = none */
    bool has_data;
    const char *exposure; /* why the firewall has not closed its port; NULL = it has */
    const char *refusal;  /* why the firewall has kept it from starting; NULL = it has not */
};

/* What `dctl deploy` has recorded of one service. */
struct survey_deployment {
    const char *service, *environment;
    /* The newest deployment. */
    enum survey_progress progress;
    uint64_t newest_number, started_ns;
    const char *actor;
    bool rolls_back;
    /* The newest that is done; `number` 0 = none. */
    uint64_t number;
    const char *release, *registered_name;
    const struct survey_placement *machines;
    size_t n_machines;
    bool all_machines;
    const char *pending_secrets; /* "a, b"; NULL = none */
    uint64_t done_ns;
};

/* A machine that is leaving, or has left with the cluster secrets. */
struct survey_removal {
    const char *machine;
    bool under_way, revoked;
};

/* Data of a deployed service that an archive lacks, or has only as a torn copy. */
struct survey_backup_warning {
    const char *service, *text; /* the text completes "the archive lacks …" */
};

/* The backups that one machine makes. */
struct survey_backup {
    const char *machine, *failure;
    uint64_t made_ns, failed_ns; /* the last success; the last attempt, if it failed */
    uint64_t since_ns, period_ns /* a duration */;
    uint64_t copied_ns;    /* of the last one that restic has copied */
    char *const *services; /* the deployed ones in the last archive */
    size_t n_services;
    const struct survey_backup_warning *warnings;
    size_t n_warnings;
};

struct survey_site {
    const char *name, *reason;
    uint64_t since_ns;
};

/* The sites that have one kind of finding, and some of them. */
struct survey_site_trouble {
    const char *kind;
    uint64_t n_sites;
    const struct survey_site *examples;
    size_t n_examples;
};

/* A question to the platform that got no answer. */
struct survey_gap {
    const char *service, *subject, *failure; /* "catalyst", "groups" */
    bool denied;
};

struct survey_facts {
    uint64_t time_ns;
    struct survey_process *processes; /* in any order */
    size_t n_processes;
    struct survey_cluster *clusters; /* of the services that are replicated or have a store */
    size_t n_clusters;
    bool registry_read; /* else the processes are those that were known before */
    struct survey_departure *departures;
    size_t n_departures;
    const char *const *expected; /* ends with NULL; may be NULL */
    struct survey_group *groups; /* by stream and name */
    size_t n_groups;
    struct survey_route *routes;
    size_t n_routes;
    struct survey_proxy *stale_proxies;
    size_t n_stale_proxies;
    struct survey_order *failed_orders;
    size_t n_failed_orders;
    size_t n_dead_executions; /* at most a page of them */
    bool more_dead_executions;
    struct survey_query *failed_queries;
    size_t n_failed_queries;
    struct survey_connector *connectors;
    size_t n_connectors;
    uint64_t dead_change_ns; /* of the newest event in Drasi's stream of dead changes */
    struct survey_stream *unlimited_streams;
    size_t n_unlimited_streams;
    struct survey_queue *queues;
    size_t n_queues;
    struct survey_token *tokens;
    size_t n_tokens;
    struct survey_miss *misses;
    size_t n_misses;
    struct survey_denial *denials; /* none unless the rules are enforced */
    size_t n_denials;
    bool rules_are_lax;         /* they are enforced, but not strict */
    const char **token_holders; /* services whose `service:` name has a role of the platform */
    size_t n_token_holders;
    struct survey_deployment *deployments;
    size_t n_deployments;
    bool deployer_at_work; /* somebody holds the lock */
    struct survey_removal *removals;
    size_t n_removals;
    uint64_t rotation_ns; /* when an unfinished rotation began; 0 = there is none */
    struct survey_backup *backups;
    size_t n_backups;
    const char *notifier, *notify_failure; /* of a delivery that has failed; else NULL */
    struct survey_expiry *expiries;
    size_t n_expiries;
    struct survey_site_trouble *site_troubles;
    size_t n_site_troubles;
    struct survey_gap *gaps;
    size_t n_gaps;
    struct survey_action *actions;
    size_t n_actions;
};

#endif
