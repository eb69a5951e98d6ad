/* The descriptors of a target, by server reflection. */
#include <stdlib.h>

#include "base/assert.h"
#include "console/targets/internal.h"
#include "os/os.h"
#include "rpc/client/reflect.h"

enum { SERVICES_MAX = 256 };

void contract_unref(struct console_contract *contract)
{
    if (contract != NULL && atomic_fetch_sub(&contract->refs, 1) == 1) {
        chassis_dynamic_free(contract->dynamic);
        free(contract);
    }
}

struct console_contract *contract_kept(struct console_target *target)
{
    pthread_mutex_lock(&target->owner->lock);
    struct console_contract *contract = target->contract;
    if (contract != NULL) {
        atomic_fetch_add(&contract->refs, 1);
    }
    pthread_mutex_unlock(&target->owner->lock);
    return contract;
}

static bool has_service(const struct chassis_dynamic *dynamic, const char *name)
{
    const char *other;
    for (size_t i = 0; (other = chassis_dynamic_service_name(dynamic, i)) != NULL; i++) {
        if (strcmp(other, name) == 0) {
            return true;
        }
    }
    return false;
}

static int load(struct console_target *target, uint64_t deadline_ns,
                struct chassis_dynamic *dynamic, struct chassis_error *err)
{
    struct chassis_arena arena;
    struct rpc_reflect r = {.arena = &arena, .deadline_ns = deadline_ns};
    const char *const *names = NULL;
    chassis_arena_init(&arena, NULL, 0, 64 << 20);
    int rc = console_target_client(target, &r.client, err);
    rc = rc != 0 ? rc : rpc_reflect_services(&r, &names, err);
    for (size_t i = 0; rc == 0 && names[i] != NULL; i++) {
        if (i == SERVICES_MAX) {
            rc = chassis_error_set(err, CHASSIS_TOO_LARGE,
                                   "server reflection: more than %d services", SERVICES_MAX);
        } else if (strncmp(names[i], "grpc.reflection.", 16) != 0 &&
                   !has_service(dynamic, names[i])) {
            rc = rpc_reflect_load(&r, names[i], dynamic, err);
        }
    }
    chassis_arena_fini(&arena);
    return rc;
}

int contract_of(struct console_target *target, uint64_t age_ms_max, uint64_t deadline_ns,
                struct console_contract **ret_contract, struct chassis_error *err)
{
    struct console_contract *kept = contract_kept(target);
    uint64_t now_ns = chassis_os_monotonic_ns();
    *ret_contract = kept;
    if (kept != NULL && ((now_ns - kept->loaded_ns) / CHASSIS_NS_PER_MS <= age_ms_max ||
                         console_target_failed_lately(target))) {
        return 0;
    }
    struct console_contract *fresh = chassis_base_zalloc(sizeof *fresh);
    atomic_init(&fresh->refs, 1);
    fresh->dynamic = chassis_dynamic_new();
    fresh->loaded_ns = now_ns;
    int rc = load(target, deadline_ns, fresh->dynamic, err);
    console_target_report(target, rc != 0 ? CHASSIS_UNAVAILABLE : 0);
    if (rc != 0) {
        contract_unref(fresh);
        chassis_error_wrap(err, "%s at %s", target->name, target->address);
        return kept != NULL ? 0 : rc;
    }
    atomic_fetch_add(&fresh->refs, 1);
    pthread_mutex_lock(&target->owner->lock);
    struct console_contract *replaced = target->contract;
    target->contract = fresh;
    pthread_mutex_unlock(&target->owner->lock);
    contract_unref(replaced);
    contract_unref(kept);
    *ret_contract = fresh;
    return 0;
}
