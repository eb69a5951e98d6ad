/* Stopping a process whose loop or boot hangs. The loop handles signals and takes part in the drain, so other
 * threads must notice the signal and limit the drain.
 *
 * Threads: the main thread; hung_signal_came on any.
 */
#ifndef CHASSIS_RUNTIME_HUNG_H
#define CHASSIS_RUNTIME_HUNG_H

#include "runtime/internal.h"

/* After the loop has been told to watch the signal. */
void hung_note_signal(int signal);
/* Whether such a signal came, even if the loop has not got to it. */
bool hung_signal_came(void);

/* The stage that is being closed, for the log of a stop that hangs. On any thread. */
void hung_note_stage(const char *name);
const char *hung_stage(void);

enum hung_phase {
    HUNG_BOOT,  /* the time counts from a signal */
    HUNG_DRAIN, /* the time counts while the loop stands still */
    HUNG_PORTS, /* the time always counts */
};
/* The caller sets the first three members. */
struct hung_limit {
    struct chassis *c;
    enum hung_phase phase;
    uint64_t ms;
    unsigned seconds;
    struct chassis_executor *thread;
    struct chassis_timer second;
};
/* Between the two calls a thread ends the process when the time is up. */
void hung_limit_begin(struct hung_limit *limit);
void hung_limit_end(struct hung_limit *limit);

#endif
