#include "consensus/propose.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "consensus/clocks.h"
#include "consensus/core.h"
#include "consensus/digest.h"
#include "consensus/peers/peer.h"
#include "consensus/space.h"
#include "consensus/space_text.h"
#include "consensus/timeout.h"
#include "os/os.h"

enum { ROUND_FORWARDED_MAX = 65536, GATHERED_MAX = 256 };

/* A forwarded command waiting to be submitted. */
struct forwarded {
    struct chassis_list link;
    uint64_t peer, boot, sequence;
    struct chassis_buf envelope;
};

static void arriving_run(struct chassis_task *task);

void propose_init(struct chassis_consensus *n)
{
    chassis_list_init(&n->queue);
    chassis_list_init(&n->sent);
    chassis_list_init(&n->forwarded);
    pthread_mutex_init(&n->arriving.lock, NULL);
    chassis_queue_init(&n->arriving.tasks);
    n->arriving.task.run = arriving_run;
    n->buckets = chassis_base_zalloc(PROPOSAL_BUCKETS * sizeof(struct chassis_proposal *));
}

void propose_fini(struct chassis_consensus *n)
{
    chassis_list_foreach_safe (link, &n->forwarded) {
        struct forwarded *f = chassis_list_entry(link, struct forwarded, link);
        chassis_buf_fini(&f->envelope);
        free(f);
    }
    pthread_mutex_destroy(&n->arriving.lock);
    free(n->buckets);
}

/* --- accepting --------------------------------------------------------------------------------- */

static void accept(struct chassis_consensus *n, struct chassis_proposal *p)
{
    struct proposal_state *s = proposal_state(p);
    s->sequence = ++n->next_sequence;
    s->deadline_ns = node_now(n) + consensus_timeout_ns(p->timeout_ns, 10);
    proposal_enqueue(n, p);
    const char *why = "this node is shutting down";
    int rc =
        n->closing ? CHASSIS_SHUTTING_DOWN : space_accept(n, chassis_buf_view(&p->command), &why);
    if (rc != 0) {
        proposal_fail(n, p, rc, why);
    }
}

/* Accepts the proposals that have arrived. False if there are none. */
static bool propose_accept(struct chassis_consensus *n)
{
    struct chassis_queue tasks;
    struct chassis_task *task;
    pthread_mutex_lock(&n->arriving.lock);
    chassis_queue_take_all(&tasks, &n->arriving.tasks);
    pthread_mutex_unlock(&n->arriving.lock);
    bool any = tasks.head != NULL;
    while ((task = chassis_queue_pop(&tasks)) != NULL) {
        accept(n, chassis_container_of(task, struct chassis_proposal, task));
    }
    return any;
}

static void arriving_run(struct chassis_task *task)
{
    struct chassis_consensus *n =
        chassis_container_of(task, struct chassis_consensus, arriving.task);
    pthread_mutex_lock(&n->arriving.lock);
    n->arriving.posted = false;
    pthread_mutex_unlock(&n->arriving.lock);
    (void)propose_accept(n);
    node_schedule(n);
}

/* Any thread: queues the proposal, and wakes the loop unless it will check the queue anyway. Of
 * deferred proposals the last one does that. */
static void arrive(struct chassis_consensus *n, struct chassis_proposal *p, bool deferred)
{
    pthread_mutex_lock(&n->arriving.lock);
    chassis_queue_push(&n->arriving.tasks, &p->task);
    bool more = deferred && atomic_fetch_sub(&n->arriving.deferred, 1) > 1 &&
                n->arriving.tasks.n < GATHERED_MAX;
    bool post = !more && !n->arriving.batching && !n->arriving.posted;
    n->arriving.posted = n->arriving.posted || post;
    pthread_mutex_unlock(&n->arriving.lock);
    if (post) {
        chassis_post(n->o.loop, &n->arriving.task);
    }
}

static void arrive_deferred(struct chassis_task *task)
{
    struct chassis_proposal *p = chassis_container_of(task, struct chassis_proposal, task);
    arrive(proposal_state(p)->node, p, true);
}

/* The quick commands of an iteration arrive together. One by one they would make small batches. */
static void hand_over(struct chassis_consensus *n, struct chassis_proposal *p)
{
    if (p->quick && p->executor != n->o.loop && chassis_os_can_defer(p->executor)) {
        atomic_fetch_add(&n->arriving.deferred, 1);
        p->task.run = arrive_deferred;
        chassis_defer(p->executor, &p->task);
    } else {
        arrive(n, p, false);
    }
}

static void refuse(struct chassis_consensus *n, struct chassis_proposal *p, int status,
                   const char *text)
{
    struct proposal_state *s = proposal_state(p);
    s->held_bytes = 0;
    p->status = status;
    chassis_error_set(&p->error, status, "%s", text);
    if (p->executor == NULL) {
        p->executor = n->o.loop; /* done never runs inside propose */
    }
    propose_finish(n, p);
}

void chassis_consensus_propose(struct chassis_consensus *n, struct chassis_proposal *p)
{
    chassis_consensus_propose_with_digest(n, p, 0);
}

void chassis_consensus_propose_with_digest(struct chassis_consensus *n, struct chassis_proposal *p,
                                           uint32_t digest)
{
    struct proposal_state *s = proposal_state(p);
    uint32_t held = (uint32_t)p->command.len + ENVELOPE_OVERHEAD_MAX;
    memset(s, 0, sizeof *s);
    s->node = n;
    if (digest != 0 && version_level(atomic_load(&n->version.cluster)) >= VERSION_LEVEL_DIGESTS) {
        s->digest = digest;
    }
    if (p->request_id.len > ENVELOPE_REQUEST_ID_MAX) {
        refuse(n, p, CHASSIS_TOO_LARGE, "the request id is longer than the limit of 64 bytes");
        return;
    }
    if (p->command.len > n->o.command_bytes_max) {
        char text[96];
        snprintf(text, sizeof text, "the command has %zu bytes, the limit is %u", p->command.len,
                 n->o.command_bytes_max);
        refuse(n, p, CHASSIS_TOO_LARGE, text);
        return;
    }
    if (atomic_load(&n->refusing)) {
        refuse(n, p, CHASSIS_SHUTTING_DOWN, "this node is shutting down");
        return;
    }
    if (atomic_fetch_add(&n->outstanding, 1) >= n->o.proposals_max ||
        atomic_load(&n->outstanding_bytes) + held > n->o.proposals_bytes_max) {
        atomic_fetch_sub(&n->outstanding, 1);
        refuse(n, p, CHASSIS_RESOURCE_EXHAUSTED, "too many commands are waiting to be committed");
        return;
    }
    s->held_bytes = held;
    atomic_fetch_add(&n->outstanding_bytes, held);
    hand_over(n, p);
}

/* --- sending ----------------------------------------------------------------------------------- */

static void encode(struct chassis_consensus *n, struct chassis_proposal *p, int64_t time_ns,
                   struct chassis_buf *out)
{
    struct proposal_state *s = proposal_state(p);
    struct envelope e = {.time_ns = time_ns,
                         .node = n->identity.id,
                         .boot = n->identity.boot,
                         .sequence = s->sequence,
                         .floor = s->attempts != 0 ? s->floor : 0,
                         .request_id = p->request_id,
                         .digest = s->digest,
                         .command = chassis_buf_view(&p->command)};
    envelope_encode(out, &e);
}

static void mark_sent(struct chassis_consensus *n, struct chassis_proposal *p)
{
    struct proposal_state *s = proposal_state(p);
    if (s->attempts++ != 0) {
        chassis_counter_add(n->metrics.resubmitted, 1);
    } else {
        s->floor = n->applied;
    }
    chassis_list_remove(&s->link);
    chassis_list_append(&n->sent, &s->link);
}

static void forwarded_free(struct chassis_consensus *n, struct forwarded *f)
{
    chassis_list_remove(&f->link);
    chassis_buf_fini(&f->envelope);
    free(f);
    n->n_forwarded--;
}

/* False if the queue to the peer is full. */
static bool refuse_forwarded(struct chassis_consensus *n, uint64_t peer, const struct envelope *e,
                             int status, const char *text)
{
    struct frame_message m = {.type = FRAME_PROPOSE_REFUSED,
                              .boot = e->boot,
                              .sequence = e->sequence,
                              .status = status,
                              .body = chassis_view_str(text)};
    const struct peer *p = peer_find(n, peer);
    return p == NULL || peer_send(n, peer, &m) || !p->up;
}

/* How many forwarded and own commands go into the next batch. */
struct round {
    unsigned forwarded, own;
    size_t bytes;
    uint64_t takes; /* bytes needed in the stores */
    bool waits;     /* the next command waits for space, or its refusal for queue space */
    bool for_room;  /* … for room that compaction may have to make */
};

static bool round_full(const struct round *r)
{
    return r->waits || r->forwarded + r->own == NODE_SUBMIT_ENTRIES ||
           r->bytes >= NODE_SUBMIT_BYTES;
}

/* 0 unless the command is refused. */
static int refusal_of(enum space_result result)
{
    return result == SPACE_REFUSED     ? CHASSIS_NO_SPACE
           : result == SPACE_TIMED_OUT ? CHASSIS_UNAVAILABLE
                                       : 0;
}

static void choose_forwarded(struct chassis_consensus *n, struct round *r)
{
    const char *why;
    chassis_list_foreach_safe (link, &n->forwarded) {
        struct forwarded *f = chassis_list_entry(link, struct forwarded, link);
        struct envelope e;
        if (round_full(r)) {
            return;
        }
        CHASSIS_ASSERT(envelope_decode(chassis_buf_view(&f->envelope), &e) == 0);
        enum space_result result = space_admit(n, e.command, &r->takes, &why);
        if (refusal_of(result) != 0 && refuse_forwarded(n, f->peer, &e, refusal_of(result), why)) {
            forwarded_free(n, f);
            continue;
        }
        r->waits = result != SPACE_ADMITTED;
        r->for_room = result == SPACE_WAITS_FOR_ROOM;
        r->forwarded += !r->waits;
        r->bytes += f->envelope.len;
    }
}

static void choose_own(struct chassis_consensus *n, struct round *r)
{
    const char *why;
    chassis_list_foreach_safe (link, &n->queue) {
        struct chassis_proposal *p = proposal_of(link);
        if (round_full(r)) {
            return;
        }
        /* A proposal that may already be in a log was admitted before. */
        enum space_result result =
            proposal_state(p)->attempts != 0
                ? SPACE_ADMITTED
                : space_admit(n, chassis_buf_view(&p->command), &r->takes, &why);
        if (refusal_of(result) != 0) {
            proposal_fail(n, p, refusal_of(result), why);
            continue;
        }
        r->waits = result != SPACE_ADMITTED;
        r->for_room = result == SPACE_WAITS_FOR_ROOM;
        r->own += !r->waits;
        r->bytes += p->command.len + ENVELOPE_OVERHEAD_MAX;
    }
}

/* Moves a compaction before the commands that wait for the room that it makes. */
static void choose_compaction(struct chassis_consensus *n, struct round *r)
{
    const char *why;
    chassis_list_foreach (link, &n->queue) {
        struct chassis_proposal *p = proposal_of(link);
        struct chassis_view command = chassis_buf_view(&p->command);
        if (space_is_compaction(n, command) &&
            space_admit(n, command, &r->takes, &why) == SPACE_ADMITTED) {
            chassis_list_remove(link);
            chassis_list_prepend(&n->queue, link);
            r->own = 1;
            return;
        }
    }
}

/* Submits forwarded and own commands as one batch. True if some remain for the next iteration. */
static bool submit(struct chassis_consensus *n)
{
    struct raft_entry *e = n->entries;
    size_t offsets[NODE_SUBMIT_ENTRIES];
    struct chassis_buf bytes = {0};
    unsigned count = 0;
    int64_t time_ns = clocks_entry_time(n);
    struct round r = {0};
    choose_forwarded(n, &r);
    choose_own(n, &r);
    if (r.for_room && r.forwarded + r.own == 0) {
        choose_compaction(n, &r);
    }
    if (r.waits) {
        node_want_applied(n, n->last_index);
    }
    if (r.forwarded + r.own == 0) {
        return false;
    }
    chassis_buf_reserve(&bytes, r.bytes);
    struct chassis_list *link = n->forwarded.next;
    for (; count < r.forwarded; link = link->next) {
        offsets[count++] = bytes.len;
        struct forwarded *f = chassis_list_entry(link, struct forwarded, link);
        chassis_buf_append_view(&bytes, chassis_buf_view(&f->envelope));
    }
    for (link = n->queue.next; count < r.forwarded + r.own; link = link->next) {
        offsets[count++] = bytes.len;
        encode(n, proposal_of(link), time_ns, &bytes);
    }
    void *batch = chassis_base_alloc(1); /* libraft only needs it to be non-NULL */
    for (unsigned i = 0; i < count; i++) {
        size_t end = i + 1 < count ? offsets[i + 1] : bytes.len;
        chassis_put_le64(bytes.data + offsets[i] + ENVELOPE_TIME_OFFSET, (uint64_t)time_ns);
        e[i] = (struct raft_entry){.term = raft_current_term(&n->raft),
                                   .type = RAFT_COMMAND,
                                   .buf = {bytes.data + offsets[i], end - offsets[i]},
                                   .batch = batch};
    }
    struct raft_event event = {.type = RAFT_SUBMIT, .submit = {.entries = e, .n = count}};
    int rc = core_step(n, &event);
    if (rc == 0) {
        chassis_histogram_observe(n->metrics.batch, count);
        for (unsigned i = 0; i < r.forwarded; i++) {
            struct forwarded *f = chassis_list_entry(n->forwarded.next, struct forwarded, link);
            peer_want_commit(n, f->peer, n->last_index);
            forwarded_free(n, f);
        }
        for (unsigned i = 0; i < r.own; i++) {
            mark_sent(n, proposal_of(n->queue.next));
        }
    }
    free(batch);
    chassis_buf_fini(&bytes);
    return rc == 0 && !r.waits &&
           (!chassis_list_empty(&n->queue) || !chassis_list_empty(&n->forwarded));
}

static void forward(struct chassis_consensus *n)
{
    struct chassis_buf bytes = {0};
    struct frame_message m = {.type = FRAME_PROPOSE};
    struct peer *leader = peer_find(n, n->leader);
    if (leader == NULL || !leader->up || n->leader == n->identity.id ||
        node_now(n) < n->forward_after_ns) {
        return;
    }
    while (!chassis_list_empty(&n->queue)) {
        struct chassis_proposal *p = proposal_of(n->queue.next);
        if (p->leader_only) {
            proposal_fail(n, p, CHASSIS_UNAVAILABLE, "another node leads now");
            continue;
        }
        chassis_buf_clear(&bytes);
        encode(n, p, 0, &bytes);
        m.body = chassis_buf_view(&bytes);
        if (leader->queued_bytes > NODE_PEER_QUEUE_BYTES / 2 || !peer_send(n, n->leader, &m)) {
            break;
        }
        mark_sent(n, p);
    }
    chassis_buf_fini(&bytes);
}

/* On the leader. Returns whether new proposals should wait for the current write to end. They then
 * join the next write, which could not start earlier anyway. On every node a batch costs more than
 * the commands in it. */
static bool submit_iterate(struct chassis_consensus *n)
{
    if (chassis_list_empty(&n->appends)) {
        propose_accept(n);
        if (raft_transferee(&n->raft) == 0 && submit(n)) {
            node_schedule(n);
        }
    }
    return !chassis_list_empty(&n->appends) && !n->closing;
}

static void set_batching(struct chassis_consensus *n, bool on)
{
    pthread_mutex_lock(&n->arriving.lock);
    n->arriving.batching = on;
    pthread_mutex_unlock(&n->arriving.lock);
    if (!on && propose_accept(n)) { /* these arrived without a wake-up */
        node_schedule(n);
    }
}

void propose_iterate(struct chassis_consensus *n)
{
    bool wait = false;
    if (n->started && n->stalled == NULL && n->role == RAFT_LEADER) {
        wait = submit_iterate(n);
    } else if (n->started && n->stalled == NULL) {
        forward(n);
    }
    if (wait != n->arriving.batching) { /* only this thread writes it */
        set_batching(n, wait);
    }
}

void propose_stop(struct chassis_consensus *n)
{
    set_batching(n, false);
    propose_fail_all(n, CHASSIS_SHUTTING_DOWN, chassis_status_text(CHASSIS_SHUTTING_DOWN));
}

/* --- resubmission ------------------------------------------------------------------------------ */

static void send_again(struct chassis_consensus *n)
{
    /* In the order of acceptance, before what was accepted later. */
    while (!chassis_list_empty(&n->sent)) {
        struct chassis_list *last = n->sent.prev;
        chassis_list_remove(last);
        chassis_list_prepend(&n->queue, last);
    }
}

static void drop_forwarded(struct chassis_consensus *n, int status)
{
    while (!chassis_list_empty(&n->forwarded)) {
        struct forwarded *f = chassis_list_entry(n->forwarded.next, struct forwarded, link);
        struct frame_message m = {.type = FRAME_PROPOSE_REFUSED,
                                  .boot = f->boot,
                                  .sequence = f->sequence,
                                  .status = status};
        peer_send(n, f->peer, &m);
        forwarded_free(n, f);
    }
}

void propose_leader_changed(struct chassis_consensus *n)
{
    if (n->role != RAFT_LEADER) {
        drop_forwarded(n, CHASSIS_NOT_LEADER);
    }
    if (n->leader != 0) {
        n->forward_after_ns = 0;
        send_again(n);
    }
}

void propose_peer_reset(struct chassis_consensus *n, uint64_t peer)
{
    if (peer == n->leader) {
        send_again(n);
    }
}

void propose_installed(struct chassis_consensus *n)
{
    /* Their entries may be in the checkpoint. If so, de-duplication answers the resubmission. */
    send_again(n);
}

/* --- from and to other nodes ------------------------------------------------------------------- */

static void receive_forwarded(struct chassis_consensus *n, uint64_t peer,
                              const struct frame_message *m)
{
    struct envelope e;
    int rc = envelope_decode(m->body, &e);
    if (rc != 0 || e.kind != ENVELOPE_SERVICE || e.node != peer ||
        m->body.len > n->o.command_bytes_max + ENVELOPE_OVERHEAD_MAX) {
        chassis_log_warn(n->log, "a malformed command was dropped", chassis_f_u64("peer", peer));
        return;
    }
    if (n->role != RAFT_LEADER || n->closing || space_defers(n, e.command)) {
        refuse_forwarded(n, peer, &e, CHASSIS_NOT_LEADER, "");
    } else if (space_refuses_disk(n, e.command) && !space_expects_room(n)) {
        refuse_forwarded(n, peer, &e, CHASSIS_NO_SPACE, space_explain_refusal(n));
    } else if (n->n_forwarded >= ROUND_FORWARDED_MAX) {
        refuse_forwarded(n, peer, &e, CHASSIS_RESOURCE_EXHAUSTED,
                         "too many commands are waiting to be committed");
    } else {
        struct forwarded *f = chassis_base_zalloc(sizeof *f);
        f->peer = peer;
        f->boot = e.boot;
        f->sequence = e.sequence;
        chassis_buf_append_view(&f->envelope, m->body);
        chassis_list_append(&n->forwarded, &f->link);
        n->n_forwarded++;
        node_schedule(n);
    }
}

void propose_receive(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m)
{
    if (m->type == FRAME_PROPOSE) {
        receive_forwarded(n, peer, m);
        return;
    }
    struct chassis_proposal *p = m->boot == n->identity.boot ? proposal_find(n, m->sequence) : NULL;
    if (p == NULL) {
        return;
    }
    struct proposal_state *s = proposal_state(p);
    if (s->attempts != 0) {
        s->attempts--; /* this attempt reached no log */
    }
    if (m->status == CHASSIS_NOT_LEADER) {
        chassis_list_remove(&s->link);
        chassis_list_append(&n->queue, &s->link); /* retry with the leader at that time */
        n->forward_after_ns = node_now(n) + n->o.heartbeat_ms * CHASSIS_NS_PER_MS;
        return;
    }
    char text[CHASSIS_ERROR_TEXT_MAX]; /* the leader's reason */
    snprintf(text, sizeof text, "%.*s", CHASSIS_VIEW_ARG(m->body));
    proposal_fail(n, p, m->status, text[0] != '\0' ? text : chassis_status_text(m->status));
}

void propose_tick(struct chassis_consensus *n, uint64_t now)
{
    if (propose_accept(n)) { /* start their timeouts even during a slow write */
        node_schedule(n);
    }
    if (space_blocks_entries(n) && atomic_load(&n->outstanding) != 0) {
        propose_fail_all(n, CHASSIS_NO_SPACE, space_explain_refusal(n));
    }
    proposal_expire(n, now);
}
