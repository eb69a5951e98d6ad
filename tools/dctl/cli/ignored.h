/* Options that have an effect only with, or only without, another one. Threads: any. */
#ifndef DCTL_IGNORED_H
#define DCTL_IGNORED_H

#include "dctl.h"

/* A warning and no refusal, because scripts give such options. */
void dctl_warn_of_ignored(const struct dctl *d);

#endif
