/* The system's time zone database.
 *
 * Threads: any; one that reads a zone waits for the disk. Ownership: results lie in the arena.
 */
#ifndef CHASSIS_ZONES_TZDATA_H
#define CHASSIS_ZONES_TZDATA_H

#include <chassis/arena.h>
#include <chassis/error.h>

#include "zones/zone.h"

enum { CHASSIS_TZIF_BYTES_MAX = 16 << 10 };

/* $TZDIR, or else /usr/share/zoneinfo. */
const char *chassis_tzdata_directory(void);
/* Whether this can be the path of a zone below that directory. It has no dot, so it stays there. */
bool chassis_tzdata_is_name(struct chassis_view name);
/* CHASSIS_NOT_FOUND if there is no such zone. */
int chassis_tzdata_read_zone(struct chassis_view name, struct chassis_arena *arena,
                             struct chassis_zone *ret_zone, struct chassis_error *err);

/* One file of RFC 9636, from version 2 on and without leap seconds. The name is not set. */
bool chassis_tzif_parse(struct chassis_view file, struct chassis_arena *arena,
                        struct chassis_zone *ret_zone);

#endif
