/* What other commands say about dead letters. */
#ifndef DCTL_CATALYST_DLQ_H
#define DCTL_CATALYST_DLQ_H

#include "dctl.h"

/* Names, on standard error, the dead letters of this stream that have outlived their group.
 * "" = of all streams. It prints nothing if Catalyst cannot be asked. */
void dctl_note_orphaned_dead_letters(struct dctl *d, char *stream);

#endif
