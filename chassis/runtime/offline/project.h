/* Keeps --restore in a project from filling a directory that `dctl run` does not read.
 * It follows the rules of tools/dctl/cli/project.c as far as draft.yaml shows them.
 * Threads: the main one. */
#ifndef CHASSIS_RUNTIME_OFFLINE_PROJECT_H
#define CHASSIS_RUNTIME_OFFLINE_PROJECT_H

#include "runtime/offline/commands.h"

/* If the nearest draft.yaml gives this program another data directory, refuses the default one and
 * warns of one that was asked for. Its advice is relative, so that missing parents are created. */
int offline_check_project(const struct offline_job *job, struct chassis_error *err);

#endif
