#include "model.h"

#include <stddef.h>

unsigned model_list_sources(const struct rule *rule)
{
    return rule->on | rule->absent | rule->silent | rule->overdue | rule->either | rule->above;
}

static int find_span_s(const struct rule *rule)
{
    return rule->brief ? BRIEF_S : SPAN_S;
}

/* Whether all changes of the rule's sources could be read in the order of their times. */
static bool is_ordered(const struct history *h, const struct rule *rule)
{
    unsigned sources = model_list_sources(rule);
    return (sources & 1U << LIMITS) == 0 && (!h->has_lags || (sources & (sources - 1)) == 0);
}

/* Whether a timer that was due at `due_s` ran during an outage, and so had to wait past `time_s`.
 * While it waits for one grace period, it may meet the other outage. */
static bool may_wait(const struct history *h, const struct rule *rule, int due_s, int time_s)
{
    int until_s = due_s;
    for (int i = 0; i < 2 * SOURCES; i++) {
        const struct outage *o = &h->outages[i % SOURCES];
        if ((model_list_sources(rule) >> i % SOURCES & 1) && o->resumed_s != 0 &&
            until_s >= o->read_s - 1 && due_s - find_span_s(rule) < o->resumed_s &&
            until_s < o->resumed_s + GRACE_S) {
            until_s = o->resumed_s + GRACE_S;
        }
    }
    return until_s != due_s && time_s <= until_s;
}

/* Whether a grace period has done its work: the timer fell due when a source may have been down, and
 * the change at `time_s` came when that was back. */
static bool is_averted(const struct history *h, const struct rule *rule, int due_s, int time_s)
{
    for (int i = 0; i < SOURCES; i++) {
        const struct outage *o = &h->outages[i];
        if ((model_list_sources(rule) >> i & 1) && o->resumed_s != 0 && due_s >= o->heard_s - 1 &&
            time_s >= o->resumed_s - 1) {
            return true;
        }
    }
    return false;
}

/* Clears the seconds in which this source speaks against the alarm. */
static void apply_source(const struct history *h, const struct rule *rule, int source, int id,
                         bool right[END_S])
{
    const struct commit *next = h->commits[source], *end = next + h->n[source];
    const unsigned bit = 1U << source;
    struct commit last = {0};
    for (int t = 0, on_s = 0, absent_s = 0; t < END_S; t++) {
        for (; next < end && next->time_s <= t; next++) {
            last = next->id == id && !next->skipped ? *next : last;
        }
        on_s = last.on ? on_s + 1 : 0;
        absent_s = last.exists ? 0 : absent_s + 1;
        right[t] &= !(rule->on & bit) || on_s > find_span_s(rule);
        right[t] &= !(rule->absent & bit) || absent_s > SPAN_S;
        right[t] &= !(rule->silent & bit) || (last.exists && t - last.time_s >= SPAN_S);
        right[t] &= !(rule->overdue & bit) || (last.on && t >= last.due_s);
    }
}

/* Clears the seconds before which a condition on several sources has not held for long enough. */
static void apply_joint(const struct history *h, const struct rule *rule, int id, bool right[END_S])
{
    const unsigned sources = rule->either | rule->above;
    struct commit last[SOURCES] = {0};
    int read[SOURCES] = {0};
    for (int t = 0, held_s = 0; sources != 0 && t < END_S; t++) {
        unsigned exist = 0, on = 0;
        for (int i = 0; i < SOURCES; i++) {
            while (read[i] < h->n[i] && h->commits[i][read[i]].time_s <= t) {
                const struct commit *c = &h->commits[i][read[i]++];
                last[i] = c->id == id && !c->skipped ? *c : last[i];
            }
            exist |= (unsigned)last[i].exists << i;
            on |= (unsigned)last[i].on << i;
        }
        bool holds =
            rule->above != 0 ? last[ORDERS].beat % 3 > last[DRIVERS].beat % 3 : (on & sources) != 0;
        held_s = (exist & sources) == sources && holds ? held_s + 1 : 0;
        right[t] &= held_s > SPAN_S;
    }
}

/* The first second from `t` on that has the value, or END_S. */
static int find_second(const bool seconds[END_S], int t, bool value)
{
    while (t < END_S && seconds[t] != value) {
        t++;
    }
    return t;
}

static const char *check_alarm(const struct history *h, const struct rule *rule,
                               const bool right[END_S], const struct report *r,
                               const struct alarm *a)
{
    int end_s = find_second(right, a->from_s, false);
    if (!right[a->from_s]) {
        return "is false";
    }
    for (int i = DRIVERS; i < SOURCES; i++) {
        const struct outage *o = &h->outages[i];
        if (rule->silent == 1U << i && !o->unnoticed && a->from_s >= o->began_s &&
            end_s < o->resumed_s + GRACE_S) {
            return "blames a sender for the outage";
        }
    }
    /* One alternative may be seen to end before the other is seen to begin. The query must say so. */
    bool excused = rule->either != 0 && !is_ordered(h, rule) &&
                   find_second(r->warned, a->removed_s, true) != END_S;
    if (a->removed_s < end_s && !excused) {
        return "ended while it was right";
    }
    if (a->to_s == END_S && !right[END_S - 1]) {
        return "never ended";
    }
    int due_s = a->from_s;
    while (right[due_s - 1]) {
        due_s--;
    }
    bool may_be_late =
        (rule->may_be_late && !is_ordered(h, rule)) || may_wait(h, rule, due_s, a->from_s);
    return due_s != a->from_s && !may_be_late ? "counted from too late a time" : NULL;
}

/* The alarm was right from `from_s` until just before `to_s`. */
static const char *check_period(const struct history *h, const struct rule *rule,
                                const struct report *r, int from_s, int to_s)
{
    if (to_s == END_S) {
        return r->n != 0 && r->alarms[r->n - 1].to_s == END_S ? NULL : "never came";
    }
    for (const struct alarm *a = r->alarms; a < r->alarms + r->n; a++) {
        if (a->from_s < to_s && a->to_s > from_s) {
            return NULL;
        }
    }
    bool has_waited = may_wait(h, rule, from_s, to_s);
    if (has_waited && is_averted(h, rule, from_s, to_s)) {
        return NULL;
    }
    if (!has_waited && is_ordered(h, rule)) {
        return "was left out of an ordered log";
    }
    return find_second(r->warned, from_s - SPAN_S, true) == END_S ? "was lost unseen" : NULL;
}

const char *model_check_report(const struct history *h, const struct rule *rule, int id,
                               const struct report *report, int *ret_time_s)
{
    const char *fault = NULL;
    bool right[END_S];
    if (rule->above != 0 && !is_ordered(h, rule)) { /* it may compare values of different times */
        return NULL;
    }
    for (int t = 0; t < END_S; t++) {
        right[t] = true;
    }
    for (int source = 0; source < SOURCES; source++) {
        apply_source(h, rule, source, id, right);
    }
    apply_joint(h, rule, id, right);
    for (int i = 0; fault == NULL && i < report->n; i++) {
        fault = check_alarm(h, rule, right, report, &report->alarms[i]);
        *ret_time_s = report->alarms[i].from_s;
    }
    for (int t = 0; fault == NULL && (t = find_second(right, t, true)) < END_S;) {
        *ret_time_s = t;
        t = find_second(right, t, false);
        fault = check_period(h, rule, report, *ret_time_s, t);
    }
    return fault;
}
