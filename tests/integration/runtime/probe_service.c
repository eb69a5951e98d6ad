/* A service whose calls show what the chassis does around them. What Speak does is said by its input:
 *
 *     wait:FILE      make FILE.began, wait until FILE is there or the call is cancelled
 *     deaf:FILE      the same, deaf to cancellation
 *     secret:NAME    the secret of that name
 *     peer:          who calls: "name access encrypted"
 *     call:TEXT      Speak(TEXT) to the service probe.target names
 *     client:TARGET  asks for that client a hundred times, and then for its health
 *     fail:N TEXT    logs that it ran, and fails with the gRPC status N
 *     latin1:        an answer that is not UTF-8
 *     log:           a debug record of module "probe"
 *
 * With PROBE_ACCESS=service in its environment it serves registered processes only. With
 * PROBE_BOOT=start or prepare, that function of its runner waits for an event to be published, or
 * with probe.target for a call. With PROBE_STOP=ready it asks to stop as it becomes ready. With
 * PROBE_STOP=failure it fails, as by a damaged store, between two stages of the boot.
 */
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <chassis/chassis.h>
#include <examples/echo/v1/echo.chassis.h>

#include "runtime/runtime.h"

struct settings {
    const char *target;
};
static const struct chassis_config_key table[] = {
    {.name = "probe.target",
     .type = CHASSIS_CONFIG_STRING,
     .offset = offsetof(struct settings, target),
     .help = "What call: calls."},
    {.name = NULL},
};
static struct settings settings;
static struct chassis_client *client;

static void reply(struct chassis_call *call, const char *text)
{
    Examples__Echo__V1__SpeakResponse res = EXAMPLES__ECHO__V1__SPEAK_RESPONSE__INIT;
    res.output = (char *)(uintptr_t)text;
    echo_speak_reply(call, &res);
}

static void touch(const char *path, const char *suffix)
{
    char name[512];
    snprintf(name, sizeof name, "%s%s", path, suffix);
    close(open(name, O_CREAT | O_WRONLY, 0600));
}

static void wait_for_file(struct chassis_call *call, const char *path, bool deaf)
{
    touch(path, ".began");
    while (access(path, F_OK) != 0) {
        if (!deaf && chassis_call_cancelled(call)) {
            touch(path, ".cancelled");
            chassis_call_fail(call, CHASSIS_CANCELLED, "cancelled while waiting");
            return;
        }
        poll(NULL, 0, 2);
    }
    reply(call, "waited");
}

static void secret(struct chassis_call *call, const char *name)
{
    struct chassis_buf value = {0};
    struct chassis_error err = {0};
    if (chassis_secret(chassis_call_data(call), name, &value, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    reply(call, chassis_arena_printf(chassis_call_arena(call), "%.*s", CHASSIS_VIEW_ARG(value)));
    chassis_buf_fini(&value);
}

static void peer(struct chassis_call *call)
{
    static const char *const classes[] = {"public", "service", "operator", "peer"};
    const struct chassis_peer *p = chassis_call_peer(call);
    reply(call, chassis_arena_printf(chassis_call_arena(call), "%s %s %s", p->name,
                                     classes[p->access], p->encrypted ? "encrypted" : "plain"));
}

static void forward(struct chassis_call *call, char *text)
{
    Examples__Echo__V1__SpeakRequest req = EXAMPLES__ECHO__V1__SPEAK_REQUEST__INIT;
    Examples__Echo__V1__SpeakResponse *res = NULL;
    struct chassis_call_options options = {.parent = call};
    struct chassis_error err = {0};
    req.input = text;
    if (echo_speak_sync(client, &req, &options, chassis_call_arena(call), &res, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    reply(call, res->output);
}

static void on_health(const struct chassis_reply *answer, void *call)
{
    reply(call, answer->code == 0 ? "healthy" : answer->text);
}

static void ask_for_health(struct chassis_call *call, const char *target)
{
    struct chassis_client *found = NULL;
    struct chassis_error err = {0};
    for (int i = 0; i < 100; i++) {
        if (chassis_client(chassis_call_data(call), target, &found, &err) != 0) {
            chassis_call_fail_error(call, &err);
            return;
        }
    }
    chassis_client_call_bytes(found, "/grpc.health.v1.Health/Check", chassis_view("", 0), NULL,
                              on_health, call);
}

static void speak(struct chassis_call *call, const Examples__Echo__V1__SpeakRequest *req)
{
    if (strncmp(req->input, "wait:", 5) == 0) {
        wait_for_file(call, req->input + 5, false);
    } else if (strncmp(req->input, "deaf:", 5) == 0) {
        wait_for_file(call, req->input + 5, true);
    } else if (strncmp(req->input, "secret:", 7) == 0) {
        secret(call, req->input + 7);
    } else if (strncmp(req->input, "peer:", 5) == 0) {
        peer(call);
    } else if (strncmp(req->input, "call:", 5) == 0) {
        forward(call, req->input + 5);
    } else if (strncmp(req->input, "client:", 7) == 0) {
        ask_for_health(call, req->input + 7);
    } else if (strncmp(req->input, "fail:", 5) == 0) {
        char *text;
        int code = chassis_status_from_grpc((int)strtol(req->input + 5, &text, 10));
        chassis_log_warn(chassis_log_module("probe"), "the handler ran");
        chassis_call_fail(call, code, "%s", text + 1);
    } else if (strncmp(req->input, "latin1:", 7) == 0) {
        reply(call, "caf\xe9");
    } else if (strncmp(req->input, "log:", 4) == 0) {
        chassis_log_debug(chassis_log_module("probe"), "a debug record");
        reply(call, "logged");
    } else {
        reply(call, req->input);
    }
}

static int block(struct chassis *c, const char *stage, struct chassis_error *err)
{
    const char *when = getenv("PROBE_BOOT");
    if (when == NULL || strcmp(when, stage) != 0) {
        return 0;
    }
    if (client == NULL) {
        struct chassis_event started = {.type = chassis_view_str("probe.started")};
        return chassis_publish_wait(chassis_broker(c, "catalyst"), &started, NULL, 0, err);
    }
    Examples__Echo__V1__SpeakRequest req = EXAMPLES__ECHO__V1__SPEAK_REQUEST__INIT;
    Examples__Echo__V1__SpeakResponse *res;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = echo_speak_sync(client, &req, NULL, &arena, &res, err);
    chassis_arena_fini(&arena);
    return rc;
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    int rc = settings.target != NULL ? chassis_client(c, settings.target, &client, err) : 0;
    return rc == 0 ? block(c, "start", err) : rc;
}

static bool stops_at(const char *moment)
{
    const char *wanted = getenv("PROBE_STOP");
    return wanted != NULL && strcmp(wanted, moment) == 0;
}

static bool stop_and_pass(void *c)
{
    chassis_stop(c);
    return true;
}

static int prepare(struct chassis *c, void *data, struct chassis_error *err)
{
    if (stops_at("failure")) {
        chassis_runtime_fail(c, "the test says so");
    }
    return block(c, "prepare", err);
}

static const struct chassis_method_options registered_only[] = {
    {.method = "*", .access = CHASSIS_ACCESS_SERVICE},
    {0},
};

int main(int argc, char **argv)
{
    static const struct echo_handlers handlers = {.speak = speak};
    static const struct chassis_runner runner = {.start = start, .prepare = prepare};
    struct chassis *c = chassis_new("probe", argc, argv);
    chassis_with_config(c, table, &settings);
    struct chassis_service service = echo_service(&handlers, c);
    const char *access = getenv("PROBE_ACCESS");
    if (access != NULL && strcmp(access, "service") == 0) {
        service.options = registered_only;
    }
    chassis_with_rpc_handler(c, service);
    chassis_with_broker(c, &chassis_broker_catalyst);
    chassis_with_runner(c, &runner);
    if (stops_at("ready")) {
        chassis_with_readiness(c, "stop", stop_and_pass, c);
    }
    chassis_register(c, "tests", NULL, 0);
    return chassis_run(c);
}
