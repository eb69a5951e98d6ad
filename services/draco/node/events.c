#include "draco/node/events.h"

#include <ctype.h>

#include "base/json_text.h"
#include "base/view.h"
#include "draco/catalog/catalog.h"
#include "draco/executions/read.h"

static struct chassis_view data_of(struct chassis_arena *arena, const struct draco_summary *s,
                                   struct chassis_view tenant, struct record_list properties)
{
    struct chassis_buf json = {0};
    chassis_buf_printf(&json, "{\"status\":\"%s\",\"attempt\":%u,%s", draco_status_name(s->status),
                       s->attempt, s->dead ? "\"dead\":true," : "");
    if (s->progress != 0) {
        chassis_buf_append_str(&json, "\"percentComplete\":");
        text_print_double((double)(s->progress - 1) / DRACO_PROGRESS_SCALE, &json);
        chassis_buf_append_byte(&json, ',');
    }
    chassis_buf_append_str(&json, "\"profileName\":");
    text_print_string(s->profile, &json);
    chassis_buf_append_str(&json, ",\"properties\":");
    draco_pairs_print(properties, &json);
    chassis_buf_append_str(&json, ",\"executor\":{\"userId\":");
    text_print_string(s->user, &json);
    chassis_buf_append_str(&json, ",\"tenantId\":");
    text_print_string(tenant, &json);
    chassis_buf_append_str(&json, "}}");
    return chassis_arena_take(arena, &json);
}

static int describe(struct chassis_txn *txn, const struct replica_row *row,
                    struct chassis_arena *arena, struct chassis_event *event,
                    struct chassis_error *err)
{
    const struct draco_summary *s = &((const struct draco_event *)row->record)->now;
    struct draco_id id = draco_id_of(s);
    struct draco_request request = {0};
    int r = s->has_properties
                ? replica_store_get(txn, &draco_requests, draco_id_key(&id), arena, &request, err)
                : 0;
    const struct chassis_event_attribute attributes[] = {
        {chassis_view_str("tenantid"), id.tenant},
        {chassis_view_str("extensionid"), id.extension},
        {chassis_view_str("extensionversionid"), id.version},
        {chassis_view_str("priority"), chassis_view_str(draco_priority_name(s->priority))},
    };
    char *type = chassis_arena_printf(arena, "draft.execution.%s", draco_status_name(s->status));
    for (char *c = type; *c != '\0'; c++) {
        *c = (char)tolower(*c);
    }
    event->type = chassis_view_str(type);
    event->subject = s->id;
    event->time_ns = (int64_t)(s->updated_ms * CHASSIS_NS_PER_MS);
    event->attributes =
        memcpy(chassis_arena_alloc(arena, sizeof attributes), attributes, sizeof attributes);
    event->n_attributes = sizeof attributes / sizeof *attributes;
    event->data = data_of(arena, s, id.tenant, request.properties);
    return r;
}

const struct replica_events draco_events = {"changes of Draco's executions", describe,
                                            .stream = "executions", .noun = "execution"};

struct backlog {
    struct replica_position from;
    uint64_t n;
};

static int count(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct backlog *b = data;
    struct draco_totals totals;
    struct draco_event first;
    int r = draco_read_totals(txn, &totals, err);
    struct replica_scan s = replica_scan_begin_at(txn, &draco_log, b->from);
    if (r == 0 && s.more &&
        (r = replica_store_decode(s.table, s.key, s.value, NULL, &first, err)) == 0) {
        b->n = totals.events - first.number + 1;
    }
    return replica_scan_end(&s, r, err);
}

uint64_t draco_events_behind(struct replica *replica)
{
    struct backlog b = {{replica->retain + 1, 0}, 0};
    if (replica->retain != UINT64_MAX) {
        (void)replica_store_read(replica->consensus, count, &b, NULL);
    }
    return b.n;
}
