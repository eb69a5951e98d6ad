/* What makes the pieces of a route's answer, if they are not the queued bytes as they are: a file, or
 * gzip. Only programs that use a source link its code.
 *
 * Threads: the handler makes it; then the exchange's home. Ownership: it is freed with the exchange.
 */
#ifndef CHASSIS_HTTP_SOURCE_H
#define CHASSIS_HTTP_SOURCE_H

#include <stddef.h>
#include <sys/types.h>

struct http_exchange;

enum { HTTP_SEND_FULL = -3 }; /* the socket has no room */

struct http_source {
    ssize_t (*read)(struct http_exchange *x, char *room, size_t max); /* as http_rpc_read */
    /* The same without a copy, straight to a socket; also HTTP_SEND_FULL. May be NULL. */
    ssize_t (*send)(struct http_exchange *x, int socket);
    void (*free)(struct http_source *source);
};

#endif
