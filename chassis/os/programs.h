/* Where other programs are. */
#ifndef CHASSIS_OS_PROGRAMS_H
#define CHASSIS_OS_PROGRAMS_H

#include <limits.h>

/* Returns `name` if it is a path or the PATH has it. Otherwise looks in the folders of system
 * programs, which Debian puts only into root's PATH, and returns `room` with the path. NULL = there
 * is no such program. */
const char *chassis_os_find_program(const char *name, char room[PATH_MAX]);

#endif
