#include "tunnel.h"

#include "test.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

enum { CONNECTIONS = 256, LOOK_MS = 5 };

static struct sockaddr_in local(unsigned port)
{
    return (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons((uint16_t)port),
                                .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static int new_socket(void)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_true(fd >= 0);
    return fd;
}

/* False: one side is closed. */
static bool forward(int from, int to)
{
    char bytes[16384];
    ssize_t n = recv(from, bytes, sizeof bytes, 0);
    return n > 0 && send(to, bytes, (size_t)n, MSG_NOSIGNAL) == n;
}

static void connect_one(struct tunnel *t, struct pollfd pair[2])
{
    struct sockaddr_in at = local(t->to);
    pair[0] = (struct pollfd){.fd = accept(t->listener, NULL, NULL), .events = POLLIN};
    pair[1] = (struct pollfd){.fd = new_socket(), .events = POLLIN};
    if (connect(pair[1].fd, (struct sockaddr *)&at, sizeof at) != 0) {
        close(pair[0].fd);
        close(pair[1].fd);
        pair[0].fd = pair[1].fd = -1;
    }
}

static void *tunnel_main(void *data)
{
    struct tunnel *t = data;
    struct pollfd fds[2 * CONNECTIONS + 1];
    unsigned n = 0;
    while (!atomic_load(&t->stop)) {
        unsigned broken = atomic_load(&t->broken);
        fds[2 * n] =
            (struct pollfd){.fd = atomic_load(&t->held) ? -1 : t->listener, .events = POLLIN};
        poll(fds + 2 * broken, 2 * (n - broken) + 1, LOOK_MS);
        for (unsigned i = 2 * broken; i < 2 * n; i++) {
            bool readable = fds[i].fd >= 0 && fds[i].revents != 0;
            if (readable && i % 2 == 0) {
                atomic_fetch_add(&t->sent, 1);
            }
            if (readable && !forward(fds[i].fd, fds[i ^ 1].fd)) {
                close(fds[i].fd);
                close(fds[i ^ 1].fd);
                fds[i].fd = fds[i ^ 1].fd = -1;
            }
        }
        if (fds[2 * n].revents != 0 && !atomic_load(&t->held)) {
            assert_true(n < CONNECTIONS);
            connect_one(t, &fds[2 * n++]);
            atomic_store(&t->connections, n);
        }
    }
    for (unsigned i = 0; i < 2 * n; i++) {
        if (fds[i].fd >= 0) {
            close(fds[i].fd);
        }
    }
    return NULL;
}

void tunnel_start(struct tunnel *t, unsigned to_port)
{
    struct sockaddr_in at = local(0);
    socklen_t len = sizeof at;
    *t = (struct tunnel){.to = to_port, .listener = new_socket()};
    assert_int_equal(bind(t->listener, (struct sockaddr *)&at, sizeof at), 0);
    assert_int_equal(listen(t->listener, CONNECTIONS), 0);
    assert_int_equal(getsockname(t->listener, (struct sockaddr *)&at, &len), 0);
    t->port = ntohs(at.sin_port);
    assert_int_equal(pthread_create(&t->thread, NULL, tunnel_main, t), 0);
}

void tunnel_break(struct tunnel *t)
{
    atomic_store(&t->broken, atomic_load(&t->connections));
}

void tunnel_stop(struct tunnel *t)
{
    atomic_store(&t->stop, true);
    pthread_join(t->thread, NULL);
    close(t->listener);
}
