#include "draco/hooks/hooks.h"

#include <stdio.h>

#include "base/json_text.h"
#include "base/utf8.h"
#include "draco/io/io.h"
#include "draco/io/report.h"
#include "draco/io/services.h"

#define METHOD(name) (&extensions_service_provider_service_##name##_method)

enum { REFUSAL_SIZE = 1024, CONFIGS_BYTES_MAX = 256 * 1024 };

struct hooks {
    struct draco_io io;
    struct chassis_arena *arena;
    EXT(Job) *job;
    EXT(Service) *const *services;
    size_t n_services;
    char *status; /* NULL before the attempt */
    /* Before the attempt. */
    struct chassis_buf configs; /* a JSON object that is still open */
    EXT(Error) **refusals;
    size_t n_refusals;
    void (*done)(void *data, EXT(ReportRequest) *report);
    void *data;
};

struct hook {
    struct draco_service_call call;
    struct hooks *hooks;
    const EXT(Service) *service;
    const struct chassis_method *method;
};

static void add_refusal(struct hooks *h, char *name, const char *reason)
{
    EXT(Error) *error = EXT_NEW(h->arena, error);
    error->error_id = name;
    error->error_code = chassis_arena_strdup(h->arena, "refused");
    error->error_message = chassis_arena_alloc(h->arena, REFUSAL_SIZE);
    snprintf(error->error_message, REFUSAL_SIZE, "%s", reason);
    chassis_utf8_show(error->error_message, REFUSAL_SIZE);
    h->refusals[h->n_refusals++] = error;
}

static void add_config(struct hooks *h, const char *name, const char *config)
{
    if (h->configs.len + strlen(config) > CONFIGS_BYTES_MAX || !draco_services_json_valid(config)) {
        chassis_error_set(&h->io.error, CHASSIS_MALFORMED,
                          "Configure of service '%s': the config must be JSON, and all of them "
                          "together at most 256 KiB",
                          name);
        return;
    }
    chassis_buf_append_byte(&h->configs, h->configs.len == 0 ? '{' : ',');
    text_print_string(chassis_view_str(name), &h->configs);
    chassis_buf_printf(&h->configs, ":%s", config);
}

static void take_reply(struct hook *hook, const struct chassis_reply *reply, bool absent)
{
    struct hooks *h = hook->hooks;
    const EXT(HookResponse) *response = reply->message;
    char *name = hook->service->name;
    if (reply->code == CHASSIS_UNIMPLEMENTED || (absent && !hook->service->required)) {
        return;
    }
    if (reply->code != 0) {
        chassis_error_set(&h->io.error, reply->code, "%s of service '%s': %s", hook->method->name,
                          name, reply->text);
    } else if (hook->method == METHOD(configure)) {
        if (response->config[0] != '\0') {
            add_config(h, name, response->config);
        }
    } else if (h->status == NULL && response->refusal[0] != '\0') {
        add_refusal(h, name, response->refusal);
    }
}

static void on_reply(struct draco_service_call *call, const struct chassis_reply *reply,
                     bool absent)
{
    struct hook *hook = chassis_container_of(call, struct hook, call);
    if (!hook->hooks->io.abandoned) {
        take_reply(hook, reply, absent);
    }
    draco_io_finish(hook->hooks);
}

static void call_each(struct hooks *h, const struct chassis_method *method)
{
    struct chassis_arena *arena = &h->io.arena;
    EXT(HookRequest) request = EXT_INIT(HOOK_REQUEST);
    request.job = draco_services_job(arena, h->job);
    request.status = h->status != NULL ? h->status : request.status;
    for (size_t i = 0; i < h->n_services; i++) {
        const EXT(Service) *service = h->services[i];
        request.name = service->name;
        request.n_configuration = service->n_configuration;
        /* All maps of texts are encoded alike. */
        request.configuration = (void *)service->configuration;
        struct hook *hook = chassis_arena_alloc(arena, sizeof *hook);
        *hook =
            (struct hook){{.name = service->name, .done = on_reply, .repeated = h->status != NULL},
                          h,
                          service,
                          method};
        h->io.n_parts++;
        draco_services_call(&hook->call, method, &request);
    }
}

static void call_all(void *op)
{
    struct hooks *h = op;
    bool validates = h->job->validate_only;
    if (h->status == NULL) {
        call_each(h, METHOD(configure));
        call_each(h, validates ? METHOD(before_validating) : METHOD(before_executing));
    } else {
        call_each(h, validates ? METHOD(after_validating) : METHOD(after_executing));
    }
    draco_io_finish(h);
}

static void start(struct hooks *h, struct chassis_arena *arena, EXT(Job) *job,
                  EXT(Service) *const *services, size_t n_services)
{
    h->arena = arena;
    h->job = job;
    h->services = services;
    h->n_services = n_services;
    draco_io_start(&h->io, call_all);
}

/* A refusal is final, so it goes before another service's failure. */
static void decide(void *op, const struct chassis_error *err)
{
    struct hooks *h = op;
    EXT(ReportRequest) *report = NULL;
    if (h->n_refusals != 0) {
        report = draco_report_message(h->arena, "ValidationFailed", h->refusals[0]->error_message);
        report->validation_errors = h->refusals;
        report->n_validation_errors = h->n_refusals;
    } else if (err != NULL) {
        report = draco_report_message(h->arena, "Queued", err->text);
        /* An outage must not use up a whole queue. A wrong answer may be due to the job. */
        report->not_started = chassis_status_class(err->code) == CHASSIS_CLASS_RETRY ||
                              err->code == CHASSIS_SHUTTING_DOWN;
    } else if (h->configs.len != 0) {
        h->job->services = chassis_arena_printf(h->arena, "%s}", (const char *)h->configs.data);
    }
    chassis_buf_fini(&h->configs);
    h->done(h->data, report);
}

void draco_hooks_before(struct chassis_arena *arena, EXT(Job) *job, EXT(Service) *const *services,
                        size_t n_services, void (*done)(void *data, EXT(ReportRequest) *report),
                        void *data)
{
    job->services = chassis_arena_strdup(arena, "{}");
    if (n_services == 0) {
        done(data, NULL);
        return;
    }
    struct hooks *h = draco_io_new(sizeof *h, decide, NULL);
    h->refusals = chassis_arena_alloc(arena, n_services * sizeof(void *));
    h->done = done;
    h->data = data;
    start(h, arena, job, services, n_services);
}

void draco_hooks_after(struct chassis_arena *arena, EXT(Job) *job, EXT(Service) *const *services,
                       size_t n_services, const char *status,
                       void (*done)(void *data, const struct chassis_error *err), void *data)
{
    if (n_services == 0) {
        done(data, NULL);
        return;
    }
    struct hooks *h = draco_io_new(sizeof *h, done, data);
    h->status = chassis_arena_strdup(&h->io.arena, status);
    start(h, arena, job, services, n_services);
}
