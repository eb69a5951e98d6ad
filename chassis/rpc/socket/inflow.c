#undef _TIME_BITS /* it would rename recvmsg, and gRPC would not call ours */
#include "rpc/socket/inflow.h"

#include <arpa/inet.h>
#include <errno.h>
#include <grpc/support/alloc.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/host_port.h"
#include "os/os.h"
#include "rpc/client/channel.h"
#include "rpc/grpc_call.h"

enum {
    SOCKETS = 1 << 20, /* as many as os/files.h allows */
    BUCKETS = 256,
    SHARE = 4,              /* of the budget: open to all, and as much for permits */
    CONTROL_BYTES = 128,    /* shorter reads are not counted: pings would add up */
    SMALL_BYTES = 16 << 10, /* a connection may always send this much */
    IDLE_TICK_MS = 1000,
    TICK_MS = 250,     /* while some wait. Ticks are counted, so that our own delays are not */
    STALLED_TICKS = 8, /* without another SMALL_BYTES */
    WAIT_TICKS = 40,   /* in which no permit led to a message */
};

enum state {
    FOREIGN,  /* no connection of a gRPC port */
    ACCEPTED, /* not read yet */
    STREAMING,
    SMALL,
    CLOSED,
    LARGE, /* this one and those below are counted */
    WAITING,
    PERMITTED,
    STATES,
};

/* One for each descriptor, used again and never freed: readers hold no lock. */
struct rpc_connection {
    _Atomic enum state state;
    atomic_size_t bytes; /* since the last whole message */
    size_t counted;
    const struct rpc_listener *listener;
    struct chassis_list bucket, large;
    char peer_host[INET6_ADDRSTRLEN];
    uint16_t peer_port;
    int fd;
    uint32_t generation, streams, stalled_ticks, wait_ticks;
};

struct rpc_inflow {
    struct rpc_inflow *next;
    const struct rpc_grpc *grpc;
    struct chassis_timer timer;
    size_t budget, message_max, permits;
    atomic_size_t total;
    size_t bytes[STATES], n[STATES]; /* of the counted states */
    bool progress;                   /* a permit led to a message in this tick */
    size_t closed;                   /* connections closed but not yet logged */
    struct chassis_list large;       /* the counted ones, oldest first */
    struct chassis_list by_port[BUCKETS];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards all that is not atomic */
static struct rpc_inflow *inflows;
static struct rpc_connection *_Atomic connections[SOCKETS];

/* ---- the budget; under the lock ---- */

static struct rpc_inflow *inflow_of(const struct rpc_connection *c)
{
    return c->listener->owner->inflow;
}

/* Also brings the sums up to date. */
static void set_state(struct rpc_connection *c, enum state to)
{
    struct rpc_inflow *in = inflow_of(c);
    enum state from = atomic_exchange(&c->state, to);
    size_t bytes = to >= LARGE ? c->bytes : 0;
    in->total += bytes - c->counted;
    in->bytes[from] -= c->counted;
    in->bytes[to] += bytes;
    in->n[from] -= from >= LARGE;
    in->n[to] += to >= LARGE;
    if (from != to || bytes / SMALL_BYTES != c->counted / SMALL_BYTES) {
        c->stalled_ticks = 0;
    }
    c->bytes = c->counted = bytes;
    if (from < LARGE && to >= LARGE) {
        c->wait_ticks = 0;
        chassis_list_append(&in->large, &c->large);
    } else if (from >= LARGE && to < LARGE) {
        chassis_list_remove(&c->large);
    }
    if (from == WAITING && to != WAITING) {
        int one = 1; /* unchanged; setting it makes epoll report the unread bytes again */
        (void)setsockopt(c->fd, SOL_SOCKET, SO_RCVLOWAT, &one, sizeof one);
    }
}

/* The state for a large connection that wants to be read. */
static enum state admission(const struct rpc_inflow *in)
{
    if (in->total - in->bytes[PERMITTED] <= in->budget / SHARE) {
        return LARGE;
    }
    return in->n[PERMITTED] < in->permits ? PERMITTED : WAITING;
}

static void admit_waiting(struct rpc_inflow *in)
{
    chassis_list_foreach (it, &in->large) {
        struct rpc_connection *c = chassis_list_entry(it, struct rpc_connection, large);
        if (in->n[WAITING] == 0 || admission(in) == WAITING) {
            break;
        }
        if (c->state == WAITING) {
            set_state(c, in->n[PERMITTED] < in->permits ? PERMITTED : LARGE);
        }
    }
}

static void cut_off(struct rpc_connection *c)
{
    set_state(c, CLOSED);
    inflow_of(c)->closed++;
    syscall(SYS_shutdown, c->fd, SHUT_RDWR);
}

static void count(struct rpc_connection *c)
{
    struct rpc_inflow *in = inflow_of(c);
    set_state(c, c->state == SMALL ? LARGE : c->state);
    /* One permit may cover many interleaved requests. An eighth is room for frames. */
    if (c->state == PERMITTED && in->bytes[PERMITTED] > in->budget &&
        c->bytes > in->message_max + in->message_max / 8) {
        cut_off(c);
    }
}

static bool is_overdue(struct rpc_connection *c)
{
    int unread = 0;
    if (c->state == WAITING) {
        return !inflow_of(c)->progress && ++c->wait_ticks > WAIT_TICKS;
    }
    return ioctl(c->fd, FIONREAD, &unread) == 0 && unread == 0 &&
           ++c->stalled_ticks > STALLED_TICKS;
}

/* ---- connections; under the lock ---- */

/* As gRPC writes it. The port is 0 if the socket is not of IP. */
static struct host_port endpoint_of(int fd, bool peer)
{
    struct sockaddr_storage room = {0};
    struct sockaddr *at = (struct sockaddr *)&room;
    socklen_t len = sizeof room;
    (void)(peer ? getpeername(fd, at, &len) : getsockname(fd, at, &len));
    return host_port_of_socket(at);
}

static const struct rpc_listener *listener_of(int fd)
{
    int port = endpoint_of(fd, false).port;
    for (const struct rpc_inflow *in = inflows; in != NULL; in = in->next) {
        for (unsigned i = 0; i < in->grpc->n_listeners; i++) {
            if (in->grpc->listeners[i].port == port) {
                return &in->grpc->listeners[i];
            }
        }
    }
    return NULL;
}

/* At the first read: before it, gRPC may close a socket without shutdown. */
static void adopt(struct rpc_connection *c)
{
    c->listener = listener_of(c->fd);
    c->state = FOREIGN;
    if (c->listener != NULL) {
        struct host_port peer = endpoint_of(c->fd, true);
        memcpy(c->peer_host, peer.host, sizeof c->peer_host);
        c->peer_port = peer.port;
        chassis_list_append(&inflow_of(c)->by_port[c->peer_port % BUCKETS], &c->bucket);
        set_state(c, SMALL);
    }
}

static void forget(struct rpc_connection *c)
{
    if (c->state > ACCEPTED) {
        set_state(c, FOREIGN);
        chassis_list_remove(&c->bucket);
        admit_waiting(inflow_of(c));
    }
    c->state = FOREIGN;
    c->streams = 0;
    c->generation++;
}

static struct rpc_connection *find(const struct rpc_listener *listener, const char *uri)
{
    struct host_port peer;
    if (!host_port_of_peer(uri, &peer)) {
        return NULL;
    }
    chassis_list_foreach (it, &listener->owner->inflow->by_port[peer.port % BUCKETS]) {
        struct rpc_connection *c = chassis_list_entry(it, struct rpc_connection, bucket);
        if (c->peer_port == peer.port && c->listener == listener && c->state != CLOSED &&
            strcmp(c->peer_host, peer.host) == 0) {
            return c;
        }
    }
    return NULL;
}

/* ---- sockets ---- */

static struct rpc_connection *connection_at(int fd)
{
    return fd >= 0 && fd < SOCKETS ? connections[fd] : NULL;
}

void rpc_inflow_accepted(int fd)
{
    if (fd >= SOCKETS) {
        return;
    }
    pthread_mutex_lock(&lock);
    struct rpc_connection *c = connections[fd];
    if (c == NULL) {
        connections[fd] = c = chassis_base_zalloc(sizeof *c);
        c->fd = fd;
    }
    forget(c);
    c->state = ACCEPTED;
    pthread_mutex_unlock(&lock);
}

bool rpc_inflow_is_public(int fd)
{
    pthread_mutex_lock(&lock);
    const struct rpc_listener *listener = listener_of(fd);
    bool is_public = listener != NULL && !listener->peer_only;
    pthread_mutex_unlock(&lock);
    return is_public;
}

static enum state before_read(struct rpc_connection *c)
{
    if (c->state == ACCEPTED || c->state == LARGE) {
        pthread_mutex_lock(&lock);
        if (c->state == ACCEPTED) {
            adopt(c);
        } else if (c->state == LARGE) {
            set_state(c, admission(inflow_of(c)));
        }
        pthread_mutex_unlock(&lock);
    }
    return c->state;
}

/* In place of libc's, for the whole process. */
ssize_t recvmsg(int fd, struct msghdr *message, int flags)
{
    struct rpc_connection *c = connection_at(fd);
    enum state state = c != NULL ? before_read(c) : FOREIGN;
    if (state == WAITING || state == CLOSED) {
        errno = state == WAITING ? EAGAIN : ECONNRESET;
        return -1;
    }
    ssize_t n = syscall(SYS_recvmsg, fd, message, flags);
    if (state >= SMALL && n >= CONTROL_BYTES &&
        atomic_fetch_add(&c->bytes, (size_t)n) + (size_t)n >= SMALL_BYTES) {
        pthread_mutex_lock(&lock);
        if (c->state >= SMALL && c->bytes >= SMALL_BYTES) {
            count(c);
        }
        pthread_mutex_unlock(&lock);
    }
    return n;
}

/* In place of libc's. gRPC calls it before it closes a connection: until then the number is valid. */
int shutdown(int fd, int how)
{
    struct rpc_connection *c = connection_at(fd);
    if (c != NULL && how == SHUT_RDWR) {
        pthread_mutex_lock(&lock);
        forget(c);
        pthread_mutex_unlock(&lock);
    }
    return (int)syscall(SYS_shutdown, fd, how);
}

/* ---- calls ---- */

void rpc_inflow_message(const struct rpc_listener *listener, grpc_call *call,
                        struct rpc_inflow_stream *stream)
{
    struct rpc_inflow *in = listener->owner->inflow;
    if (stream != NULL ? stream->established : in->total == 0) {
        return;
    }
    char *peer = grpc_call_get_peer(call);
    pthread_mutex_lock(&lock);
    struct rpc_connection *c = find(listener, peer);
    if (stream != NULL) {
        *stream = (struct rpc_inflow_stream){c, c != NULL ? c->generation : 0, true};
    }
    if (c != NULL) {
        c->streams += stream != NULL;
        in->progress = in->progress || c->state == PERMITTED;
        set_state(c, c->streams != 0 ? STREAMING : SMALL);
        admit_waiting(in);
    }
    pthread_mutex_unlock(&lock);
    gpr_free(peer);
}

void rpc_inflow_stream_end(struct rpc_inflow_stream *stream)
{
    struct rpc_connection *c = stream->connection;
    if (c != NULL) {
        pthread_mutex_lock(&lock);
        if (c->generation == stream->generation && --c->streams == 0) {
            set_state(c, SMALL);
        }
        pthread_mutex_unlock(&lock);
    }
}

/* ---- lifecycle ---- */

static void on_tick(struct chassis_timer *timer)
{
    struct rpc_inflow *in = chassis_container_of(timer, struct rpc_inflow, timer);
    pthread_mutex_lock(&lock);
    bool full = in->n[WAITING] != 0;
    chassis_list_foreach_safe (it, &in->large) {
        struct rpc_connection *c = chassis_list_entry(it, struct rpc_connection, large);
        if (is_overdue(c) && full) {
            cut_off(c);
        }
    }
    admit_waiting(in);
    size_t closed = in->closed;
    in->closed = 0;
    in->progress = false;
    pthread_mutex_unlock(&lock);
    if (closed != 0) {
        chassis_counter_add(in->grpc->server->refused, closed);
        chassis_log_warn(in->grpc->server->log,
                         "clients with half-sent requests were cut off: memory for calls is full",
                         chassis_f_u64("connections", closed), chassis_f_u64("limit", in->budget));
    }
    uint64_t ms = full ? TICK_MS : IDLE_TICK_MS;
    rpc_timer_start(timer, chassis_os_monotonic_ns() + ms * CHASSIS_NS_PER_MS);
}

void rpc_inflow_start(struct rpc_grpc *grpc)
{
    struct rpc_inflow *in = chassis_base_zalloc(sizeof *in);
    in->grpc = grpc;
    in->budget = grpc->server->options.call_bytes_max;
    in->message_max = grpc->server->options.message_bytes_max;
    in->permits = in->budget / SHARE > in->message_max ? in->budget / SHARE / in->message_max : 1;
    chassis_list_init(&in->large);
    for (unsigned i = 0; i < BUCKETS; i++) {
        chassis_list_init(&in->by_port[i]);
    }
    pthread_mutex_lock(&lock);
    in->next = inflows;
    inflows = grpc->inflow = in;
    pthread_mutex_unlock(&lock);
    in->timer.run = on_tick;
    rpc_timer_start(&in->timer, 0);
}

void rpc_inflow_free(struct rpc_inflow *inflow)
{
    if (inflow == NULL) {
        return;
    }
    rpc_timer_stop(&inflow->timer);
    pthread_mutex_lock(&lock);
    struct rpc_inflow **at = &inflows;
    while (*at != inflow) {
        at = &(*at)->next;
    }
    *at = inflow->next;
    for (unsigned i = 0; i < BUCKETS; i++) {
        chassis_list_foreach_safe (it, &inflow->by_port[i]) {
            forget(chassis_list_entry(it, struct rpc_connection, bucket));
        }
    }
    pthread_mutex_unlock(&lock);
    free(inflow);
}
