/* Hooks: the extension services of a version are called before and after each attempt.
 *
 * Invariants: `done` runs once. Without services it runs before the function returns, else on the loop.
 * A shutdown makes it run early (io/io.h).
 * Services get the job without keys, signatures, settings and accessors.
 * Threads: any; nothing blocks.
 * Ownership: arena, job and services are left alone until `done`.
 * The arena must have no limit.
 */
#ifndef DRACO_HOOKS_HOOKS_H
#define DRACO_HOOKS_HOOKS_H

#include <chassis/chassis.h>

#include "extension/proto.h"

/* Configure and BeforeExecuting or BeforeValidating. Sets job->services.
 * With `report` NULL the job may be handed out. Otherwise the report, which lies in the arena, ends
 * the attempt: ValidationFailed after a refusal, Queued if a service gave no answer. */
void draco_hooks_before(struct chassis_arena *arena, EXT(Job) *job, EXT(Service) *const *services,
                        size_t n_services, void (*done)(void *data, EXT(ReportRequest) *report),
                        void *data);
/* AfterExecuting or AfterValidating, once. If `err` is not NULL, call it again later. */
void draco_hooks_after(struct chassis_arena *arena, EXT(Job) *job, EXT(Service) *const *services,
                       size_t n_services, const char *status,
                       void (*done)(void *data, const struct chassis_error *err), void *data);

#endif
