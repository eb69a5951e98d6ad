/* gRPC code shared by server and clients: initialisation, addresses, bytes, time.
 *
 * Threads: any.
 */
#ifndef CHASSIS_RPC_GRPC_ENV_H
#define CHASSIS_RPC_GRPC_ENV_H

#include <grpc/byte_buffer_reader.h>
#include <grpc/grpc.h>
#include <grpc/slice.h>
#include <stdbool.h>

#include <chassis/buf.h>

#include "base/assert.h"

/* The flow-control window of a stream. It is fixed: gRPC's tuning sends a ping for nearly every
 * read, which costs more than a small message. */
enum { RPC_WINDOW_BYTES = 1 << 20 };

/* gRPC 1.51 closes the whole connection when metadata exceeds its limit. So that limit is set high,
 * and the chassis refuses the one call with a status. */
enum { RPC_METADATA_READ_BYTES = 256 << 10 };

/* grpc_init and its counterpart, counted; the first sends gRPC's own log to ours. */
void rpc_grpc_ref(void);
void rpc_grpc_unref(void);

/* Whether "host:port" or "unix:…" can be reached from this machine only. */
bool rpc_address_is_local(const char *address);
bool rpc_peer_is_local(const char *peer_uri);

struct rpc_bytes {
    struct chassis_view view;
    grpc_slice slice; /* owns the bytes */
};
/* The bytes of a received buffer in one piece; valid until rpc_bytes_fini. */
void rpc_bytes_init(struct rpc_bytes *bytes, grpc_byte_buffer *buffer);
void rpc_bytes_fini(struct rpc_bytes *bytes);

/* A protobuf-c message, or bytes if it is NULL, as a slice to send. */
grpc_slice rpc_slice_of(const void *message, struct chassis_view encoded);

static inline struct chassis_view rpc_slice_view(const grpc_slice *slice)
{
    return chassis_view(GRPC_SLICE_START_PTR(*slice), GRPC_SLICE_LENGTH(*slice));
}
/* NULL for an empty one. */
static inline const char *rpc_pem(const struct chassis_buf *buf)
{
    return buf->len != 0 ? (const char *)buf->data : NULL;
}

/* An argument of a channel or server. Larger values become INT32_MAX. */
grpc_arg rpc_arg_int(const char *key, size_t value);
/* A header with copies of key and value. */
grpc_metadata rpc_metadata_of(const char *key, struct chassis_view value);
void rpc_metadata_fini(grpc_metadata *items, size_t n);
/* As HTTP/2 counts a list of headers. */
size_t rpc_metadata_bytes(const grpc_metadata *items, size_t n);

static inline void rpc_start_batch(grpc_call *call, const grpc_op *ops, size_t n, void *tag)
{
    grpc_call_error rc = grpc_call_start_batch(call, ops, n, tag, NULL);
    if (rc != GRPC_CALL_OK) {
        CHASSIS_PANIC("gRPC refused a batch: %s", grpc_call_error_to_string(rc));
    }
}

gpr_timespec rpc_deadline(uint64_t monotonic_ns);

#endif
