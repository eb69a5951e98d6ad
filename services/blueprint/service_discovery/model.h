/* The data of service_discovery: registered processes, their states and their transitions.
 *
 * A pure state machine over the store. It sees changes, but no heartbeats.
 *
 * Invariants: the incarnation of a process is the revision of its registration. A command for
 * another incarnation changes nothing. Every change adds a transition with type, reason and actor.
 * The command that expires or removes a process also deletes its leased records.
 * Three findings about its health stand side by side: reported, probed and decided.
 * Threads: as the transaction. Ownership: returned views point into the store. */
#ifndef BP_SERVICE_DISCOVERY_MODEL_H
#define BP_SERVICE_DISCOVERY_MODEL_H

#include "records.h"

/* They refuse with CHASSIS_NOT_FOUND (no such process), CHASSIS_FAILED_PRECONDITION (another
 * incarnation), CHASSIS_ALREADY_EXISTS (a late nonce, a key id taken) or CHASSIS_RESOURCE_EXHAUSTED. */
extern const struct replica_command bp_sd_commands[];

/* CHASSIS_NOT_FOUND, CHASSIS_CORRUPT. Lists live in the arena. */
int bp_sd_get(struct chassis_txn *txn, struct chassis_view pid, struct chassis_arena *arena,
              struct bp_sd_process *ret_process, struct chassis_error *err);
/* Calls `each` for the processes with a pid greater than `after` ("" = all), in order. A non-zero
 * result stops the walk and is returned. */
int bp_sd_each(struct chassis_txn *txn, struct chassis_view after, struct chassis_arena *arena,
               int (*each)(const struct bp_sd_process *process, void *data), void *data,
               struct chassis_error *err);
/* Every node's key, until `each` returns other than 0. */
int bp_sd_key_each(struct chassis_txn *txn,
                   int (*each)(struct chassis_view key_id, struct chassis_view public_key,
                               void *data),
                   void *data, struct chassis_error *err);
/* The public half of a node's key. CHASSIS_NOT_FOUND. */
int bp_sd_key_get(struct chassis_txn *txn, struct chassis_view key_id,
                  uint8_t ret_public[BP_SD_PUBLIC_KEY_LEN], struct chassis_error *err);
/* What it has reported, or BP_SD_UNHEALTHY if it has left or another finding is bad. */
enum bp_sd_health bp_sd_health_of(const struct bp_sd_process *process);
/* Why it is in its present state. A bad finding goes before the last transition. */
struct chassis_view bp_sd_reason_of(const struct bp_sd_process *process);
/* Whether a report with these details would change nothing. */
bool bp_sd_report_is_known(const struct bp_sd_process *process,
                           const struct bp_sd_details *details);
/* The last entry with this key; empty without one. */
struct chassis_view bp_sd_metadata_value(const struct bp_sd_details *details, const char *key);
/* Catalyst, Fuse, Draco or Drasi. */
bool bp_sd_is_of_platform(const struct bp_sd_details *details);
/* Whether it should get requests. */
bool bp_sd_is_healthy(const struct bp_sd_process *process);
/* Whether two reports say the same. */
bool bp_sd_details_equal(const struct bp_sd_details *a, const struct bp_sd_details *b);

enum bp_sd_filter_type {
    BP_SD_FILTER_ALL,
    BP_SD_FILTER_ID,
    BP_SD_FILTER_GROUP,
    BP_SD_FILTER_NAME,
    BP_SD_FILTER_SERVICE, /* serves this RPC service */
    BP_SD_FILTER_DOMAIN,  /* its name is this, or ends in "." and this; case does not matter */
    BP_SD_FILTER_PROBED,  /* has a health check; the text is empty */
};
struct bp_sd_filter {
    enum bp_sd_filter_type type;
    struct chassis_view text;
};
bool bp_sd_matches(const struct bp_sd_filter *filter, const struct bp_sd_process *process);

#endif
