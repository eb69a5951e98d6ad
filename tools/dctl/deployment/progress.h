/* The progress of long steps, on standard error.
 *
 * A terminal gets one line that is redrawn. Anything else gets an indented line every five seconds,
 * so a short step prints nothing.
 * Threads: the main thread.
 */
#ifndef DCTL_DEPLOY_PROGRESS_H
#define DCTL_DEPLOY_PROGRESS_H

#include "dctl.h"

#define DEPLOY_PROGRESS_INDENT "    ... "
#define DEPLOY_PROGRESS_ADVICE "advice: "

void deploy_progress(struct dctl *d, const char *format, ...) CHASSIS_PRINTF(2, 3);
/* Shows a line that another process has already spaced out. One that has DEPLOY_PROGRESS_ADVICE is
 * shown once and whole, and is not erased. */
void deploy_progress_relay(struct dctl *d, const char *text);
/* Erases the line. Call it before other output. */
void deploy_progress_end(struct dctl *d);
/* Writes the advice of the present step again, if it has any. A signal handler may call it. */
void deploy_progress_repeat_advice(void);
/* Ends the step that the advice is about. */
void deploy_progress_expire_advice(void);

#endif
