/* An instance of the tail benchmark. A call waits for BENCH_WORK_MS of the environment. */
#include <poll.h>
#include <stdlib.h>

#include <chassis/chassis.h>

#include "tail.chassis.h"

static int work_ms;

static void work(struct chassis_call *call, const Draft__Bench__Tail__V1__Nothing *req)
{
    poll(NULL, 0, work_ms);
    chassis_call_reply(call, req);
}

int main(int argc, char **argv)
{
    static const struct tail_handlers handlers = {.read = work, .write = work};
    struct chassis *c = chassis_new("tail", argc, argv);
    const char *given = getenv("BENCH_WORK_MS");
    work_ms = given != NULL ? (int)strtol(given, NULL, 10) : 1;
    chassis_with_rpc_handler(c, tail_service(&handlers, NULL));
    return chassis_run(c);
}
