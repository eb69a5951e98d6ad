/* The server of HTTP/2, as the rest of the module sees it. README.md has the design.
 *
 * Connections are spread over threads, which are started when there are connections for them.
 *
 * Threads: adopt on the acceptor's loop; the rest on the thread that starts and stops the module.
 */
#ifndef CHASSIS_HTTP_HTTP2_H
#define CHASSIS_HTTP_HTTP2_H

#include "http/internal.h"

/* Starts no thread and allocates no buffer: the first connection does. */
struct http2_server *http2_server_new(struct chassis_http *http);
void http2_adopt(struct net_listener *listener, const struct net_arrival *arrival);

/* Sends GOAWAY on the listeners that are `leaving`, but not to the chassis' clients. */
void http2_leave(struct http2_server *server);
/* Waits until those connections can bring no more requests, and each request has its call. */
void http2_await_requests(struct http2_server *server, uint64_t until_ns);

/* These three need the listeners to hand over no more connections. */
/* Sends GOAWAY and waits for open requests. At `until_ns` the rest is cancelled. */
void http2_close(struct http2_server *server, uint64_t until_ns);
/* The same, but open requests are cancelled first. */
void http2_close_now(struct http2_server *server, uint64_t until_ns);
/* Waits until handlers have ended their calls. NULL is fine. */
void http2_server_free(struct http2_server *server);

#endif
