/* Calls of registered services that a publisher names: extension services, providers and adapters.
 *
 * Invariants: a name is only looked up in the registry. It is never taken for an address.
 * Only the access rules limit who registers under it: docs/adr/037.
 * Threads: the loop. Ownership: a request is encoded before the function returns.
 */
#ifndef DRACO_IO_SERVICES_H
#define DRACO_IO_SERVICES_H

#include <chassis/chassis.h>

#include "extension/proto.h"

struct draco_service_call {
    const char *name; /* "billing/v1" calls the processes that are registered as "billing" */
    /* Runs once, perhaps inside draco_services_call. `absent`: no process is known. */
    void (*done)(struct draco_service_call *call, const struct chassis_reply *reply, bool absent);
    bool repeated;       /* it follows an attempt, so it may be refused while the service hangs */
    uint64_t timeout_ms; /* 0 = draco.hooks.timeout */
    struct draco_service_client *service; /* private */
};

/* Adds the keys draco.hooks.timeout and draco.require-access-rules, and a check. */
void draco_services_init(struct chassis *c);
/* Calls under way end with CHASSIS_CANCELLED. */
void draco_services_close(void);
void draco_services_call(struct draco_service_call *call, const struct chassis_method *method,
                         const void *request);

/* A copy of the job without key, signature, settings and accessors. The arena must have no limit. */
EXT(Job) *draco_services_job(struct chassis_arena *arena, const EXT(Job) *job);
/* Whether a service has answered with one JSON value that a job may carry. */
bool draco_services_json_valid(const char *text);

#endif
