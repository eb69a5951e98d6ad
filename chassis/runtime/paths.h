/* Paths that a service goes on using after its start. */
#ifndef CHASSIS_RUNTIME_PATHS_H
#define CHASSIS_RUNTIME_PATHS_H

#include <stdatomic.h>

#include <chassis/chassis.h>
#include <chassis/executor.h>

/* Makes the path absolute if the chassis is embedded, as its program may change the working directory.
 * During the boot. The chassis owns a new text. */
const char *path_pin(struct chassis *c, const char *path);

/* Looks at a path for a check, which must not block. The caller sets `look`, and keeps the probe for
 * as long as the chassis. */
struct path_probe {
    void (*look)(struct path_probe *probe);
    struct chassis_task task;
    atomic_bool is_busy;
    uint64_t next_ns;
};
/* Runs `look` on a worker, at most once a second. On the loop. */
void path_probe_poll(struct chassis *c, struct path_probe *probe);

#endif
