/* The headers and trailers that a handler sets. Each arrives, or the call does not succeed: without its
 * Content-Disposition, for example, a user's upload would run as a page of the site. */
#include "base/view.h"
#include "log/mistake.h"
#include "proto/check.h"
#include "rpc/server_impl.h"

enum { NAME_BYTES_MAX = 64 << 10 }; /* libnghttp2 would close the connection */

static const char no_room[] =
    "an answer has at most 64 headers and 64 trailers, within the call's memory";

/* Whether the answer is plain HTTP. gRPC, gRPC-Web and Connect allow fewer characters. */
static bool is_plain_http(const struct chassis_call *call)
{
    const char *name = call->ops->name;
    return strcmp(name, "http") == 0 || strcmp(name, "rest") == 0 || strcmp(name, "websocket") == 0;
}

static bool is_reserved(const char *key)
{
    return key[0] == ':' ||
           (strncmp(key, "grpc-", 5) == 0 && strcmp(key, "grpc-retry-pushback-ms") != 0);
}

static bool is_valid_name(const struct chassis_call *call, const char *key)
{
    const char *signs = strcmp(call->ops->name, "grpc") == 0 ? "-_." : "-_.!#$%&'*+^`|~";
    for (const char *at = key; *at != '\0'; at++) {
        if ((*at < 'a' || *at > 'z') && (*at < '0' || *at > '9') && strchr(signs, *at) == NULL) {
            return false;
        }
    }
    return key[0] != '\0' && strlen(key) <= NAME_BYTES_MAX;
}

/* Removes the blanks at both ends. They would make an answer of HTTP/2 malformed (RFC 9113, 8.2.1). */
static struct chassis_view trim_value(struct chassis_view text)
{
    while (text.len != 0 && (text.data[text.len - 1] == ' ' || text.data[text.len - 1] == '\t')) {
        text.len--;
    }
    while (text.len != 0 && (text.data[0] == ' ' || text.data[0] == '\t')) {
        text = chassis_view(text.data + 1, text.len - 1);
    }
    return text;
}

/* Percent-encodes what the protocol cannot carry, in `room`. False if the text has a control character. */
static bool encode_text(const struct chassis_call *call, struct chassis_view *text,
                        struct chassis_buf *room)
{
    bool is_printable = true;
    *text = trim_value(*text);
    for (size_t i = 0; i < text->len; i++) {
        uint8_t c = text->data[i];
        if ((c < ' ' && c != '\t') || c == 0x7f) {
            return false;
        }
        is_printable = is_printable && c != '\t' && c < 0x80;
    }
    if (is_printable || is_plain_http(call)) {
        return true;
    }
    for (size_t i = 0; i < text->len; i++) {
        uint8_t c = text->data[i];
        chassis_buf_printf(room, c == '\t' || c >= 0x80 ? "%%%02X" : "%c", c);
    }
    *text = chassis_buf_view(room);
    return true;
}

/* Finds the first pair with this key and, unless it is NULL, this value. */
static struct chassis_pair *find_pair(const struct rpc_pairs *pairs, const char *key,
                                      const struct chassis_view *value)
{
    for (size_t i = 0; i < pairs->n; i++) {
        if (strcmp(pairs->items[i].key, key) == 0 &&
            (value == NULL || chassis_view_eq(pairs->items[i].value, *value))) {
            return &pairs->items[i];
        }
    }
    return NULL;
}

/* Says why a late pair fails the call, or returns NULL. An interceptor's `end` and on_end run for all
 * calls alike and cannot know whether the answer has begun, so theirs gets only a warning. */
static const char *explain_lateness(struct chassis_call *call)
{
    if (!chassis_call_ended(call)) {
        return "the answer has begun: set it before the first message or piece";
    }
    log_mistake("a header or trailer is set at the end of a call whose answer has begun, and is "
                "left out",
                "method", call->method->method->path);
    return NULL;
}

/* Adds the pair, or returns why it cannot be sent. An answer has one type, and that of gRPC is fixed. */
static const char *add_pair(struct chassis_call *call, struct rpc_pairs *pairs, const char *key,
                            struct chassis_view value)
{
    bool is_type = pairs == &call->headers && strcmp(key, "content-type") == 0;
    if (is_type && strcmp(call->ops->name, "grpc") == 0) {
        return NULL;
    }
    if (atomic_load_explicit(&pairs->sent, memory_order_relaxed)) {
        return find_pair(pairs, key, &value) != NULL ? NULL : explain_lateness(call);
    }
    struct chassis_pair *type = is_type ? find_pair(pairs, key, NULL) : NULL;
    if (type == NULL) {
        return rpc_pairs_set(call, pairs, key, value) ? NULL : no_room;
    }
    type->value = chassis_arena_copy(&call->arena, value);
    return type->value.len == value.len ? NULL : no_room;
}

/* Logs the loss, and keeps the call from succeeding. */
static void refuse_pair(struct chassis_call *call, const char *key, const char *why)
{
    struct chassis_error err;
    if (atomic_load(&call->bad_answer) != NULL) {
        return;
    }
    chassis_log_warn(chassis_call_logger(call), "a header of an answer cannot be sent",
                     chassis_f_str("key", key), chassis_f_str("why", why));
    chassis_error_set(&err, CHASSIS_INTERNAL, "the header '%.64s' cannot be sent: %s",
                      is_valid_name(call, key) ? key : "?", why);
    rpc_call_refuse_answer(call, &err);
    call->has_lost_header = true;
}

static void set_pair(struct chassis_call *call, struct rpc_pairs *pairs, const char *key,
                     struct chassis_view value, struct dead_stack dead)
{
    if (call->is_context) { /* it has no answer */
        return;
    }
    if (value.len != 0 && dead_stack_has(dead, value.data)) {
        struct chassis_error err;
        message_refuse_dead_bytes("an answer's header", &err);
        refuse_pair(call, key, err.text);
        return;
    }
    key = rpc_lower_key(&call->arena, key);
    if (is_reserved(key)) {
        log_mistake(
            "a header that begins with 'grpc-' or ':' belongs to the protocol, and is ignored",
            "method", call->method->method->path);
        return;
    }
    size_t len = strlen(key);
    bool is_binary = len > 4 && strcmp(key + len - 4, "-bin") == 0;
    struct chassis_buf encoded = {0};
    const char *why;
    if (!is_valid_name(call, key)) {
        why = "its name may have only letters, digits, '-', '_' and '.'";
    } else if (!is_binary && !encode_text(call, &value, &encoded)) {
        why = "its value has a line break or another control character";
    } else {
        why = add_pair(call, pairs, key, value);
    }
    chassis_buf_fini(&encoded);
    if (why != NULL) {
        refuse_pair(call, key, why);
    }
}

TAKES_DEAD_STACK void chassis_call_set_header(struct chassis_call *call, const char *key,
                                              struct chassis_view value)
{
    set_pair(call, &call->headers, key, value, DEAD_STACK());
}

TAKES_DEAD_STACK void chassis_call_set_trailer(struct chassis_call *call, const char *key,
                                               struct chassis_view value)
{
    set_pair(call, &call->trailers, key, value, DEAD_STACK());
}
