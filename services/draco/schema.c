#include "draco/schema.h"

#include "draco/catalog/catalog.h"
#include "draco/executions/files.h"
#include "draco/executions/limits.h"
#include "draco/executions/model.h"
#include "draco/executions/schedules.h"
#include "draco/executions/stores.h"
#include "draco/identity/identity.h"

const struct replica_schema draco_schema = {
    .name = "draco",
    .deletion = "dctl executions delete --status STATUS",
    .tables = {&draco_meta,         &draco_extensions,  &draco_versions,   &draco_names,
               &draco_tokens,       &draco_signers,     &draco_executions, &draco_requests,
               &draco_definitions,  &draco_queue,       &draco_timers,     &draco_leases,
               &draco_hooks,        &draco_idempotency, &draco_tenants,    &draco_dead,
               &draco_counts,       &draco_log,         &draco_instances,  &draco_object_files,
               &draco_files,        &draco_removals,    &draco_attempts,   &draco_log_pages,
               &draco_scope_limits, &draco_scope_usage, &draco_schedules,  &draco_times,
               &draco_contents},
    .meta = &draco_meta,
    .histories = {&draco_history},
    .commands = {draco_execution_commands, draco_upkeep_commands, draco_catalog_commands,
                 draco_identity_commands, draco_file_commands, draco_store_commands,
                 draco_limit_commands, draco_schedule_commands},
    .checks_first = true, /* it saves a read for each write */
};
