/* HTTP of a service's own, beside its RPCs: webhooks, server-sent events, pages.
 *
 *     static int hello(struct chassis_call *call, const struct chassis_http_request *request,
 *                      struct chassis_error *err)
 *     {
 *         const char *name = chassis_http_query(call, "name");
 *         return name != NULL ? chassis_http_text(call, name) : chassis_http_redirect(call, "/");
 *     }
 *     chassis_with_http_route(c, &(struct chassis_http_route){"GET", "/hello", .function = hello});
 *
 * A `function` answers and returns 0, or returns a status and so fails the call with `err`. If it returns 0
 * without an answer, that is 204, or the end of an answer in pieces. A `handle` ends its call itself, now or later.
 *
 * A request is a call (<chassis/call.h>) with other functions to answer. Limits, access classes,
 * logs, metrics, trace context, deadline, cancellation and back-pressure work as for RPCs. Until
 * the handler answers, the connection is suspended and costs no thread.
 *
 *     chassis_http_answer        the whole answer, now or later
 *     chassis_http_begin         status and headers; then chassis_call_send_bytes pieces of the body,
 *                                refused with CHASSIS_RESOURCE_EXHAUSTED while the client reads too
 *                                slowly (chassis_call_on_writable), then chassis_call_finish
 *     chassis_call_fail          the HTTP status that stands for the code, {"code": …, "message": …} as
 *                                body; after a begin the answer is broken off
 *     chassis_call_set_header    further headers, before either
 *     chassis_call_compress      before either: gzip for clients that accept it, unless the answer
 *                                begins with its size
 *
 * <chassis/files.h> answers with files, <chassis/forms.h> reads forms, and <chassis/web.h> has cookies
 * and escaping.
 *
 * A route with `piece` gets a body of any size as a stream from the client (examples/files). The client
 * is slowed down to the speed of the handlers; chassis_call_hold and chassis_call_resume stop and
 * continue reading. An answer before `end` ends the upload; HTTP/1.1 then closes the connection.
 *
 * Invariants: RPCs and the chassis' pages (/livez …) match first, then the route with the longest
 * path. A wrong method gets 405 with the allowed methods. The chassis answers CORS preflights. A
 * route for OPTIONS gets the other OPTIONS requests.
 * Threads: as for calls. CHASSIS_ON_QUEUE is the thread that reads the connection: the http thread, or
 * for HTTP/2 another one, which may be the loop. Such handlers run one at a time. With CHASSIS_ON_LOOP
 * a `lasting` route follows the rules for streams, any other those for unary calls.
 * Ownership: a route is copied, its texts are borrowed; a request lives until its call ends.
 */
#ifndef CHASSIS_HTTP_ROUTE_H
#define CHASSIS_HTTP_ROUTE_H

#include <chassis/buf.h>
#include <chassis/call.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis_http_request {
    const char *method; /* "POST" */
    const char *path;   /* whole, percent-decoded, without the query */
    const char *rest;   /* the path after the route's path and '/'; may be "" */
    struct chassis_view body;
    const struct chassis_pair *headers; /* names in lower case */
    size_t n_headers;
};

/* Which paths a route takes whose own path has no parameters. */
enum chassis_reach {
    CHASSIS_REACH_USUAL,  /* exact for a route with a `function`, and a prefix for any other */
    CHASSIS_REACH_EXACT,  /* "/events" alone */
    CHASSIS_REACH_PREFIX, /* also "/events/" and "/events/orders" */
};

struct chassis_http_route {
    const char *method;
    /* A segment in braces is a parameter, as in "/users/{id}/avatar": see <chassis/web.h>. For a path
     * without one, see `reach`. */
    const char *path;
    enum chassis_access access;
    bool never_blocks;     /* deprecated: the same as runs_on = CHASSIS_ON_QUEUE */
    bool lasting;          /* no deadline: the answer may go on for ever */
    size_t body_bytes_max; /* 0 = the server's limit */
    void (*handle)(struct chassis_call *call, const struct chassis_http_request *request);
    void *data; /* chassis_call_data() */
    /* As in struct chassis_method_options. `prepare` gets the struct chassis_http_request. */
    enum chassis_runs_on runs_on;
    size_t state_bytes;
    chassis_prepare_fn prepare;
    /* Instead of `handle` and `prepare`. There is no deadline, and body_bytes_max 0 means no limit.
     * Nothing is read before `open` is through. A piece has up to 256 KiB. */
    void (*open)(struct chassis_call *call, const struct chassis_http_request *request);
    void (*piece)(struct chassis_call *call, struct chassis_view piece);
    void (*end)(struct chassis_call *call);
    /* A slower upload is cancelled; 0 = 1,024. It is measured over 30 s of waiting for the client. */
    uint32_t bytes_per_s_min;
    /* As in struct chassis_method_options. The row "*" of a service does not guard routes. */
    const char *scope;
    /* With a `scope`, a request other than GET, HEAD and OPTIONS that has a cookie or password is
     * refused if a page of another site has sent it. This accepts all sites, also for a form. */
    bool any_origin;
    /* Instead of `handle`. */
    int (*function)(struct chassis_call *call, const struct chassis_http_request *request,
                    struct chassis_error *err);
    enum chassis_reach reach;
};

/* A parameter of the query, percent-decoded; NULL if absent, the first if there are several. */
const char *chassis_http_query(const struct chassis_call *call, const char *name);
/* The name of parameter `i`, counted from 0; NULL after the last. */
const char *chassis_http_query_name(const struct chassis_call *call, size_t i);

/* The whole answer; ends the call. `content_type` NULL = none. The body is copied.
 * Here and below, a status outside 200 to 599, or a second one, fails the call with CHASSIS_INTERNAL. */
void chassis_http_answer(struct chassis_call *call, unsigned status, const char *content_type,
                         struct chassis_view body);
/* Answer with 200 and a text in UTF-8, plain or HTML. They return 0, for a function to return. */
int chassis_http_text(struct chassis_call *call, const char *text);
int chassis_http_html(struct chassis_call *call, const char *html);
/* The same with 303, by which a browser gets `location` next. Never take a location from the client unchecked. */
int chassis_http_redirect(struct chassis_call *call, const char *location);
/* Status and headers of an answer that comes in pieces; they leave at once. */
void chassis_http_begin(struct chassis_call *call, unsigned status, const char *content_type);
/* The same with Content-Length: the pieces must add up to `bytes`. */
void chassis_http_begin_sized(struct chassis_call *call, unsigned status, const char *content_type,
                              uint64_t bytes);

/* ---- pages for failures ---- */

/* A request that has failed. It lives until the writer returns. */
struct chassis_http_failure {
    const struct chassis_error *error; /* its code is one of gRPC's */
    unsigned status;                   /* the usual one */
    const char *method, *path;
    bool wants_html; /* as a browser that follows a link or sends a form does, but not a script */
};

/* What the client gets for a failure: `html` with the failure's status, or a 303 to `location`. */
struct chassis_http_error_page {
    const char *html, *location;
    struct chassis_arena *arena; /* for these texts */
};

/* Sets one text of the page, or none for the usual JSON. Escape the failure's texts, which may quote the
 * client. It runs on any thread, and must neither block nor use a call. */
typedef void (*chassis_error_page_fn)(const struct chassis_http_failure *failure,
                                      struct chassis_http_error_page *page, void *data);
struct chassis;
/* `write` answers the failures of routes, forms and folders, also those before their handlers, and
 * unknown paths. */
void chassis_with_error_page(struct chassis *c, chassis_error_page_fn write, void *data);

#ifdef __cplusplus
}
#endif

#endif
