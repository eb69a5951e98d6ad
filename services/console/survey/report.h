/* The result of a survey: what is wrong, and the figures of services, clusters, groups and routes.
 *
 * Invariants: texts are UTF-8 and never NULL. They come from other processes, so whoever shows them
 * must escape them. Times are in nanoseconds since 1970; 0 = not known.
 * Threads: constant. Ownership: everything lives as long as the report.
 */
#ifndef SURVEY_REPORT_H
#define SURVEY_REPORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SURVEY_SECOND_NS UINT64_C(1000000000)
#define SURVEY_STEP_NS   (10 * SURVEY_SECOND_NS) /* of a series */

/* What a finding says about a service. Deeper causes come first. */
enum survey_condition {
    SURVEY_UNRELATED, /* it is neither a cause nor an effect */
    SURVEY_CRASHING,
    SURVEY_DOWN,
    SURVEY_HANGING,
    SURVEY_IMPAIRED, /* it lacks something that calls need, such as its database */
    SURVEY_FAILING,
    SURVEY_INCOMPLETE, /* some instances are missing */
    SURVEY_SYMPTOM,    /* what others notice */
    SURVEY_CONDITIONS,
};

/* By this the model finds the cause of a finding. These texts may be NULL. */
struct survey_origin {
    enum survey_condition condition;
    const char *service;
    const char *callee;    /* the service whose failure it passes on */
    const char *signature; /* findings of one condition and signature have one cause */
};

enum { SURVEY_EFFECTS_MAX = 5 };

struct survey_finding {
    const char *id; /* "KIND/SUBJECT"; the same while the finding lasts */
    bool error;     /* else a warning */
    const char *text, *reason;
    uint64_t since_ns;
    const char *address;      /* of the console's screen: "#/routes/shop" */
    const char *command;      /* of dctl, which shows more */
    const char *advice;       /* what to do */
    const char *const *stack; /* of a crash, innermost first */
    size_t n_frames;
    struct survey_origin origin;
    const char *cause; /* the id of the finding that it follows from, which has none; "" = none */
    const char *effects[SURVEY_EFFECTS_MAX]; /* after survey_fold: the texts of the first ones */
    size_t n_effects;
    bool quiet; /* nobody is notified of it */
};

/* The series of ProcessService.Look, with its units. */
enum survey_figure {
    SURVEY_CALLS,
    SURVEY_ERRORS,
    SURVEY_REFUSED,
    SURVEY_P50,
    SURVEY_P99,
    SURVEY_CPU,
    SURVEY_MEMORY,
    SURVEY_FIGURES,
};
extern const char *const survey_figure_names[SURVEY_FIGURES];

struct survey_load { /* of the last 10 to 20 s */
    bool known;
    double figures[SURVEY_FIGURES];
};

struct survey_instance {
    const char *pid; /* "" for a node of Blueprint, and whatever else is not registered */
    const char *address, *version;
    const char *state; /* healthy, degraded, starting, unhealthy, silent, expired */
    struct survey_load load;
    const char *release; /* its id; "" = none */
};

/* Its figures are the sums of those of its instances. Its percentiles are their highest. */
struct survey_service {
    const char *name;
    const struct survey_instance *instances;
    size_t n_instances, n_healthy;
    struct survey_load load;
    const float *series[SURVEY_FIGURES]; /* `n_values` each, oldest first */
    size_t n_values;
    uint64_t last_ns;
};

/* What a node that its cluster does not reach says when it is asked itself. */
enum survey_presence {
    SURVEY_ABSENT,  /* nothing, or it is connected */
    SURVEY_STOPPED, /* its machine refuses the connection */
    SURVEY_RUNS,
    SURVEY_EMPTY, /* it runs without the data of its cluster */
    SURVEY_WAITS, /* to join by itself; `problems` says what for. It may be `connected`. */
};

enum { SURVEY_NODES_MAX = 32 }; /* that have a bit in `unreachable` */

struct survey_node {
    const char *name, *address, *version;
    const char *role; /* leader, follower, learner, candidate, starting; "" if not connected */
    bool connected, learner, unstarted, removing, not_ready;
    const char *problems;
    uint64_t applied, commit;
    uint64_t store_used_bytes, store_limit_bytes, disk_free_bytes, disk_reserve_bytes;
    enum survey_presence presence;
    unsigned unreachable; /* a bit for each node of its cluster to which it has no connection */
    const char *other_cluster; /* the id of the cluster that it runs in instead; NULL = none */
};

struct survey_cluster {
    const char *service, *leader; /* `leader` "" = none that reaches a majority */
    const struct survey_node *nodes;
    size_t n_nodes;
};

enum survey_push { SURVEY_PUSH_FINE, SURVEY_PUSH_UNVERIFIED, SURVEY_PUSH_GONE };

struct survey_group {
    const char *stream, *name;
    uint64_t lag, oldest_ns, lost, lost_ns;
    size_t n_members;
    uint32_t missing_members, leased_keys; /* what leases wait for */
    uint64_t dead_letters, last_dead_ns;
    enum survey_push push;
    const char *push_reason;
    bool pushes; /* to a webhook */
    bool behind; /* set when it is judged */
    uint32_t in_flight, waiting;
    const char *consumer; /* the name of a member; may be NULL */
};

struct survey_route {
    const char *name;
    size_t n_targets, n_endpoints, n_usable; /* a redirect or a fixed answer has no target */
    const char *unusable_reason;
    bool quarantined;
    const char *quarantine_reason;
    uint64_t quarantined_ns;
    const char *unseen;  /* an unusable target of which Fuse knows no instance; may be NULL */
    const char *target;  /* an unusable one, or else the first; may be NULL */
    const char *service; /* of `target`; NULL for an address */
    uint64_t changed_ns;
    const char *way_around; /* how its guard can be avoided; may be NULL */
    bool is_unchecked;      /* it has a guard, and nobody has looked for a way around it */
};

/* A call by which an operator changed something. Changes of records, routes and registrations are
 * left out, because Blueprint's history has them. */
struct survey_action {
    const char *service, *pid;
    uint64_t time_ns;
    const char *actor, *method, *subject;
};

enum survey_credential {
    SURVEY_FILE, /* a certificate, or the authorities, that a process uses */
    SURVEY_ACME, /* the certificate of a host, which Fuse has obtained */
    SURVEY_AGENT_TOKEN,
    SURVEY_ACCESS_TOKEN,
    SURVEY_ISSUED,       /* by Blueprint, and no process reports it */
    SURVEY_ROOT_CONTEXT, /* the same, on a machine that renews it */
};

struct survey_expiry {
    enum survey_credential kind;
    const char *name;
    const char *service, *address; /* who has reported it, or where it is; the latter may be "" */
    uint64_t end_ns;
};

struct survey_report {
    uint64_t time_ns;
    const struct survey_finding *findings; /* errors first */
    size_t n_findings, n_errors;
    const struct survey_service *services; /* by name */
    size_t n_services;
    const struct survey_cluster *clusters;
    size_t n_clusters;
    const struct survey_group *groups;
    size_t n_groups;
    const struct survey_route *routes;
    size_t n_routes;
    const struct survey_action *actions; /* of the last hour, newest first, at most 100 */
    size_t n_actions;
    const struct survey_expiry *expiries; /* in any order */
    size_t n_expiries;
    const char *const *unchecked; /* services that lack a leader, or have failed a call */
    size_t n_unchecked;
    uint64_t backup_ns; /* of the last one */
};

/* Whether the finding may be absent only because its part of the platform has not answered. */
bool survey_may_miss(const struct survey_report *report, const char *id);

/* A copy with one finding for each cause. That is an error if one of its effects is. */
struct chassis_arena;
struct survey_report survey_fold(const struct survey_report *report, struct chassis_arena *arena);
/* `pattern` is an id, or its beginning up to a slash. */
bool survey_id_matches(const char *id, const char *pattern);
/* False for warnings about how the platform was set up, and for those that pass by themselves. */
bool survey_is_actionable(const struct survey_finding *finding);

#endif
