/* The row "*" demands a scope. Speak has a row with a timeout, and with the option that $ROW names. */
#include <stdlib.h>
#include <string.h>

#include <chassis/chassis.h>
#include <examples/echo/v1/echo.chassis.h>

static void speak(struct chassis_call *call, const Examples__Echo__V1__SpeakRequest *req)
{
    Examples__Echo__V1__SpeakResponse res = EXAMPLES__ECHO__V1__SPEAK_RESPONSE__INIT;
    res.output = chassis_arena_printf(chassis_call_answer_arena(call), "state: %d",
                                      chassis_call_state(call) != NULL);
    echo_speak_reply(call, &res);
}

int main(int argc, char **argv)
{
    static const struct echo_handlers handlers = {.speak = speak};
    static struct chassis_method_options options[] = {
        {.method = "*", .scope = "speak", .state_bytes = 8},
        {.method = "Speak", .timeout_ms = 120000},
        {0},
    };
    const char *row = getenv("ROW");
    options[1].inherit = row != NULL && strstr(row, "inherit") != NULL;
    options[1].is_public = row != NULL && strstr(row, "is_public") != NULL;
    options[1].access = row != NULL && strstr(row, "access") != NULL ? CHASSIS_ACCESS_SERVICE : 0;
    struct chassis *c = chassis_new("rows", argc, argv);
    struct chassis_service service = echo_service(&handlers, NULL);
    service.options = options;
    chassis_with_rpc_handler(c, service);
    return chassis_run(c);
}
