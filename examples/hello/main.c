#include <chassis/chassis.h>
#include <examples/echo/v1/echo.chassis.h>

static int speak(struct chassis_call *call, const echo_SpeakRequest *req, echo_SpeakResponse *res,
                 struct chassis_error *err)
{
    res->output = req->input;
    return 0;
}

int main(int argc, char **argv)
{
    static const struct echo_functions functions = {.speak = speak};
    struct chassis_service echo = echo_service_from(&functions, NULL);
    struct chassis *c = chassis_new("hello", argc, argv);
    chassis_with_rpc_handler(c, echo);
    chassis_with_routes_of(c, echo);
    chassis_register(c, "examples", NULL, 0);
    return chassis_run(c);
}
