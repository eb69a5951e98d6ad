/* The state of a call, and its properties, and the lists of its headers, trailers and details. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/default_arena.h"
#include "base/view.h"
#include "log/mistake.h"
#include "os/os.h"
#include "proto/message.h"
#include "rpc/block_arena.h"
#include "rpc/rank.h"
#include "os/current.h"
#include "proto/check.h"
#include "rpc/context.h"
#include "rpc/server_impl.h"
#include "base/wire.h"

bool chassis_call_ended(const struct chassis_call *call)
{
    return atomic_load_explicit(&call->ended, memory_order_acquire);
}

bool chassis_call_cancelled(const struct chassis_call *call)
{
    return atomic_load_explicit(&call->cancelled, memory_order_acquire) ||
           (call->deadline_ns != UINT64_MAX && chassis_call_time_left_ns(call) == 0);
}

bool chassis_call_is_context(const struct chassis_call *call)
{
    return call->is_context;
}

struct chassis_call *chassis_current(void)
{
    return chassis_os_current;
}

void rpc_call_await_callback(struct chassis_call *call)
{
    while (call->in_callback && !pthread_equal(call->callback_thread, pthread_self())) {
        pthread_cond_wait(&call->changed, &call->lock);
    }
}

/* A mistake of the handler. The call will end with INTERNAL, whatever the handler does next. */
void rpc_call_refuse_answer(struct chassis_call *call, const struct chassis_error *why)
{
    struct chassis_error *kept = chassis_base_zalloc(sizeof *kept), *none = NULL;
    chassis_error_set(kept, CHASSIS_INTERNAL, "answer of '%s': %s", call->method->method->path,
                      chassis_error_text(why));
    if (!atomic_compare_exchange_strong(&call->bad_answer, &none, kept)) {
        free(kept);
    }
}

bool rpc_call_check_answer(struct chassis_call *call, const void *message, struct dead_stack dead)
{
    struct chassis_error err;
    if (message != NULL && message_check_outgoing(message, dead, &err) != 0) {
        rpc_call_refuse_answer(call, &err);
    }
    return atomic_load(&call->bad_answer) == NULL;
}

const struct chassis_method *chassis_call_method(const struct chassis_call *call)
{
    return call->method->method;
}

void *chassis_call_data(const struct chassis_call *call)
{
    return call->method->service->data;
}

void *chassis_call_transport(const struct chassis_call *call)
{
    return call->transport;
}

void chassis_call_set_state(struct chassis_call *call, void *state)
{
    call->state = state;
}

void *chassis_call_state(const struct chassis_call *call)
{
    return call->state;
}

struct chassis_executor *chassis_call_executor(const struct chassis_call *call)
{
    return call->ops->executor != NULL ? call->ops->executor(call) : NULL;
}

struct chassis_view chassis_call_encoded(const struct chassis_call *call)
{
    if (!call->method->encoded && call->method->method->request != NULL) {
        log_mistake("chassis_call_encoded gives no bytes for a method without the option `encoded`",
                    "method", call->method->method->path);
        return chassis_view(NULL, 0);
    }
    return call->raw_request;
}

/* All that an iteration of the call's executor sends leaves together anyway. */
void chassis_call_cork(struct chassis_call *call)
{
}

void chassis_call_uncork(struct chassis_call *call)
{
}

struct chassis_arena *chassis_call_arena(struct chassis_call *call)
{
    return &call->arena;
}

_Thread_local struct chassis_block_arena_ *rpc_innermost_block;

struct chassis_arena *chassis_call_answer_arena(struct chassis_call *call)
{
    struct chassis_block_arena_ *block = rpc_find_block(call);
    if (block != NULL) {
        return &block->memory.arena;
    }
    if (call->answer_arena.limit == 0) {
        chassis_arena_init(&call->answer_arena, NULL, 0, 0);
    }
    atomic_store_explicit(&call->growth.seen, call->answer_arena.used, memory_order_relaxed);
    return &call->answer_arena;
}

struct chassis_arena *arena_of_current_call(void)
{
    struct chassis_call *call = chassis_current();
    return call != NULL && !chassis_call_ended(call) ? chassis_call_answer_arena(call) : NULL;
}

void message_fail_current_call(const struct chassis_error *why)
{
    struct chassis_call *call = chassis_current();
    if (call != NULL && !chassis_call_ended(call)) {
        rpc_call_refuse_answer(call, why);
    }
}

const ProtobufCMessage *message_of_current_call(void)
{
    const struct chassis_call *call = chassis_current();
    if (call == NULL || call->method->method->request == NULL || rpc_client_streams(call)) {
        return NULL;
    }
    return !chassis_call_ended(call) || call->is_encoding ? call->request : NULL;
}

const void *chassis_call_request(const struct chassis_call *call)
{
    return call->request;
}

uint64_t chassis_call_time_left_ns(const struct chassis_call *call)
{
    if (call->deadline_ns == UINT64_MAX) {
        return UINT64_MAX;
    }
    uint64_t now = chassis_os_monotonic_ns();
    return now < call->deadline_ns ? call->deadline_ns - now : 0;
}

enum chassis_priority chassis_call_priority(const struct chassis_call *call)
{
    struct chassis_call *own = (struct chassis_call *)(uintptr_t)call;
    struct chassis_view value;
    if (call->priority_known) {
        return call->priority;
    }
    if (call->ops->header(own, CHASSIS_PRIORITY_HEADER, &value)) {
        if (chassis_view_is(value, "low")) {
            own->priority = CHASSIS_PRIORITY_LOW;
        } else if (chassis_view_is(value, "high") &&
                   chassis_call_peer(call)->access != CHASSIS_ACCESS_PUBLIC) {
            own->priority = CHASSIS_PRIORITY_HIGH;
        }
    }
    own->priority_known = true;
    return call->priority;
}

void chassis_call_waited(struct chassis_call *call, uint64_t waited_ns)
{
    if (call != NULL) {
        atomic_fetch_add_explicit(&call->waited_ns, waited_ns, memory_order_relaxed);
    }
}

const char *rpc_lower_key(struct chassis_arena *arena, const char *key)
{
    char *lower = NULL;
    for (size_t i = 0; key[i] != '\0'; i++) {
        if (key[i] < 'A' || key[i] > 'Z') {
            continue;
        }
        if (lower == NULL && (lower = chassis_arena_strdup(arena, key)) == NULL) {
            break;
        }
        lower[i] = (char)(key[i] - 'A' + 'a');
    }
    return lower != NULL ? lower : key;
}

const char *chassis_call_metadata(const struct chassis_call *call, const char *key)
{
    struct chassis_call *own = (struct chassis_call *)(uintptr_t)call; /* only its arena is used */
    struct chassis_view value;
    if (!call->ops->header(own, rpc_lower_key(&own->arena, key), &value)) {
        return NULL;
    }
    return chassis_arena_strndup(&own->arena, value.data, value.len);
}

const struct chassis_pair *chassis_call_all_metadata(struct chassis_call *call, size_t *ret_n)
{
    struct rpc_pairs *all = &call->metadata;
    struct chassis_view key, value;
    size_t n = 0;
    while (all->items == NULL && call->ops->header_at(call, n, &key, &value)) {
        n++;
    }
    if (all->items == NULL) {
        all->items = chassis_arena_alloc(&call->arena, (n + 1) * sizeof *all->items);
        while (all->items != NULL && call->ops->header_at(call, all->n, &key, &value)) {
            const char *name = chassis_arena_text(&call->arena, key);
            const char *text = chassis_arena_text(&call->arena, value);
            if (name == NULL || text == NULL) {
                break; /* the call's memory is used up */
            }
            all->items[all->n++] = (struct chassis_pair){name, chassis_view(text, value.len)};
        }
    }
    *ret_n = all->n;
    return all->items;
}

void chassis_call_send_headers(struct chassis_call *call)
{
    if (call->ops->send_headers != NULL && call->method->method->kind != CHASSIS_UNARY &&
        !call->has_lost_header) {
        call->ops->send_headers(call);
    }
}

void chassis_call_compress(struct chassis_call *call)
{
    call->compress = true;
}

bool chassis_call_compresses(const struct chassis_call *call)
{
    return call->compress;
}

/* gRPC's libraries for other languages put their own name before that of the C core. */
bool chassis_call_is_from_chassis(struct chassis_call *call)
{
    struct chassis_view value;
    return call->ops->header(call, "user-agent", &value) &&
           chassis_view_starts_with(value, chassis_view_str("grpc-c/")) &&
           !call->ops->header(call, "x-forwarded-for", &value);
}

void chassis_call_set_metadata_bytes(struct chassis_call *call, size_t bytes)
{
    call->metadata_bytes = bytes;
}

const char *chassis_call_trace_id(const struct chassis_call *call)
{
    struct chassis_call *own = (struct chassis_call *)(uintptr_t)call;
    if (own->trace_text[0] == '\0') {
        chassis_trace_id_text(&own->trace, own->trace_text);
    }
    return own->trace_text;
}

const char *chassis_call_traceparent(const struct chassis_call *call)
{
    struct chassis_call *own = (struct chassis_call *)(uintptr_t)call;
    if (own->traceparent[0] == '\0') {
        chassis_trace_format(&own->trace, own->traceparent);
    }
    return own->traceparent;
}

struct chassis_logger *chassis_call_logger(struct chassis_call *call)
{
    if (call->logger == NULL) {
        char span[17];
        chassis_trace_span_text(&call->trace, span);
        const struct chassis_log_field fields[] = {
            chassis_f_str("method", call->method->method->path),
            chassis_f_str("trace_id", chassis_call_trace_id(call)),
            chassis_f_str("span_id", span),
        };
        call->logger = chassis_log_child(call->server->log, fields, 3);
    }
    return call->logger;
}

const struct chassis_peer *chassis_call_peer(const struct chassis_call *call)
{
    struct chassis_call *own = (struct chassis_call *)(uintptr_t)call;
    if (!own->peer_known) {
        own->hooks->identify(own);
    }
    return &own->peer;
}

const struct chassis_pair *chassis_call_headers(const struct chassis_call *call, size_t *ret_n)
{
    struct chassis_call *own = (struct chassis_call *)(uintptr_t)call;
    atomic_store_explicit(&own->headers.sent, true, memory_order_relaxed);
    *ret_n = call->headers.n;
    return call->headers.items;
}

/* `items`, or a copy in the call's arena, with room for one more. NULL if a limit is reached. */
static void *with_room(struct chassis_call *call, void *items, size_t n, size_t *cap, size_t size)
{
    if (n < *cap) {
        return items;
    }
    size_t more = n != 0 ? n * 2 : 4;
    void *copy =
        more <= CHASSIS_RPC_PAIRS_MAX ? chassis_arena_alloc(&call->arena, more * size) : NULL;
    if (copy == NULL) {
        return NULL;
    }
    *cap = more;
    return n != 0 ? memcpy(copy, items, n * size) : copy;
}

bool rpc_pairs_set(struct chassis_call *call, struct rpc_pairs *pairs, const char *key,
                   struct chassis_view value)
{
    struct chassis_pair *items =
        with_room(call, pairs->items, pairs->n, &pairs->cap, sizeof *items);
    if (items == NULL) {
        return false;
    }
    pairs->items = items;
    char *name = chassis_arena_strdup(&call->arena, key);
    struct chassis_view kept = chassis_arena_copy(&call->arena, value);
    if (name == NULL || kept.len != value.len) {
        return false;
    }
    pairs->items[pairs->n++] = (struct chassis_pair){name, kept};
    return true;
}

/* Both arguments must be in the call's arena. */
static void keep_detail(struct chassis_call *call, const char *type_url, struct chassis_view value)
{
    struct chassis_status_detail *all =
        with_room(call, call->details, call->n_details, &call->details_cap, sizeof *all);
    if (all != NULL) {
        call->details = all;
        all[call->n_details++] = (struct chassis_status_detail){type_url, value};
    }
}

TAKES_DEAD_STACK void chassis_call_add_detail(struct chassis_call *call, const void *message)
{
    const ProtobufCMessage *m = message;
    if (m == NULL || !rpc_call_check_answer(call, m, DEAD_STACK())) {
        return;
    }
    size_t len = chassis_message_size(m);
    uint8_t *bytes = chassis_arena_alloc(&call->arena, len + 1);
    char *url = chassis_arena_printf(&call->arena, "type.googleapis.com/%s", m->descriptor->name);
    if (bytes != NULL && url != NULL) {
        protobuf_c_message_pack(m, bytes);
        keep_detail(call, url, chassis_view(bytes, len));
    }
}

TAKES_DEAD_STACK void chassis_call_add_detail_any(struct chassis_call *call, const char *type_url,
                                                  struct chassis_view value)
{
    struct chassis_error why;
    if (message_check_bytes(value, DEAD_STACK(), __func__, &why) != 0) {
        rpc_call_refuse_answer(call, &why);
        return;
    }
    const char *url = chassis_arena_strdup(&call->arena, type_url);
    struct chassis_view kept = chassis_arena_copy(&call->arena, value);
    if (url != NULL && kept.len == value.len) {
        keep_detail(call, url, kept);
    }
}

struct chassis_view rpc_status_encode(struct chassis_call *call, int grpc_code, const char *text)
{
    struct chassis_buf out = {0}, any = {0};
    wire_append_varint(&out, 1, (uint64_t)grpc_code);
    wire_append_bytes(&out, 2, chassis_view_str(text));
    for (size_t i = 0; i < call->n_details; i++) {
        chassis_buf_clear(&any);
        wire_append_bytes(&any, 1, chassis_view_str(call->details[i].type_url));
        wire_append_bytes(&any, 2, call->details[i].value);
        wire_append_bytes(&out, 3, chassis_buf_view(&any));
    }
    struct chassis_view kept = chassis_arena_copy(&call->arena, chassis_buf_view(&out));
    chassis_buf_fini(&out);
    chassis_buf_fini(&any);
    return kept;
}
