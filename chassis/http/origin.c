/* Refuses requests from pages of other sites (cross-site request forgery). Any page can make a browser
 * send a form or open a socket, without a preflight, and with the user's cookies and address.
 * This file decides which requests are checked, and what counts as another site. */
#include "http/origin.h"

#include <strings.h>

#include "base/array.h"
#include "http/internal.h"

/* The headers that the check reads. Each may be NULL. */
struct page_request {
    const char *origin, *fetch_site, *host, *forwarded_proto, *cookie, *authorization;
    bool is_encrypted; /* from the browser to this process */
};

static bool is_text(const char *value, const char *text)
{
    return value != NULL && strcasecmp(value, text) == 0;
}

static bool has_prefix(const char *value, const char *prefix)
{
    return value != NULL && strncasecmp(value, prefix, strlen(prefix)) == 0;
}

/* Whether the request has credentials that a browser adds by itself. A token is the page's own. */
static bool has_login(const struct page_request *r)
{
    static const char *const schemes[] = {"Basic ", "Digest ", "Negotiate ", "NTLM "};
    for (size_t i = 0; i < ARRAY_LEN(schemes); i++) {
        if (has_prefix(r->authorization, schemes[i])) {
            return true;
        }
    }
    return r->cookie != NULL;
}

/* Sec-Fetch-Site also holds where a proxy changes Host, or a referrer policy hides the origin. Browsers
 * do not send it by plain HTTP, and some not for a socket. A client without both headers is no page. */
static bool is_foreign(const struct page_request *r)
{
    if (is_text(r->fetch_site, "cross-site") || is_text(r->fetch_site, "same-site")) {
        return true;
    }
    if (is_text(r->fetch_site, "same-origin") || r->origin == NULL) {
        return false;
    }
    bool is_https =
        r->forwarded_proto != NULL ? has_prefix(r->forwarded_proto, "https") : r->is_encrypted;
    const char *scheme_end = strstr(r->origin, "://");
    return scheme_end == NULL || !is_text(r->host, scheme_end + 3) ||
           (is_https && has_prefix(r->origin, "http:"));
}

/* As in CORS, "*" does not let other sites use the user's login. */
static int check_origin(const struct page_request *r, struct http_origins allowed,
                        struct chassis_error *err)
{
    if (!is_foreign(r)) {
        return 0;
    }
    for (size_t i = 0; i < allowed.n; i++) {
        if (strcmp(allowed.items[i], "*") == 0 ? !(allowed.guards_login && has_login(r))
                                               : is_text(r->origin, allowed.items[i])) {
            return 0;
        }
    }
    if (r->origin == NULL || is_text(r->origin, "null")) {
        return chassis_error_set(
            err, CHASSIS_PERMISSION_DENIED,
            "the request comes from a page that hides its origin, which service.network.origins "
            "cannot safely allow: if the page is yours, change its referrer policy from "
            "no-referrer to same-origin");
    }
    return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                             "the request comes from a page of '%.100s': if that is yours, list it "
                             "in service.network.origins",
                             r->origin);
}

int http_check_call_origin(struct chassis_call *call, struct http_origins allowed,
                           struct chassis_error *err)
{
    const struct page_request r = {
        .origin = chassis_call_metadata(call, "origin"),
        .fetch_site = chassis_call_metadata(call, "sec-fetch-site"),
        .host = chassis_call_metadata(call, "host"),
        .forwarded_proto = chassis_call_metadata(call, "x-forwarded-proto"),
        .cookie = chassis_call_metadata(call, "cookie"),
        .authorization = chassis_call_metadata(call, "authorization"),
        .is_encrypted = chassis_call_peer(call)->encrypted &&
                        chassis_call_metadata(call, "x-forwarded-for") == NULL};
    return check_origin(&r, allowed, err);
}

static struct page_request read_request(const struct http_exchange *x)
{
    return (struct page_request){.origin = http_header(x, "Origin"),
                                 .fetch_site = http_header(x, "Sec-Fetch-Site"),
                                 .host = http_host(x),
                                 .forwarded_proto = http_header(x, "X-Forwarded-Proto"),
                                 .cookie = http_header(x, "Cookie"),
                                 .authorization = http_header(x, "Authorization"),
                                 .is_encrypted =
                                     x->listener->tls && http_header(x, "X-Forwarded-For") == NULL};
}

/* Also logs the refusal, once a minute, because a browser shows a foreign page nothing of the answer. */
static enum http_result refuse_page(struct http_exchange *x, const struct chassis_error *why)
{
    static _Atomic uint64_t warn_again_ns;
    if (x->listener->admin) {
        return http_answer_text(x, 403, "not from another site");
    }
    if (x->began_ns >= warn_again_ns) {
        warn_again_ns = x->began_ns + 60 * CHASSIS_NS_PER_S;
        chassis_log_warn(x->http->log, "a request from a page of another site is refused",
                         chassis_f_str("method", x->rpc->method->path), chassis_f_err(why));
    }
    return http_answer_error(x, why->code, 403, why->text);
}

bool http_refuse_foreign_page(struct http_exchange *x, enum http_result *ret_result)
{
    const struct chassis_http_options *o = &x->http->options;
    enum http_guard guard = x->listener->admin ? HTTP_GUARD_ALWAYS : x->guard;
    bool has_scope = x->rpc != NULL && x->rpc->scope != NULL;
    if (guard == HTTP_GUARD_NEVER || (guard == HTTP_GUARD_BY_SCOPE && !has_scope)) {
        return false;
    }
    if (guard != HTTP_GUARD_SOCKET && (http_is_get(x) || http_has_method(x, "OPTIONS"))) {
        return false;
    }
    const struct page_request r = read_request(x);
    const struct http_origins allowed = {o->origins, x->listener->admin ? 0 : o->n_origins,
                                         .guards_login = has_scope || x->route != NULL};
    struct chassis_error why;
    if ((guard == HTTP_GUARD_BY_SCOPE && !has_login(&r)) || check_origin(&r, allowed, &why) == 0) {
        return false;
    }
    *ret_result = refuse_page(x, &why);
    return true;
}

void http_warn_of_null_origin(const struct chassis_http *http)
{
    for (size_t i = 0; i < http->options.n_origins; i++) {
        if (is_text(http->options.origins[i], "null")) {
            chassis_log_warn(http->log,
                             "service.network.origins lists 'null', which every site can send with "
                             "a visitor's cookies: remove it, and give your pages the referrer "
                             "policy same-origin");
        }
    }
}
