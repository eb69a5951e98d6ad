#undef _TIME_BITS /* it would rename sendmsg, and gRPC would not call ours */
#include "rpc/socket/coalesce.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "rpc/socket/window.h"

enum {
    SOCKETS_MAX = 64,
    WRITES_MAX = 64, /* then flush, so that the client can start reading */
};

static _Thread_local struct {
    bool on;
    unsigned writes;
    unsigned n;
    int sockets[SOCKETS_MAX]; /* with unsent data */
} batch;

static void send_waiting(void)
{
    for (unsigned i = 0; i < batch.n; i++) {
        int on = 1; /* already on; setting it again flushes */
        (void)setsockopt(batch.sockets[i], IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    }
    batch.n = batch.writes = 0;
}

void rpc_coalesce_begin(void)
{
    batch.on = true;
}

void rpc_coalesce_last(void)
{
    batch.on = false;
}

void rpc_coalesce_end(void)
{
    batch.on = false;
    send_waiting();
}

static int *find(int fd)
{
    for (unsigned i = batch.n; i-- > 0;) {
        if (batch.sockets[i] == fd) {
            return &batch.sockets[i];
        }
    }
    return NULL;
}

/* Records the socket for the flush. False if the list is full. */
static bool may_wait(int fd)
{
    if (find(fd) == NULL) {
        if (batch.n == SOCKETS_MAX) {
            return false;
        }
        batch.sockets[batch.n++] = fd;
    }
    return true;
}

/* A handler may send a datagram. With MSG_MORE it would be joined to the next one, and TCP_NODELAY
 * would not flush it. */
static bool is_like_grpc(const struct msghdr *message, int flags)
{
    return message->msg_name == NULL && (flags & MSG_NOSIGNAL) != 0;
}

/* Replaces libc's for the whole process, including gRPC. Outside an iteration it delays only window
 * updates (window.h). */
ssize_t sendmsg(int fd, const struct msghdr *message, int flags)
{
    int *waits;
    bool release = rpc_window_hold(fd, message);
    if (batch.on && ++batch.writes >= WRITES_MAX) {
        send_waiting();
    }
    if (batch.on && is_like_grpc(message, flags) && may_wait(fd)) {
        flags |= MSG_MORE;
    } else if (batch.n != 0 && (waits = find(fd)) != NULL) {
        *waits = batch.sockets[--batch.n]; /* this write flushes the socket */
    }
    ssize_t n = syscall(SYS_sendmsg, fd, message, flags);
    if (release) {
        rpc_window_release(fd);
    }
    return n;
}
