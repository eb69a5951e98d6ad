/* Blueprint's records as typed messages. See docs/guide/records.md.
 *
 *     struct chassis_record record;
 *     CHASSIS_TRY(chassis_record_get(c, &shop_Limit_descriptor, "billing/limit", NULL, NULL, &record, err));
 *     const shop_Limit *limit = record.message;
 *
 * `type` is the descriptor of a message. It is part of a record's name, so each call sees records
 * of one type only. `keys` matches one key exactly, or a prefix if it ends in '*'.
 *
 * Invariants: a write that is sent again is applied once. Without service.entrypoint every function
 * fails with CHASSIS_CONFIG.
 * Threads: get, set, delete and list block: call them on workers or in a runner's `prepare`.
 * Ownership: what they return lives in `arena`.
 */
#ifndef CHASSIS_RECORDS_H
#define CHASSIS_RECORDS_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/arena.h>
#include <chassis/error.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;

struct chassis_record {
    const char *key;
    void *message;     /* a protobuf-c struct of `type`; in a watch, NULL = it was deleted */
    uint64_t revision; /* of its last change */
};

/* NULL stands for all zero. */
struct chassis_record_options {
    /* Set and delete: fail with CHASSIS_ABORTED unless the record is at `revision`, or does not
     * exist. A revision of 0 is no condition. */
    uint64_t revision;
    bool absent;
    bool leased; /* set: the record is deleted when this process leaves the registry or expires */
    bool stale;  /* get and list: any node answers, also without a majority; it may be behind */
    uint64_t timeout_ms; /* of each call to Blueprint; 0 = 10,000 */
};

/* CHASSIS_NOT_FOUND if there is none, CHASSIS_MALFORMED if its bytes are not of the type. */
int chassis_record_get(struct chassis *c, const void *type, const char *key,
                       const struct chassis_record_options *options, struct chassis_arena *arena,
                       struct chassis_record *ret_record, struct chassis_error *err);
/* Creates or replaces. `ret_revision` may be NULL. */
int chassis_record_set(struct chassis *c, const char *key, const void *message,
                       const struct chassis_record_options *options, uint64_t *ret_revision,
                       struct chassis_error *err);
/* CHASSIS_NOT_FOUND if there is none. */
int chassis_record_delete(struct chassis *c, const void *type, const char *key,
                          const struct chassis_record_options *options, struct chassis_error *err);
/* All that match, as of one revision, in the order of their keys. CHASSIS_TOO_LARGE if they do not
 * fit the arena's limit. */
int chassis_record_list(struct chassis *c, const void *type, const char *keys,
                        const struct chassis_record_options *options, struct chassis_arena *arena,
                        struct chassis_record **ret_records, size_t *ret_n,
                        struct chassis_error *err);

/* Runs on the loop and must not block. The record lives until it returns. */
typedef void (*chassis_record_fn)(const struct chassis_record *record, void *data);
/* Before chassis_run: calls `changed` for each record that matches, and then for each change, until
 * the service stops. The service is not ready before it has seen them all. After an outage of
 * Blueprint it gets what differs from before, deletions too. A record whose bytes are not of the
 * type is left out. During an outage, and while there is such a record, the check "records" is
 * degraded. `keys` is borrowed. */
void chassis_with_record_watch(struct chassis *c, const void *type, const char *keys,
                               chassis_record_fn changed, void *data);

#ifdef __cplusplus
}
#endif

#endif
