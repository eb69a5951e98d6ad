/* The frames of draft/site/v1/link.proto as bytes, without protobuf-c.
 *
 * Invariants: no input makes a reader go out of bounds, or allocate more than a frame.
 * Threads: any. Ownership: what is read borrows from the input.
 */
#ifndef CAT_SITES_LINK_FRAME_H
#define CAT_SITES_LINK_FRAME_H

#include "base/wire.h"
#include "catalyst/sites/link/marks.h"

enum {
    CAT_LINK_VERSION = 1,
    CAT_FRAME_MAX = 16 << 10,
    CAT_FRAME_DATA_MAX = CAT_FRAME_MAX - 128, /* leaves room for all other fields */
    CAT_LINK_WINDOW = 256 << 10,
    CAT_LINK_EVENT_MAX = 1088 << 10,
};

/* The numbers of the fields, message by message. */
enum cat_frame_kind {
    FRAME_HELLO = 1,
    FRAME_GOODBYE,
    FRAME_PING,
    FRAME_RESUME,
    FRAME_EVENTS,
    FRAME_STORED,
    FRAME_PIECE, /* plus the kind of its message */
    FRAME_DEFLATED = 11,
    FRAME_TUNNEL,
};
enum { DEFLATED_FRAME = 1 };
enum {
    HELLO_VERSION = 1,
    HELLO_INSTANCE,
    HELLO_TIME,
    HELLO_ROUTES,
    HELLO_DIGEST,
    HELLO_BYTES,
    HELLO_EARLIER,
    HELLO_TUNNELS
};
enum { ROUTE_STREAM = 1, ROUTE_UP, ROUTE_SETTINGS };
enum { GOODBYE_REASON = 1 };
enum { PING_ANSWER = 1, PING_TIME };
enum { FLOW_STREAM = 1, FLOW_ROUND }; /* of the next three */
enum { RESUME_MARKS = 3, RESUME_PARTIAL, RESUME_PARTIAL_BYTES };
enum { EVENTS_EPOCH = 3, EVENTS_AFTER, EVENTS_ENTRIES };
enum { STORED_SEQUENCE = 3, STORED_BYTES, STORED_REFUSAL, STORED_LOST };
enum { MARK_EPOCH = 1, MARK_SEQUENCE };
enum {
    ENTRY_STEP = 1,
    ENTRY_EVENT,
    ENTRY_SIZE,
    ENTRY_OFFSET,
    ENTRY_LOST,
    ENTRY_SHIFT,
    ENTRY_TIMELESS,
    ENTRY_LAG,
    ENTRY_TIME_LAG
};
enum { PIECE_DATA = 1, PIECE_SIZE, PIECE_OFFSET, PIECE_DIGEST };
enum { TUNNEL_ID = 1, TUNNEL_TARGET, TUNNEL_DATA, TUNNEL_TAKEN, TUNNEL_EOF, TUNNEL_END };

enum { CAT_FIELDS_MAX = 10 };
/* The fields of a message by their numbers. Of a repeated one only the last is here. */
struct cat_fields {
    struct chassis_view message;
    uint64_t number[CAT_FIELDS_MAX];
    struct chassis_view bytes[CAT_FIELDS_MAX];
};
bool cat_fields_read(struct chassis_view message, struct cat_fields *ret_fields);
/* The next message of a repeated field. False at the end, or with `reader->bad`. */
bool cat_fields_next(struct chassis_reader *reader, uint32_t number, struct cat_fields *ret_fields);

struct cat_frame {
    uint32_t kind; /* may be unknown; `fields` are empty then */
    struct cat_fields fields;
};
/* Takes a frame from the front of `rest`. Returns 1, or 0 if it is not complete, or
 * CHASSIS_MALFORMED. A length past the limit is refused before the frame has arrived. */
int cat_frame_next(struct chassis_view *rest, struct cat_frame *ret_frame,
                   struct chassis_error *err);

/* Appends a frame whose message is `head` followed by `tail`. Returns the size of that message. */
size_t cat_frame_append(struct chassis_buf *out, uint32_t kind, struct chassis_view head,
                        struct chassis_view tail);
/* Compresses the frame that `out` has from `at` on, if that makes it shorter. */
void cat_frame_deflate(struct chassis_buf *out, size_t at);
/* The Events that a Deflated stands for; they borrow from `room`. CHASSIS_MALFORMED. */
int cat_frame_inflate(const struct cat_fields *deflated, struct chassis_buf *room,
                      struct cat_frame *ret_frame, struct chassis_error *err);
void cat_mark_append(struct chassis_buf *out, uint32_t number, struct cat_link_mark mark);
static inline struct cat_link_mark cat_mark_of(const struct cat_fields *mark)
{
    return (struct cat_link_mark){mark->number[MARK_EPOCH], mark->number[MARK_SEQUENCE]};
}
/* Copies a peer's text, cut to fit and made printable. */
void cat_frame_text(struct chassis_view text, char *out, size_t size);

#endif
