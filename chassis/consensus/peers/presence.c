#include "consensus/peers/presence.h"

#include "base/hash.h"
#include "consensus/peers/peer.h"

enum {
    SILENT_HEARTBEATS = 3, /* then the probes begin */
    DEAD_PROBE_MS = 500,   /* the machine of a dead process may die too */
    STOOD_STILL_MS = 5 * NODE_TICK_MS,
};

static uint64_t ns_of(uint64_t ms)
{
    return ms * CHASSIS_NS_PER_MS;
}

static void find(struct chassis_consensus *n, struct peer *p, enum chassis_presence found)
{
    static const char *const texts[] = {
        [CHASSIS_PRESENT] = "it answers again",
        [CHASSIS_DEAD] = "its process is gone",
        [CHASSIS_HUNG] = "it is silent",
        [CHASSIS_UNREACHABLE] = "its machine does not answer",
    };
    if (p->contact.found != found) {
        p->contact.found = found;
        n->presence.stale = true;
        chassis_log_info(n->log, found == CHASSIS_PRESENT ? "peer is back" : "peer is lost",
                         chassis_f_str("peer", p->member->name),
                         chassis_f_str("why", texts[found]));
        node_schedule(n);
    }
}

/* --- probes ------------------------------------------------------------------------------------ */

/* A leader that is cut off itself must not blame the others. */
static bool majority_heard_since(const struct chassis_consensus *n, uint64_t since_ns)
{
    unsigned heard = 0;
    peer_foreach (p, n) {
        heard += node_votes(n, p->member->id) &&
                 (p->member == n->self || p->contact.heard_ns > since_ns);
    }
    return heard > node_voters(n) / 2;
}

static bool looks_after(const struct chassis_consensus *n, const struct peer *p)
{
    return p->member != n->self &&
           (n->role == RAFT_LEADER ? !p->member->unstarted : p->member->id == n->leader);
}

void presence_probed(void *node, uint64_t peer, enum chassis_probe_result result)
{
    struct chassis_consensus *n = node;
    struct peer *p = peer_find(n, peer);
    if (p == NULL || !p->contact.probing) {
        return;
    }
    struct contact *c = &p->contact;
    c->probing = false;
    if (!looks_after(n, p) || c->heard_ns > c->probed_ns) {
        return;
    }
    uint64_t middle_ns = c->probed_ns + (node_now(n) - c->probed_ns) / 2;
    if (result == CHASSIS_PROBE_REFUSED) {
        find(n, p, CHASSIS_DEAD);
    } else if (result == CHASSIS_PROBE_NO_ANSWER &&
               (n->role != RAFT_LEADER || majority_heard_since(n, middle_ns))) {
        find(n, p, CHASSIS_UNREACHABLE);
    } else if (result == CHASSIS_PROBE_ACCEPTED && c->found == CHASSIS_DEAD) {
        find(n, p, CHASSIS_HUNG); /* it starts again and has not spoken yet */
    }
}

static void probe(struct chassis_consensus *n, struct peer *p, uint64_t now)
{
    struct chassis_transport *t = n->o.transport;
    p->contact.probed_ns = now;
    p->contact.probing = t->ops->probe != NULL && t->ops->probe(t, p->member->id, n->o.probe_ms);
    if (n->role == RAFT_LEADER && p->up) {
        /* A follower that waits for its disk answers no append, but this. No read has round 0. */
        peer_send(n, p->member->id,
                  &(struct frame_message){.type = FRAME_READ_PING, .term = n->term});
    }
}

/* The probes end with HUNG. Else they would fill the queue of connections that wait to be accepted,
 * and the machine would seem dead. */
static void look_after(struct chassis_consensus *n, struct peer *p, uint64_t now)
{
    struct contact *c = &p->contact;
    uint64_t patience_ns = ns_of(SILENT_HEARTBEATS * n->o.heartbeat_ms);
    /* To lose a follower ends its clients' calls, and nobody waits for it. So it gets more time. */
    uint64_t hung_ns = ns_of(n->o.election_ms) * (n->role == RAFT_LEADER ? 2 : 1);
    bool silent = now - c->silent_since_ns >= patience_ns || now < c->closed_ns + patience_ns;
    bool due = c->found == CHASSIS_PRESENT
                   ? silent && now - c->probed_ns >= ns_of(n->o.heartbeat_ms)
                   : c->found == CHASSIS_DEAD && now - c->probed_ns >= ns_of(DEAD_PROBE_MS);
    if (c->probing) {
        return;
    }
    if (c->found == CHASSIS_PRESENT && now - c->silent_since_ns >= hung_ns) {
        find(n, p, CHASSIS_HUNG);
    } else if (due) {
        probe(n, p, now);
    }
}

/* Followers hear nothing of each other, so their silence counts from now on. */
static void look_after_all(struct chassis_consensus *n, uint64_t now)
{
    uint64_t gap_ns = now - n->presence.ticked_ns;
    n->presence.ticked_ns = now;
    peer_foreach (p, n) {
        struct contact *c = &p->contact;
        if (!looks_after(n, p) || c->silent_since_ns == 0) {
            c->silent_since_ns = now;
            continue;
        }
        if (gap_ns >= ns_of(STOOD_STILL_MS)) { /* its messages may be waiting for this node */
            c->silent_since_ns =
                now - c->silent_since_ns > gap_ns ? c->silent_since_ns + gap_ns : now;
        }
        look_after(n, p, now);
    }
}

void presence_tick(struct chassis_consensus *n, uint64_t now)
{
    if (n->started && !n->closing && n->transport_started && !n->o.no_probes) {
        look_after_all(n, now);
    }
    n->presence.stale = true; /* the members and their addresses change elsewhere */
}

/* --- messages ---------------------------------------------------------------------------------- */

static void tell_leaving(struct chassis_consensus *n, const struct peer *p)
{
    const uint8_t body[] = {0, ABOUT_LEAVING};
    struct frame_message m = {.type = FRAME_ABOUT, .body = chassis_view(body, sizeof body)};
    if (p->up) {
        peer_send(n, p->member->id, &m);
    }
}

void presence_heard(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m)
{
    struct peer *p = peer_find(n, peer);
    p->contact.heard_ns = p->contact.silent_since_ns = node_now(n);
    if (p->up || m->type == FRAME_APPEND) { /* else a leader could not serve its callers yet */
        find(n, p, CHASSIS_PRESENT);
    }
}

void presence_receive_leaving(struct chassis_consensus *n, uint64_t peer, struct chassis_reader *r)
{
    peer_find(n, peer)->contact.leaving = true;
    n->presence.stale = true;
}

void presence_connected(struct chassis_consensus *n, struct peer *p, uint64_t boot)
{
    p->contact.leaving = p->contact.leaving && boot == p->boot;
    p->contact.heard_ns = p->contact.silent_since_ns = node_now(n);
    find(n, p, CHASSIS_PRESENT);
    if (n->presence.leaving) {
        tell_leaving(n, p);
    }
}

void presence_disconnected(struct chassis_consensus *n, struct peer *p)
{
    p->contact.closed_ns = node_now(n);
}

/* --- observers --------------------------------------------------------------------------------- */

enum chassis_presence chassis_consensus_presence(struct chassis_consensus *n, uint64_t member)
{
    const struct peer *p = peer_find(n, member);
    if (p == NULL || p->member == n->self) {
        return p != NULL && n->presence.leaving ? CHASSIS_LEAVING : CHASSIS_PRESENT;
    }
    if (n->role == RAFT_LEADER && p->contact.found != CHASSIS_PRESENT) {
        return p->contact.found;
    }
    return p->contact.leaving ? CHASSIS_LEAVING : CHASSIS_PRESENT;
}

static uint32_t digest(struct chassis_consensus *n)
{
    const struct chassis_consensus_status *s = &n->status;
    const uint64_t head[] = {s->term, s->leader_id};
    uint32_t sum = chassis_crc32c(0, head, sizeof head);
    for (unsigned i = 0; i < s->n_members; i++) {
        const struct chassis_consensus_member *m = &s->members[i];
        const uint64_t row[] = {m->id, m->learner, m->removing,
                                chassis_consensus_presence(n, m->id)};
        sum = chassis_crc32c(chassis_crc32c(sum, row, sizeof row), m->service, strlen(m->service));
    }
    return sum;
}

void presence_iterate(struct chassis_consensus *n)
{
    if (!n->presence.stale) {
        return;
    }
    uint32_t before = n->presence.digest;
    n->presence.stale = false;
    n->presence.digest = digest(n);
    if (n->presence.digest == before) {
        return;
    }
    chassis_list_foreach_safe (link, &n->presence.observers) {
        struct chassis_consensus_observer *o =
            chassis_list_entry(link, struct chassis_consensus_observer, link);
        o->changed(o);
    }
}

void chassis_consensus_observe(struct chassis_consensus *n,
                               struct chassis_consensus_observer *observer)
{
    chassis_list_append(&n->presence.observers, &observer->link);
}

void chassis_consensus_unobserve(struct chassis_consensus_observer *observer)
{
    chassis_list_remove(&observer->link);
}

void chassis_consensus_leave(struct chassis_consensus *n)
{
    if (n->presence.leaving) {
        return;
    }
    n->presence.leaving = n->presence.stale = true;
    peer_foreach (p, n) {
        tell_leaving(n, p);
    }
    node_schedule(n);
}
