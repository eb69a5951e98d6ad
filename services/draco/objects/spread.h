/* Copies a file to the other members while it is being written.
 *
 * Each copy reads the file from this disk at its member's pace. So a slow member costs one piece of
 * memory, and holds up the writer only if the majority needs it.
 * Invariants: this instance counts as having the file. The caller syncs it.
 * Threads: any, one at a time. `done` runs on the loop, within draco.objects.peer-timeout of the
 * last progress. Ownership: it frees itself after objects_spread_end.
 */
#ifndef DRACO_OBJECTS_SPREAD_H
#define DRACO_OBJECTS_SPREAD_H

#include "draco/objects/file.h"

struct objects_spread;

/* Takes id and UUID from `file`, and duplicates `fd`. 0, or -errno. */
int objects_spread_new(const struct objects_file *file, bool output, int fd,
                       struct objects_spread **ret_spread);
/* So many bytes can be read. With `sha256` they are all. */
void objects_spread_offer(struct objects_spread *spread, uint64_t bytes, const uint8_t *sha256);
/* Until a majority of the voters is at most 8 MiB behind. After the last offer: until it has synced
 * the file. CHASSIS_NO_SPACE or CHASSIS_UNAVAILABLE if it cannot. */
void objects_spread_wait(struct objects_spread *spread,
                         void (*done)(int status, const char *text, void *data), void *data);
/* Not during a wait. Copies of a file that was `stored` go on. NULL is fine. */
void objects_spread_end(struct objects_spread *spread, bool stored);

#endif
