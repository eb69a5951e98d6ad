/* A service for the tests of stops and of slow readers. */
#include <poll.h>

#include <chassis/chassis.h>
#include <paced/v1/paced.chassis.h>

static struct chassis *chassis;

static Paced__V1__Row make_row(const Paced__V1__Pace *pace)
{
    static uint8_t zeros[1 << 20];
    Paced__V1__Row row = PACED__V1__ROW__INIT;
    row.data = (ProtobufCBinaryData){pace->size % sizeof zeros, zeros};
    if (pace->ms != 0) {
        poll(NULL, 0, (int)pace->ms);
    }
    return row;
}

static void follow_up(const void *message)
{
    const Paced__V1__Pace *pace = message;
    poll(NULL, 0, (int)pace->background_ms);
    if (!chassis_call_cancelled(chassis_current())) {
        chassis_log_warn(chassis_logger(chassis), "the background work is done");
    }
}

static void work(struct chassis_call *call, const Paced__V1__Pace *pace)
{
    Paced__V1__Row row = make_row(pace);
    if (pace->background_ms != 0) {
        chassis_background_with(chassis, "follow-up", follow_up, pace);
    }
    chassis_call_reply(call, &row);
}

static void rows(struct chassis_call *call, const Paced__V1__Pace *pace)
{
    for (uint32_t i = 0; i < pace->count; i++) {
        Paced__V1__Row row = make_row(pace);
        int rc = chassis_call_send(call, &row);
        if (rc != 0) {
            chassis_call_fail(call, rc, "row %u was not sent", i);
            return;
        }
    }
    chassis_call_finish(call);
}

int main(int argc, char **argv)
{
    static const struct paced_handlers handlers = {.work = work, .rows = rows};
    chassis = chassis_new("paced", argc, argv);
    chassis_with_rpc_handler(chassis, paced_service(&handlers, NULL));
    return chassis_run(chassis);
}
