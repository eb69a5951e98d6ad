/* Header fields whose value differs in every call, such as the id of a trace. */
#ifndef CHASSIS_HTTP_PROTOCOLS_VARYING_H
#define CHASSIS_HTTP_PROTOCOLS_VARYING_H

#include <nghttp2/nghttp2.h>

/* Returns the flags of such a field. In HPACK's table its values would push all else out. A few go there
 * nevertheless, so that the others can refer to their name. */
static inline uint8_t http2_flag_varying(int32_t stream_id)
{
    enum { INDEXED_EVERY = 256 }; /* streams, whose ids are odd */
    return stream_id / 2 % INDEXED_EVERY == 0 ? NGHTTP2_NV_FLAG_NONE : NGHTTP2_NV_FLAG_NO_INDEX;
}

#endif
