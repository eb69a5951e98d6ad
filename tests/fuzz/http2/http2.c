/* What a stranger can send on a connection of HTTP/2 after its preface. Afterwards no call may be left.
 * The same bytes are also read as a compressed message and gRPC-Web's text. */
#include "http/protocols/gzip.h"
#include "lib/fuzzed_server.h"

static void read_as_text(struct chassis_view input)
{
    struct chassis_buf out = {0};
    struct chassis_error err;
    uint64_t ns;
    net_protocol_of(input);
    CHASSIS_ASSERT(http_inflate(input, 1000, &out, &err) != 0 || out.len <= 1000);
    chassis_buf_clear(&out);
    chassis_buf_append_view(&out, input);
    http_accepts_gzip((const char *)out.data);
    http_grpc_parse_timeout((const char *)out.data, &ns);
    CHASSIS_ASSERT(!http_grpc_web_decode(&out) || out.len <= input.len);
    chassis_buf_fini(&out);
}

static void send_frames(const uint8_t *data, size_t size, const char *from)
{
    static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0";
    char answer[4096];
    int fds[2];
    int rc = socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds);
    CHASSIS_ASSERT(rc == 0);
    send(fds[0], preface, sizeof preface - 1, MSG_NOSIGNAL);
    send(fds[0], data, size, MSG_NOSIGNAL);
    adopt_socket(http, fds[1], from);
    struct pollfd readable = {.fd = fds[0], .events = POLLIN};
    do { /* after the first answer, which follows the first steps */
        CHASSIS_ASSERT(poll(&readable, 1, 60000) == 1);
        shutdown(fds[0], SHUT_WR);
    } while (recv(fds[0], answer, sizeof answer, 0) > 0);
    close(fds[0]);
    await_no_calls();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (server == NULL) {
        start(&upload_route, 1);
    }
    read_as_text(chassis_view(data, size));
    send_frames(data, size, "127.0.0.1");
    send_frames(data, size, NULL); /* on a Unix socket, the checks of messages are our own */
    return 0;
}
