#include "rpc/socket/divert.h"

#include <poll.h>
#include <pthread.h>
#include <stdint.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "base/host_port.h"
#include "os/os.h"

enum { EXPECT_MS = 5000, WAIT_MS = 50, PATIENCE_MS = 250 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct rpc_diversion *_Atomic diversions; /* changed under the lock */
static _Atomic uint64_t expects_until_ns;        /* the latest of all diversions */

/* 0 if the socket is not of IP. */
static int port_of(int fd)
{
    struct sockaddr_storage room = {0};
    socklen_t len = sizeof room;
    (void)getsockname(fd, (struct sockaddr *)&room, &len);
    return host_port_of_socket((struct sockaddr *)&room).port;
}

/* Under the lock. */
static struct rpc_diversion *diversion_at(int port)
{
    struct rpc_diversion *d = diversions;
    while (d != NULL && (d->port != port || port == 0)) {
        d = d->next;
    }
    return d;
}

void rpc_divert_expect(struct rpc_diversion *diversion)
{
    pthread_mutex_lock(&lock);
    expects_until_ns = chassis_os_monotonic_ns() + EXPECT_MS * CHASSIS_NS_PER_MS;
    diversion->expects_until_ns = expects_until_ns;
    diversion->patience_ns = PATIENCE_MS * CHASSIS_NS_PER_MS;
    pthread_mutex_unlock(&lock);
}

/* Takes `spent_ns` from the port's patience, and returns the rest. */
static uint64_t patience_left_ns(int port, uint64_t spent_ns)
{
    uint64_t left_ns = 0;
    pthread_mutex_lock(&lock);
    struct rpc_diversion *d = diversion_at(port);
    if (d != NULL && chassis_os_monotonic_ns() < d->expects_until_ns) {
        d->patience_ns -= MIN(spent_ns, d->patience_ns);
        left_ns = d->patience_ns;
    }
    pthread_mutex_unlock(&lock);
    return left_ns;
}

void rpc_divert_wait(int fd)
{
    uint64_t began_ns = chassis_os_monotonic_ns();
    if (began_ns >= expects_until_ns) {
        return;
    }
    int port = port_of(fd);
    uint64_t left_ms = patience_left_ns(port, 0) / CHASSIS_NS_PER_MS;
    if (left_ms != 0) {
        (void)poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, (int)MIN(left_ms, WAIT_MS));
        (void)patience_left_ns(port, chassis_os_monotonic_ns() - began_ns);
    }
}

bool rpc_divert(int fd)
{
    uint8_t first = 0;
    if (diversions == NULL || recv(fd, &first, 1, MSG_PEEK | MSG_DONTWAIT) != 1 ||
        first != RPC_DIVERT_BYTE) {
        return false;
    }
    int port = port_of(fd);
    pthread_mutex_lock(&lock);
    struct rpc_diversion *d = diversion_at(port);
    if (d != NULL) {
        d->take(d, fd);
    }
    pthread_mutex_unlock(&lock);
    return d != NULL;
}

void rpc_divert_add(struct rpc_diversion *diversion)
{
    pthread_mutex_lock(&lock);
    diversion->next = diversions;
    diversions = diversion;
    pthread_mutex_unlock(&lock);
}

void rpc_divert_remove(struct rpc_diversion *diversion)
{
    pthread_mutex_lock(&lock);
    if (diversions == diversion) {
        diversions = diversion->next;
    }
    for (struct rpc_diversion *d = diversions; d != NULL; d = d->next) {
        if (d->next == diversion) {
            d->next = diversion->next;
        }
    }
    pthread_mutex_unlock(&lock);
}
