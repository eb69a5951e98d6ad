#include "schema.h"

#include "key_value/model.h"
#include "key_value/rules.h"
#include "service_discovery/model.h"
#include "access/model.h"

const struct replica_table bp_kinds = {BP_TABLE_KINDS, "kinds", .layout = &replica_counter_layout,
                                       .prefix = 'i', .prefixed = &replica_text_layout};
const struct replica_table bp_revs = {BP_TABLE_REVS, "revs", .layout = &bp_kv_version_layout};
const struct replica_table bp_index = {BP_TABLE_INDEX, "index", .layout = &bp_kv_index_layout};
const struct replica_table bp_meta = {BP_TABLE_META, "meta", .layout = &replica_counter_layout};
const struct replica_table bp_leases = {BP_TABLE_LEASES, "leases",
                                        .layout = &replica_counter_layout};
const struct replica_table bp_processes = {BP_TABLE_PROCESSES, "processes",
                                           .layout = &bp_sd_process_layout};
const struct replica_table bp_transitions = {BP_TABLE_TRANSITIONS, "transitions",
                                             .layout = &bp_sd_transition_layout};
const struct replica_table bp_nonces = {BP_TABLE_NONCES, "nonces", .layout = &bp_sd_nonce_layout,
                                        .prefix = 't', .prefixed = &replica_text_layout};
const struct replica_table bp_keys = {BP_TABLE_KEYS, "keys", .layout = &bp_sd_key_layout};

const struct replica_schema bp_schema = {
    .name = "blueprint",
    .version = BP_VERSION_DELETE_PREFIX,
    .deletion = "dctl kv del --prefix PREFIX",
    .checks_first = true,
    .tables = {&bp_kinds, &bp_revs, &bp_index, &bp_meta, &bp_leases, &bp_processes, &bp_transitions,
               &bp_nonces, &bp_keys},
    .meta = &bp_meta,
    .histories = {&bp_kv_history, &bp_sd_history},
    .commands = {bp_kv_commands, bp_sd_commands, bp_access_commands},
};
