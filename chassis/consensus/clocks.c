#include "consensus/clocks.h"

#include <stdlib.h>

#include "base/assert.h"
#include "consensus/peers/peer.h"

#define ASK_NS            CHASSIS_TIME_S_NS
#define ROUND_TRIP_MAX_NS (5 * CHASSIS_TIME_S_NS) /* a slower answer says too little */
#define VOTE_LIFE_NS      (10 * CHASSIS_TIME_S_NS)

_Static_assert((int)CHASSIS_TIME_VOTERS_MAX >= (int)CHASSIS_CONSENSUS_NODES_MAX, "a vote for each");

struct heard_clock {
    uint64_t member; /* 0 = none */
    int64_t until_ns;
    bool is_set;
    struct chassis_time_vote vote;
};

struct clocks {
    pthread_mutex_t lock;
    struct chassis_timekeeper keeper; /* under lock */
    bool started;                     /* under lock */
    int64_t logged_ns, logged_at_ns;  /* under lock: the newest entry's time, and when it came */
    struct heard_clock heard[NODE_SLOTS];
    int64_t ask_ns;     /* when the voters are asked next */
    int64_t settled_ns; /* of the newest entry at the start that was not in doubt */
};

struct clocks *clocks_new(void)
{
    struct clocks *c = chassis_base_zalloc(sizeof *c);
    pthread_mutex_init(&c->lock, NULL);
    return c;
}

void clocks_free(struct clocks *c)
{
    pthread_mutex_destroy(&c->lock);
    free(c);
}

static struct chassis_clocks read_clocks(struct chassis_consensus *n)
{
    int64_t wall_ns = chassis_wall_ns(n->o.clock);
    return (struct chassis_clocks){(int64_t)node_now(n), wall_ns};
}

struct chassis_time chassis_consensus_time(struct chassis_consensus *n)
{
    struct clocks *c = n->clocks;
    struct chassis_timekeeper credulous = {0};
    pthread_mutex_lock(&c->lock);
    bool own = !c->started || (n->o.injected & CHASSIS_INJECTED_OWN_CLOCK) != 0;
    struct chassis_time time =
        chassis_timekeeper_read(own ? &credulous : &c->keeper, read_clocks(n));
    pthread_mutex_unlock(&c->lock);
    return time;
}

/* The time of entries goes back only to undo a wrong one: by more than clocks may differ, and to a
 * time that is confirmed and not in doubt. Before a smaller step it runs at half speed, until the time
 * has caught up. Otherwise it runs on from the newest entry. */
static int64_t next_entry_ns(struct chassis_consensus *n, const struct chassis_time *time)
{
    struct clocks *c = n->clocks;
    pthread_mutex_lock(&c->lock);
    int64_t logged_ns = c->logged_ns, passed_ns = (int64_t)node_now(n) - c->logged_at_ns;
    pthread_mutex_unlock(&c->lock);
    bool trusted = time->confirmed && !chassis_time_in_doubt(time);
    if (logged_ns == 0 || (trusted && logged_ns - time->now_ns > CHASSIS_TIME_AGREE_NS)) {
        return time->now_ns;
    }
    int64_t least_ns = logged_ns + (trusted ? passed_ns / 2 : passed_ns);
    return time->now_ns > least_ns ? time->now_ns : least_ns;
}

int64_t chassis_consensus_time_ns(struct chassis_consensus *n)
{
    struct chassis_time time = chassis_consensus_time(n);
    return next_entry_ns(n, &time);
}

/* --- votes --- */

/* NULL if the peer has not answered lately. */
static const struct heard_clock *heard_from(struct chassis_consensus *n, const struct peer *p)
{
    const struct heard_clock *heard = &n->clocks->heard[peer_slot(n, p)];
    return heard->member == p->member->id && (int64_t)node_now(n) < heard->until_ns ? heard : NULL;
}

static void count_votes(struct chassis_consensus *n)
{
    struct clocks *c = n->clocks;
    struct chassis_timekeeper *k = &c->keeper;
    pthread_mutex_lock(&c->lock);
    k->voters = node_voters(n);
    k->learner = !node_votes(n, n->identity.id);
    k->leading = n->role == RAFT_LEADER;
    k->n_votes = 0;
    peer_foreach (p, n) {
        const struct heard_clock *heard = heard_from(n, p);
        if (heard != NULL && heard->is_set && node_votes(n, heard->member) &&
            k->n_votes < CHASSIS_TIME_VOTERS_MAX) {
            k->votes[k->n_votes++] = heard->vote;
        }
    }
    pthread_mutex_unlock(&c->lock);
}

static void ask(struct chassis_consensus *n, uint64_t peer)
{
    uint8_t body[2 + 8] = {0, ABOUT_CLOCK_ASK};
    chassis_put_le64(body + 2, node_now(n));
    peer_send(
        n, peer,
        &(struct frame_message){.type = FRAME_ABOUT, .body = chassis_view(body, sizeof body)});
}

static void answer(struct chassis_consensus *n, uint64_t peer, uint64_t asked_ns)
{
    uint8_t body[2 + 8 + 8] = {0, ABOUT_CLOCK_ANSWER};
    chassis_put_le64(body + 2, asked_ns);
    chassis_put_le64(body + 10, (uint64_t)chassis_wall_ns(n->o.clock));
    peer_send(
        n, peer,
        &(struct frame_message){.type = FRAME_ABOUT, .body = chassis_view(body, sizeof body)});
}

/* The peer read its clock at some time between the question and now. */
static void hear(struct chassis_consensus *n, uint64_t peer, uint64_t asked_ns, int64_t wall_ns)
{
    int64_t now_ns = (int64_t)node_now(n);
    if ((uint64_t)now_ns - asked_ns > (uint64_t)ROUND_TRIP_MAX_NS) {
        return;
    }
    struct heard_clock *heard = &n->clocks->heard[peer_slot(n, peer_find(n, peer))];
    *heard =
        (struct heard_clock){peer, now_ns + VOTE_LIFE_NS, chassis_time_is_set(wall_ns), {0, 0}};
    if (heard->is_set) {
        heard->vote = (struct chassis_time_vote){wall_ns - now_ns, wall_ns - (int64_t)asked_ns};
    }
    count_votes(n);
    (void)chassis_consensus_time(n);
}

void clocks_receive_question(struct chassis_consensus *n, uint64_t peer, struct chassis_reader *r)
{
    uint64_t asked_ns = chassis_read_le64(r);
    if (r->bad) {
        return;
    }
    answer(n, peer, asked_ns);
    if (node_votes(n, peer) && heard_from(n, peer_find(n, peer)) == NULL) {
        n->clocks->ask_ns = 0; /* its answer was lost while it could not send */
    }
}

void clocks_receive_answer(struct chassis_consensus *n, uint64_t peer, struct chassis_reader *r)
{
    uint64_t asked_ns = chassis_read_le64(r);
    int64_t wall_ns = (int64_t)chassis_read_le64(r);
    if (!r->bad) {
        hear(n, peer, asked_ns, wall_ns);
    }
}

void clocks_connected(struct chassis_consensus *n, uint64_t peer)
{
    ask(n, peer);
}

/* The timekeeper is read even if nobody needs the time, so that it notices a jump when it happens. */
void clocks_tick(struct chassis_consensus *n, uint64_t now)
{
    if (!n->started || n->closing || (int64_t)now < n->clocks->ask_ns) {
        return;
    }
    n->clocks->ask_ns = (int64_t)now + ASK_NS;
    peer_foreach (p, n) {
        if (p->up && node_votes(n, p->member->id)) {
            ask(n, p->member->id);
        }
    }
    count_votes(n);
    (void)chassis_consensus_time(n);
}

/* --- entries --- */

static void witness(struct chassis_consensus *n, int64_t time_ns)
{
    struct clocks *c = n->clocks;
    pthread_mutex_lock(&c->lock);
    struct chassis_clocks clocks = read_clocks(n);
    chassis_timekeeper_witness(&c->keeper, clocks, time_ns);
    c->logged_ns = n->last_time_ns;
    c->logged_at_ns = clocks.monotonic_ns;
    c->started = true;
    pthread_mutex_unlock(&c->lock);
}

void clocks_found(struct chassis_consensus *n, int64_t time_ns)
{
    n->last_time_ns = time_ns;
    if (!envelope_time_in_doubt(time_ns)) {
        n->clocks->settled_ns = time_ns;
    }
}

/* A jump that was in doubt when the last run ended is forgotten, unless the clock has kept to it for
 * as long as a doubt lasts. So a restart does not end the doubt. Earlier builds wrote odd times
 * that mean nothing. */
void clocks_start(struct chassis_consensus *n, uint32_t version)
{
    bool marks_doubt = version_level(version) >= VERSION_LEVEL_TIME;
    int64_t kept_ns = chassis_wall_ns(n->o.clock) - n->last_time_ns;
    bool kept = kept_ns >= (marks_doubt ? CHASSIS_TIME_JUMP_NS : 0) || n->clocks->settled_ns == 0;
    count_votes(n);
    witness(n, kept ? n->last_time_ns : n->clocks->settled_ns);
}

void clocks_appended(struct chassis_consensus *n, const struct raft_entry *entries, unsigned count)
{
    for (unsigned i = count; i-- > 0;) {
        const uint8_t *payload = entries[i].buf.base;
        if (entries[i].type == RAFT_COMMAND && entries[i].buf.len > ENVELOPE_TIME_OFFSET + 8) {
            n->last_time_ns = (int64_t)chassis_get_le64(payload + ENVELOPE_TIME_OFFSET);
            witness(n, n->last_time_ns);
            return;
        }
    }
}

int64_t clocks_entry_time(struct chassis_consensus *n)
{
    struct chassis_time time = chassis_consensus_time(n);
    int64_t time_ns = next_entry_ns(n, &time);
    bool in_doubt = chassis_time_in_doubt(&time);
    return time_ns + (envelope_time_in_doubt(time_ns) != in_doubt);
}
