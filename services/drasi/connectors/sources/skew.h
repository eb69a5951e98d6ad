/* Converts the times of a source's clock into Drasi's. Zeroed, the clocks are equal.
 *
 * Threads: any.
 */
#ifndef DRS_SOURCES_SKEW_H
#define DRS_SOURCES_SKEW_H

#include <stdint.h>
#include <sys/param.h>

struct drs_skew {
    int64_t least_ms, most_ms; /* that Drasi's clock is ahead */
    int64_t resolution_ms;     /* times in the log are rounded down by less than this */
};

/* The source's clock showed `source_ms` between two readings of Drasi's. */
static inline void drs_skew_measure(struct drs_skew *skew, int64_t before_ms, int64_t source_ms,
                                    int64_t after_ms)
{
    skew->least_ms = before_ms - source_ms - 1;
    skew->most_ms = MAX(before_ms, after_ms) - source_ms + 1;
}

/* Only what is certain is corrected, so the times of a good clock stay as they are. */
static inline int64_t drs_skew_corrected_ms(const struct drs_skew *skew, int64_t source_ms)
{
    return source_ms + MIN(MAX(0, skew->least_ms), skew->most_ms);
}

static inline int64_t drs_skew_earliest_ms(const struct drs_skew *skew, int64_t source_ms)
{
    return source_ms + skew->least_ms;
}

/* How much later than its corrected time a change may have been made. */
static inline int64_t drs_skew_uncertain_ms(const struct drs_skew *skew)
{
    return skew->most_ms - drs_skew_corrected_ms(skew, 0) + skew->resolution_ms;
}

#endif
