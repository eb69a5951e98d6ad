/* The way back for services whose port a failed update has given to another.
 *
 * Threads: the main thread.
 */
#ifndef DCTL_UPDATE_DISPLACED_H
#define DCTL_UPDATE_DISPLACED_H

#include "follower.h"

/* If one that the update keeps is down, the whole update is taken back, because ports may have changed
 * hands in a chain. It may be repeated after an interruption. */
int displaced_bring_back(struct dctl *d, const struct follower_state *state, FILE *log,
                         struct chassis_error *err);

#endif
