/* Protobuf by hand and gRPC over bare HTTP/2, for the load generators. */
#ifndef DRAFT_TESTS_BENCH_GRPC_H
#define DRAFT_TESTS_BENCH_GRPC_H

#include <nghttp2/nghttp2.h>
#include <string.h>

static inline uint8_t *put_varint(uint8_t *p, uint64_t v)
{
    while (v >= 0x80) {
        *p++ = (uint8_t)(v | 0x80);
        v >>= 7;
    }
    *p++ = (uint8_t)v;
    return p;
}

static inline uint8_t *put_block(uint8_t *p, unsigned field, const void *data, size_t len)
{
    p = put_varint(p, field << 3 | 2);
    p = put_varint(p, len);
    memcpy(p, data, len);
    return p + len;
}

static inline void put_prefix(uint8_t prefix[5], size_t len)
{
    prefix[0] = 0;
    prefix[1] = (uint8_t)(len >> 24);
    prefix[2] = (uint8_t)(len >> 16);
    prefix[3] = (uint8_t)(len >> 8);
    prefix[4] = (uint8_t)len;
}

static inline nghttp2_session *session_new(nghttp2_on_header_callback on_header,
                                           nghttp2_on_data_chunk_recv_callback on_data,
                                           nghttp2_on_stream_close_callback on_close, void *user)
{
    nghttp2_session *session;
    nghttp2_session_callbacks *callbacks;
    nghttp2_session_callbacks_new(&callbacks);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    nghttp2_session_client_new(&session, callbacks, user);
    nghttp2_session_callbacks_del(callbacks);
    return session;
}

#define HEADER(n, v)                                                                               \
    {                                                                                              \
        (uint8_t *)(uintptr_t)(n), (uint8_t *)(uintptr_t)(v), sizeof(n) - 1, strlen(v),            \
            NGHTTP2_NV_FLAG_NO_COPY_NAME                                                           \
    }

/* The id of the new stream, or a negative error of nghttp2. `timeout` is like "100m"; "" = none. */
static inline int32_t submit_call_within(nghttp2_session *session, const char *authority,
                                         const char *path, const char *timeout,
                                         const nghttp2_data_provider *body, void *user)
{
    const nghttp2_nv headers[] = {
        HEADER(":method", "POST"),       HEADER(":scheme", "http"),
        HEADER(":path", path),           HEADER(":authority", authority),
        HEADER("te", "trailers"),        HEADER("content-type", "application/grpc"),
        HEADER("grpc-timeout", timeout),
    };
    size_t n = sizeof headers / sizeof headers[0] - (timeout[0] == '\0');
    return nghttp2_submit_request(session, NULL, headers, n, body, user);
}

static inline int32_t submit_call(nghttp2_session *session, const char *authority, const char *path,
                                  const nghttp2_data_provider *body, void *user)
{
    return submit_call_within(session, authority, path, "", body, user);
}

#endif
