/* Collects the parts of a form within its limits, and runs the handlers of its route. */
#include "http/forms/form.h"

#include <inttypes.h>

#include "base/utf8.h"
#include "base/view.h"
#include "http/forms/parser.h"
#include "http/forms/uploads.h"
#include "http/internal.h"
#include "http/origin.h"
#include "http/protocols/gzip.h"
#include "http/route_answer.h"
#include "rpc/call_impl.h"
#include "rpc/memory.h"
#include "rpc/server_impl.h"

enum {
    BODY_BYTES_MAX = 100 << 20,
    PARTS_MAX = 1000,
    STALL_MS = 1000,            /* a form that stalls this long may lose its memory to others */
    UNWATCHED_BYTES = 16 << 10, /* unless it has no more than this */
};

static const char memory_is_full[] =
    "requests and answers in flight have reached service.limits.call_bytes: try again later";

/* The HTTP route's `data` is the author's. So its handlers find this by the route's `path`. */
struct form_route {
    struct chassis_form_route route;
    char path[];
};

/* It lives as long as its exchange, so a handler may end the call while the parser runs. */
struct http_form {
    struct chassis_form_route route; /* defaults filled in */
    struct chassis_call *call;
    struct http_exchange *x;
    struct form_parser parser;
    struct chassis_form form;
    struct chassis_buf parts; /* those of `form` */
    struct chassis_arena texts;
    struct form_part_head head;     /* of the present part */
    struct chassis_form_part *part; /* the present one; NULL until it is known to count */
    struct chassis_buf value;       /* of that part */
    struct form_uploads *uploads;   /* NULL until a file goes to disk */
    uint32_t n_heads;
    _Atomic uint64_t body_bytes;
    size_t memory_bytes;       /* taken from the memory limit of all calls */
    struct chassis_task watch; /* posted once, with a reference to the exchange */
    /* The home's. */
    struct chassis_timer stall;
    uint64_t body_bytes_before; /* when `stall` was armed */
};

static struct http_form *form_of_parser(struct form_parser *parser)
{
    return chassis_container_of(parser, struct http_form, parser);
}

/* ---- limits ---- */

static int refuse_size(struct http_form *f, uint64_t limit, const char *what,
                       struct chassis_error *err)
{
    f->x->error_status = 413;
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                             "the form is over this route's limit of %" PRIu64 " %s", limit, what);
}

static int check_body_bytes(struct http_form *f, uint64_t bytes, struct chassis_error *err)
{
    uint64_t max = f->route.body_bytes_max;
    return bytes > max ? refuse_size(f, max, "bytes (body_bytes_max)", err) : 0;
}

static int reserve_memory(struct http_form *f, size_t bytes, struct chassis_error *err)
{
    if (bytes > f->route.memory_bytes_max - f->memory_bytes) {
        return refuse_size(
            f, f->route.memory_bytes_max,
            "bytes in memory (memory_bytes_max; files in an upload_directory do not count)", err);
    }
    /* The rest is for the pieces on their way here. */
    size_t share = f->call->server->options.call_bytes_max / 4 * 3;
    if (bytes > share - f->memory_bytes) {
        return refuse_size(f, share, "bytes in memory (3/4 of service.limits.call_bytes)", err);
    }
    if (!chassis_server_reserve(f->call->server, bytes)) {
        http_report_full_memory(f->x);
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED, "%s", memory_is_full);
    }
    f->memory_bytes += bytes;
    return 0;
}

/* ---- stalled clients ---- */

static void arm_stall_timer(struct http_form *f)
{
    f->body_bytes_before = f->body_bytes;
    chassis_post_after(f->x->home->executor, &f->stall, STALL_MS * CHASSIS_NS_PER_MS);
}

/* While memory is full, a half-sent form must give way, as any other body does. */
static void on_stall(struct chassis_timer *timer)
{
    struct http_form *f = chassis_container_of(timer, struct http_form, stall);
    struct http_exchange *x = f->x;
    if (x->from == NULL || http_is_now(x, http_is_over)) {
        return;
    }
    if (!chassis_server_is_full(x->http->options.server) || !http_is_now(x, http_wants_piece) ||
        !rpc_sender_is_too_slow(f->body_bytes - f->body_bytes_before, STALL_MS, 0)) {
        arm_stall_timer(f);
        return;
    }
    http_report_cut(x, RPC_CUT_REQUEST_MEMORY);
    http_rpc_cut(x, CHASSIS_RESOURCE_EXHAUSTED, 429, memory_is_full);
}

static void begin_watch(struct chassis_task *task)
{
    struct http_form *f = chassis_container_of(task, struct http_form, watch);
    f->stall.run = on_stall;
    arm_stall_timer(f);
    http_exchange_unref(f->x);
}

static void watch_for_stall(struct http_form *f)
{
    if (f->memory_bytes > UNWATCHED_BYTES && f->watch.run == NULL) {
        f->watch.run = begin_watch;
        atomic_fetch_add(&f->x->refs, 1);
        chassis_post(f->x->home->executor, &f->watch);
    }
}

/* ---- parts ---- */

static bool comes_in_pieces(const struct http_form *f)
{
    return f->head.filename != NULL && f->route.file_piece != NULL;
}

static bool goes_to_disk(const struct http_form *f)
{
    return f->head.filename != NULL && f->route.upload_directory != NULL;
}

/* Stops the parser if a handler has ended the call. */
static int check_call(const struct http_form *f, struct chassis_error *err)
{
    return chassis_call_ended(f->call)
               ? chassis_error_set(err, CHASSIS_CANCELLED, "the call has ended")
               : 0;
}

static int keep_text(struct http_form *f, const char *text, const char **ret_copy,
                     struct chassis_error *err)
{
    if (text != NULL) {
        CHASSIS_TRY(reserve_memory(f, strlen(text), err));
        *ret_copy = chassis_arena_strdup(&f->texts, text);
    }
    return 0;
}

static int add_part(struct http_form *f, struct chassis_error *err)
{
    struct chassis_form_part part = {.value = chassis_view_str("")};
    CHASSIS_TRY(reserve_memory(f, sizeof part, err));
    CHASSIS_TRY(keep_text(f, f->head.name, &part.name, err));
    CHASSIS_TRY(keep_text(f, f->head.filename, &part.filename, err));
    CHASSIS_TRY(keep_text(f, f->head.content_type, &part.content_type, err));
    chassis_buf_append(&f->parts, &part, sizeof part);
    struct chassis_form_part *parts = (void *)f->parts.data;
    f->form.parts = parts;
    f->part = &parts[f->form.n_parts++];
    if (goes_to_disk(f)) {
        CHASSIS_TRY(form_uploads_begin(&f->uploads, f->route.upload_directory, f->part, err));
    }
    if (comes_in_pieces(f) && f->route.file_begin != NULL) {
        f->route.file_begin(f->call, &f->form, f->part);
    }
    return check_call(f, err);
}

/* For an input without a chosen file, a browser sends a file without name and content. That is left out. */
static int on_part_begin(struct form_parser *parser, const struct form_part_head *head,
                         struct chassis_error *err)
{
    struct http_form *f = form_of_parser(parser);
    if (f->n_heads++ == f->route.parts_max) {
        return refuse_size(f, f->route.parts_max, "fields and files (parts_max)", err);
    }
    f->head = *head;
    f->part = NULL;
    return head->filename != NULL && head->filename[0] == '\0' ? 0 : add_part(f, err);
}

static int on_part_piece(struct form_parser *parser, struct chassis_view piece,
                         struct chassis_error *err)
{
    struct http_form *f = form_of_parser(parser);
    if (f->part == NULL) {
        CHASSIS_TRY(add_part(f, err));
    }
    f->part->bytes += piece.len;
    if (goes_to_disk(f)) {
        return form_uploads_append(f->uploads, piece, err);
    }
    if (comes_in_pieces(f)) {
        f->route.file_piece(f->call, piece);
        return check_call(f, err);
    }
    CHASSIS_TRY(reserve_memory(f, piece.len, err));
    chassis_buf_append_view(&f->value, piece);
    return 0;
}

static int on_part_end(struct form_parser *parser, struct chassis_error *err)
{
    struct http_form *f = form_of_parser(parser);
    if (f->part == NULL) {
        return 0;
    }
    if (f->value.len != 0) {
        f->part->value = chassis_arena_take(&f->texts, &f->value);
    }
    if (f->head.filename == NULL && !f->route.binary_fields &&
        !chassis_utf8_valid(f->part->value)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the field '%.100s' is no text in UTF-8: give the page <meta "
                                 "charset=utf-8>, or the route binary_fields",
                                 f->head.name);
    }
    if (comes_in_pieces(f) && f->route.file_end != NULL) {
        f->route.file_end(f->call);
    }
    return check_call(f, err);
}

/* ---- a form ---- */

static void free_form(struct http_form *f)
{
    chassis_cancel(f->x->home->executor, &f->stall);
    chassis_server_unreserve(f->x->http->options.server, f->memory_bytes);
    form_uploads_free(f->uploads, f->x->http->options.server->options.workers);
    form_parser_fini(&f->parser);
    chassis_buf_fini(&f->parts);
    chassis_buf_fini(&f->value);
    chassis_arena_fini(&f->texts);
    free(f);
}

static struct http_form *attach_form(struct chassis_call *call,
                                     const struct chassis_form_route *route)
{
    struct http_exchange *x = chassis_call_transport(call);
    struct http_form *f = chassis_base_alloc(sizeof *f);
    *f = (struct http_form){.route = *route, .call = call, .x = x, .form.request = &x->request};
    chassis_arena_init(&f->texts, NULL, 0, 0);
    f->route.parts_max = route->parts_max != 0 ? route->parts_max : PARTS_MAX;
    f->route.body_bytes_max = route->body_bytes_max != 0 ? route->body_bytes_max : BODY_BYTES_MAX;
    if (route->memory_bytes_max == 0) {
        f->route.memory_bytes_max = x->http->options.body_bytes_max;
    }
    CHASSIS_ASSERT(x->form == NULL);
    pthread_mutex_lock(&x->mutex); /* a drain looks for forms */
    x->form = f;
    pthread_mutex_unlock(&x->mutex);
    x->free_form = free_form;
    return f;
}

static int begin_form(struct http_form *f, struct chassis_error *err)
{
    static const struct form_events events = {on_part_begin, on_part_piece, on_part_end};
    const char *length = chassis_call_metadata(f->call, "content-length");
    CHASSIS_TRY(check_body_bytes(f, length != NULL ? strtoull(length, NULL, 10) : 0, err));
    int rc =
        form_parser_init(&f->parser, chassis_call_metadata(f->call, "content-type"), &events, err);
    if (http_coding_of(chassis_call_metadata(f->call, "content-encoding")) != HTTP_IDENTITY) {
        rc = chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                               "send the form without a Content-Encoding");
    }
    if (rc == CHASSIS_UNIMPLEMENTED) {
        f->x->error_status = 415;
        rc = err->code = CHASSIS_INVALID_ARGUMENT; /* metrics count it as the client's mistake */
    }
    return rc;
}

static const struct chassis_form_part *find_part(const struct chassis_form *form, const char *name,
                                                 bool is_file)
{
    for (size_t i = 0; i < form->n_parts; i++) {
        const struct chassis_form_part *part = &form->parts[i];
        if ((part->filename != NULL) == is_file && strcmp(part->name, name) == 0) {
            return part;
        }
    }
    return NULL;
}

const char *chassis_form_value(const struct chassis_form *form, const char *name)
{
    const struct chassis_form_part *field = find_part(form, name, false);
    return field != NULL ? (const char *)field->value.data : NULL;
}

const struct chassis_form_part *chassis_form_file(const struct chassis_form *form, const char *name)
{
    return find_part(form, name, true);
}

/* Guards a plain route as a form route is guarded. At its head nobody knew that it reads a form. */
static int guard_plain_route(const struct http_form *f, struct chassis_error *err)
{
    const struct chassis_http_options *o = &f->x->http->options;
    const struct http_origins allowed = {o->origins, o->n_origins, .guards_login = true};
    return f->x->guard == HTTP_GUARD_NEVER ? 0 : http_check_call_origin(f->call, allowed, err);
}

const struct chassis_form *chassis_form_read(struct chassis_call *call)
{
    struct chassis_error err = {0};
    struct http_exchange *x = chassis_call_transport(call);
    if (chassis_call_ended(call)) {
        return NULL;
    }
    if (call->ops != &http_ops_route || rpc_client_streams(call)) {
        chassis_call_fail(call, CHASSIS_INTERNAL,
                          "chassis_form_read is for HTTP routes that get their whole body");
        return NULL;
    }
    if (x->form != NULL) {
        return &x->form->form;
    }
    struct http_form *f = attach_form(call, &(struct chassis_form_route){0});
    if (guard_plain_route(f, &err) != 0 || begin_form(f, &err) != 0 ||
        form_parser_feed(&f->parser, x->request.body, &err) != 0 ||
        form_parser_finish(&f->parser, &err) != 0) {
        rpc_call_fail_once(call, &err);
        return NULL;
    }
    return &f->form;
}

static struct http_form *form_of_call(const struct chassis_call *call)
{
    return ((struct http_exchange *)chassis_call_transport(call))->form;
}

int chassis_form_save(struct chassis_call *call, const struct chassis_form_part *file,
                      const char *directory, const char *name, struct chassis_error *err)
{
    const struct http_form *f = call->ops == &http_ops_route ? form_of_call(call) : NULL;
    return form_uploads_save(f != NULL ? f->uploads : NULL, file, directory, name, err);
}

/* ---- the route ---- */

struct chassis_form_route *http_form_options(const char *path)
{
    return (void *)((uintptr_t)path - offsetof(struct form_route, path));
}

static void on_open(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct chassis_error err = {0};
    if (begin_form(attach_form(call, http_form_options(http_route_path(call))), &err) != 0) {
        rpc_call_fail_once(call, &err);
    }
}

static void on_piece(struct chassis_call *call, struct chassis_view piece)
{
    struct chassis_error err = {0};
    struct http_form *f = form_of_call(call);
    f->body_bytes += piece.len;
    if (check_body_bytes(f, f->body_bytes, &err) != 0 ||
        form_parser_feed(&f->parser, piece, &err) != 0) {
        rpc_call_fail_once(call, &err);
        return;
    }
    watch_for_stall(f);
}

static int call_function(void *call, struct chassis_error *err)
{
    struct http_form *f = form_of_call(call);
    return f->route.function(call, &f->form, err);
}

static void on_end(struct chassis_call *call)
{
    struct chassis_error err = {0};
    struct http_form *f = form_of_call(call);
    if (form_parser_finish(&f->parser, &err) != 0) {
        rpc_call_fail_once(call, &err);
        return;
    }
    if (f->route.function != NULL) {
        http_run_function(call, call_function, call);
    } else {
        f->route.handle(call, &f->form);
    }
}

/* Its body has no limit, because a size_t may be too small for that of the form. */
struct chassis_http_route http_form_route(const struct chassis_form_route *route,
                                          struct chassis_arena *arena)
{
    CHASSIS_ASSERT(route->path != NULL && (route->handle != NULL) != (route->function != NULL));
    CHASSIS_ASSERT(route->file_piece != NULL ||
                   (route->file_begin == NULL && route->file_end == NULL));
    CHASSIS_ASSERT(route->file_piece == NULL || route->upload_directory == NULL);
    size_t path_size = strlen(route->path) + 1;
    struct form_route *r = chassis_arena_alloc(arena, sizeof *r + path_size);
    r->route = *route;
    return (struct chassis_http_route){.method = route->method != NULL ? route->method : "POST",
                                       .path = memcpy(r->path, route->path, path_size),
                                       .access = route->access,
                                       .scope = route->scope,
                                       .data = route->data,
                                       .state_bytes = route->state_bytes,
                                       .bytes_per_s_min = route->bytes_per_s_min,
                                       .any_origin = route->any_origin,
                                       .reach = route->function != NULL &&
                                                        route->reach == CHASSIS_REACH_USUAL
                                                    ? CHASSIS_REACH_EXACT
                                                    : route->reach,
                                       .handle = http_form_mark,
                                       .open = on_open,
                                       .piece = on_piece,
                                       .end = on_end};
}
