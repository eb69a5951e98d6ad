/* The input as the calls of a bundle for a running server, and as the pieces that a client reads. */
#include <sys/param.h>

#include "lib/fuzzed_server.h"
#include "rpc/bundle.h"

enum { DATA = 0, HEADERS = 1, SETTINGS = 4, END_HEADERS = 4, FRAME_BYTES = 16000 };

static void read_as_pieces(struct chassis_view input)
{
    struct rpc_bundle_answer answers[RPC_BUNDLE_CALLS_MAX] = {0};
    struct chassis_reader r = chassis_reader(input);
    struct rpc_bundle_piece piece;
    struct chassis_view name, value;
    while (rpc_bundle_read_piece(&r, &piece) && piece.size <= 1 << 20) {
        struct rpc_bundle_answer *a = &answers[piece.index];
        if (!rpc_bundle_add_piece(a, &piece) || !a->is_whole) {
            continue;
        }
        CHASSIS_ASSERT(a->message.data + a->message.len == a->bytes.data + a->bytes.len);
        CHASSIS_ASSERT(a->head.fields.data + a->head.fields.len == a->message.data);
        for (size_t i = 0; rpc_bundle_find_field(a->head.fields, i % 2, i / 2, &name, &value);
             i++) {
            CHASSIS_ASSERT(value.data + value.len <= a->message.data);
        }
    }
    for (size_t i = 0; i < RPC_BUNDLE_CALLS_MAX; i++) {
        chassis_buf_fini(&answers[i].bytes);
    }
}

static void add_frame(struct chassis_buf *out, uint8_t type, struct chassis_view payload)
{
    uint8_t head[9] = {0};
    chassis_put_be32(head, (uint32_t)payload.len << 8 | type);
    head[4] = type == HEADERS ? END_HEADERS : 0;
    head[8] = type != SETTINGS;
    chassis_buf_append(out, head, sizeof head);
    chassis_buf_append_view(out, payload);
}

static void add_message(struct chassis_buf *out, struct chassis_view message)
{
    uint8_t envelope[5] = {0};
    chassis_put_be32(envelope + 1, (uint32_t)message.len);
    add_frame(out, DATA, chassis_view(envelope, sizeof envelope));
    add_frame(out, DATA, message);
}

static void add_opening(struct chassis_buf *out)
{
    static const char *const fields[] = {":method",
                                         "POST",
                                         ":scheme",
                                         "http",
                                         ":authority",
                                         "a",
                                         ":path",
                                         RPC_BUNDLE_PATH,
                                         RPC_BUNDLE_HEADER,
                                         "1",
                                         "grpc-accept-encoding",
                                         "gzip",
                                         "content-type",
                                         "application/grpc"};
    struct chassis_buf block = {0};
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) {
        if (i % 2 == 0) {
            chassis_buf_append_byte(&block, 0); /* a literal of HPACK */
        }
        chassis_buf_append_block(&block, chassis_view_str(fields[i]));
    }
    chassis_buf_append_str(out, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    add_frame(out, SETTINGS, chassis_view("\xfe\x03\0\0\0\1", 6)); /* as gRPC's core sends */
    add_frame(out, HEADERS, chassis_buf_view(&block));
    chassis_buf_fini(&block);
}

/* After the server's first bytes, the input's last four cancel some calls. */
static void send_as_bundle(struct chassis_view input)
{
    struct chassis_buf first = {0}, later = {0};
    char answer[4096];
    int fds[2];
    int rc = socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds);
    CHASSIS_ASSERT(rc == 0);
    add_opening(&first);
    add_message(&first, input);
    if (input.len >= 4) {
        add_message(&later, chassis_view(input.data + input.len - 4, 4));
    }
    send(fds[0], first.data, first.len, MSG_NOSIGNAL);
    adopt_socket(http, fds[1], "127.0.0.1");
    struct pollfd readable = {.fd = fds[0], .events = POLLIN};
    do {
        CHASSIS_ASSERT(poll(&readable, 1, 60000) == 1);
        send(fds[0], later.data, later.len, MSG_NOSIGNAL);
        shutdown(fds[0], SHUT_WR);
    } while (recv(fds[0], answer, sizeof answer, 0) > 0);
    close(fds[0]);
    await_no_calls();
    chassis_buf_fini(&first);
    chassis_buf_fini(&later);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (server == NULL) {
        start(&upload_route, 1);
    }
    read_as_pieces(chassis_view(data, size));
    send_as_bundle(chassis_view(data, MIN(size, FRAME_BYTES)));
    return 0;
}
