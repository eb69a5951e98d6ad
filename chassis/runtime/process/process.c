/* draft.process.v1.ProcessService: what a process says about itself. Only RunNow and following the
 * log need the loop, and nothing needs a worker, so it answers while those hang. */

#include "base/utf8.h"
#include "base/wire.h"
#include "draft/process/v1/process.chassis.h"
#include "metrics/handlers.h"
#include "rpc/load.h"
#include "runtime/internal.h"
#include "runtime/trust.h"
#include "trace/logs.h"
#include "trace/store.h"

enum { LIMIT = 100, SPANS_MAX = 1000, FOLLOWERS_MAX = 16, MODULE_MAX = 63 };
enum { ITEMS = 1, LEFT_OUT, NAME }; /* the fields of the responses */

static void reply(struct chassis_call *call, struct chassis_buf *message)
{
    chassis_call_reply_bytes(call, chassis_buf_view(message));
    chassis_buf_fini(message);
}

static void look(struct chassis_call *call, const Draft__Process__V1__LookRequest *req)
{
    struct chassis_buf out = {0};
    process_look(chassis_call_data(call), req->after_ns, &out);
    reply(call, &out);
}

static void add_setting(const char *name, const char *value, const char *origin, const char *help,
                        void *out)
{
    const char *const fields[] = {name, value, origin, help};
    struct chassis_buf message = {0};
    for (uint32_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        process_append_text(&message, i + 1, fields[i]);
    }
    process_append_message(out, ITEMS, &message);
}

static void config(struct chassis_call *call, const Draft__Process__V1__ConfigRequest *req)
{
    const struct chassis *c = chassis_call_data(call);
    struct chassis_buf out = {0};
    chassis_config_each(c->config, add_setting, &out);
    reply(call, &out);
}

static void trust(struct chassis_call *call, const Draft__Process__V1__TrustRequest *req)
{
    struct chassis_buf out = {0};
    trust_describe(chassis_call_data(call), &out);
    reply(call, &out);
}

static void set_log_level(struct chassis_call *call,
                          const Draft__Process__V1__SetLogLevelRequest *req)
{
    const struct chassis *c = chassis_call_data(call);
    enum chassis_log_level level;
    if (chassis_log_level_parse(req->level, &level) != 0) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "level: must be trace, debug, info, warn, error, fatal or off");
        return;
    }
    if (strlen(req->module) > MODULE_MAX) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "module: at most %d bytes are allowed",
                          MODULE_MAX);
        return;
    }
    chassis_log_set_level(req->module, level);
    chassis_log_info(c->log, "log level changed", chassis_f_str("of", req->module),
                     chassis_f_str("to", req->level),
                     chassis_f_str("actor", chassis_call_peer(call)->actor));
    chassis_call_reply_bytes(call, chassis_view_str(""));
}

static void run_now(struct chassis_call *call, const Draft__Process__V1__RunNowRequest *req)
{
    struct chassis *c = chassis_call_data(call);
    if (c->schedules_ops == NULL || !c->schedules_ops->run_now(c, req->schedule, call)) {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "there is no schedule '%.100s'", req->schedule);
    }
}

/* Ends the call if something is wrong. */
static bool check(struct chassis_call *call, ProtobufCBinaryData trace_id, const char *field,
                  uint32_t limit, uint32_t max)
{
    if (trace_id.len != 0 && trace_id.len != 16) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "trace_id: has %zu bytes, 16 are needed",
                          trace_id.len);
        return false;
    }
    if (limit > max) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "%s: is %u, at most %u is allowed", field,
                          limit, max);
    }
    return limit <= max;
}

static void spans(struct chassis_call *call, const Draft__Process__V1__SpansRequest *req)
{
    const struct chassis *c = chassis_call_data(call);
    if (!check(call, req->trace_id, "limit", req->limit, SPANS_MAX)) {
        return;
    }
    struct trace_query query = {.trace_id = req->trace_id.len != 0 ? req->trace_id.data : NULL,
                                .name = req->method[0] != '\0' ? req->method : NULL,
                                .at_least_ns = req->at_least_ns,
                                .failed = req->failed,
                                .notable = req->slow_or_failed,
                                .limit = req->limit != 0 ? req->limit : LIMIT};
    struct chassis_buf out = {0};
    size_t left_out = trace_store_find(&query, ITEMS, &out);
    wire_append_nonzero(&out, LEFT_OUT, left_out);
    wire_append_bytes(&out, NAME, chassis_view_str(c->settings.name));
    reply(call, &out);
}

/* ---- the log ---- */

struct follower { /* the state of a call of Logs */
    struct chassis_list link;
    struct chassis_call *call;
    struct trace_logs_query query;
    uint64_t position;
};

/* Under the lock, so the call cannot end. A reader whose queue is full is tried at the next poll. */
static void send_new_records(struct follower *f)
{
    struct chassis_buf out = {0};
    uint64_t position = f->position;
    wire_append_nonzero(&out, LEFT_OUT, trace_logs_after(&f->query, position, ITEMS, &out));
    if (out.len != 0 && chassis_call_send_bytes(f->call, chassis_buf_view(&out)) != 0) {
        f->position = position;
    }
    chassis_buf_fini(&out);
}

static void stop_following(struct chassis_call *call, int code, const char *why)
{
    struct runtime_process *p = &((struct chassis *)chassis_call_data(call))->process;
    struct follower *f = chassis_call_state(call);
    pthread_mutex_lock(&p->lock);
    bool linked = !chassis_list_empty(&f->link);
    if (linked && code == CHASSIS_SHUTTING_DOWN) {
        send_new_records(f);
    }
    chassis_list_remove(&f->link);
    p->n_followers -= linked;
    pthread_mutex_unlock(&p->lock);
    if (linked) {
        chassis_call_fail(call, code, "%s", why);
    }
}

static void on_cancel(struct chassis_call *call, void *data)
{
    stop_following(call, CHASSIS_CANCELLED, "the call was cancelled");
}

static void on_drain(struct chassis_call *call, void *data)
{
    stop_following(call, CHASSIS_SHUTTING_DOWN, "the process is shutting down");
}

static void follow(struct chassis_call *call, struct follower *f)
{
    struct runtime_process *p = &((struct chassis *)chassis_call_data(call))->process;
    f->call = call;
    pthread_mutex_lock(&p->lock);
    bool room = p->n_followers < FOLLOWERS_MAX;
    if (room) {
        p->n_followers++;
        chassis_list_append(&p->followers, &f->link);
    }
    pthread_mutex_unlock(&p->lock);
    if (!room) {
        chassis_call_fail(call, CHASSIS_RESOURCE_EXHAUSTED,
                          "%d calls follow the log already, which is the limit", FOLLOWERS_MAX);
        return;
    }
    chassis_call_on_drain(call, on_drain, NULL);
    chassis_call_on_cancel(call, on_cancel, NULL);
}

static void logs(struct chassis_call *call, const Draft__Process__V1__LogsRequest *req)
{
    const struct chassis *c = chassis_call_data(call);
    struct follower *f = chassis_call_state(call);
    f->query =
        (struct trace_logs_query){.trace_id = req->trace_id.len != 0 ? req->trace_id.data : NULL,
                                  .module = req->module,
                                  .last = req->last != 0 ? req->last : LIMIT,
                                  .ret_position = &f->position};
    if (req->follow && c->settings.tracing_bytes == 0) {
        chassis_call_fail(call, CHASSIS_FAILED_PRECONDITION,
                          "this process keeps no records: service.tracing.memory is 0");
        return;
    }
    if (!check(call, req->trace_id, "last", req->last, TRACE_LOGS_MAX)) {
        return;
    }
    if (req->level[0] != '\0' && chassis_log_level_parse(req->level, &f->query.level) != 0) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "level: must be trace, debug, info, warn, error or fatal");
        return;
    }
    struct chassis_buf out = {0};
    size_t left_out = trace_logs_find(&f->query, ITEMS, &out);
    wire_append_nonzero(&out, LEFT_OUT, left_out);
    int rc = chassis_call_send_bytes(call, chassis_buf_view(&out));
    chassis_buf_fini(&out);
    if (rc == 0 && req->follow) {
        follow(call, f);
    } else if (rc == 0) {
        chassis_call_finish(call);
    } else {
        chassis_call_fail(call, rc, "the records could not be sent");
    }
}

/* ---- the service ---- */

void process_init(struct chassis *c)
{
    pthread_mutex_init(&c->process.lock, NULL);
    chassis_list_init(&c->process.followers);
    c->process.series = series_new(c);
}

void process_fini(struct chassis *c)
{
    if (c->process.series != NULL) {
        series_free(c->process.series);
        c->process.series = NULL;
        pthread_mutex_destroy(&c->process.lock);
    }
}

void process_poll(struct chassis *c)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (now_ns >= c->process.handlers_due_ns) {
        c->process.handlers_due_ns = now_ns + CHASSIS_NS_PER_S;
        rpc_load_add_unfinished(c->server, now_ns);
        handler_stats_publish(now_ns);
    }
    pthread_mutex_lock(&c->process.lock);
    series_sample(c->process.series);
    chassis_list_foreach (it, &c->process.followers) {
        send_new_records(chassis_list_entry(it, struct follower, link));
    }
    pthread_mutex_unlock(&c->process.lock);
}

#define METHOD(name) .method = (name), .access = CHASSIS_ACCESS_OPERATOR, .rare = true

struct chassis_service runtime_process_service(struct chassis *c)
{
    static const struct process_service_handlers handlers = {.look = look,
                                                             .config = config,
                                                             .trust = trust,
                                                             .spans = spans,
                                                             .logs = logs,
                                                             .set_log_level = set_log_level,
                                                             .run_now = run_now};
    static const struct chassis_method_options options[] = {
        {METHOD("Logs"), .runs_on = CHASSIS_ON_QUEUE, .state_bytes = sizeof(struct follower)},
        {METHOD("RunNow"), .runs_on = CHASSIS_ON_LOOP},
        {METHOD("*"), .runs_on = CHASSIS_ON_QUEUE},
        {.method = NULL},
    };
    struct chassis_service service = process_service_service(&handlers, c);
    service.options = options;
    return service;
}
