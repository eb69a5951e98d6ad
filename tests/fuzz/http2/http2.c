/* What a stranger can send on a connection of HTTP/2 after its preface. Afterwards no call may be left.
 * The same bytes are also read as a ClientHello, a compressed message and gRPC-Web's text. */
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "http/protocols/gzip.h"
#include "http/http2/http2.h"
#include "../../lib/adopt.h"
#include "net/first_bytes.h"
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

static void stop(void)
{
    chassis_server_drain(server, 0);
    chassis_http_stop(http);
    chassis_server_free(server);
    chassis_os_pool_stop(workers);
}

/* Without the methods that pause as long as the request says. */
static void start(void)
{
    static const struct chassis_http_route route = {.method = "PUT",
                                                    .path = "/up",
                                                    .open = open_upload,
                                                    .piece = send_back,
                                                    .end = chassis_call_finish};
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
        .address = "127.0.0.1:0", .server = server, .routes = &route, .n_routes = 1};
    rc = rc == 0 ? chassis_http_start(&options, &http, NULL) : rc;
    CHASSIS_ASSERT(rc == 0);
    atexit(stop);
}

static void read_as_text(struct chassis_view input)
{
    struct chassis_buf out = {0};
    struct chassis_error err;
    uint64_t ns;
    net_protocol_of(input, true);
    net_protocol_of(input, false);
    CHASSIS_ASSERT(http_inflate(input, 1000, &out, &err) != 0 || out.len <= 1000);
    chassis_buf_clear(&out);
    chassis_buf_append_view(&out, input);
    http_accepts_gzip((const char *)out.data);
    http_grpc_parse_timeout((const char *)out.data, &ns);
    CHASSIS_ASSERT(!http_grpc_web_decode(&out) || out.len <= input.len);
    chassis_buf_fini(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0";
    char answer[4096];
    int fds[2];
    if (server == NULL) {
        start();
    }
    read_as_text(chassis_view(data, size));
    int rc = socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds);
    CHASSIS_ASSERT(rc == 0);
    send(fds[0], preface, sizeof preface - 1, MSG_NOSIGNAL);
    send(fds[0], data, size, MSG_NOSIGNAL);
    adopt_socket(http, fds[1], "127.0.0.1");
    struct pollfd readable = {.fd = fds[0], .events = POLLIN};
    do { /* after the first answer, which follows the first steps */
        CHASSIS_ASSERT(poll(&readable, 1, 60000) == 1);
        shutdown(fds[0], SHUT_WR);
    } while (recv(fds[0], answer, sizeof answer, 0) > 0);
    close(fds[0]);
    for (unsigned ms = 0; chassis_server_calls_in_flight(server) != 0; ms++) {
        CHASSIS_ASSERT(ms < 60000);
        poll(NULL, 0, 1);
    }
    return 0;
}
