/* Serves the model of Catalyst to the real client of broker/.
 *
 * Threads: the fakes' loop changes the state; the test's thread reads it.
 */
#include "base/view.h"
#include "proto/message.h"
#include "testing/kit/kit.h"
#include "testing/models/broker.h"

static struct chassis_timer timer;

static uint64_t now_ns(struct model_broker *b)
{
    return threads_now_ns();
}

static int64_t wall_ns(struct model_broker *b)
{
    return threads_wall_ns();
}

static uint64_t random_below(uint64_t n)
{
    return chassis_prng_below(threads_prng(), n);
}

static bool send_message(void *call, const void *message)
{
    return chassis_call_send(call, message) == 0;
}

struct model_broker *catalyst_model(void)
{
    static const struct model_broker_ops ops = {now_ns, wall_ns, random_below, send_message};
    static struct model_broker model;
    if (model.ops == NULL) {
        model_broker_init(&model, &ops, &kit.arena);
    }
    return &model;
}

void catalyst_deliver(void)
{
    uint64_t next_ns = model_broker_deliver(catalyst_model());
    if (next_ns != MODEL_NEVER) {
        uint64_t now = threads_now_ns();
        chassis_post_after(fakes_loop(), &timer, next_ns > now ? next_ns - now : 0);
    }
    threads_wake(catalyst_model());
}

static void on_timer(struct chassis_timer *unused)
{
    catalyst_deliver();
}

static void *copy_of(const void *message)
{
    struct chassis_buf bytes = {0};
    ProtobufCMessage *copy = NULL;
    chassis_message_encode(message, &bytes);
    int rc = chassis_message_decode(((const ProtobufCMessage *)message)->descriptor,
                                    chassis_arena_take(&kit.arena, &bytes), NULL, &kit.arena, &copy,
                                    NULL);
    CHASSIS_ASSERT(rc == 0);
    return copy;
}

static void on_publish(struct chassis_call *call, const Draft__Events__V1__PublishRequest *req)
{
    Draft__Events__V1__PublishResponse res;
    model_broker_publish(catalyst_model(), copy_of(req), NULL, &res);
    catalyst_deliver();
    if (chassis_call_method(call)->kind == CHASSIS_UNARY) {
        chassis_call_reply(call, &res);
    } else {
        chassis_call_send(call, &res);
    }
}

static void on_left(struct chassis_call *call, void *member)
{
    model_broker_leave(member);
    chassis_post_after(fakes_loop(), &timer, 0);
}

static void on_writable(struct chassis_call *call, void *data)
{
    catalyst_deliver();
}

/* After each message of a reader. A client would retry a refusal for ever, so the test fails. */
static void go_on(struct chassis_call *call, struct model_member *member,
                  const struct chassis_error *err)
{
    if (err->code != 0) {
        kit_fail("%s", err->text);
    }
    if (chassis_call_state(call) == NULL) {
        chassis_call_set_state(call, member);
        chassis_call_on_end(call, on_left, member);
        chassis_call_on_writable(call, on_writable, NULL);
    }
    catalyst_deliver();
}

static void on_subscribe(struct chassis_call *call, const Draft__Events__V1__SubscribeRequest *req)
{
    struct model_member *member = chassis_call_state(call);
    struct chassis_error err = {0};
    model_broker_subscribe(catalyst_model(), member == NULL ? copy_of(req) : req, call, &member,
                           &err);
    go_on(call, member, &err);
}

static void on_join(struct chassis_call *call, const Draft__Events__V1__JoinRequest *req)
{
    struct model_member *member = chassis_call_state(call);
    struct chassis_error err = {0};
    model_broker_join(catalyst_model(), member == NULL ? copy_of(req) : req, call, &member, &err);
    go_on(call, member, &err);
}

void catalyst_open(void)
{
    static const struct chassis_method_options options[] = {
        {.method = "*", .runs_on = CHASSIS_ON_LOOP}, {0}};
    static const struct events_event_service_handlers events = {
        .publish = on_publish,
        .publish_stream = {.message = on_publish, .end = chassis_call_finish},
        .subscribe = {.message = on_subscribe, .end = chassis_call_finish},
    };
    static const struct events_group_service_handlers groups = {
        .join = {.message = on_join, .end = chassis_call_finish}};
    struct chassis_service services[] = {events_event_service_service(&events, NULL),
                                         events_group_service_service(&groups, NULL)};
    timer.run = on_timer;
    for (size_t i = 0; i < 2; i++) {
        services[i].options = options;
        chassis_test_serve(&kit, "catalyst", services[i]);
    }
}
