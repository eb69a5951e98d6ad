/* The services of draft.queries.v1. */
#include "drasi/rpc/push_wire.h"
#include "drasi/rpc/request.h"
#include "drasi/rpc/rpc.h"

static int about(struct drs_request *r, const char *kind, const char *name,
                 struct chassis_error *err)
{
    r->name = name;
    return drs_kind_parse(kind, &r->kind, err);
}

static int parse_apply(struct drs_request *r, const DQ(ApplyRequest) * req,
                       struct chassis_error *err)
{
    int rc = drs_request_admit(r, DRS_MAY_MANAGE, err);
    for (size_t i = 0; rc == 0 && i < req->n_resources; i++) {
        rc = drs_specs_add_message(&r->specs, req->resources[i], err);
    }
    rc = rc == 0 && req->file != NULL ? drs_specs_add_file(&r->specs, req->file, err) : rc;
    return rc == 0 ? drs_prepare_apply(r, req->upgrade, err) : rc;
}

static int parse_get(struct drs_request *r, const DQ(GetRequest) * req, struct chassis_error *err)
{
    return about(r, req->kind, req->name, err) == 0 ? drs_prepare_get(r, err) : err->code;
}

static int parse_list(struct drs_request *r, const DQ(ListRequest) * req, struct chassis_error *err)
{
    return about(r, req->kind, NULL, err) == 0 ? drs_prepare_get(r, err) : err->code;
}

static int parse_delete(struct drs_request *r, const DQ(DeleteRequest) * req,
                        struct chassis_error *err)
{
    return about(r, req->kind, req->name, err) == 0 ? drs_prepare_delete(r, req->force, err)
                                                    : err->code;
}

static int parse_wait(struct drs_request *r, const DQ(WaitRequest) * req, struct chassis_error *err)
{
    uint64_t ms = req->timeout_ms != 0 ? req->timeout_ms : DRS_WAIT_DEFAULT_MS;
    return about(r, req->kind, req->name, err) == 0 ? drs_prepare_wait(r, ms, err) : err->code;
}

static int parse_load(struct drs_request *r, const DQ(LoadRequest) * req, struct chassis_error *err)
{
    r->name = req->source;
    return drs_prepare_load(r, err);
}

static int parse_read(struct drs_request *r, const DQ(ReadRequest) * req, struct chassis_error *err)
{
    r->name = req->query;
    return drs_prepare_rows(r, req->limit, req->page_token, err);
}

static int parse_watch(struct drs_request *r, const DQ(WatchRequest) * req,
                       struct chassis_error *err)
{
    r->name = req->query;
    return drs_prepare_watch(r, req->_after_sequence_case != 0 ? &req->after_sequence : NULL,
                             req->cluster_id, err);
}

static int add_query(struct drs_request *r, const DQ(ContinuousQuery) * given,
                     struct chassis_error *err)
{
    DQ(Resource) resource = DQ_INIT(RESOURCE);
    DQ(ContinuousQuery) query = DQ_INIT(CONTINUOUS_QUERY);
    query = given != NULL ? *given : query;
    query.name = chassis_arena_strdup(&r->arena, r->name);
    resource.spec_case = DRAFT__QUERIES__V1__RESOURCE__SPEC_CONTINUOUS_QUERY;
    resource.continuous_query = &query;
    return drs_specs_add_message(&r->specs, &resource, err);
}

static int parse_explain(struct drs_request *r, const DQ(TryRequest) * req,
                         struct chassis_error *err)
{
    int rc = drs_prepare_temporary(r, err);
    if (rc == 0) {
        rc = req->file != NULL ? drs_specs_add_file(&r->specs, req->file, err)
                               : add_query(r, req->query, err);
    }
    return rc == 0 ? drs_prepare_explain(r, err) : rc;
}

static int parse_try(struct drs_request *r, const DQ(TryRequest) * req, struct chassis_error *err)
{
    if (drs_prepare_temporary(r, err) != 0 || add_query(r, req->query, err) != 0) {
        return err->code;
    }
    return req->n_graph != 0 ? drs_prepare_evaluate(r, req->graph, req->n_graph, err)
                             : drs_prepare_watch(r, NULL, NULL, err);
}

/* The two functions that the chassis calls for a method. */
#define METHOD(name, type)                                                                         \
    static int prepare_##name(struct chassis_call *call, const void *req,                          \
                              struct chassis_error *err)                                           \
    {                                                                                              \
        int rc = drs_request_init(call, DRS_PROTOBUF, err);                                        \
        return rc == 0 ? parse_##name(chassis_call_state(call), req, err) : rc;                    \
    }                                                                                              \
    static void start_##name(struct chassis_call *call, const DQ(type) * req)                      \
    {                                                                                              \
        drs_request_start(call);                                                                   \
    }
METHOD(apply, ApplyRequest)
METHOD(get, GetRequest)
METHOD(list, ListRequest)
METHOD(delete, DeleteRequest)
METHOD(wait, WaitRequest)
METHOD(load, LoadRequest)
METHOD(read, ReadRequest)
METHOD(watch, WatchRequest)
METHOD(explain, TryRequest)
METHOD(try, TryRequest)

static void push_open(struct chassis_call *call)
{
    drs_push_stream_open(call);
}

static int push_of(struct drs_push_stream *s, const DQ(PushRequest) * req, struct drs_push *push,
                   struct chassis_error *err)
{
    int rc = drs_push_init(push, &s->caller, req->source, err);
    for (size_t i = 0; rc == 0 && i < req->n_changes; i++) {
        _Alignas(max_align_t) uint8_t room[2048];
        struct chassis_arena arena;
        struct drs_change change;
        chassis_arena_init(&arena, room, sizeof room, 0);
        rc = drs_change_of_message(req->changes[i], &arena, &change, err) == 0
                 ? drs_push_add(push, &change, req->atomic, err)
                 : chassis_error_wrap(err, "change %zu", i + 1);
        chassis_arena_fini(&arena);
    }
    return rc;
}

static int read_push(struct drs_push_stream *s, struct chassis_view bytes, struct drs_push *push,
                     uint64_t *ret_request, struct chassis_error *err)
{
    struct drs_push_head head;
    struct chassis_error ignored = {0}; /* decoding comes to the same error */
    bool usual = drs_push_wire_head(bytes, &head);
    *ret_request = head.request; /* also for the error of one that cannot be decoded */
    if (usual && drs_push_init(push, &s->caller, head.source, &ignored) == 0 &&
        drs_push_wire_changes(bytes, head.atomic, push)) {
        return 0;
    }
    struct chassis_arena arena;
    void *message;
    drs_push_fini(push);
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc =
        chassis_decode(&draft__queries__v1__push_request__descriptor, bytes, &arena, &message, err);
    if (rc == 0) {
        *ret_request = ((const DQ(PushRequest) *)message)->request;
        rc = push_of(s, message, push, err);
    }
    chassis_arena_fini(&arena);
    return rc;
}

static int number_push(struct drs_push_stream *s, struct drs_push *push, uint64_t request,
                       struct chassis_error *err)
{
    if (s->request_id != NULL) {
        if (request < s->count) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "with draft-request-id the numbers of requests must rise");
        }
        s->count = request + 1;
        drs_push_set_id(push, s->request_id, request);
    }
    return 0;
}

static void push_message(struct chassis_call *call, const DQ(PushRequest) * req)
{
    DQ(PushResponse) response = DQ_INIT(PUSH_RESPONSE);
    struct chassis_error err = {0};
    struct drs_push_stream *s = chassis_call_state(call);
    struct drs_push push = {0};
    if (read_push(s, chassis_call_encoded(call), &push, &response.request, &err) != 0 ||
        number_push(s, &push, response.request, &err) != 0) {
        chassis_error_wrap(&err, "request %llu", (unsigned long long)response.request);
        drs_push_fini(&push);
        drs_push_stream_close(call, &err);
        return;
    }
    drs_push_add_answer(&push, &response);
    drs_push_stream_add(call, &push);
}

static void push_end(struct chassis_call *call)
{
    drs_push_stream_close(call, NULL);
}

#define REQUEST(name)                                                                              \
    .runs_on = CHASSIS_ON_LOOP, .state_bytes = sizeof(struct drs_request),                         \
    .prepare = prepare_##name, .rare = true, .is_public = true

void drs_grpc_setup(struct chassis *c, struct replica *replica)
{
    static const struct queries_resource_service_handlers resources = {.apply = start_apply,
                                                                       .get = start_get,
                                                                       .list = start_list,
                                                                       .delete = start_delete,
                                                                       .wait = start_wait,
                                                                       .load = start_load};
    static const struct queries_result_service_handlers results = {
        .read = start_read, .watch = start_watch, .explain = start_explain, .try = start_try};
    static const struct queries_push_service_handlers pushes = {
        {push_open, push_message, push_end}};
    static const struct chassis_method_options resource_options[] = {
        {"Apply", REQUEST(apply)},
        {"Get", REQUEST(get)},
        {"List", REQUEST(list)},
        {"Delete", REQUEST(delete)},
        {"Wait", REQUEST(wait)},
        {"Load", REQUEST(load)},
        {"*", .access = CHASSIS_ACCESS_OPERATOR},
        {0},
    };
    static const struct chassis_method_options result_options[] = {
        {"Read", REQUEST(read)},
        {"Watch", REQUEST(watch)},
        {"Explain", REQUEST(explain)},
        {"Try", REQUEST(try)},
        {"*", .access = CHASSIS_ACCESS_OPERATOR},
        {0},
    };
    static const struct chassis_method_options push_options[] = {
        {"Push", .runs_on = CHASSIS_ON_LOOP, .state_bytes = sizeof(struct drs_push_stream),
         .read_ahead = DRS_PUSH_READ_AHEAD, .encoded = true, .is_public = true},
        {"*", .access = CHASSIS_ACCESS_OPERATOR},
        {0},
    };
    const struct chassis_service services[] = {
        {&queries_resource_service_service_type, &resources, resource_options, replica},
        {&queries_result_service_service_type, &results, result_options, replica},
        {&queries_push_service_service_type, &pushes, push_options, replica},
    };
    for (size_t i = 0; i < sizeof services / sizeof services[0]; i++) {
        chassis_with_rpc_handler(c, services[i]);
    }
}
