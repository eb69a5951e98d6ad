/* interop_server: prints its port, serves grpc.testing.TestService until SIGTERM or SIGINT.
 * With DRAFT_TEST_ONE_PORT the HTTP server does, for pages of any origin, and with TLS if the
 * arguments are a certificate and its key. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "http/http.h"
#include "os/os.h"
#include "rpc/server.h"
#include "test_service.h"

static int start_http(struct chassis_server *server, struct chassis_auth_identity *identity,
                      struct chassis_http **ret_http, struct chassis_error *err)
{
    static const char *const origins[] = {"*"};
    bool one_port = getenv("DRAFT_TEST_ONE_PORT") != NULL;
    const struct chassis_http_options options = {.address = one_port ? "127.0.0.1:0" : NULL,
                                                 .grpc_address = one_port ? NULL : "127.0.0.1:0",
                                                 .identity = identity,
                                                 .server = server,
                                                 .one_port = one_port,
                                                 .origins = origins,
                                                 .n_origins = 1};
    return chassis_http_start(&options, ret_http, err);
}

int main(int argc, char **argv)
{
    sigset_t wait_for;
    sigemptyset(&wait_for);
    sigaddset(&wait_for, SIGTERM);
    sigaddset(&wait_for, SIGINT);
    sigprocmask(SIG_BLOCK, &wait_for, NULL);

    struct chassis_error err = {0};
    struct chassis_pool *pool = NULL;
    struct chassis_server *server = NULL;
    struct chassis_auth_identity *identity = NULL;
    struct chassis_http *http = NULL;
    int rc = chassis_os_pool_start("worker", 4, &pool);
    if (rc != 0) {
        fprintf(stderr, "interop_server: start workers: %s\n", chassis_status_text(rc));
        return 1;
    }
    const struct chassis_server_options options = {.workers = chassis_os_pool_executor(pool)};
    if (chassis_server_new(&options, &server, &err) != 0 ||
        chassis_server_add(server, test_service(), &err) != 0 ||
        chassis_server_start(server, &err) != 0 ||
        (argc == 3 && chassis_auth_identity_open(NULL, argv[1], argv[2], &identity, &err) != 0) ||
        start_http(server, identity, &http, &err) != 0) {
        fprintf(stderr, "interop_server: %s\n", chassis_error_text(&err));
        return 1;
    }
    chassis_server_set_serving(server, "", true);
    printf("%u\n", chassis_http_grpc_port(http));
    fflush(stdout);
    int signal_number;
    sigwait(&wait_for, &signal_number);
    chassis_server_drain(server, 1000);
    chassis_http_stop(http);
    chassis_auth_identity_close(identity);
    chassis_server_free(server);
    chassis_os_pool_stop(pool);
    return 0;
}
