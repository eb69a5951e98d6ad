#include "draco/rest/rest.h"

#include <ctype.h>

#include "base/host_port.h"
#include "base/json_text.h"
#include "base/utf8.h"
#include "draco/catalog/values.h"
#include "draco/node/node.h"
#include "draco/rest/internal.h"
#include "draco/rest/objects.h"
#include "http/protocols/connect.h"

static bool is_authority(const char *text)
{
    size_t n = 0;
    while (isalnum((unsigned char)text[n]) ||
           (text[n] != '\0' && strchr(".-_:[]", text[n]) != NULL)) {
        n++;
    }
    return n != 0 && n < HOST_PORT_SIZE && text[n] == '\0';
}

const char *rest_base_url(struct chassis_call *call)
{
    struct replica *replica = chassis_call_data(call);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    if (draco_of(replica)->public_url != NULL) {
        return draco_of(replica)->public_url;
    }
    const char *host = chassis_call_metadata(call, "host");
    const char *scheme = chassis_call_metadata(call, "x-forwarded-proto");
    bool secure =
        chassis_call_peer(call)->encrypted || (scheme != NULL && strcmp(scheme, "https") == 0);
    return chassis_arena_printf(
        arena, "http%s://%s", secure ? "s" : "",
        host != NULL && is_authority(host) ? host : chassis_http_address(replica->chassis));
}

const char *rest_url(const struct rest_state *s, const char *prefix,
                     const struct draco_catalog_path *path, enum rest_level level)
{
    struct chassis_buf text = {0};
    rest_path_print(path, level, &text);
    const char *url =
        chassis_arena_printf(s->arena, "%s%s%s", s->base_url, prefix, (const char *)text.data);
    chassis_buf_fini(&text);
    return url;
}

static void warn_of_member(void *warnings, struct chassis_view name, const char *why)
{
    draco_warn(warnings, "'%.*s' is ignored: %s", DRACO_SHOWN(name), why);
}

int rest_parse(struct chassis_call *call, const ProtobufCMessageDescriptor *type,
               struct chassis_view body, void *ret_message, struct chassis_error *err)
{
    struct rest_state *s = chassis_call_state(call);
    return draco_json_parse_with(&(struct draco_json_listener){warn_of_member, &s->warnings}, type,
                                 body, s->arena, ret_message, err);
}

/* As the last member of the object in `body`. */
static void add_warnings(const struct draco_warnings *warnings, struct chassis_buf *body)
{
    body->len--;
    draco_json_member("warnings", NULL, body);
    chassis_buf_append_byte(body, '[');
    for (size_t i = 0; i < warnings->n; i++) {
        text_print_comma(body);
        text_print_string(chassis_view_str(warnings->texts[i]), body);
    }
    chassis_buf_append_str(body, "]}");
}

void rest_answer(struct chassis_call *call, unsigned status, struct chassis_buf *json)
{
    const struct rest_state *s = chassis_call_state(call);
    struct chassis_buf body = chassis_buf_move(json);
    if (s != NULL && s->warnings.n != 0 && body.len != 0 && body.data[body.len - 1] == '}') {
        add_warnings(&s->warnings, &body);
    }
    chassis_call_set_header(call, "cache-control", chassis_view_str("no-store"));
    chassis_http_answer(call, status, body.len != 0 ? "application/json; charset=utf-8" : NULL,
                        chassis_buf_view(&body));
    chassis_buf_fini(&body);
}

void rest_fail(struct chassis_call *call, unsigned status, const struct chassis_error *err)
{
    const struct rest_state *s = chassis_call_state(call);
    struct chassis_error shown;
    chassis_error_set(&shown, err->code, "%s", chassis_error_text(err));
    for (size_t i = 0; s != NULL && i < s->warnings.n;
         i++) { /* a misspelt member may be the cause */
        struct chassis_error before = shown;
        chassis_error_set(&shown, before.code, "%s\nwarning: %s", before.text,
                          s->warnings.texts[i]);
    }
    chassis_utf8_show(shown.text, sizeof shown.text);
    chassis_http_answer(call, status != 0 ? status : connect_http_status(shown.code),
                        "text/plain; charset=utf-8", chassis_view_str(shown.text));
}

void rest_no_route(struct chassis_call *call, const char *allowed)
{
    struct chassis_error err;
    if (allowed != NULL) {
        chassis_call_set_header(call, "allow", chassis_view_str(allowed));
        chassis_error_set(&err, CHASSIS_UNIMPLEMENTED, "this path takes only %s", allowed);
    } else {
        chassis_error_set(&err, CHASSIS_NOT_FOUND, "there is no such route");
    }
    rest_fail(call, allowed != NULL ? 405 : 404, &err);
}

struct rest_state *rest_state_new(struct chassis_call *call)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct rest_state *s = chassis_arena_alloc(arena, sizeof *s);
    *s = (struct rest_state){.call = call, .arena = arena, .status = 200, .warnings.arena = arena};
    chassis_call_set_state(call, s);
    return s;
}

struct rest_state *rest_begin(struct chassis_call *call, unsigned roles)
{
    struct rest_state *s = rest_state_new(call);
    struct chassis_error err;
    if (draco_identify(call, roles, &s->caller, &err) != 0) {
        rest_fail(call, 0, &err);
        return NULL;
    }
    s->base_url = rest_base_url(call);
    return s;
}

void rest_print(struct chassis_call *call)
{
    const struct replica *replica = chassis_call_data(call);
    struct rest_state *s = chassis_call_state(call);
    struct chassis_error err = {0};
    if (replica_store_read(replica->consensus, s->print, s, &err) == 0) {
        rest_answer(call, s->status, &s->out);
    } else {
        chassis_buf_fini(&s->out);
        rest_fail(call, 0, &err);
    }
}

static void public_keys(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct chassis_buf out = {0};
    if (request->rest[0] != '\0') {
        rest_no_route(call, NULL);
        return;
    }
    draco_keys_print(draco_identity_keys(), &out);
    rest_answer(call, 200, &out);
}

void draco_rest_setup(struct chassis *c, struct replica *replica)
{
    enum { EXECUTION_BYTES = 1 << 20 }; /* it is parsed on the loop */
    struct chassis_http_route routes[] = {
        {"GET", "/keys", .handle = public_keys},
        {"GET", "/catalog", .handle = rest_catalog},
        {"GET", "/extensions", .handle = rest_extensions},
        {"POST", "/extensions", .handle = rest_extensions},
        {"DELETE", "/extensions", .handle = rest_extensions},
        {"GET", "/execution", .handle = rest_execution},
        {"POST", "/execution", .handle = rest_execution},
        {"PUT", "/execution", .handle = rest_execution},
        {"DELETE", "/execution", .handle = rest_execution},
        /* Clients generated from the original's OpenAPI file use these. */
        {"GET", "/Catalog", .handle = rest_catalog},
        {"GET", "/Execution", .handle = rest_execution},
        {"POST", "/Execution", .handle = rest_execution},
        {"PUT", "/Execution", .handle = rest_execution},
        objects_upload_route,
        objects_download_route,
        objects_remove_route,
    };
    for (size_t i = 0; i < sizeof routes / sizeof *routes; i++) {
        routes[i].data = replica;
        if (routes[i].handle == rest_execution) {
            routes[i].runs_on = CHASSIS_ON_LOOP;
            routes[i].body_bytes_max = EXECUTION_BYTES;
        }
        chassis_with_http_route(c, &routes[i]);
    }
}
