#include "gate.h"

#include <inttypes.h>
#include <math.h>
#include <sys/param.h>

enum {
    FEW = 3,        /* fewer are chance */
    MANY = 10,      /* calls or events from which their absence means something */
    EARLY = 20,     /* errors that end the watch before its time */
    FLAWLESS = 200, /* calls that a method without any known error is taken to have served */
    SLOW_S = 2,
    HUNG_S = 10,
};
static const double share_min = 0.05, chance_max = 2e-4;

/* One method, subscription or sum, in each set of counts. */
struct rows {
    const struct count_row *new, *old, *life, *recent;
};

struct tally {
    uint64_t bad, all;
};

static struct rows rows_of(const struct gate_input *in, enum count_kind kind, const char *name)
{
    return (struct rows){counts_row(in->new, kind, name), counts_row(in->old, kind, name),
                         counts_row(in->life, kind, name), counts_row(in->recent, kind, name)};
}

/* ---- shares ---- */

/* To refuse what used to fail is not worse, so failures count among the refusals. */
static uint64_t bad_of(const uint64_t n[COUNT_OUTCOMES], enum gate_symptom symptom)
{
    return n[COUNT_FAILED] + (symptom == GATE_REFUSES ? n[COUNT_REFUSED] : 0);
}

static struct tally tally_of(const struct count_row *row, enum gate_symptom symptom)
{
    return (struct tally){bad_of(row->ended, symptom), count_all(row)};
}

static double share_of(struct tally t)
{
    return t.all != 0 ? (double)t.bad / (double)t.all : 0;
}

/* The past counts only if the present is no worse, so that an outage is not blamed on the release.
 * Nor does it count if it was much worse: a long outage that is over excuses nothing. */
static struct tally with_past(struct tally present, struct tally past)
{
    bool healed =
        present.all >= MANY && share_of(present) < share_of(past) / 10 && share_of(past) > 0.25;
    if (healed || share_of(present) > share_of(past)) {
        return present;
    }
    return (struct tally){present.bad + past.bad, present.all + past.all};
}

static struct tally tally_before(const struct rows *r, enum gate_symptom symptom)
{
    return with_past(tally_of(r->recent, symptom), tally_of(r->life, symptom));
}

static double log_choose(uint64_t n, uint64_t k)
{
    return lgamma((double)n + 1) - lgamma((double)k + 1) - lgamma((double)(n - k) + 1);
}

/* Fisher's exact test, one-sided: the probability that `t` gets so many of the bad ones, if both are
 * alike. `t` has the higher share, so the terms fall. */
static double chance_of(struct tally t, struct tally other)
{
    uint64_t bad = t.bad + other.bad;
    double sum = 0, term = 1;
    for (uint64_t k = t.bad; k <= MIN(bad, t.all) && term > 1e-12; k++) {
        term = exp(log_choose(t.all, k) + log_choose(other.all, bad - k) -
                   log_choose(t.all + other.all, bad));
        sum += term;
    }
    return sum;
}

static bool looks_worse(struct tally t, struct tally reference, enum gate_symptom symptom)
{
    bool successes_halved =
        share_of(reference) < 0.75 && 1 - share_of(t) < (1 - share_of(reference)) / 2;
    bool errors_doubled = share_of(t) > share_min && share_of(t) > 2 * share_of(reference);
    return t.bad >= FEW && (successes_halved || (symptom == GATE_FAILS && errors_doubled));
}

/* One client that repeats a bad request makes a burst. So the worst two seconds are left out, unless
 * nothing has worked. */
static enum gate_certainty compare(const struct gate_input *in, const struct count_row *new,
                                   struct tally reference, enum gate_symptom symptom)
{
    struct tally t = tally_of(new, symptom);
    bool urgent = t.bad >= EARLY && share_of(t) > 5 * share_of(reference);
    if (!looks_worse(t, reference, symptom) || (in->phase == GATE_WATCHING && !urgent)) {
        return GATE_PASSES;
    }
    if (symptom == GATE_FAILS && reference.bad == 0) {
        reference.all = MAX(reference.all, FLAWLESS);
    }
    bool never_works = t.bad == t.all &&
                       (t.bad >= EARLY || (reference.bad == 0 && symptom == GATE_FAILS)) &&
                       ((new->name == NULL &&t.bad >= MANY) || in->phase == GATE_LAST);
    if (!never_works) {
        uint64_t burst = MIN(bad_of(new->burst, symptom), t.bad);
        t = (struct tally){t.bad - burst, t.all - burst};
    }
    /* The test is repeated every second, so it is stricter while there is time. */
    double limit = never_works || in->phase == GATE_LAST ? chance_max : chance_max / 1000;
    return looks_worse(t, reference, symptom) && chance_of(t, reference) < limit ? GATE_WORSE
                                                                                 : GATE_DOUBTFUL;
}

/* ---- the rules ---- */

/* Only after the whole watch, which a short outage of the database does not fill. */
static bool is_broken_by_migration(const struct gate_input *in, const struct rows *r,
                                   enum gate_symptom symptom)
{
    uint64_t failed = counts_row(in->recent, COUNT_CALLS, NULL)->ended[COUNT_FAILED] +
                      counts_row(in->recent, COUNT_EVENTS, NULL)->ended[COUNT_FAILED];
    bool was_down = 2 * failed > counts_traffic(in->recent) && r->recent->ended[COUNT_OK] == 0;
    return in->recent != NULL && !was_down && in->phase != GATE_WATCHING &&
           share_of(tally_of(r->old, symptom)) > 0.5 && share_of(tally_of(r->new, symptom)) > 0.5 &&
           share_of(tally_before(r, symptom)) < 0.5;
}

static unsigned count_refusing_methods(const struct counts *counts)
{
    unsigned n = 0;
    for (const struct count_row *row = counts->rows; row != NULL; row = row->next) {
        n += row->name != NULL && row->ended[COUNT_REFUSED] != 0;
    }
    return n;
}

/* Whether the callers of the other methods have stayed with the old instance. */
static bool others_have_stayed(const struct gate_input *in, const struct rows *r)
{
    struct rows sums = rows_of(in, COUNT_CALLS, NULL);
    uint64_t new = count_all(sums.new) - count_all(r->new),
             old = sums.old->ended[COUNT_OK] - r->old->ended[COUNT_OK];
    return old >= MANY && 5 * new < old;
}

/* A client that asks one instance for missing things adds refusals to one method, but takes no
 * successes away. */
static bool lacks_successes(const struct gate_input *in, const struct rows *r, bool by_migration)
{
    uint64_t new = r->new->ended[COUNT_OK], old = r->old->ended[COUNT_OK];
    if (r->new->name == NULL && count_refusing_methods(in->new) < FEW) {
        return false;
    }
    if (by_migration) {
        return new + old == 0 && r->recent->ended[COUNT_OK] >= FEW;
    }
    if (in->old != NULL) {
        return old >= MANY && 10 * new < old && 3 * count_all(r->new) > old &&
               !others_have_stayed(in, r);
    }
    return new == 0 && 4 * r->life->ended[COUNT_OK] > counts_traffic(in->life);
}

static void check_answers(const struct gate_input *in, const struct rows *r, struct gate_verdict *v)
{
    v->by_migration = is_broken_by_migration(in, r, v->symptom);
    struct tally reference = tally_before(r, v->symptom);
    if (!v->by_migration) {
        if (r->old->ended[COUNT_OK] == 0 && r->old->ended[COUNT_FAILED] >= FEW) {
            return; /* it cannot be worse */
        }
        reference = with_past(tally_of(r->old, v->symptom), reference);
    }
    if (v->symptom == GATE_FAILS) {
        v->certainty = compare(in, r->new, reference, GATE_FAILS);
    } else if (v->kind == COUNT_CALLS && r->new->ended[COUNT_REFUSED] >= FEW &&reference.all != 0) {
        enum gate_certainty found = compare(in, r->new, reference, GATE_REFUSES);
        v->certainty = lacks_successes(in, r, v->by_migration) ? found : MIN(found, GATE_DOUBTFUL);
    }
}

static enum gate_certainty check_hanging(const struct gate_input *in, const struct rows *r)
{
    const struct count_reading *now = &r->new->reading, *life = &r->life->reading;
    bool slow_by_nature = life->quick < life->timed - life->timed / 100 ||
                          now->oldest_s <= 2 * MAX(r->old->longest_s, r->life->longest_s);
    if (now->oldest_s < SLOW_S || slow_by_nature) {
        return GATE_PASSES;
    }
    const char *name =
        r->new->kind == COUNT_EVENTS ? NULL : r->new->name; /* for an older chassis */
    struct rows known = rows_of(in, r->new->kind, name);
    /* No metric says how long events usually take. */
    uint64_t hung_s = r->new->kind == COUNT_EVENTS ? GATE_EXTENSION_S : HUNG_S;
    if (now->oldest_s < hung_s || count_all(known.old) + count_all(known.life) < MANY) {
        return GATE_DOUBTFUL;
    }
    bool stalled = r->new->idle_readings >= HUNG_S;
    bool piles_up =
        now->unfinished >= MANY && (double)now->unfinished > share_min * (double)count_all(r->new);
    if (piles_up || (stalled && now->unfinished >= FEW)) {
        return GATE_WORSE;
    }
    bool stuck = stalled && now->oldest_s >= GATE_EXTENSION_S &&
                 (in->old == NULL || count_all(known.old) >= FEW);
    return stuck && in->phase == GATE_LAST ? GATE_WORSE : GATE_DOUBTFUL;
}

/* Whether events have gone to a subscription that the old instance lacks, or that has no name. */
static bool has_other_subscription(const struct gate_input *in)
{
    bool named = false;
    for (const struct count_row *row = in->new->rows; row != NULL; row = row->next) {
        if (row->kind != COUNT_EVENTS || row->name == NULL) {
            continue;
        }
        if (count_all(row) != 0 && counts_find(in->old, COUNT_EVENTS, row->name) == NULL) {
            return true;
        }
        named = true;
    }
    return !named && count_all(counts_row(in->new, COUNT_EVENTS, NULL)) != 0;
}

/* Catalyst gives each member of a group its turn. Callers may stay with one instance, so their absence
 * counts only with a sign that they cannot reach the new one. */
static enum gate_certainty check_silence(const struct gate_input *in, const struct rows *r)
{
    if (in->phase == GATE_WATCHING || count_all(r->old) < FEW ||
        count_all(r->new) + r->new->reading.unfinished != 0) {
        return GATE_PASSES;
    }
    struct rows http = rows_of(in, COUNT_HTTP, NULL);
    uint64_t unknown_paths = http.new->ended[COUNT_REFUSED];
    bool unreachable = in->renamed || (4 * unknown_paths >= count_all(r->old) &&
                                       unknown_paths > 4 * http.old->ended[COUNT_REFUSED]);
    bool counts = r->old->kind == COUNT_EVENTS
                      ? !has_other_subscription(in)
                      : r->old->kind == COUNT_CALLS && r->old->name == NULL && unreachable;
    if (!counts) {
        return GATE_PASSES;
    }
    return r->old->ended[COUNT_OK] >= MANY ? GATE_WORSE : GATE_DOUBTFUL;
}

static struct gate_verdict check(const struct gate_input *in, const struct count_row *row,
                                 enum gate_symptom symptom)
{
    struct gate_verdict v = {.symptom = symptom, .kind = row->kind, .name = row->name};
    struct rows r = rows_of(in, row->kind, row->name);
    if (symptom == GATE_HANGS) {
        v.certainty = check_hanging(in, &r);
    } else if (symptom == GATE_SILENT) {
        v.certainty = check_silence(in, &r);
    } else {
        check_answers(in, &r, &v);
    }
    return v;
}

/* A method says more than a sum, unless it is all that was called. */
static bool says_more(const struct gate_input *in, const struct gate_verdict *v,
                      const struct gate_verdict *other)
{
    if (v->certainty != other->certainty) {
        return v->certainty > other->certainty;
    }
    const struct count_row *sum = counts_row(in->new, v->kind, NULL);
    return v->name != NULL && other->name == NULL && v->symptom == other->symptom &&
           (v->symptom == GATE_SILENT ||
            count_all(counts_row(in->new, v->kind, v->name)) != count_all(sum));
}

struct gate_verdict gate_evaluate(const struct gate_input *in)
{
    struct gate_verdict worst = {.certainty = GATE_PASSES};
    for (enum gate_symptom symptom = GATE_FAILS; symptom <= GATE_SILENT; symptom++) {
        const struct counts *counts = symptom == GATE_SILENT ? in->old : in->new;
        for (const struct count_row *row = counts != NULL ? counts->rows : NULL; row != NULL;
             row = row->next) {
            struct gate_verdict v = check(in, row, symptom);
            if (v.certainty != GATE_PASSES && says_more(in, &v, &worst)) {
                worst = v;
            }
        }
    }
    return worst;
}

enum gate_phase gate_phase_at(uint64_t spent_ms, uint64_t watch_ms)
{
    if (spent_ms < watch_ms) {
        return GATE_WATCHING;
    }
    return (spent_ms - watch_ms) / 1000 < GATE_EXTENSION_S ? GATE_EXTENDED : GATE_LAST;
}

bool gate_is_decided(const struct gate_input *in, const struct gate_verdict *verdict)
{
    return verdict->certainty == GATE_WORSE || in->phase == GATE_LAST ||
           (verdict->certainty == GATE_PASSES && in->phase == GATE_EXTENDED);
}

/* ---- texts ---- */

static const char *describe_tally(struct chassis_arena *arena, struct tally t)
{
    return chassis_arena_printf(arena, "%" PRIu64 " of %" PRIu64, t.bad, t.all);
}

static const char *describe_references(struct chassis_arena *arena, const struct gate_input *in,
                                       const struct gate_verdict *v)
{
    struct rows r = rows_of(in, v->kind, v->name);
    const char *old = describe_tally(arena, tally_of(r.old, v->symptom));
    const char *before = describe_tally(arena, tally_before(&r, v->symptom));
    if (v->by_migration) {
        return chassis_arena_printf(arena, " (old: %s; before the migration: %s)", old, before);
    }
    if (in->old != NULL) {
        return chassis_arena_printf(arena, " (old: %s)", old);
    }
    return in->life != NULL ? chassis_arena_printf(arena, " (before: %s)", before) : "";
}

static const char *describe(struct chassis_arena *arena, const struct gate_input *in,
                            const struct gate_verdict *v)
{
    static const char *const nouns[] = {"calls", "events", "HTTP requests"};
    struct rows r = rows_of(in, v->kind, v->name);
    const char *place = v->name != NULL ? chassis_arena_printf(arena, " in %s", v->name) : "";
    if (v->symptom == GATE_HANGS) {
        const struct count_reading *now = &r.new->reading;
        return chassis_arena_printf(
            arena, "%s %s have not ended%s, the oldest for %" PRIu64 " s",
            describe_tally(arena,
                           (struct tally){now->unfinished, now->unfinished + count_all(r.new)}),
            nouns[v->kind], place, now->oldest_s);
    }
    if (v->symptom == GATE_SILENT) {
        return chassis_arena_printf(arena, "it got no %s (old: %" PRIu64 "%s)", nouns[v->kind],
                                    count_all(r.old), place);
    }
    return chassis_arena_printf(arena, "%s %s %s%s%s",
                                describe_tally(arena, tally_of(r.new, v->symptom)), nouns[v->kind],
                                v->symptom == GATE_FAILS ? "failed" : "did not end with OK", place,
                                describe_references(arena, in, v));
}

const char *gate_describe(struct chassis_arena *arena, const struct gate_input *in,
                          const struct gate_verdict *verdict)
{
    if (verdict->certainty != GATE_PASSES) {
        return describe(arena, in, verdict);
    }
    const char *text = NULL;
    for (enum count_kind kind = COUNT_CALLS; kind <= COUNT_EVENTS; kind++) {
        struct rows r = rows_of(in, kind, NULL);
        struct gate_verdict sum = {.symptom = count_all(r.new) != 0 ? GATE_FAILS : GATE_SILENT,
                                   .kind = kind};
        if (count_all(r.new) + count_all(r.old) != 0) {
            const char *part = describe(arena, in, &sum);
            text = text != NULL ? chassis_arena_printf(arena, "%s; %s", text, part) : part;
        }
    }
    return text != NULL ? text : "no calls were seen";
}

const char *gate_caveat(const struct gate_input *in, const struct gate_verdict *verdict)
{
    uint64_t new = counts_traffic(in->new), old = counts_traffic(in->old);
    struct rows calls = rows_of(in, COUNT_CALLS, NULL);
    if (verdict->certainty == GATE_WORSE) {
        return "the release works worse than the old one";
    }
    if (verdict->certainty == GATE_DOUBTFUL) {
        return "that is too little to know whether the release is worse";
    }
    if (count_all(calls.new) == 0 && count_all(calls.old) >= MANY) {
        return "its methods are untested: the callers stayed with the old instance, or cannot "
               "reach the new one";
    }
    if (new < FEW &&new + old != 0) {
        return "there were too few calls to know whether the release works: see min_calls";
    }
    return share_of(tally_of(calls.new, GATE_FAILS)) > 0.5 ? "most of its calls fail" : NULL;
}
