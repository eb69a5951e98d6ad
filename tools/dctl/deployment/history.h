/* The deployers' lock and the history of deployments, as records of Blueprint.
 *
 * The lock is one record for the whole platform. Its lease is a registration of this process, which
 * a thread keeps alive. So it frees itself about 15 s after its holder has died.
 *
 * Invariants: every write compares the lock, so a deployer that has lost it changes nothing.
 * Threads: the main thread. Ownership: everything lives in dctl->arena. The lock has clients of its
 * own, so d->client may change while it is held.
 */
#ifndef DCTL_DEPLOY_HISTORY_H
#define DCTL_DEPLOY_HISTORY_H

#include <google/protobuf/any.pb-c.h>

#include "deployment.h"

enum { DEPLOY_HISTORY_MAX = 50 }; /* records of one service */

/* --- lock.c --- */

struct deploy_lock;

/* At the Blueprint of d->target. Waits at most `wait_ms` for another holder, then fails with
 * CHASSIS_BUSY and names it. Others see `command`, such as "deploy production". */
int deploy_lock_take(struct dctl *d, const char *command, uint64_t wait_ms,
                     struct deploy_lock **ret_lock, struct chassis_error *err);
/* CHASSIS_ABORTED if it has been lost. Call it before each step that changes a machine. */
int deploy_lock_check(struct deploy_lock *lock, struct chassis_error *err);
/* NULL is fine. */
void deploy_lock_release(struct deploy_lock *lock);
/* Blueprint's revision at which it was taken. */
uint64_t deploy_lock_revision(const struct deploy_lock *lock);

/* The value of a record. Without `message`, only its kind. */
Google__Protobuf__Any *deploy_any(struct dctl *d, const ProtobufCMessageDescriptor *type,
                                  const void *message);
/* A change of a record. */
struct deploy_change {
    const ProtobufCMessageDescriptor *type;
    const char *key;
    const void *message; /* NULL = delete it */
};
/* Makes all changes at once, if the lock is still held. */
int deploy_lock_write(struct deploy_lock *lock, const struct deploy_change *changes, size_t n,
                      struct chassis_error *err);

/* --- history.c --- */

struct deploy_history {
    deploy_record **records; /* newest first */
    size_t n;
};

/* The decoded records of a type whose keys begin with the service and a slash, in no order. */
int deploy_records_read(struct dctl *d, const ProtobufCMessageDescriptor *type, const char *service,
                        void ***ret_records, size_t *ret_n, struct chassis_error *err);
/* From d->client, which must be one of Blueprint. */
int deploy_history_read(struct dctl *d, const char *service, struct deploy_history *ret_history,
                        struct chassis_error *err);
/* The summary of each service that has a deployment which is done. The list ends with NULL. */
int deploy_summaries_read(struct dctl *d, deploy_summary ***ret_summaries,
                          struct chassis_error *err);
/* A record of this user that begins now, with the status RUNNING. */
deploy_record *deploy_record_new(struct dctl *d, const struct deploy_lock *lock,
                                 const char *service, uint64_t number);
/* The result of that machine. It is added as PENDING if the record has none. */
deploy_result *deploy_record_machine(struct dctl *d, deploy_record *record, const char *machine,
                                     const char *host);
/* The machine that runs the service, if exactly one does; else NULL. */
const char *deploy_record_only_machine(const deploy_record *record);
/* Of the record draft.deploy.v1.Damage. */
const char *deploy_damage_key(struct dctl *d, const char *service, const char *machine);
/* Adds or replaces the record in Blueprint and in `history`, and drops the oldest ones. Earlier
 * ones that are still RUNNING become UNFINISHED. */
int deploy_history_write(struct dctl *d, struct deploy_lock *lock, struct deploy_history *history,
                         deploy_record *record, struct chassis_error *err);

#endif
