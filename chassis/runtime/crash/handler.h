/* The handler of fatal signals. It writes the record to standard error, calls `recorded` and the
 * handler that was installed before it, and lets the process die of the same signal. An earlier handler
 * that may recover from a fault is called first instead.
 *
 * Invariants: it is async-signal-safe. Only the first thread that crashes is recorded. A step that
 * faults is skipped, and one that hangs ends the process.
 * Threads: the main thread. There is one handler in a process, and it stays.
 */
#ifndef CHASSIS_RUNTIME_CRASH_HANDLER_H
#define CHASSIS_RUNTIME_CRASH_HANDLER_H

#include "runtime/crash/record.h"

struct crash_options {
    const char *version; /* copied */
    enum crash_format format;
    bool journal; /* standard error leads to systemd's journal */
    /* May be NULL. It is not called in the child of a fork. */
    void (*recorded)(const struct crash_record *record, void *data);
    void *data;
};

void crash_handler_install(const struct crash_options *options);
/* `recorded` is no longer called with this `data`. */
void crash_handler_forget(const void *data);

#endif
