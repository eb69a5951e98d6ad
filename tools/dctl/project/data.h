/* What dctl run checks of the services' data directories before it starts anything.
 *
 * It knows those that a command or a variable names, and not those of a configuration file.
 * Threads: the main one.
 */
#ifndef DCTL_PROJECT_DATA_H
#define DCTL_PROJECT_DATA_H

#include "supervisor.h"

/* Fails if data are in use, or if the platform has data and Blueprint has none. Warns of other nodes
 * that start empty. `chosen` has the services of `whole` that are to run. */
int dctl_project_check_data(struct dctl *d, const struct dctl_project *whole,
                            const struct dctl_project *chosen, struct chassis_error *err);

#endif
