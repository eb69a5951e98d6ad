/* ConsoleService, and its methods for sessions. */
#include "console/rpc/service.h"

#include <time.h>

#include "base/hex.h"
#include "base/prng.h"
#include "draft/process/v1/process.chassis.h"
#include "runtime/console_url.h"
#include "runtime/runtime.h"

enum { RIGHTS_MS = 1000, INVITATION_BYTES = 20 };

void console_ask_for_rights(struct console *console)
{
    Draft__Process__V1__SpansRequest req = DRAFT__PROCESS__V1__SPANS_REQUEST__INIT;
    Draft__Process__V1__SpansResponse *res;
    struct chassis_arena arena;
    struct chassis_error err = {0};
    req.limit = 1;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = process_service_spans_sync(console_targets_blueprint(console->targets), &req,
                                        &(struct chassis_call_options){.timeout_ms = RIGHTS_MS},
                                        &arena, &res, &err);
    chassis_arena_fini(&arena);
    if (rc == 0 || rc == CHASSIS_UNAUTHENTICATED || rc == CHASSIS_PERMISSION_DENIED) {
        console->refused = rc != 0;
    }
}

static CONSOLE(Caller)
    message_of(const struct console *console, const struct console_caller *caller)
{
    CONSOLE(Caller) res = CONSOLE_INIT(CALLER);
    res.name = console_text(caller->is.name);
    res.role = console_text(console_role_name(caller->is.role));
    res.via = console_text(caller->via);
    res.expires_ns = (uint64_t)caller->is.expires_s * CHASSIS_NS_PER_S;
    res.warning = console_text(console->refused ? CONSOLE_REFUSED : "");
    res.version = console_text(DRAFT_VERSION);
    res.context = console_text(console->context);
    return res;
}

static void whoami(struct chassis_call *call, const CONSOLE(WhoamiRequest) * req)
{
    struct console *console = chassis_call_data(call);
    struct console_caller caller;
    if (console_admit(call, CONSOLE_VIEWER, &caller)) {
        console_ask_for_rights(console);
        CONSOLE(Caller) res = message_of(console, &caller);
        console_whoami_reply(call, &res);
    }
}

void console_address(struct console *console, struct chassis_call *call, struct chassis_buf *out)
{
    const char *url = runtime_console_url();
    const char *host = call != NULL ? chassis_call_metadata(call, "host") : NULL;
    if (url != NULL) {
        chassis_buf_append(out, url, strlen(url) - (url[strlen(url) - 1] == '/'));
    } else if (host != NULL) {
        chassis_buf_printf(out, "http%s://%s", console_is_https(call) ? "s" : "", host);
    } else {
        bool tls = chassis_runtime_settings(console->chassis)->tls_certificate != NULL;
        chassis_buf_printf(out, "http%s://%s", tls ? "s" : "",
                           chassis_http_address(console->chassis));
    }
}

/* The secret follows '#', which a browser sends to no server and so to no log. */
int console_make_invitation(struct console *console, const char *name, enum console_role role,
                            struct chassis_buf *out, struct chassis_error *err)
{
    uint8_t bytes[INVITATION_BYTES];
    char secret[2 * INVITATION_BYTES + 1];
    chassis_base_random_bytes(bytes, sizeof bytes);
    hex_encode(bytes, sizeof bytes, secret);
    pthread_mutex_lock(&console->lock);
    int rc = console_invitation_add(&console->invitations, secret, name, role, time(NULL),
                                    console->invitation_life_s, err);
    pthread_mutex_unlock(&console->lock);
    if (rc == 0) {
        chassis_buf_printf(out, "/login#%s", secret);
    }
    return rc;
}

static void invite(struct chassis_call *call, const CONSOLE(InviteRequest) * req)
{
    struct console *console = chassis_call_data(call);
    struct console_caller caller;
    enum console_role role = CONSOLE_VIEWER;
    if (!console_admit(call, CONSOLE_OPERATOR, &caller)) {
        return;
    }
    if (req->role[0] != '\0' && !console_role_parse(chassis_view_str(req->role), &role)) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "role: '%.40s' is not viewer or operator",
                          req->role);
        return;
    }
    CONSOLE(InviteResponse) res = CONSOLE_INIT(INVITE_RESPONSE);
    struct chassis_buf link = {0};
    struct chassis_error err = {0};
    res.expires_ns = (uint64_t)(time(NULL) + console->invitation_life_s) * CHASSIS_NS_PER_S;
    console_address(console, call, &link);
    if (console_make_invitation(console, req->name, role, &link, &err) == 0) {
        chassis_log_info(
            chassis_call_logger(call), "an invitation was made", chassis_f_str("name", req->name),
            chassis_f_str("role", console_role_name(role)), chassis_f_str("by", caller.is.name));
        res.link = (char *)link.data;
        console_invite_reply(call, &res);
    } else {
        chassis_call_fail_error(call, &err);
    }
    chassis_buf_fini(&link);
}

static void sign_in(struct chassis_call *call, const CONSOLE(SignInRequest) * req)
{
    struct console *console = chassis_call_data(call);
    struct console_caller caller = {.via = "session"};
    struct chassis_error err = {0};
    int rc = console_check_origin(call, &err);
    if (rc == 0) {
        pthread_mutex_lock(&console->lock);
        rc = console_invitation_use(&console->invitations, req->invitation, time(NULL),
                                    console->session_life_s, &caller.is, &err);
        pthread_mutex_unlock(&console->lock);
    }
    if (rc != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    chassis_log_info(chassis_call_logger(call), "a session began",
                     chassis_f_str("name", caller.is.name),
                     chassis_f_str("role", console_role_name(caller.is.role)),
                     chassis_f_str("from", chassis_call_peer(call)->address));
    console_set_session(call, &caller.is);
    CONSOLE(Caller) res = message_of(console, &caller);
    console_sign_in_reply(call, &res);
}

static void sign_out(struct chassis_call *call, const CONSOLE(SignOutRequest) * req)
{
    CONSOLE(SignOutResponse) res = CONSOLE_INIT(SIGN_OUT_RESPONSE);
    struct chassis_error err = {0};
    if (console_check_origin(call, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    console_set_session(call, NULL);
    console_sign_out_reply(call, &res);
}

/* The handlers check their callers themselves, since a session is no class of the chassis. */
struct chassis_service console_rpc_service(struct console *console)
{
    static const struct console_handlers handlers = {
        .overview = console_rpc_overview,
        .trace = console_rpc_trace,
        .traces = console_rpc_traces,
        .whoami = whoami,
        .invite = invite,
        .sign_in = sign_in,
        .sign_out = sign_out,
    };
    /* A public method identifies its caller itself, since a session is no credential of the chassis. */
    static const struct chassis_method_options options[] = {
        {.method = "Overview", .is_public = true, .rare = true, .request_bytes_max = 4096},
        {.method = "Trace", .is_public = true, .rare = true, .request_bytes_max = 4096},
        {.method = "Traces", .is_public = true, .rare = true, .request_bytes_max = 4096},
        {.method = "Whoami", .is_public = true, .rare = true, .request_bytes_max = 4096},
        {.method = "Invite", .is_public = true, .rare = true, .request_bytes_max = 4096},
        {.method = "SignIn", .is_public = true, .rare = true, .request_bytes_max = 4096},
        {.method = "SignOut", .is_public = true, .rare = true, .request_bytes_max = 4096},
        {.method = "*", .access = CHASSIS_ACCESS_OPERATOR},
        {0},
    };
    struct chassis_service service = console_service(&handlers, console);
    service.options = options;
    return service;
}
