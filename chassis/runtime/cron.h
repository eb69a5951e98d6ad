/* When a schedule is due: "every 10m", or the five fields of crontab(5) in UTC.
 *
 * Threads: any.
 */
#ifndef CHASSIS_RUNTIME_WHEN_H
#define CHASSIS_RUNTIME_WHEN_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/error.h>

enum when_field { WHEN_MINUTE, WHEN_HOUR, WHEN_DAY, WHEN_MONTH, WHEN_WEEKDAY, WHEN_FIELDS };

struct when {
    int64_t every_ms;           /* 0 = by the fields */
    uint64_t bits[WHEN_FIELDS]; /* the values that match; Sunday is 0 */
    bool either_day;            /* both day fields are restricted, so one of them has to match */
};

/* CHASSIS_CONFIG with the reason, also for a date that never comes. */
int when_parse(const char *text, struct when *ret_when, struct chassis_error *err);
/* The first time after `after_ms`. Both count from 1970. */
int64_t when_next_ms(const struct when *when, int64_t after_ms);

#endif
