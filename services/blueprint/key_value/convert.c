#include "convert.h"

struct chassis_view bp_kv_key_of(const char *key)
{
    return bp_kv_trim(chassis_view_str(key));
}

struct chassis_view bp_kv_kind_of(const Google__Protobuf__Any *any)
{
    return any != NULL ? chassis_view_str(any->type_url) : chassis_view(NULL, 0);
}

struct chassis_view bp_kv_value_of(const Google__Protobuf__Any *any)
{
    return any != NULL ? chassis_view(any->value.data, any->value.len) : chassis_view(NULL, 0);
}

struct chassis_view bp_kv_type_name(struct chassis_view type_url)
{
    for (size_t i = type_url.len; i > 0; i--) {
        if (type_url.data[i - 1] == '/') {
            return chassis_view(type_url.data + i, type_url.len - i);
        }
    }
    return type_url;
}

struct bp_kv_op bp_kv_set_op(const KV(SetRequest) * req)
{
    return (struct bp_kv_op){
        .type = BP_KV_OP_SET,
        .kind = bp_kv_kind_of(req->value),
        .key = bp_kv_key_of(req->key),
        .value = bp_kv_value_of(req->value),
        .lease = chassis_view_str(req->lease),
        .has_expected = req->_expected_revision_case != 0,
        .expected = req->_expected_revision_case != 0 ? req->expected_revision : 0,
    };
}

struct bp_kv_op bp_kv_delete_op(const KV(DeleteRequest) * req)
{
    return (struct bp_kv_op){
        .type = BP_KV_OP_DELETE,
        .kind = bp_kv_kind_of(req->value),
        .key = bp_kv_key_of(req->key),
        .lease = chassis_view_str(req->lease),
        .has_expected = req->_expected_revision_case != 0,
        .expected = req->_expected_revision_case != 0 ? req->expected_revision : 0,
    };
}

Google__Protobuf__Any *bp_kv_any(struct chassis_arena *arena, struct chassis_view kind,
                                 struct chassis_view value)
{
    Google__Protobuf__Any *any = chassis_arena_alloc(arena, sizeof *any);
    google__protobuf__any__init(any);
    any->type_url = chassis_arena_text(arena, kind);
    any->value.data = (uint8_t *)(uintptr_t)value.data;
    any->value.len = value.len;
    return any;
}

KV(Meta) * bp_kv_meta_of(struct chassis_arena *arena, const struct bp_kv_version *v)
{
    KV(Meta) *meta = KV_NEW(arena, meta);
    meta->revision = v->at.revision;
    meta->created_revision = v->created;
    meta->version = v->version;
    meta->actor = chassis_arena_text(arena, v->actor);
    meta->time = chassis_arena_alloc(arena, sizeof *meta->time);
    google__protobuf__timestamp__init(meta->time);
    meta->time->seconds = v->time_ns / 1000000000;
    meta->time->nanos = (int32_t)(v->time_ns % 1000000000);
    return meta;
}

KV(Meta) * bp_kv_result_meta(struct chassis_arena *arena, const struct bp_kv_result *r)
{
    struct bp_kv_version v = {.at.revision = r->revision,
                              .created = r->created,
                              .version = r->version,
                              .time_ns = r->time_ns,
                              .actor = r->actor};
    return bp_kv_meta_of(arena, &v);
}

KV(Event) * bp_kv_event_message(struct chassis_arena *arena, const struct bp_kv_event *event)
{
    KV(Event) *e = KV_NEW(arena, event);
    e->type = event->version.deleted ? CORE__REGISTRY__KEY_VALUE__V1__EVENT__TYPE__DELETE
                                     : CORE__REGISTRY__KEY_VALUE__V1__EVENT__TYPE__PUT;
    e->key = chassis_arena_text(arena, event->version.key);
    e->value = bp_kv_any(arena, event->kind, event->version.value);
    if (event->has_prev) {
        e->prev_value = bp_kv_any(arena, event->kind, event->prev_value);
    }
    e->meta = bp_kv_meta_of(arena, &event->version);
    return e;
}

const void *bp_kv_batch_message(struct chassis_arena *arena, const struct replica_feed_batch *batch)
{
    static const KV(WatchResponse__Kind) kinds[] = {
        [REPLICA_FEED_NORMAL] = CORE__REGISTRY__KEY_VALUE__V1__WATCH_RESPONSE__KIND__NORMAL,
        [REPLICA_FEED_PROGRESS] = CORE__REGISTRY__KEY_VALUE__V1__WATCH_RESPONSE__KIND__PROGRESS,
        [REPLICA_FEED_SNAPSHOT] = CORE__REGISTRY__KEY_VALUE__V1__WATCH_RESPONSE__KIND__RESYNC,
        [REPLICA_FEED_RESYNC] = CORE__REGISTRY__KEY_VALUE__V1__WATCH_RESPONSE__KIND__RESYNC,
    };
    KV(WatchResponse) *response = KV_NEW(arena, watch_response);
    response->kind = kinds[batch->kind];
    response->revision = batch->revision;
    response->compact_revision = batch->floor;
    response->n_events = batch->n;
    response->events = chassis_arena_alloc(arena, (batch->n + 1) * sizeof *response->events);
    for (size_t i = 0; i < batch->n; i++) {
        response->events[i] = bp_kv_event_message(arena, batch->events[i]);
    }
    return response;
}
