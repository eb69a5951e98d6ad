/* A whole service: it answers Speak with what it was told, by gRPC, JSON and Connect, and publishes
 * an event of it if brokers.catalyst.url is set. */
#include <chassis/chassis.h>
#include <examples/echo/v1/echo.chassis.h>

static int speak(struct chassis_call *call, const echo_SpeakRequest *req, echo_SpeakResponse *res,
                 struct chassis_error *err)
{
    struct chassis_broker *broker = chassis_broker(chassis_call_data(call), "catalyst");
    struct chassis_event spoken = {.type = chassis_view_str("echo.spoken"),
                                   .content_type = chassis_view_str("text/plain"),
                                   .data = chassis_view_str(req->input)};
    chassis_publish(broker, &spoken, NULL, NULL, NULL, NULL); /* the answer does not depend on it */
    res->output = req->input;
    return 0;
}

int main(int argc, char **argv)
{
    static const struct echo_functions functions = {.speak = speak};
    struct chassis *c = chassis_new("echo", argc, argv);
    chassis_with_rpc_handler(c, echo_service_from(&functions, c));
    chassis_with_broker(c, &chassis_broker_catalyst);
    chassis_register(c, "examples", NULL, 0);
    chassis_with_route(c, &(struct chassis_route){.prefix = "/examples.echo.v1.EchoService/"});
    chassis_with_route(c, &(struct chassis_route){.name = "echo-grpc",
                                                  .grpc_service = "examples.echo.v1.EchoService"});
    return chassis_run(c);
}
