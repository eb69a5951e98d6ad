/* Methods of class service. Speak answers with the name of its caller. Watch sends one message, and
 * holds its worker until it is cancelled. */
#include <semaphore.h>

#include <chassis/chassis.h>
#include <examples/counter/v1/counter.chassis.h>
#include <examples/echo/v1/echo.chassis.h>

static void speak(struct chassis_call *call, const Examples__Echo__V1__SpeakRequest *req)
{
    Examples__Echo__V1__SpeakResponse res = EXAMPLES__ECHO__V1__SPEAK_RESPONSE__INIT;
    res.output =
        chassis_arena_strdup(chassis_call_answer_arena(call), chassis_call_peer(call)->actor);
    echo_speak_reply(call, &res);
}

static sem_t cancelled;

static void wake(struct chassis_call *call, void *data)
{
    sem_post(&cancelled);
}

static void watch(struct chassis_call *call, const Examples__Counter__V1__WatchRequest *req)
{
    const Examples__Counter__V1__Count count = EXAMPLES__COUNTER__V1__COUNT__INIT;
    chassis_call_on_cancel(call, wake, NULL);
    if (chassis_call_send(call, &count) == 0) {
        sem_wait(&cancelled);
    }
    chassis_call_finish(call);
}

int main(int argc, char **argv)
{
    static const struct echo_handlers handlers = {.speak = speak};
    static const struct counter_handlers streaming = {.watch = watch};
    static const struct chassis_method_options options[] = {
        {.method = "*", .access = CHASSIS_ACCESS_SERVICE}, {0}};
    struct chassis *c = chassis_new("guarded", argc, argv);
    struct chassis_service service = echo_service(&handlers, NULL);
    service.options = options;
    chassis_with_rpc_handler(c, service);
    service = counter_service(&streaming, NULL);
    service.options = options;
    chassis_with_rpc_handler(c, service);
    sem_init(&cancelled, 0, 0);
    chassis_register(c, "tests", NULL, 0);
    return chassis_run(c);
}
