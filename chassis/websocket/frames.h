/* Turns a client's bytes into messages, and writes the heads of frames (RFC 6455, 5). It does no I/O,
 * and is the only user of wslay.
 *
 * Invariants: between messages a reader holds no memory. It allocates only for bytes that have come.
 * Threads: one at a time for each reader.
 */
#ifndef CHASSIS_WEBSOCKET_FRAMES_H
#define CHASSIS_WEBSOCKET_FRAMES_H

#include <chassis/buf.h>

/* The opcodes, and a further result of reading. */
enum ws_kind {
    WS_NONE = 0, /* on the wire: a continuation */
    WS_TEXT = 1,
    WS_BINARY = 2,
    WS_CLOSE = 8,
    WS_PING = 9,
    WS_PONG = 10,
    WS_FAULT = 16, /* the connection must be failed */
};

enum ws_code {
    WS_NORMAL = 1000,
    WS_GOING_AWAY = 1001,
    WS_PROTOCOL_ERROR = 1002,
    WS_UNSUPPORTED_DATA = 1003,
    WS_NO_CODE = 1005,
    WS_ABNORMAL = 1006,
    WS_INVALID_DATA = 1007,
    WS_POLICY_VIOLATION = 1008,
    WS_TOO_BIG = 1009,
    WS_INTERNAL_ERROR = 1011,
    WS_TRY_AGAIN_LATER = 1013,
};

enum { WS_HEAD_BYTES_MAX = 10, WS_CONTROL_BYTES_MAX = 125 };

/* Zeroed at first, but for the limit. */
struct ws_reader {
    size_t message_bytes_max;
    struct wslay_frame_context *parser;  /* NULL while it would hold nothing */
    struct chassis_view input;           /* during ws_read */
    size_t buffered_bytes;               /* that the parser has taken and not yet returned */
    size_t frame_bytes_left;             /* 0 = between frames */
    bool is_final;                       /* that frame ends its message */
    uint8_t mask[4];                     /* of its next bytes, if those bypass the parser */
    enum ws_kind kind;                   /* of the unfinished message */
    struct chassis_buf message, control; /* a control frame may come between two fragments */
    size_t valid_bytes;                  /* of a text */
};

struct ws_event {
    enum ws_kind kind;
    unsigned code;           /* of WS_CLOSE and WS_FAULT */
    const char *why;         /* of WS_FAULT */
    struct chassis_buf data; /* the caller's; never NULL for a message */
};

/* Reads up to the next event, and takes bytes from the front of `in`. WS_NONE: all are used. Further
 * events may follow without further bytes. After WS_CLOSE and WS_FAULT only ws_reader_fini may. */
struct ws_event ws_read(struct ws_reader *reader, struct chassis_view *in);
void ws_reader_fini(struct ws_reader *reader);

/* Writes the head of a whole, unmasked message. Returns its length. */
size_t ws_write_head(enum ws_kind kind, uint64_t len, uint8_t *out);
/* Whether a Close frame may carry this code. */
bool ws_is_valid_code(unsigned code);
/* The length of the longest prefix that is UTF-8. NUL is a character. */
size_t ws_measure_utf8(struct chassis_view text);

#endif
