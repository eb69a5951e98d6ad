/* All that one call through the console needs: who gets it, and the types of its messages.
 *
 * Invariants: each target has described the method itself. So a process under a false name cannot
 * declare another process' method free of side effects.
 * Threads: console_plan_init blocks; afterwards a plan is constant.
 */
#ifndef CONSOLE_TARGETS_PLAN_H
#define CONSOLE_TARGETS_PLAN_H

#include "console/targets/targets.h"
#include "proto/dynamic.h"

struct console_plan {
    struct console_target_list targets; /* to be tried in this order; at least one */
    struct chassis_dynamic_method method;
    struct chassis_type_registry *types; /* for Any: also those of the other services */
    struct console_contract **contracts; /* hold the above */
    size_t n_contracts, contracts_cap;
};

/* `plan` is zeroed. Finish it also after a failure. */
int console_plan_init(struct console_plan *plan, struct console_targets *targets,
                      const char *target, const char *service, const char *method,
                      struct chassis_error *err);
void console_plan_fini(struct console_plan *plan);

#endif
