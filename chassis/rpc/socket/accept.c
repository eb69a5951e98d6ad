#include "rpc/socket/accept.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <chassis/log.h>

#include "base/fault.h"
#include "os/files.h"
#include "os/os.h"
#include "rpc/socket/divert.h"
#include "rpc/socket/inflow.h"

enum {
    RESERVE_SHARE = 20, /* of the limit: a twentieth */
    WARN_EVERY_S = 10,
    ERRORS_MAX = 16, /* in one call: more are not the fault of single connections */
};

static atomic_int limit = INT_MAX;

void rpc_accept_init(void)
{
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < INT_MAX) {
        limit = (int)files.rlim_cur;
    }
}

/* The kernel gives out the lowest free number, so a high one says that few are left. */
static bool is_within(int fd, int reserves)
{
    return fd >= limit - reserves * (limit / RESERVE_SHARE);
}

bool rpc_accept_is_reserved(int fd)
{
    return is_within(fd, 1);
}

static void warn(int error)
{
    static _Atomic uint64_t next_ns, total;
    uint64_t now = chassis_os_monotonic_ns(), next = next_ns, n = ++total;
    if (now >= next &&
        atomic_compare_exchange_strong(&next_ns, &next, now + WARN_EVERY_S * CHASSIS_NS_PER_S)) {
        struct chassis_error err = {0};
        chassis_error_code(&err, -error, "accept");
        chassis_log_warn(chassis_log_module("rpc"),
                         "connections are turned away: close idle ones, or allow more open files",
                         chassis_f_err(&err), chassis_f_i64("limit", limit),
                         chassis_f_u64("total", n));
    }
}

/* Closes the next connection, with a descriptor borrowed from storage. Returns 0 or an errno. */
static int turn_away(int listener)
{
    chassis_os_files_storage_begin();
    int fd = (int)syscall(SYS_accept4, listener, NULL, NULL, SOCK_CLOEXEC);
    int error = fd < 0 ? errno : 0;
    if (fd >= 0) {
        close(fd);
    }
    chassis_os_files_storage_end();
    return error;
}

static bool is_diverted(int fd)
{
    rpc_divert_wait(fd);
    return rpc_divert(fd);
}

/* Replaces libc's. It continues until the backlog is empty: gRPC is notified only once. */
int accept4(int listener, __SOCKADDR_ARG address, socklen_t *restrict len, int flags)
{
    for (unsigned errors = 0; errors < ERRORS_MAX;) {
        errno = ENOBUFS;
        int fd = CHASSIS_FAULT("socket.accept")
                     ? -1
                     : (int)syscall(SYS_accept4, listener, address.__sockaddr__, len, flags);
        int error = 0;
        if (fd < 0) {
            error = errno == EMFILE ? turn_away(listener) : errno;
        } else if (is_within(fd, 1) || (is_within(fd, 2) && rpc_inflow_is_public(fd))) {
            close(fd); /* the second reserve is for HTTP and the port of peers */
        } else if (is_diverted(fd)) {
            continue;
        } else {
            rpc_inflow_accepted(fd);
            return fd;
        }
        if (error == EAGAIN || error == EINTR || error == EINVAL || error == EBADF ||
            error == ENOTSOCK) {
            errno = error;
            return -1;
        }
        if (error != ECONNABORTED) {
            warn(error != 0 ? error : EMFILE);
            errors += error != 0;
        }
    }
    poll(NULL, 0, 1); /* libmicrohttpd asks again at once, gRPC with the next connection */
    errno = EAGAIN;
    return -1;
}
