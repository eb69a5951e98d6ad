/* Sends several unary calls as one stream of the core (rpc/bundle.h), and hands each its answer.
 *
 * Invariants: the last call to end gets its tag only when the stream's status has come. A cancelled
 * call gets it only when the server was told. So a bundle needs no life of its own: its channel and the
 * queue last as long as those calls.
 * Threads: `lock` guards all bundles, and the calls that have not asked the core for a call.
 */
#include "rpc/bundle.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/view.h"
#include "rpc/grpc/call.h"

enum { CALL_BYTES_MAX = 8 << 10 }; /* a larger call would delay the others, and gains little */

/* Tags to run once the lock is released. */
struct ended {
    struct rpc_tag *tags[RPC_BUNDLE_CALLS_MAX];
    size_t n;
};

struct rpc_bundle {
    struct rpc_transport_call *stream;
    struct rpc_transport_call *members[RPC_BUNDLE_CALLS_MAX]; /* NULL for those that have ended */
    struct rpc_tag *send_tags[RPC_BUNDLE_CALLS_MAX];
    size_t n, n_open;
    struct rpc_transport_call *last; /* it has ended, and waits for the end of the stream */
    uint32_t cancels;                /* that the server has not been told of */
    bool sending, receiving;         /* `sent` and `received` are under way */
    bool has_cancelled;              /* so the server may not end the stream by itself */
    struct ended cancelled;          /* calls whose tags wait for the end of `sending` */
    struct rpc_tag sent, received;
};

static pthread_mutex_t lock = PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP;

static void run_tags(struct rpc_tag *const *tags, size_t n, bool ok)
{
    for (size_t i = 0; i < n; i++) {
        rpc_tag_get(tags[i])(tags[i], ok);
    }
}

/* ---- the end of a call; under the lock ---- */

static void end_member(struct rpc_bundle *b, struct rpc_transport_call *c, struct ended *ended)
{
    CHASSIS_ASSERT(b->members[c->member.index] == c);
    b->members[c->member.index] = NULL;
    if (--b->n_open == 0) {
        b->last = c;
    } else {
        c->member.bundle = NULL;
        ended->tags[ended->n++] = c->member.tag;
    }
}

static void fail_member(struct rpc_bundle *b, struct rpc_transport_call *c,
                        struct rpc_status status, struct ended *ended)
{
    struct rpc_bundle_answer *a = &c->member.answer;
    size_t fields_len = a->is_whole ? a->head.fields.len : 0;
    a->bytes.len = a->head_len; /* a head that has come keeps its fields */
    chassis_buf_reserve(&a->bytes, status.text.len + 1);
    chassis_buf_append_view(&a->bytes, status.text);
    const uint8_t *text = a->bytes.data + a->head_len;
    a->head = (struct rpc_bundle_head){.code = (uint8_t)chassis_status_to_grpc(status.code),
                                       .text = chassis_view(text, status.text.len),
                                       .fields = chassis_view(text - fields_len, fields_len)};
    c->member.origin = status.origin;
    end_member(b, c, ended);
}

static void on_cancels_sent(struct rpc_tag *tag, bool ok);

static void tell_cancels(struct rpc_bundle *b)
{
    if (b->sending || b->cancels == 0 || b->n_open == 0) {
        return;
    }
    uint8_t bytes[sizeof b->cancels];
    chassis_put_le32(bytes, b->cancels);
    struct rpc_payload *message = rpc_payload_new(NULL, chassis_view(bytes, sizeof bytes));
    b->cancels = 0;
    b->sending = true;
    rpc_tag_set(&b->sent, on_cancels_sent);
    rpc_grpc_send(b->stream, &(struct rpc_send){.message = message}, &b->sent, NULL);
    rpc_payload_unref(message);
}

/* Ends the call before its answer is whole, and tells the server. */
static void cancel_member(struct rpc_bundle *b, struct rpc_transport_call *c, int code,
                          const char *text)
{
    b->cancels |= 1U << c->member.index;
    b->has_cancelled = true;
    fail_member(b, c, (struct rpc_status){code, RPC_BARE, chassis_view_str(text)}, &b->cancelled);
    tell_cancels(b);
}

bool rpc_grpc_bundle_cancel(struct rpc_transport_call *c, int code, const char *text)
{
    pthread_mutex_lock(&lock);
    struct rpc_bundle *b = c->member.bundle;
    bool is_member = c->member.joined;
    if (!is_member) {
        rpc_grpc_go_plain(c);
    } else if (b != NULL) {
        if (b->last != c) {
            cancel_member(b, c, code, text);
        }
        if (b->last == c) {
            grpc_call_cancel(b->stream->call, NULL);
        }
    }
    pthread_mutex_unlock(&lock);
    return is_member;
}

void rpc_grpc_bundle_stay_out(struct rpc_transport_call *c)
{
    pthread_mutex_lock(&lock);
    rpc_grpc_go_plain(c);
    pthread_mutex_unlock(&lock);
}

/* ---- the end of the stream ---- */

/* Releases the lock. Frees the bundle if nothing of it is under way. */
static void unlock_and_free_if_over(struct rpc_bundle *b)
{
    bool over = !b->sending && !b->receiving;
    pthread_mutex_unlock(&lock);
    if (over) {
        CHASSIS_ASSERT(b->n_open == 0 && b->cancelled.n == 0);
        rpc_grpc_call_free(b->stream);
        free(b);
    }
}

/* The status of the calls that have no answer. A server that has begun any of them accepts the
 * bundle before it sends a status. */
static struct rpc_status judge_stream(const struct rpc_transport_call *stream)
{
    struct rpc_status status = rpc_grpc_status(stream);
    bool accepted = rpc_grpc_names_bundles(stream);
    if (!accepted) {
        rpc_grpc_channel_bundling(stream->channel)->offered = false;
    }
    if (!accepted && (status.origin == RPC_ANSWERED || status.code == CHASSIS_UNIMPLEMENTED)) {
        return (struct rpc_status){CHASSIS_UNAVAILABLE, RPC_UNBUNDLED,
                                   chassis_view_str("the server has refused a bundle")};
    }
    if (status.code == 0) {
        return (struct rpc_status){CHASSIS_INTERNAL, RPC_BARE,
                                   chassis_view_str("a bundle ended without this answer")};
    }
    status.origin = rpc_grpc_origin(stream->code, status.text, false);
    return status;
}

static void on_status(struct rpc_tag *tag, bool ok)
{
    struct rpc_bundle *b = chassis_container_of(tag, struct rpc_bundle, received);
    struct ended ended = {0};
    pthread_mutex_lock(&lock);
    b->receiving = false;
    if (b->n_open != 0) {
        struct rpc_status status = judge_stream(b->stream);
        for (size_t i = 0; i < b->n; i++) {
            if (b->members[i] != NULL) {
                fail_member(b, b->members[i], status, &ended);
            }
        }
    }
    b->last->member.bundle = NULL;
    ended.tags[ended.n++] = b->last->member.tag;
    rpc_grpc_channel_bundling(b->stream->channel)->n_calls -= b->n;
    unlock_and_free_if_over(b);
    run_tags(ended.tags, ended.n, true);
}

static void on_cancels_sent(struct rpc_tag *tag, bool ok)
{
    struct rpc_bundle *b = chassis_container_of(tag, struct rpc_bundle, sent);
    pthread_mutex_lock(&lock);
    b->sending = false;
    if (ok) {
        tell_cancels(b);
    }
    while (!b->sending && b->cancelled.n != 0) { /* this thread may be the sender's */
        struct rpc_tag *ended = b->cancelled.tags[--b->cancelled.n];
        rpc_tag_set(ended, rpc_tag_get(ended)); /* hands over what was written here */
        rpc_grpc_post(b->stream->poller, ended);
    }
    unlock_and_free_if_over(b);
}

/* ---- answers ---- */

/* False if the piece does not fit its answer. Under the lock. */
static bool add_piece(struct rpc_bundle *b, struct rpc_transport_call *c,
                      const struct rpc_bundle_piece *piece, struct ended *ended)
{
    struct rpc_bundle_answer *a = &c->member.answer;
    size_t max = rpc_grpc_channel_bundling(c->channel)->response_bytes_max;
    if (piece->size > max) {
        char text[96]; /* the words of gRPC's core */
        snprintf(text, sizeof text, "Received message larger than max (%llu vs. %zu)",
                 (unsigned long long)piece->size, max);
        rpc_bundle_add_piece(a, &(struct rpc_bundle_piece){.head = piece->head});
        cancel_member(b, c, CHASSIS_RESOURCE_EXHAUSTED, text);
        return true;
    }
    if (!rpc_bundle_add_piece(a, piece)) {
        return false;
    }
    if (a->is_whole) {
        c->member.origin = rpc_grpc_origin(a->head.code, a->head.text, a->head.fields.len != 0);
        end_member(b, c, ended);
    }
    return true;
}

/* False if the message is malformed. Under the lock. */
static bool add_pieces(struct rpc_bundle *b, struct chassis_view message, struct ended *ended)
{
    struct rpc_bundle_piece piece;
    for (struct chassis_reader r = chassis_reader(message); chassis_reader_left(&r) != 0;) {
        if (!rpc_bundle_read_piece(&r, &piece)) {
            return false;
        }
        struct rpc_transport_call *c = b->members[piece.index];
        if (c != NULL && !add_piece(b, c, &piece, ended)) {
            return false;
        }
    }
    return true;
}

static void on_message(struct rpc_tag *tag, bool ok)
{
    struct rpc_bundle *b = chassis_container_of(tag, struct rpc_bundle, received);
    struct ended ended;
    struct chassis_view message;
    bool more = rpc_grpc_message(b->stream, &message);
    ended.n = 0;
    pthread_mutex_lock(&lock);
    if (more && !(rpc_grpc_names_bundles(b->stream) && add_pieces(b, message, &ended))) {
        grpc_call_cancel_with_status(b->stream->call, GRPC_STATUS_INTERNAL,
                                     "the answer to a bundle is malformed", NULL);
        more = false;
    }
    if (b->n_open == 0 && b->has_cancelled) {
        grpc_call_cancel(b->stream->call, NULL);
    }
    more = more && b->n_open != 0;
    pthread_mutex_unlock(&lock);
    rpc_tag_set(tag, more ? on_message : on_status);
    rpc_grpc_receive(b->stream, more ? RPC_MESSAGE : RPC_STATUS, tag);
    run_tags(ended.tags, ended.n, true);
}

/* ---- the request ---- */

/* The core has rules of its own for some headers, so a call with such a header stays plain. */
static bool is_special(const char *key)
{
    return (strncmp(key, "grpc-", 5) == 0 && strcmp(key, "grpc-previous-rpc-attempts") != 0) ||
           strcmp(key, "user-agent") == 0 || strcmp(key, "content-type") == 0 ||
           strcmp(key, "host") == 0;
}

/* Returns the most bytes that the call takes in a bundle, or SIZE_MAX if it cannot be in one. */
static size_t describe_call(const struct rpc_unary_send *u, struct rpc_bundle_call *ret_call)
{
    enum { LENGTHS_BYTES = 8 };
    const struct rpc_send *send = &u->send;
    unsigned n_timeouts = 0;
    if (!u->call->deferred || send->n_headers >= RPC_BUNDLE_HEADERS_MAX) {
        return SIZE_MAX;
    }
    ret_call->headers[0].name = chassis_view_str(":path");
    ret_call->headers[0].value = chassis_view_str(u->call->path);
    ret_call->n_headers = 1 + send->n_headers;
    ret_call->message = chassis_view(send->message->data, send->message->len);
    size_t bytes = ret_call->headers[0].value.len + send->message->len + 2 * (size_t)LENGTHS_BYTES;
    for (size_t i = 0; i < send->n_headers; i++) {
        const struct chassis_pair *pair = &send->headers[i];
        if (is_special(pair->key) && (strcmp(pair->key, "grpc-timeout") != 0 || ++n_timeouts > 1)) {
            return SIZE_MAX;
        }
        struct rpc_bundle_header *h = &ret_call->headers[1 + i];
        h->name = chassis_view_str(pair->key);
        h->value = pair->value;
        bytes += h->name.len + h->value.len + LENGTHS_BYTES;
    }
    return bytes <= CALL_BYTES_MAX ? bytes : SIZE_MAX;
}

/* Adds the calls that fit, and returns their set. Under the lock. */
static uint32_t add_members(struct rpc_bundle *b, const struct rpc_unary_send *calls, size_t n,
                            struct chassis_buf *request)
{
    struct rpc_bundle_call two[2];
    uint32_t taken = 0;
    two[1].n_headers = 0;
    for (size_t i = 0; i < n; i++) {
        struct rpc_transport_call *c = calls[i].call;
        struct rpc_bundle_call *call = &two[b->n % 2];
        if (c->call != NULL ||
            describe_call(&calls[i], call) > RPC_BUNDLE_BYTES_MAX - request->len) {
            continue;
        }
        rpc_bundle_write_call(request, call, &two[(b->n + 1) % 2]);
        c->member = (struct rpc_member){
            .joined = true, .bundle = b, .index = (uint8_t)b->n, .tag = calls[i].received};
        b->send_tags[b->n] = calls[i].sent;
        b->members[b->n++] = c;
        taken |= 1U << i;
    }
    b->n_open = b->n;
    return taken;
}

/* The server begins no call before it has all, so they share the result of the send. */
static void on_request_sent(struct rpc_tag *tag, bool ok)
{
    struct rpc_bundle *b = chassis_container_of(tag, struct rpc_bundle, sent);
    run_tags(b->send_tags, b->n, ok);
    on_cancels_sent(tag, ok);
}

static void start_stream(struct rpc_bundle *b, struct chassis_view request)
{
    static const struct chassis_pair mark = {RPC_BUNDLE_HEADER, {(const uint8_t *)"1", 1}};
    const struct rpc_send send = {
        .headers = &mark, .n_headers = 1, .message = rpc_payload_new(NULL, request)};
    bool ok;
    rpc_tag_set(&b->sent, on_request_sent);
    if (rpc_grpc_send(b->stream, &send, &b->sent, &ok)) {
        on_request_sent(&b->sent, ok);
    }
    rpc_payload_unref(send.message);
    rpc_tag_set(&b->received, on_message);
    rpc_grpc_receive(b->stream, RPC_HEADERS | RPC_MESSAGE, &b->received);
}

uint32_t rpc_grpc_send_bundle(const struct rpc_unary_send *calls, size_t n)
{
    struct rpc_transport_channel *channel = calls[0].call->channel;
    struct rpc_bundling *bundling = rpc_grpc_channel_bundling(channel);
    struct chassis_buf request = {0};
    uint64_t connecting_ns;
    CHASSIS_ASSERT(n <= RPC_BUNDLE_CALLS_MAX);
    if (!bundling->offered || bundling->n_calls + n > RPC_BUNDLED_CALLS_MAX) {
        return 0;
    }
    struct rpc_bundle *b = chassis_base_alloc(sizeof *b);
    *b = (struct rpc_bundle){.stream = rpc_grpc_call_new(channel, RPC_BUNDLE_PATH, &connecting_ns),
                             .sending = true,
                             .receiving = true};
    chassis_buf_reserve(&request, 200 * n);
    pthread_mutex_lock(&lock);
    uint32_t taken = bundling->offered ? add_members(b, calls, n, &request) : 0;
    pthread_mutex_unlock(&lock);
    if (taken != 0) {
        bundling->n_calls += b->n;
        start_stream(b, chassis_buf_view(&request));
    } else {
        rpc_grpc_call_free(b->stream);
        free(b);
    }
    chassis_buf_fini(&request);
    return taken;
}
