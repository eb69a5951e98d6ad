/* What the files of targets/ share. */
#ifndef CONSOLE_TARGETS_INTERNAL_H
#define CONSOLE_TARGETS_INTERNAL_H

#include <pthread.h>

#include "console/targets/targets.h"
#include "platform/informer.h"
#include "proto/dynamic.h"

enum registry_view {
    VIEW_AWAITED, /* Blueprint has neither answered nor failed */
    VIEW_NONE,    /* it has never answered */
    VIEW_CURRENT,
    VIEW_STALE,
};

struct console_targets {
    struct console_targets_options options;
    struct console_target *blueprint;
    struct informer informer; /* of the loop */
    void (*closed)(void *data);
    void *closed_data;

    pthread_mutex_t lock; /* guards what follows, and the targets */
    pthread_cond_t view_changed;
    enum registry_view view; /* only the loop changes it and `why` */
    char why[256];           /* of VIEW_NONE and VIEW_STALE */
    struct chassis_list all;
    struct chassis_table by_pid;
    size_t
        n_alive; /* also those that have left `all` and are still in use, and 1 until the close */
};

/* Under the lock. A new target is in `all`, which holds its first reference. */
struct console_target *targets_add(struct console_targets *t, enum console_target_kind kind,
                                   const char *name, const char *pid, const char *address);
void targets_remove(struct console_target *target);
void targets_append(struct console_target_list *list, struct console_target *target);

/* registry.c; on the loop. */
void targets_follow_registry(struct console_targets *t);

/* contract.c: the descriptors of all services of one target. */
struct console_contract {
    atomic_uint refs;
    struct chassis_dynamic *dynamic; /* constant */
    uint64_t loaded_ns;
};
/* A reference to what was loaded within `age_ms_max`; else it asks, and blocks until `deadline_ns`
 * at most. If that fails, older descriptors will do. */
int contract_of(struct console_target *target, uint64_t age_ms_max, uint64_t deadline_ns,
                struct console_contract **ret_contract, struct chassis_error *err);
/* A reference to whatever was loaded, or NULL. */
struct console_contract *contract_kept(struct console_target *target);
void contract_unref(struct console_contract *contract); /* NULL is fine */

#endif
