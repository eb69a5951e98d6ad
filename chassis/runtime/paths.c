#include "runtime/paths.h"

#include <limits.h>
#include <unistd.h>

#include "http/disk_jobs.h"
#include "runtime/internal.h"
#include "runtime/owner.h"

const char *path_pin(struct chassis *c, const char *path)
{
    char here[PATH_MAX];
    if (!runtime_is_embedded() || path[0] == '/' || getcwd(here, sizeof here) == NULL ||
        access(here, X_OK) != 0) {
        return path;
    }
    return chassis_arena_printf(&c->route_memory, "%s/%s", here, path);
}

static void run_probe(struct chassis_task *task)
{
    struct path_probe *probe = chassis_container_of(task, struct path_probe, task);
    http_disk_jobs++;
    probe->look(probe);
    http_disk_jobs--;
    probe->is_busy = false;
}

void path_probe_poll(struct chassis *c, struct path_probe *probe)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (now_ns >= probe->next_ns && !atomic_exchange(&probe->is_busy, true)) {
        probe->next_ns = now_ns + CHASSIS_NS_PER_S;
        probe->task.run = run_probe;
        chassis_post(chassis_workers(c), &probe->task);
    }
}
