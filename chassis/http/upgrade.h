/* A route that switches its connection to another protocol (RFC 9110, 7.8). The module websocket is
 * reached only through this table, so that a program without WebSockets does not link it.
 *
 * Such a route has the address http_upgrade_method as its method, this table as its data, and the
 * handlers of a body in pieces. Its call accepts the switch by beginning an answer with status 101.
 * Threads: the exchange's home.
 */
#ifndef CHASSIS_HTTP_UPGRADE_H
#define CHASSIS_HTTP_UPGRADE_H

#include "http/internal.h"

extern const char http_upgrade_method[]; /* also the protocol's name in the header Upgrade */

enum http_upgrade_wait {
    HTTP_UPGRADE_FOR_NOTHING, /* another step follows when the output is written */
    HTTP_UPGRADE_FOR_INPUT,   /* all input is used */
    HTTP_UPGRADE_FOR_CALL,
    HTTP_UPGRADE_FINISHED, /* write the output, and close */
};

struct http_upgrade {
    struct chassis_transport_ops ops; /* of its calls */
    void *data;                       /* chassis_call_data() */
    /* Answers a request that is no valid handshake. */
    enum http_result (*check)(struct http_exchange *x);
    /* Sets `upgrade_state`. The call exists, and has not started. */
    void (*attach)(struct http_exchange *x);
    void (*add_headers)(struct http_exchange *x); /* to the answer 101 */
    /* After the head of the answer: takes bytes from the front of `in`, and appends to `out`.
     * Steps go on after the exchange's `output_failed`, and must limit their time from then on. */
    enum http_upgrade_wait (*step)(struct http_exchange *x, struct chassis_view *in,
                                   struct chassis_buf *out);
    void (*detach)(struct http_exchange *x); /* the connection is gone; the call is still there */
};

#endif
