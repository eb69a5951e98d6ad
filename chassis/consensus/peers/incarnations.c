#include "consensus/peers/incarnations.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "consensus/log.h"
#include "consensus/peers/peer.h"
#include "consensus/checksum.h"

static const char incarnations_magic[] = "DRFTPEER";
enum { FORMAT_BY_PLACE = 2, FORMAT_NUMBERED = 3, PROGRESS_MS = 1000, WRITE_MS = 10000 };
#define NUMBERED UINT64_MAX /* no boot number is so high */

/* A refusal begins with "node 'NAME' " and one of these. Other releases rely on that. */
#define SAYS_OLD  "runs with an older copy of its data"
#define SAYS_LOST "lost its data"

/* A member's report of its own state. */
struct claim {
    uint64_t boot;
    struct held started, now;
    uint32_t n_starts;
    uint64_t starts[IDENTITY_STARTS_MAX];
};
enum result { FINE, DATA_LOST, DATA_OLD };

static bool is_less(struct held a, struct held b)
{
    return a.term < b.term || (a.term == b.term && a.index < b.index);
}

static struct held held_now(struct chassis_consensus *n)
{
    uint64_t term = raft_current_term(&n->raft);
    return (struct held){term, log_term(n, n->durable) == term ? n->durable : 0};
}

/* Under the lock. Takes a free place for a member that has none. */
static struct incarnation *known_of(struct chassis_consensus *n, uint64_t id)
{
    struct incarnation *vacant = NULL;
    for (unsigned i = NODE_SLOTS; i-- > 0;) {
        struct incarnation *known = &n->incarnations.peers[i];
        if (known->id == id) {
            return known;
        }
        vacant = known->id == 0 ? known : vacant;
    }
    vacant = vacant != NULL ? vacant : &n->incarnations.spare;
    *vacant = (struct incarnation){.id = id};
    return vacant;
}

void incarnations_forget_removed(struct chassis_consensus *n)
{
    pthread_mutex_lock(&n->incarnations.lock);
    for (unsigned i = 0; i < NODE_SLOTS; i++) {
        if (member_table_removed(&n->members.table, n->incarnations.peers[i].id)) {
            n->incarnations.peers[i] = (struct incarnation){0};
        }
    }
    pthread_mutex_unlock(&n->incarnations.lock);
}

/* --- the file ------------------------------------------------------------------------------------ */

static void incarnations_path(const struct chassis_consensus *n, char out[512])
{
    snprintf(out, 512, "%s/peers", n->directory);
}

static struct held read_held(struct chassis_reader *r)
{
    uint64_t term = chassis_read_le64(r);
    return (struct held){term, chassis_read_le64(r)};
}

static void put_held(struct chassis_buf *b, struct held held)
{
    chassis_buf_append_le64(b, held.term);
    chassis_buf_append_le64(b, held.index);
}

static void read_by_place(struct chassis_consensus *n, struct chassis_reader *r)
{
    struct incarnation *peers = n->incarnations.peers;
    for (unsigned i = 0; i < n->identity.n_members; i++) {
        peers[i].id = i + 1;
        peers[i].boot = chassis_read_le64(r);
    }
    bool old = chassis_reader_left(r) == 0;
    for (unsigned i = 0; !old && i < n->identity.n_members; i++) {
        peers[i].start = chassis_read_le64(r);
        peers[i].held = read_held(r);
    }
}

static void read_numbered(struct chassis_consensus *n, struct chassis_reader *r)
{
    (void)chassis_read_le64(r);
    for (unsigned i = 0; i < NODE_SLOTS && chassis_reader_left(r) != 0 && !r->bad; i++) {
        struct incarnation *known = &n->incarnations.peers[i];
        known->id = chassis_read_le64(r);
        known->boot = chassis_read_le64(r);
        known->start = chassis_read_le64(r);
        known->held = read_held(r);
    }
}

int incarnations_open(struct chassis_consensus *n, struct chassis_error *err)
{
    char path[512];
    struct chassis_buf payload = {0};
    incarnations_path(n, path);
    int rc = small_file_read(n->disk, path, incarnations_magic, FORMAT_NUMBERED, &payload, err);
    if (rc == CHASSIS_NOT_FOUND) {
        chassis_error_clear(err);
        return 0;
    }
    struct chassis_reader r = chassis_reader(chassis_buf_view(&payload));
    if (payload.len >= 8 && chassis_get_le64(payload.data) == NUMBERED) {
        read_numbered(n, &r);
    } else if (rc == 0) {
        read_by_place(n, &r);
    }
    if (rc == 0 && (r.bad || chassis_reader_left(&r) != 0)) {
        rc = chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is damaged at offset %d", path,
                               SMALL_FILE_HEADER_LEN);
    }
    if (rc == CHASSIS_CORRUPT) { /* the other members still know who has lost data */
        chassis_log_warn(n->log, "the file 'peers' is damaged and is discarded",
                         chassis_f_err(err));
        chassis_error_clear(err);
        memset(n->incarnations.peers, 0, sizeof n->incarnations.peers);
        rc = 0;
    }
    incarnations_forget_removed(n);
    chassis_buf_fini(&payload);
    return rc;
}

/* Under the lock. Earlier builds can read it. */
static void put_by_place(struct chassis_consensus *n, struct chassis_buf *out)
{
    for (unsigned i = 0; i < n->identity.n_members; i++) {
        chassis_buf_append_le64(out, known_of(n, i + 1)->boot);
    }
    for (unsigned i = 0; i < n->identity.n_members; i++) {
        chassis_buf_append_le64(out, known_of(n, i + 1)->start);
        put_held(out, known_of(n, i + 1)->held);
    }
}

static void put_numbered(const struct chassis_consensus *n, struct chassis_buf *out)
{
    chassis_buf_append_le64(out, NUMBERED);
    for (unsigned i = 0; i < NODE_SLOTS; i++) {
        const struct incarnation *known = &n->incarnations.peers[i];
        if (known->id != 0) {
            chassis_buf_append_le64(out, known->id);
            chassis_buf_append_le64(out, known->boot);
            chassis_buf_append_le64(out, known->start);
            put_held(out, known->held);
        }
    }
}

/* On the loop again. */
static void on_written(struct chassis_task *task)
{
    struct chassis_consensus *n =
        chassis_container_of(task, struct chassis_consensus, incarnations.task);
    n->incarnations.writing = false;
    node_schedule(n);
}

static void write_run(struct chassis_task *task)
{
    struct chassis_consensus *n =
        chassis_container_of(task, struct chassis_consensus, incarnations.task);
    struct chassis_error err = {0};
    struct chassis_buf payload = {0};
    char path[512];
    incarnations_path(n, path);
    pthread_mutex_lock(&n->members.lock);
    bool numbered = n->members.table.revision != 0;
    pthread_mutex_unlock(&n->members.lock);
    pthread_mutex_lock(&n->incarnations.lock);
    n->incarnations.dirty = false;
    if (numbered) {
        put_numbered(n, &payload);
    } else {
        put_by_place(n, &payload);
    }
    pthread_mutex_unlock(&n->incarnations.lock);
    if (small_file_write(n->disk, path, incarnations_magic,
                         numbered ? FORMAT_NUMBERED : FORMAT_BY_PLACE, chassis_buf_view(&payload),
                         &err) != 0) {
        chassis_log_warn(n->log, "cannot write the file 'peers'", chassis_f_err(&err));
    }
    chassis_buf_fini(&payload);
    task->run = on_written;
    chassis_post(n->o.loop, task);
}

void incarnations_save(struct chassis_consensus *n)
{
    pthread_mutex_lock(&n->incarnations.lock);
    bool dirty = n->incarnations.dirty || n->incarnations.grown;
    pthread_mutex_unlock(&n->incarnations.lock);
    if (dirty && !n->incarnations.writing) {
        n->incarnations.writing = true;
        n->incarnations.grown = false;
        n->incarnations.written_ns = node_now(n);
        n->incarnations.task.run = write_run;
        chassis_post(n->o.worker, &n->incarnations.task);
    }
}

static uint64_t this_start(const struct chassis_consensus *n)
{
    return n->identity.starts[n->identity.n_starts - 1];
}

/* --- what this node says ------------------------------------------------------------------------- */

static void send_about(struct chassis_consensus *n, uint64_t peer, struct chassis_buf *body)
{
    struct frame_message m = {.type = FRAME_ABOUT, .body = chassis_buf_view(body)};
    peer_send(n, peer, &m);
}

static void about(struct chassis_buf *body, enum frame_about what)
{
    chassis_buf_append_byte(body, 0);
    chassis_buf_append_byte(body, (uint8_t)what);
}

/* On the loop, or under the lock of the members. */
static void describe(struct chassis_consensus *n, const char *name, enum result result,
                     struct chassis_error *err)
{
    const char *self = member_table_find(&n->members.table, n->identity.id)->name;
    char path[512];
    incarnations_path(n, path);
    if (result == DATA_OLD) {
        chassis_error_set(
            err, CHASSIS_PERMISSION_DENIED,
            "node '%s' " SAYS_OLD " than node '%s' knows of: "
            "what it promised since is lost; put its newest data back, or see \"a node "
            "that lost its data\" in docs/guide/recovery.md ('%s')",
            name, self, path);
    } else {
        chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                          "node '%s' " SAYS_LOST
                          ": it is not the one that node '%s' knows; put its "
                          "data directory back, or see \"a node that lost its data\" in "
                          "docs/guide/recovery.md ('%s')",
                          name, self, path);
    }
}

static void send_result(struct chassis_consensus *n, uint64_t peer)
{
    const struct peer *p = peer_find(n, peer);
    struct chassis_error err = {0};
    struct chassis_buf body = {0};
    about(&body, ABOUT_CLAIM_RESULT);
    chassis_buf_append_le64(&body, p->start);
    if (p->refused) {
        describe(n, p->member->name, DATA_OLD, &err);
        chassis_buf_append_str(&body, err.text);
    }
    send_about(n, peer, &body);
    chassis_buf_fini(&body);
}

void incarnations_announce(struct chassis_consensus *n, uint64_t peer)
{
    const struct identity *id = &n->identity;
    struct chassis_buf body = {0};
    about(&body, ABOUT_CLAIM);
    chassis_buf_append_le64(&body, id->boot);
    put_held(&body, n->incarnations.started);
    put_held(&body, held_now(n));
    chassis_buf_append_le32(&body, id->n_starts);
    for (unsigned i = 0; i < id->n_starts; i++) {
        chassis_buf_append_le64(&body, id->starts[i]);
    }
    send_about(n, peer, &body);
    chassis_buf_fini(&body);
    if (peer_find(n, peer)->start != 0) {
        send_result(n, peer);
    }
}

static void send_progress(struct chassis_consensus *n)
{
    struct held now = held_now(n);
    struct sum_at sum = {0};
    if (n->role == RAFT_LEADER) {
        sum = sum_of_leader(n);
    }
    if (now.term == n->incarnations.sent.term && now.index == n->incarnations.sent.index &&
        sum.index == n->incarnations.sent_sum) {
        return;
    }
    n->incarnations.sent = now;
    n->incarnations.sent_sum = sum.index;
    struct chassis_buf body = {0};
    about(&body, ABOUT_PROGRESS);
    put_held(&body, now);
    chassis_buf_append_le64(&body, sum.base);
    chassis_buf_append_le64(&body, sum.index);
    chassis_buf_append_le32(&body, sum.value);
    peer_foreach (p, n) {
        if (p->up) {
            send_about(n, p->member->id, &body);
        }
    }
    chassis_buf_fini(&body);
}

void incarnations_started(struct chassis_consensus *n)
{
    n->incarnations.started = held_now(n);
}

void incarnations_tick(struct chassis_consensus *n, uint64_t now)
{
    if (n->closing || node_alone(n)) {
        return;
    }
    if (now - n->incarnations.sent_ns >= PROGRESS_MS * CHASSIS_NS_PER_MS) {
        n->incarnations.sent_ns = now;
        send_progress(n);
    }
    pthread_mutex_lock(&n->incarnations.lock);
    bool dirty = n->incarnations.dirty;
    pthread_mutex_unlock(&n->incarnations.lock);
    if (dirty || now - n->incarnations.written_ns >= WRITE_MS * CHASSIS_NS_PER_MS) {
        incarnations_save(n);
    }
}

/* --- what others say ----------------------------------------------------------------------------- */

/* Under the lock of the members. */
static int admit(struct chassis_consensus *n, uint64_t peer, uint64_t boot, uint32_t version,
                 struct chassis_error *err)
{
    const struct member_row *row = member_table_find(&n->members.table, peer);
    const char *name = row != NULL ? row->name : "a new member";
    enum result result = FINE;
    if (peer == 0 || peer == n->identity.id) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "node %llu is no other member",
                                 (unsigned long long)peer);
    }
    if (member_table_removed(&n->members.table, peer)) {
        return chassis_error_set(err, CHASSIS_TRANSPORT_REMOVED, "member %llu was removed",
                                 (unsigned long long)peer);
    }
    int rc = version_check(name, version, atomic_load(&n->version.cluster), err);
    if (rc != 0) {
        return rc;
    }
    pthread_mutex_lock(&n->incarnations.lock);
    struct incarnation *known = known_of(n, peer);
    uint32_t first = row != NULL && row->incarnation != 0 ? row->incarnation
                     : known->boot != 0                   ? identity_incarnation(known->boot)
                                                          : identity_incarnation(boot);
    if (first != identity_incarnation(boot)) {
        result = DATA_LOST;
    } else if (boot < known->boot) {
        result = DATA_OLD;
    } else if (boot > known->boot && known->start == 0) { /* else its claim follows */
        known->boot = boot;
        n->incarnations.dirty = true; /* the tick sees it */
    }
    pthread_mutex_unlock(&n->incarnations.lock);
    if (result != FINE) {
        describe(n, name, result, err);
        return CHASSIS_PERMISSION_DENIED;
    }
    return row != NULL ? 0 : CHASSIS_TRANSPORT_UNKNOWN;
}

int incarnations_admit(void *data, uint64_t peer, uint64_t boot, uint32_t version,
                       struct chassis_error *err)
{
    struct chassis_consensus *n = data;
    pthread_mutex_lock(&n->members.lock);
    int rc = admit(n, peer, boot, version, err);
    pthread_mutex_unlock(&n->members.lock);
    return rc;
}

static int read_claim(struct chassis_reader *r, struct claim *c)
{
    c->boot = chassis_read_le64(r);
    c->started = read_held(r);
    c->now = read_held(r);
    c->n_starts = chassis_read_le32(r);
    if (r->bad || c->n_starts == 0 || c->n_starts > IDENTITY_STARTS_MAX) {
        return CHASSIS_MALFORMED;
    }
    for (unsigned i = 0; i < c->n_starts; i++) {
        c->starts[i] = chassis_read_le64(r);
    }
    return r->bad ? CHASSIS_MALFORMED : 0;
}

static enum result check_claim(const struct incarnation *known, const struct claim *c)
{
    if (known->boot != 0 && identity_incarnation(known->boot) != identity_incarnation(c->boot)) {
        return DATA_LOST;
    }
    if (known->start == 0) {
        return c->boot < known->boot ? DATA_OLD : FINE;
    }
    unsigned at = c->n_starts;
    bool anew = false;
    while (at != 0 && (c->starts[at - 1] | IDENTITY_ANEW) != (known->start | IDENTITY_ANEW)) {
        at--;
        anew = anew || (c->starts[at] & IDENTITY_ANEW) != 0;
    }
    if (at == 0) {
        return DATA_OLD;
    }
    anew = anew || c->starts[at - 1] != known->start;
    return !anew && is_less(at == c->n_starts ? c->now : c->started, known->held) ? DATA_OLD : FINE;
}

static void refuse(struct chassis_consensus *n, uint64_t peer, enum result result)
{
    struct chassis_error err = {0};
    describe(n, peer_find(n, peer)->member->name, result, &err);
    chassis_log_error(n->log, "a member is refused", chassis_f_err(&err));
    peer_find(n, peer)->refused = true;
}

static void on_claim(struct chassis_consensus *n, uint64_t peer, const struct claim *c)
{
    pthread_mutex_lock(&n->incarnations.lock);
    struct incarnation *known = known_of(n, peer);
    enum result result = check_claim(known, c);
    if (result == FINE) {
        n->incarnations.dirty = n->incarnations.dirty || known->start != c->starts[c->n_starts - 1];
        *known = (struct incarnation){peer, c->boot, c->starts[c->n_starts - 1], c->now};
    }
    pthread_mutex_unlock(&n->incarnations.lock);
    struct peer *p = peer_find(n, peer);
    p->start = c->starts[c->n_starts - 1];
    p->refused = false;
    if (result != FINE) {
        refuse(n, peer, result);
    }
    send_result(n, peer);
}

static void on_progress(struct chassis_consensus *n, uint64_t peer, struct held now,
                        const struct sum_at *sum)
{
    pthread_mutex_lock(&n->incarnations.lock);
    struct incarnation *known = known_of(n, peer);
    bool lost = is_less(now, known->held);
    if (!lost) {
        known->held = now;
        n->incarnations.grown = true;
    }
    pthread_mutex_unlock(&n->incarnations.lock);
    if (lost) {
        refuse(n, peer, DATA_OLD);
        send_result(n, peer);
    } else if (sum->index != 0 && peer == n->leader) {
        sum_compare(n, sum);
    }
}

static void on_result(struct chassis_consensus *n, uint64_t peer, struct chassis_view text)
{
    peer_find(n, peer)->accepts = text.len == 0;
    peer_find(n, peer)->refuses = text.len != 0;
    if (text.len != 0) {
        chassis_log_error(n->log, "this node is refused", chassis_f_view("error", text));
    }
}

static bool says_of_this_node(const struct chassis_consensus *n, const char *text, const char *what)
{
    char beginning[160];
    snprintf(beginning, sizeof beginning, "node '%s' %s", n->self->name, what);
    return strncmp(text, beginning, strlen(beginning)) == 0;
}

void incarnations_on_refused(void *data, uint64_t peer, const char *text)
{
    struct chassis_consensus *n = data;
    struct peer *p = peer_find(n, peer);
    if (p != NULL &&
        (says_of_this_node(n, text, SAYS_OLD) || says_of_this_node(n, text, SAYS_LOST))) {
        p->refuses = true;
    }
}

bool incarnations_seen(struct chassis_consensus *n, uint64_t peer)
{
    pthread_mutex_lock(&n->incarnations.lock);
    bool seen = known_of(n, peer)->boot != 0;
    pthread_mutex_unlock(&n->incarnations.lock);
    return seen;
}

bool incarnations_doubted(struct chassis_consensus *n, uint64_t peer)
{
    const struct peer *p = peer_find(n, peer);
    return peer != n->identity.id && p != NULL && p->start != 0 && !p->accepts;
}

void incarnations_receive_claim(struct chassis_consensus *n, uint64_t peer,
                                struct chassis_reader *r)
{
    struct claim *c = chassis_base_alloc(sizeof *c);
    if (read_claim(r, c) == 0) {
        on_claim(n, peer, c);
    }
    free(c);
}

void incarnations_receive_progress(struct chassis_consensus *n, uint64_t peer,
                                   struct chassis_reader *r)
{
    struct held now = read_held(r);
    struct sum_at sum = {.base = chassis_read_le64(r)};
    sum.index = chassis_read_le64(r);
    sum.value = chassis_read_le32(r);
    /* Until its claim has come, what is known may be of an earlier start of the peer. Counted for
     * that one, its progress would make the present start look like an old copy. */
    const struct peer *p = peer_find(n, peer);
    if (!r->bad && p->start != 0 && !p->refused) {
        on_progress(n, peer, now, &sum);
    }
}

void incarnations_receive_result(struct chassis_consensus *n, uint64_t peer,
                                 struct chassis_reader *r)
{
    uint64_t start = chassis_read_le64(r);
    struct chassis_view text = chassis_read_bytes(r, chassis_reader_left(r));
    if (!r->bad && start == this_start(n)) {
        on_result(n, peer, text);
    }
}
