/* The tables of all commands joined into one. */
#include "base/array.h"
#include "dctl.h"

#include "base/assert.h"
#include "logs/logs.h"
#include "machine/backup.h"

/* In the order of the help and the reference. */
static const struct dctl_command *const tables[] = {dctl_status_commands,
                                                    dctl_kv_commands,
                                                    dctl_kv_watch_commands,
                                                    dctl_kv_cas_commands,
                                                    dctl_kv_txn_commands,
                                                    dctl_history_commands,
                                                    dctl_services_commands,
                                                    dctl_register_commands,
                                                    dctl_cluster_commands,
                                                    dctl_cluster_members_commands,
                                                    dctl_machine_commands,
                                                    dctl_machine_upkeep_commands,
                                                    dctl_machine_secrets_commands,
                                                    dctl_trust_commands,
                                                    dctl_apps_commands,
                                                    dctl_follow_commands,
                                                    dctl_notify_commands,
                                                    dctl_upgrade_commands,
                                                    dctl_access_commands,
                                                    dctl_events_produce_commands,
                                                    dctl_events_consume_commands,
                                                    dctl_streams_commands,
                                                    dctl_groups_commands,
                                                    dctl_dlq_commands,
                                                    dctl_devices_commands,
                                                    dctl_sites_commands,
                                                    dctl_route_add_commands,
                                                    dctl_routes_commands,
                                                    dctl_route_explain_commands,
                                                    dctl_routes_validate_commands,
                                                    dctl_route_certificates_commands,
                                                    dctl_proxies_commands,
                                                    dctl_proxies_bootstrap_commands,
                                                    dctl_extensions_commands,
                                                    dctl_pause_commands,
                                                    dctl_execution_run_commands,
                                                    dctl_executions_commands,
                                                    dctl_execution_logs_commands,
                                                    dctl_schedules_commands,
                                                    dctl_limits_commands,
                                                    dctl_agents_commands,
                                                    dctl_queries_commands,
                                                    dctl_queries_results_commands,
                                                    dctl_sources_commands,
                                                    dctl_sources_push_commands,
                                                    dctl_reactions_commands,
                                                    dctl_call_commands,
                                                    dctl_logs_commands,
                                                    dctl_trace_commands,
                                                    dctl_console_commands,
                                                    dctl_context_commands,
                                                    dctl_new_commands,
                                                    dctl_run_commands,
                                                    dctl_release_commands,
                                                    dctl_deploy_commands,
                                                    dctl_publish_commands,
                                                    dctl_probe_commands,
                                                    dctl_completion_commands,
                                                    dctl_help_commands};

const struct dctl_command *dctl_commands(void)
{
    enum { COMMANDS_MAX = 256 };
    static struct dctl_command all[COMMANDS_MAX + 1];
    static size_t n_tables, n; /* joined so far */
    for (; n_tables < ARRAY_LEN(tables); n_tables++) {
        for (const struct dctl_command *c = tables[n_tables]; c->name != NULL; c++) {
            CHASSIS_ASSERT(n < COMMANDS_MAX);
            all[n++] = *c;
        }
    }
    return all;
}
