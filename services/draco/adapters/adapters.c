#include "draco/adapters/adapters.h"

#include <stdio.h>

#include "config/keys.h"
#include "draco/io/io.h"
#include "draco/io/report.h"
#include "draco/io/services.h"
#include "runtime/registered.h"

#define METHOD(name) (&extensions_execution_adapter_service_##name##_method)

enum { SERVICE_SIZE = 129 };

/* clang-format off */
#define KEYS(KEY) \
    KEY(timeout_ms, DURATION, "draco.adapters.timeout", "30s", "Deadline of a call to an execution adapter.", .min = 10, .max = 3600000)
/* clang-format on */
CONFIG_KEYS(options, KEYS);

static struct chassis *chassis;

struct adapter_call {
    struct draco_io io;
    struct draco_service_call call;
    const EXT(Job) *job;
    char *status; /* of Stop */
    /* Of Execute. */
    struct chassis_arena *arena;
    EXT(ReportRequest) *report;
    bool not_started;
    void (*done)(void *data, EXT(ReportRequest) *report);
    void *data;
};

void draco_adapters_setup(struct chassis *c)
{
    chassis = c;
}

int draco_adapters_check(const char *model, uint64_t timeout_ms, struct chassis_error *err)
{
    char service[SERVICE_SIZE];
    snprintf(service, sizeof service, "%.*s", (int)strcspn(model, "/"), model);
    if (chassis_runtime_is_registered(chassis, service, timeout_ms)) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_NOT_FOUND,
                             "execution model '%s' is not built in: executions wait for an adapter "
                             "that is registered as '%s', and none is known",
                             model, service);
}

static struct adapter_call *call_of(struct draco_service_call *call)
{
    return chassis_container_of(call, struct adapter_call, call);
}

static void call_adapter(struct adapter_call *a, const struct chassis_method *method,
                         const void *request)
{
    a->call.name = chassis_arena_strdup(&a->io.arena, a->job->execution_model);
    a->call.timeout_ms = options.timeout_ms;
    draco_services_call(&a->call, method, request);
}

/* --- Execute --- */

static void executed(struct draco_service_call *call, const struct chassis_reply *reply,
                     bool absent)
{
    struct adapter_call *a = call_of(call);
    if (reply->code != 0) {
        /* Draco has no valid token while it is not registered, as during an outage of Blueprint. */
        bool unknown = reply->code == CHASSIS_UNAUTHENTICATED;
        a->not_started = absent || unknown || reply->not_run;
        chassis_error_set(&a->io.error, unknown ? CHASSIS_UNAVAILABLE : reply->code,
                          "adapter '%s': %s", call->name, reply->text);
    } else if (!a->io.abandoned) {
        (void)draft__extensions__v1__report_request__decode(reply->encoded, a->arena, &a->report,
                                                            &a->io.error);
    }
    draco_io_finish(a);
}

static void send_job(void *op)
{
    struct adapter_call *a = op;
    a->call.done = executed;
    call_adapter(a, METHOD(execute), a->job);
}

/* An outage of the adapter must not use up a whole queue. */
static void report_back(void *op, const struct chassis_error *err)
{
    struct adapter_call *a = op;
    if (err != NULL) {
        enum chassis_error_class class = chassis_status_class(err->code);
        bool again = class == CHASSIS_CLASS_RETRY || class == CHASSIS_CLASS_REDIRECT;
        a->report = draco_report_message(a->arena, again ? "Queued" : "Failed", err->text);
        a->report->not_started = again && a->not_started;
        a->report->stopped = err->code == CHASSIS_SHUTTING_DOWN;
    } else if (a->report->status[0] == '\0') {
        a->report->status = chassis_arena_strdup(a->arena, "Processing");
    }
    a->done(a->data, a->report);
}

void draco_adapters_execute(struct chassis_arena *arena, const EXT(Job) *job,
                            void (*done)(void *data, EXT(ReportRequest) *report), void *data)
{
    struct adapter_call *a = draco_io_new(sizeof *a, report_back, NULL);
    a->arena = arena;
    a->job = job;
    a->done = done;
    a->data = data;
    draco_io_start(&a->io, send_job);
}

/* --- Stop --- */

static void stopped(struct draco_service_call *call, const struct chassis_reply *reply, bool absent)
{
    struct adapter_call *a = call_of(call);
    if (reply->code != 0 && reply->code != CHASSIS_UNIMPLEMENTED) {
        chassis_error_set(&a->io.error, reply->code, "Stop of adapter '%s': %s", call->name,
                          reply->text);
    }
    draco_io_finish(a);
}

static void send_stop(void *op)
{
    struct adapter_call *a = op;
    EXT(StopRequest) request = EXT_INIT(STOP_REQUEST);
    request.job = draco_services_job(&a->io.arena, a->job);
    request.job->execution_parameters =
        a->job->execution_parameters; /* they say where the work runs */
    request.status = a->status;
    a->call.done = stopped;
    a->call.repeated = true;
    call_adapter(a, METHOD(stop), &request);
}

void draco_adapters_stop(const EXT(Job) *job, const char *status,
                         void (*done)(void *data, const struct chassis_error *err), void *data)
{
    struct adapter_call *a = draco_io_new(sizeof *a, done, data);
    a->job = job;
    a->status = chassis_arena_strdup(&a->io.arena, status);
    draco_io_start(&a->io, send_stop);
}
