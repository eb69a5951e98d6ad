/* Draco's state machine on a store in memory, in virtual time. There is one at a time. */
#ifndef DRACO_TEST_RIG_H
#define DRACO_TEST_RIG_H

#include "draco/node/heartbeats.h"

#define RIG_TEXT(literal)                                                                          \
    {                                                                                              \
        (const uint8_t *)(literal), sizeof(literal) - 1                                            \
    }
#define RIG_EXTENSION "eeeeeeee-0000-4000-8000-000000000000"
#define RIG_HOUR_MS   UINT64_C(3600000)

/* The versions of the one extension. Each has the profiles "default", "once" (one attempt),
 * "patient" (twelve), "limited" (three at a time), "direct" (ten minutes) and "http". */
enum rig_version {
    RIG_PLAIN,
    RIG_FILES, /* two required inputs, one optional */
    RIG_HOOKS,
};
/* Append the command that publishes it. */
void rig_catalog(uint32_t keep_s, struct chassis_buf *out);

/* An execution is known by a number, from which its key is made. */
struct rig_order {
    enum rig_version version;
    const char *profile, *priority, *tenant, *idempotency_key, *data;
    bool properties;
    /* These need DRACO_VERSION_4. */
    struct draco_retry_policy retry_policy;
    uint32_t delay_s;
    const char *schedule;
    uint64_t serial;
};
void rig_create_command(uint32_t number, struct rig_order order, struct chassis_buf *out);
void rig_take_command(uint32_t max, uint32_t priorities, struct chassis_buf *out);
uint32_t rig_number(struct chassis_view key);
/* Valid until the next call. */
struct chassis_view rig_key(uint32_t number);
/* Aborts unless all tables say the same about each execution. */
void rig_audit(struct chassis_txn *txn);

extern struct rig {
    struct chassis_store *store;
    struct chassis_txn *txn;
    struct chassis_arena arena;
    struct chassis_buf result; /* of the last command */
    uint64_t now_ms, epoch;
    uint32_t created;
    uint32_t version; /* of the cluster; at first 2 */
    uint32_t level;
    bool in_doubt;
} rig;

int rig_open_at(uint64_t now_ms, uint32_t version);
int rig_open(void **unused);
int rig_open_newest(void **unused);
int rig_close(void **unused);
int rig_apply_bytes(struct chassis_view command);
int rig_apply(const struct record_layout *layout, const void *command);
/* Status 0 if it does not exist. */
struct draco_execution rig_get(uint32_t number);
uint64_t rig_rows(const struct replica_table *table);

/* The number of the execution; 0 if it was refused. */
uint32_t rig_create(struct rig_order order);
/* Of grants. */
struct record_list rig_take_many(uint32_t max, uint32_t priorities);
/* 0 if there is no work. */
uint32_t rig_take(void);
int rig_continue(uint32_t number, uint64_t inputs);
int rig_report(uint32_t number, uint32_t attempt, uint32_t status);
int rig_cancel(uint32_t number);
int rig_retry(uint32_t number);
void rig_lead(void);
/* Time goes by, and then a tick comes. */
void rig_pass(uint64_t ms);

#endif
