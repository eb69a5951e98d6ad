/* What a web page needs: parameters in paths, cookies and escaping. See docs/guide/live-page.md.
 *
 *     static int greet(struct chassis_call *call, const struct chassis_http_request *request,
 *                      struct chassis_error *err)
 *     {
 *         struct chassis_arena *arena = chassis_call_answer_arena(call);
 *         const char *name = chassis_http_parameter(call, "name");
 *         chassis_cookie_set(call, &(struct chassis_cookie){.name = "greeted", .value = name});
 *         return chassis_http_html(call, chassis_arena_printf(arena, "<p>Hello, %s", chassis_escape_html(arena, name)));
 *     }
 *     chassis_with_http_route(c, &(struct chassis_http_route){"GET", "/greet/{name}", .function = greet});
 *
 * docs/reference/http.md has the rules and limits.
 *
 * Invariants: a cookie that is set is sent, or the call fails with CHASSIS_INTERNAL.
 * Threads: the one that handles the call.
 * Ownership: arguments are copied. Parameters and cookies that are read live until the call ends.
 */
#ifndef CHASSIS_WEB_H
#define CHASSIS_WEB_H

#include <chassis/http_route.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;

/* ---- parameters ---- */

/* A parameter in the path of a route, a form or a WebSocket; NULL if that path has none of this name.
 * "{id}" takes one segment that is not empty. "{name...}" at the end takes all that remains. A route
 * with parameters takes no longer paths. The value is percent-decoded, so it may be "../x". */
const char *chassis_http_parameter(const struct chassis_call *call, const char *name);

/* ---- cookies ---- */

/* Which requests of other sites carry a cookie. */
enum chassis_same_site {
    CHASSIS_SAME_SITE_LAX,    /* only those that follow a link */
    CHASSIS_SAME_SITE_STRICT, /* none */
    CHASSIS_SAME_SITE_NONE,   /* all; it needs HTTPS */
};

struct chassis_cookie {
    const char *name;   /* an HTTP token, such as "user" or "__Host-user" */
    const char *value;  /* any text; it travels percent-encoded, in at most about 4,000 bytes */
    uint32_t max_age_s; /* 0 = until the browser closes; a signed one then lasts a day at most */
    const char *path;   /* NULL = "/" */
    const char *domain; /* NULL = only this host */
    enum chassis_same_site same_site;
    bool for_scripts; /* the page's scripts may read it: no HttpOnly */
    bool https_only;  /* Secure, also if the request does not show that it came by HTTPS */
};

/* The first cookie of the request with this name, percent-decoded; NULL if there is none. The client
 * can send any value. These functions work in every call, also in an authenticator. */
const char *chassis_cookie_get(struct chassis_call *call, const char *name);
/* Adds the cookie to the answer. By default it is HttpOnly, SameSite=Lax, and with HTTPS Secure. */
void chassis_cookie_set(struct chassis_call *call, const struct chassis_cookie *cookie);
/* Makes the browser forget the cookie that has this name, path and domain. */
void chassis_cookie_remove(struct chassis_call *call, const struct chassis_cookie *cookie);

struct chassis_cookie_key;
/* Before chassis_run: declares the secret that signs cookies. The start fails unless a secret store
 * has it, with at least 32 bytes. If there is a secret "NAME-alternate", its signatures are accepted
 * too. The test kit needs no secret. `secret_name` is borrowed, and the chassis frees the key. */
struct chassis_cookie_key *chassis_cookie_key(struct chassis *c, const char *secret_name);
/* As chassis_cookie_set, with a signature of the name, the value and the time of expiry. The client can
 * read the value, but cannot change it. */
void chassis_cookie_set_signed(struct chassis_call *call, const struct chassis_cookie_key *key,
                               const struct chassis_cookie *cookie);
/* The value of such a cookie; NULL if it is absent, changed or expired. */
const char *chassis_cookie_get_signed(struct chassis_call *call,
                                      const struct chassis_cookie_key *key, const char *name);

/* ---- escaping ---- */

/* Makes `text` safe between HTML tags, and in the value of an attribute that has quotes. That does not
 * hold in a script, a style or an event handler, nor for a whole URL. Invalid UTF-8 becomes U+FFFD.
 * For both functions a NULL `text` is "", and a NULL `arena` is the answer arena of the present call.
 * They return NULL only if the arena is full, or if there is none. */
const char *chassis_escape_html(struct chassis_arena *arena, const char *text);
/* Makes `text` one segment of a path, or a name or value in a query. The result is safe in HTML too. */
const char *chassis_escape_url(struct chassis_arena *arena, const char *text);

#ifdef __cplusplus
}
#endif

#endif
