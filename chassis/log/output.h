/* Writing to a descriptor whose reader may stall.
 *
 * The descriptor's flags stay as they are: other processes share them, and expect writes to block.
 * Threads: any.
 */
#ifndef CHASSIS_LOG_OUTPUT_H
#define CHASSIS_LOG_OUTPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Returns how much was written. Waits at most 100 ms for a pipe, socket or terminal, and not at all
 * for a second after such a wait was in vain. `hurry_ns` remembers that; it begins as 0.
 * A file is written as file.h says. */
size_t chassis_log_output(int fd, const char *text, size_t len, uint64_t *hurry_ns);
/* Whether the descriptor leads to systemd's journal. */
bool chassis_log_is_journal(int fd);
/* The records that the built-in sinks have dropped. */
uint64_t chassis_log_dropped(void);

#endif
