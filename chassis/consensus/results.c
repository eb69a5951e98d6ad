#include "consensus/results.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "consensus/peers/peer.h"

enum {
    WINDOW = 65536,         /* entries whose sums are kept */
    RANGE_MAX = WINDOW / 2, /* leaves the peers time to answer */
    PERIOD_MS = 200,
    TIMEOUT_MS = 5000,
    REPORT_MS = 60000,
};

struct answer {
    uint64_t member; /* 0 = none yet */
    bool known;
    uint32_t sum;
};

struct question {
    bool open;
    uint64_t from, to;
    uint32_t sum; /* this node's */
    uint64_t begun_ns;
    struct answer answers[NODE_SLOTS];
};

struct results {
    pthread_mutex_t lock;
    uint64_t first, last; /* under lock: `sums` is valid for these indexes and those between */
    uint32_t *sums;       /* under lock: the running sum after each entry, by index % WINDOW */
    struct question question;
    uint64_t asked_ns, report_ns;
    struct chassis_counter *mismatches;
};

struct results *results_new(void)
{
    struct results *r = chassis_base_zalloc(sizeof *r);
    pthread_mutex_init(&r->lock, NULL);
    r->sums = chassis_base_alloc(WINDOW * sizeof *r->sums);
    r->sums[0] = 0;
    r->mismatches = chassis_counter(
        "chassis_consensus_result_mismatches_total",
        "Times another node had other results of the same commands than this one.", NULL, 0);
    return r;
}

void results_free(struct results *r)
{
    pthread_mutex_destroy(&r->lock);
    free(r->sums);
    free(r);
}

void results_restart(struct results *r, uint64_t applied)
{
    pthread_mutex_lock(&r->lock);
    r->first = r->last = applied;
    r->sums[applied % WINDOW] = 0;
    pthread_mutex_unlock(&r->lock);
}

/* The text of a refusal is left out, because releases may word it differently. */
void results_add(struct results *r, uint64_t index, int status, struct chassis_view result)
{
    uint8_t head[12];
    chassis_put_le64(head, index);
    chassis_put_le32(head + 8, (uint32_t)status);
    uint32_t crc = chassis_crc32c(0, head, sizeof head);
    crc = status >= 0 ? chassis_crc32c(crc, result.data, result.len) : crc;
    pthread_mutex_lock(&r->lock);
    uint32_t sum = r->sums[r->last % WINDOW];
    while (++r->last < index) {
        r->sums[r->last % WINDOW] = sum;
    }
    r->last = index;
    r->sums[index % WINDOW] = sum + crc;
    r->first = index - r->first >= WINDOW ? index - WINDOW + 1 : r->first;
    pthread_mutex_unlock(&r->lock);
}

/* Under the lock. */
static uint32_t sum_of(const struct results *r, uint64_t from, uint64_t to)
{
    return r->sums[to % WINDOW] - r->sums[from % WINDOW];
}

/* --- messages --- */

static void send_range(struct chassis_consensus *n, uint64_t peer, uint64_t from, uint64_t to,
                       const struct answer *answer)
{
    uint8_t body[2 + 8 + 8 + 1 + 4] = {0,
                                       answer != NULL ? ABOUT_RESULTS_ANSWER : ABOUT_RESULTS_ASK};
    chassis_put_le64(body + 2, from);
    chassis_put_le64(body + 10, to);
    if (answer != NULL) {
        body[18] = answer->known;
        chassis_put_le32(body + 19, answer->sum);
    }
    struct frame_message m = {.type = FRAME_ABOUT,
                              .body = chassis_view(body, answer != NULL ? sizeof body : 18)};
    peer_send(n, peer, &m);
}

static void send_answer(struct chassis_consensus *n, uint64_t peer, uint64_t from, uint64_t to)
{
    struct results *r = n->results;
    pthread_mutex_lock(&r->lock);
    bool applied = to <= r->last;
    struct answer answer = {.known = applied && from >= r->first};
    answer.sum = answer.known ? sum_of(r, from, to) : 0;
    pthread_mutex_unlock(&r->lock);
    if (applied) { /* else the peer asks again */
        send_range(n, peer, from, to, &answer);
    }
}

/* --- this node's question --- */

/* NULL if the member has not answered. */
static const struct answer *answer_of(const struct chassis_consensus *n, const struct peer *p)
{
    const struct answer *a = &n->results->question.answers[peer_slot(n, p)];
    return a->member == p->member->id ? a : NULL;
}

static bool has_majority(const struct chassis_consensus *n, uint32_t sum)
{
    unsigned votes = 0;
    peer_foreach (p, n) {
        const struct answer *a = answer_of(n, p);
        votes += a != NULL && a->known && a->sum == sum && node_votes(n, a->member);
    }
    return votes > node_voters(n) / 2;
}

static bool anyone_differs(const struct chassis_consensus *n)
{
    peer_foreach (p, n) {
        const struct answer *a = answer_of(n, p);
        if (a != NULL && a->known && a->sum != n->results->question.sum) {
            return true;
        }
    }
    return false;
}

static bool all_voters_answered(const struct chassis_consensus *n)
{
    peer_foreach (p, n) {
        if (answer_of(n, p) == NULL && node_votes(n, p->member->id)) {
            return false;
        }
    }
    return true;
}

static void stop_serving(struct chassis_consensus *n)
{
    const struct question *q = &n->results->question;
    char text[160];
    snprintf(text, sizeof text,
             "between log index %llu and %llu this node had other results than a majority",
             (unsigned long long)q->from + 1, (unsigned long long)q->to);
    chassis_consensus_mark_damaged(n, text);
}

/* Without a majority nobody knows who is wrong. So each side reads its whole store, by writing a
 * checkpoint, and stops if that finds damage. */
static void report_undecided(struct chassis_consensus *n)
{
    struct results *r = n->results;
    if (node_now(n) >= r->report_ns) {
        r->report_ns = node_now(n) + REPORT_MS * CHASSIS_NS_PER_MS;
        atomic_store(&n->checkpoint_wanted, true);
        chassis_log_error(n->log,
                          "nodes have different results of the same commands, and no majority "
                          "decides: see \"nodes that differ\" in docs/guide/recovery.md",
                          chassis_f_u64("from", r->question.from + 1),
                          chassis_f_u64("to", r->question.to));
    }
}

static void on_answer(struct chassis_consensus *n, struct peer *p, struct answer answer)
{
    struct question *q = &n->results->question;
    if (answer_of(n, p) != NULL) {
        return;
    }
    q->answers[peer_slot(n, p)] = answer;
    bool differs = answer.known && answer.sum != q->sum;
    chassis_counter_add(n->results->mismatches, differs);
    if (has_majority(n, q->sum)) {
        q->open = false;
    } else if (differs && has_majority(n, answer.sum)) {
        q->open = false;
        stop_serving(n);
    } else if (all_voters_answered(n)) {
        q->open = false;
        if (anyone_differs(n)) {
            report_undecided(n);
        }
    }
}

void results_receive_question(struct chassis_consensus *n, uint64_t peer, struct chassis_reader *r)
{
    uint64_t from = chassis_read_le64(r), to = chassis_read_le64(r);
    if (!r->bad && from < to && !peer_find(n, peer)->refused) {
        send_answer(n, peer, from, to);
    }
}

void results_receive_answer(struct chassis_consensus *n, uint64_t peer, struct chassis_reader *r)
{
    uint64_t from = chassis_read_le64(r), to = chassis_read_le64(r);
    struct answer answer = {.member = peer, .known = chassis_read_byte(r) != 0};
    answer.sum = chassis_read_le32(r);
    struct peer *p = peer_find(n, peer);
    if (r->bad || from >= to || p->refused) {
        return;
    }
    const struct question *q = &n->results->question;
    if (q->open && q->from == from && q->to == to) {
        on_answer(n, p, answer);
    }
}

/* Opens a question if commands were applied since the last one. */
static void begin_question(struct chassis_consensus *n, uint64_t now)
{
    struct results *r = n->results;
    struct question *q = &r->question;
    pthread_mutex_lock(&r->lock);
    uint64_t from = q->to > r->first ? q->to : r->first, to = r->last;
    if (from < to) {
        from = to - from > RANGE_MAX ? to - RANGE_MAX : from;
        *q = (struct question){true, from, to, sum_of(r, from, to), .begun_ns = now};
        q->answers[peer_slot(n, peer_find(n, n->identity.id))] =
            (struct answer){n->identity.id, true, q->sum};
    }
    pthread_mutex_unlock(&r->lock);
}

void results_tick(struct chassis_consensus *n, uint64_t now)
{
    struct results *r = n->results;
    struct question *q = &r->question;
    if (now - r->asked_ns < PERIOD_MS * CHASSIS_NS_PER_MS || n->closing || node_only_voter(n) ||
        peer_find(n, n->identity.id) == NULL) {
        return;
    }
    r->asked_ns = now;
    /* A difference keeps the question open, so that a voter that returns decides it. */
    if (q->open && now - q->begun_ns >= TIMEOUT_MS * CHASSIS_NS_PER_MS) {
        q->open = anyone_differs(n);
        if (q->open) {
            report_undecided(n);
        }
    }
    if (!q->open) {
        begin_question(n, now);
    }
    peer_foreach (p, n) {
        if (q->open && p->up && answer_of(n, p) == NULL && node_votes(n, p->member->id)) {
            send_range(n, p->member->id, q->from, q->to, NULL);
        }
    }
}
