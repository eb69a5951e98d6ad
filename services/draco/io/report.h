/* Reports that Draco makes in the name of an attempt.
 *
 * Threads: any. Ownership: the arena, which must have no limit.
 */
#ifndef DRACO_IO_REPORT_H
#define DRACO_IO_REPORT_H

#include "extension/proto.h"
#include "base/utf8.h"

static inline EXT(ReportRequest) *draco_report_message(struct chassis_arena *arena,
                                                       const char *status, const char *message)
{
    EXT(ReportRequest) *report = EXT_NEW(arena, report_request);
    report->status = chassis_arena_strdup(arena, status);
    report->status_message = chassis_arena_strdup(arena, message);
    chassis_utf8_show(report->status_message, strlen(message) + 1);
    return report;
}

#endif
