#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "events.h"
#include "key_value/controller.h"

#define KEY "events_position"

static int get(struct replica *replica, struct chassis_txn *txn, uint64_t *ret_revision,
               struct chassis_error *err)
{
    struct bp_kv_version v;
    char text[24];
    int r = bp_kv_get(txn, chassis_view_str(BP_KV_VALUE_KIND), chassis_view_str(KEY), 0, &v, err);
    *ret_revision = 0;
    if (r == CHASSIS_NOT_FOUND) {
        chassis_error_clear(err);
        return 0;
    }
    if (r == 0 && v.value.len > 2 && v.value.len < sizeof text) { /* Value.data: tag, length */
        snprintf(text, sizeof text, "%.*s", (int)v.value.len - 2, (const char *)v.value.data + 2);
        *ret_revision = strtoull(text, NULL, 10);
    }
    return r;
}

static void set(struct replica *replica, uint64_t revision, struct chassis_proposal *proposal,
                void (*done)(struct chassis_proposal *proposal))
{
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64, revision);
    bp_kv_propose_text(replica, proposal, "events", KEY, chassis_view_str(text), false, done);
}

static bool wrote(struct chassis_txn *txn, const struct replica_row *row)
{
    const struct bp_kv_version *v = row->record;
    struct chassis_view kind;
    return row->history == &bp_kv_history && chassis_view_eq(v->key, chassis_view_str(KEY)) &&
           bp_kv_kind_name(txn, v->kind, &kind, NULL) == 0 &&
           chassis_view_eq(kind, chassis_view_str(BP_KV_VALUE_KIND));
}

const struct replica_offset bp_events_offset = {get, set, wrote};
