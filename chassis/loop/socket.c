/* Sockets have an epoll set of their own, which also holds the eventfd and libuv's set. So one
 * system call waits and tells what is ready. Events name descriptors, not structs: another thread
 * may run the loop between the wait and the reports. */
#include "loop/socket.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "loop/internal.h"

static int control(int epoll_fd, int operation, int fd, uint32_t events)
{
    struct epoll_event event = {.events = events, .data.fd = fd};
    return epoll_ctl(epoll_fd, operation, fd, &event) == 0 ? 0 : -errno;
}

static int open_set(struct chassis_loop *loop)
{
    int fd = epoll_create1(EPOLL_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    int rc = control(fd, EPOLL_CTL_ADD, loop->wake_fd, EPOLLIN | EPOLLET); /* need not be read */
    rc = rc != 0 ? rc : control(fd, EPOLL_CTL_ADD, uv_backend_fd(&loop->uv), EPOLLIN);
    if (rc != 0) {
        close(fd);
        return rc;
    }
    loop->epoll_fd = fd;
    loop_wake(loop); /* its thread may be waiting without the set */
    return 0;
}

static void make_room(struct chassis_loop *loop, size_t fd)
{
    if (fd >= loop->n_sockets) {
        size_t n = 2 * fd + 1, size = sizeof(struct chassis_socket *);
        loop->sockets = chassis_base_realloc(loop->sockets, n * size);
        memset(loop->sockets + loop->n_sockets, 0, (n - loop->n_sockets) * size);
        loop->n_sockets = n;
    }
}

/* In a shared loop an event would wake every thread until one has dealt with it. So it is reported once,
 * and again after that iteration unless the owner has read all. The end of the input must be asked for:
 * a read that has taken the last bytes does not show it. */
static uint32_t to_epoll(const struct chassis_loop *loop, unsigned events)
{
    uint32_t once = (uint32_t)EPOLLET | ((events & CHASSIS_SOCKET_READ) != 0 ? EPOLLRDHUP : 0U);
    return (loop_is_shared(loop) ? once : 0U) |
           ((events & CHASSIS_SOCKET_READ) != 0 ? EPOLLIN : 0U) |
           ((events & CHASSIS_SOCKET_WRITE) != 0 ? EPOLLOUT : 0U) |
           ((events & CHASSIS_SOCKET_ENDED) != 0 ? EPOLLRDHUP : 0U) |
           ((events & CHASSIS_SOCKET_CHANGES) != 0 ? (uint32_t)EPOLLET : 0U);
}

/* poll has the same bits. */
static unsigned from_epoll(uint32_t events)
{
    if ((events & (EPOLLERR | EPOLLHUP)) != 0) {
        return CHASSIS_SOCKET_READ | CHASSIS_SOCKET_WRITE | CHASSIS_SOCKET_ENDED |
               CHASSIS_SOCKET_FAILED;
    }
    return ((events & EPOLLIN) != 0 ? CHASSIS_SOCKET_READ : 0U) |
           ((events & EPOLLOUT) != 0 ? CHASSIS_SOCKET_WRITE : 0U) |
           ((events & EPOLLRDHUP) != 0 ? CHASSIS_SOCKET_ENDED : 0U);
}

unsigned chassis_socket_poll(int fd)
{
    struct pollfd p = {.fd = fd, .events = POLLIN | POLLOUT | POLLRDHUP};
    return poll(&p, 1, 0) > 0 ? from_epoll((uint16_t)p.revents) : 0;
}

int chassis_socket_watch(struct chassis_loop *loop, struct chassis_socket *socket, unsigned events)
{
    CHASSIS_ASSERT(chassis_is_current(&loop->executor));
    if (events == socket->watched) {
        return 0;
    }
    int operation = socket->watched == 0 ? EPOLL_CTL_ADD
                    : events == 0        ? EPOLL_CTL_DEL
                                         : EPOLL_CTL_MOD;
    int rc = loop->epoll_fd < 0 ? open_set(loop) : 0;
    rc = rc != 0 ? rc : control(loop->epoll_fd, operation, socket->fd, to_epoll(loop, events));
    if (rc != 0) {
        CHASSIS_ASSERT(operation == EPOLL_CTL_ADD);
        return rc;
    }
    make_room(loop, (size_t)socket->fd);
    loop->sockets[socket->fd] = events != 0 ? socket : NULL;
    socket->watched = events;
    return 0;
}

static struct chassis_socket *find_socket(const struct chassis_loop *loop, int fd)
{
    return (size_t)fd < loop->n_sockets ? loop->sockets[fd] : NULL;
}

void loop_socket_report(struct chassis_loop *loop, const struct epoll_event *event)
{
    struct chassis_socket *socket = find_socket(loop, event->data.fd);
    unsigned events = from_epoll(event->events);
    if (socket != NULL && (events & socket->watched) != 0) {
        socket->is_drained = false;
        socket->ready(socket, events & socket->watched);
    }
}

/* The kernel then looks at the socket anew. */
static void watch_again(const struct chassis_loop *loop, const struct chassis_socket *socket)
{
    if (socket != NULL && (socket->watched & CHASSIS_SOCKET_CHANGES) == 0) {
        (void)control(loop->epoll_fd, EPOLL_CTL_MOD, socket->fd, to_epoll(loop, socket->watched));
    }
}

void loop_sockets_share(struct chassis_loop *loop)
{
    for (size_t fd = 0; fd < loop->n_sockets; fd++) {
        watch_again(loop, loop->sockets[fd]);
    }
}

void loop_sockets_report_again(struct chassis_loop *loop, const struct epoll_event *events, int n)
{
    for (int i = 0; loop_is_shared(loop) && i < n; i++) {
        const struct chassis_socket *socket = find_socket(loop, events[i].data.fd);
        if (socket != NULL && !(socket->is_drained && events[i].events == EPOLLIN)) {
            watch_again(loop, socket);
        }
    }
}
