/* Puts the answer of a unary call together from its headers and data, by gRPC's PROTOCOL-HTTP2.md.
 * Where that leaves a choice, the result is that of gRPC's core.
 *
 * Invariants: it holds at most one message of the allowed size, and 256 KiB of metadata.
 * Threads: one at a time.
 */
#ifndef CHASSIS_HTTP_LINES_REPLY_H
#define CHASSIS_HTTP_LINES_REPLY_H

#include "rpc/client/transport.h"

/* It begins zeroed, but for its limit. */
struct line_reply {
    size_t message_bytes_max;
    bool has_head, has_status, has_message, is_encoded;
    unsigned http_status;
    int code;
    enum rpc_origin origin;
    struct chassis_buf text;
    struct chassis_buf body;   /* the message behind its envelope */
    struct chassis_buf fields; /* their places in `bytes`: the headers, then the trailers */
    struct chassis_buf bytes;
    size_t n_headers;
};

/* Each returns false if the answer cannot be used. The reply then has its status, and takes no more. */
bool line_reply_add_field(struct line_reply *r, bool is_trailer, struct chassis_view name,
                          struct chassis_view value);
bool line_reply_add_data(struct line_reply *r, struct chassis_view data);
/* The server has ended the stream. */
void line_reply_end(struct line_reply *r);
/* The stream has ended in any other way. `origin` counts if the server has sent no metadata. */
void line_reply_fail(struct line_reply *r, int code, enum rpc_origin origin, const char *format,
                     ...) __attribute__((format(printf, 4, 5)));
void line_reply_fini(struct line_reply *r);

/* As in struct rpc_client_transport, once it has ended. */
bool line_reply_get_message(const struct line_reply *r, struct chassis_view *ret_message);
struct rpc_status line_reply_get_status(const struct line_reply *r);
bool line_reply_get_field(const struct line_reply *r, enum rpc_part part, size_t at,
                          struct chassis_view *ret_name, struct chassis_view *ret_value);

#endif
