/* Lines for the blocking calls of clients. rpc/client/lines.h describes them. */
#ifndef CHASSIS_HTTP_LINES_LINES_H
#define CHASSIS_HTTP_LINES_LINES_H

#include "rpc/client/lines.h"

/* A setting of HTTP/2 by which a line tells its server that the client can do without it. */
enum { HTTP_LINE_SETTING = 0xf0d1 };

/* libnghttp2 takes a longer value for an error of the whole connection, while gRPC's core accepts it.
 * So the server sends a line the rest in further fields of this name, which no handler can set. */
enum { HTTP_LINE_VALUE_BYTES = 64 << 10 };
#define HTTP_LINE_REST_FIELD "draft+rest"

extern const struct rpc_lines http_lines;
/* Returns the value for `rpc_lines`. Call it before the first line is used, and under no lock. */
const struct rpc_lines *http_lines_prepare(void);

/* So many callers must find no line within a second before a pool dials its first. Tests set it to 0,
 * which dials at the offer, and then wait until no pool is dialing. */
extern atomic_uint http_lines_misses_min;
extern atomic_uint http_lines_dialing;

#endif
