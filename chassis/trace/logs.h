/* The latest log records of this process, in memory.
 *
 * Threads: any.
 */
#ifndef CHASSIS_TRACE_LOGS_H
#define CHASSIS_TRACE_LOGS_H

#include <chassis/plugin/log_sink.h>

enum { TRACE_LOGS_MAX = 2000 };

/* 0, as at the start, keeps nothing. */
void trace_logs_configure(size_t bytes_max);
void trace_logs_add(const struct chassis_log_record *record);

struct trace_logs_query {
    const uint8_t *trace_id; /* 16 bytes; NULL = any */
    const char *module;      /* with those below it; "" = any */
    enum chassis_log_level level;
    size_t last;
    uint64_t *ret_position; /* for trace_logs_after; may be NULL */
};
/* Appends the JSON of the last records that match, oldest first, each as the field `number`. Returns
 * how many more would match. */
size_t trace_logs_find(const struct trace_logs_query *query, uint32_t number,
                       struct chassis_buf *out);
/* The same for all records since `position`. Returns how many of these are no longer kept. */
uint64_t trace_logs_after(const struct trace_logs_query *query, uint64_t position, uint32_t number,
                          struct chassis_buf *out);

#endif
