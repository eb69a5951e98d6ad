/* drasi.v1.SourceService, for clients of the original. A bad change gets an answer, not a status. */
#include "base/utf8.h"
#include "drasi/rpc/push.h"
#include "drasi/rpc/rpc.h"

#define V1(name)      Drasi__V1__##name
#define V1_INIT(name) DRASI__V1__##name##__INIT

enum { ANSWER_EVERY = 100 };

struct lookup {
    struct chassis_arena *arena;
    const char *name, *otherwise;
};

static int find_source(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct lookup *l = data;
    struct drs_resource source;
    int rc =
        drs_read_resource(txn, DRS_KIND_SOURCE, chassis_view_str(l->name), l->arena, &source, err);
    if (rc == CHASSIS_NOT_FOUND && l->otherwise[0] != '\0') {
        l->name = l->otherwise;
        rc = drs_read_resource(txn, DRS_KIND_SOURCE, chassis_view_str(l->name), l->arena, &source,
                               err);
    }
    if (rc == 0 && !source.spec.pushed) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "source '%s' is not of kind Push", l->name);
    }
    return rc;
}

static int push_of(struct chassis_call *call, const struct drs_caller *caller,
                   const V1(SourceChange) * message, struct drs_push *push,
                   struct chassis_error *err)
{
    const struct replica *replica = chassis_call_data(call);
    _Alignas(max_align_t) uint8_t room[2048];
    struct chassis_arena arena;
    struct lookup source = {&arena, message->source_id, ""};
    struct drs_change change;
    chassis_arena_init(&arena, room, sizeof room, 0);
    int rc = drs_change_of_original(message, &arena, &change, &source.otherwise, err);
    if (rc == 0) {
        int found = replica_store_read(replica->consensus, find_source, &source, err);
        rc = drs_push_init(push, caller, source.name, err); /* a denial hides what was found */
        rc = rc == 0 ? found : rc;
    }
    rc = rc == 0 ? drs_push_add(push, &change, false, err) : rc;
    chassis_arena_fini(&arena);
    if (rc != 0) {
        drs_push_fini(push);
        chassis_utf8_show(err->text, sizeof err->text);
    }
    return rc;
}

static bool is_denied(int code)
{
    return code == CHASSIS_UNAUTHENTICATED || code == CHASSIS_PERMISSION_DENIED;
}

static void submitted(struct chassis_call *call, const void *result)
{
    V1(SubmitEventResponse) response = V1_INIT(SUBMIT_EVENT_RESPONSE);
    char id[CHASSIS_UUID_SIZE];
    struct chassis_error err = {0};
    chassis_uuid(id);
    response.success = drs_push_outcome(result, &err) == 0;
    response.error = response.message = err.text;
    response.event_id = id;
    chassis_call_reply(call, &response);
}

static void submit(struct chassis_call *call)
{
    static const V1(SourceChange) none = V1_INIT(SOURCE_CHANGE);
    V1(SubmitEventResponse) response = V1_INIT(SUBMIT_EVENT_RESPONSE);
    const V1(SubmitEventRequest) *req = chassis_call_request(call);
    bool *caught_up = chassis_call_state(call);
    struct chassis_error err = {0};
    struct drs_push push = {0};
    struct drs_caller caller;
    int rc = drs_authenticate(call, &caller, &err);
    rc =
        rc == 0 ? push_of(call, &caller, req->event != NULL ? req->event : &none, &push, &err) : rc;
    if (rc == 0) {
        drs_push_write(call, &push, submitted);
    } else if (rc == CHASSIS_NOT_FOUND && !*caught_up) { /* the source may be new */
        *caught_up = true;
        replica_barrier(call, submit);
    } else if (is_denied(rc)) {
        chassis_call_fail_error(call, &err);
    } else {
        response.error = response.message = err.text;
        chassis_call_reply(call, &response);
    }
}

static void submit_event(struct chassis_call *call, const V1(SubmitEventRequest) * req)
{
    submit(call);
}

static void stream_open(struct chassis_call *call)
{
    if (drs_push_stream_open(call)) {
        chassis_call_hold(call);
        replica_barrier(call, chassis_call_resume);
    }
}

static void add_count(struct chassis_call *call, struct drs_push *push, char *error)
{
    V1(StreamEventResponse) response = V1_INIT(STREAM_EVENT_RESPONSE);
    response.success = error == NULL;
    response.error = response.message = error != NULL ? error : response.error;
    response.events_processed = ((struct drs_push_stream *)chassis_call_state(call))->count;
    drs_push_add_answer(push, &response);
}

static void stream_message(struct chassis_call *call, const V1(SourceChange) * message)
{
    struct drs_push_stream *s = chassis_call_state(call);
    struct chassis_error err = {0};
    struct drs_push push = {0};
    int rc = push_of(call, &s->caller, message, &push, &err);
    if (is_denied(rc)) {
        drs_push_stream_close(call, &err);
        return;
    }
    if (rc != 0 || ++s->count % ANSWER_EVERY == 0) {
        add_count(call, &push, rc != 0 ? err.text : NULL);
    }
    drs_push_stream_add(call, &push);
}

static void stream_end(struct chassis_call *call)
{
    struct drs_push push = {0};
    add_count(call, &push, NULL);
    drs_push_stream_add(call, &push);
    drs_push_stream_close(call, NULL);
}

static void request_bootstrap(struct chassis_call *call, const V1(BootstrapRequest) * req)
{
    chassis_call_finish(call);
}

static void health_check(struct chassis_call *call, const Google__Protobuf__Empty *req)
{
    V1(HealthCheckResponse) response = V1_INIT(HEALTH_CHECK_RESPONSE);
    char version[] = DRAFT_VERSION, leaderless[] = "no leader",
         full[] = "the store or disk is nearly full";
    struct chassis_consensus_status status;
    chassis_consensus_status(((struct replica *)chassis_call_data(call))->consensus, &status);
    response.version = version;
    response.status = DRASI__V1__HEALTH_CHECK_RESPONSE__STATUS__STATUS_HEALTHY;
    if (status.leader_id == 0) {
        response.status = DRASI__V1__HEALTH_CHECK_RESPONSE__STATUS__STATUS_UNHEALTHY;
        response.message = leaderless;
    } else if (status.room != CHASSIS_ROOM_ENOUGH ||
               status.room_everywhere != CHASSIS_ROOM_ENOUGH) {
        response.status = DRASI__V1__HEALTH_CHECK_RESPONSE__STATUS__STATUS_DEGRADED;
        response.message = full;
    }
    chassis_call_reply(call, &response);
}

void drs_original_setup(struct chassis *c, struct replica *replica)
{
    static const struct drasi_source_service_handlers handlers = {
        .submit_event = submit_event,
        .stream_events = {stream_open, stream_message, stream_end},
        .request_bootstrap = request_bootstrap,
        .health_check = health_check,
    };
    static const struct chassis_method_options options[] = {
        {"SubmitEvent", .is_public = true, .state_bytes = sizeof(bool)},
        {"StreamEvents", .is_public = true, .runs_on = CHASSIS_ON_LOOP,
         .state_bytes = sizeof(struct drs_push_stream), .read_ahead = DRS_PUSH_READ_AHEAD},
        {"RequestBootstrap", .is_public = true, .rare = true},
        {"HealthCheck", .is_public = true, .rare = true},
        {"*", .access = CHASSIS_ACCESS_OPERATOR},
        {0},
    };
    chassis_with_rpc_handler(c, (struct chassis_service){&drasi_source_service_service_type,
                                                         &handlers, options, replica});
}
