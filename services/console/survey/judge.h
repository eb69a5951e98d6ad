/* What the files of the model share. */
#ifndef SURVEY_JUDGE_H
#define SURVEY_JUDGE_H

#include "model.h"

struct judge {
    const struct survey_facts *facts, *before;
    struct chassis_arena *arena;
    struct chassis_buf findings;   /* struct survey_finding */
    struct chassis_buf dead_hosts; /* const char * */
    struct chassis_buf denied;     /* the same: services of which a finding tells a denial */
    uint64_t registry_start_ns;    /* of the oldest node of Blueprint; 0 = unknown */
};

#define JUDGE_TEXT(j, ...) chassis_arena_printf((j)->arena, __VA_ARGS__)

/* model.c. Texts of the finding that are NULL become "". */
void judge_add(struct judge *j, struct survey_finding finding);
uint64_t judge_age_ns(const struct judge *j, uint64_t time_ns);         /* 0 if it lies ahead */
const char *judge_duration(struct judge *j, uint64_t ns);               /* "14 min" */
const char *judge_size(struct judge *j, uint64_t bytes);                /* "1.2 GiB" */
const char *judge_count(struct judge *j, uint64_t n, const char *noun); /* "2 events" */
const char *judge_word(struct judge *j, const char *text);    /* as one argument of a shell */
const char *judge_operand(struct judge *j, const char *text); /* the same, but never an option */
const char *judge_part(struct judge *j, const char *text);    /* as one part of an address */
/* Adds a new item to a list for people, which ends with "…" when it gets long. */
const char *judge_list(const struct judge *j, const char *list, const char *item);
const char *judge_method_name(const char *path); /* "Get" of "/shop.v1.Orders/Get" */
void judge_sort(void *items, size_t n, size_t size, int (*cmp)(const void *, const void *));

/* model_causes.c: last. */
void judge_causes(struct judge *j);

/* model_machines.c: first. What is wrong with a machine is said once for all its services. */
void judge_machines(struct judge *j);
bool judge_is_on_dead_machine(const struct judge *j, const char *address);
bool judge_is_on_full_disk(const struct judge *j, const char *address);
/* Whether an earlier process of its machine reports the same about the clock, and nothing else. */
bool judge_repeats_wrong_clock(const struct judge *j, const struct survey_process *process);
/* Whether a finding says that the machines of the two addresses do not reach each other. */
bool judge_link_is_down(const struct judge *j, const char *from, const char *to);

/* model_clusters.c */
const struct survey_cluster *judge_find_cluster(const struct survey_facts *facts,
                                                const char *service); /* NULL = there is none */
bool judge_node_is_lost(const struct survey_node *node);
const char *judge_cluster_command(struct judge *j, const struct survey_cluster *cluster);
void judge_clusters(struct judge *j);
bool judge_node_is_behind(const struct survey_cluster *cluster, const struct survey_node *node);
/* Whether a finding about its machine, its node, its cluster or what it depends on says what is
 * wrong with it. */
bool judge_is_explained(const struct judge *j, const struct survey_process *process);

/* model_services.c: after judge_clusters. The processes are sorted by name and time of joining. */
void judge_services(struct judge *j, struct survey_report *report);
const struct survey_service *judge_find_service(const struct survey_report *report,
                                                const char *name); /* NULL = there is none */

/* model_access.c */
/* Changes a finding about a missing or unwell instance, if the rules may be the cause. `process` is
 * NULL if the service has none. */
void judge_explain_denial(struct judge *j, const char *service,
                          const struct survey_process *process, struct survey_finding *finding);
void judge_denied_instance(struct judge *j, const struct survey_process *process);
/* After judge_services: the denials that no finding has told. */
void judge_denials(struct judge *j, const struct survey_report *report);
void judge_rules(struct judge *j);

/* model_processes.c: what Look tells of the processes of one service, and of all together. */
void judge_instances(struct judge *j, const struct survey_process *processes, size_t n);
void judge_all_processes(struct judge *j);

/* model_crashes.c, model_handlers.c: of the processes of one service. */
void judge_crashes(struct judge *j, const struct survey_process *all, size_t n);
void judge_handlers(struct judge *j, const struct survey_process *all, size_t n);

/* model_deployments.c */
void judge_deployments(struct judge *j);
/* Both take a registered name. NULL = it was not deployed. */
const struct survey_deployment *judge_find_deployment(const struct judge *j, const char *service);
const char *judge_logs_command(struct judge *j, const char *service);

/* model_trust.c: removed machines, and the rotation. */
void judge_trust(struct judge *j);
/* Whether a failure, or the problems of a process, blame the caller's certificate. NULL is fine. */
bool judge_says_revoked(const char *text);
void judge_revoked_instance(struct judge *j, const struct survey_process *p);

/* model_jobs.c: Draco's executions, tokens and schedules. */
void judge_jobs(struct judge *j);

/* model_sites.c */
void judge_sites(struct judge *j);
const char *judge_link_advice(const char *problem); /* on a site, for its check "centre" */

/* model_upkeep.c: backups, and the ends of what no process reports. */
void judge_upkeep(struct judge *j, struct survey_report *report);

/* model_work.c: streams, groups, routes, proxies, and Drasi's resources. */
/* Whether `connector` is a failing source for which the timers of `process` wait. */
bool judge_delays_timers(const struct judge *j, const struct survey_connector *connector,
                         const struct survey_process *process);
void judge_work(struct judge *j, const struct survey_report *report);

#endif
