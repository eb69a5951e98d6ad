/* The processes of a command. It leads a session, which its descendants stay in when they make process
 * groups of their own, as timeout(1) and shells with job control do.
 *
 * Threads: any. Only system calls are made, so the child of a fork may call these functions.
 */
#ifndef DCTL_AGENT_SESSION_H
#define DCTL_AGENT_SESSION_H

#include <sys/types.h>

enum { DCTL_SESSIONS_MAX = 32 };

struct dctl_sessions {
    unsigned n;
    pid_t ids[DCTL_SESSIONS_MAX]; /* the first is the command's */
};

/* Adds the sessions that descendants have begun. A daemon whose parent has ended is not found. */
void dctl_sessions_add_descendants(struct dctl_sessions *sessions);
/* Returns the number of living processes. Signal 0 only counts them. */
unsigned dctl_sessions_kill(const struct dctl_sessions *sessions, int signal);

#endif
