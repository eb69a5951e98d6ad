/* A client of HTTP/2 on nghttp2, without TLS. Everything happens in `pump`. */
#ifndef TESTS_INTEGRATION_HTTP_HTTP2_CLIENT_H
#define TESTS_INTEGRATION_HTTP_HTTP2_CLIENT_H

#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <sys/param.h>

#include "rig.h"

struct client {
    int fd;
    nghttp2_session *session;
    bool closed, deaf; /* deaf: it opens no window */
    unsigned goaways, pings;
    uint32_t goaway_code;
};

struct request {
    struct chassis_view upload; /* what is not sent yet */
    bool stays_open;            /* after the upload */
    int32_t id;
    bool answered, closed;
    uint32_t reset;
    char headers[4096]; /* "name: value\n", trailers too */
    char body[4096];    /* its beginning */
    size_t body_len;
};

static struct request *request_of(nghttp2_session *session, int32_t id)
{
    return nghttp2_session_get_stream_user_data(session, id);
}

static int note_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                       size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                       void *data)
{
    char *headers = request_of(session, frame->hd.stream_id)->headers;
    snprintf(headers + strlen(headers), 4096 - strlen(headers), "%s: %s\n", name, value);
    return 0;
}

static int note_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes,
                     size_t len, void *data)
{
    struct request *r = request_of(session, id);
    size_t at = MIN(r->body_len, sizeof r->body - 1);
    memcpy(r->body + at, bytes, MIN(len, sizeof r->body - 1 - at));
    r->body_len += len;
    return ((struct client *)data)->deaf ? 0 : nghttp2_session_consume(session, id, len);
}

static int note_frame(nghttp2_session *session, const nghttp2_frame *frame, void *data)
{
    struct client *c = data;
    if (frame->hd.type == NGHTTP2_GOAWAY) {
        c->goaways++;
        c->goaway_code = frame->goaway.error_code;
    } else if (frame->hd.type == NGHTTP2_PING) {
        c->pings++;
    } else if (frame->hd.type <= NGHTTP2_HEADERS &&
               (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
        request_of(session, frame->hd.stream_id)->answered = true;
    }
    return 0;
}

static int note_close(nghttp2_session *session, int32_t id, uint32_t code, void *data)
{
    request_of(session, id)->closed = true;
    request_of(session, id)->reset = code;
    return 0;
}

static ssize_t read_upload(nghttp2_session *session, int32_t id, uint8_t *room, size_t max,
                           uint32_t *flags, nghttp2_data_source *source, void *data)
{
    struct request *r = source->ptr;
    size_t n = MIN(max, r->upload.len);
    if (n != 0) {
        memcpy(room, r->upload.data, n);
        r->upload = chassis_view(r->upload.data + n, r->upload.len - n);
    }
    *flags = r->upload.len == 0 && !r->stays_open ? NGHTTP2_DATA_FLAG_EOF : 0;
    return n == 0 && r->stays_open ? NGHTTP2_ERR_DEFERRED : (ssize_t)n;
}

static void client_open(struct client *c)
{
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *option;
    *c = (struct client){.fd = raw_connect(rig.port)};
    assert_ok(nghttp2_session_callbacks_new(&callbacks));
    assert_ok(nghttp2_option_new(&option));
    nghttp2_option_set_no_auto_window_update(option, 1);
    nghttp2_option_set_max_send_header_block_length(option, 1 << 20);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, note_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, note_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, note_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, note_close);
    assert_ok(nghttp2_session_client_new2(&c->session, callbacks, c, option));
    assert_ok(nghttp2_submit_settings(c->session, 0, NULL, 0));
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_option_del(option);
}

static void client_close(struct client *c)
{
    nghttp2_session_del(c->session);
    close(c->fd);
}

/* Sends all that it can in one write, then reads what comes within 10 ms. */
static void pump(struct client *c)
{
    struct chassis_buf out = {0};
    const uint8_t *bytes;
    uint8_t in[65536];
    for (ssize_t n; (n = nghttp2_session_mem_send(c->session, &bytes)) > 0;) {
        chassis_buf_append(&out, bytes, (size_t)n);
    }
    if (out.len != 0) {
        send(c->fd, out.data, out.len, MSG_NOSIGNAL);
    }
    chassis_buf_fini(&out);
    if (poll(&(struct pollfd){.fd = c->fd, .events = POLLIN}, 1, 10) == 1) {
        ssize_t n = recv(c->fd, in, sizeof in, 0);
        c->closed = n <= 0;
        assert_true(n <= 0 || nghttp2_session_mem_recv(c->session, in, (size_t)n) == n);
    }
}

#define pump_until(c, condition) test_wait_until((pump(c), (condition)))

/* `headers` are lines "name: value\n". The request has its `upload` and `stays_open`. */
static void submit(struct client *c, struct request *r, const char *method, const char *path,
                   const char *headers)
{
    bool has_authority = strncmp(headers, ":authority", 10) == 0;
    char *lines = test_printf(":method: %s\n:scheme: http\n:path: %s\n%s%s", method, path,
                              has_authority ? "" : ":authority: localhost\n", headers);
    nghttp2_nv fields[16];
    size_t n = 0;
    for (char *line; (line = strsep(&lines, "\n"))[0] != '\0'; n++) {
        char *value = strstr(line, ": ") + 2;
        fields[n] = (nghttp2_nv){(uint8_t *)line, (uint8_t *)value, (size_t)(value - 2 - line),
                                 strlen(value), 0};
    }
    const nghttp2_data_provider body = {.source = {.ptr = r}, .read_callback = read_upload};
    r->id = nghttp2_submit_request(c->session, NULL, fields, n,
                                   r->upload.len != 0 || r->stays_open ? &body : NULL, r);
    assert_true(r->id > 0);
}

/* The HTTP status; 0 after a reset. */
static int await(struct client *c, const struct request *r)
{
    pump_until(c, r->answered || r->closed || c->closed);
    return r->answered ? atoi(r->headers + strlen(":status: ")) : 0;
}

#endif
