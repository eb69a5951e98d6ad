#include "consensus/peers/peer.h"

#include <stdlib.h>

#include "base/assert.h"
#include "consensus/log.h"
#include "consensus/space.h"

enum { REPEAT_BYTES_MAX = 64 << 10 }; /* so much may be sent again with every heartbeat */

struct peer_frame {
    struct peer_frame *next;
    struct chassis_buf data;
};

struct peer *peer_find(struct chassis_consensus *n, uint64_t id)
{
    peer_foreach (p, n) {
        if (p->member->id == id) {
            return p;
        }
    }
    return NULL;
}

void peer_drop_queue(struct peer *p)
{
    while (p->first != NULL) {
        struct peer_frame *f = p->first;
        p->first = f->next;
        chassis_buf_fini(&f->data);
        free(f);
    }
    p->last = &p->first;
    chassis_buf_clear(&p->open);
    p->queued_bytes = 0;
    p->append = (struct sent_append){0};
}

void peer_fini(struct chassis_consensus *n)
{
    peer_foreach (p, n) {
        peer_drop_queue(p);
        chassis_buf_fini(&p->open);
    }
}

static void seal_open(struct peer *p)
{
    if (p->open.len == 0) {
        return;
    }
    struct peer_frame *f = chassis_base_zalloc(sizeof *f);
    frame_seal(&p->open);
    p->queued_bytes += p->open.len;
    f->data = chassis_buf_move(&p->open);
    *p->last = f;
    p->last = &f->next;
}

/* The frame to write into; NULL if the peer cannot take more. */
static struct chassis_buf *open_frame(struct chassis_consensus *n, struct peer *p)
{
    if (!p->up || p->queued_bytes + p->open.len > NODE_PEER_QUEUE_BYTES) {
        p->dropped++;
        chassis_counter_add(n->metrics.dropped, 1);
        return NULL;
    }
    if (p->open.len >= FRAME_SOFT_MAX || frame_count(&p->open) >= FRAME_MESSAGES_MAX) {
        seal_open(p);
    }
    if (p->open.len == 0) {
        frame_begin(&p->open);
    }
    return &p->open;
}

bool peer_send(struct chassis_consensus *n, uint64_t id, const struct frame_message *m)
{
    struct peer *p = peer_find(n, id);
    bool may = p != NULL && id != n->identity.id && (!p->refused || m->type == FRAME_ABOUT);
    if (may && m->body.len > FRAME_BYTES_MAX / 2) { /* it might not fit behind others */
        seal_open(p);
    }
    struct chassis_buf *frame = may ? open_frame(n, p) : NULL;
    if (frame == NULL) {
        return false;
    }
    frame_append(frame, m);
    node_schedule(n);
    return true;
}

void peer_flush(struct chassis_consensus *n)
{
    peer_foreach (p, n) {
        seal_open(p);
        while (p->up && p->first != NULL) {
            struct peer_frame *f = p->first;
            size_t len = f->data.len;
            if (n->o.transport->ops->send(n->o.transport, p->member->id, &f->data) != 0) {
                break; /* writable or down will follow */
            }
            p->queued_bytes -= len;
            p->first = f->next;
            if (p->first == NULL) {
                p->last = &p->first;
            }
            chassis_buf_fini(&f->data);
            free(f);
        }
    }
}

/* --- raft messages out ------------------------------------------------------------------------- */

struct entries_out {
    struct chassis_buf *frame;
    uint64_t last, last_term;
    uint32_t count;
    uint32_t most;
};

static int put_record(const struct chassis_journal_record *record, void *data)
{
    struct entries_out *o = data;
    struct frame_entry e = {record->term, (uint8_t)record->type, record->payload};
    if (o->count == o->most) {
        return 1;
    }
    frame_append_entry(o->frame, &e);
    o->last = record->index;
    o->last_term = record->term;
    return ++o->count == o->most;
}

enum append_size { APPEND_ALL, APPEND_ONE_MESSAGE, APPEND_NO_ENTRIES };

/* While libraft probes a follower, it repeats all unconfirmed entries with every heartbeat. If that
 * follower's disk is full or slow, this would take all of the leader's time. A probe is known by
 * beginning where the last append did, with nothing confirmed since. */
static enum append_size plan_append(struct chassis_consensus *n, struct peer *p,
                                    const struct raft_append_entries *a)
{
    struct sent_append *last = &p->append;
    raft_index match = 0;
    if (a->n_entries == 0 || raft_match_index(&n->raft, p->member->id, &match) != 0) {
        return APPEND_ALL;
    }
    bool repeated = last->bytes > REPEAT_BYTES_MAX && last->term == a->term &&
                    last->prev == a->prev_log_index && last->match == match;
    uint64_t now = node_now(n);
    if (repeated && now - last->at_ns < n->o.election_ms * CHASSIS_NS_PER_MS) {
        return APPEND_NO_ENTRIES;
    }
    *last =
        (struct sent_append){a->term, a->prev_log_index, match, now, repeated ? last->bytes : 0};
    return repeated ? APPEND_ONE_MESSAGE : APPEND_ALL;
}

/* Reads the entries from the journal and splits them into messages by size. Entries that are no
 * longer readable are dropped. libraft notices that from the answers. */
static void send_append(struct chassis_consensus *n, const struct raft_message *m)
{
    const struct raft_append_entries *a = &m->append_entries;
    struct peer *p = peer_find(n, m->server_id);
    uint64_t prev = a->prev_log_index, prev_term = a->prev_log_term;
    if (p == NULL || p->refused) {
        return;
    }
    enum append_size size = plan_append(n, p, a);
    uint32_t left = size != APPEND_NO_ENTRIES ? a->n_entries : 0;
    do {
        struct chassis_buf *frame = open_frame(n, p);
        if (frame == NULL) {
            return;
        }
        struct frame_message out = {.type = FRAME_APPEND,
                                    .version = a->version,
                                    .term = a->term,
                                    .index = prev,
                                    .index_term = prev_term,
                                    .commit = a->leader_commit};
        struct entries_out o = {frame, prev, prev_term, 0,
                                left < FRAME_ENTRIES_MAX ? left : FRAME_ENTRIES_MAX};
        size_t before = frame->len;
        unsigned count_before = frame_count(frame);
        size_t begin = frame_append_begin(frame, &out);
        int rc = 0;
        if (left != 0) {
            rc = chassis_journal_read_whole(n->journal, n->log_stream, prev + 1, FRAME_SOFT_MAX,
                                            put_record, &o, NULL);
        }
        if (left != 0 && o.count == 0) {
            chassis_log_debug(n->log, "entries for a peer are not readable",
                              chassis_f_u64("index", prev + 1), chassis_f_i64("code", rc));
            frame->len = before; /* remove the partial message */
            chassis_put_le16(frame->data + 2, (uint16_t)count_before);
            return;
        }
        frame_append_end(frame, begin, o.count);
        p->sent_ns = a->leader_commit > p->commit_sent ? node_now(n) : p->sent_ns;
        p->commit_sent = a->leader_commit;
        p->append.bytes += size == APPEND_ALL && o.count != 0 ? frame->len - before : 0;
        left -= o.count;
        prev = o.last;
        prev_term = o.last_term;
    } while (left != 0 && size == APPEND_ALL);
    node_schedule(n);
}

static void send_install(struct chassis_consensus *n, const struct raft_message *m)
{
    const struct raft_install_snapshot *s = &m->install_snapshot;
    struct frame_message out = {.type = FRAME_INSTALL,
                                .version = s->version,
                                .term = s->term,
                                .index = n->checkpoint_index,
                                .index_term = n->checkpoint_term,
                                .body = chassis_buf_view(&n->checkpoint_conf)};
    if (s->last_index == n->checkpoint_index) {
        peer_send(n, m->server_id, &out);
    }
}

void peer_send_raft(struct chassis_consensus *n, const struct raft_message *m)
{
    struct frame_message out = {0};
    switch (m->type) {
    case RAFT_APPEND_ENTRIES:
        send_append(n, m);
        return;
    case RAFT_INSTALL_SNAPSHOT:
        send_install(n, m);
        return;
    case RAFT_APPEND_ENTRIES_RESULT: {
        const struct raft_append_entries_result *r = &m->append_entries_result;
        out = (struct frame_message){.type = FRAME_APPEND_RESULT,
                                     .version = r->version,
                                     .term = r->term,
                                     .rejected = r->rejected,
                                     .index = r->last_log_index,
                                     .features = r->features,
                                     .capacity = r->capacity};
        if (space_reported(n) != CHASSIS_ROOM_ENOUGH) {
            out.capacity = NODE_CAPACITY_STORE_LOW;
            out.features |= space_reported(n) == CHASSIS_ROOM_FULL ? NODE_FEATURE_STORE_FULL : 0;
        }
        break;
    }
    case RAFT_REQUEST_VOTE: {
        const struct raft_request_vote *v = &m->request_vote;
        out = (struct frame_message){.type = FRAME_VOTE,
                                     .version = v->version,
                                     .term = v->term,
                                     .index = v->last_log_index,
                                     .index_term = v->last_log_term,
                                     .disrupt = v->disrupt_leader,
                                     .pre_vote = v->pre_vote};
        break;
    }
    case RAFT_REQUEST_VOTE_RESULT: {
        const struct raft_request_vote_result *r = &m->request_vote_result;
        out = (struct frame_message){.type = FRAME_VOTE_RESULT,
                                     .version = r->version,
                                     .term = r->term,
                                     .granted = r->vote_granted,
                                     .pre_vote = r->pre_vote,
                                     .features = r->features,
                                     .capacity = r->capacity};
        break;
    }
    case RAFT_TIMEOUT_NOW: {
        const struct raft_timeout_now *t = &m->timeout_now;
        out = (struct frame_message){.type = FRAME_TIMEOUT_NOW,
                                     .version = t->version,
                                     .term = t->term,
                                     .index = t->last_log_index,
                                     .index_term = t->last_log_term};
        break;
    }
    }
    peer_send(n, m->server_id, &out);
}

void peer_want_commit(struct chassis_consensus *n, uint64_t id, uint64_t index)
{
    struct peer *p = peer_find(n, id);
    if (p != NULL && index > p->commit_asked) {
        p->commit_asked = index;
    }
}

/* A follower learns the commit index with the next entries. Without entries, an empty append is
 * sent, anchored at a matching index. It is sent at once if a forwarded command or a read waits
 * there, else NODE_DELAY_MS after the follower last got a new commit index. */
static void send_commit(struct chassis_consensus *n, struct peer *p, uint64_t now)
{
    raft_index match = 0;
    if (p->member->id == n->identity.id || !p->up || p->commit_sent >= n->commit ||
        raft_match_index(&n->raft, p->member->id, &match) != 0 || match < n->commit) {
        return; /* a lagging follower gets the commit index with its entries */
    }
    uint64_t due = p->sent_ns + NODE_DELAY_MS * CHASSIS_NS_PER_MS;
    if (p->commit_asked <= p->commit_sent && now < due) {
        node_schedule_after(n, due - now);
        return;
    }
    struct frame_message out = {.type = FRAME_APPEND,
                                .term = n->term,
                                .index = match,
                                .index_term = log_term(n, match),
                                .commit = n->commit};
    if (out.index_term != 0 && peer_send(n, p->member->id, &out)) {
        p->commit_sent = n->commit;
        p->sent_ns = now;
    }
}

void peer_send_commit(struct chassis_consensus *n)
{
    uint64_t now = node_now(n);
    if (n->role != RAFT_LEADER || !n->raft_open) {
        return;
    }
    peer_foreach (p, n) {
        send_commit(n, p, now);
    }
}
