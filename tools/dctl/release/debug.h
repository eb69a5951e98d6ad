/* The debug information of released programs, by build id. It is no part of a release. */
#ifndef DCTL_RELEASE_DEBUG_H
#define DCTL_RELEASE_DEBUG_H

#include "pack.h"

/* Adds that of the target's program to the layout's folder `debug`, and removes the oldest. */
int release_keep_debug(struct release_packer *p, const struct release_target *target,
                       struct chassis_error *err);

#endif
