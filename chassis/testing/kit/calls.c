/* The test's calls of the service. */
#include "base/base64.h"
#include "base/json_lex.h"
#include "base/view.h"
#include "http/pairs.h"
#include "runtime/internal.h"
#include "proto/schema.h"
#include "testing/kit/kit.h"

enum { HEADERS_MAX = 32 };

struct chassis_test_call {
    struct chassis_test_call *next;
    const struct chassis_method *method;
    struct exchange *ex;
};

static struct {
    struct chassis_test_call *all;
    struct chassis_metadata headers[HEADERS_MAX];
    size_t n_headers;
    enum chassis_access access;
    uint64_t timeout_ms;
} calls;

/* ---- JSON ---- */

static const struct chassis_type_registry *types(void)
{
    return kit.c != NULL && kit.c->server != NULL ? kit.c->types : NULL;
}

const char *calls_json(const struct chassis_message_type *type, struct chassis_view encoded)
{
    struct chassis_buf json = {0};
    struct chassis_error err = {0};
    const ProtobufCMessageDescriptor *descriptor = chassis_message_descriptor(type);
    ProtobufCMessage *message;
    static const struct chassis_decode_limits wide = {.fields_max = CHASSIS_ANSWER_FIELDS_MAX};
    /* A pattern fits a message whatever style its contract gives to JSON. */
    if (chassis_message_decode(descriptor, encoded, &wide, &kit.arena, &message, &err) != 0 ||
        chassis_json_print_styled(message, types(), SCHEMA_STYLE_FIXED, &json, &err) != 0) {
        kit_fail("a message is no %s: %s", descriptor->name, err.text);
    }
    return (const char *)chassis_arena_take(&kit.arena, &json).data;
}

struct chassis_view calls_encode(const struct chassis_message_type *type, const char *json,
                                 const char *what)
{
    struct chassis_buf bytes = {0};
    struct chassis_error err = {0};
    const ProtobufCMessageDescriptor *descriptor = chassis_message_descriptor(type);
    if (chassis_json_parse_bytes(descriptor, chassis_view_str(json), types(), SCHEMA_STYLE_FIXED,
                                 &kit.arena, &bytes, &err) != 0) {
        kit_fail("the %s is no %s: %s", what, descriptor->name, err.text);
    }
    return chassis_arena_take(&kit.arena, &bytes);
}

/* ---- the caller ---- */

void chassis_test_header(struct chassis_test *t, const char *key, const char *value)
{
    size_t i = 0;
    while (i < calls.n_headers && strcasecmp(calls.headers[i].key, key) != 0) {
        i++;
    }
    if (i == HEADERS_MAX) {
        kit_fail("'%s' is one too many: the kit has room for %d headers", key, HEADERS_MAX);
    }
    char *lower = chassis_arena_strdup(&kit.arena, key);
    for (char *p = lower; *p != '\0'; p++) {
        *p = *p >= 'A' && *p <= 'Z' ? (char)(*p - 'A' + 'a') : *p;
    }
    calls.headers[i] = (struct chassis_metadata){
        lower, value != NULL ? chassis_arena_strdup(&kit.arena, value) : NULL};
    calls.n_headers += i == calls.n_headers;
}

static const char *user_token(const char *claims)
{
    struct chassis_buf text = {0};
    struct chassis_error err = {0};
    if (!lex_validate(chassis_view_str(claims), 0, &err)) {
        kit_fail("the claims are no JSON: %s", err.text);
    }
    chassis_buf_append_str(&text, "Bearer ");
    base64_encode(chassis_view_str("{\"alg\":\"EdDSA\"}"), BASE64_URL, &text);
    chassis_buf_append_byte(&text, '.');
    base64_encode(chassis_view_str(claims), BASE64_URL, &text);
    chassis_buf_append_str(&text, "." KIT_SIGNATURE);
    return (const char *)chassis_arena_take(&kit.arena, &text).data;
}

void chassis_test_caller(struct chassis_test *t, enum chassis_access access, const char *claims)
{
    if (access == CHASSIS_ACCESS_SERVICE && claims != NULL) {
        kit_fail("a call has one token: that of a service, or that of a user");
    }
    calls.access = access;
    chassis_test_header(t, "authorization",
                        claims != NULL                     ? user_token(claims)
                        : access == CHASSIS_ACCESS_SERVICE ? "Bearer " KIT_TOKEN
                                                           : NULL);
}

void chassis_test_timeout(struct chassis_test *t, uint64_t ms)
{
    calls.timeout_ms = ms < UINT32_MAX ? ms : 0;
}

const char *calls_describe_caller(struct chassis_buf *headers)
{
    for (size_t i = 0; i < calls.n_headers; i++) {
        if (calls.headers[i].value != NULL) {
            http_pairs_add(headers, calls.headers[i].key, calls.headers[i].value);
        }
    }
    if (calls.timeout_ms != 0) {
        http_pairs_add(headers, "connect-timeout-ms",
                       chassis_test_format(&kit, "%u", (unsigned)calls.timeout_ms));
    }
    return service_certificate(calls.access);
}

/* ---- starting ---- */

/* "Place", "Orders/Place" and "shop.v1.Orders/Place" all fit "/shop.v1.Orders/Place". */
static bool fits(const char *path, const char *name)
{
    size_t len = strlen(name), at = strlen(path) - len;
    return len <= strlen(path) && strcmp(path + at, name) == 0 &&
           (at == 0 || path[at - 1] == '/' || path[at - 1] == '.');
}

static const struct chassis_method *find_method(struct chassis *c, const char *name)
{
    const struct chassis_method *found = NULL;
    struct chassis_buf known = {0};
    for (unsigned s = 0; s < c->n_services; s++) {
        for (size_t i = 0; i < c->services[s].type->n_methods; i++) {
            const struct chassis_method *m = c->services[s].type->methods[i].method;
            if (fits(m->path, name) && found != NULL) {
                kit_fail("'%s' is '%s' or '%s': write which", name, found->path + 1, m->path + 1);
            }
            found = fits(m->path, name) ? m : found;
            chassis_buf_printf(&known, " %s", m->name);
        }
    }
    if (found == NULL) {
        kit_fail("the service has no method '%s', but:%s", name,
                 known.len != 0 ? (const char *)known.data : " none");
    }
    chassis_buf_fini(&known);
    return found;
}

static bool client_streams(const struct chassis_method *m)
{
    return m->kind == CHASSIS_CLIENT_STREAM || m->kind == CHASSIS_BIDI_STREAM;
}

struct chassis_test_call *chassis_test_start(struct chassis_test *t, const char *method,
                                             const char *request)
{
    struct chassis *c = service_running();
    struct chassis_test_call *call = chassis_arena_zalloc(&kit.arena, sizeof *call);
    call->method = find_method(c, method);
    call->next = calls.all;
    calls.all = call;
    struct exchange *ex = call->ex = exchange_new("", call->method->path);
    for (size_t i = 0; i < calls.n_headers; i++) {
        if (calls.headers[i].value != NULL) {
            exchange_add_pair(ex, &ex->headers, chassis_view_str(calls.headers[i].key),
                              chassis_view_str(calls.headers[i].value));
        }
    }
    ex->server = c->server;
    ex->certificate = service_certificate(calls.access);
    if (calls.timeout_ms != 0) {
        ex->deadline_ns = threads_now_ns() + calls.timeout_ms * CHASSIS_NS_PER_MS;
    }
    threads_hold(true); /* calls that are started one after the other begin together */
    exchange_start(ex);
    if (request != NULL || !client_streams(call->method)) {
        chassis_test_send(t, call, request != NULL ? request : "{}");
    }
    if (!client_streams(call->method)) {
        exchange_half_close(ex);
    }
    threads_hold(false);
    return call;
}

void chassis_test_send(struct chassis_test *t, struct chassis_test_call *call, const char *message)
{
    if (call->ex->sending != REQUESTS_OPEN) {
        kit_fail("this call of %s takes no further message", call->method->name);
    }
    exchange_send(call->ex, calls_encode(call->method->request, message, "request"));
}

/* ---- ending ---- */

static const char *status_text(int code, const char *text)
{
    return chassis_test_format(&kit, "%s%s%s", code == 0 ? "OK" : chassis_status_name(code),
                               text != NULL && text[0] != '\0' ? ": " : "",
                               text != NULL ? text : "");
}

const char *chassis_test_receive(struct chassis_test *t, struct chassis_test_call *call,
                                 const char *message)
{
    struct chassis_view encoded;
    const char *name = call->method->name;
    kit.doing = chassis_test_format(t, "%s has sent no further message", name);
    while (!exchange_read(call->ex, &encoded)) {
        if (call->ex->ended) {
            kit_differs(chassis_test_format(t, "%s has ended", name), "a further message",
                        status_text(call->ex->code, call->ex->text));
        }
        threads_wait(call->ex, THREADS_NEVER);
    }
    kit.doing = NULL;
    exchange_look(call->ex);
    const char *json = calls_json(call->method->response, encoded);
    match_or_fail(chassis_test_format(t, "the message of %s", name), json, message,
                  call->method->response);
    return json;
}

void chassis_test_cancel(struct chassis_test *t, struct chassis_test_call *call)
{
    exchange_cancel(call->ex, CHASSIS_CANCELLED, "the test has cancelled the call");
}

void calls_cancel_all(void)
{
    for (struct chassis_test_call *call = calls.all; call != NULL; call = call->next) {
        chassis_test_cancel(&kit, call);
    }
}

/* The limit is for a stream that goes on for ever. */
int chassis_test_wait(struct chassis_test *t, struct chassis_test_call *call)
{
    struct exchange *ex = call->ex;
    uint64_t until_ns = threads_now_ns() + THREADS_PATIENCE_S * CHASSIS_NS_PER_S;
    struct chassis_view unread;
    kit.doing = chassis_test_format(t, "the call of %s has not ended", call->method->name);
    exchange_half_close(ex);
    while (!ex->ended) {
        if (threads_now_ns() > until_ns) {
            kit_stuck();
        }
        if (exchange_read(ex, &unread)) {
            exchange_look(ex);
        } else {
            threads_wait(ex, THREADS_NEVER);
        }
    }
    kit.doing = NULL;
    return ex->code;
}

const char *chassis_test_finish(struct chassis_test *t, struct chassis_test_call *call, int code,
                                const char *answer)
{
    const struct exchange *ex = call->ex;
    const struct chassis_method *m = call->method;
    int actual = chassis_test_wait(t, call);
    const char *json = actual == 0 && ex->answers.n != 0
                           ? calls_json(m->response, ex->answers.items[ex->answers.n - 1])
                           : NULL;
    if (chassis_status_to_grpc(actual) != chassis_status_to_grpc(code) ||
        (code != 0 && answer != NULL && strstr(ex->text, answer) == NULL)) {
        kit_differs(chassis_test_format(t, "the status of %s differs", m->name),
                    status_text(code, answer), status_text(actual, json != NULL ? json : ex->text));
    }
    if (code != 0) {
        return ex->text;
    }
    const char *what = chassis_test_format(t, "the answer of %s", m->name);
    if (json == NULL && answer != NULL) {
        kit_differs(chassis_test_format(t, "%s differs", what), answer, "no message");
    }
    match_or_fail(what, json, answer, m->response);
    return json != NULL ? json : "";
}

const char *chassis_test_call(struct chassis_test *t, const char *method, const char *request,
                              int code, const char *answer)
{
    return chassis_test_finish(t, chassis_test_start(t, method, request), code, answer);
}
