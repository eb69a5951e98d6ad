/* The format of a bundle: one stream of gRPC that carries several unary calls to a server of the
 * chassis. docs/internals/bundles.md describes the protocol. Blocks are those of base/bytes.h.
 *
 *     the client's first message   calls   number of headers, headers, block of the message
 *                                  header  0 (as at this place in the call before), or 1, name, value
 *     each later one               the calls that are cancelled, as 32 bits
 *     a message of the server      pieces  index of the call, block of the head, size, block of bytes
 *                                  head    code, 1 if there is a message, text, fields
 *                                  field   1 if it is a trailer, name, value
 *
 * A piece with a head begins the answer of its call, or begins it anew. The answer is whole when its
 * pieces have `size` bytes.
 */
#ifndef CHASSIS_RPC_BUNDLE_H
#define CHASSIS_RPC_BUNDLE_H

#include <stdatomic.h>

#include <chassis/call.h>

#include "base/bytes.h"

#define RPC_BUNDLE_PATH "/draft.rpc.v1.Bundle/Call"
/* Ends the user agent of a client that would like to send bundles. */
#define RPC_BUNDLE_AGENT "draft-bundles/1"
/* In an answer it offers bundles, or accepts this one. A bundle's request has it too. */
#define RPC_BUNDLE_HEADER "draft-bundles"

enum {
    RPC_BUNDLE_CALLS_MAX = 32,
    RPC_BUNDLE_HEADERS_MAX = 16,        /* of a call; its path is the first */
    RPC_BUNDLE_BYTES_MAX = 32 << 10,    /* of all calls */
    RPC_BUNDLE_MESSAGE_MAX = 256 << 10, /* of the server, with the longest head */
    RPC_BUNDLED_CALLS_MAX = 512,        /* under way on one channel; further calls are plain */
};

/* The key service.clients.bundles. Without it this process neither sends bundles nor takes any. */
extern atomic_bool rpc_bundles_are_on;
/* Fewer calls than this stay plain. Tests set it to 1, which bundles all that can be. */
extern size_t rpc_bundle_calls_min;

struct rpc_bundle_header {
    struct chassis_view name, value;
    bool repeated; /* from the call before; set by reading */
};

struct rpc_bundle_call {
    struct rpc_bundle_header headers[RPC_BUNDLE_HEADERS_MAX];
    size_t n_headers;
    struct chassis_view message;
};

/* `before` is the call that was written last. For the first it has no headers. */
void rpc_bundle_write_call(struct chassis_buf *out, const struct rpc_bundle_call *call,
                           const struct rpc_bundle_call *before);
/* Replaces `call`, the one before, by the next. False if that is malformed. */
bool rpc_bundle_read_call(struct chassis_reader *r, struct rpc_bundle_call *call);

struct rpc_bundle_piece {
    uint8_t index;
    struct chassis_view head; /* empty if the piece continues an answer */
    uint64_t size;
    struct chassis_view bytes;
};

void rpc_bundle_write_piece(struct chassis_buf *out, const struct rpc_bundle_piece *piece);
/* False if the piece is malformed. Its head is checked as well. */
bool rpc_bundle_read_piece(struct chassis_reader *r, struct rpc_bundle_piece *ret_piece);

struct rpc_bundle_head {
    uint8_t code; /* gRPC's */
    bool has_message;
    struct chassis_view text;
    struct chassis_view fields; /* set by reading */
};

/* The fields follow, by rpc_bundle_write_field. */
void rpc_bundle_write_head(struct chassis_buf *out, const struct rpc_bundle_head *head);
void rpc_bundle_write_field(struct chassis_buf *out, bool is_trailer, struct chassis_view name,
                            struct chassis_view value);
/* Finds the header or trailer with the number `at`. False behind the last. */
bool rpc_bundle_find_field(struct chassis_view fields, bool is_trailer, size_t at,
                           struct chassis_view *ret_name, struct chassis_view *ret_value);

/* An answer that is put together from its pieces. It begins zeroed. */
struct rpc_bundle_answer {
    struct chassis_buf bytes; /* the head, then the message */
    size_t head_len;
    bool is_whole; /* the next two are set then */
    struct rpc_bundle_head head;
    struct chassis_view message;
};

/* False if the piece does not fit the ones before it. The caller has limited its `size`. */
bool rpc_bundle_add_piece(struct rpc_bundle_answer *answer, const struct rpc_bundle_piece *piece);

#endif
