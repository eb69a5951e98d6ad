/* The rules of key_value: validation, compaction of old revisions, and the `leader` record.
 *
 * Invariants: nothing that exceeds a limit is proposed.
 * Threads: validation and page tokens on any thread; the rest on the loop. */
#ifndef BP_KEY_VALUE_CONTROLLER_H
#define BP_KEY_VALUE_CONTROLLER_H

#include <chassis/log.h>

#include "config/keys.h"
#include "os/os.h"
#include "watch.h"

#define BP_KV_KEYS(KEY)                                                                            \
    KEY(keep_revisions, INT, "blueprint.history.revisions", "10000",                               \
        "Revisions that compaction leaves at least.", .min = 1, .max = INT64_MAX)                  \
    KEY(keep_ms, DURATION, "blueprint.history.time", "1h", "Age up to which revisions are kept.",  \
        .min = 1, .max = INT64_MAX)

struct bp_kv_options {
    struct chassis_consensus *consensus;
    struct chassis_executor *loop;
    const char *scheme;    /* of the leader record's URL; NULL = "http" */
    uint64_t compact_step; /* revisions of a step of compaction; 0 = 1,000 */
    CONFIG_FIELDS(BP_KV_KEYS)
};
extern const struct chassis_config_key bp_kv_config[]; /* fills the options */

struct bp_kv {
    struct bp_kv_options options;
    struct chassis_logger *log;
    bool leader, stopping;
    struct chassis_timer timer; /* compaction and leader record, while leading */
    /* The leader record may wait for the room that a compaction makes, so each has a proposal. */
    struct chassis_proposal compaction, record;
    bool compacting, recording, leader_recorded;
    int compaction_status, record_status; /* of the last attempt of each */
    uint64_t ticked_ns;
    uint64_t compacting_to, pause_ms; /* the pause follows the compaction */
    struct replica *replica;
};

void bp_kv_start(struct bp_kv *kv, struct replica *replica, const struct bp_kv_options *options);
void bp_kv_stop(struct bp_kv *kv);
void bp_kv_leadership(struct bp_kv *kv, bool leader);

/* White space around a key does not count. */
struct chassis_view bp_kv_trim(struct chassis_view text);
/* INVALID_ARGUMENT naming the limit. Keys are expected to be trimmed. */
int bp_kv_check_key(struct chassis_view key, struct chassis_error *err);
int bp_kv_check_kind(struct chassis_view kind, struct chassis_error *err);
int bp_kv_check_prefix(struct chassis_view prefix, struct chassis_error *err);
int bp_kv_check_op(const struct bp_kv_op *op, struct chassis_error *err);
int bp_kv_check_txn(const struct bp_kv_txn *txn, struct chassis_error *err);

/* Set a record of BP_KV_VALUE_KIND; with `leader_only` not after another node has taken over.
 * `done` runs on the loop. */
void bp_kv_propose_text(struct replica *replica, struct chassis_proposal *proposal,
                        const char *actor, const char *key, struct chassis_view text,
                        bool leader_only, void (*done)(struct chassis_proposal *proposal));

/* Page tokens: bound to revision, kind and prefix. */
void bp_kv_token_make(uint64_t revision, struct chassis_view kind, struct chassis_view prefix,
                      struct chassis_view last_key, struct chassis_buf *out);
int bp_kv_token_parse(struct chassis_view token, struct chassis_view kind,
                      struct chassis_view prefix, uint64_t *ret_revision,
                      struct chassis_view *ret_last_key, struct chassis_error *err);

#endif
