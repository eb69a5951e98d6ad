/* How an error is reported, and its exit code. */
#include <string.h>
#include <unistd.h>

#include "connect.h"

int dctl_exit_of(int code)
{
    if (code == CHASSIS_CONFIG) {
        return DCTL_CONFIG;
    }
    switch (chassis_status_to_grpc(code)) {
    case 0:
        return DCTL_OK;
    case 5: /* NOT_FOUND */
        return DCTL_NOT_FOUND;
    case 4:  /* DEADLINE_EXCEEDED */
    case 14: /* UNAVAILABLE */
        return DCTL_UNAVAILABLE;
    default:
        return DCTL_FAILED;
    }
}

/* A server hangs up on plain text, and on a client without the certificate that it demands.
 * gRPC tells only that the connection ended before it could be used. */
static void advise_tls(struct dctl *d, const char *text)
{
    struct chassis_tls_files tls = dctl_tls();
    if (tls.certificate == NULL && strstr(text, "wants a client certificate") != NULL) {
        dctl_printf(d->err, "dctl: give --cert and --key\n"); /* the HTTP server tells the cause */
        return;
    }
    if (tls.certificate != NULL || strstr(text, "failed to connect") == NULL ||
        (strstr(text, "Socket closed") == NULL && strstr(text, "reset by peer") == NULL &&
         strstr(text, "Broken pipe") == NULL && strstr(text, "read failed") == NULL)) {
        return;
    }
    dctl_printf(d->err, "dctl: the server hung up; if it %s\n",
                tls.ca == NULL ? "has TLS, give --ca, or tls in draft.yaml"
                               : "wants a client certificate, give --cert and --key");
}

/* gRPC names only the address, which the user has not typed. */
static void advise_start(struct dctl *d, const char *text)
{
    if (d->platform_service != NULL && strstr(text, "Connection refused") != NULL) {
        dctl_printf(d->err,
                    "dctl: is %s running at that address? dctl run starts it, and --endpoint names "
                    "another\n",
                    d->platform_service);
    }
}

/* A node without a leader does not know why the others are away. If the deadline comes during a retry,
 * even its answer is lost. */
static void advise_status(struct dctl *d, const char *text)
{
    if (strstr(text, "too few nodes are reachable") != NULL ||
        (d->platform_service != NULL && strcmp(text, "Deadline Exceeded") == 0)) {
        dctl_printf(
            d->err,
            "dctl: dctl status names the nodes that are down or slow; their logs say why\n");
    }
}

int dctl_fail(struct dctl *d, const struct chassis_error *err)
{
    const char *red = d->colour && isatty(fileno(d->err)) ? "\033[31m" : "";
    fputs(red, d->err);
    dctl_printf(d->err, "dctl: %s", chassis_error_text(err));
    fputs(red[0] != '\0' ? "\033[0m\n" : "\n", d->err);
    int exit_code = dctl_exit_of(err->code);
    bool refused = err->code == CHASSIS_PERMISSION_DENIED || err->code == CHASSIS_UNAUTHENTICATED;
    if (d->left_out != NULL && (refused || exit_code == DCTL_UNAVAILABLE)) {
        dctl_printf(d->err, "dctl: part of the context was ignored: %s\n", d->left_out);
    } else if (exit_code == DCTL_UNAVAILABLE) {
        advise_tls(d, chassis_error_text(err));
        advise_start(d, chassis_error_text(err));
        advise_status(d, chassis_error_text(err));
    }
    return exit_code;
}
