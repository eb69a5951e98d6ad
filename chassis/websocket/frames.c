#include "websocket/frames.h"

#include <sys/param.h>

#include <wslay/wslay.h>

#include "base/assert.h"
#include "base/utf8.h"

enum { MASK_BYTES = 4, CHARACTER_BYTES_MAX = 4 };

/* wslay unmasks byte by byte. So it gets this much at a time, and the rest of a longer frame
 * bypasses it. */
enum { PARSED_BYTES_MAX = 128 };

static const struct ws_event none;

static struct ws_event fault(enum ws_code code, const char *why)
{
    return (struct ws_event){.kind = WS_FAULT, .code = code, .why = why};
}

static size_t measure_head(uint64_t len)
{
    if (len < 126) {
        return 2;
    }
    return len <= UINT16_MAX ? 4 : WS_HEAD_BYTES_MAX;
}

size_t ws_write_head(enum ws_kind kind, uint64_t len, uint8_t *out)
{
    size_t head_len = measure_head(len);
    out[0] = (uint8_t)(0x80 | kind);
    out[1] = (uint8_t)(head_len == 4 ? 126 : MIN(len, 127));
    for (size_t i = head_len - 1; i >= 2; i--, len >>= 8) {
        out[i] = (uint8_t)len;
    }
    return head_len;
}

/* RFC 6455, 7.4. IANA has added 1012 to 1014. */
bool ws_is_valid_code(unsigned code)
{
    return (code >= 1000 && code <= 1003) || (code >= 1007 && code <= 1014) ||
           (code >= 3000 && code <= 4999);
}

size_t ws_measure_utf8(struct chassis_view text)
{
    size_t at = chassis_utf8_valid(text) ? text.len : 0; /* quick, but it refuses a NUL */
    while (at < text.len) {
        size_t len = text.data[at] < 0x80 ? 1 : chassis_utf8_len(text.data + at, text.len - at);
        if (len == 0) {
            break;
        }
        at += len;
    }
    return at;
}

/* ---- frames to messages ---- */

static struct ws_event begin_frame(struct ws_reader *r, const struct wslay_frame_iocb *frame)
{
    if (frame->mask == 0) {
        return fault(WS_PROTOCOL_ERROR, "a frame of the client is not masked");
    }
    if (frame->rsv != 0) {
        return fault(WS_PROTOCOL_ERROR, "a reserved bit is set, but no extension was agreed");
    }
    if (frame->opcode > WS_PONG || (frame->opcode > WS_BINARY && frame->opcode < WS_CLOSE)) {
        return fault(WS_PROTOCOL_ERROR, "a frame has a reserved opcode");
    }
    if (frame->opcode == WS_NONE && r->kind == WS_NONE) {
        return fault(WS_PROTOCOL_ERROR, "a continuation frame has no message to continue");
    }
    if (frame->opcode == WS_TEXT || frame->opcode == WS_BINARY) {
        if (r->kind != WS_NONE) {
            return fault(WS_PROTOCOL_ERROR, "a message begins before the last one has ended");
        }
        r->kind = frame->opcode;
    }
    if (frame->opcode < WS_CLOSE && frame->payload_length > r->message_bytes_max - r->message.len) {
        return fault(WS_TOO_BIG, "the message is larger than this route's limit");
    }
    r->frame_bytes_left = (size_t)frame->payload_length;
    r->is_final = frame->fin != 0;
    /* wslay accepts only the shortest form of a length. */
    r->buffered_bytes -= measure_head(frame->payload_length) + MASK_BYTES;
    return none;
}

static struct ws_event parse_close(struct chassis_view body)
{
    if (body.len == 0) {
        return (struct ws_event){.kind = WS_CLOSE, .code = WS_NO_CODE};
    }
    unsigned code = body.len >= 2 ? (unsigned)body.data[0] << 8 | body.data[1] : 0;
    if (!ws_is_valid_code(code)) {
        return fault(WS_PROTOCOL_ERROR, "a Close frame has no valid code");
    }
    if (ws_measure_utf8(chassis_view(body.data + 2, body.len - 2)) != body.len - 2) {
        return fault(WS_INVALID_DATA, "the reason of a Close frame is not UTF-8");
    }
    return (struct ws_event){.kind = WS_CLOSE, .code = code};
}

static struct ws_event add_to_control(struct ws_reader *r, const struct wslay_frame_iocb *frame)
{
    chassis_buf_append(&r->control, frame->data, frame->data_length);
    if (r->frame_bytes_left != 0) {
        return none;
    }
    if (frame->opcode == WS_CLOSE) {
        return parse_close(chassis_buf_view(&r->control));
    }
    return (struct ws_event){.kind = frame->opcode, .data = chassis_buf_move(&r->control)};
}

/* Returns the message if it is whole. Text is validated as it comes, up to its last character. */
static struct ws_event check_message(struct ws_reader *r)
{
    bool whole = r->is_final && r->frame_bytes_left == 0;
    if (r->kind == WS_TEXT) {
        r->valid_bytes += ws_measure_utf8(
            chassis_view(r->message.data + r->valid_bytes, r->message.len - r->valid_bytes));
        if (r->message.len - r->valid_bytes >= (whole ? 1 : CHARACTER_BYTES_MAX)) {
            return fault(WS_INVALID_DATA, "a text message is not UTF-8");
        }
    }
    if (!whole) {
        return none;
    }
    struct ws_event event = {.kind = r->kind, .data = chassis_buf_move(&r->message)};
    r->kind = WS_NONE;
    r->valid_bytes = 0;
    return event;
}

static struct ws_event add_piece(struct ws_reader *r, const struct wslay_frame_iocb *frame)
{
    struct ws_event refusal = r->frame_bytes_left == 0 ? begin_frame(r, frame) : none;
    if (refusal.kind == WS_FAULT) {
        return refusal;
    }
    r->frame_bytes_left -= frame->data_length;
    r->buffered_bytes -= frame->data_length;
    if (frame->opcode >= WS_CLOSE) {
        return add_to_control(r, frame);
    }
    chassis_buf_append(&r->message, frame->data, frame->data_length);
    return check_message(r);
}

/* ---- bytes to frames ---- */

static ssize_t feed_parser(uint8_t *room, size_t max, int flags, void *data)
{
    struct ws_reader *r = data;
    size_t len = MIN(MIN(max, PARSED_BYTES_MAX), r->input.len);
    if (len == 0) {
        return -1;
    }
    memcpy(room, r->input.data, len);
    r->input = chassis_view(r->input.data + len, r->input.len - len);
    r->buffered_bytes += len;
    return (ssize_t)len;
}

static void free_parser(struct ws_reader *r)
{
    wslay_frame_context_free(r->parser);
    r->parser = NULL;
}

/* Takes the rest of a frame away from the parser. That reveals the mask by unmasking zeros. */
static void bypass_parser(struct ws_reader *r)
{
    static const uint8_t zeros[MASK_BYTES];
    const struct chassis_view input = r->input;
    struct wslay_frame_iocb frame;
    r->input = chassis_view(zeros, sizeof zeros);
    ssize_t n = wslay_frame_recv(r->parser, &frame);
    CHASSIS_ASSERT(n == MASK_BYTES && r->buffered_bytes == MASK_BYTES);
    memcpy(r->mask, frame.data, MASK_BYTES);
    r->input = input;
    r->buffered_bytes = 0;
    free_parser(r);
}

static struct ws_event add_bypassing_piece(struct ws_reader *r)
{
    size_t len = MIN(r->frame_bytes_left, r->input.len), at = 0;
    uint8_t masks[2 * MASK_BYTES];
    uint64_t mask, word;
    memcpy(mempcpy(masks, r->mask, MASK_BYTES), r->mask, MASK_BYTES);
    memcpy(&mask, masks, sizeof mask);
    chassis_buf_append(&r->message, r->input.data, len);
    uint8_t *bytes = r->message.data + r->message.len - len;
    for (; len - at >= sizeof word; at += sizeof word) {
        memcpy(&word, bytes + at, sizeof word);
        word ^= mask;
        memcpy(bytes + at, &word, sizeof word);
    }
    for (; at < len; at++) {
        bytes[at] ^= masks[at % MASK_BYTES];
    }
    memcpy(r->mask, masks + len % MASK_BYTES, MASK_BYTES);
    r->input = chassis_view(r->input.data + len, r->input.len - len);
    r->frame_bytes_left -= len;
    return check_message(r);
}

/* False if that needs more bytes. */
static bool read_piece(struct ws_reader *r, struct ws_event *ret_event)
{
    static const struct wslay_frame_callbacks callbacks = {.recv_callback = feed_parser};
    if (r->parser == NULL && r->input.len == 0) {
        return false;
    }
    if (r->parser == NULL && r->frame_bytes_left != 0) {
        *ret_event = add_bypassing_piece(r);
        return true;
    }
    if (r->parser == NULL && wslay_frame_context_init(&r->parser, &callbacks, r) != 0) {
        CHASSIS_PANIC("out of memory");
    }
    struct wslay_frame_iocb frame;
    ssize_t n = wslay_frame_recv(r->parser, &frame);
    if (n == WSLAY_ERR_WANT_READ) {
        return false;
    }
    *ret_event = n >= 0 ? add_piece(r, &frame)
                        : fault(WS_PROTOCOL_ERROR, "a length is malformed, or a control frame is "
                                                   "fragmented or too long");
    if (r->frame_bytes_left > PARSED_BYTES_MAX) {
        bypass_parser(r);
    }
    return true;
}

struct ws_event ws_read(struct ws_reader *r, struct chassis_view *in)
{
    struct ws_event event = none;
    r->input = *in;
    while (event.kind == WS_NONE && read_piece(r, &event)) {
    }
    *in = r->input;
    if (r->buffered_bytes == 0 && r->frame_bytes_left == 0) {
        free_parser(r); /* its 4 KiB would double the memory of an idle socket */
    }
    return event;
}

void ws_reader_fini(struct ws_reader *r)
{
    free_parser(r);
    chassis_buf_fini(&r->message);
    chassis_buf_fini(&r->control);
}
