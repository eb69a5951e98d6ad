/* One line: its connection, its session of HTTP/2, and the streams of its calls. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/base64.h"
#include "base/bytes.h"
#include "http/lines/internal.h"
#include "http/lines/lines.h"
#include "http/protocols/connect.h"
#include "http/protocols/varying.h"
#include "os/os.h"

enum {
    CALLS_MAX = 256, /* at a time; the server may allow fewer */
    READ_BYTES = 32 << 10,
    WRITE_BYTES = 64 << 10,
    ROUNDS_MAX = 8,         /* of reading or writing, before the other lines have their turn */
    DESCRIPTORS_SHARE = 4,  /* a line is dialed only within this part of the limit of open files */
    PONG_MS = 5000,         /* as for the core's channels */
    CONTINUATIONS_MAX = 32, /* room for all the metadata that a reply may have */
    WINDOW_BYTES = 1 << 30, /* all is read at once, and a reply has its own limit */
};

static void move_line(struct http_line *line, enum line_state to)
{
    CHASSIS_ASSERT(to > line->state); /* the states are in their order */
    line->state = to;
}

/* ---- the end of a call ---- */

/* Its reply has a status. The rest of a request that is framed may still leave, unless the line is
 * broken. In that case it has not left if the socket took nothing after it was framed. */
static void end_call(struct rpc_transport_call *call)
{
    struct http_line *line = call->line;
    CHASSIS_ASSERT(!call->is_over && line->n_calls != 0);
    call->is_over = true;
    call->unsent = call->last_frame == UINT64_MAX ||
                   (line->state == LINE_BROKEN && line->net.sent == call->last_frame);
    if (call->stream_id > 0) {
        nghttp2_session_set_stream_user_data(line->session, call->stream_id, NULL);
    }
    chassis_list_remove(&call->link);
    chassis_list_append(&line->ended, &call->link);
    line->n_calls--;
}

static void abandon_call(struct rpc_transport_call *call)
{
    if (call->stream_id > 0) {
        nghttp2_submit_rst_stream(call->line->session, NGHTTP2_FLAG_NONE, call->stream_id,
                                  NGHTTP2_CANCEL);
    }
    end_call(call);
}

void line_reset_call(struct rpc_transport_call *call, int code, const char *text)
{
    if (!call->is_over) {
        line_reply_fail(&call->reply, code, RPC_BARE, "%s", text);
        abandon_call(call);
    }
}

/* Closes the socket at once, so that nothing leaves after a call was reported as unsent. */
static void break_line(struct http_line *line, const char *why)
{
    move_line(line, LINE_BROKEN);
    net_connection_close(&line->net);
    if (line->n_calls != 0) {
        line->pool->on_loss(line->pool->data);
    }
    chassis_list_foreach_safe (it, &line->calls) {
        struct rpc_transport_call *call = chassis_list_entry(it, struct rpc_transport_call, link);
        line_reply_fail(&call->reply, CHASSIS_UNAVAILABLE, RPC_BARE, "%s", why);
        end_call(call);
    }
}

/* ---- nghttp2's callbacks ---- */

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                     void *data)
{
    struct rpc_transport_call *call =
        nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    bool is_trailer = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
    if (call != NULL &&
        !line_reply_add_field(&call->reply, is_trailer, chassis_view(name, name_len),
                              chassis_view(value, value_len))) {
        abandon_call(call);
    }
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream_id, const uint8_t *bytes,
                   size_t len, void *data)
{
    struct rpc_transport_call *call = nghttp2_session_get_stream_user_data(session, stream_id);
    if (call != NULL && !line_reply_add_data(&call->reply, chassis_view(bytes, len))) {
        abandon_call(call);
    }
    return 0;
}

static void end_answer(struct rpc_transport_call *call)
{
    line_reply_end(&call->reply);
    (call->last_frame == UINT64_MAX ? abandon_call : end_call)(call); /* it may come early */
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *data)
{
    struct http_line *line = data;
    uint8_t type = frame->hd.type, flags = frame->hd.flags;
    if (type == NGHTTP2_SETTINGS && (flags & NGHTTP2_FLAG_ACK) != 0 &&
        line->state == LINE_DIALING) {
        move_line(line, LINE_OPEN);
    } else if (type == NGHTTP2_GOAWAY && line->state < LINE_LEAVING) {
        move_line(line, LINE_LEAVING);
    } else if ((type == NGHTTP2_DATA || type == NGHTTP2_HEADERS) &&
               (flags & NGHTTP2_FLAG_END_STREAM) != 0) {
        struct rpc_transport_call *call =
            nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
        if (call != NULL) {
            end_answer(call);
        }
    }
    return 0;
}

/* The statuses are those of gRPC's core. A refused stream has not been processed (RFC 9113, 8.7).
 * nghttp2 also gives that code to the streams beyond a GOAWAY, and to those that it has not begun. */
static int on_stream_close(nghttp2_session *session, int32_t stream_id, uint32_t error, void *data)
{
    struct rpc_transport_call *call = nghttp2_session_get_stream_user_data(session, stream_id);
    if (call == NULL) {
        return 0;
    }
    if (error == NGHTTP2_REFUSED_STREAM && !call->reply.has_head) {
        line_reply_fail(&call->reply, CHASSIS_UNAVAILABLE, RPC_REFUSED, "GOAWAY received");
    } else {
        bool is_late = chassis_os_monotonic_ns() >= call->request.deadline_ns;
        int code = error == NGHTTP2_ENHANCE_YOUR_CALM ? CHASSIS_RESOURCE_EXHAUSTED
                   : error != NGHTTP2_CANCEL          ? CHASSIS_INTERNAL
                   : is_late                          ? CHASSIS_DEADLINE_EXCEEDED
                                                      : CHASSIS_CANCELLED;
        line_reply_fail(&call->reply, code, RPC_BARE, "Received RST_STREAM with error code %u",
                        error);
    }
    end_call(call);
    return 0;
}

/* The end of the stream is in the same frame as the message's last byte. */
static ssize_t frame_message(nghttp2_session *session, int32_t stream_id, uint8_t *room, size_t max,
                             uint32_t *flags, nghttp2_data_source *source, void *data)
{
    struct rpc_transport_call *call = nghttp2_session_get_stream_user_data(session, stream_id);
    if (call == NULL) {
        return NGHTTP2_ERR_DEFERRED; /* its reset follows */
    }
    const struct rpc_payload *message = call->request.send.message;
    uint8_t envelope[CONNECT_ENVELOPE_HEAD] = {0};
    size_t n = 0;
    chassis_put_be32(envelope + 1, (uint32_t)message->len);
    while (call->framed_bytes < sizeof envelope && n < max) {
        room[n++] = envelope[call->framed_bytes++];
    }
    size_t more = MIN(max - n, sizeof envelope + message->len - call->framed_bytes);
    if (more != 0) {
        memcpy(room + n, message->data + call->framed_bytes - sizeof envelope, more);
    }
    call->framed_bytes += more;
    if (call->framed_bytes == sizeof envelope + message->len) {
        *flags |= NGHTTP2_DATA_FLAG_EOF;
        call->last_frame = call->line->net.sent;
    }
    return (ssize_t)(n + more);
}

/* ---- the beginning and the end ---- */

static void open_session(struct http_line *line)
{
    static const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_BYTES},
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
        {HTTP_LINE_SETTING, 1},
    };
    nghttp2_session_callbacks *callbacks = NULL;
    nghttp2_option *option = NULL;
    int rc = nghttp2_session_callbacks_new(&callbacks) | nghttp2_option_new(&option);
    CHASSIS_ASSERT(rc == 0);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
    nghttp2_option_set_no_http_messaging(option, 1); /* it would refuse values that gRPC allows */
    nghttp2_option_set_no_closed_streams(option, 1);
    nghttp2_option_set_max_continuations(option, CONTINUATIONS_MAX);
    nghttp2_mem allocator = http2_session_memory_get_allocator(&line->memory);
    rc = nghttp2_session_client_new3(&line->session, callbacks, line, option, &allocator);
    CHASSIS_ASSERT(rc == 0);
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_option_del(option);
    nghttp2_submit_settings(line->session, NGHTTP2_FLAG_NONE, settings, ARRAY_LEN(settings));
    nghttp2_session_set_local_window_size(line->session, NGHTTP2_FLAG_NONE, 0, WINDOW_BYTES);
}

static struct http_line *open_line(struct rpc_line_pool *pool, const struct net_connection *net)
{
    struct http_line *line = chassis_base_zalloc(sizeof *line);
    line->pool = pool;
    line->net = *net;
    line->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    line->heard_ns = chassis_os_monotonic_ns();
    line->is_verified = pool->tls.files == NULL;
    chassis_list_init(&line->calls);
    chassis_list_init(&line->ended);
    open_session(line);
    if (line->wake_fd < 0 || net->socket.fd < 0 || net->error != 0 ||
        (!line->is_verified &&
         net_connection_start_tls(&line->net, &pool->tls, false, NULL) != 0)) {
        break_line(line, "");
    }
    return line;
}

struct http_line *line_new(struct rpc_line_pool *pool, int fd)
{
    struct net_connection net;
    net_connection_init(&net, fd);
    return open_line(pool, &net);
}

/* Returns -1 on failure. A Unix socket connects at once, or not at all. */
static int connect_unix(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof address) != 0) {
        close(fd);
        return -1;
    }
    return fd;
}

/* Lines only save time, so they leave most descriptors to connections and files. A new descriptor has
 * the lowest free number. */
static bool has_spare_descriptors(void)
{
    struct rlimit files = {.rlim_cur = RLIM_INFINITY};
    (void)getrlimit(RLIMIT_NOFILE, &files);
    int fd = eventfd(0, EFD_CLOEXEC);
    if (fd >= 0) {
        close(fd);
    }
    return fd >= 0 && (rlim_t)fd < files.rlim_cur / DESCRIPTORS_SHARE;
}

struct http_line *line_dial(struct rpc_line_pool *pool, const union net_address *address)
{
    struct net_connection net;
    if (!has_spare_descriptors()) {
        return line_new(pool, -1);
    }
    if (pool->unix_path != NULL) {
        return line_new(pool, connect_unix(pool->unix_path));
    }
    net_connection_dial(&net, address);
    return open_line(pool, &net);
}

void line_free(struct http_line *line)
{
    CHASSIS_ASSERT(line->n_calls == 0 && chassis_list_empty(&line->ended));
    net_connection_close(&line->net);
    nghttp2_session_del(line->session);
    http2_session_memory_clear(&line->memory);
    chassis_buf_fini(&line->scratch);
    if (line->wake_fd >= 0) {
        close(line->wake_fd);
    }
    free(line);
}

/* ---- requests ---- */

bool line_takes_call(const struct http_line *line)
{
    return line->state == LINE_OPEN && net_connection_unsent(&line->net) == 0 &&
           nghttp2_session_check_request_allowed(line->session) != 0 &&
           line->n_calls <
               MIN(CALLS_MAX, nghttp2_session_get_remote_settings(
                                  line->session, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS));
}

void line_add_call(struct http_line *line, struct rpc_transport_call *call)
{
    call->line = line;
    call->last_frame = UINT64_MAX;
    call->reply.message_bytes_max = line->pool->response_bytes_max;
    chassis_list_append(&line->calls, &call->link);
    line->n_calls++;
}

static nghttp2_nv make_field(const char *name, struct chassis_view value, uint8_t flags)
{
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value.data, strlen(name),
                        value.len, flags};
}

/* Neither text is copied. */
static nghttp2_nv make_constant(const char *name, const char *value)
{
    return make_field(name, chassis_view_str(value),
                      NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE);
}

/* A binary value is encoded into `room`. */
static nghttp2_nv convert_header(const struct chassis_pair *header, int32_t stream_id,
                                 struct chassis_buf *room)
{
    size_t len = strlen(header->key);
    if (len > 4 && strcmp(header->key + len - 4, "-bin") == 0) {
        base64_encode(header->value, BASE64_UNPADDED, room);
        return make_field(header->key, chassis_buf_view(room), NGHTTP2_NV_FLAG_NONE);
    }
    bool varies =
        strcmp(header->key, "traceparent") == 0 || strcmp(header->key, "grpc-timeout") == 0;
    return make_field(header->key, header->value, varies ? http2_flag_varying(stream_id) : 0);
}

void line_submit(struct rpc_transport_call *call)
{
    enum { FIXED = 8 };
    const struct rpc_line_pool *pool = call->pool;
    const struct rpc_send *send = &call->request.send;
    struct chassis_buf encoded[LINE_HEADERS_MAX];
    nghttp2_nv fields[FIXED + LINE_HEADERS_MAX];
    CHASSIS_ASSERT(call->stream_id == 0 && !call->is_over && send->n_headers <= LINE_HEADERS_MAX);
    int32_t stream_id =
        (int32_t)(nghttp2_session_get_next_stream_id(call->line->session) & INT32_MAX);
    fields[0] = make_constant(":method", "POST");
    fields[1] = make_constant(":scheme", pool->tls.files != NULL ? "https" : "http");
    fields[2] = make_field(":path", chassis_view_str(call->request.path), NGHTTP2_NV_FLAG_NONE);
    fields[3] = make_constant(":authority", pool->authority);
    fields[4] = make_constant("content-type", "application/grpc");
    fields[5] = make_constant("te", "trailers");
    fields[6] = make_constant("grpc-accept-encoding", "identity, deflate, gzip");
    fields[7] = make_constant("user-agent", pool->user_agent);
    for (size_t i = 0; i < send->n_headers; i++) {
        encoded[i] = (struct chassis_buf){0};
        fields[FIXED + i] = convert_header(&send->headers[i], stream_id, &encoded[i]);
    }
    const nghttp2_data_provider body = {.read_callback = frame_message};
    call->stream_id = nghttp2_submit_request(call->line->session, NULL, fields,
                                             FIXED + send->n_headers, &body, call);
    for (size_t i = 0; i < send->n_headers; i++) {
        chassis_buf_fini(&encoded[i]);
    }
    if (call->stream_id < 0) {
        line_reset_call(call, CHASSIS_UNAVAILABLE, nghttp2_strerror(call->stream_id));
    }
}

/* ---- bytes ---- */

/* Writes one batch of frames. False if there may be no more. */
static bool write_frames(struct http_line *line)
{
    const uint8_t *frame;
    ssize_t n = 0;
    chassis_buf_clear(&line->scratch);
    while (line->scratch.len < WRITE_BYTES &&
           (n = nghttp2_session_mem_send(line->session, &frame)) > 0) {
        chassis_buf_append(&line->scratch, frame, (size_t)n);
    }
    if (n < 0) {
        break_line(line, nghttp2_strerror((int)n));
    } else if (line->scratch.len != 0) {
        net_connection_write(&line->net, chassis_buf_view(&line->scratch));
    }
    return n > 0;
}

/* A write that fails shuts the socket, and the next read breaks the line. */
void line_flush(struct http_line *line)
{
    if (line->state == LINE_BROKEN) {
        return;
    }
    if (net_connection_unsent(&line->net) != 0) {
        net_connection_flush(&line->net);
    }
    bool more = line->is_verified;
    for (unsigned i = 0; more && i < ROUNDS_MAX && net_connection_unsent(&line->net) == 0; i++) {
        more = write_frames(line);
    }
    line->has_more_frames = more;
    if (line->state != LINE_BROKEN && line->n_calls != 0 &&
        !nghttp2_session_want_read(line->session) && !nghttp2_session_want_write(line->session)) {
        break_line(line, "the server has broken the rules of HTTP/2");
    }
}

/* False if the handshake is over, and the server is not the one that was asked for. */
static bool verify_server(struct http_line *line)
{
    if (line->is_verified || line->net.state != NET_OPEN) {
        return true;
    }
    line->is_verified = net_tls_is_with(line->net.tls, line->pool->host) &&
                        net_tls_protocol(line->net.tls) == NET_HTTP2;
    return line->is_verified;
}

/* False if the socket has no more for now. */
static bool read_frames(struct http_line *line)
{
    uint64_t before = line->net.received;
    chassis_buf_clear(&line->scratch);
    int rc = net_connection_read(&line->net, &line->scratch, READ_BYTES, NULL);
    if (line->net.received != before) {
        line->heard_ns = chassis_os_monotonic_ns();
        line->pinged_ns = 0;
        line->is_awaited = false;
    }
    if (!verify_server(line)) {
        break_line(line, "");
        return false;
    }
    ssize_t n = line->scratch.len != 0
                    ? nghttp2_session_mem_recv(line->session, line->scratch.data, line->scratch.len)
                    : 0;
    if (n < 0 || rc != 0) {
        break_line(line, n < 0 ? nghttp2_strerror((int)n) : "Socket closed");
        return false;
    }
    return line->net.received - before == READ_BYTES;
}

void line_receive(struct http_line *line)
{
    for (unsigned i = 0; i < ROUNDS_MAX && line->state != LINE_BROKEN && read_frames(line); i++) {
    }
}

uint64_t line_get_silence_limit(const struct http_line *line)
{
    uint64_t ms = line->pool->keepalive_ms;
    return line->pinged_ns != 0 ? line->pinged_ns + MIN(ms, PONG_MS) * CHASSIS_NS_PER_MS
                                : line->heard_ns + ms * CHASSIS_NS_PER_MS;
}

void line_watch_silence(struct http_line *line)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (now_ns < line_get_silence_limit(line)) {
        return;
    }
    if (line->pinged_ns != 0) {
        break_line(line, "keepalive watchdog timeout");
    } else {
        line->pinged_ns = now_ns;
        nghttp2_submit_ping(line->session, NGHTTP2_FLAG_NONE, NULL);
    }
}
