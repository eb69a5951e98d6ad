/* WebSockets (RFC 6455) on a path of the HTTP port. See docs/reference/http.md.
 *
 *     static void enter(struct chassis_call *call, const struct chassis_http_request *request)
 *     {
 *         chassis_websocket_subscribe(call, "chat");
 *     }
 *     static void say(struct chassis_call *call, struct chassis_websocket_message message)
 *     {
 *         chassis_websocket_publish("chat", message);
 *     }
 *     chassis_with_websocket(c, &(struct chassis_websocket_route){
 *         .path = "/chat", .open = enter, .message = say});
 *
 * A socket is a call (<chassis/call.h>) with a stream in each direction, and has the limits, access
 * checks and metrics of one. The chassis ends the call when the connection closes.
 *
 * Invariants: the handlers of one socket run one at a time and in order. The handshake is answered
 * when `open` returns, sends, subscribes or closes. Until then chassis_call_fail refuses it with an
 * HTTP status, and chassis_call_set_header adds to the answer.
 * Threads: handlers as for <chassis/http_route.h>. Any thread may use the functions below.
 * Ownership: a route is copied, its texts are borrowed. A message lives until its handler returns.
 * The call, its state and its request live until `closed` has returned. What is sent is copied.
 */
#ifndef CHASSIS_WEBSOCKET_H
#define CHASSIS_WEBSOCKET_H

#include <chassis/http_route.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;

struct chassis_websocket_message {
    struct chassis_view data; /* a NUL follows the data that a handler gets */
    bool binary;              /* else it is text in UTF-8 */
};

struct chassis_websocket_route {
    const char *path; /* this path and everything below it; an HTTP route may have the same */
    enum chassis_access access;
    const char *scope; /* that the user's access token must have; NULL = none */
    /* Each may be NULL. Without `message`, a message closes the socket with 1003. */
    void (*open)(struct chassis_call *call, const struct chassis_http_request *request);
    void (*message)(struct chassis_call *call, struct chassis_websocket_message message);
    /* Runs once after each `open`, as the last handler. The call has ended. `code` is that of the
     * side that closed first: 1005 if it gave none, 1006 after a lost or refused connection. */
    void (*closed)(struct chassis_call *call, unsigned code);
    void *data; /* chassis_call_data() */
    enum chassis_runs_on runs_on;
    size_t state_bytes;           /* of chassis_call_state(), zeroed */
    size_t message_bytes_max;     /* from the client; 0 = service.limits.message */
    const char *const *protocols; /* subprotocols, the preferred one first; ends with NULL */
    uint32_t ping_interval_ms;    /* also the time for the answer; 0 = 30,000 */
};

/* Before chassis_run. It counts as one of the service's HTTP routes. */
void chassis_with_websocket(struct chassis *c, const struct chassis_websocket_route *route);

/* A text message that borrows a string. */
static inline struct chassis_websocket_message chassis_websocket_text(const char *text)
{
    struct chassis_websocket_message message = {chassis_view_str(text), false};
    return message;
}

/* Sends to one socket. It waits and fails as chassis_call_send does. Text that is not UTF-8 is
 * logged and refused with CHASSIS_INVALID_ARGUMENT. */
int chassis_websocket_send(struct chassis_call *call, struct chassis_websocket_message message);
/* Closes the socket after what is queued. It does nothing if the socket is closing. `code` is 1000,
 * another of RFC 6455, or your own from 4000 to 4999; one that may not be sent becomes 1011.
 * `reason` may be NULL, and is cut to 123 bytes. */
void chassis_websocket_close(struct chassis_call *call, unsigned code, const char *reason);
/* The subprotocol that was chosen from the route's, or NULL. */
const char *chassis_websocket_protocol(const struct chassis_call *call);

/* A topic names a set of sockets in this process, such as "room/7" or "user/ann". A socket that
 * closes leaves its topics. Subscribing twice is as once. CHASSIS_CANCELLED: the socket has closed.
 * CHASSIS_RESOURCE_EXHAUSTED: it has 256 topics, or the name has more than 255 bytes; the socket is
 * then closed with 1008. */
int chassis_websocket_subscribe(struct chassis_call *call, const char *topic);
void chassis_websocket_unsubscribe(struct chassis_call *call, const char *topic);
/* Sends to all sockets of the topic, which share one copy and see the same order. It never waits:
 * a socket whose send queue is full is closed with 1013. Returns the number of sockets that took
 * the message, or CHASSIS_INVALID_ARGUMENT as chassis_websocket_send does. */
int chassis_websocket_publish(const char *topic, struct chassis_websocket_message message);

#ifdef __cplusplus
}
#endif

#endif
