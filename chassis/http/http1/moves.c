/* The moves that `enum http1_state` allows. */
#include "http/http1/internal.h"

#define TO(state) (1U << (state))

enum http1_wait http1_move(struct http1_connection *c, enum http1_state to)
{
    static const unsigned allowed[] = {
        [HTTP1_HEAD] = TO(HTTP1_BODY) | TO(HTTP1_ANSWER),
        [HTTP1_BODY] = TO(HTTP1_UPLOAD) | TO(HTTP1_CALL) | TO(HTTP1_ANSWER),
        [HTTP1_UPLOAD] = TO(HTTP1_CALL) | TO(HTTP1_ANSWER),
        [HTTP1_CALL] = TO(HTTP1_ANSWER) | TO(HTTP1_UPGRADED),
        [HTTP1_ANSWER] = TO(HTTP1_SENT),
        [HTTP1_UPGRADED] = TO(HTTP1_SENT),
        [HTTP1_SENT] = TO(HTTP1_HEAD) | TO(HTTP1_LINGERING),
        [HTTP1_LINGERING] = 0,
    };
    if (c->state == HTTP1_OVER) { /* a timer may still answer before the connection is freed */
        return HTTP1_FOR_NOTHING;
    }
    if (to != HTTP1_OVER && (allowed[c->state] & TO(to)) == 0) {
        CHASSIS_PANIC("a connection of HTTP/1.1 moves from %u to %u", c->state, to);
    }
    c->state = to;
    return HTTP1_FOR_NOTHING;
}
