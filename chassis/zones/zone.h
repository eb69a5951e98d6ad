/* The rules of named time zones. A table of them is plain bytes, so it can be replicated and stored.
 *
 *     table   count, then the position of each entry, in the order of names
 *     entry   block of the name with a NUL, position of its rules; entries may share rules
 *     rules   block of transitions, block of no or two yearly changes
 *
 * Counts, positions and the fields of a yearly change have 32 bits, a transition has 64. All are
 * little-endian.
 * Invariants: any bytes are safe to read.
 * Threads: any. Ownership: a zone borrows from its table.
 */
#ifndef CHASSIS_ZONES_ZONE_H
#define CHASSIS_ZONES_ZONE_H

#include "base/bytes.h"
#include "base/view.h"

enum { CHASSIS_ZONE_NAME_MAX = 64, CHASSIS_TRANSITION_BYTES = 8 };
/* The first transition of a zone has this time. All others lie between it and its negative. */
#define CHASSIS_ZONE_BEGIN_S (-((int64_t)1 << 39))

/* A change of the clocks in each year, as the variable TZ of POSIX gives it. */
struct chassis_yearly_change {
    int32_t month;  /* 1 to 12, or 0 */
    int32_t week;   /* 1 to 4, or 5 for the last. Without a month: 1 if `day` skips February 29. */
    int32_t day;    /* of the week, from Sunday; without a month of the year. Both begin at 0. */
    int32_t time_s; /* after that midnight, by the clock before the change */
    int32_t offset_s; /* after the change */
};

struct chassis_zone {
    const char *name;
    struct chassis_view transitions; /* at least one, in order of time */
    bool has_yearly;                 /* these follow the last transition */
    struct chassis_yearly_change yearly[2];
};

/* Has it the form of a name? That is a letter, then letters, digits and / _ + - */
bool chassis_zone_is_name(struct chassis_view text);
bool chassis_zone_find(struct chassis_view table, struct chassis_view name,
                       struct chassis_zone *ret_zone);
/* The offset at an instant, which is within 2^56 seconds of 1970. */
int32_t chassis_zone_offset(const struct chassis_zone *zone, int64_t at_s);
/* The instant at which the clocks show `wall_s`. If they show it twice: the one with the preferred
 * offset, or else the first. If they skip it, it is read by the clock before the change. */
int64_t chassis_zone_instant(const struct chassis_zone *zone, int64_t wall_s,
                             int64_t preferred_offset_s);

/* ---- making a table ---- */

struct chassis_transition {
    int64_t at_s;
    int32_t offset_s; /* from then on */
};
struct chassis_transition chassis_zone_transition(const struct chassis_zone *zone, size_t index);
void chassis_transition_encode(struct chassis_transition transition, struct chassis_buf *out);
/* The zones are sorted by name. */
void chassis_zone_table_encode(const struct chassis_zone *zones, size_t count,
                               struct chassis_buf *out);

#endif
