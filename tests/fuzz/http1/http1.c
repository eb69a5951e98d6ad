/* What a stranger can send on a connection of HTTP/1.1. Afterwards the connection must end, and no call
 * may be left. Where requests end must not depend on how their bytes arrive. */
#include <sys/param.h>

#include "base/hash.h"
#include "http/forms/form.h"
#include "http/http1/request.h"
#include "lib/fuzzed_server.h"
#include "websocket/route.h"

static void join_topic(struct chassis_call *call, const struct chassis_http_request *request)
{
    chassis_websocket_subscribe(call, "all");
}

static void publish_message(struct chassis_call *call, struct chassis_websocket_message message)
{
    CHASSIS_ASSERT(chassis_websocket_publish("all", message) >= 0);
}

static void answer_form(struct chassis_call *call, const struct chassis_form *form)
{
    chassis_http_answer(call, 200, NULL, chassis_view_str(chassis_form_value(form, "a")));
}

static void start_with_routes(void)
{
    static const char *const protocols[] = {"chat", NULL};
    static struct chassis_arena arena;
    static struct chassis_http_route routes[3];
    const struct chassis_websocket_route live = {
        .path = "/live", .open = join_topic, .message = publish_message, .protocols = protocols};
    const struct chassis_form_route form = {.path = "/form", .handle = answer_form, .parts_max = 4};
    chassis_arena_init(&arena, NULL, 0, 0);
    routes[0] = upload_route;
    routes[1] = ws_make_http_route(&live, &arena);
    routes[2] = http_form_route(&form, &arena);
    start(routes, 3);
}

/* Appends the path and the body of the first request. Returns its length; 0 = it is refused or cut. */
static size_t read_request(uint8_t *bytes, size_t size, size_t step, struct chassis_buf *out)
{
    struct http1_lines lines = {0};
    struct http1_request *request = NULL;
    while (!lines.ended) {
        struct chassis_view in = chassis_view(bytes, MIN(lines.bytes + step, size));
        if (lines.bytes == size || http1_head_find(&lines, in, 4096).status != 0) {
            return 0;
        }
    }
    if (http1_request_new(&lines, bytes, &request).status != 0) {
        return 0;
    }
    size_t at = lines.bytes;
    bool good = true;
    chassis_buf_append_str(out, request->path);
    while (good && !request->whole) {
        struct chassis_view data = {0};
        size_t len = MIN(step, size - at);
        good = len != 0 && http1_request_read(request, bytes + at, &len, &data).status == 0;
        chassis_buf_append_view(out, data);
        at += len;
    }
    free(request);
    return good ? at : 0;
}

static void read_at_once_and_by_bytes(const uint8_t *data, size_t size)
{
    struct chassis_buf out[2] = {{0}};
    size_t len[2];
    for (unsigned i = 0; i < 2; i++) {
        uint8_t *copy = memcpy(chassis_base_alloc(size), data, size);
        len[i] = read_request(copy, size, i == 0 ? size : 1, &out[i]);
        free(copy);
    }
    CHASSIS_ASSERT(len[0] == len[1]);
    CHASSIS_ASSERT(len[0] == 0 ||
                   chassis_view_eq(chassis_buf_view(&out[0]), chassis_buf_view(&out[1])));
    chassis_buf_fini(&out[0]);
    chassis_buf_fini(&out[1]);
}

static int do_nothing(void *data)
{
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char answer[4096];
    int fds[2];
    if (server == NULL) {
        start_with_routes();
    }
    if (size == 0) {
        return 0;
    }
    read_at_once_and_by_bytes(data, size);
    uint64_t dice = chassis_fnv1a(data, size);
    size_t first = (size_t)(dice % size);
    bool reads = (dice >> 32) % 4 != 0;
    int rc = socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds);
    CHASSIS_ASSERT(rc == 0);
    setsockopt(fds[1], SOL_SOCKET, SO_SNDBUF, &(int){4096}, sizeof(int));
    send(fds[0], data, first, MSG_NOSIGNAL);
    adopt_socket_as(http, fds[1], "127.0.0.1", NET_HTTP1);
    chassis_loop_call(http->acceptor.loop, do_nothing, NULL); /* it has read the first part */
    send(fds[0], data + first, size - first, MSG_NOSIGNAL);
    shutdown(fds[0], SHUT_WR);
    /* A stream may last for ever, so a client that hears nothing for a while leaves. */
    struct pollfd readable = {.fd = fds[0], .events = POLLIN};
    ssize_t n = 1;
    for (bool begun = false; reads && n > 0 && poll(&readable, 1, 20) == 1; begun = true) {
        n = recv(fds[0], answer, sizeof answer, 0);
        CHASSIS_ASSERT(n <= 0 || begun || (n >= 9 && memcmp(answer, "HTTP/1.1 ", 9) == 0));
    }
    close(fds[0]);
    for (unsigned ms = 0; http->listeners[HTTP_PUBLIC_PORT].net.n_admitted != 0; ms++) {
        CHASSIS_ASSERT(ms < 20000); /* before any time limit */
        poll(NULL, 0, 1);
    }
    await_no_calls();
    return 0;
}
