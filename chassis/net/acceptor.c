#include "net/acceptor.h"

#include <errno.h>
#include <limits.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/fault.h"
#include "os/files.h"
#include "os/os.h"

enum { RESERVE_SHARE = 20, SURPLUS_MAX = 256, WARN_EVERY_S = 10 };

void net_acceptor_init(struct net_acceptor *a, struct chassis_loop *loop,
                       struct chassis_logger *log)
{
    struct rlimit files;
    bool limited = getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < INT_MAX;
    int limit = limited ? (int)files.rlim_cur : INT_MAX, reserve = limit / RESERVE_SHARE;
    *a = (struct net_acceptor){.loop = loop,
                               .log = log,
                               .scarce_fd = limit - 2 * reserve,
                               .reserved_fd = limit - reserve,
                               .surplus_max = (unsigned)MAX(1, MIN(reserve / 2, SURPLUS_MAX))};
    chassis_list_init(&a->surplus);
}

void net_acceptor_warn(struct net_acceptor *a, int error)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    a->turned_away++;
    if (now_ns >= a->warn_again_ns) {
        struct chassis_error err = {0};
        a->warn_again_ns = now_ns + WARN_EVERY_S * CHASSIS_NS_PER_S;
        chassis_error_code(&err, error, "accept");
        chassis_log_warn(a->log,
                         "connections are turned away: close idle ones, or allow more connections "
                         "and open files",
                         chassis_f_err(&err), chassis_f_i64("files", a->scarce_fd),
                         chassis_f_u64("total", a->turned_away));
    }
}

/* Closes the next connection, with a descriptor borrowed from storage. */
static int turn_away(int listening)
{
    chassis_os_files_storage_begin();
    int fd = accept4(listening, NULL, NULL, SOCK_CLOEXEC);
    int rc = fd < 0 ? -errno : -ECONNABORTED;
    if (fd >= 0) {
        close(fd);
    }
    chassis_os_files_storage_end();
    return rc;
}

int net_accept(struct net_acceptor *a, int listening, struct sockaddr_storage *ret_address,
               socklen_t *ret_len)
{
    *ret_len = sizeof *ret_address;
    errno = ENOBUFS;
    int fd = CHASSIS_FAULT("socket.accept") ? -1
                                            : accept4(listening, (struct sockaddr *)ret_address,
                                                      ret_len, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= a->reserved_fd) {
        close(fd);
        net_acceptor_warn(a, -EMFILE);
        return -ECONNABORTED;
    }
    int error = fd < 0 ? -errno : 0;
    if (fd >= 0 || error == -EAGAIN || error == -ECONNABORTED) {
        return fd >= 0 ? fd : error;
    }
    int rc = error == -EMFILE ? turn_away(listening) : error;
    if (rc != -EAGAIN) {
        net_acceptor_warn(a, error);
    }
    return rc;
}

void net_surplus_remove(struct net_acceptor *a, struct net_surplus *surplus)
{
    if (surplus->listed) {
        surplus->listed = false;
        chassis_list_remove(&surplus->link);
        a->n_surplus--;
    }
}

/* Ends the connection and keeps its descriptor. One that is to be reset on close must send no FIN. */
static void hang_up(int fd)
{
    const struct sockaddr nowhere = {.sa_family = AF_UNSPEC};
    struct linger linger = {0};
    socklen_t len = sizeof linger;
    (void)getsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, &len);
    if (!linger.l_onoff || connect(fd, &nowhere, sizeof nowhere) != 0) {
        shutdown(fd, SHUT_RDWR);
    }
}

void net_surplus_add(struct net_acceptor *a, struct net_surplus *surplus, int fd)
{
    if (a->n_surplus == a->surplus_max) {
        struct net_surplus *oldest = chassis_list_entry(a->surplus.next, struct net_surplus, link);
        net_surplus_remove(a, oldest);
        hang_up(oldest->fd);
        a->displaced = true;
        net_acceptor_warn(a, -EMFILE);
    }
    *surplus = (struct net_surplus){.listed = true, .fd = fd};
    chassis_list_append(&a->surplus, &surplus->link);
    a->n_surplus++;
}
