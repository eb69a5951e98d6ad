/* Serves a bundle (rpc/bundle.h). Each of its calls becomes a member: a stream that nghttp2 does not
 * know, whose request is whole. So it passes through the same code as a plain call, with the same
 * checks and limits. This file only brings the request and takes the answer.
 */
#include <ctype.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/view.h"
#include "http/escapes.h"
#include "http/http2/internal.h"
#include "rpc/bundle.h"

enum {
    OFFER_EVERY = 256,        /* answers; the first may not have reached its caller */
    ANSWERS_BYTES = 16 << 10, /* of a message; as in a plain call, so much is not counted */
};

struct http2_bundle {
    struct http2_stream *members[RPC_BUNDLE_CALLS_MAX]; /* NULL for those that are done with */
    uint32_t open, ready, begun; /* sets of members: not done with, answered, sent in part */
    unsigned turn;               /* the member whose answer goes on next */
    struct chassis_view agent;   /* in the stream's `text` */
    enum http_format format;
};

/* ---- the offer ---- */

static struct chassis_view find_header(const struct http2_stream *s, const char *name)
{
    for (size_t i = 0; i < s->n_fields; i++) {
        if (chassis_view_is(http2_field_name(s, i), name)) {
            return http2_field_value(s, i);
        }
    }
    return chassis_view(NULL, 0);
}

static bool has_header(const void *stream, const char *name)
{
    return find_header(stream, name).data != NULL;
}

/* A proxy would apply its rules to the bundle's path, and not to those of the calls. A plain nginx adds
 * no header. But settings end at the next hop, so no proxy of HTTP passes those of gRPC's core on. */
static bool is_direct(const struct http2_stream *s)
{
    const struct http2_connection *c = s->connection;
    return c->from_grpc_core && atomic_load(&rpc_bundles_are_on) &&
           c->listener->kind != HTTP_PEER_PORT &&
           s->h2->limits->streams_max >= 2 * RPC_BUNDLED_CALLS_MAX &&
           !rpc_request_is_proxied(has_header, s);
}

bool http2_bundle_is_offered(struct http2_stream *s)
{
    static const char wish[] = RPC_BUNDLE_AGENT;
    if (s->grpc.codec.rpc == NULL || s->grpc.codec.rpc->method->kind != CHASSIS_UNARY ||
        s->connection->n_answers++ % OFFER_EVERY != 0) {
        return false;
    }
    struct chassis_view agent = find_header(s, "user-agent");
    return agent.len >= strlen(wish) &&
           memcmp(agent.data + agent.len - strlen(wish), wish, strlen(wish)) == 0 && is_direct(s);
}

/* ---- members ---- */

static uint32_t bit_of(const struct http2_stream *member)
{
    return 1U << member->index;
}

/* The head waits for the first answer, which saves a packet. The carrier's step sends it. */
static void wake_carrier(struct http2_stream *s)
{
    (s->grpc.responded ? http2_resume : http2_schedule)(s);
}

/* Takes the member out of its bundle. Its call is cancelled unless it has ended. */
static void close_member(struct http2_stream *member)
{
    struct http2_bundle *b = member->carrier->bundle;
    CHASSIS_ASSERT(b->members[member->index] == member);
    b->members[member->index] = NULL;
    b->open &= ~bit_of(member);
    b->ready &= b->open;
    wake_carrier(member->carrier);
    member->carrier = NULL;
    http2_stream_stop(member, HTTP2_STREAM_CLOSED);
}

static void close_members(struct http2_bundle *b, uint32_t set)
{
    for (set &= b->open; set != 0; set &= set - 1) {
        close_member(b->members[__builtin_ctz(set)]);
    }
}

void http2_bundle_forget(struct http2_stream *member)
{
    if (member->carrier != NULL) {
        close_member(member);
    }
}

void http2_bundle_note_answer(struct http2_stream *member)
{
    member->grpc.responded = true;
    member->carrier->bundle->ready |= bit_of(member);
    wake_carrier(member->carrier);
}

/* ---- answers ---- */

/* Queues the pieces as one message of gRPC. */
static void queue_message(struct http2_stream *s, struct chassis_view pieces, bool compressed)
{
    const uint8_t head[CONNECT_ENVELOPE_HEAD] = {compressed ? CONNECT_COMPRESSED : 0};
    size_t at = s->out.len;
    chassis_buf_append(&s->out, head, sizeof head);
    if (compressed) {
        http_compress(pieces, s->bundle->format, &s->out);
    } else {
        chassis_buf_append_view(&s->out, pieces);
    }
    chassis_put_be32(s->out.data + at + 1, (uint32_t)(s->out.len - at - sizeof head));
}

/* With the statuses that gRPC's core makes of a reset. */
void http2_bundle_reset_member(struct http2_stream *member, uint32_t code)
{
    struct chassis_buf head = {0}, piece = {0};
    char text[48];
    int status = code == NGHTTP2_CANCEL              ? CHASSIS_DEADLINE_EXCEEDED
                 : code == NGHTTP2_ENHANCE_YOUR_CALM ? CHASSIS_RESOURCE_EXHAUSTED
                                                     : CHASSIS_INTERNAL;
    snprintf(text, sizeof text, "Received RST_STREAM with error code %u", code);
    rpc_bundle_write_head(&head,
                          &(struct rpc_bundle_head){.code = (uint8_t)chassis_status_to_grpc(status),
                                                    .text = chassis_view_str(text)});
    rpc_bundle_write_piece(&piece, &(struct rpc_bundle_piece){.index = member->index,
                                                              .head = chassis_buf_view(&head)});
    queue_message(member->carrier, chassis_buf_view(&piece), false);
    chassis_buf_fini(&head);
    chassis_buf_fini(&piece);
    close_member(member);
}

/* Adds the fields as gRPC's core would hand them over: names in lower case, binary values decoded. */
static void write_fields(const struct chassis_buf *pairs, bool are_trailers,
                         struct chassis_buf *out)
{
    struct http2_head head;
    head.n = 0;
    http2_head_add_pairs(&head, pairs, true);
    for (const nghttp2_nv *f = head.fields; f < head.fields + head.n; f++) {
        struct chassis_view name = chassis_view(f->name, f->namelen);
        struct chassis_view value = chassis_view(f->value, f->valuelen);
        struct chassis_buf raw = {0};
        for (size_t i = 0; i < f->namelen; i++) {
            f->name[i] = (uint8_t)tolower(f->name[i]);
        }
        if (http_is_binary(name) && connect_base64_decode(value, &raw) == 0) {
            value = chassis_buf_view(&raw);
        }
        if (!chassis_view_is(name, "grpc-status") && !chassis_view_is(name, "grpc-message")) {
            rpc_bundle_write_field(out, are_trailers, name, value);
        }
        chassis_buf_fini(&raw);
    }
}

static void write_head(const struct http2_stream *member, struct chassis_buf *out)
{
    struct rpc_bundle_head head = {.has_message = member->out.len != 0};
    struct chassis_buf text = {0};
    const char *name, *value;
    for (size_t at = 0; http_pairs_next(&member->tail, &at, &name, &value);) {
        if (strcmp(name, "grpc-status") == 0) {
            head.code = (uint8_t)strtoul(value, NULL, 10);
        } else if (strcmp(name, "grpc-message") == 0 && text.len == 0) {
            chassis_buf_append_str(&text, value);
            http_unescape((char *)text.data);
            head.text = chassis_view_str((char *)text.data);
        }
    }
    rpc_bundle_write_head(out, &head);
    chassis_buf_fini(&text);
    write_fields(&member->head, false, out);
    write_fields(&member->tail, true, out);
}

/* Adds the next piece of the member's answer to the bundle's `answer`. Of a method that streams, only
 * the first message counts, as in a plain unary call. */
static void take_piece(struct http2_stream *s, struct http2_stream *member)
{
    struct http2_bundle *b = s->bundle;
    struct http2_grpc *g = &member->grpc;
    struct rpc_bundle_piece piece = {.index = member->index};
    pthread_mutex_lock(&member->lock);
    if (g->dropped) { /* its step will reset it */
        pthread_mutex_unlock(&member->lock);
        b->ready &= ~bit_of(member);
        return;
    }
    if ((b->begun & bit_of(member)) == 0) {
        b->begun |= bit_of(member);
        chassis_buf_clear(&s->head);
        write_head(member, &s->head);
        piece.head = chassis_buf_view(&s->head);
    }
    if (member->out.len != 0) {
        piece.size = chassis_get_be32(member->out.data + 1);
        piece.bytes = chassis_view(member->out.data + CONNECT_ENVELOPE_HEAD + member->sent,
                                   MIN(piece.size - member->sent, ANSWERS_BYTES - s->answer.len));
        member->sent += piece.bytes.len;
        g->out_begin = member->sent == piece.size ? member->out.len : 0;
        chassis_call_unsent(g->call, piece.size - member->sent);
    }
    rpc_bundle_write_piece(&s->answer, &piece);
    pthread_mutex_unlock(&member->lock);
    if (member->sent == piece.size) {
        close_member(member);
    }
}

static bool wants_compression(const struct http2_bundle *b, const struct http2_stream *member)
{
    return b->format != HTTP_PLAIN && member->grpc.call != NULL &&
           chassis_call_compresses(member->grpc.call);
}

/* Queues one message with the answers that are ready. They take turns, so that a large one holds up no
 * other. One that is compressed stays alone: the size must say nothing of another caller's answer. */
static void queue_answers(struct http2_stream *s)
{
    struct http2_bundle *b = s->bundle;
    bool compressed = false;
    chassis_buf_clear(&s->answer);
    while (b->ready != 0 && s->answer.len < ANSWERS_BYTES && !compressed) {
        uint32_t later = b->ready >> b->turn << b->turn;
        struct http2_stream *member = b->members[__builtin_ctz(later != 0 ? later : b->ready)];
        if (wants_compression(b, member) && s->answer.len != 0) {
            break;
        }
        compressed = wants_compression(b, member);
        b->turn = (member->index + 1U) % RPC_BUNDLE_CALLS_MAX;
        take_piece(s, member);
    }
    if (s->answer.len != 0) {
        queue_message(s, chassis_buf_view(&s->answer), compressed);
    }
    if (s->answer.len > HTTP2_SMALL_BYTES) {
        chassis_buf_fini(&s->answer);
    }
}

static ssize_t read_answers(nghttp2_session *session, int32_t id, uint8_t *room, size_t max,
                            uint32_t *flags, nghttp2_data_source *source, void *data)
{
    struct http2_stream *s = source->ptr;
    size_t *begin = &s->grpc.out_begin;
    if (s->state != HTTP2_STREAM_OPEN) {
        return NGHTTP2_ERR_DEFERRED;
    }
    if (*begin == s->out.len) {
        *begin = s->out.len = 0;
        queue_answers(s);
    }
    size_t n = MIN(s->out.len - *begin, max);
    if (n != 0) {
        memcpy(room, s->out.data + *begin, n);
        *begin += n;
    }
    bool last = s->bundle->open == 0 && *begin == s->out.len;
    if (last) {
        struct http2_head tail;
        tail.n = 0;
        HTTP2_ADD_CONSTANT(&tail, "grpc-status", "0");
        nghttp2_submit_trailer(session, id, tail.fields, tail.n);
        *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    }
    s->deferred = n == 0 && !last;
    return s->deferred ? NGHTTP2_ERR_DEFERRED : (ssize_t)n;
}

static void respond(struct http2_stream *s)
{
    struct http2_head head;
    head.n = 0;
    HTTP2_ADD_CONSTANT(&head, ":status", "200");
    HTTP2_ADD_CONSTANT(&head, "content-type", "application/grpc");
    HTTP2_ADD_CONSTANT(&head, RPC_BUNDLE_HEADER, "1");
    if (s->bundle->format != HTTP_PLAIN) {
        HTTP2_ADD_CONSTANT(&head, "grpc-encoding",
                           s->bundle->format == HTTP_GZIP ? "gzip" : "deflate");
    }
    s->grpc.responded = true;
    http2_respond(s, &head, read_answers, true);
}

/* The client then sends the calls one by one, and each meets the limits by itself. */
static void refuse(struct http2_stream *s)
{
    struct http2_head head;
    head.n = 0;
    HTTP2_ADD_CONSTANT(&head, ":status", "200");
    HTTP2_ADD_CONSTANT(&head, "content-type", "application/grpc");
    HTTP2_ADD_CONSTANT(&head, "grpc-status", "12");
    s->grpc.responded = s->grpc.input_done = true;
    http2_input_discard(s);
    http2_respond(s, &head, NULL, false);
}

/* ---- the request ---- */

/* Makes the checks that nghttp2 makes of a plain call's headers. */
static bool check_headers(const struct rpc_bundle_call *call)
{
    for (size_t i = 0; i < call->n_headers; i++) {
        const struct rpc_bundle_header *h = &call->headers[i];
        if (h->repeated) {
            continue;
        }
        bool named =
            i == 0 ? chassis_view_is(h->name, ":path")
                   : nghttp2_check_header_name(h->name.data, h->name.len) && h->name.data[0] != ':';
        if (!named || (!http_is_binary(h->name) &&
                       !nghttp2_check_header_value(h->value.data, h->value.len))) {
            return false;
        }
    }
    return true;
}

static void add_member(struct http2_stream *s, uint8_t index, const struct rpc_bundle_call *call)
{
    struct http2_bundle *b = s->bundle;
    struct http2_stream *member = b->members[index] = http2_stream_new(s->connection, 0);
    uint8_t envelope[CONNECT_ENVELOPE_HEAD] = {0};
    member->carrier = s;
    member->index = index;
    member->state = HTTP2_STREAM_OPEN;
    member->input_ended = true;
    member->head_bytes = s->head_bytes;
    b->open |= bit_of(member);
    http2_stream_add_field(member, chassis_view_str("user-agent"), b->agent);
    for (const struct rpc_bundle_header *h = call->headers; h < call->headers + call->n_headers;
         h++) {
        http2_stream_add_field(member, h->name, h->value);
        member->head_bytes += h->name.len + h->value.len + 32;
    }
    chassis_put_be32(envelope + 1, (uint32_t)call->message.len);
    chassis_buf_append(&member->in, envelope, sizeof envelope);
    http2_input_add(member, call->message);
    http2_schedule(member);
}

/* False if the message is malformed. No call has begun then, because each begins in a later step. */
static bool add_members(struct http2_stream *s, struct chassis_view message)
{
    struct chassis_reader r = chassis_reader(message);
    struct rpc_bundle_call call = {0};
    for (uint8_t i = 0; chassis_reader_left(&r) != 0; i++) {
        if (i == RPC_BUNDLE_CALLS_MAX || !rpc_bundle_read_call(&r, &call) ||
            !check_headers(&call)) {
            return false;
        }
        add_member(s, i, &call);
    }
    return true;
}

/* Handles one message of the client, if it is whole. False if there is none. */
static bool read_message(struct http2_stream *s)
{
    struct chassis_view in = http2_input(s);
    if (in.len < CONNECT_ENVELOPE_HEAD) {
        return false;
    }
    size_t len = chassis_get_be32(in.data + 1);
    bool first = !s->grpc.input_done;
    if (in.data[0] != 0 || (first ? len > RPC_BUNDLE_BYTES_MAX : len != sizeof(uint32_t))) {
        http2_stream_reset(s, NGHTTP2_PROTOCOL_ERROR);
        return false;
    }
    if (in.len - CONNECT_ENVELOPE_HEAD < len) {
        return false;
    }
    const uint8_t *message = in.data + CONNECT_ENVELOPE_HEAD;
    if (!first) {
        close_members(s->bundle, chassis_get_le32(message));
    } else if (add_members(s, chassis_view(message, len))) {
        s->grpc.input_done = true;
        chassis_counter_add(s->h2->bundled_calls, (unsigned)__builtin_popcount(s->bundle->open));
        chassis_cancel(s->h2->home.executor, &s->upload_timer);
    } else {
        http2_stream_reset(s, NGHTTP2_PROTOCOL_ERROR);
    }
    http2_input_take(s, CONNECT_ENVELOPE_HEAD + len);
    return s->state == HTTP2_STREAM_OPEN;
}

static void on_upload_timeout(struct chassis_timer *timer)
{
    struct http2_stream *s = chassis_container_of(timer, struct http2_stream, upload_timer);
    if (rpc_sender_is_too_slow(s->received - s->received_mark,
                               s->h2->http->options.upload_timeout_ms, 0)) {
        rpc_report_cut(RPC_CUT_SENDING, NULL, s->connection->peer.address);
        http2_stream_reset(s, NGHTTP2_CANCEL);
    } else {
        http2_schedule(s);
    }
}

/* ---- steps ---- */

bool http2_bundle_is_asked_for(const struct http2_stream *s)
{
    const char *path = http2_known(s, HTTP2_PATH);
    return !http2_is_member(s) && path != NULL && strcmp(path, RPC_BUNDLE_PATH) == 0;
}

bool http2_bundle_begin(struct http2_stream *s)
{
    if (!http2_bundle_is_asked_for(s) || !has_header(s, RPC_BUNDLE_HEADER) || !is_direct(s)) {
        return false;
    }
    s->role = HTTP2_BUNDLE;
    s->upload_timer.run = on_upload_timeout;
    s->bundle = chassis_base_alloc(sizeof *s->bundle);
    *s->bundle = (struct http2_bundle){
        .agent = find_header(s, "user-agent"),
        .format = http_best_format(http2_known(s, HTTP2_ACCEPT_ENCODING)),
    };
    return true;
}

void http2_bundle_step(struct http2_stream *s)
{
    if (s->state == HTTP2_STREAM_OPEN && !s->grpc.input_done &&
        (s->is_over_quota || s->connection->n_streams > s->h2->limits->streams_max)) {
        refuse(s);
    }
    while (s->state == HTTP2_STREAM_OPEN && read_message(s)) {
    }
    struct http2_bundle *b = s->bundle;
    if (s->state == HTTP2_STREAM_OPEN && !s->grpc.input_done && s->upload_timer.slot == 0) {
        s->received_mark = s->received;
        http2_arm(s->h2, &s->upload_timer, s->h2->http->options.upload_timeout_ms);
    }
    if (s->state == HTTP2_STREAM_OPEN && s->grpc.input_done && !s->grpc.responded &&
        (b->ready != 0 || b->open == 0 || s->out.len != 0)) {
        respond(s);
    }
    if (s->state != HTTP2_STREAM_OPEN && b != NULL) {
        close_members(b, UINT32_MAX);
        free(b);
        s->bundle = NULL;
    }
}
