/* A service for the tests of stops and of slow readers. */
#include <poll.h>
#include <stdlib.h>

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

static void end_cancelled(struct chassis_call *call, void *data)
{
    chassis_call_fail(call, CHASSIS_CANCELLED, "the client has left");
}

static void await_cancel(struct chassis_call *call, const Paced__V1__Pace *pace)
{
    chassis_call_on_cancel(call, end_cancelled, NULL);
}

static void watch(struct chassis_call *call, const Paced__V1__Pace *pace)
{
    Paced__V1__Row row = make_row(pace);
    chassis_call_send(call, &row);
    await_cancel(call, pace);
}

static void send_events(struct chassis_call *call, const struct chassis_http_request *request)
{
    chassis_http_begin(call, 200, "text/event-stream");
    chassis_call_send_bytes(call, chassis_view_str("data: 1\n\n"));
    await_cancel(call, NULL);
}

/* GET /export/N sends N pieces of 10,000 bytes. It is careless: it finishes after a failed send. */
static void send_export(struct chassis_call *call, const struct chassis_http_request *request)
{
    static const uint8_t piece[10000];
    long left = strtol(request->rest, NULL, 10);
    if (chassis_http_query(call, "sized") != NULL) {
        chassis_http_begin_sized(call, 200, "application/octet-stream",
                                 (uint64_t)left * sizeof piece);
    } else {
        chassis_http_begin(call, 200, "application/octet-stream");
    }
    while (left-- > 0 && chassis_call_send_bytes(call, chassis_view(piece, sizeof piece)) == 0) {
    }
    if (chassis_http_query(call, "fail") != NULL) {
        chassis_call_fail(call, CHASSIS_ABORTED, "the export has failed");
    } else {
        chassis_call_finish(call);
    }
}

/* GET /page?html=… gives a browser a page of this origin. */
static void send_page(struct chassis_call *call, const struct chassis_http_request *request)
{
    chassis_http_answer(call, 200, "text/html", chassis_view_str(chassis_http_query(call, "html")));
}

int main(int argc, char **argv)
{
    static const struct paced_handlers handlers = {
        .work = work, .rows = rows, .watch = watch, .wait = await_cancel};
    static const struct chassis_http_route routes[] = {
        {"GET", "/events", .handle = send_events, .lasting = true},
        {"GET", "/export", .handle = send_export, .lasting = true},
        {"GET", "/page", .handle = send_page},
    };
    chassis = chassis_new("paced", argc, argv);
    chassis_with_rpc_handler(chassis, paced_service(&handlers, NULL));
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        chassis_with_http_route(chassis, &routes[i]);
    }
    return chassis_run(chassis);
}
