/* Speak is of class service. It answers with the name of its caller. */
#include <chassis/chassis.h>
#include <examples/echo/v1/echo.chassis.h>

static void speak(struct chassis_call *call, const Examples__Echo__V1__SpeakRequest *req)
{
    Examples__Echo__V1__SpeakResponse res = EXAMPLES__ECHO__V1__SPEAK_RESPONSE__INIT;
    res.output =
        chassis_arena_strdup(chassis_call_answer_arena(call), chassis_call_peer(call)->actor);
    echo_speak_reply(call, &res);
}

int main(int argc, char **argv)
{
    static const struct echo_handlers handlers = {.speak = speak};
    static const struct chassis_method_options options[] = {
        {.method = "Speak", .access = CHASSIS_ACCESS_SERVICE}, {0}};
    struct chassis *c = chassis_new("guarded", argc, argv);
    struct chassis_service service = echo_service(&handlers, NULL);
    service.options = options;
    chassis_with_rpc_handler(c, service);
    chassis_register(c, "tests", NULL, 0);
    return chassis_run(c);
}
