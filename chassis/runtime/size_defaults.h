/* Default sizes that follow the size of the file system, so that a small partition works.
 *
 * Threads: the one that boots. Ownership: nothing is kept.
 */
#ifndef CHASSIS_RUNTIME_FIT_H
#define CHASSIS_RUNTIME_FIT_H

#include <stdint.h>

struct chassis;

/* The most that a default may be, in bytes. */
struct chassis_fit {
    uint64_t tenth;   /* for reserves, and for the log between two checkpoints */
    uint64_t segment; /* for a file of a journal */
};

/* For the file system of `directory`, or of its parent if it is not made yet. */
struct chassis_fit chassis_runtime_fit(const char *directory);
/* `value` if `key` was set explicitly, else the lesser of `value` and `most`. */
uint64_t chassis_runtime_at_most(struct chassis *c, const char *key, uint64_t value, uint64_t most);

#endif
