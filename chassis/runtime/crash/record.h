/* The record of a crash as text. It holds no data of a request.
 *
 * Threads: any. All is async-signal-safe.
 */
#ifndef CHASSIS_RUNTIME_CRASH_RECORD_H
#define CHASSIS_RUNTIME_CRASH_RECORD_H

#include "log/render.h"
#include "os/frames.h"

enum { CRASH_RECORD_MAX = 4096 }; /* bytes; a pipe takes so many in one piece */

struct crash_record {
    uint64_t time_ns;
    int signal;
    bool has_address;
    uintptr_t address;
    pid_t sender; /* of a signal from another process; otherwise 0 */
    char thread[16], method[256], trace_id[33];
    char version[160], build_id[2 * OS_BUILD_ID_MAX + 1];
    struct os_frames frames;
};

enum crash_format {
    CRASH_JSON,    /* a line of the log */
    CRASH_CONSOLE, /* the same for people */
    CRASH_FILE,    /* a line KEY=VALUE for each field */
};

void crash_record_render(const struct crash_record *record, enum crash_format format,
                         struct chassis_log_render *out);
/* "0x1f". */
void crash_render_address(struct chassis_log_render *out, uintptr_t address);

#endif
