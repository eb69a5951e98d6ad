#include "console/rpc/caller.h"

#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "console/sessions/browser.h"
#include "rpc/access/guard.h"
#include "runtime/console_url.h"
#include "runtime/runtime.h"

int console_check_origin(struct chassis_call *call, struct chassis_error *err)
{
    if (console_is_foreign(chassis_call_metadata(call, "origin"),
                           chassis_call_metadata(call, "sec-fetch-site"),
                           chassis_call_metadata(call, "host"), runtime_console_url())) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                                 "a page of another origin may not call the console; behind a "
                                 "proxy that changes Host, set service.console_url");
    }
    return 0;
}

static bool is_listed(const struct chassis_config_list *list, const char *name)
{
    bool found = false;
    for (size_t i = 0; i < list->n && !found; i++) {
        found = strcmp(list->items[i], name) == 0;
    }
    return found;
}

/* The chassis has ruled out proxies that add their usual headers. One that passes TCP on adds none.
 * So a console that others reach by service.console_url trusts loopback only if it is told to. */
static bool is_at_this_machine(struct chassis_call *call, const struct chassis_settings *settings)
{
    const char *host = chassis_call_metadata(call, "host");
    bool published = host != NULL && console_url_is_remote(runtime_console_url());
    return console_host_is_fixed(host) &&
           (!published || settings->operator_loopback == SETTINGS_ALWAYS);
}

bool console_knows_rules(struct console *console)
{
    char pid[64];
    if (!console->has_registered && chassis_runtime_pid(console->chassis, pid)) {
        console->has_registered = true;
    }
    return console->has_registered;
}

/* Every service has a certificate. With rules on, the console must not show one what they hide. */
static bool may_view(struct chassis_call *call, enum access_builtin role)
{
    struct console *console = chassis_call_data(call);
    return role == ACCESS_VIEWER ||
           (chassis_call_peer(call)->name[0] != '\0' && console_knows_rules(console) &&
            access_guard_mode(chassis_runtime_server(console->chassis)) != ACCESS_ON);
}

static bool from_peer(struct chassis_call *call, struct console_caller *ret_caller)
{
    const struct console *console = chassis_call_data(call);
    const struct chassis_settings *settings = chassis_runtime_settings(console->chassis);
    const struct chassis_peer *peer = chassis_call_peer(call);
    enum access_builtin role = access_builtin_role(call);
    bool by_loopback = peer->loopback && peer->access == CHASSIS_ACCESS_OPERATOR &&
                       !is_listed(&settings->operators, peer->name) && access_is_exempt(call);
    bool is_operator = by_loopback ? is_at_this_machine(call, settings) : role == ACCESS_OPERATOR;
    if (!is_operator && !may_view(call, role)) {
        return false;
    }
    struct console_session *is = &ret_caller->is;
    *is = (struct console_session){.role = is_operator ? CONSOLE_OPERATOR : CONSOLE_VIEWER};
    ret_caller->via = by_loopback && is_operator            ? "loopback"
                      : peer->name[0] != '\0'               ? "certificate"
                      : peer->access == CHASSIS_ACCESS_PEER ? "secret"
                                                            : "rules";
    if (strcmp(peer->actor, peer->address) != 0) {
        snprintf(is->name, sizeof is->name, "%.128s", peer->actor);
    } else {
        char host[65] = "";
        gethostname(host, sizeof host - 1);
        snprintf(is->name, sizeof is->name, "console@%s", host);
    }
    return true;
}

int console_identify(struct chassis_call *call, struct console_caller *ret_caller,
                     struct chassis_error *err)
{
    const struct console *console = chassis_call_data(call);
    struct chassis_view cookie =
        console_cookie_find(chassis_call_metadata(call, "cookie"), console->cookie);
    struct chassis_error why = {0};
    if (console_check_origin(call, err) != 0) {
        return CHASSIS_PERMISSION_DENIED;
    }
    ret_caller->via = "session";
    if ((cookie.len != 0 && console_session_decode(chassis_buf_view(&console->key), cookie,
                                                   time(NULL), &ret_caller->is, &why) == 0) ||
        from_peer(call, ret_caller)) {
        return 0;
    }
    const char *name = chassis_call_peer(call)->name;
    if (why.code == 0 && name[0] != '\0') {
        chassis_error_set(
            &why, CHASSIS_UNAUTHENTICATED,
            access_guard_mode(chassis_runtime_server(console->chassis)) == ACCESS_ON
                ? "the access rules do not bind 'cert:%s' to viewer or operator"
                : "'cert:%s' is no operator, and Blueprint has not told the access rules",
            name);
    }
    chassis_error_set(
        err, CHASSIS_UNAUTHENTICATED,
        "%s: ask an operator for a link (dctl console invite NAME), or run dctl console",
        why.code != 0 ? why.text : "there is no session");
    return CHASSIS_UNAUTHENTICATED;
}

int console_refuse_viewer(const struct console_caller *caller, const char *path,
                          struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                             "'%s' is a viewer, and '%s' may change something", caller->is.name,
                             path);
}

bool console_admit(struct chassis_call *call, enum console_role least,
                   struct console_caller *ret_caller)
{
    struct chassis_error err = {0};
    chassis_call_set_header(call, "cache-control", chassis_view_str("no-store"));
    int rc = console_identify(call, ret_caller, &err);
    if (rc == 0 && ret_caller->is.role < least) {
        rc = console_refuse_viewer(ret_caller, chassis_call_method(call)->path, &err);
    }
    if (rc != 0) {
        chassis_call_fail_error(call, &err);
    }
    return rc == 0;
}

bool console_is_https(struct chassis_call *call)
{
    const char *forwarded = chassis_call_metadata(call, "x-forwarded-proto");
    const char *origin = chassis_call_metadata(call, "origin");
    return origin != NULL      ? strncmp(origin, "https:", 6) == 0
           : forwarded != NULL ? strcmp(forwarded, "https") == 0
                               : chassis_call_peer(call)->encrypted;
}

void console_set_session(struct chassis_call *call, const struct console_session *session)
{
    const struct console *console = chassis_call_data(call);
    struct chassis_buf text = {0};
    chassis_buf_printf(&text, "%s=", console->cookie);
    if (session != NULL) {
        console_session_encode(chassis_buf_view(&console->key), session, &text);
    }
    chassis_buf_printf(&text, "; Max-Age=%lld; Path=/; HttpOnly; SameSite=Strict%s",
                       session != NULL ? (long long)console->session_life_s : 0,
                       console_is_https(call) ? "; Secure" : "");
    chassis_call_set_header(call, "set-cookie", chassis_buf_view(&text));
    chassis_buf_fini(&text);
}
