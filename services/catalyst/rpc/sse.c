/* GET: events as they are stored, as server-sent events
 * (https://html.spec.whatwg.org/multipage/server-sent-events.html). */
#include <stdlib.h>

#include "base/assert.h"
#include "catalyst/rpc/template.h"
#include "catalyst/rpc/reading.h"
#include "catalyst/event/json.h"
#include "catalyst/event/subject.h"
#include "catalyst/rpc/http.h"
#include "catalyst/rpc/start.h"

enum { HEARTBEAT_MS = 15000 };

struct follower {
    struct cat_reading r; /* first */
    struct cat_template template;
    uint64_t gap_from, gap_to; /* to be sent; 0 = none */
    uint64_t id;               /* a client that reconnects continues after this id */
    bool has_id;
};

static bool send_gap(struct follower *f)
{
    if (f->gap_to == 0) {
        return true;
    }
    chassis_buf_clear(&f->r.out);
    chassis_buf_printf(&f->r.out, "event: gap\ndata: {\"from\":%llu,\"to\":%llu}\n\n",
                       (unsigned long long)f->gap_from, (unsigned long long)f->gap_to);
    bool sent = cat_reading_send(&f->r);
    f->gap_to = sent ? 0 : f->gap_to;
    return sent;
}

/* An id is the position to resume after, so it stays before a delayed event that is still to come:
 * repeating later events is better than losing that one. */
static void put_id(struct follower *f, uint64_t id)
{
    chassis_buf_clear(&f->r.out);
    chassis_buf_printf(&f->r.out, "id: %llu@%llu\n", (unsigned long long)id,
                       (unsigned long long)cat_reader_epoch(f->r.reader, id));
}

static int on_event(void *data, struct chassis_view stream, const struct cat_log_event *stored,
                    const struct cat_event *event)
{
    struct follower *f = data;
    if (!cat_template_fits(&f->template, event)) {
        return 0;
    }
    if (!send_gap(f)) {
        return 1;
    }
    uint64_t id = cat_reader_after(f->r.reader, stored->sequence) - 1;
    put_id(f, id);
    chassis_buf_append_str(&f->r.out, "data: ");
    cat_json_write(event, &f->r.out);
    chassis_buf_append_str(&f->r.out, "\n\n");
    if (!cat_reading_send(&f->r)) {
        return 1;
    }
    f->id = id;
    f->has_id = true;
    return 0;
}

/* An id without an event: the browser remembers it and shows nothing. */
static void send_id(struct follower *f, uint64_t id)
{
    put_id(f, id);
    chassis_buf_append_byte(&f->r.out, '\n');
    if (chassis_call_send_bytes(f->r.call, chassis_buf_view(&f->r.out)) == 0) {
        f->id = id;
        f->has_id = true;
    }
}

/* Sends an id before the first event, or a client that reconnects would start at "new" again. */
static void on_pause(void *data, uint64_t next)
{
    struct follower *f = data;
    if (!f->has_id) {
        send_id(f, next - 1);
    }
}

static void on_gap(void *data, struct chassis_view stream, uint64_t from, uint64_t to)
{
    struct follower *f = data;
    cat_gap_merge(&f->gap_from, &f->gap_to, from, to);
    send_gap(f);
}

static const struct cat_reader_ops reader_ops = {on_event, on_pause, on_gap, cat_reading_ended};

static void arm_heartbeat(struct follower *f)
{
    const struct cat_service *service = cat_service_of(f->r.call);
    uint32_t ms = service->heartbeat_ms != 0 ? service->heartbeat_ms : HEARTBEAT_MS;
    chassis_post_after(service->loop, &f->r.timer, ms * CHASSIS_NS_PER_MS);
}

/* Shows proxies that the connection is alive. Sends the reader's position if it has advanced
 * without a matching event, else a comment. */
static void on_heartbeat(struct chassis_timer *timer)
{
    struct follower *f = chassis_container_of(timer, struct follower, r.timer);
    uint64_t next = cat_reader_next(f->r.reader);
    if (f->has_id && next > f->id + 1) {
        send_id(f, next - 1);
    } else {
        chassis_call_send_bytes(f->r.call, chassis_view_str(":\n\n"));
    }
    arm_heartbeat(f);
}

static void on_writable(struct chassis_call *call, void *data)
{
    struct follower *f = data;
    if (send_gap(f)) {
        cat_reader_wake(f->r.reader);
    }
}

/* ---- the request ---- */

static int pattern_of(struct chassis_call *call, const char *name, struct chassis_view *ret_pattern,
                      struct chassis_error *err)
{
    struct chassis_view text = chassis_view_str(cat_http_query(call, name));
    *ret_pattern = text;
    return text.len == 0 || cat_subject_valid(text, err) == 0
               ? 0
               : chassis_error_wrap(err, "parameter '%s'", name);
}

static int filter_of(struct chassis_call *call, struct cat_filter **ret_filter,
                     struct chassis_error *err)
{
    const char *sql = cat_http_query(call, "sql"), *json = cat_http_query(call, "filter");
    if (sql != NULL && json != NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "parameters 'sql' and 'filter' exclude each other: put the "
                                 "expression into the filter as {\"sql\": …}");
    }
    const struct cat_filter_spec spec = {.dialect = CAT_DIALECT_SQL, .sql = chassis_view_str(sql)};
    int rc = sql != NULL    ? cat_filter_compile(&spec, ret_filter, err)
             : json != NULL ? cat_filter_compile_json(chassis_view_str(json), ret_filter, err)
                            : 0;
    return rc != 0 ? chassis_error_wrap(err, "parameter '%s'", sql != NULL ? "sql" : "filter") : 0;
}

/* True if the media range has q=0. */
static bool refuses(const char *range, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (range[i] == ';') {
            const char *q = range + i + 1 + strspn(range + i + 1, " \t");
            if ((q[0] == 'q' || q[0] == 'Q') && q[1] == '=') {
                return strtod(q + 2, NULL) <= 0;
            }
        }
    }
    return false;
}

/* Accept (RFC 9110, 12.5.1): the most specific range that fits counts, and q=0 refuses. */
static bool accepts_events(struct chassis_call *call)
{
    static const char *const ranges[] = {"*/*", "text/*", "text/event-stream"};
    const char *accept = cat_http_request_header(call, "accept");
    size_t best = 0;
    bool accepted = accept == NULL || accept[strspn(accept, " \t,")] == '\0';
    for (; accept != NULL && *accept != '\0'; accept += strcspn(accept, ",")) {
        accept += strspn(accept, " \t,");
        size_t len = strcspn(accept, ",");
        for (size_t i = 0; i < 3; i++) {
            if (i + 1 >= best && cat_media_type_is(chassis_view(accept, len), ranges[i])) {
                best = i + 1;
                accepted = !refuses(accept, len);
            }
        }
    }
    return accepted;
}

static int prepare(struct chassis_call *call, const void *request, struct chassis_error *err)
{
    const struct chassis_http_request *req = request;
    struct follower *f = chassis_call_state(call);
    if (req->rest[0] == '\0' || strchr(req->rest, '/') != NULL) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "name a stream: /events/STREAM");
    }
    if (!accepts_events(call)) {
        return 0; /* the handler refuses: no error code stands for 406 */
    }
    cat_reading_init(&f->r, call);
    static const char *const known[] = {"start", "source", "type", "subject",
                                        "sql",   "filter", NULL};
    int rc = cat_http_check_query(call, known, err);
    rc = rc == 0 ? cat_start_of_query(call, &f->r.start, err) : rc;
    rc = rc == 0 ? pattern_of(call, "source", &f->template.source, err) : rc;
    rc = rc == 0 ? pattern_of(call, "type", &f->template.type, err) : rc;
    rc = rc == 0 ? pattern_of(call, "subject", &f->template.subject, err) : rc;
    return rc == 0 ? filter_of(call, &f->r.filter, err) : rc;
}

static void follow(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct follower *f = chassis_call_state(call);
    if (!accepts_events(call)) {
        static const char text[] =
            "{\"code\":\"invalid_argument\",\"message\":\"events of a stream "
            "come as text/event-stream\"}";
        cat_http_answer(call, 406, "application/json", chassis_view_str(text));
        return;
    }
    const struct cat_reader_options options = {.stream = chassis_view_str(request->rest),
                                               .ops = &reader_ops};
    if (!cat_reading_open(&f->r, options)) {
        return;
    }
    chassis_call_on_writable(call, on_writable, f);
    chassis_call_set_header(call, "cache-control", chassis_view_str("no-cache"));
    cat_http_begin(call, 200, "text/event-stream");
    chassis_call_send_bytes(call, chassis_view_str(":\n\n"));
    f->r.timer.run = on_heartbeat;
    arm_heartbeat(f);
}

void cat_http_routes(struct cat_service *service, struct chassis_http_route ret[CAT_HTTP_ROUTES])
{
    ret[0] = (struct chassis_http_route){.method = "POST",
                                         .path = "/events",
                                         .access = CHASSIS_ACCESS_SERVICE,
                                         .handle = cat_http_post,
                                         .data = service};
    ret[1] = (struct chassis_http_route){.method = "GET",
                                         .path = "/events",
                                         .access = CHASSIS_ACCESS_SERVICE,
                                         .runs_on = CHASSIS_ON_LOOP,
                                         .lasting = true,
                                         .state_bytes = sizeof(struct follower),
                                         .prepare = prepare,
                                         .handle = follow,
                                         .data = service};
}
