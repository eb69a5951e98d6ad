/* How earlier processes of this service have ended.
 *
 * Each process has a file in ENDS_FOLDER of the data directory. It locks the file while it runs,
 * appends its crash record, and removes it when it shuts down. So a file without a lock is an unclean
 * end. The files have lines KEY=VALUE and are not synced. A service runs also if it cannot write them.
 * Threads: the main thread, unless marked.
 */
#ifndef CHASSIS_RUNTIME_CRASH_ENDS_H
#define CHASSIS_RUNTIME_CRASH_ENDS_H

#include <chassis/buf.h>
#include <chassis/error.h>

#define ENDS_FOLDER "unclean-ends"

struct chassis;

/* Installs the crash handler, and reports the earlier ends. */
int stage_crashes(struct chassis *c, struct chassis_error *err);
void unstage_crashes(struct chassis *c);
/* Makes the file of this process, if the data directory exists. */
int stage_running(struct chassis *c, struct chassis_error *err);
/* Any thread. Appends the field `unclean_ends` of a LookResponse. */
void ends_encode(const struct chassis *c, struct chassis_buf *out);

#endif
