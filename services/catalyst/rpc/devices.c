/* DeviceService and DeviceAdminService. */
#include "auth/auth.h"
#include "catalyst/rpc/devices.h"

#include "catalyst/rpc/reply.h"
#include "draft/device/v1/admin.chassis.h"
#include "draft/device/v1/device.chassis.h"

#define DEV(name)      Draft__Device__V1__##name
#define DEV_INIT(name) DRAFT__DEVICE__V1__##name##__INIT

/* ---- Exchange ---- */

struct exchanging {
    struct cat_exchange exchange;
    struct chassis_call *call;
};

static void on_exchanged(struct cat_exchange *x, const struct cat_device_reply *reply,
                         const struct chassis_error *err)
{
    struct chassis_call *call = chassis_container_of(x, struct exchanging, exchange)->call;
    DEV(ExchangeResponse) res = DEV_INIT(EXCHANGE_RESPONSE);
    DEV(Command) commands[CAT_DEVICE_COMMANDS], *command_list[CAT_DEVICE_COMMANDS];
    DEV(Setting) settings[2 * CAT_DEVICE_SETTINGS], *setting_list[2 * CAT_DEVICE_SETTINGS];
    if (reply == NULL) {
        chassis_call_fail_error(call, err);
        return;
    }
    for (size_t i = 0; i < reply->n_commands; i++) {
        struct cat_device_command *c = reply->commands[i];
        commands[i] = (DEV(Command))DEV_INIT(COMMAND);
        commands[i].sequence = c->sequence;
        commands[i].fingerprint = c->fingerprint;
        commands[i].type = c->type;
        commands[i].data = (ProtobufCBinaryData){c->len, c->data};
        command_list[res.n_commands++] = &commands[i];
    }
    for (size_t i = 0; i < reply->n_settings; i++) {
        settings[i] = (DEV(Setting))DEV_INIT(SETTING);
        settings[i].key = reply->settings[i].key;
        settings[i].removed = reply->settings[i].value == NULL;
        settings[i].value = settings[i].removed ? "" : reply->settings[i].value;
        setting_list[res.n_settings++] = &settings[i];
    }
    res.commands = command_list;
    res.settings = setting_list;
    res.time_ms = reply->time_ms;
    res.stored = reply->stored;
    res.settings_revision = reply->settings_revision;
    device_exchange_reply(call, &res);
}

static void on_cancel(struct chassis_call *call, void *data)
{
    cat_exchange_fail(data, CHASSIS_CANCELLED, "the device has gone");
}

static void on_drain(struct chassis_call *call, void *data)
{
    cat_exchange_fail(data, CHASSIS_SHUTTING_DOWN, "the service is shutting down");
}

static bool authenticate(struct chassis_call *call, struct cat_identity *ret_identity)
{
    const struct cat_device_port *p = chassis_call_data(call);
    if (p->tls) {
        return cat_identity_parse(chassis_view_str(chassis_call_peer(call)->name), ret_identity);
    }
    const char *bearer = chassis_auth_bearer(chassis_call_metadata(call, "authorization"));
    return bearer != NULL &&
           cat_identity_of_token(chassis_buf_view(&p->secret), bearer, ret_identity);
}

static void exchange(struct chassis_call *call, const DEV(ExchangeRequest) * req)
{
    const struct cat_device_port *p = chassis_call_data(call);
    struct exchanging *state = chassis_call_state(call);
    struct cat_exchange *x = &state->exchange;
    state->call = call;
    *x = (struct cat_exchange){.store = req->store,
                               .oldest = req->oldest,
                               .uptime_ms = req->uptime_ms,
                               .settings_revision = req->settings_revision,
                               .boot = req->boot,
                               .silence_ms = req->silence_ms,
                               .wait_ms = req->wait_ms,
                               .commands_max = req->commands_max,
                               .trouble = req->trouble,
                               .n_answers = req->n_answers,
                               .n_events = req->n_events,
                               .done = on_exchanged};
    if (!authenticate(call, &x->identity)) {
        chassis_call_fail(call, CHASSIS_UNAUTHENTICATED,
                          "send the token of dctl devices add as 'Authorization: Bearer TOKEN'");
        return;
    }
    if (req->n_answers > CAT_DEVICE_COMMANDS || req->oldest > INT64_MAX) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "a request has at most %d answers, and 'oldest' is below 2^63",
                          CAT_DEVICE_COMMANDS);
        return;
    }
    for (size_t i = 0; i < req->n_answers; i++) {
        x->answers[i] =
            (struct cat_device_answer){req->answers[i]->sequence, req->answers[i]->result};
    }
    for (size_t i = 0; i < req->n_done && i < CAT_DEVICE_COMMANDS; i++) {
        x->fingerprints[i] = req->done[i];
    }
    if (req->n_events != 0) {
        x->events =
            chassis_arena_alloc(chassis_call_answer_arena(call), req->n_events * sizeof *x->events);
    }
    for (size_t i = 0; i < req->n_events; i++) {
        const DEV(Event) *e = req->events[i];
        x->events[i] = (struct cat_device_event){.sequence = e->sequence,
                                                 .time_ms = e->time_ms,
                                                 .uptime_ms = e->uptime_ms,
                                                 .boot = e->boot,
                                                 .type = chassis_view_str(e->type),
                                                 .data = chassis_view(e->data.data, e->data.len),
                                                 .binary = e->binary};
    }
    chassis_call_on_cancel(call, on_cancel, x);
    chassis_call_on_drain(call, on_drain, x);
    cat_exchange_start(p->devices, x);
}

struct chassis_service cat_device_service(struct cat_device_port *port)
{
    static const struct device_handlers handlers = {.exchange = exchange};
    static const struct chassis_method_options options[] = {
        {.method = "Exchange",
         .is_public = true,
         .runs_on = CHASSIS_ON_LOOP,
         .state_bytes = sizeof(struct exchanging),
         .request_bytes_max = CAT_EXCHANGE_BYTES_MAX},
        {.method = "*", .access = CHASSIS_ACCESS_OPERATOR},
        {0}};
    struct chassis_service service = device_service(&handlers, port);
    service.options = options;
    return service;
}

/* ---- for operators ---- */

static DEV(Device) * device_message(struct chassis_arena *arena, const struct cat_device_info *info)
{
    DEV(Device) *d = chassis_arena_alloc(arena, sizeof *d);
    *d = (DEV(Device))DEV_INIT(DEVICE);
    d->name = chassis_arena_strdup(arena, info->identity.name);
    d->class_ = chassis_arena_strdup(arena, info->class_name);
    d->generation = info->identity.generation;
    d->seen_ms = info->seen_ms;
    d->silent = info->silent;
    d->trouble = info->trouble;
    d->stored = info->stored;
    d->lost = info->lost;
    d->commands = info->commands;
    return d;
}

static void on_added(void *call, int status, const struct chassis_error *err)
{
    const struct cat_device_port *p = chassis_call_data(call);
    const DEV(AddRequest) *req = chassis_call_request(call);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    DEV(AddResponse) res = DEV_INIT(ADD_RESPONSE);
    struct cat_device_info info;
    struct chassis_buf token = {0};
    uint8_t key[CAT_DEVICE_KEY_LEN];
    if (status != 0) {
        chassis_call_fail_error(call, err);
        return;
    }
    cat_device_first(p->devices, req->name, &info); /* nothing else could change it meanwhile */
    cat_identity_key(chassis_buf_view(&p->secret), &info.identity, key);
    cat_identity_token(chassis_buf_view(&p->secret), &info.identity, &token);
    res.device = device_message(arena, &info);
    res.identity = chassis_arena_printf(arena, "%s/%u", req->name, info.identity.generation);
    res.key = (ProtobufCBinaryData){sizeof key, key};
    res.token = (char *)token.data;
    res.port = (uint32_t)p->port;
    device_admin_add_reply(call, &res);
    chassis_buf_fini(&token);
}

static void add(struct chassis_call *call, const DEV(AddRequest) * req)
{
    struct cat_device_port *p = chassis_call_data(call);
    struct chassis_error err = {0};
    if (cat_device_port_secret(p, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    cat_device_add(p->devices, req->name, req->class_, on_added, call);
}

static void remove_device(struct chassis_call *call, const DEV(RemoveRequest) * req)
{
    const struct cat_device_port *p = chassis_call_data(call);
    cat_device_remove(p->devices, req->name, cat_reply_empty, call);
}

/* The page token is the name with which the page begins. */
static void list(struct chassis_call *call, const DEV(ListRequest) * req)
{
    const struct cat_device_port *p = chassis_call_data(call);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    DEV(ListResponse) res = DEV_INIT(LIST_RESPONSE);
    struct chassis_error err = {0};
    struct cat_device_info info;
    uint32_t limit;
    if (cat_limit_of("limit", req->limit, 100, 1000, &limit, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    res.devices = chassis_arena_alloc(arena, limit * sizeof *res.devices);
    const char *from =
        strcmp(req->page_token, req->name_prefix) > 0 ? req->page_token : req->name_prefix;
    while (cat_device_first(p->devices, from, &info) &&
           strncmp(info.identity.name, req->name_prefix, strlen(req->name_prefix)) == 0) {
        if (res.n_devices == limit) {
            res.next_page_token = info.identity.name;
            break;
        }
        res.devices[res.n_devices++] = device_message(arena, &info);
        from = chassis_arena_printf(arena, "%s ", info.identity.name); /* sorts right after it */
    }
    device_admin_list_reply(call, &res);
}

struct chassis_service cat_device_admin_service(struct cat_device_port *port)
{
    static const struct device_admin_handlers handlers = {
        .add = add, .remove = remove_device, .list = list};
    static const struct chassis_method_options options[] = {{.method = "*",
                                                             .access = CHASSIS_ACCESS_OPERATOR,
                                                             .runs_on = CHASSIS_ON_LOOP,
                                                             .rare = true},
                                                            {0}};
    struct chassis_service service = device_admin_service(&handlers, port);
    service.options = options;
    return service;
}
