/* Reads the system's time zone database into a table of zones/zone.h.
 *
 * Invariants: paths come from listing the directory. No name that a user gives is one.
 * Threads: any that may wait for the disk. Ownership: results lie in the arena.
 */
#ifndef DRASI_ZONES_TZDATA_H
#define DRASI_ZONES_TZDATA_H

#include "zones/tzdata.h"

/* NULL stands for $TZDIR, or else /usr/share/zoneinfo. Files that are no zones are left out.
 * So are those that cannot be read, with a warning in the log. Empty if there are no zones. */
struct chassis_view drs_tzdata_read(const char *directory, struct chassis_arena *arena);

#endif
