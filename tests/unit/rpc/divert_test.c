/* Waiting for a peer's first byte. The test sees each poll. */
#include "test.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/system.h"
#include "rpc/socket/divert.h"

static int late_sender = -1; /* sends its first byte during the next wait */
static int waited_ms;

int __real_poll(struct pollfd *fds, nfds_t n, int timeout_ms);
int __wrap_poll(struct pollfd *fds, nfds_t n, int timeout_ms);

int __wrap_poll(struct pollfd *fds, nfds_t n, int timeout_ms)
{
    if (late_sender >= 0) {
        assert_int_equal(write(late_sender, &(uint8_t){RPC_DIVERT_BYTE}, 1), 1);
        return __real_poll(fds, n, 30000);
    }
    waited_ms += timeout_ms;
    return __real_poll(fds, n, timeout_ms);
}

static void take(struct rpc_diversion *diversion, int fd)
{
}

static void a_late_byte_is_awaited_only_while_a_peer_is_expected(void **state)
{
    struct sockaddr_in address;
    int listener = test_listen(0, &address), dialer = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(dialer, (struct sockaddr *)&address, sizeof address), 0);
    int fd = accept(listener, NULL, NULL);
    struct rpc_diversion diversion = {.port = ntohs(address.sin_port), .take = take};
    rpc_divert_add(&diversion);

    rpc_divert_wait(fd);
    assert_int_equal(waited_ms, 0);

    rpc_divert_expect(&diversion);
    for (unsigned i = 0; i < 10; i++) {
        rpc_divert_wait(fd);
    }
    assert_in_range(waited_ms, 50, 250);
    assert_false(rpc_divert(fd));

    late_sender = dialer;
    rpc_divert_expect(&diversion);
    rpc_divert_wait(fd);
    assert_true(rpc_divert(fd));

    rpc_divert_remove(&diversion);
    close(fd);
    close(dialer);
    close(listener);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_late_byte_is_awaited_only_while_a_peer_is_expected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
