#include "draco/io/services.h"

#include <stdio.h>

#include <chassis/metrics.h>

#include "base/assert.h"
#include "base/host_port.h"
#include "base/json_lex.h"
#include "draco/identity/identity.h"
#include "fetch/fetch.h"
#include "rpc/access/guard.h"
#include "runtime/callee.h"
#include "runtime/runtime.h"

enum { SERVICES_MAX = 256, TARGET_SIZE = 160, JSON_BYTES_MAX = 256 * 1024, JSON_DEPTH_IN_JOB = 4 };
enum {
    HANGING_CALLS = 128, /* so many repeated calls are open, and none was answered for a second */
    FORGET_S = 600,      /* twice the longest pause, so no job needs the service any more */
    WARN_S = 60,
    NAMED_MAX = 3,
};
#define SCHEME "draft:///"

/* clang-format off */
#define KEYS(KEY) \
    KEY(timeout_ms, DURATION, "draco.hooks.timeout", "5s", "Deadline of a hook, and of a call to a provider of objects.", .min = 10, .max = 60000) \
    KEY(need_rules, BOOL, "draco.require-access-rules", "false", "Call adapters, providers of objects and hooks only while access rules say who may register under their names.")
/* clang-format on */
CONFIG_KEYS(options, KEYS);

struct draco_service_client {
    char target[TARGET_SIZE];
    struct callee *callee;
    size_t n_calls;
    uint64_t used_ns;
    bool warned;
    size_t n_repeated;
    uint64_t progress_ns; /* when last none of those was open, or one was answered */
    uint64_t failed_ns;   /* 0: the last call was answered */
    uint64_t logged_ns;
    struct chassis_counter *failures;
};

static struct chassis *chassis;
static struct draco_service_client services[SERVICES_MAX];

static uint64_t now_ns(void)
{
    return chassis_now_ns(chassis_loop(chassis));
}

static const char *name_of(const struct draco_service_client *s)
{
    return s->target + strlen(SCHEME);
}

/* A service without a process is like an extension without agents: no fault of this instance. */
static enum chassis_check_state check(void *unused, struct chassis_buf *ret_why)
{
    size_t n = 0;
    for (const struct draco_service_client *s = services; s < services + SERVICES_MAX; s++) {
        if (s->failed_ns != 0 && now_ns() - s->failed_ns < FORGET_S * CHASSIS_NS_PER_S &&
            n++ < NAMED_MAX) {
            chassis_buf_printf(ret_why, "%s'%s' is unavailable or times out", n > 1 ? "; " : "",
                               name_of(s));
        }
    }
    if (n > NAMED_MAX) {
        chassis_buf_printf(ret_why, "; and %zu more", n - NAMED_MAX);
    }
    return n != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

void draco_services_init(struct chassis *c)
{
    chassis = c;
    chassis_with_check(c, "services", check, NULL);
}

void draco_services_close(void)
{
    for (size_t i = 0; i < SERVICES_MAX; i++) {
        callee_free(services[i].callee);
    }
}

/* A new client replaces the one that has been idle for the longest time. */
static struct draco_service_client *find(const char *name, struct chassis_error *err)
{
    char target[TARGET_SIZE];
    snprintf(target, sizeof target, SCHEME "%.*s", (int)strcspn(name, "/"), name);
    struct draco_service_client *idle = NULL;
    for (struct draco_service_client *s = services; s < services + SERVICES_MAX; s++) {
        if (strcmp(s->target, target) == 0) {
            return s;
        }
        idle = s->n_calls == 0 && (idle == NULL || s->used_ns < idle->used_ns) ? s : idle;
    }
    if (idle == NULL) {
        chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                          "%d other services are being called, which is the limit", SERVICES_MAX);
        return NULL;
    }
    /* The process at host:port would accept a token for a service that is named so. */
    const char *service = target + strlen(SCHEME);
    const char *audience = strchr(service, ':') == NULL ? service : target;
    struct callee *callee;
    if (callee_new(chassis, target, audience, chassis_loop(chassis), &callee, err) != 0) {
        return NULL;
    }
    callee_free(idle->callee);
    *idle = (struct draco_service_client){.callee = callee};
    memcpy(idle->target, target, sizeof target);
    return idle;
}

static bool rules_are_on(void)
{
    return access_guard_mode(chassis_runtime_server(chassis)) == ACCESS_ON;
}

/* Where every process of this machine may take jobs as an agent, registering gives it no more. */
static bool is_operator(const char *endpoint)
{
    const struct chassis_settings *s = chassis_runtime_settings(chassis);
    char address[HOST_SIZE];
    struct host_port parts;
    bool here = host_port_of_url(chassis_view_str(endpoint), address) &&
                host_port_parse(address, &parts) && chassis_fetch_is_loopback(parts.host);
    return here && !draco_identity_has_issuer() &&
           (s->operator_loopback == SETTINGS_ALWAYS ||
            (s->operator_loopback == SETTINGS_AUTO && strcmp(s->env, "local") == 0));
}

static void warn_if_unproved(const struct draco_service_call *call, const char *endpoint)
{
    if (!call->service->warned && chassis_view_str(endpoint).len != 0 && !rules_are_on() &&
        !is_operator(endpoint)) {
        call->service->warned = true;
        chassis_log_warn(chassis_logger(chassis),
                         "jobs go to a name under which anyone can register: switch on the access "
                         "rules, and set draco.require-access-rules",
                         chassis_f_str("name", call->name), chassis_f_str("address", endpoint));
    }
}

static void note_failure(struct draco_service_client *s, const char *why)
{
    static size_t n_series;
    if (s->failures == NULL) {
        s->failures = chassis_counter(
            "draco_service_failures_total",
            "Calls to an adapter, provider or hook that was unavailable or timed out.",
            &(struct chassis_label){"name", n_series++ < SERVICES_MAX ? name_of(s) : "(other)"}, 1);
    }
    chassis_counter_add(s->failures, 1);
    s->failed_ns = now_ns();
    if (s->logged_ns == 0 || s->failed_ns - s->logged_ns > WARN_S * CHASSIS_NS_PER_S) {
        s->logged_ns = s->failed_ns;
        chassis_log_warn(chassis_logger(chassis),
                         "an adapter, provider or hook is unavailable or times out",
                         chassis_f_str("name", name_of(s)), chassis_f_str("why", why));
    }
}

static void on_reply(const struct chassis_reply *reply, void *data)
{
    struct draco_service_call *call = data;
    struct chassis_reply explained = *reply;
    struct chassis_error why;
    warn_if_unproved(call, reply->endpoint);
    if (reply->code == CHASSIS_UNAVAILABLE && strstr(reply->text, "wrong version number") != NULL) {
        chassis_error_set(&why, reply->code,
                          "%s answers without TLS: give it a certificate, as Draco has one",
                          chassis_view_str(reply->endpoint).len != 0 ? reply->endpoint : "it");
        explained.text = why.text;
    }
    struct draco_service_client *s = call->service;
    bool absent = reply->code == CHASSIS_UNAVAILABLE && chassis_view_str(reply->endpoint).len == 0;
    s->n_calls--;
    s->n_repeated -= call->repeated;
    if (!absent &&
        (reply->code == CHASSIS_UNAVAILABLE || reply->code == CHASSIS_DEADLINE_EXCEEDED)) {
        note_failure(s, explained.text);
    } else {
        s->failed_ns = 0;
        s->progress_ns = call->repeated ? now_ns() : s->progress_ns;
    }
    call->done(call, &explained, absent);
}

/* A service that hangs must not fill the room that all have for repeated calls. */
static bool admit(struct draco_service_client *s, const struct draco_service_call *call,
                  struct chassis_error *err)
{
    if (call->repeated && s->n_repeated >= HANGING_CALLS &&
        now_ns() - s->progress_ns >= CHASSIS_NS_PER_S) {
        chassis_error_set(err, CHASSIS_UNAVAILABLE, "it has not answered %zu earlier calls",
                          s->n_repeated);
        return false;
    }
    s->used_ns = now_ns();
    s->progress_ns = s->n_repeated == 0 ? s->used_ns : s->progress_ns;
    s->n_repeated += call->repeated;
    s->n_calls++;
    return true;
}

void draco_services_call(struct draco_service_call *call, const struct chassis_method *method,
                         const void *request)
{
    struct chassis_error err = {CHASSIS_UNAVAILABLE,
                                "Draco knows no registry: set service.entrypoint"};
    bool absent = chassis_runtime_settings(chassis)->entrypoints.n == 0;
    if (!absent && options.need_rules && !rules_are_on()) {
        const struct chassis_reply refusal = {
            .code = CHASSIS_UNAVAILABLE,
            .text = "it is not called while the access rules are off (draco.require-access-rules)",
            .not_run = true};
        call->done(call, &refusal, false);
        return;
    }
    call->service = absent ? NULL : find(call->name, &err);
    if (call->service == NULL || !admit(call->service, call, &err)) {
        const struct chassis_reply refusal = {.code = err.code, .text = err.text, .not_run = true};
        call->done(call, &refusal, absent);
        return;
    }
    const struct chassis_call_options how = {
        .timeout_ms = call->timeout_ms != 0 ? call->timeout_ms : options.timeout_ms};
    callee_call(call->service->callee, method, request, &how, on_reply, call);
}

static void *copy_of(struct chassis_arena *arena, const void *from, size_t size)
{
    return size != 0 ? memcpy(chassis_arena_alloc(arena, size), from, size) : NULL;
}

static EXT(File) *without_accessor(struct chassis_arena *arena, const EXT(File) *file)
{
    EXT(File) bare = EXT_INIT(FILE);
    bare.metadata = file->metadata;
    return copy_of(arena, &bare, sizeof bare);
}

EXT(Job) *draco_services_job(struct chassis_arena *arena, const EXT(Job) *job)
{
    EXT(Job) *copy = copy_of(arena, job, sizeof *job);
    copy->status_update_key = copy->signature = copy->execution_parameters = copy->services =
        chassis_arena_strdup(arena, "");
    copy->input_objects = copy_of(arena, job->input_objects, job->n_input_objects * sizeof(void *));
    copy->output_objects =
        copy_of(arena, job->output_objects, job->n_output_objects * sizeof(void *));
    for (size_t i = 0; i < job->n_input_objects; i++) {
        copy->input_objects[i] = copy_of(arena, job->input_objects[i], sizeof **job->input_objects);
        copy->input_objects[i]->value = without_accessor(arena, job->input_objects[i]->value);
    }
    for (size_t i = 0; i < job->n_output_objects; i++) {
        copy->output_objects[i] =
            copy_of(arena, job->output_objects[i], sizeof **job->output_objects);
        copy->output_objects[i]->value = without_accessor(arena, job->output_objects[i]->value);
    }
    return copy;
}

bool draco_services_json_valid(const char *text)
{
    struct chassis_view json = chassis_view_str(text);
    return json.len <= JSON_BYTES_MAX && lex_validate(json, JSON_DEPTH_IN_JOB, NULL);
}
