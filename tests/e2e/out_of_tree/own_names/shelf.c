/* A service whose prefix is that of Blueprint's client. */
#include <chassis/chassis.h>
#include <core/shelf.chassis.h>

static void get(struct chassis_call *call, const Core__Box *req)
{
    key_value_get_reply(call, req);
}

void set_up_shelf(struct chassis *c)
{
    static const struct key_value_handlers handlers = {.get = get};
    chassis_with_rpc_handler(c, key_value_service(&handlers, NULL));
}
