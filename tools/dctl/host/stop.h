/* Lets a command clean up when it is told to stop. Its long steps ask, and fail.
 *
 * Threads: the main thread; dctl_stop_asked on any.
 */
#ifndef DCTL_HOST_STOP_H
#define DCTL_HOST_STOP_H

#include <stdbool.h>

/* From now on SIGINT, SIGTERM and SIGHUP are only noted, unless they are ignored. */
void dctl_stop_catch(void);
bool dctl_stop_asked(void);
/* Signals act as before. Returns whether one has come, and forgets it. */
bool dctl_stop_release(void);

#endif
