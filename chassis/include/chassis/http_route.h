/* HTTP of a service's own, beside its RPCs: webhooks, server-sent events, pages.
 *
 *     static void hello(struct chassis_call *call, const struct chassis_http_request *request)
 *     {
 *         const char *name = chassis_http_query(call, "name");
 *         chassis_http_answer(call, 200, "text/plain", chassis_view_str(name != NULL ? name : "you"));
 *     }
 *     chassis_with_http_route(c, &(struct chassis_http_route){
 *         .method = "GET", .path = "/hello", .handle = hello});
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

struct chassis_http_route {
    const char *method;
    /* "/events": this path and everything below it ("/events/orders"). A segment in braces is a
     * parameter, as in "/users/{id}/avatar": see <chassis/web.h>. */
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
};

/* A parameter of the query, percent-decoded; NULL if absent, the first if there are several. */
const char *chassis_http_query(const struct chassis_call *call, const char *name);
/* The name of parameter `i`, counted from 0; NULL after the last. */
const char *chassis_http_query_name(const struct chassis_call *call, size_t i);

/* The whole answer; ends the call. `content_type` NULL = none. The body is copied.
 * Here and below, a status outside 200 to 599, or a second one, fails the call with CHASSIS_INTERNAL. */
void chassis_http_answer(struct chassis_call *call, unsigned status, const char *content_type,
                         struct chassis_view body);
/* Status and headers of an answer that comes in pieces; they leave at once. */
void chassis_http_begin(struct chassis_call *call, unsigned status, const char *content_type);
/* The same with Content-Length: the pieces must add up to `bytes`. */
void chassis_http_begin_sized(struct chassis_call *call, unsigned status, const char *content_type,
                              uint64_t bytes);

#ifdef __cplusplus
}
#endif

#endif
