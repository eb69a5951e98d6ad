/* Moves all methods of examples/counter to the loop. */
#include <chassis/chassis.h>

void with_handler_on_loop(struct chassis *c, struct chassis_service service);
void with_handler_on_loop(struct chassis *c, struct chassis_service service)
{
    static const struct chassis_method_options options[] = {{"Add", .runs_on = CHASSIS_ON_LOOP},
                                                            {"Get", .runs_on = CHASSIS_ON_LOOP},
                                                            {"Watch", .runs_on = CHASSIS_ON_LOOP},
                                                            {0}};
    service.options = options;
    chassis_with_rpc_handler(c, service);
}
