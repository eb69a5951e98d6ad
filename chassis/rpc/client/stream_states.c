/* The moves between the states of a stream. client_stream.h has the diagrams. */
#include "base/assert.h"
#include "rpc/client/client_stream.h"

#define TO(state) (1U << (state))

void rpc_stream_move_send(struct chassis_client_stream *s, enum stream_send to)
{
    static const unsigned allowed[] = {
        [SEND_HEADERS] = TO(SEND_IDLE) | TO(SEND_ENDED),
        [SEND_IDLE] = TO(SEND_MESSAGE) | TO(SEND_LAST),
        [SEND_MESSAGE] = TO(SEND_IDLE) | TO(SEND_ENDED),
        [SEND_LAST] = TO(SEND_ENDED),
        [SEND_ENDED] = 0,
    };
    CHASSIS_ASSERT((allowed[s->send] & TO(to)) != 0);
    s->send = to;
}

void rpc_stream_move_read(struct chassis_client_stream *s, enum stream_read to)
{
    static const unsigned allowed[] = {
        [READ_UNDER_WAY] = TO(READ_ARRIVED) | TO(READ_ENDED),
        [READ_ARRIVED] = TO(READ_HANDLING),
        [READ_HANDLING] = TO(READ_UNDER_WAY),
        [READ_ENDED] = 0,
    };
    CHASSIS_ASSERT((allowed[s->read] & TO(to)) != 0);
    s->read = to;
}

void rpc_stream_move_opener(struct chassis_client_stream *s, enum stream_opener to)
{
    static const unsigned allowed[] = {
        [OPENER_OPEN] = TO(OPENER_HALF_CLOSED) | TO(OPENER_CANCELLED),
        [OPENER_HALF_CLOSED] = TO(OPENER_CANCELLED),
        [OPENER_CANCELLED] = TO(OPENER_CANCELLED),
    };
    CHASSIS_ASSERT((allowed[s->opener] & TO(to)) != 0);
    s->opener = to;
}

void rpc_stream_move_notice(enum stream_notice *notice, enum stream_notice to)
{
    static const unsigned allowed[] = {
        [NOTICE_NONE] = TO(NOTICE_AWAITED) | TO(NOTICE_DUE),
        [NOTICE_AWAITED] = TO(NOTICE_DUE) | TO(NOTICE_NONE), /* without a call no headers come */
        [NOTICE_DUE] = TO(NOTICE_NONE),
    };
    CHASSIS_ASSERT((allowed[*notice] & TO(to)) != 0);
    *notice = to;
}
