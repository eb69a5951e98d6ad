/* Keeps --restore in a project from filling a directory that `dctl run` does not read.
 * It follows the rules of tools/dctl/cli/project_environment.c; e2e/project_slips compares the two.
 * Threads: the main one. */
#ifndef CHASSIS_RUNTIME_OFFLINE_PROJECT_H
#define CHASSIS_RUNTIME_OFFLINE_PROJECT_H

#include "runtime/offline/commands.h"

/* If the nearest draft.yaml has this program read another folder than `storage`, refuses the default
 * directory and warns of one that was asked for. Its advice is relative, so that missing parents are
 * created. Without such a draft.yaml it says where the default directory is. */
int offline_check_project(const struct offline_job *job, const char *storage,
                          struct chassis_error *err);

#endif
