/* A daemon with its own options, signals and main loop, which also answers gRPC on a Unix socket. */
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include <chassis/embed.h>
#include <examples/echo/v1/echo.chassis.h>

static atomic_uint reloads; /* handlers run on other threads than the main loop */

static int speak(struct chassis_call *call, const echo_SpeakRequest *req, echo_SpeakResponse *res,
                 struct chassis_error *err)
{
    res->output = chassis_arena_printf(chassis_call_answer_arena(call), "%s after %u reloads",
                                       req->input, atomic_load(&reloads));
    return 0;
}

static void run_main_loop(const sigset_t *signals)
{
    int number;
    while (sigwait(signals, &number) == 0 && number == SIGHUP) {
        reloads++;
    }
}

int main(int argc, char **argv)
{
    static const struct echo_functions functions = {.speak = speak};
    if (getopt(argc, argv, "s:") != 's') {
        fprintf(stderr, "usage: %s -s SOCKET\n", argv[0]);
        return 2;
    }
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, NULL);

    char address[256];
    snprintf(address, sizeof address, "--service.network.bind_address=unix:%s", optarg);
    char *arguments[] = {argv[0], address, NULL};
    struct chassis_error err = {0};
    struct chassis *c = chassis_new("daemon", 2, arguments);
    chassis_with_rpc_handler(c, echo_service_from(&functions, NULL));
    if (chassis_embed_start(c, 0, &err) != 0) {
        fprintf(stderr, "daemon: %s\n", chassis_error_text(&err));
        return 1;
    }
    run_main_loop(&signals);
    int rc = chassis_embed_stop(c, &err);

    fprintf(stderr, "daemon: %s\n", rc == 0 ? "goodbye" : chassis_error_text(&err));
    return rc != 0;
}
