#include "consensus/records.h"

#include <stdlib.h>

#include "base/assert.h"
#include "consensus/clocks.h"
#include "consensus/core.h"
#include "consensus/peers/peer.h"
#include "consensus/space.h"
#include "consensus/space_text.h"
#include "journal/damage.h"

enum { SHORT_LOG_DIVISOR = 16 };

struct chassis_journal *chassis_consensus_journal(struct chassis_consensus *n)
{
    return n->journal;
}

static size_t prefix_of(const struct chassis_journal_record *entry)
{
    return entry->type == RAFT_COMMAND && envelope_has_records(entry->payload)
               ? CHASSIS_RECORDS_PREFIX
               : 0;
}

struct chassis_view chassis_consensus_operations(const struct chassis_journal_record *entry)
{
    size_t prefix = prefix_of(entry);
    return prefix != 0 ? chassis_view(entry->payload.data + prefix, entry->payload.len - prefix)
                       : chassis_view(NULL, 0);
}

void chassis_consensus_wake(struct chassis_consensus *n)
{
    node_schedule(n);
}

/* --- checkpoints ------------------------------------------------------------------------------- */

/* An entry up to the checkpoint was committed exactly if it is not behind the last applied one of its
 * term, because one leader made all entries of a term in order. */
static enum chassis_journal_verdict verdict(void *data, uint64_t index, uint64_t term)
{
    struct chassis_consensus *n = data;
    const struct chassis_consensus_records *r = n->o.records;
    if (index > n->checkpoint_index) {
        return term < n->checkpoint_term ? CHASSIS_JOURNAL_REPLACED : CHASSIS_JOURNAL_UNDECIDED;
    }
    if (r->injected & (n->started ? CHASSIS_RECORDS_INSTALL_CUTS : CHASSIS_RECORDS_NO_TERMS)) {
        return n->started ? CHASSIS_JOURNAL_REPLACED : CHASSIS_JOURNAL_COMMITTED;
    }
    if (term != n->streams.term) {
        struct chassis_store *store = chassis_consensus_store_acquire(n);
        n->streams.term = term;
        n->streams.term_end = r->term_end(r->data, store, term);
        chassis_consensus_store_release(n, store);
    }
    return index <= n->streams.term_end ? CHASSIS_JOURNAL_COMMITTED : CHASSIS_JOURNAL_REPLACED;
}

void records_journal_options(struct chassis_consensus *n, struct chassis_journal_options *o)
{
    const struct chassis_consensus_records *r = n->o.records;
    if (r == NULL) {
        return;
    }
    n->streams.log = (struct chassis_journal_raft_log){
        .stream = r->log_stream,
        .prefix = prefix_of,
        .verdict = verdict,
        .data = n,
        .checkpoint_index = n->checkpoint_index,
        .trailing_bytes = n->o.trailing_bytes,
        .must_exist = n->checkpoint_index != 0,
        .records_stay = (r->injected & CHASSIS_RECORDS_STAY) != 0,
    };
    o->raft_log = &n->streams.log;
    o->keeps_holes = true;
    o->directory = r->journal.directory;
    o->cache_bytes_per_stream = r->journal.cache_bytes_per_stream;
    o->live_percent = r->journal.live_percent;
    o->scrub_interval_ms = r->journal.scrub_interval_ms;
    o->refusal_bytes = n->o.reserve_bytes;
    /* The journal wants its reserve and a segment. The node must refuse well before that. */
    o->reserve_bytes = n->o.reserve_bytes > n->o.segment_bytes
                           ? (n->o.reserve_bytes - n->o.segment_bytes + 1) / 2
                           : 1;
}

static bool expects_new_member(const struct chassis_consensus *n)
{
    peer_foreach (p, n) {
        if (p->member->unstarted) {
            return true;
        }
    }
    return false;
}

/* The leader's loop sends the log, at any rate. So the log is kept short for a new member, which
 * then fetches the records from the followers, at the copy rate. */
static uint64_t trailing_bytes(const struct chassis_consensus *n)
{
    return n->o.trailing_bytes / (expects_new_member(n) ? SHORT_LOG_DIVISOR : 1);
}

uint64_t records_trailing(struct chassis_consensus *n, uint64_t checkpoint_index)
{
    uint64_t from = chassis_journal_log_within(n->journal, trailing_bytes(n));
    uint64_t damaged = chassis_journal_damaged_log(n->journal);
    from = from > damaged ? from : damaged + 1;
    uint64_t keep = from <= checkpoint_index ? checkpoint_index - from + 1 : 1;
    return n->space.disk != CHASSIS_ROOM_ENOUGH ? 1
           : keep < n->o.trailing_entries       ? keep
                                                : n->o.trailing_entries;
}

bool records_need_checkpoint(struct chassis_consensus *n)
{
    if (n->o.records == NULL) {
        return false;
    }
    uint64_t damaged = chassis_journal_damaged_log(n->journal);
    return (damaged != 0 && n->applied >= damaged) ||
           (expects_new_member(n) &&
            chassis_journal_log_within(n->journal, 2 * trailing_bytes(n)) >
                chassis_journal_stream(n->journal, n->log_stream).first_index);
}

void records_restored(struct chassis_consensus *n)
{
    const struct chassis_consensus_records *r = n->o.records;
    if (r == NULL) {
        return;
    }
    uint64_t keep = records_trailing(n, n->checkpoint_index);
    if (n->checkpoint_index > keep) {
        chassis_journal_trim(n->journal, n->log_stream, n->checkpoint_index - keep);
    }
    if (chassis_journal_log_within(n->journal, n->o.checkpoint_bytes) > n->checkpoint_index + 1) {
        n->streams.bytes_put -= n->o.checkpoint_bytes; /* a start counts only the headers */
    }
    n->streams.term = 0; /* its row changes from now on */
    n->streams.seen = n->checkpoint_index;
    struct chassis_store *store = chassis_consensus_store_acquire(n);
    r->restored(r->data, store, n->checkpoint_index);
    chassis_consensus_store_release(n, store);
}

/* --- iterations -------------------------------------------------------------------------------- */

void records_iterate(struct chassis_consensus *n)
{
    const struct chassis_consensus_records *r = n->o.records;
    if (r == NULL) {
        return;
    }
    uint64_t committed = n->commit < n->durable ? n->commit : n->durable;
    struct chassis_records_state state = {
        .committed = n->installing.index == 0 && !n->apply_held ? committed : 0,
        .durable = n->durable,
        .leader = n->leader,
        .term = n->term,
        .leads = n->role == RAFT_LEADER,
        .handing_over = !chassis_list_empty(&n->transfers),
        .closing = n->closing,
    };
    n->streams.seen = r->iterate(r->data, &state);
    uint64_t put = chassis_journal_bytes_put(n->journal);
    n->log_bytes += put - n->streams.bytes_put;
    n->streams.bytes_put = put;
}

bool records_released(struct chassis_consensus *n)
{
    return n->o.records == NULL || n->o.records->hand_over(n->o.records->data) || node_stalled(n);
}

/* --- appending --------------------------------------------------------------------------------- */

/* An entry that most disks cannot take would block the trims behind it. With `soon`, a node that is
 * making room counts as one that has it. */
static bool majority_has_room(struct chassis_consensus *n, enum chassis_room least, bool soon)
{
    const struct raft_configuration *c = &n->raft.configuration;
    unsigned voters = 0, low = 0;
    for (unsigned i = 0; i < c->n; i++) {
        const struct peer *p = peer_find(n, c->servers[i].id);
        bool votes = c->servers[i].role == RAFT_VOTER;
        voters += votes;
        low += votes && p != NULL && p->up && p->health.disk > least &&
               !(soon && p->health.reclaim != RECLAIM_NONE);
    }
    return voters - low > voters / 2;
}

int chassis_consensus_admit(struct chassis_consensus *n, bool urgent, struct chassis_error *err)
{
    if (urgent) {
        return 0;
    }
    if (n->space.disk == CHASSIS_ROOM_ENOUGH) {
        return majority_has_room(n, CHASSIS_ROOM_ENOUGH, false) &&
                       space_find_majority(n) == ACCEPTS_ALL
                   ? 0
                   : chassis_error_set(err, CHASSIS_NO_SPACE, "%s", space_explain_refusal(n));
    }
    if (n->health.worse_off.waiting && !space_expects_room(n)) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                 "the disk of this node is nearly full: another node takes over");
    }
    return chassis_error_set(err, CHASSIS_NO_SPACE, "%s", space_explain_refusal(n));
}

bool chassis_consensus_reclaims_room(struct chassis_consensus *n)
{
    if (n->space.disk != CHASSIS_ROOM_ENOUGH) {
        return space_expects_room(n);
    }
    return majority_has_room(n, CHASSIS_ROOM_ENOUGH, true) &&
           (space_find_majority(n) == ACCEPTS_ALL || space_full_voter_makes_room(n));
}

bool chassis_consensus_is_blocked(const struct chassis_consensus *n)
{
    return space_find_majority(n) == ACCEPTS_NOTHING && n->space.reclaim != RECLAIM_RUNNING &&
           !space_full_voter_makes_room(n);
}

const char *chassis_consensus_explain_refusal(struct chassis_consensus *n)
{
    return space_explain_refusal(n);
}

bool chassis_consensus_has_reserve(struct chassis_consensus *n)
{
    return n->space.disk != CHASSIS_ROOM_FULL && majority_has_room(n, CHASSIS_ROOM_LOW, false);
}

bool chassis_consensus_may_append(struct chassis_consensus *n)
{
    return n->role == RAFT_LEADER && chassis_list_empty(&n->appends) &&
           raft_transferee(&n->raft) == 0;
}

int chassis_consensus_append(struct chassis_consensus *n, struct chassis_buf *entry,
                             uint64_t *ret_index)
{
    CHASSIS_ASSERT(entry->len > CHASSIS_RECORDS_PREFIX);
    struct chassis_buf prefix = {0};
    envelope_encode(&prefix,
                    &(struct envelope){.kind = ENVELOPE_RECORDS, .time_ns = clocks_entry_time(n)});
    CHASSIS_ASSERT(prefix.len == CHASSIS_RECORDS_PREFIX);
    memcpy(entry->data, prefix.data, prefix.len);
    chassis_buf_fini(&prefix);
    struct raft_entry e = {.term = raft_current_term(&n->raft),
                           .type = RAFT_COMMAND,
                           .buf = {entry->data, entry->len},
                           .batch = entry}; /* libraft only needs it to be non-NULL */
    struct raft_event event = {.type = RAFT_SUBMIT, .submit = {.entries = &e, .n = 1}};
    if (core_step(n, &event) != 0) {
        return CHASSIS_NOT_LEADER;
    }
    *ret_index = n->last_index;
    return 0;
}

/* --- missing records --------------------------------------------------------------------------- */

bool chassis_consensus_send_range(struct chassis_consensus *n, uint64_t member, bool answer,
                                  uint64_t sequence, struct chassis_view body)
{
    struct frame_message m = {
        .type = answer ? FRAME_RANGE_ANSWER : FRAME_RANGE_ASK, .sequence = sequence, .body = body};
    return !n->closing && peer_send(n, member, &m);
}

void records_receive_range(struct chassis_consensus *n, uint64_t peer,
                           const struct frame_message *m)
{
    const struct chassis_consensus_records *r = n->o.records;
    if (r != NULL && !n->closing) {
        r->range(r->data, peer, m->type == FRAME_RANGE_ANSWER, m->sequence, m->body);
    }
}
