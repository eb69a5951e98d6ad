#include "systemd.h"

#include <string.h>
#include <unistd.h>

#include "run.h"

enum { STOP_MS = 15 * 60 * 1000 };

int host_systemctl(struct dctl *d, const char *verb, const char *unit, struct chassis_error *err)
{
    struct host_run run = {.argv = (const char *[]){"systemctl", verb, unit, NULL}};
    int rc = host_run(d, &run, err);
    return rc == 0 || err == NULL
               ? rc
               : chassis_error_wrap(err, "%s %s", verb, unit != NULL ? unit : "");
}

int host_unit_start(struct dctl *d, const char *unit, struct chassis_error *err)
{
    struct host_run run = {.argv =
                               (const char *[]){"systemctl", "start", "--no-block", unit, NULL}};
    return host_run(d, &run, err);
}

int host_unit_stop(struct dctl *d, const char *unit, struct chassis_error *err)
{
    struct host_run run = {.argv = (const char *[]){"systemctl", "stop", unit, NULL},
                           .limit_ms = STOP_MS};
    return host_run(d, &run, err);
}

const char *host_unit_show(struct dctl *d, const char *unit, const char *properties,
                           struct chassis_error *err)
{
    const char *option = chassis_arena_printf(&d->arena, "--property=%s", properties);
    struct host_run run = {.argv = (const char *[]){"systemctl", "show", option, unit, NULL}};
    return host_run(d, &run, err) == 0 ? run.printed : NULL;
}

const char *host_unit_property(struct dctl *d, const char *shown, const char *name)
{
    const char *key = chassis_arena_printf(&d->arena, "\n%s=", name);
    const char *at = strstr(chassis_arena_printf(&d->arena, "\n%s", shown), key);
    at = at != NULL ? at + strlen(key) : "";
    return chassis_arena_printf(&d->arena, "%.*s", (int)strcspn(at, "\n"), at);
}

/* A transient unit freezes and thaws, so the thaw does not depend on this process. It writes the
 * kernel's file itself, which needs no answer from systemd and works in any state of the freezer. */
const char *host_unit_freeze(struct dctl *d, const char *unit, unsigned limit_s,
                             struct chassis_error *err)
{
    static unsigned count;
    struct chassis_arena *a = &d->arena;
    const char *shown = host_unit_show(d, unit, "ControlGroup", err);
    if (shown == NULL) {
        return NULL;
    }
    const char *group = host_unit_property(d, shown, "ControlGroup");
    const char *folder = chassis_arena_printf(a, "/sys/fs/cgroup%s", group);
    if (strstr(group, unit) == NULL ||
        access(chassis_arena_printf(a, "%s/cgroup.freeze", folder), F_OK) != 0) {
        chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                          "%s does not run, or the machine lacks cgroup v2", unit);
        return NULL;
    }
    const char *name = chassis_arena_printf(a, "draft-freeze-%d-%u.service", getpid(), count++);
    const char *argv[] = {"systemd-run",
                          "--quiet",
                          "--collect",
                          "--unit",
                          name,
                          chassis_arena_printf(a, "--description=Pause of %s", unit),
                          chassis_arena_printf(a, "--working-directory=%s", folder),
                          "--property=ExecStartPre=/bin/sh -c 'echo 1 >cgroup.freeze'",
                          "--property=ExecStopPost=/bin/sh -c 'echo 0 >cgroup.freeze'",
                          "/bin/sleep",
                          chassis_arena_printf(a, "%u", limit_s),
                          NULL};
    return host_run(d, &(struct host_run){.argv = argv}, err) == 0 ? name : NULL;
}

const char *host_unit_text(struct dctl *d, const char *unit)
{
    struct host_run run = {.argv = (const char *[]){"systemctl", "cat", unit, NULL}};
    return host_run(d, &run, NULL) == 0 ? run.printed : "";
}
