#include "systemd.h"

#include "run.h"

int host_systemctl(struct dctl *d, const char *verb, const char *unit, struct chassis_error *err)
{
    struct host_run run = {.argv = (const char *[]){"systemctl", verb, unit, NULL}};
    int rc = host_run(d, &run, err);
    return rc == 0 || err == NULL
               ? rc
               : chassis_error_wrap(err, "%s %s", verb, unit != NULL ? unit : "");
}
