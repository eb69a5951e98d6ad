/* The server that the fuzzers of HTTP talk to. */
#ifndef DRAFT_TESTS_LIB_FUZZED_SERVER_H
#define DRAFT_TESTS_LIB_FUZZED_SERVER_H

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/adopt.h"
#include "test_service.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct chassis_pool *workers;
static struct chassis_server *server;
static struct chassis_http *http;

static void open_upload(struct chassis_call *call, const struct chassis_http_request *request)
{
    chassis_http_begin(call, 200, NULL);
}

static void send_back(struct chassis_call *call, struct chassis_view piece)
{
    chassis_call_send_bytes(call, piece);
}

static const struct chassis_http_route upload_route = {.method = "PUT",
                                                       .path = "/up",
                                                       .open = open_upload,
                                                       .piece = send_back,
                                                       .end = chassis_call_finish};

static void stop(void)
{
    chassis_server_drain(server, 0);
    chassis_http_stop(http);
    chassis_server_free(server);
    chassis_os_pool_stop(workers);
}

/* Without the methods that pause as long as the request says. */
static void start(const struct chassis_http_route *routes, size_t n_routes)
{
    static struct chassis_method_binding methods[16];
    static const struct chassis_method_options on_the_loop[] = {
        {.method = "EmptyCall", .never_blocks = true}, {.method = NULL}};
    static struct chassis_service_type type;
    struct chassis_service service = test_service();
    type = *service.type;
    type.methods = methods;
    type.n_methods = 0;
    for (size_t i = 0; i < service.type->n_methods; i++) {
        enum chassis_method_kind kind = service.type->methods[i].method->kind;
        if (kind == CHASSIS_UNARY || kind == CHASSIS_CLIENT_STREAM) {
            methods[type.n_methods++] = service.type->methods[i];
        }
    }
    service.type = &type;
    service.options = on_the_loop;
    chassis_log_set_level("", CHASSIS_LOG_OFF);
    int rc = chassis_os_pool_start("worker", 1, &workers);
    CHASSIS_ASSERT(rc == 0);
    const struct chassis_server_options limits = {.workers = chassis_os_pool_executor(workers)};
    rc = chassis_server_new(&limits, &server, NULL);
    rc = rc == 0 ? chassis_server_add(server, service, NULL) : rc;
    rc = rc == 0 ? chassis_server_start(server, NULL) : rc;
    const struct chassis_http_options options = {
        .address = "127.0.0.1:0", .server = server, .routes = routes, .n_routes = n_routes};
    rc = rc == 0 ? chassis_http_start(&options, &http, NULL) : rc;
    CHASSIS_ASSERT(rc == 0);
    atexit(stop);
}

static void await_no_calls(void)
{
    for (unsigned ms = 0; chassis_server_calls_in_flight(server) != 0; ms++) {
        CHASSIS_ASSERT(ms < 60000);
        poll(NULL, 0, 1);
    }
}

#endif
