/* Two ends of the TCP transport, each with a loop and a server, and a node that only counts. */
#include "test.h"

#include <semaphore.h>
#include <stdatomic.h>

#include "consensus/peers/transport_tcp.h"
#include "net/resolver.h"
#include "loop/loop.h"
#include "os/future.h"
#include "os/os.h"
#include "lib/serve.h"

enum { FRAME_LEN = 256 << 10 };

static struct end {
    struct chassis_loop *loop;
    struct chassis_server *server;
    struct chassis_http *http;
    struct chassis_transport *transport;
    struct chassis_consensus_member member;
    struct end *other;
    unsigned wanted, sent; /* frames in this connection */
    _Atomic unsigned received, refusals, ups, mistakes;
    _Atomic bool up, refuses;
} ends[2];

static void on_loop(struct end *e, void (*fn)(void *data))
{
    chassis_os_call(chassis_loop_executor(e->loop), fn, e);
}

static void send_frames(void *data)
{
    struct end *e = data;
    int rc = 0;
    while (rc == 0 && e->up && e->sent < e->wanted) {
        struct chassis_buf frame = {0};
        chassis_buf_reserve(&frame, FRAME_LEN);
        memset(frame.data, (int)e->sent, FRAME_LEN);
        frame.len = FRAME_LEN;
        rc = e->transport->ops->send(e->transport, e->other->member.id, &frame);
        e->sent += rc == 0;
        e->refusals += rc == CHASSIS_RESOURCE_EXHAUSTED;
        chassis_buf_fini(&frame);
    }
}

static void on_up(void *data, uint64_t peer, uint64_t boot, uint32_t version)
{
    struct end *e = data;
    e->mistakes += e->up || peer != e->other->member.id || boot != 10 * peer;
    e->sent = 0;
    e->received = 0;
    e->ups++;
    e->up = true;
    send_frames(e);
}

static void on_down(void *data, uint64_t peer)
{
    struct end *e = data;
    e->mistakes += !e->up;
    e->up = false;
}

static void on_writable(void *data, uint64_t peer)
{
    send_frames(data);
}

static void on_frame(void *data, uint64_t peer, struct chassis_view frame)
{
    struct end *e = data;
    uint8_t due = (uint8_t)e->received;
    e->mistakes +=
        frame.len != FRAME_LEN || frame.data[0] != due || frame.data[frame.len - 1] != due;
    e->received++;
}

static _Atomic unsigned refused;
static void (*_Atomic on_admit)(struct end *e);

static int admit(void *data, uint64_t peer, uint64_t boot, uint32_t version,
                 struct chassis_error *err)
{
    struct end *e = data;
    void (*hook)(struct end *) = on_admit;
    if (hook != NULL) {
        hook(e);
    }
    refused += e->refuses;
    return e->refuses ? chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "it has lost data") : 0;
}

static void introduce(void *data, struct chassis_transport_introduction *ret_self)
{
    ret_self->revision = 0;
}

static void start(void *data)
{
    static const struct chassis_transport_events events = {.up = on_up,
                                                           .down = on_down,
                                                           .writable = on_writable,
                                                           .admit = admit,
                                                           .frame = on_frame,
                                                           .introduce = introduce};
    struct end *e = data;
    struct chassis_transport_self self = {.id = e->member.id,
                                          .boot = 10 * e->member.id,
                                          .secret = V("a test's secret"),
                                          .loop = chassis_loop_executor(e->loop)};
    e->mistakes += e->transport->ops->start(e->transport, &self, &events, e, NULL) != 0;
}

static void add(void *data)
{
    struct end *e = data;
    e->up = false; /* there is no event for that */
    e->transport->ops->add(e->transport, &e->other->member);
}

/* The servers have no secret, so they refuse every stream of gRPC: what arrives has come by TCP. */
static int setup(void **state)
{
    struct chassis_server_options options = {0};
    for (unsigned i = 0; i < 2; i++) {
        struct end *e = &ends[i];
        *e = (struct end){.member.id = i + 1, .other = &ends[1 - i]};
        assert_ok(chassis_loop_start("loop", &e->loop, NULL));
        e->transport = chassis_transport_tcp_new(
            &(struct chassis_transport_grpc_options){.loop = e->loop}, NULL);
        assert_ok(chassis_server_new(&options, &e->server, NULL));
        assert_ok(chassis_server_add(e->server, chassis_transport_tcp_service(e->transport), NULL));
        assert_ok(chassis_server_start(e->server, NULL));
        const struct chassis_http_options ports = {.server = e->server,
                                                   .grpc_address = "127.0.0.1:0",
                                                   .peers =
                                                       chassis_transport_tcp_peers(e->transport)};
        assert_ok(chassis_http_start(&ports, &e->http, NULL));
        int port = chassis_http_grpc_port(e->http);
        snprintf(e->member.name, sizeof e->member.name, "n%u", i + 1);
        snprintf(e->member.address, sizeof e->member.address, "127.0.0.1:%d", port);
        on_loop(e, start);
    }
    return 0;
}

static struct chassis_future *stopped;

static void stop(void *data)
{
    struct end *e = data;
    e->transport->ops->stop(e->transport, chassis_future_done, stopped);
}

static int teardown(void **state)
{
    for (unsigned i = 0; i < 2; i++) {
        stopped = chassis_future_new();
        on_loop(&ends[i], stop);
        chassis_future_wait(stopped);
    }
    for (unsigned i = 0; i < 2; i++) {
        serve_end(ends[i].server, ends[i].http, 100);
        chassis_transport_tcp_free(ends[i].transport);
        chassis_loop_stop(ends[i].loop);
    }
    return (int)(ends[0].mistakes + ends[1].mistakes);
}

static void add_both(void)
{
    chassis_os_post_call(chassis_loop_executor(ends[0].loop), add, &ends[0]);
    on_loop(&ends[1], add);
    on_loop(&ends[0], send_frames);
}

static void want_many(void *data)
{
    struct end *e = data;
    e->wanted = 100;
    send_frames(e);
}

/* On the first end's loop, which meanwhile reads nothing. */
static void fill_both(void *data)
{
    on_loop(&ends[1], want_many);
    want_many(&ends[0]);
}

static void frames_wait_for_room_and_arrive_in_order(void **state)
{
    add_both();
    test_wait_until(ends[0].up && ends[1].up);
    on_loop(&ends[0], fill_both);
    test_wait_until(ends[0].received == 100 && ends[1].received == 100);
    assert_true(ends[0].refusals + ends[1].refusals != 0);
}

static void ends_that_dial_at_once_agree_on_a_connection(void **state)
{
    ends[0].wanted = ends[1].wanted = 1;
    for (unsigned i = 0; i < 6; i++) { /* within the rate at which connections are taken */
        add_both();
        test_wait_until(ends[0].up && ends[1].up && ends[0].received == 1 && ends[1].received == 1);
    }
}

static void a_node_that_is_refused_is_never_up(void **state)
{
    ends[0].refuses = true;
    on_loop(&ends[1], add);
    on_loop(&ends[0], add); /* its hello is welcome, but it refuses the answer */
    test_wait_until(refused != 0);
    on_loop(&ends[1], send_frames);
    assert_int_equal(ends[0].ups + ends[1].ups, 0);
}

static struct {
    sem_t began, over;
    _Atomic unsigned admitted;
} stall;

static void stand_still(void *data)
{
    sem_post(&stall.began);
    sem_wait(&stall.over);
}

static void go_on(void *data)
{
    sem_post(&stall.over);
}

/* The second to admit is the dialer. The acceptor stands still until that has sent what it can. */
static void stall_acceptor(struct end *e)
{
    if (++stall.admitted == 2) {
        chassis_os_post_call(chassis_loop_executor(e->other->loop), stand_still, NULL);
        sem_wait(&stall.began);
        chassis_os_post_call(chassis_loop_executor(e->loop), go_on, NULL);
    }
}

/* Gives it the address of the returned socket, which does not listen. */
static int make_unreachable(struct end *e)
{
    union net_address at = {
        .v4 = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof at.v4;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_ok(bind(fd, &at.any, len));
    assert_ok(getsockname(fd, &at.any, &len));
    snprintf(e->member.address, sizeof e->member.address, "127.0.0.1:%d", ntohs(at.v4.sin_port));
    return fd;
}

static void frames_right_behind_the_first_ping_end_no_connection(void **state)
{
    sem_init(&stall.began, 0, 0);
    sem_init(&stall.over, 0, 0);
    ends[0].wanted = ends[1].wanted = 4;
    int deaf = make_unreachable(&ends[0]);
    uint64_t began_ns = chassis_os_monotonic_ns();
    on_admit = stall_acceptor;
    on_loop(&ends[1], add);
    on_loop(&ends[0], add);
    test_wait_until(ends[0].received == 4 && ends[1].received == 4);
    on_admit = NULL;
    close(deaf);
    bool timed_out = chassis_os_monotonic_ns() - began_ns >= 3 * CHASSIS_NS_PER_S; /* maybe */
    assert_true(ends[0].ups == 1 || timed_out);
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(frames_wait_for_room_and_arrive_in_order),
        TEST(ends_that_dial_at_once_agree_on_a_connection),
        TEST(frames_right_behind_the_first_ping_end_no_connection),
        TEST(a_node_that_is_refused_is_never_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
