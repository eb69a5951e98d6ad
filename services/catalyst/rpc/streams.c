/* StreamService. */
#include "catalyst/rpc/diversion.h"
#include "catalyst/rpc/reply.h"
#include "catalyst/rpc/access.h"
#include "catalyst/rpc/site_role.h"
#include "proto/wire.h"

static EV(Stream) * message_of(struct chassis_call *call, const struct cat_stream_info *info)
{
    return cat_stream_message(chassis_call_answer_arena(call), info, cat_service_of(call)->groups);
}

/* A cat_done_cb: answers with the stream as it is now. Its name is the call's state. */
static void configured(void *call, int status, const struct chassis_error *failure)
{
    struct chassis_view name = chassis_view_str(chassis_call_state(call));
    struct cat_stream_info info;
    struct chassis_error err = {0};
    if (status != 0 || cat_stream_get(cat_service_of(call)->broker, name, &info, &err) != 0) {
        chassis_call_fail_error(call, status != 0 ? failure : &err);
        return;
    }
    cat_diversions_update(cat_service_of(call), name);
    EV(CreateStreamResponse) created = EV_INIT(CREATE_STREAM_RESPONSE);
    EV(UpdateStreamResponse) updated = EV_INIT(UPDATE_STREAM_RESPONSE);
    created.stream = updated.stream = message_of(call, &info);
    created.bypassed = updated.bypassed = cat_bypassed_by(call, &info.config);
    if (chassis_call_method(call) == &events_stream_service_create_method) {
        events_stream_service_create_reply(call, &created);
    } else {
        events_stream_service_update_reply(call, &updated);
    }
}

static void configure(struct chassis_call *call, const EV(StreamConfig) * wanted,
                      void (*change)(struct cat_broker *, const struct cat_stream_config *,
                                     cat_done_cb, void *))
{
    struct chassis_error err = {0};
    struct cat_stream_config config;
    if (cat_stream_config_of(chassis_call_answer_arena(call), wanted, &config, &err) != 0 ||
        cat_check_stream(call, &config, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    chassis_call_set_state(call, wanted->name);
    change(cat_service_of(call)->broker, &config, configured, call);
}

static void create(struct chassis_call *call, const EV(CreateStreamRequest) * req)
{
    configure(call, req->config, cat_stream_create);
}

static void update(struct chassis_call *call, const EV(UpdateStreamRequest) * req)
{
    configure(call, req->config, cat_stream_update);
}

static void get(struct chassis_call *call, const EV(GetStreamRequest) * req)
{
    struct chassis_view name = chassis_view_str(req->name);
    struct cat_stream_info info;
    struct chassis_error err = {0};
    if (!cat_may_look(call, name)) {
        return;
    }
    if (cat_stream_get(cat_service_of(call)->broker, name, &info, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    EV(Stream) *stream = message_of(call, &info);
    if (req->availability) {
        stream->available_time_ns = (uint64_t)cat_broker_available_ns(cat_service_of(call)->broker);
    }
    cat_reply_with(call, stream);
}

static void purged(void *call, int status, uint64_t n, const struct chassis_error *err)
{
    const EV(PurgeStreamRequest) *req = chassis_call_request(call);
    struct cat_stream_info info;
    if (status != 0) {
        chassis_call_fail_error(call, err);
        return;
    }
    EV(PurgeStreamResponse) res = EV_INIT(PURGE_STREAM_RESPONSE);
    res.purged = n;
    if (cat_stream_get(cat_service_of(call)->broker, chassis_view_str(req->name), &info, NULL) ==
        0) {
        res.stream = message_of(call, &info);
    }
    events_stream_service_purge_reply(call, &res);
}

static void purge(struct chassis_call *call, const EV(PurgeStreamRequest) * req)
{
    if (!access_require(call, ACCESS_MANAGE_STREAMS, chassis_view_str(req->name))) {
        return;
    }
    cat_stream_purge(cat_service_of(call)->broker, chassis_view_str(req->name),
                     req->keep_from_sequence, req->keep_events, purged, call);
}

static void deleted(void *call, int status, const struct chassis_error *err)
{
    const EV(DeleteStreamRequest) *req = chassis_call_request(call);
    if (status == 0) {
        cat_diversions_update(cat_service_of(call), chassis_view_str(req->name));
    }
    cat_reply_empty(call, status, err);
}

static void delete (struct chassis_call *call, const EV(DeleteStreamRequest) * req)
{
    if (!access_require(call, ACCESS_MANAGE_STREAMS, chassis_view_str(req->name))) {
        return;
    }
    const struct cat_site_role *sites = cat_service_of(call)->sites;
    struct chassis_error err = {0};
    if (sites != NULL && cat_site_role_check_deletion(sites, req->name, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    cat_stream_delete(cat_service_of(call)->broker, chassis_view_str(req->name), deleted, call);
}

static int list_one(void *data, const struct cat_stream_info *info)
{
    struct cat_page *page = data;
    if (!cat_shows(page->call, info->config.name)) {
        return 0;
    }
    EV(Stream) *stream = message_of(page->call, info);
    return cat_page_add(page, stream, stream->config->name);
}

static void add_unavailable(struct cat_page *page, struct chassis_view prefix)
{
    struct cat_unavailable_stream s = {0};
    while (cat_broker_find_unavailable(cat_service_of(page->call)->broker, &s)) {
        if (chassis_view_starts_with(s.name, prefix) && cat_shows(page->call, s.name)) {
            wire_append_bytes(&page->out, 3, s.name);
        }
    }
}

static void list(struct chassis_call *call, const EV(ListStreamsRequest) * req)
{
    struct cat_page page;
    if (cat_may_list(call) && cat_page_begin(&page, call, req->limit)) {
        cat_stream_list(cat_service_of(call)->broker, chassis_view_str(req->name_prefix),
                        chassis_view_str(req->page_token), list_one, &page);
        if (req->page_token[0] == '\0') {
            add_unavailable(&page, chassis_view_str(req->name_prefix));
        }
        cat_page_reply(&page);
    }
}

static const struct events_stream_service_handlers handlers = {
    .create = create, .update = update, .get = get, .list = list, .purge = purge, .delete = delete};
static const struct chassis_method_options options[] = {
    {.method = "Get", CAT_READ_ONLY},
    {.method = "List", CAT_READ_ONLY},
    {.method = "*", .access = CHASSIS_ACCESS_OPERATOR, .runs_on = CHASSIS_ON_LOOP},
    {.method = NULL},
};

struct chassis_service cat_stream_service(struct cat_service *data)
{
    struct chassis_service service = events_stream_service_service(&handlers, data);
    service.options = options;
    return service;
}
