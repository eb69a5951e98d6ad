/* Request bodies that a route gets in pieces, on workers, on the http thread and on the loop. */
#include "rig.h"

#include "base/hash.h"

enum { MIB = 1 << 20, PERIOD_MS = 1500 };

static struct {
    struct chassis_executor *loop;
    struct chassis_call *_Atomic held;
    atomic_uint bytes, ended, whole;
} world;
static uint8_t content[MIB];
static const char *const paths[] = {"/worker", "/queue", "/loop"};

struct sum {
    const char *mode;
    uint32_t crc;
};

static void on_end(struct chassis_call *call, void *data)
{
    world.ended++;
}

static void put_open(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct sum *sum = chassis_call_state(call);
    sum->mode = request->rest;
    chassis_call_on_end(call, on_end, NULL);
    if (strcmp(sum->mode, "denied") == 0) {
        chassis_call_fail(call, CHASSIS_PERMISSION_DENIED, "not you");
    }
}

static void put_piece(struct chassis_call *call, struct chassis_view piece)
{
    struct sum *sum = chassis_call_state(call);
    sum->crc = chassis_crc32c(sum->crc, piece.data, piece.len);
    world.bytes += (unsigned)piece.len;
    if (strcmp(sum->mode, "hold") == 0) {
        sum->mode = "";
        chassis_call_hold(call);
        world.held = call;
    } else if (strcmp(sum->mode, "full") == 0) {
        chassis_http_answer(call, 507, "text/plain", V("full"));
    }
}

static void put_end(struct chassis_call *call)
{
    struct sum *sum = chassis_call_state(call);
    world.whole++;
    chassis_http_begin_sized(call, 201, NULL, sizeof sum->crc);
    chassis_call_send_bytes(call, chassis_view(&sum->crc, sizeof sum->crc));
    chassis_call_finish(call);
}

#define ROUTE(...)                                                                                 \
    {                                                                                              \
        "PUT", __VA_ARGS__, .open = put_open, .piece = put_piece, .end = put_end,                  \
                            .state_bytes = sizeof(struct sum)                                      \
    }
static const struct chassis_http_route routes[] = {
    ROUTE("/worker"),
    ROUTE("/queue", .runs_on = CHASSIS_ON_QUEUE),
    ROUTE("/loop", .runs_on = CHASSIS_ON_LOOP),
    ROUTE("/small", .body_bytes_max = 10),
};

static int start(uint32_t period_ms)
{
    memset(&world, 0, sizeof world);
    assert_ok(chassis_os_thread_start("loop", &world.loop));
    struct chassis_server_options server = {.workers = rig_workers(), .loop = world.loop};
    assert_ok(chassis_server_new(&server, &rig.server, NULL));
    struct chassis_http_options options = {.routes = routes,
                                           .n_routes = TEST_COUNT(routes),
                                           .upload_timeout_ms = period_ms,
                                           .idle_timeout_ms = 600000};
    return rig_start(options);
}

static int patient(void **state)
{
    return start(600000);
}

static int impatient(void **state)
{
    return start(PERIOD_MS);
}

static int teardown(void **state)
{
    rig_stop(state);
    chassis_os_thread_stop(world.loop);
    return 0;
}

static int head(int fd, const char *path, const char *mode, const char *headers)
{
    fd = fd >= 0 ? fd : raw_connect(rig.port);
    dprintf(fd, "PUT %s/%s HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n", path, mode, headers);
    return fd;
}

static uint32_t send_content(int fd, size_t len, uint32_t crc)
{
    assert_int_equal(send(fd, content, len, MSG_NOSIGNAL), len);
    return chassis_crc32c(crc, content, len);
}

static void expect_sum(int fd, int status, uint32_t crc)
{
    struct raw_answer answer;
    raw_read_one(fd, &answer);
    assert_int_equal(answer.status, status);
    if (status == 201) {
        assert_memory_equal(answer.body.data, &crc, sizeof crc);
    }
    raw_free(&answer);
}

static void long_chunked_and_empty_bodies_arrive_on_one_connection(void **state)
{
    for (size_t i = 0; i < 3; i++) {
        int fd = head(-1, paths[i], "", "Content-Length: 6291456");
        uint32_t crc = 0;
        for (int n = 0; n < 6; n++) {
            crc = send_content(fd, MIB, crc);
        }
        expect_sum(fd, 201, crc);
        char room[100] = "";
        head(fd, paths[i], "", "Transfer-Encoding: chunked\r\nExpect: 100-continue");
        raw_read_until(fd, room, sizeof room, "100 Continue\r\n\r\n");
        crc = 0;
        for (size_t len = 1; len < 1000; len++) {
            dprintf(fd, "%zx\r\n", len);
            crc = send_content(fd, len, crc);
            dprintf(fd, "\r\n");
        }
        dprintf(fd, "0\r\n\r\n");
        expect_sum(fd, 201, crc);
        expect_sum(head(fd, paths[i], "", "Content-Length: 0"), 201, 0);
        close(fd);
    }
}

static void a_held_call_stops_the_sender_who_is_not_blamed_for_it(void **state)
{
    int fd = head(-1, "/queue", "hold", "Content-Length: 67108864");
    struct pollfd room = {.fd = fd, .events = POLLOUT};
    size_t left = (size_t)64 * MIB;
    uint32_t crc = 0;
    while (poll(&room, 1, 3 * PERIOD_MS) == 1 || world.held == NULL) {
        crc = send_content(fd, 4096, crc);
        left -= 4096;
        assert_true(left > (size_t)32 * MIB);
    }
    assert_in_range(world.bytes, 1, 256 * 1024);
    chassis_call_resume(world.held);
    for (; left != 0; left -= 4096) {
        crc = send_content(fd, 4096, crc);
    }
    expect_sum(fd, 201, crc);
    close(fd);
}

static void a_sender_below_the_minimum_rate_is_cut_off(void **state)
{
    int fd = head(-1, "/worker", "", "Content-Length: 100000000");
    struct pollfd answer = {.fd = fd, .events = POLLIN};
    for (int n = 0; n < 25; n++) { /* fast enough, for longer than a period */
        send_content(fd, 4096, 0);
        assert_int_equal(poll(&answer, 1, PERIOD_MS / 20), 0);
    }
    for (int n = 0; poll(&answer, 1, 50) == 0; n++) {
        assert_true(n < 600);
        send_content(fd, 1, 0);
    }
    expect_sum(fd, 408, 0);
    test_wait_until(world.ended == 1);
    close(fd);
}

static void a_refusal_arrives_before_the_end_of_the_body(void **state)
{
    for (size_t i = 0; i < 3; i++) {
        int fd = head(-1, paths[i], "denied", "Content-Length: 9\r\nExpect: 100-continue");
        expect_sum(fd, 403, 0);
        close(fd);
        fd = head(-1, paths[i], "denied", "Content-Length: 10000000000");
        expect_sum(fd, 403, 0);
        close(fd);
        fd = head(-1, paths[i], "full", "Content-Length: 10000000000");
        send_content(fd, MIB, 0);
        expect_sum(fd, 507, 0);
        close(fd);
    }
    int fd = head(-1, "/small", "", "Transfer-Encoding: chunked");
    dprintf(fd, "b\r\nhello world\r\n");
    expect_sum(fd, 413, 0);
    close(fd);
    test_wait_until(world.ended == 10);
    assert_int_equal(world.whole, 0);
}

static void a_body_that_breaks_off_is_never_whole(void **state)
{
    int fds[6];
    for (unsigned i = 0; i < 6; i++) {
        fds[i] = head(-1, paths[i % 3], "", "Content-Length: 100");
        send_content(fds[i], 10, 0);
    }
    test_wait_until(world.bytes == 60);
    for (unsigned i = 0; i < 3; i++) {
        send_content(fds[i], 10, 0);
        close(fds[i]);
    }
    test_wait_until(world.ended == 3);
    teardown(state); /* with the other three under way */
    assert_int_equal(world.ended, 6);
    assert_int_equal(world.whole, 0);
}

#define TEST(f, setup) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    for (size_t i = 0; i < MIB; i++) {
        content[i] = (uint8_t)(i % 251);
    }
    const struct CMUnitTest tests[] = {
        TEST(long_chunked_and_empty_bodies_arrive_on_one_connection, patient),
        TEST(a_held_call_stops_the_sender_who_is_not_blamed_for_it, impatient),
        TEST(a_sender_below_the_minimum_rate_is_cut_off, impatient),
        TEST(a_refusal_arrives_before_the_end_of_the_body, patient),
        cmocka_unit_test_setup(a_body_that_breaks_off_is_never_whole, patient),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
