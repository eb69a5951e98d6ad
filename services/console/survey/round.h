/* One round of calls, which collects the facts.
 *
 * Threads: one, which may block. Ownership: everything lives in the round's arena.
 */
#ifndef SURVEY_ROUND_H
#define SURVEY_ROUND_H

#include "facts.h"
#include "peers.h"

extern const char *const survey_part_names[SURVEY_PARTS];

/* A process that is, or could be, asked. */
struct survey_entry {
    struct survey_process process;
    enum survey_part part; /* SURVEY_PARTS = none */
    bool configured, askable, clustered, visited;
    bool lost;                       /* a node of Blueprint that its leader does not reach */
    bool unavailable;                /* its Look has failed with that status */
    bool refuses;                    /* its machine has refused the connection */
    bool enforces;                   /* the access rules */
    const char *tls_name;            /* from the registry; NULL = none */
    struct survey_peer *peer;        /* valid during the round */
    const char *own_pid, *node_name; /* as it says itself; "" = not known */
    const void *status;              /* its answer to ClusterService.Status; may be NULL */
    const void *own_status;          /* the same with `local` */
};

/* The last departure of each service, kept from round to round. */
struct survey_history {
    struct survey_left *items; /* by name */
    size_t n, cap;
    uint64_t read_ns; /* the time of the newest change that was read */
};

struct survey_round {
    struct chassis_arena arena;
    struct survey_facts facts;
    struct survey_entry *entries;
    size_t n_entries, cap_entries;
    struct survey_peers *peers;
    struct chassis_buf gaps, actions, expiries; /* until the round ends */
};

/* ask.c. `round` is zeroed but for `arena` and `peers`. `previous` may be NULL. */
void survey_round_run(struct survey_round *round, const struct survey_round *previous,
                      struct survey_history *history);
void survey_round_fini(struct survey_round *round);
/* Moves the items of a list into the arena. */
void *survey_round_keep(struct survey_round *round, struct chassis_buf *list, size_t size,
                        size_t *ret_n);
/* Others choose this text. It must not name a socket file or several targets. */
bool survey_is_plain_address(const char *address);
/* Where to ask a part of the platform; NULL if nothing of it answers. */
struct survey_peer *survey_round_peer(const struct survey_round *round, enum survey_part part);
/* The response, or NULL. Notes a gap, unless the service is only too old for the method. */
void *survey_round_answer(struct survey_round *round, const struct survey_question *question,
                          enum survey_part part, const char *subject);
/* Asks one question at survey_round_peer, and does the same. */
void *survey_round_call(struct survey_round *round, enum survey_part part, const char *subject,
                        const struct chassis_method *method, const void *request);

/* ask_processes.c: Look and Status of all entries that are not yet visited. */
void survey_visit(struct survey_round *round);

/* ask_access.c */
void survey_ask_denials(struct survey_round *round);
void survey_ask_rules(struct survey_round *round);

/* ask_trust.c: removed machines, and the rotation. */
void survey_ask_trust(struct survey_round *round);

/* ask_clusters.c */
/* Of the best answer among the entries of this name. False without any. */
bool survey_cluster_of(struct survey_round *round, const char *service,
                       struct survey_cluster *ret_cluster);
void survey_take_clusters(struct survey_round *round);
bool survey_entry_knows_leader(const struct survey_entry *entry);

/* ask_deployments.c */
void survey_ask_deployments(struct survey_round *round);

/* ask_history.c */
void survey_ask_history(struct survey_round *round, struct survey_history *history, bool stale);
void survey_history_fini(struct survey_history *history);

/* ask_jobs.c: Draco's executions, tokens and schedules. */
void survey_ask_jobs(struct survey_round *round);

/* ask_sites.c */
void survey_ask_sites(struct survey_round *round);

/* ask_upkeep.c: backups, and what ends. After the last survey_visit. */
void survey_ask_upkeep(struct survey_round *round);
/* Adds a struct survey_expiry, unless `end_ns` is 0. */
void survey_round_expiry(struct survey_round *round, enum survey_credential kind, const char *name,
                         const char *service, const char *address, uint64_t end_ns);

/* ask_work.c: streams, groups, routes, proxies, and Drasi's resources. */
void survey_ask_work(struct survey_round *round);

#endif
