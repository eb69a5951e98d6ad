/* A client's frames give the same events however they are cut. The first byte is the size of a piece. */
#include <sys/param.h>

#include "base/assert.h"
#include "websocket/frames.h"

enum { MESSAGE_BYTES_MAX = 70000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void record_event(struct ws_event *e, struct chassis_buf *log)
{
    struct chassis_view data = chassis_buf_view(&e->data);
    CHASSIS_ASSERT(data.len <= (e->kind >= WS_CLOSE ? WS_CONTROL_BYTES_MAX : MESSAGE_BYTES_MAX));
    CHASSIS_ASSERT(e->kind >= WS_CLOSE || data.data[data.len] == '\0');
    CHASSIS_ASSERT(e->kind != WS_TEXT || ws_measure_utf8(data) == data.len);
    CHASSIS_ASSERT(e->kind != WS_CLOSE || e->code == WS_NO_CODE || ws_is_valid_code(e->code));
    chassis_buf_printf(log, "%u %u %zu:", e->kind, e->code, data.len);
    chassis_buf_append_view(log, data);
    chassis_buf_fini(&e->data);
}

static struct chassis_buf read_in_pieces(struct chassis_view all, size_t piece_bytes)
{
    struct ws_reader reader = {.message_bytes_max = MESSAGE_BYTES_MAX};
    struct chassis_buf log = {0};
    bool over = false;
    for (size_t at = 0; at < all.len && !over; at += piece_bytes) {
        struct chassis_view in = chassis_view(all.data + at, MIN(piece_bytes, all.len - at));
        for (struct ws_event e; !over && (e = ws_read(&reader, &in)).kind != WS_NONE;) {
            over = e.kind == WS_CLOSE || e.kind == WS_FAULT;
            record_event(&e, &log);
        }
        CHASSIS_ASSERT(over || (in.len == 0 && reader.buffered_bytes <= WS_HEAD_BYTES_MAX + 4));
    }
    ws_reader_fini(&reader);
    return log;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    struct chassis_view all = chassis_view(data + 1, size - 1);
    struct chassis_buf whole = read_in_pieces(all, size), cut = read_in_pieces(all, data[0] + 1U);
    CHASSIS_ASSERT(chassis_view_eq(chassis_buf_view(&whole), chassis_buf_view(&cut)));
    chassis_buf_fini(&whole);
    chassis_buf_fini(&cut);
    return 0;
}
