/* The messages of the owner, cut into pieces and put together again. */
#include "base/siphash.h"
#include "catalyst/sites/link/internal.h"

enum { QUEUED_MAX = 2 << 20 };

struct message {
    struct chassis_list link;
    size_t len, sent;
    uint64_t digest;
    uint8_t bytes[];
};

static bool goes_up(enum cat_link_kind kind)
{
    return kind == CAT_LINK_ANSWER || kind == CAT_LINK_REPORT;
}

static uint64_t digest_of(struct chassis_view bytes)
{
    static const uint8_t key[16];
    uint64_t hash[2];
    chassis_siphash(key, &bytes, 1, hash);
    return hash[0] | 1;
}

int cat_links_send(struct cat_links *all, const char *name, enum cat_link_kind kind,
                   struct chassis_view bytes, struct chassis_error *err)
{
    const struct cat_peer *peer = cat_named_find(&all->peers, chassis_view_str(name));
    struct cat_link *link = peer != NULL ? peer->link : NULL;
    CHASSIS_ASSERT(goes_up(kind) != all->o.centre);
    if (link == NULL) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "'%s' is not connected", name);
    }
    if (bytes.len > CAT_LINK_MESSAGE_MAX) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE, "a message of %zu bytes, at most %d",
                                 bytes.len, CAT_LINK_MESSAGE_MAX);
    }
    if (link->message_bytes >= QUEUED_MAX) {
        return chassis_error_set(err, CHASSIS_BUSY, "%zu bytes wait to be sent to '%s'",
                                 link->message_bytes, name);
    }
    struct message *m = chassis_base_alloc(sizeof *m + bytes.len);
    *m = (struct message){.len = bytes.len};
    if (bytes.len != 0) {
        memcpy(m->bytes, bytes.data, bytes.len);
    }
    if (kind == CAT_LINK_RECORDS) {
        m->digest = bytes.len > CAT_FRAME_DATA_MAX ? digest_of(bytes) : 0;
        bool continues = m->digest != 0 && m->digest == link->records_digest;
        m->sent = continues && link->records_bytes < m->len ? (size_t)link->records_bytes : 0;
        link->records_digest = 0;
    }
    if (kind == CAT_LINK_CALL) { /* for the answer to an earlier one */
        cat_budget_refund(link->peer, CAT_LINK_MESSAGE_MAX);
    }
    chassis_list_append(&link->messages[kind], &m->link);
    link->message_bytes += sizeof *m + m->len;
    cat_link_wake(link);
    return 0;
}

static void message_free(struct cat_link *link, struct message *m)
{
    link->message_bytes -= sizeof *m + m->len;
    chassis_list_remove(&m->link);
    free(m);
}

bool cat_messages_append(struct cat_link *link, struct chassis_buf *out)
{
    unsigned kind = 0;
    while (kind < CAT_LINK_KINDS && chassis_list_empty(&link->messages[kind])) {
        kind++;
    }
    if (kind == CAT_LINK_KINDS) {
        return false;
    }
    struct message *m = chassis_list_entry(link->messages[kind].next, struct message, link);
    struct chassis_buf *head = &link->all->head;
    size_t n = MIN(m->len - m->sent, CAT_FRAME_DATA_MAX);
    chassis_buf_clear(head);
    wire_append_nonzero(head, PIECE_SIZE, m->len);
    wire_append_nonzero(head, PIECE_OFFSET, m->sent);
    wire_append_nonzero(head, PIECE_DIGEST, m->digest);
    wire_append_tag(head, PIECE_DATA, WIRE_BYTES);
    chassis_buf_append_varint(head, n);
    cat_frame_append(out, FRAME_PIECE + kind, chassis_buf_view(head),
                     chassis_view(m->bytes + m->sent, n));
    m->sent += n;
    if (m->sent == m->len) {
        message_free(link, m);
    }
    return true;
}

static struct chassis_buf take(struct cat_links *all, struct cat_partial *partial)
{
    all->memory -= partial->bytes.len;
    partial->digest = 0;
    return chassis_buf_move(&partial->bytes);
}

static void forget(struct cat_links *all, struct cat_partial *partial)
{
    struct chassis_buf bytes = take(all, partial);
    chassis_buf_fini(&bytes);
}

static void deliver(struct cat_link *link, enum cat_link_kind kind, struct chassis_view bytes)
{
    const struct cat_links_options *o = &link->all->o;
    cat_budget_charge(link->peer, kind == CAT_LINK_REPORT ? COST_REPORT : 0);
    if (o->ops->message != NULL) {
        o->ops->message(o->data, link->peer->named.name, kind, bytes);
    }
}

int cat_messages_received(struct cat_link *link, enum cat_link_kind kind,
                          const struct cat_fields *piece, struct chassis_error *err)
{
    struct cat_links *all = link->all;
    struct cat_partial *partial = kind == CAT_LINK_RECORDS ? &all->records : &link->partials[kind];
    struct chassis_view data = piece->bytes[PIECE_DATA];
    uint64_t size = piece->number[PIECE_SIZE], offset = piece->number[PIECE_OFFSET];
    if (goes_up(kind) != all->o.centre) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                                 "a message travels in the wrong direction");
    }
    bool follows = offset == 0 ||
                   (offset == partial->bytes.len && piece->number[PIECE_DIGEST] == partial->digest);
    if (offset == 0 || !follows) {
        forget(all, partial);
    }
    if (!follows || size > CAT_LINK_MESSAGE_MAX || offset + data.len > size) {
        return chassis_error_set(err, CHASSIS_MALFORMED,
                                 "a piece does not fit its message of at most %d bytes",
                                 CAT_LINK_MESSAGE_MAX);
    }
    if (data.len == size) {
        deliver(link, kind, data);
        return 0;
    }
    if (!cat_links_make_room(all, data.len)) {
        return chassis_error_set(err, CHASSIS_BUSY, "there is no memory for a message now");
    }
    chassis_buf_append_view(&partial->bytes, data);
    partial->digest = piece->number[PIECE_DIGEST];
    all->memory += data.len;
    if (partial->bytes.len == size) {
        struct chassis_buf whole = take(all, partial);
        deliver(link, kind, chassis_buf_view(&whole));
        chassis_buf_fini(&whole);
    }
    return 0;
}

void cat_messages_drop(struct cat_link *link)
{
    for (unsigned kind = 0; kind < CAT_LINK_KINDS; kind++) {
        chassis_list_foreach_safe (item, &link->messages[kind]) {
            message_free(link, chassis_list_entry(item, struct message, link));
        }
        forget(link->all, &link->partials[kind]);
    }
}
