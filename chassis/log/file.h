/* Writing to a file whose disk may hang or be full.
 *
 * No flag makes a write to a file non-blocking, so a thread writes and the caller waits for it. What
 * the disk does not take in time is kept in memory, and written when the disk is well again.
 * Threads: any.
 */
#ifndef CHASSIS_LOG_FILE_H
#define CHASSIS_LOG_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { CHASSIS_LOG_FILE_BACKLOG = 1 << 20 };

/* Starts the thread. False if there can be none, and in the child of a fork. */
bool chassis_log_file_start(void);
/* Waits at most 200 ms, and not at all behind a backlog. False if the text is dropped. */
bool chassis_log_file_write(int fd, const char *text, size_t len);
/* Gives the backlog a short time to be written. exit() does this, and _exit() does not. */
void chassis_log_file_flush(void);

struct chassis_log_file_health {
    uint64_t stalled_ms; /* for so long text has waited and none was written */
    int error;           /* errno of the last write, or 0 */
};
struct chassis_log_file_health chassis_log_file_health(void);

#endif
