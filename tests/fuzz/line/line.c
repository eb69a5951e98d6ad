/* The input as the frames of a server, for a line with three calls. Its first byte says in what pieces
 * they arrive. */
#include <sys/param.h>

#include "lib/scripted_line.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_reply(const struct rpc_transport_call *call)
{
    struct chassis_view name, value;
    const struct line_reply *reply = &call->reply;
    struct rpc_status status = line_reply_get_status(reply);
    CHASSIS_ASSERT(call->is_over && status.text.data != NULL);
    CHASSIS_ASSERT(status.origin != RPC_REFUSED || !reply->has_head);
    CHASSIS_ASSERT(!call->unsent || call->last_frame == UINT64_MAX);
    if (line_reply_get_message(reply, &value)) {
        CHASSIS_ASSERT(value.len <= SCRIPTED_ANSWER_BYTES_MAX && reply->has_status);
    }
    for (size_t i = 0; i < 2; i++) {
        enum rpc_part part = i == 0 ? RPC_HEADERS : RPC_STATUS;
        for (size_t at = 0; line_reply_get_field(reply, part, at, &name, &value); at++) {
            CHASSIS_ASSERT(name.len + value.len == 0 ||
                           value.data + value.len <= reply->bytes.data + reply->bytes.len);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct scripted_line s;
    scripted_open(&s);
    scripted_call(&s, 0);
    scripted_call(&s, 10);
    scripted_call(&s, 70000); /* more than the first window */
    line_flush(s.line);
    size_t piece = size != 0 && data[0] != 0 ? data[0] : 16384;
    for (size_t at = 1; at < size && s.line->state != LINE_BROKEN; at += piece) {
        scripted_send(&s, data + at, MIN(piece, size - at));
    }
    scripted_hang_up(&s);
    for (size_t i = 0; i < s.n_calls; i++) {
        check_reply(&s.calls[i]);
    }
    scripted_close(&s);
    return 0;
}
