/* What failed pulls leave for the next one: the back-off after refusals, and the start of an outage.
 * Both live in /run, so they need no wall clock and no flash.
 *
 * Threads: the main thread. Ownership: texts live in dctl->arena.
 */
#ifndef DCTL_UPDATE_PAUSE_H
#define DCTL_UPDATE_PAUSE_H

#include "dctl.h"

struct pause {
    uint64_t refusals; /* in a row */
    uint64_t runs;     /* of the timer, still to be left out */
};
struct pause pause_read(struct dctl *d);
void pause_write(struct dctl *d, struct pause pause);

void outage_note(struct dctl *d, bool unreachable); /* after each pull */
/* For how long the source has been unreachable; "" if it is not. It changes once an hour. */
const char *outage_text(struct dctl *d);

#endif
