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

struct survey_process {
    const char *name, *pid, *address;
    bool platform, job, host_lost;
    enum survey_registration registration;
    const char *reason;
    uint64_t joined_ns, reported_ns, left_ns;

    enum survey_reply reply; /* to Look */
    const char *failure;
    bool not_ready;
    const char *problems, *version;
    uint64_t started_ns;
    int64_t ahead_min_ns, ahead_max_ns; /* its clock against ours */
    uint64_t calls, errors, refused;
    struct survey_load load;
    const struct survey_ejection *ejections;
    size_t n_ejections;
    const char *certificate_file; /* the one that ends first */
    uint64_t certificate_end_ns;
    bool certificate_refused;
    bool open;    /* other machines can reach it, and it enforces no access rules */
    bool dry_run; /* of the access rules */
    bool denied;  /* they keep it from its work; `problems` says how */
};

struct survey_ejection {
    const char *target, *address, *reason;
};

/* The last process of a service that has none in the registry. */
struct survey_departure {
    const char *name;
    uint64_t time_ns;
    bool expired, platform;
};

struct survey_proxy {
    const char *id, *refusal;
    uint64_t sent_ns; /* of the oldest change that it has not acknowledged */
};

struct survey_query {
    const char *name, *error;
};

/* What the access rules have refused, and still do not allow. */
struct survey_denial {
    const char *caller, *need; /* "token:shop", "'register' on services 'shop'" */
    const char *registers;     /* the name under which it tried to; NULL for other rights */
    uint64_t time_ns;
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
    size_t n_dead_executions; /* at most a page of them */
    bool more_dead_executions;
    struct survey_query *failed_queries;
    size_t n_failed_queries;
    struct survey_denial *denials; /* none unless the rules are enforced */
    size_t n_denials;
    struct survey_gap *gaps;
    size_t n_gaps;
    struct survey_action *actions;
    size_t n_actions;
};

#endif
