/* dctl: the tool for people and scripts who work with the platform. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <chassis/client.h>
#include <chassis/log.h>

#include "cli/connect.h"
#include "dctl.h"
#include "host/ssh.h"
#include "machine/machine.h"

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
