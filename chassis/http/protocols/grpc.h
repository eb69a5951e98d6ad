/* gRPC and gRPC-Web as text and bytes: time limits, statuses, the text form.
 *
 * Sources: doc/PROTOCOL-HTTP2.md and doc/PROTOCOL-WEB.md in https://github.com/grpc/grpc
 * Threads: any; no state.
 */
#ifndef CHASSIS_HTTP_GRPC_H
#define CHASSIS_HTTP_GRPC_H

#include "rpc/transport.h"

enum { HTTP_GRPC_WEB_TRAILERS = 0x80 }; /* the flags of the last envelope */
#define HTTP_GRPC_BAD_TIMEOUT "grpc-timeout must be 1 to 8 digits and one of H, M, S, m, u, n"

/* The value of grpc-timeout. More than a year gives UINT64_MAX. */
bool http_grpc_parse_timeout(const char *text, uint64_t *ret_ns);
/* Appends the status and the trailers, as http/pairs.h has them. */
void http_grpc_status(const struct chassis_outcome *outcome, struct chassis_buf *pairs);
/* The same as the lines of gRPC-Web's last envelope. */
void http_grpc_web_status(const struct chassis_outcome *outcome, struct chassis_buf *out);
/* Replaces base64 by its bytes. It may have padding in the middle. */
bool http_grpc_web_decode(struct chassis_buf *body);

#endif
