/* Threads, listening sockets and shell commands. */
#ifndef TESTS_LIB_SYSTEM_H
#define TESTS_LIB_SYSTEM_H

#include <arpa/inet.h>
#include <pthread.h>
#include <sys/socket.h>

#include "test.h"

struct test_threads {
    unsigned n;
    pthread_t ids[32];
};

/* Thread i gets element i of `array`. With an `element_size` of 0 all get the same pointer. */
static inline struct test_threads test_spawn(unsigned n, void *(*run)(void *), void *array,
                                             size_t element_size)
{
    struct test_threads started = {.n = n};
    assert_true(n <= TEST_COUNT(started.ids));
    for (unsigned i = 0; i < n; i++) {
        void *data = element_size != 0 ? (char *)array + i * element_size : array;
        assert_ok(pthread_create(&started.ids[i], NULL, run, data));
    }
    return started;
}

static inline void test_join(struct test_threads started)
{
    for (unsigned i = 0; i < started.n; i++) {
        assert_ok(pthread_join(started.ids[i], NULL));
    }
}

/* Listens on a free loopback port. */
static inline int test_listen(int backlog, struct sockaddr_in *ret_address)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    socklen_t len = sizeof *ret_address;
    *ret_address =
        (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    assert_ok(bind(fd, (struct sockaddr *)ret_address, len));
    assert_ok(listen(fd, backlog));
    assert_ok(getsockname(fd, (struct sockaddr *)ret_address, &len));
    return fd;
}

/* A formatted command that must succeed in test_dir(). */
#define assert_shell(...)                                                                          \
    assert_ok(test_shell("cd '%s' && { %s; } 2>/dev/null", test_dir(), test_printf(__VA_ARGS__)))

#endif
