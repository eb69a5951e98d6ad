/* How tracing, which lies above the log, takes part in each record.
 *
 * Threads: the functions run on the thread that logs, and must not log.
 */
#ifndef CHASSIS_LOG_OBSERVER_H
#define CHASSIS_LOG_OBSERVER_H

#include <chassis/plugin/log_sink.h>

struct chassis_log_observer {
    /* The ids of this thread's trace and span in hexadecimal. False if it has none. */
    bool (*trace)(char ret_trace_id[33], char ret_span_id[17]);
    /* Sees the record before the sink does. */
    void (*keep)(const struct chassis_log_record *record);
};
/* `observer` must last as long as the process. NULL = none. */
void chassis_log_observe(const struct chassis_log_observer *observer);

#endif
