#include "consensus/core.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/prng.h"
#include "consensus/clocks.h"
#include "consensus/members/configuration.h"
#include "consensus/log.h"
#include "consensus/peers/peer.h"

enum { SLOT_FORMAT = 1, CAPACITY_UNUSED = 1024 };

/* --- memory: libraft must never see an allocation fail ----------------------------------------- */

static void *heap_malloc(void *data, size_t size)
{
    return chassis_base_alloc(size != 0 ? size : 1);
}
static void heap_free(void *data, void *ptr)
{
    free(ptr);
}
static void *heap_calloc(void *data, size_t n, size_t size)
{
    return chassis_base_zalloc(n * size != 0 ? n * size : 1);
}
static void *heap_realloc(void *data, void *ptr, size_t size)
{
    return chassis_base_realloc(ptr, size);
}
static void *heap_aligned_alloc(void *data, size_t alignment, size_t size)
{
    void *ptr = aligned_alloc(alignment, size);
    CHASSIS_ASSERT(ptr != NULL);
    return ptr;
}
static void heap_aligned_free(void *data, size_t alignment, void *ptr)
{
    free(ptr);
}
static struct raft_heap heap = {
    .malloc = heap_malloc,
    .free = heap_free,
    .calloc = heap_calloc,
    .realloc = heap_realloc,
    .aligned_alloc = heap_aligned_alloc,
    .aligned_free = heap_aligned_free,
};
static pthread_once_t heap_once = PTHREAD_ONCE_INIT;
static void heap_install(void)
{
    raft_heap_set(&heap);
}

/* --- term and vote ----------------------------------------------------------------------------- */

int core_write_term(struct chassis_slots *slots, uint64_t term, uint64_t vote,
                    struct chassis_error *err)
{
    uint8_t value[17] = {SLOT_FORMAT};
    chassis_put_le64(value + 1, term);
    chassis_put_le64(value + 9, vote);
    return chassis_slots_write(slots, chassis_view(value, sizeof value), err);
}

static void write_term(struct chassis_consensus *n)
{
    struct chassis_error err = {0};
    if (n->o.injected & CHASSIS_INJECTED_FORGOTTEN_VOTE) {
        return;
    }
    if (core_write_term(n->slots, raft_current_term(&n->raft), raft_voted_for(&n->raft), &err) !=
        0) {
        node_fatal(n, "cannot make term and vote durable", &err);
    }
}

static int read_term(struct chassis_consensus *n, struct chassis_view value, uint64_t *ret_term,
                     uint64_t *ret_vote, struct chassis_error *err)
{
    if (value.len == 0) {
        *ret_term = *ret_vote = 0;
        return 0;
    }
    if (value.len != 17 || value.data[0] != SLOT_FORMAT) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "'%s/term' has format %u, this program knows %d", n->directory,
                                 value.data[0], SLOT_FORMAT);
    }
    *ret_term = chassis_get_le64(value.data + 1);
    *ret_vote = chassis_get_le64(value.data + 9);
    return 0;
}

/* --- obligations ------------------------------------------------------------------------------- */

static void leader_changed(struct chassis_consensus *n)
{
    raft_id id;
    const char *address;
    raft_leader(&n->raft, &id, &address);
    uint64_t term = raft_current_term(&n->raft);
    if (id == n->leader && term == n->term) {
        return;
    }
    n->leader = id;
    n->term = term;
    chassis_log_info(n->log, id != 0 ? "leader known" : "no leader known",
                     chassis_f_u64("leader", id), chassis_f_u64("term", term));
    n->leader_changed = true;
}

static void state_changed(struct chassis_consensus *n)
{
    enum raft_state was = n->role;
    n->role = raft_state(&n->raft);
    if (n->role == RAFT_LEADER) {
        /* The barrier, if any, is already in the log. Earlier leaders may have committed entries up
         * to here, so reads must wait for this index (Raft dissertation, 6.4). */
        n->read_floor = raft_last_index(&n->raft);
        n->elected_ns = node_now(n);
        peer_foreach (p, n) {
            p->commit_sent = p->commit_asked = 0;
        }
    }
    if (n->role == RAFT_CANDIDATE && was != RAFT_CANDIDATE) {
        chassis_counter_add(n->metrics.elections, 1);
    }
    chassis_log_debug(n->log, "role changed", chassis_f_str("role", raft_state_name((int)n->role)),
                      chassis_f_u64("term", raft_current_term(&n->raft)));
}

static void arm_timer(struct chassis_consensus *n)
{
    uint64_t due = (uint64_t)raft_timeout(&n->raft) * CHASSIS_NS_PER_MS, now = node_now(n);
    chassis_post_after(n->o.loop, &n->raft_timer, due > now ? due - now : 1);
}

static void meet_obligations(struct chassis_consensus *n, struct raft_update *u)
{
    if (u->flags & (RAFT_UPDATE_STATE)) {
        state_changed(n);
    }
    if (u->flags & ((RAFT_UPDATE_CURRENT_TERM) | (RAFT_UPDATE_VOTED_FOR))) {
        write_term(n); /* before anything else may leave this node */
    }
    if (u->flags & (RAFT_UPDATE_ENTRIES)) {
        log_append_entries(n, u->entries.index, u->entries.batch, u->entries.n);
        clocks_appended(n, u->entries.batch, u->entries.n);
    }
    if (u->flags & (RAFT_UPDATE_MESSAGES)) {
        for (unsigned i = 0; i < u->messages.n; i++) {
            peer_send_raft(n, &u->messages.batch[i]);
        }
    }
    if (u->flags & (RAFT_UPDATE_SNAPSHOT)) {
        n->installing = u->snapshot.metadata; /* the caller, catchup.c, installs it */
        log_invalidate(n);
    }
    if (u->flags & (RAFT_UPDATE_COMMIT_INDEX)) {
        n->commit = raft_commit_index(&n->raft);
    }
    arm_timer(n); /* cheap, and libraft does not flag every change of its timeout */
}

/* After a vote against its leader, libraft would name that leader in the new term. */
static void forget_old_leader(struct chassis_consensus *n, const struct raft_event *event)
{
    if (event->type == RAFT_RECEIVE && raft_state(&n->raft) == RAFT_FOLLOWER &&
        raft_current_term(&n->raft) != n->term &&
        event->receive.message->type == RAFT_REQUEST_VOTE) {
        n->raft.follower_state.current_leader.id = 0;
    }
}

/* In its answer to an append of an earlier term, libraft leaves the last index uninitialised. The
 * sender may lead this term by now, and would take that for a confirmation. So only the term is told. */
static void clear_stale_answer(struct chassis_consensus *n, const struct raft_event *event,
                               struct raft_update *update)
{
    if (event->type != RAFT_RECEIVE || event->receive.message->type != RAFT_APPEND_ENTRIES ||
        event->receive.message->append_entries.term >= raft_current_term(&n->raft)) {
        return;
    }
    for (unsigned i = 0; i < update->messages.n; i++) {
        update->messages.batch[i].append_entries_result.rejected = 0;
        update->messages.batch[i].append_entries_result.last_log_index = 0;
    }
}

/* libraft answers a pre-vote with the term that was proposed, also if it refuses that as too low. The
 * asker would stay behind, and if only its log is long enough, nobody could be elected. */
static void tell_later_term(struct chassis_consensus *n, struct raft_update *update)
{
    for (unsigned i = 0; i < update->messages.n; i++) {
        struct raft_message *m = &update->messages.batch[i];
        if (m->type == RAFT_REQUEST_VOTE_RESULT &&
            m->request_vote_result.term < raft_current_term(&n->raft)) {
            CHASSIS_ASSERT(!m->request_vote_result.vote_granted);
            m->request_vote_result.term = raft_current_term(&n->raft);
        }
    }
}

/* A lone node has nobody to send heartbeats to, and need not wake up for them. */
static unsigned heartbeat_ms(const struct chassis_consensus *n)
{
    return node_alone(n) ? n->o.election_ms / 2 : n->o.heartbeat_ms;
}

int core_step(struct chassis_consensus *n, struct raft_event *event)
{
    struct raft_update update;
    CHASSIS_ASSERT(!n->stepping && n->raft_open);
    memset(&update, 0, sizeof update);
    n->stepping = true;
    event->time = node_now(n) / CHASSIS_NS_PER_MS;
    event->capacity = CAPACITY_UNUSED;
    uint64_t limit = n->average_bytes != 0 ? NODE_INFLIGHT_BYTES / n->average_bytes : UINT64_MAX;
    limit = limit < 16 ? 16 : limit > NODE_INFLIGHT_ENTRIES ? NODE_INFLIGHT_ENTRIES : limit;
    raft_set_max_inflight_entries(&n->raft, (unsigned)limit);
    raft_set_heartbeat_timeout(&n->raft, heartbeat_ms(n));
    struct configuration_step step = configuration_before_step(n, event);
    int rc = raft_step(&n->raft, event, &update);
    configuration_after_step(n, step, &update);
    if (rc == RAFT_SHUTDOWN) {
        struct chassis_error err = {0};
        chassis_error_set(&err, CHASSIS_CORRUPT,
                          "the leader's log contradicts entries that were committed here");
        node_fatal(n, "logs diverged", &err);
    }
    if (rc == 0) {
        clear_stale_answer(n, event, &update);
        tell_later_term(n, &update);
        meet_obligations(n, &update);
    }
    n->stepping = false;
    if (rc == 0) {
        forget_old_leader(n, event);
        leader_changed(n);
        node_schedule(n);
    }
    return rc;
}

void core_commit_configuration(struct chassis_consensus *n, uint64_t committed)
{
    uint64_t index = n->raft.configuration_uncommitted_index;
    if (index != 0 && index <= committed) {
        struct raft_event event = configuration_committed(n);
        (void)core_step(n, &event);
    }
}

/* --- messages in ------------------------------------------------------------------------------- */

static void receive(struct chassis_consensus *n, struct raft_message *message)
{
    struct raft_event event = {.type = RAFT_RECEIVE, .receive.message = message};
    int rc = core_step(n, &event);
    if (rc != 0) {
        chassis_log_warn(n->log, "a message of a peer was refused",
                         chassis_f_u64("peer", message->server_id),
                         chassis_f_str("reason", raft_strerror(rc)));
    }
}

/* Entries [from, to) of an APPEND as an event of their own. */
static void receive_entries(struct chassis_consensus *n, struct raft_message *message,
                            struct frame_entry *in, unsigned from, unsigned to)
{
    struct raft_append_entries *a = &message->append_entries;
    unsigned count = to - from;
    void *batch =
        count != 0 ? chassis_base_alloc(1) : NULL; /* whoever drops the entries frees it */
    for (unsigned i = 0; i < count; i++) {
        n->entries[i] = (struct raft_entry){
            .term = in[from + i].term,
            .type = (enum raft_entry_type)in[from + i].type,
            .buf = {(void *)(uintptr_t)in[from + i].payload.data, in[from + i].payload.len},
            .batch = batch,
        };
    }
    a->entries = n->entries;
    a->n_entries = count;
    struct raft_event event = {.type = RAFT_RECEIVE, .receive.message = message};
    uint64_t before = n->last_index, before_generation = n->generation;
    int rc = core_step(n, &event);
    /* libraft 0.22.1 frees the batch itself unless it handed entries back to be persisted. */
    if (rc == 0 && (n->last_index != before || n->generation != before_generation)) {
        free(batch);
    }
}

/* If the message has the last entry of the checkpoint, it must be the same one. */
static void check_checkpoint(struct chassis_consensus *n, const struct frame_message *m)
{
    uint64_t at = n->checkpoint_index - m->index;
    uint64_t term = at == 0              ? m->index_term
                    : at <= m->n_entries ? n->frame_entries[at - 1].term
                                         : n->checkpoint_term;
    if (term != n->checkpoint_term) {
        log_diverged(n, n->checkpoint_index);
    }
}

static bool bodies_are_sound(struct chassis_consensus *n, const struct frame_message *m)
{
    for (unsigned i = 0; i < m->n_entries; i++) {
        const struct frame_entry *e = &n->frame_entries[i];
        struct chassis_journal_record entry = {.type = e->type, .payload = e->payload};
        if (!chassis_journal_entry_is_sound(n->journal, &entry)) {
            return false;
        }
    }
    return true;
}

static void receive_append(struct chassis_consensus *n, struct raft_message *message,
                           const struct frame_message *m)
{
    struct raft_append_entries *a = &message->append_entries;
    uint64_t prev = m->index, prev_term = m->index_term;
    unsigned from = 0;
    if (frame_entries(m, n->frame_entries) != 0 || (prev == 0) != (prev_term == 0) ||
        (n->o.records != NULL && !bodies_are_sound(n, m))) {
        chassis_log_warn(n->log, "a malformed append was dropped",
                         chassis_f_u64("peer", message->server_id));
        return;
    }
    /* What the checkpoint holds is committed, so the leader has the same. libraft would refuse an
     * append anchored there once the log is trimmed, and the leader would then go back for ever. */
    if (prev <= n->checkpoint_index && m->term >= raft_current_term(&n->raft)) {
        check_checkpoint(n, m);
    }
    if (prev < n->checkpoint_index) {
        uint64_t known = n->checkpoint_index - prev;
        from = known < m->n_entries ? (unsigned)known : m->n_entries;
        prev = n->checkpoint_index;
        prev_term = n->checkpoint_term;
    }
    do {
        /* A configuration entry goes alone, or the core records a wrong index for it. */
        unsigned to = from;
        while (to < m->n_entries && n->frame_entries[to].type != RAFT_CHANGE) {
            to++;
        }
        if (to == from && to < m->n_entries) {
            to++;
            /* A leader writes one only when those before it are committed. libraft would forget the
             * last of them, and go back too far if the new one is dropped. */
            core_commit_configuration(n, log_term(n, prev) == prev_term ? prev : 0);
        }
        a->version = m->version;
        a->term = m->term;
        a->prev_log_index = prev;
        a->prev_log_term = prev_term;
        /* libraft would lower its commit index to the end of an append that ends before it. */
        a->leader_commit = prev + (to - from) >= raft_commit_index(&n->raft) ? m->commit : 0;
        receive_entries(n, message, n->frame_entries, from, to);
        if (to > from) {
            prev += to - from;
            prev_term = n->frame_entries[to - 1].term;
        }
        from = to;
    } while (from < m->n_entries);
}

void core_receive(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m)
{
    struct raft_message message;
    memset(&message, 0, sizeof message);
    message.server_id = peer;
    message.server_address = peer_find(n, peer)->member->address;
    if (m->term == 0 || !n->raft_open) {
        return;
    }
    switch ((unsigned)m->type) {
    case FRAME_APPEND:
        message.type = RAFT_APPEND_ENTRIES;
        receive_append(n, &message, m);
        return;
    case FRAME_APPEND_RESULT:
        message.type = RAFT_APPEND_ENTRIES_RESULT;
        peer_find(n, peer)->answered_ns = node_now(n);
        peer_find(n, peer)->room = m->capacity != NODE_CAPACITY_STORE_LOW  ? CHASSIS_ROOM_ENOUGH
                                   : m->features & NODE_FEATURE_STORE_FULL ? CHASSIS_ROOM_FULL
                                                                           : CHASSIS_ROOM_LOW;
        message.append_entries_result = (struct raft_append_entries_result){
            m->version, m->term, m->rejected, m->index, m->features & ~NODE_FEATURE_STORE_FULL,
            m->capacity};
        break;
    case FRAME_VOTE:
        message.type = RAFT_REQUEST_VOTE;
        message.request_vote = (struct raft_request_vote){
            m->version, m->term, peer, m->index, m->index_term, m->disrupt, m->pre_vote};
        break;
    case FRAME_VOTE_RESULT:
        /* Whatever the role, libraft reads a candidate's part of a union to tell a pre-vote. If that
         * happens to be zero, it adopts the term that was only proposed. */
        if (raft_state(&n->raft) != RAFT_CANDIDATE) {
            return;
        }
        message.type = RAFT_REQUEST_VOTE_RESULT;
        message.request_vote_result = (struct raft_request_vote_result){
            m->version, m->term, m->granted, m->pre_vote, m->features, m->capacity};
        break;
    case FRAME_TIMEOUT_NOW:
        message.type = RAFT_TIMEOUT_NOW;
        message.timeout_now =
            (struct raft_timeout_now){m->version, m->term, m->index, m->index_term};
        break;
    default:
        return;
    }
    receive(n, &message);
}

/* --- life -------------------------------------------------------------------------------------- */

int core_open(struct chassis_consensus *n, struct chassis_error *err)
{
    char path[512];
    pthread_once(&heap_once, heap_install);
    if (raft_version_number() != RAFT_VERSION_NUMBER) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION, "libraft %d is linked, %d is needed",
                                 raft_version_number(), RAFT_VERSION_NUMBER);
    }
    snprintf(path, sizeof path, "%s/term", n->directory);
    struct chassis_buf value = {0};
    uint64_t term = 0, vote = 0;
    int rc = chassis_slots_open(n->disk, path, &n->slots, &value, err);
    if (rc == 0) {
        rc = read_term(n, chassis_buf_view(&value), &term, &vote, err);
    }
    chassis_buf_fini(&value);
    if (rc != 0) {
        return rc;
    }
    CHASSIS_ASSERT(raft_init(&n->raft, NULL, NULL, n->identity.id, n->self->address) == 0);
    n->raft_open = true;
    n->raft.tracer = NULL;
    uint64_t seed = n->o.seed;
    if (seed == 0) {
        chassis_base_random_bytes(&seed, sizeof seed);
    }
    raft_seed(&n->raft, (unsigned)(seed ^ seed >> 32) | 1U);
    raft_set_election_timeout(&n->raft, n->o.election_ms);
    raft_set_pre_vote(&n->raft, true);
    raft_set_install_snapshot_timeout(&n->raft, n->o.election_ms * 10);
    n->raft.current_term = term; /* until START, which is given them again */
    n->raft.voted_for = vote;
    return 0;
}

int core_create_term(struct chassis_disk *disk, const char *directory, uint64_t term,
                     struct chassis_error *err)
{
    char path[544];
    struct chassis_slots *slots;
    struct chassis_buf empty = {0};
    snprintf(path, sizeof path, "%s/term", directory);
    int rc = chassis_slots_open(disk, path, &slots, &empty, err);
    chassis_buf_fini(&empty);
    if (rc == 0) {
        rc = core_write_term(slots, term, 0, err);
        chassis_slots_close(slots);
    }
    return rc;
}

void core_encode_members(const struct identity *id, struct chassis_buf *out)
{
    struct raft_configuration conf;
    raft_configuration_init(&conf);
    for (unsigned i = 0; i < id->n_members; i++) {
        CHASSIS_ASSERT(raft_configuration_add(&conf, id->members[i].id, id->members[i].address,
                                              RAFT_VOTER) == 0);
    }
    configuration_encode(&conf, out);
    raft_configuration_close(&conf);
}

struct start_scan {
    struct raft_entry *entries;
    unsigned n, cap;
    uint64_t next;
    uint64_t checkpoint_index, log_bytes; /* of the entries after it */
    struct chassis_consensus *node;
    uint32_t version; /* the highest that an entry raises to */
};

static int see_record(const struct chassis_journal_record *record, void *data)
{
    struct start_scan *s = data;
    struct envelope e;
    if (s->n == s->cap) {
        s->cap = s->cap != 0 ? s->cap * 2 : 1024;
        s->entries = chassis_base_realloc(s->entries, s->cap * sizeof *s->entries);
    }
    struct raft_entry *out = &s->entries[s->n++];
    *out = (struct raft_entry){.term = record->term, .type = (enum raft_entry_type)record->type};
    if (record->type == RAFT_CHANGE) {
        out->buf.len = record->payload.len;
        out->buf.base = out->batch = chassis_base_alloc(record->payload.len + 1);
        memcpy(out->buf.base, record->payload.data, record->payload.len);
    } else if (record->type == RAFT_COMMAND && envelope_decode(record->payload, &e) == 0) {
        clocks_found(s->node, e.time_ns);
        s->version = version_max(s->version, envelope_version(&e));
    }
    s->log_bytes += record->index > s->checkpoint_index ? record->payload.len + 64 : 0;
    s->next = record->index + 1;
    return 0;
}

static void scan_log(struct chassis_consensus *n, uint64_t first, struct start_scan *s)
{
    struct chassis_error err = {0};
    s->next = first;
    while (s->next <= n->last_index) {
        uint64_t before = s->next;
        int rc =
            chassis_journal_read(n->journal, n->log_stream, s->next, 8 << 20, see_record, s, &err);
        if (rc != 0 || s->next == before) {
            node_fatal(n, "cannot read the log", &err);
        }
    }
}

static void scan_fini(struct start_scan *s)
{
    for (unsigned i = 0; i < s->n; i++) {
        free(s->entries[i].batch);
    }
    free(s->entries);
}

int core_start(struct chassis_consensus *n, struct chassis_error *err)
{
    struct raft_snapshot_metadata metadata;
    struct raft_event event = {.type = RAFT_START};
    struct chassis_journal_stream stream = chassis_journal_stream(n->journal, n->log_stream);
    struct start_scan scan = {.node = n, .checkpoint_index = n->checkpoint_index};
    uint64_t first = stream.last_index != 0 && stream.first_index <= stream.last_index
                         ? stream.first_index
                         : n->checkpoint_index + 1;
    scan_log(n, first, &scan);
    if (node_check_version(n, scan.version, err) != 0) { /* the entry may be committed */
        scan_fini(&scan);
        return CHASSIS_BAD_VERSION;
    }
    event.start.term = n->raft.current_term;
    event.start.voted_for = n->raft.voted_for;
    if ((n->o.injected & CHASSIS_INJECTED_FORGOTTEN_VOTE) && scan.n != 0 &&
        event.start.term < scan.entries[scan.n - 1].term) {
        event.start.term = scan.entries[scan.n - 1].term;
    }
    if (n->checkpoint_index != 0) {
        memset(&metadata, 0, sizeof metadata);
        metadata.index = n->checkpoint_index;
        metadata.term = n->checkpoint_term;
        metadata.configuration_index = n->checkpoint_conf_index;
        struct raft_buffer conf = {n->checkpoint_conf.data, n->checkpoint_conf.len};
        if (raft_configuration_decode(&conf, &metadata.configuration) != 0) {
            chassis_error_set(err, CHASSIS_CORRUPT, "malformed configuration in the checkpoint");
            node_fatal(n, "cannot start", err);
        }
        event.start.metadata = &metadata;
    }
    event.start.start_index = first;
    event.start.entries = scan.entries;
    event.start.n_entries = scan.n;
    n->log_bytes = scan.log_bytes;
    n->raft.current_term = n->raft.voted_for = 0;
    int rc = core_step(n, &event);
    CHASSIS_ASSERT(rc == 0);
    scan_fini(&scan);
    n->started = true;
    n->role = raft_state(&n->raft); /* libraft flags no change for a follower at start */
    n->commit = raft_commit_index(&n->raft);
    clocks_start(n, version_max(scan.version, atomic_load(&n->version.cluster)));
    return 0;
}

void core_close(struct chassis_consensus *n)
{
    if (n->raft_open) {
        raft_close(&n->raft, NULL);
        n->raft_open = false;
    }
    chassis_slots_close(n->slots);
    n->slots = NULL;
}
