/* An echo on the connection's thread, and one on workers. */
#include <chassis/chassis.h>
#include <chassis/websocket.h>

static void echo(struct chassis_call *call, struct chassis_websocket_message message)
{
    chassis_websocket_send(call, message);
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("echo", argc, argv);
    chassis_with_websocket(c, &(struct chassis_websocket_route){
                                  .path = "/queue", .message = echo, .runs_on = CHASSIS_ON_QUEUE});
    chassis_with_websocket(c,
                           &(struct chassis_websocket_route){.path = "/worker", .message = echo});
    return chassis_run(c);
}
