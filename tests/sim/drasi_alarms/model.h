/* Computes from commit times alone when an alarm is right. It shares no code with Drasi.
 *
 * Times are seconds since the start. Elements of different sources with one id belong together.
 */
#ifndef DRASI_ALARMS_MODEL_H
#define DRASI_ALARMS_MODEL_H

#include <stdbool.h>

enum { SLOT_S = 10, SLOTS = 24, END_S = (SLOTS + 14) * SLOT_S, SPAN_S = 25, GRACE_S = 14, IDS = 3 };
enum { BRIEF_S = 5 };                      /* a span that fits into a grace period */
enum { ORDERS, DRIVERS, LIMITS, SOURCES }; /* a table, a stream and records */

struct commit {
    int time_s, id;
    bool exists, on;
    int due_s, beat;
    bool skipped; /* a load has replaced it before anybody could read it */
};

struct history {
    struct commit commits[SOURCES][SLOTS * IDS];
    int n[SOURCES];
    struct outage {
        int began_s, resumed_s; /* the source took no commits between these; the table has none */
        bool frozen;            /* else it was stopped */
        int read_s;             /* the last second before it in which no source was late */
        int heard_s;            /* the last one in which this source had no backlog */
        bool unnoticed;         /* records were frozen while nobody asked */
    } outages[SOURCES];
    bool has_lags; /* an ordered log was late while another went on */
};

/* Each member is a set of sources. An alarm needs all that they say. */
struct rule {
    unsigned on, absent; /* the element has been so for SPAN_S */
    unsigned silent;     /* it was last written at least SPAN_S ago */
    unsigned overdue;    /* it is on, and its `due_s` is reached */
    unsigned either;     /* for SPAN_S all have existed, and one at least has been on */
    unsigned above;      /* for SPAN_S, the order's level has been above the driver's */
    bool brief;          /* BRIEF_S stands for SPAN_S */
    bool may_be_late;    /* its time may lie behind the first second at which it was right */
};

/* What a query has said about one id. */
struct report {
    struct alarm {
        int from_s, to_s; /* the times of its two events; END_S while it lasts */
        int removed_s;    /* when the second one was sent */
    } alarms[SLOTS * SOURCES];
    int n;
    bool warned[END_S]; /* in this second it noted that alarms may be left out */
};

unsigned model_list_sources(const struct rule *rule);
/* Returns what is wrong and sets its time, or returns NULL. */
const char *model_check_report(const struct history *history, const struct rule *rule, int id,
                               const struct report *report, int *ret_time_s);

#endif
