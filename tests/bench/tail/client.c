/* Our side of the tail benchmark: a client with its defaults. See load.h. */
#include <string.h>

#include <chassis/client.h>

#include "load.h"
#include "tail.chassis.h"

static struct chassis_client *client;
static const struct chassis_method *method;

static void on_reply(const struct chassis_reply *reply, void *call)
{
    tail_end(call, reply->code == 0);
}

static void begin(struct tail_call *call)
{
    static const Draft__Bench__Tail__V1__Nothing request = DRAFT__BENCH__TAIL__V1__NOTHING__INIT;
    chassis_client_call(client, method, &request, NULL, on_reply, call);
}

int main(int argc, char **argv)
{
    if (argc != 5 || chassis_client_new(&(struct chassis_client_options){.target = argv[1],
                                                                         .timeout_ms = TIMEOUT_MS},
                                        &client, NULL) != 0) {
        return 2;
    }
    method = strcmp(argv[2], "Read") == 0 ? &tail_read_method : &tail_write_method;
    tail_run(argv, begin);
    chassis_client_free(client);
    return 0;
}
