/* The options of a stream that `dctl sites class stream` has too. */
#ifndef DCTL_CATALYST_STREAMS_H
#define DCTL_CATALYST_STREAMS_H

#include "catalyst/event.h"

/* Replaces the rules if --take is given. Returns 0 or the exit code. */
int streams_take_rules(struct dctl *d, Draft__Events__V1__StreamConfig *config);

#endif
