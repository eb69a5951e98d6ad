#include "runtime/clock_check.h"

#include <chassis/metrics.h>

/* The node stays ready, because it does its work by the timekeeper and not by its clock. */
enum chassis_check_state chassis_runtime_check_clock(struct chassis_time time,
                                                     struct chassis_buf *ret_why)
{
    bool wrong = time.fault != CHASSIS_CLOCK_RIGHT;
    chassis_gauge_set(
        chassis_gauge("chassis_clock_wrong",
                      "1 while the clock is unset, has jumped, or differs from the cluster's time.",
                      NULL, 0),
        wrong);
    chassis_time_describe(&time, ret_why);
    return wrong ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}
