/* dctl: the tool for people and scripts who work with the platform. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <chassis/client.h>
#include <chassis/log.h>

#include "cli/connect.h"
#include "cli/lineage.h"
#include "dctl.h"
#include "deploy/environment.h"
#include "host/ssh.h"
#include "machine/machine.h"

/* Names the project's environments, after a failure of its local platform. */
static void suggest_environments(struct dctl *d)
{
    if (d->context != NULL || d->target == NULL || !dctl_is_loopback(d->target) ||
        dctl_flag(d, "endpoint") || dctl_flag(d, "context")) {
        return;
    }
    const char *names = deploy_environment_names(d);
    if (names != NULL) {
        dctl_printf(d->err, "dctl: this was the local platform; for another, give --env: %s\n",
                    names);
    }
}

int dctl_main(int argc, char **argv, FILE *out, FILE *err)
{
    struct dctl d = {.out = out, .err = err, .terminal = isatty(fileno(out))};
    chassis_arena_init(&d.arena, NULL, 0, 0);
    const char *no_color = getenv("NO_COLOR");
    d.colour = d.terminal && (no_color == NULL || no_color[0] == '\0');
    struct chassis_error error = {0};
    if (getenv("GRPC_VERBOSITY") == NULL) { /* the status of a call has the reason too */
        chassis_log_set_level("rpc.grpc", CHASSIS_LOG_OFF);
    }
    chassis_log_set_level("certificates", CHASSIS_LOG_WARN); /* machine join replaces its files */
    int rc = dctl_dispatch(&d, argc, argv, &error);
    int exit_code = rc < 0 ? dctl_fail(&d, &error) : rc;
    if (exit_code != DCTL_UNAVAILABLE) {
        machine_renew_context(&d);
    }
    if (exit_code == DCTL_UNAVAILABLE ||
        (exit_code == DCTL_FAILED && d.command != NULL && strcmp(d.command->name, "status") == 0)) {
        suggest_environments(&d);
    }
    chassis_client_free(d.client);
    host_ssh_close(&d);
    chassis_arena_fini(&d.arena);
    int cause = fflush(out) != 0 ? errno : d.out_errno;
    if (ferror(out)) {
        fprintf(err, "dctl: the output could not be written%s%s\n", cause != 0 ? ": " : "",
                cause != 0 ? strerror(cause) : "");
        return exit_code == DCTL_OK ? DCTL_FAILED : exit_code;
    }
    return exit_code;
}
