#include "systemd.h"

#include <string.h>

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

const char *host_unit_text(struct dctl *d, const char *unit)
{
    struct host_run run = {.argv = (const char *[]){"systemctl", "cat", unit, NULL}};
    return host_run(d, &run, NULL) == 0 ? run.printed : "";
}
