/* Times as the databases write them. Threads: any. */
#ifndef CHASSIS_SQL_TIMES_H
#define CHASSIS_SQL_TIMES_H

#include <chassis/buf.h>

enum { SQL_TIME_SIZE = 80, SQL_US_PER_S = 1000000 };

/* Whether it lies in the years 1 to 9999. The other functions handle only those. */
bool sql_time_valid(int64_t time_us);
/* Rounds down, also before 1970. */
int64_t sql_time_seconds(int64_t time_us);
/* "2030-01-31 12:00:00.250000" in UTC. Whole seconds have no fraction, as in SQLite's
 * CURRENT_TIMESTAMP. These texts sort like the times. */
void sql_time_print(int64_t time_us, char ret_text[SQL_TIME_SIZE]);
/* Also a date alone, 'T' for the space, and a zone: Z, +01, +05:30, -00:53:28. */
bool sql_time_parse(struct chassis_view text, int64_t *ret_time_us);

#endif
