/* Any bytes, read as every message of Blueprint: no crash, and what decodes, encodes to something
 * that decodes to the same bytes again. Commands are applied as well: no input may end the process
 * (a newer version excepted, which is refused before). */
#include "base/assert.h"
#include "blueprint/key_value/model.h"
#include "blueprint/key_value/prefix.h"
#include "blueprint/service_discovery/model.h"
#include "unit/replica/array_store.h"

#include <stdlib.h>

static const struct record_layout *const layouts[] = {
    &replica_counter_layout,     &replica_text_layout,     &bp_kv_write_layout,
    &bp_kv_txn_layout,           &bp_kv_compact_layout,    &bp_kv_result_layout,
    &bp_kv_txn_result_layout,    &bp_kv_version_layout,    &bp_kv_index_layout,
    &bp_sd_register_layout,      &bp_sd_report_layout,     &bp_sd_remove_layout,
    &bp_sd_node_key_layout,      &bp_sd_set_health_layout, &bp_sd_register_result_layout,
    &bp_sd_change_result_layout, &bp_sd_process_layout,    &bp_sd_transition_layout,
    &bp_sd_nonce_layout,         &bp_sd_key_layout,        &bp_sd_heartbeats_layout,
    &bp_sd_ask_last_seen_layout, &bp_sd_last_seen_layout,  &bp_sd_set_probed_layout,
    &bp_sd_lose_host_layout,     &bp_sd_silences_layout,   &bp_kv_delete_prefix_layout,
    &bp_kv_batch_layout,
};

union any_message {
    struct bp_sd_transition transition;
    struct bp_sd_report report;
    struct bp_kv_txn_result txn_result;
    struct bp_kv_version version;
    struct bp_kv_write write;
    uint8_t room[1024];
};

static void round_trip(const struct record_layout *layout, struct chassis_view input)
{
    union any_message message;
    struct chassis_arena arena;
    struct chassis_buf once = {0}, twice = {0};
    chassis_arena_init(&arena, NULL, 0, 16 << 20);
    CHASSIS_ASSERT(layout->size <= sizeof message);
    if (record_decode(layout, input, &arena, &message, NULL) == 0) {
        record_encode(layout, record_version(layout), &message, &once);
        CHASSIS_ASSERT(record_decode(layout, chassis_buf_view(&once), &arena, &message, NULL) == 0);
        record_encode(layout, record_version(layout), &message, &twice);
        CHASSIS_ASSERT(chassis_view_eq(chassis_buf_view(&once), chassis_buf_view(&twice)));
    }
    chassis_buf_fini(&once);
    chassis_buf_fini(&twice);
    chassis_arena_fini(&arena);
}

static void apply(struct chassis_view input)
{
    struct chassis_store *store = array_store_of(&bp_schema);
    struct chassis_txn *txn;
    struct chassis_buf result = {0};
    CHASSIS_ASSERT(chassis_store_begin(store, true, &txn, NULL) == 0);
    for (int i = 0; i < 2; i++) { /* twice: the second meets what the first left */
        struct chassis_entry entry = {
            .time_ns = 1000 + i, .command = input, .version = BP_SD_VERSION_FINDINGS};
        chassis_buf_clear(&result);
        /* That would be a refusal after a write. */
        CHASSIS_ASSERT(replica_apply(&bp_schema, txn, &entry, &result) != CHASSIS_INTERNAL);
    }
    chassis_txn_commit(txn, NULL);
    chassis_buf_fini(&result);
    chassis_store_close(store);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    struct chassis_view input = chassis_view(data, len);
    for (size_t i = 0; i < sizeof layouts / sizeof layouts[0]; i++) {
        round_trip(layouts[i], input);
    }
    apply(input);
    return 0;
}
