/* A pass lists the missing ranges once, and three lanes work through the list. A fourth lane serves
 * the first stream and what readers wait for. Each lane has one request open:
 *
 *     idle -> claims ranges -> asks a member -> writes its records -> asks for the rest … -> idle
 *
 * What a member does not give is asked of the next one. What none gives is left to the next pass. If
 * all say that they lack it too, it is lost. Every answer is written, however late it comes. */
#include "streams/fetch.h"

#include <stdlib.h>
#include <sys/param.h>

#include <chassis/metrics.h>

#include "base/array.h"
#include "journal/ranges.h"
#include "journal/salvage.h"
#include "streams/internal.h"

enum {
    LANES = 4,
    CLAIM_RECORDS = 4096, /* a longer range is shared between the lanes */
    SILENCE_MS = 1000,
    LONG_PAUSE_MS = 1000,
    PAUSE_MS = 100,
    BURST_MS = 50,  /* of the rate limit */
    GAP_MIN_MS = 2, /* timers are too coarse for less */
    COPY_RATE = 100 << 20,
};

struct claim {
    struct chassis_journal_range range; /* still to do */
    uint64_t refused_to;           /* the members asked so far do not give the range up to here */
    uint8_t n_refusals, n_missing; /* of these members: all, and those that lack it */
};

enum lane_state { LANE_IDLE, LANE_READY, LANE_ASKING, LANE_WRITING };

struct lane {
    enum lane_state state;
    uint64_t due_ns; /* ASKING: the end of the silence; else the end of a pause */
    uint64_t sequence, fills;
    uint64_t members[CHASSIS_CONSENSUS_NODES_MAX]; /* the connected ones */
    unsigned n_members, n_others, turn;            /* n_others: connected or not */
    struct claim claims[RANGES_MAX];
    size_t n_claims;
};

struct fetcher {
    struct chassis_streams *s;
    struct chassis_timer timer;
    struct lane lanes[LANES]; /* the first is for what is urgent */
    struct chassis_journal_range *pass;
    size_t n, cap, next;
    bool passing;
    uint64_t pass_ns, allowed_ns; /* earliest time of the next pass, and of the next request */
    uint64_t gap_ns, spaced_ns;   /* between two requests, and the end of the present gap */
    uint64_t lost, bytes;
    struct chassis_journal_range first_lost; /* of this pass */
};

static uint64_t ms(uint64_t n)
{
    return n * CHASSIS_NS_PER_MS;
}

/* ---- claims ---- */

static int add_claim(struct chassis_journal_range range, void *data)
{
    struct lane *lane = data;
    for (size_t i = 0; i < lane->n_claims; i++) {
        const struct chassis_journal_range *r = &lane->claims[i].range;
        if (r->stream == range.stream && r->from == range.from) {
            return 0; /* two readers wait for it */
        }
    }
    lane->claims[lane->n_claims++] = (struct claim){.range = range};
    return lane->n_claims == RANGES_MAX;
}

/* A reader will want what follows, too. */
static int add_awaited(struct chassis_journal_range range, void *data)
{
    range.to = UINT64_MAX;
    return add_claim(range, data);
}

static void claim_urgent(struct fetcher *f, struct lane *lane)
{
    struct chassis_journal_range first = {f->s->options.first_stream, 1, UINT64_MAX};
    if (first.stream != 0 && chassis_journal_first_missing(f->s->journal, first, &first)) {
        add_claim(first, lane);
    }
    chassis_journal_each_awaited(f->s->journal, add_awaited, lane);
}

/* A long range is divided into few parts, because each costs the index an entry for good. */
static void claim_next(struct fetcher *f, struct lane *lane)
{
    for (uint64_t records = 0;
         f->next < f->n && lane->n_claims < RANGES_MAX && records < CLAIM_RECORDS;) {
        struct chassis_journal_range *rest = &f->pass[f->next], part = *rest;
        uint64_t n = rest->to + 1 - rest->from;
        if (n > CLAIM_RECORDS) {
            n = n / LANES > CLAIM_RECORDS ? n / LANES : CLAIM_RECORDS;
            part.to = part.from + n - 1;
            rest->from += n;
        } else {
            f->next++;
        }
        lane->claims[lane->n_claims++] = (struct claim){.range = part};
        records += n;
    }
}

/* Followers first, and each lane begins with another. */
static void list_members(struct fetcher *f, struct lane *lane)
{
    struct chassis_consensus_status status;
    uint64_t leader = 0;
    chassis_consensus_status(f->s->node, &status);
    lane->n_members = lane->n_others = lane->turn = 0;
    for (unsigned i = 0; i < status.n_members; i++) {
        const struct chassis_consensus_member *m =
            &status.members[(i + (unsigned)(lane - f->lanes)) % status.n_members];
        if (m->id == status.id || (m->unstarted && !m->connected)) {
            continue;
        }
        lane->n_others++;
        if (m->connected && m->id == status.leader_id) {
            leader = m->id;
        } else if (m->connected) {
            lane->members[lane->n_members++] = m->id;
        }
    }
    if (leader != 0) {
        lane->members[lane->n_members++] = leader;
    }
}

static void lose(struct fetcher *f, const struct lane *lane, struct chassis_journal_range range)
{
    /* After a start, records look missing until the trims behind the checkpoint are done again. */
    if (lane->n_others == 0 && f->s->term == 0) {
        return;
    }
    chassis_journal_give_up(f->s->journal, range);
    if (lane != f->lanes) {
        f->first_lost = f->lost == 0 ? range : f->first_lost;
        f->lost += range.to + 1 - range.from;
    }
}

/* Drops from each claim what is no longer missing, and what every member has refused. */
static void review(struct fetcher *f, struct lane *lane)
{
    size_t kept = 0;
    for (size_t i = 0; i < lane->n_claims; i++) {
        struct claim c = lane->claims[i];
        struct chassis_journal_range hole;
        while (chassis_journal_first_missing(f->s->journal, c.range, &hole)) {
            if (hole.from != c.range.from) {
                c = (struct claim){.range = {hole.stream, hole.from, c.range.to}};
            }
            if (c.n_refusals < lane->n_members) {
                lane->claims[kept++] = c;
                break;
            }
            hole.to = c.n_refusals != 0 && c.refused_to < hole.to ? c.refused_to : hole.to;
            if (c.n_missing == lane->n_others) {
                lose(f, lane, hole);
            }
            if (lane == f->lanes) {
                lane->due_ns = chassis_now_ns(f->s->loop) + ms(PAUSE_MS);
                break;
            }
            c = (struct claim){.range = {hole.stream, hole.to + 1, c.range.to}};
        }
    }
    lane->n_claims = kept;
}

static void refuse(struct claim *c, uint64_t to, bool missing)
{
    c->refused_to = c->n_refusals == 0 || to < c->refused_to ? to : c->refused_to;
    c->n_refusals++;
    c->n_missing += missing;
}

/* The claims of a request are those with as many refusals as the first, so that they have met the
 * same members. */
static bool is_asked(const struct lane *lane, size_t i)
{
    return lane->claims[i].n_refusals == lane->turn;
}

/* The member is silent or gone. If it was the first choice, the lane goes on without it. */
static void refuse_all(struct lane *lane)
{
    if (lane->turn == 0 && lane->n_members > 1) {
        memmove(lane->members, lane->members + 1, --lane->n_members * sizeof *lane->members);
        for (size_t i = 0; i < lane->n_claims; i++) {
            lane->claims[i] = (struct claim){.range = lane->claims[i].range};
        }
        return;
    }
    for (size_t i = 0; i < lane->n_claims; i++) {
        if (is_asked(lane, i)) {
            refuse(&lane->claims[i], lane->claims[i].range.to, false);
        }
    }
}

/* ---- lanes ---- */

static void ask(struct fetcher *f, struct lane *lane, uint64_t now)
{
    struct chassis_streams *s = f->s;
    struct ranges ranges = {0};
    struct chassis_buf body = {0};
    lane->turn = lane->claims[0].n_refusals;
    for (size_t i = 0; i < lane->n_claims; i++) {
        ranges.n +=
            is_asked(lane, i) &&
            chassis_journal_first_missing(s->journal, lane->claims[i].range, &ranges.of[ranges.n]);
    }
    ranges_encode_ask(&ranges, &body);
    lane->sequence = ++s->fetching.sequence;
    if (chassis_consensus_send_range(s->node, lane->members[lane->turn], false, lane->sequence,
                                     chassis_buf_view(&body))) {
        lane->state = LANE_ASKING;
        lane->due_ns = now + ms(SILENCE_MS);
        f->spaced_ns = now + f->gap_ns;
    } else {
        refuse_all(lane);
    }
    chassis_buf_fini(&body);
}

/* Returns when it must run again; 0 = after the next change. */
static uint64_t lane_step(struct fetcher *f, struct lane *lane, uint64_t now)
{
    if (lane->state == LANE_ASKING && now >= lane->due_ns) {
        refuse_all(lane);
        lane->state = LANE_READY;
    }
    if (lane->state == LANE_WRITING &&
        chassis_journal_fills_written(f->s->journal) >= lane->fills) {
        lane->state = LANE_READY;
    }
    while (lane->state == LANE_IDLE || lane->state == LANE_READY) {
        uint64_t allowed_ns = f->allowed_ns > f->spaced_ns ? f->allowed_ns : f->spaced_ns;
        if (now < lane->due_ns || now < allowed_ns) {
            return lane->due_ns > allowed_ns ? lane->due_ns : allowed_ns;
        }
        if (lane->state == LANE_IDLE) {
            (lane == f->lanes ? claim_urgent : claim_next)(f, lane);
            if (lane->n_claims == 0) {
                return 0;
            }
            list_members(f, lane);
        }
        review(f, lane);
        lane->state = lane->n_claims != 0 ? LANE_READY : LANE_IDLE;
        if (lane->state == LANE_READY) {
            ask(f, lane, now);
        } else if (lane == f->lanes && lane->due_ns <= now) {
            lane->due_ns = now + 1; /* a wait that is over may still be listed */
        }
    }
    return lane->state == LANE_ASKING ? lane->due_ns : 0;
}

static void take_verdicts(struct fetcher *f, struct lane *lane, const struct ranges *answer)
{
    size_t k = 0;
    for (size_t i = 0; i < lane->n_claims && k < answer->n; i++) {
        struct claim *c = &lane->claims[i];
        const struct chassis_journal_range *r = &answer->of[k];
        if (!is_asked(lane, i) || r->stream != c->range.stream || r->from != c->range.from) {
            continue;
        }
        if (answer->verdicts[k] != RANGE_RECORDS) {
            bool one = answer->verdicts[k] == RANGE_UNREADABLE;
            refuse(c, one ? c->range.to : r->to, answer->verdicts[k] == RANGE_MISSING);
        } else {
            uint64_t to = lane == f->lanes ? r->to : c->range.to; /* other readers get their turn */
            *c = (struct claim){.range = {r->stream, r->to + 1, to}};
        }
        k++;
    }
    if (k == 0) {
        refuse_all(lane);
    }
}

/* ---- the node's former journal ---- */

void chassis_streams_set_former_journal(struct chassis_streams *s, const char *directory)
{
    s->fetching.former = directory;
}

static bool is_committed(void *data, uint64_t index, uint64_t term)
{
    struct chassis_streams *s = data;
    struct chassis_store *store = chassis_consensus_store_acquire(s->node);
    bool committed = index <= tables_term_end(s, store, term);
    chassis_consensus_store_release(s->node, store);
    return committed;
}

static void on_salvaged(void *data, uint64_t n_records, const struct chassis_error *err)
{
    struct chassis_streams *s = data;
    s->fetching.salvaging = false;
    chassis_log_warn(s->log, "searched the journal from before the repair for lost records",
                     chassis_f_u64("found", n_records), chassis_f_str("problem", err->text));
}

/* One search for each change of the loss. */
static void salvage(struct chassis_streams *s)
{
    struct fetching *f = &s->fetching;
    if (f->former == NULL || f->salvaging || f->sought == f->lost) {
        return;
    }
    const struct chassis_journal_salvage options = {chassis_disk_posix(), f->former,   s->worker,
                                                    is_committed,         on_salvaged, s};
    f->sought = f->lost;
    f->salvaging = f->lost != 0;
    if (f->salvaging) {
        chassis_journal_salvage(s->journal, &options);
    }
}

/* ---- passes ---- */

static int list_range(struct chassis_journal_range range, void *data)
{
    struct fetcher *f = data;
    f->pass = array_grow(f->pass, &f->cap, f->n + 1, sizeof *f->pass);
    f->pass[f->n++] = range;
    return 0;
}

static int by_age(const void *a, const void *b)
{
    const struct chassis_journal_range *x = a, *y = b;
    return x->stream != y->stream ? (x->stream > y->stream) - (x->stream < y->stream)
                                  : (x->from > y->from) - (x->from < y->from);
}

static void set_lost(struct chassis_streams *s, uint64_t lost)
{
    s->fetching.lost = lost;
    chassis_gauge_set(chassis_gauge("chassis_streams_lost_records",
                                    "Committed records that no member of the cluster has.", NULL,
                                    0),
                      (int64_t)lost);
    salvage(s);
}

static void end_pass(struct fetcher *f, uint64_t now)
{
    if (f->lost != 0 && f->lost != f->s->fetching.lost) {
        chassis_log_error(
            f->s->log, "records are lost: no member has them", chassis_f_u64("records", f->lost),
            chassis_f_u64("stream", f->first_lost.stream),
            chassis_f_u64("from", f->first_lost.from), chassis_f_u64("to", f->first_lost.to));
    }
    set_lost(f->s, f->lost);
    f->passing = false;
    f->pass_ns = now + ms(f->lost != 0 ? LONG_PAUSE_MS : 2 * PAUSE_MS);
}

static bool lanes_idle(const struct fetcher *f, size_t from)
{
    for (size_t i = from; i < LANES; i++) {
        if (f->lanes[i].state != LANE_IDLE) {
            return false;
        }
    }
    return true;
}

static int found(struct chassis_journal_range range, void *data)
{
    *(bool *)data = true;
    return 1;
}

static bool any_missing(struct chassis_streams *s)
{
    bool any = false;
    chassis_journal_each_missing(s->journal, found, &any);
    return any;
}

static void stop(struct chassis_streams *s)
{
    if (s->fetching.fetcher != NULL) {
        chassis_cancel(s->loop, &s->fetching.fetcher->timer);
        fetch_fini(&s->fetching);
    }
}

static void step(struct chassis_timer *timer)
{
    struct fetcher *f = chassis_container_of(timer, struct fetcher, timer);
    struct chassis_streams *s = f->s;
    uint64_t now = chassis_now_ns(s->loop);
    if (!f->passing && now >= f->pass_ns) {
        f->n = f->next = f->lost = 0;
        f->passing = true;
        chassis_journal_each_missing(s->journal, list_range, f);
        for (size_t i = 0; i < f->n && s->options.injected & CHASSIS_INJECTED_HOLE_IS_TRIM; i++) {
            chassis_journal_trim(s->journal, f->pass[i].stream, f->pass[i].to);
        }
        if (f->n != 0) {
            qsort(f->pass, f->n, sizeof *f->pass, by_age);
        }
    }
    uint64_t due = UINT64_MAX;
    for (size_t i = 0; i < LANES; i++) {
        uint64_t at = lane_step(f, &f->lanes[i], now);
        due = at != 0 && at < due ? at : due;
    }
    if (f->passing && f->next == f->n && lanes_idle(f, 1)) {
        end_pass(f, now);
    }
    if (!f->passing && !any_missing(s)) {
        if (f->bytes != 0) {
            chassis_log_info(s->log, "no record is missing any more",
                             chassis_f_u64("fetched_bytes", f->bytes));
        }
        set_lost(s, 0);
        stop(s);
        return;
    }
    due = !f->passing && f->pass_ns < due ? f->pass_ns : due;
    if (due != UINT64_MAX) {
        chassis_post_after(s->loop, &f->timer, due > now ? due - now : 0);
    }
}

static void on_holes(void *data)
{
    struct chassis_streams *s = data;
    if (s->fetching.closing) {
        return;
    }
    if (s->fetching.fetcher == NULL && any_missing(s)) {
        s->fetching.fetcher = chassis_base_zalloc(sizeof *s->fetching.fetcher);
        s->fetching.fetcher->s = s;
        s->fetching.fetcher->timer.run = step;
    }
    if (s->fetching.fetcher != NULL) {
        step(&s->fetching.fetcher->timer);
    }
    chassis_consensus_wake(s->node); /* a term may wait for the first stream */
}

void fetch_iterate(struct chassis_streams *s, const struct chassis_records_state *state)
{
    s->fetching.closing = state->closing;
    if (state->closing) {
        stop(s);
    } else if (!s->fetching.started) {
        s->fetching.started = true;
        chassis_journal_on_holes(s->journal, on_holes, s);
        on_holes(s);
    }
}

void fetch_fini(struct fetching *fetching)
{
    if (fetching->fetcher != NULL) {
        free(fetching->fetcher->pass);
        free(fetching->fetcher);
        fetching->fetcher = NULL;
    }
}

uint64_t chassis_streams_lost(struct chassis_streams *s)
{
    return s->fetching.lost;
}

/* ---- messages ---- */

/* Charges an answer to the rate limit. Requests are also spaced by half of the time that it is worth.
 * Else all lanes would ask at once, and their answers would hold up the log together. */
static void count(struct fetcher *f, size_t bytes, uint64_t now)
{
    uint64_t rate = f->s->options.copy_rate != 0 ? f->s->options.copy_rate : COPY_RATE;
    uint64_t earliest = now > ms(BURST_MS) ? now - ms(BURST_MS) : 0;
    uint64_t worth_ns = bytes * CHASSIS_NS_PER_S / rate;
    f->allowed_ns = (f->allowed_ns > earliest ? f->allowed_ns : earliest) + worth_ns;
    f->gap_ns = worth_ns / 2 < ms(GAP_MIN_MS) ? 0 : MIN(worth_ns / 2, ms(BURST_MS));
}

static void on_answer(struct fetcher *f, uint64_t sequence, const struct ranges *answer)
{
    struct chassis_streams *s = f->s;
    struct chassis_error err = {0};
    uint64_t now = chassis_now_ns(s->loop), before = chassis_journal_fills_accepted(s->journal);
    int rc = chassis_journal_fill_answer(s->journal, answer, &err);
    count(f, answer->records.len, now);
    if (chassis_journal_fills_accepted(s->journal) != before) {
        if (f->bytes == 0) {
            chassis_log_info(s->log, "fetching missing records",
                             chassis_f_u64("records", chassis_journal_missing(s->journal)));
        }
        f->bytes += answer->records.len;
        chassis_counter_add(chassis_counter("chassis_streams_fetched_bytes_total",
                                            "Bytes of missing records fetched from other members.",
                                            NULL, 0),
                            answer->records.len);
    }
    if (rc == CHASSIS_TOO_LARGE) {
        chassis_log_error(s->log, "cannot store a fetched record", chassis_f_err(&err));
    }
    for (struct lane *lane = f->lanes; lane != f->lanes + LANES; lane++) {
        if (lane->state == LANE_ASKING && lane->sequence == sequence) {
            lane->state = LANE_WRITING;
            lane->fills = chassis_journal_fills_accepted(s->journal);
            lane->due_ns = rc == 0 ? 0 : now + ms(rc == CHASSIS_BUSY ? PAUSE_MS : LONG_PAUSE_MS);
            if (rc == 0) {
                take_verdicts(f, lane, answer);
            }
        }
    }
    step(&f->timer);
}

static void send_answer(void *data, const struct ranges *answer, const struct chassis_error *err)
{
    struct asker *asker = data;
    struct chassis_streams *s = asker->s;
    struct chassis_buf body = {0};
    asker->s = NULL;
    if (!s->fetching.closing) {
        ranges_encode_answer(answer, &body);
        chassis_consensus_send_range(s->node, asker->member, true, asker->sequence,
                                     chassis_buf_view(&body));
        chassis_buf_fini(&body);
    }
}

/* With too many at once the asker hears nothing, and turns to another member. */
static void on_ask(struct chassis_streams *s, uint64_t member, uint64_t sequence,
                   const struct ranges *asked)
{
    for (size_t i = 0; i < ARRAY_LEN(s->fetching.askers); i++) {
        struct asker *asker = &s->fetching.askers[i];
        if (asker->s == NULL) {
            *asker = (struct asker){s, member, sequence};
            chassis_journal_answer(s->journal, asked, s->worker, send_answer, asker);
            return;
        }
    }
}

void fetch_receive(void *data, uint64_t member, bool answer, uint64_t sequence,
                   struct chassis_view body)
{
    struct chassis_streams *s = data;
    struct ranges ranges = {0};
    if (s->fetching.closing || !s->fetching.started) {
        return;
    }
    if ((answer ? ranges_decode_answer : ranges_decode_ask)(body, &ranges) < 0) {
        chassis_log_warn(s->log, "ignored a malformed message about ranges",
                         chassis_f_u64("member", member));
    } else if (!answer) {
        on_ask(s, member, sequence, &ranges);
    } else if (s->fetching.fetcher != NULL) {
        on_answer(s->fetching.fetcher, sequence, &ranges);
    }
}
